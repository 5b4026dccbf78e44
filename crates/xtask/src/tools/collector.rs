//! Builds the current OpenTelemetry Collector from source.

use std::process::Command;

use anyhow::{Context, Result};

use super::go;
use crate::paths::{cache, has_content, make_empty, root};
use crate::progress::{quietly, say};

/// The Collector's own builder, in the version of `tests/collector/builder.yaml`.
const BUILDER: &str = "go.opentelemetry.io/collector/cmd/builder";

/// Builds the OpenTelemetry Collector from `tests/collector/builder.yaml`.
pub fn install() -> Result<()> {
    let wanted = std::fs::read_to_string(root().join("tests/collector/builder.yaml"))?;
    let cache = cache()?;
    let out = cache.join("otelcol");
    let stamp = out.join("built-from.yaml");
    if has_content(&stamp, &wanted) && out.join("otelcol").exists() {
        return Ok(());
    }
    let path = go::path()?;
    let version = wanted
        .lines()
        .find_map(|l| l.trim().strip_prefix("version: "))
        .context("builder.yaml: no version")?;
    say(&format!(
        "building the OpenTelemetry Collector {version} into {}",
        out.display()
    ));
    make_empty(&out)?;
    let mut install = Command::new("go");
    install
        .args(["install", &format!("{BUILDER}@v{version}")])
        .env("GOBIN", cache.join("bin"))
        .env("PATH", &path);
    quietly(
        "building the Collector's builder",
        install.env("GOFLAGS", go::FLAGS),
    )?;
    // No fixed output path in the manifest would suit every machine.
    let manifest = cache.join("builder.yaml");
    std::fs::write(
        &manifest,
        wanted.replace(
            "dist:\n",
            &format!("dist:\n  output_path: {}\n", out.display()),
        ),
    )?;
    let mut build = Command::new(cache.join("bin/builder"));
    build
        .arg("--config")
        .arg(&manifest)
        .env("GOFLAGS", go::FLAGS)
        .env("PATH", &path);
    quietly("building the Collector", &mut build)?;
    std::fs::write(stamp, wanted)?;
    Ok(())
}
