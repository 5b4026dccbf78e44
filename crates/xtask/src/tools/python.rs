//! Python's virtual environments in the tools cache.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::apt::{self, Package, runs};
use crate::paths::{cache, has_content, make_empty, root};
use crate::progress::{quietly, say};

/// The tools for installing Python packages.
pub const PACKAGES: [Package; 2] = [
    Package {
        name: "python3",
        reason: "runs the demo's shop and the tests' SDK",
        present: || runs("python3", &["--version"]),
    },
    Package {
        name: "python3-venv",
        reason: "keeps the Python packages apart from the system's",
        present: || runs("python3", &["-c", "import venv, ensurepip"]),
    },
];

/// Installs the packages of the demo and the tests.
pub fn install() -> Result<()> {
    let what = "the OpenTelemetry SDK, DuckDB, pyarrow and Kubernetes' schemas";
    venv("venv", "tests/python/requirements.txt", what)?;
    Ok(())
}

/// Creates a virtual environment, unless it is up to date. Returns its directory of programs.
pub fn venv(name: &str, requirements: &str, what: &str) -> Result<PathBuf> {
    let wanted = std::fs::read_to_string(root().join(requirements))?;
    let venv = cache()?.join(name);
    let stamp = venv.join("requirements.txt");
    if has_content(&stamp, &wanted) {
        return Ok(venv.join("bin"));
    }

    apt::install(&PACKAGES)?;
    say(&format!("installing {what} into {}", venv.display()));
    make_empty(&venv)?;
    quietly(
        "creating the virtual environment",
        Command::new("python3").args(["-m", "venv"]).arg(&venv),
    )?;

    let mut pip = Command::new(venv.join("bin/pip"));
    pip.args(["install", "--disable-pip-version-check", "--requirement"]);
    quietly(
        "installing Python packages",
        pip.arg(root().join(requirements)),
    )?;
    std::fs::write(stamp, wanted)?;
    Ok(venv.join("bin"))
}
