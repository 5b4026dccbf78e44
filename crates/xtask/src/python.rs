//! Lints the Python files. `ruff.toml` lists the older files, which are not checked.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::cargo::root;
use crate::{progress, setup};

/// Runs ruff on all files, and mypy on those outside `tests`.
pub fn lint() -> Result<()> {
    let programs = setup::venv("lint-venv", ".ci/requirements.txt", "ruff and mypy")?;
    let mut ruff = Command::new(programs.join("ruff"));
    progress::show(ruff.current_dir(root()).args(["check", "--no-cache"]))?;
    let files = String::from_utf8(ruff.arg("--show-files").output()?.stdout)?;
    let tests = root().join("tests").canonicalize()?;
    let typed = files
        .lines()
        .filter(|file| file.ends_with(".py") && !Path::new(file).starts_with(&tests));
    let options = [
        "--strict",
        "--ignore-missing-imports",
        "--cache-dir=/dev/null",
    ];
    progress::show(
        Command::new(programs.join("mypy"))
            .args(options)
            .args(typed),
    )
}
