//! Unpacks the Debian programs that the tests run into the tools cache. Installing them would start
//! their services.

use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::apt::{self, runs};
use crate::paths::{cache, make_empty};
use crate::progress::{quietly, say};

/// A Debian package that is unpacked instead of installed.
pub struct Unpacked {
    /// The display name.
    title: &'static str,
    /// The package, and the program that it has in `usr/bin`.
    package: &'static str,
    /// Its directory in the tools cache.
    dir: &'static str,
    /// Why the package is needed. This is shown to the user.
    reason: &'static str,
}

/// Alertmanager, with amtool.
pub const ALERTMANAGER: Unpacked = Unpacked {
    title: "Alertmanager",
    package: "prometheus-alertmanager",
    dir: "alertmanager",
    reason: "the tests compare its notifications",
};

/// Prometheus, with promtool.
pub const PROMETHEUS: Unpacked = Unpacked {
    title: "Prometheus",
    package: "prometheus",
    dir: "prometheus",
    reason: "the tests have it send to a server, and compare what it scrapes",
};

/// Prometheus' exporter for hosts.
pub const NODE_EXPORTER: Unpacked = Unpacked {
    title: "node_exporter",
    package: "prometheus-node-exporter",
    dir: "node_exporter",
    reason: "the tests scrape it",
};

impl Unpacked {
    /// Unpacks the package if it is missing.
    pub fn install(&self) -> Result<()> {
        let dir = cache()?.join(self.dir);
        let program = dir.join("usr/bin").join(self.package);
        if program.exists() {
            return Ok(());
        }
        if !runs("apt-get", &["--version"]) || !runs("dpkg-deb", &["--version"]) {
            bail!(
                "put {} where the tests look, and start again: {}",
                self.title,
                program.display()
            );
        }
        say(&format!(
            "unpacking {} into {}: {}",
            self.title,
            dir.display(),
            self.reason
        ));
        let download = cache()?.join("download");
        make_empty(&dir)?;
        make_empty(&download)?;
        let get = || {
            let mut get = Command::new("apt-get");
            get.args(["download", self.package]).current_dir(&download);
            quietly(
                &format!("downloading Debian's package of {}", self.title),
                &mut get,
            )
        };
        if get().is_err() {
            // The lists of packages may be old or not there at all.
            apt::update()?;
            get()?;
        }
        let package = std::fs::read_dir(&download)?
            .next()
            .context("apt-get downloaded nothing")??
            .path();
        quietly(
            "unpacking it",
            Command::new("dpkg-deb")
                .arg("--extract")
                .arg(&package)
                .arg(&dir),
        )?;
        std::fs::remove_dir_all(&download)?;
        Ok(())
    }
}
