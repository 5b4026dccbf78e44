//! The targets that have tests, and a search in their sources for a test's name. The search spares
//! `cargo xtask test NAME` from building every test program.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::cargo::{self, Profile};
use crate::progress::output;

/// The name of the end-to-end tests' program.
pub const END_TO_END: &str = "e2e";

/// A library, a binary or an integration test, as cargo describes it.
#[derive(Deserialize)]
pub struct Target {
    /// The name of its package.
    #[serde(skip)]
    pub package: String,
    /// Its own name.
    pub name: String,
    kind: Vec<String>,
    src_path: PathBuf,
    test: bool,
}

#[derive(Deserialize)]
struct Workspace {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    targets: Vec<Target>,
}

/// Returns the targets from which cargo builds test programs.
pub fn all() -> Result<Vec<Target>> {
    let mut metadata = cargo::command("metadata", Profile::Dev)?;
    let metadata = output(metadata.args(["--format-version=1", "--no-deps"]))?;
    let workspace: Workspace = serde_json::from_str(&metadata)?;

    let mut targets = Vec::new();
    for package in workspace.packages {
        for mut target in package.targets.into_iter().filter(|target| target.test) {
            target.package.clone_from(&package.name);
            targets.push(target);
        }
    }
    Ok(targets)
}

/// Keeps the targets that may have a test with one of these names. A macro can hide a part of a
/// name, so the targets with the most parts win.
pub fn with_tests(targets: Vec<Target>, names: &[String]) -> Result<Vec<Target>> {
    let mut wanted = vec![false; targets.len()];
    for name in names {
        let mut found = Vec::new();
        for target in &targets {
            found.push(target.parts_found(name)?);
        }
        let most = found.iter().copied().max().unwrap_or(0).max(1);
        for (is_wanted, parts) in wanted.iter_mut().zip(found) {
            *is_wanted |= parts == most;
        }
    }
    let kept = targets
        .into_iter()
        .zip(wanted)
        .filter(|(_, is_wanted)| *is_wanted);
    Ok(kept.map(|(target, _)| target).collect())
}

impl Target {
    /// Returns `lib`, `bin` or `test`.
    pub fn kind(&self) -> &str {
        self.kind.first().map_or("", String::as_str)
    }

    /// Returns whether this target belongs to a package. The prefix `bonghwa-` may be left out.
    pub fn is_in(&self, package: &str) -> bool {
        self.package == package || self.package.strip_prefix("bonghwa-") == Some(package)
    }

    /// Counts the parts of a test's path that this target's files, modules and functions have.
    fn parts_found(&self, name: &str) -> Result<usize> {
        let mut missing: Vec<&str> = name.split(':').filter(|part| !part.is_empty()).collect();
        let parts = missing.len();
        let dir = self.directory()?;
        for file in rust_files(dir)? {
            let source = std::fs::read_to_string(&file)?;
            // In an integration test, macros turn plain functions into tests.
            if self.kind() != "test" && !has_test_attribute(&source) {
                continue;
            }
            let modules = file.strip_prefix(dir)?.with_extension("");
            let modules = modules.to_string_lossy();
            missing.retain(|part| !declares(&modules, &source, part));
        }
        Ok(parts - missing.len())
    }

    /// Returns whether the documentation has an example that cargo would run.
    pub fn has_doctest(&self) -> Result<bool> {
        if self.kind() != "lib" {
            return Ok(false);
        }
        for file in rust_files(self.directory()?)? {
            if has_rust_example(&std::fs::read_to_string(file)?) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn directory(&self) -> Result<&Path> {
        self.src_path.parent().context("a target has no directory")
    }
}

fn rust_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(rust_files(&path)?);
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            files.push(path);
        }
    }
    Ok(files)
}

fn has_test_attribute(source: &str) -> bool {
    source.contains("#[test]") || source.contains("::test")
}

/// Returns whether a file's path, or a function or module in it, has this text in its name.
fn declares(modules: &str, source: &str, part: &str) -> bool {
    let words: Vec<&str> = source.split([' ', '\n', '(', ';']).collect();
    let mut declared = words
        .windows(2)
        .filter(|pair| ["fn", "mod"].contains(&pair[0]));
    modules.contains(part) || declared.any(|pair| pair[1].contains(part))
}

/// Returns whether a documentation comment opens a block of code that is not marked as another
/// language.
fn has_rust_example(source: &str) -> bool {
    let fences = source.lines().filter_map(|line| {
        let line = line.trim_start();
        let comment = line.strip_prefix("///").or(line.strip_prefix("//!"))?;
        comment.trim().strip_prefix("```")
    });
    let mut openings = fences.step_by(2);
    openings.any(|language| !["text", "sh", "yaml", "json", "sql"].contains(&language))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_found_in_paths_functions_and_modules() {
        let source = "// a comment\nmod inner;\n#[test]\nasync fn nothing_is_lost() { call() }";
        for (name, expected) in [
            ("is_lost", true),
            ("inner", true),
            ("disk", true),
            ("comment", false),
            ("call", false),
        ] {
            assert_eq!(declares("trust/disk", source, name), expected, "{name}");
        }
    }

    #[test]
    fn only_rust_examples_are_doctests() {
        let text = "//! ```text\n//! a\n//! ```\n";
        assert!(!has_rust_example(text));
        assert!(has_rust_example(&format!("{text}/// ```\n/// ```")));
        assert!(has_rust_example("    /// ```no_run\n    /// ```"));
    }
}
