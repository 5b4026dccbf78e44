//! The checks of the console's TypeScript. Only they need Node.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::apt::{self, Package, runs};
use crate::cargo::{self, Profile};
use crate::paths::{cache, has_content, root};
use crate::progress::{output, quietly, show};
use crate::tools::Tool;

const SOURCES: &str = "crates/console/ui";
const BUILT: &str = "crates/console/dist";

const CHROMIUM: Package = Package {
    name: "chromium",
    reason: "runs the console's tests",
    present: || std::env::var_os("CHROMIUM").is_some() || Path::new("/usr/bin/chromium").exists(),
};

/// Checks types, lints and unit tests. Then builds the console, and fails if that changes a file.
pub fn check() -> Result<()> {
    install_packages()?;
    for script in ["check", "test", "build"] {
        show(npm().args(["run", script]))?;
    }

    let mut git = Command::new("git");
    let changed = output(
        git.current_dir(root())
            .args(["status", "--porcelain", BUILT]),
    )?;
    ensure!(
        changed.is_empty(),
        "{BUILT} did not match its sources, and was built again. Commit it:\n{changed}"
    );
    Ok(())
}

/// Runs the console's flows against the server, with the files that it embeds.
pub fn test_in_browser() -> Result<()> {
    install_packages()?;
    apt::install(&[CHROMIUM])?;
    let server = cargo::build_server(Profile::Dev, &[Tool::Python])?;

    let mut tests = npm();
    tests.env("BONGHWA_BIN", server);
    tests.env("BONGHWA_PYTHON", cache()?.join("venv/bin/python"));
    show(tests.args(["run", "test:browser"]))
}

fn npm() -> Command {
    let mut npm = Command::new("npm");
    npm.current_dir(root().join(SOURCES));
    npm
}

/// Installs the packages of the lock file, unless they are up to date.
fn install_packages() -> Result<()> {
    ensure!(
        runs("npm", &["--version"]),
        "the console's checks need Node 20.19 or newer, with npm: install it"
    );
    let sources = root().join(SOURCES);
    let wanted = std::fs::read_to_string(sources.join("package-lock.json"))?;
    let stamp = sources.join("node_modules/.installed-lock");
    if has_content(&stamp, &wanted) {
        return Ok(());
    }

    quietly(
        "installing the console's packages",
        npm().args(["ci", "--no-audit", "--no-fund"]),
    )?;
    Ok(std::fs::write(stamp, wanted)?)
}
