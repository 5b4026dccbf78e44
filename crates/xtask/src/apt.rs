//! Installs missing Debian packages, and prints each one with its reason.

use std::process::{Command, Stdio};

use anyhow::{Result, bail};

use crate::progress::{quietly, say};

/// A Debian package, with a check for whether the machine already has its tool.
pub struct Package {
    /// The package name in apt.
    pub name: &'static str,
    /// Why the package is needed. This is shown to the user.
    pub reason: &'static str,
    /// Checks whether the machine already has the tool.
    pub present: fn() -> bool,
}

/// Installs the missing packages.
pub fn install(packages: &[Package]) -> Result<()> {
    let mut missing = Vec::new();
    for package in packages.iter().filter(|package| !(package.present)()) {
        say(&format!("missing: {} ({})", package.name, package.reason));
        missing.push(package.name);
    }
    if missing.is_empty() {
        return Ok(());
    }
    if !runs("apt-get", &["--version"]) {
        bail!("install these and start again: {}", missing.join(", "));
    }

    update()?;
    let mut install = as_root();
    install.args(["install", "--yes", "--no-install-recommends"]);
    quietly(
        &format!("apt-get install {}", missing.join(" ")),
        install.args(&missing),
    )
}

/// Renews the lists of packages.
pub fn update() -> Result<()> {
    quietly("apt-get update", as_root().arg("update"))
}

/// Returns whether a program is installed and runs successfully.
pub fn runs(program: &str, args: &[&str]) -> bool {
    Command::new(program)
        .args(args)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

fn as_root() -> Command {
    let is_root = runs("sh", &["-c", "test \"$(id -u)\" = 0"]);
    let mut command = Command::new(if is_root { "apt-get" } else { "sudo" });
    if !is_root {
        command.arg("apt-get");
    }
    command.env("DEBIAN_FRONTEND", "noninteractive");
    command
}
