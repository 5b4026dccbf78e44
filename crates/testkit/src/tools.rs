//! The tools that `cargo xtask setup` installs, and the binary under test.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, ensure};

use crate::server::CommandLine;

/// Where set-up puts its tools: `BONGHWA_CACHE`, or `~/.cache/bonghwa/tools`.
pub fn cache() -> Result<PathBuf> {
    if let Some(dir) = std::env::var_os("BONGHWA_CACHE") {
        return Ok(PathBuf::from(dir));
    }
    let home = std::env::var_os("HOME").context("neither BONGHWA_CACHE nor HOME is set")?;
    Ok(PathBuf::from(home).join(".cache/bonghwa/tools"))
}

/// Returns the path of Python with the OpenTelemetry SDK, DuckDB, pyarrow and Kubernetes' schemas.
pub fn python() -> Result<PathBuf> {
    installed("python", "venv/bin/python")
}

/// Returns the path of the OpenTelemetry Collector.
pub fn collector() -> Result<PathBuf> {
    installed("collector", "otelcol/otelcol")
}

/// Returns the path of the Collector 0.110.
pub fn old_collector() -> Result<PathBuf> {
    installed("old-collector", "story/collector/otelcol")
}

/// Returns the directory with the classes of the Spring Boot service, and with the Java agent.
pub fn spring_boot() -> Result<PathBuf> {
    installed("spring-boot", "story/shop/target")
}

/// Returns the path of Helm.
pub fn helm() -> Result<PathBuf> {
    installed("helm", "helm/helm")
}

/// Returns the path of Prometheus.
pub fn prometheus() -> Result<PathBuf> {
    installed("prometheus", "prometheus/usr/bin/prometheus")
}

/// Returns the path of promtool.
pub fn promtool() -> Result<PathBuf> {
    installed("prometheus", "prometheus/usr/bin/promtool")
}

/// Returns the `usr` directory of Alertmanager's package, which also has amtool.
pub fn alertmanager() -> Result<PathBuf> {
    installed("alertmanager", "alertmanager/usr")
}

/// Returns the path of node_exporter.
pub fn node_exporter() -> Result<PathBuf> {
    installed(
        "node-exporter",
        "node_exporter/usr/bin/prometheus-node-exporter",
    )
}

/// Returns the S3 server as a process: the example `s3` that was built beside this test.
pub fn s3() -> Result<PathBuf> {
    set_up("s3")?;
    existing(profile_dir()?.join("examples/s3"), "setup s3")
}

/// Returns the path of the server's binary: `BONGHWA_BIN`, or the one that was built beside this
/// test.
pub fn bonghwa() -> Result<PathBuf> {
    if let Some(file) = std::env::var_os("BONGHWA_BIN") {
        return Ok(PathBuf::from(file));
    }
    existing(profile_dir()?.join("bonghwa"), "test")
}

/// Runs `cargo xtask setup TOOL`, once for each tool, if `cargo xtask test NAME` started this test.
/// A whole tier gets its tools beforehand, so a test that needs more than its tier has fails on a
/// fresh machine.
pub fn set_up(tool: &'static str) -> Result<()> {
    static DONE: Mutex<Vec<&str>> = Mutex::new(Vec::new());

    let Some(xtask) = std::env::var_os("XTASK") else {
        return Ok(());
    };
    let mut done = DONE.lock().unwrap_or_else(PoisonError::into_inner);
    if !done.contains(&tool) {
        let mut setup = Command::new(xtask);
        // xtask finds the repository from its own package, not from the test's.
        let package = tests_dir()
            .canonicalize()?
            .with_file_name("crates")
            .join("xtask");
        setup
            .args(["setup", tool])
            .env("CARGO_MANIFEST_DIR", package);
        ensure!(setup.status()?.success(), "could not set up {tool}");
        done.push(tool);
    }
    Ok(())
}

/// Returns the path of a tool's file in the tools directory.
fn installed(tool: &'static str, path: &str) -> Result<PathBuf> {
    set_up(tool)?;
    existing(cache()?.join(path), &format!("setup {tool}"))
}

fn existing(file: PathBuf, task: &str) -> Result<PathBuf> {
    ensure!(
        file.exists(),
        "{} is missing: run `cargo xtask {task}`",
        file.display()
    );
    Ok(file)
}

/// Returns the directory of the profile that this test was built with.
fn profile_dir() -> Result<PathBuf> {
    let test = std::env::current_exe()?;
    let profile = test.ancestors().nth(2);
    Ok(profile
        .context("the test runs outside of a target directory")?
        .to_owned())
}

/// Runs a command of the binary that needs no server. Returns its output.
pub async fn run(args: &[&OsStr]) -> Result<String> {
    let args = args.iter().map(|a| (*a).to_owned()).collect();
    CommandLine {
        program: bonghwa()?,
        args,
        env: vec![],
    }
    .run()
    .await
}

/// Returns the directory of the end-to-end tests in the source tree.
pub fn tests_dir() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests")
}
