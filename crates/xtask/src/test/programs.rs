//! Builds test programs, and asks them for their tests.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use serde::Deserialize;

use super::targets::{END_TO_END, Target};
use super::tier::Tier;
use crate::cargo::{self, Profile};
use crate::paths;
use crate::progress::{line, output, say};

/// An executable with tests.
pub struct Program {
    /// Its crate and its target, for people.
    pub title: String,
    /// Whether these are the end-to-end tests.
    pub end_to_end: bool,
    /// The tests to choose from.
    pub tests: Vec<Test>,
    executable: PathBuf,
    package_dir: PathBuf,
}

/// A test in a [`Program`].
pub struct Test {
    /// The path of its function.
    pub name: String,
    tier: Tier,
}

/// Cargo's message about a target that it has built.
#[derive(Deserialize)]
struct Artifact {
    manifest_path: PathBuf,
    target: Target,
    profile: ArtifactProfile,
    executable: PathBuf,
}

#[derive(Deserialize)]
struct ArtifactProfile {
    test: bool,
}

/// Builds the server and every test program. Examples and benchmarks are not built.
pub fn build_all() -> Result<Vec<Program>> {
    build("build", &["--workspace", "--bin=bonghwa", "--tests"])
}

/// Builds the test programs of these targets, and the server if they start it.
pub fn build_only(targets: &[Target]) -> Result<Vec<Program>> {
    let mut programs = Vec::new();
    let mut libraries = Vec::new();
    let mut others = Vec::new();
    for target in targets {
        match target.kind() {
            "lib" => libraries.push(format!("--package={}", target.package)),
            _ if target.name == END_TO_END => {
                let with_server = ["--workspace", "--bin=bonghwa", "--test", END_TO_END];
                programs.extend(build("build", &with_server)?);
            }
            kind => others.push(format!("--{kind}={}", target.name)),
        }
    }

    // Only its package can select a library, so libraries need a command of their own.
    for (shared, selected) in [
        (&["--no-run", "--lib", "--package=bonghwa"][..], libraries),
        (&["--no-run", "--workspace"], others),
    ] {
        if !selected.is_empty() {
            let mut args = shared.to_vec();
            args.extend(selected.iter().map(String::as_str));
            programs.extend(build("test", &args)?);
        }
    }
    Ok(programs)
}

fn build(task: &str, args: &[&str]) -> Result<Vec<Program>> {
    let mut cargo = cargo::command(task, Profile::Dev)?;
    cargo.arg("--locked").args(args);
    say(&line(&cargo));
    cargo.arg("--message-format=json-render-diagnostics");
    let messages = output(cargo.stderr(Stdio::inherit()))?;

    // Cargo's other messages have no executable.
    let artifacts = messages
        .lines()
        .filter_map(|message| serde_json::from_str::<Artifact>(message).ok());
    artifacts
        .filter(|artifact| artifact.profile.test)
        .map(Program::new)
        .collect()
}

impl Program {
    fn new(artifact: Artifact) -> Result<Self> {
        let package_dir = artifact.manifest_path.parent().context("no package")?;
        let package = package_dir.file_name().context("no package")?.display();
        let title = match artifact.target.kind() {
            "test" => format!("{package}/{}", artifact.target.name),
            _ => format!("{package}/src"),
        };
        let mut program = Program {
            title,
            end_to_end: artifact.target.name == END_TO_END,
            tests: Vec::new(),
            executable: artifact.executable,
            package_dir: package_dir.to_owned(),
        };
        program.tests = program.list_tests()?;
        Ok(program)
    }

    /// Returns the names of the tests in a tier.
    pub fn names(&self, tier: Tier) -> Vec<&str> {
        let tests = self.tests.iter().filter(|test| test.tier == tier);
        tests.map(|test| test.name.as_str()).collect()
    }

    /// Returns a command that starts the program as `cargo test` would.
    pub fn command(&self) -> Result<Command> {
        let mut command = Command::new(&self.executable);
        command
            .current_dir(&self.package_dir)
            .env("CARGO_MANIFEST_DIR", &self.package_dir)
            .env("CARGO_TARGET_DIR", paths::target_dir()?)
            .env("BONGHWA_CACHE", paths::cache()?)
            .stdin(Stdio::null());
        Ok(command)
    }

    fn list_tests(&self) -> Result<Vec<Test>> {
        let ignored = self.list(&["--ignored"])?;
        // A list has no reasons. The program prints them when it skips the ignored tests.
        let skipped = if ignored.is_empty() {
            String::new()
        } else {
            let options = ["--exact", "--test-threads=1", "--color=never"];
            output(self.command()?.args(options).args(&ignored))?
        };

        let mut tests = Vec::new();
        for name in self.list(&[])? {
            let tier = if ignored.contains(&name) {
                Tier::of_ignored(&name, reason(&skipped, &name))?
            } else {
                Tier::Quick
            };
            tests.push(Test { name, tier });
        }
        Ok(tests)
    }

    fn list(&self, options: &[&str]) -> Result<Vec<String>> {
        let listed = output(self.command()?.arg("--list").args(options))?;
        let names = listed.lines().filter_map(|row| row.strip_suffix(": test"));
        Ok(names.map(str::to_owned).collect())
    }
}

/// Returns the reason that a test program printed when it skipped a test, or an empty text.
fn reason<'a>(printed: &'a str, test: &str) -> &'a str {
    let start = format!("test {test} ... ignored, ");
    let reason = printed.lines().find_map(|row| row.strip_prefix(&start));
    reason.unwrap_or_default()
}
