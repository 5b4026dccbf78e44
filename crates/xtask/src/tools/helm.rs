//! Builds a pinned version of Helm from source, for the chart's tests.

use std::process::Command;

use anyhow::Result;

use super::go;
use crate::paths::{cache, has_content, make_empty};
use crate::progress::{quietly, say};

const MODULE: &str = "helm.sh/helm/v3/cmd/helm";
/// The newest version that the toolchain from `go.rs` can build. Later ones need Go 1.26.
const VERSION: &str = "v3.20.2";

/// Builds Helm if it is missing or has another version.
pub fn install() -> Result<()> {
    let dir = cache()?.join("helm");
    let stamp = dir.join("version");
    if has_content(&stamp, VERSION) && dir.join("helm").exists() {
        return Ok(());
    }
    let path = go::path()?;
    say(&format!(
        "building Helm {VERSION} into {}: the tests of the chart render it",
        dir.display()
    ));
    make_empty(&dir)?;
    let mut install = Command::new("go");
    install.args(["install", &format!("{MODULE}@{VERSION}")]);
    install
        .env("GOBIN", &dir)
        .env("GOFLAGS", go::FLAGS)
        .env("PATH", &path);
    quietly("building Helm", &mut install)?;
    std::fs::write(stamp, VERSION)?;
    Ok(())
}
