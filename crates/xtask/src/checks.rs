//! `cargo xtask ci`: the format, the lints, the API documentation and the console.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::cargo::{self, Profile};
use crate::console;
use crate::paths::root;
use crate::progress::show;
use crate::tools::{Tool, python};

/// A check of the source code.
#[derive(Clone, Copy, clap::ValueEnum)]
pub enum Check {
    /// rustfmt
    Format,
    /// ruff and mypy
    Python,
    /// Clippy, with warnings denied
    Clippy,
    /// rustdoc, with warnings denied
    Docs,
    /// The console's types, lints and unit tests, and that its built files match its sources
    Console,
    /// The console in Chromium, against a real server
    Browser,
}

/// Runs the checks, and stops at the first that fails.
pub fn run(checks: &[Check]) -> Result<()> {
    for check in checks {
        match check {
            Check::Format => format()?,
            Check::Python => lint_python()?,
            Check::Clippy => clippy()?,
            Check::Docs => docs()?,
            Check::Console => console::check()?,
            Check::Browser => console::test_in_browser()?,
        }
    }
    Ok(())
}

fn format() -> Result<()> {
    show(cargo::command("fmt", Profile::Dev)?.args(["--all", "--check"]))
}

/// Runs ruff on all files, and mypy on those outside `tests`. `ruff.toml` lists the older files,
/// which are not checked.
fn lint_python() -> Result<()> {
    let programs = python::venv("lint-venv", ".ci/requirements.txt", "ruff and mypy")?;
    let mut ruff = Command::new(programs.join("ruff"));
    show(ruff.current_dir(root()).args(["check", "--no-cache"]))?;

    let files = String::from_utf8(ruff.arg("--show-files").output()?.stdout)?;
    let tests = root().join("tests").canonicalize()?;
    let typed = files
        .lines()
        .filter(|file| file.ends_with(".py") && !Path::new(file).starts_with(&tests));
    let mut mypy = Command::new(programs.join("mypy"));
    mypy.args(["--strict", "--ignore-missing-imports"]);
    show(mypy.arg("--cache-dir=/dev/null").args(typed))
}

fn clippy() -> Result<()> {
    Tool::Compilers.install()?;
    let mut clippy = cargo::command("clippy", Profile::Dev)?;
    show(clippy.args(["--workspace", "--all-targets", "--", "-D", "warnings"]))
}

fn docs() -> Result<()> {
    Tool::Compilers.install()?;
    let mut doc = cargo::command("doc", Profile::Dev)?;
    // Private items are documented too, so a link to one leads somewhere.
    doc.env(
        "RUSTDOCFLAGS",
        "-D warnings -A rustdoc::private_intra_doc_links",
    );
    show(doc.args(["--workspace", "--no-deps", "--document-private-items"]))
}
