//! The licences of the libraries in the server. Most of them ask that their text goes with every
//! copy.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::paths;

/// Returns a list of the libraries and their licences, followed by each distinct licence text.
pub fn texts() -> Result<String> {
    let mut text = "The server contains these libraries, under these licences:\n\n".to_owned();
    let mut files: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (library, licence) in libraries()? {
        writeln!(text, "{library}: {licence}")?;
        for file in licence_files(&source(&library)?)? {
            let bytes = fs::read(&file)?;
            files
                .entry(String::from_utf8_lossy(&bytes).trim_end().to_owned())
                .or_default()
                .push(library.clone());
        }
    }
    for (licence, mut libraries) in files {
        libraries.dedup();
        write!(
            text,
            "\n{}\n{}:\n\n{licence}\n",
            "-".repeat(80),
            libraries.join(", ")
        )?;
    }

    write!(text, "\n{}\nThe console contains:\n", "-".repeat(80))?;
    for file in ["licenses.txt", "licenses-inter.txt"] {
        let path = paths::root().join("crates/console/dist").join(file);
        write!(text, "\n{}", fs::read_to_string(path)?)?;
    }
    Ok(text)
}

/// Returns `name-version` of each library, and its licence as an SPDX expression.
fn libraries() -> Result<BTreeSet<(String, String)>> {
    let mut tree = Command::new("cargo");
    tree.args([
        "tree",
        "--locked",
        "--package=bonghwa",
        "--edges=normal",
        "--prefix=none",
        "--format={p}|{l}|",
    ]);
    let output = tree
        .current_dir(paths::root())
        .output()
        .context("starting cargo")?;
    ensure!(
        output.status.success(),
        "cargo tree: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    let lines = String::from_utf8(output.stdout)?;
    // A crate of this workspace has its path in parentheses.
    let others = lines.lines().filter(|line| !line.contains("(/"));
    let parse = |line: &str| {
        let (package, licence) = line.split_once('|')?;
        let (name, version) = package.split_once(" v")?;
        let version = version.split(' ').next()?;
        Some((
            format!("{name}-{version}"),
            licence.split('|').next()?.to_owned(),
        ))
    };
    others
        .map(|line| parse(line).with_context(|| format!("cargo tree printed {line:?}")))
        .collect()
}

/// Returns where cargo unpacked a library.
fn source(library: &str) -> Result<PathBuf> {
    let home = std::env::var_os("CARGO_HOME").map_or_else(
        || paths::home().map(|home| home.join(".cargo")),
        |home| Ok(home.into()),
    )?;
    let registries = fs::read_dir(home.join("registry/src"))
        .context("cargo has no sources: run `cargo fetch`")?;
    let mut sources = registries
        .flatten()
        .map(|registry| registry.path().join(library));
    sources
        .find(|path| path.is_dir())
        .with_context(|| format!("cargo has no source of {library}: run `cargo fetch`"))
}

/// Returns the licence files of a crate, including those of bundled C code.
fn licence_files(source: &Path) -> Result<Vec<PathBuf>> {
    let list = |dir: &Path| -> Result<Vec<PathBuf>> {
        Ok(fs::read_dir(dir)?.flatten().map(|f| f.path()).collect())
    };
    let mut paths = list(source)?;
    for folder in list(source)?.iter().filter(|path| path.is_dir()) {
        paths.extend(list(folder)?);
    }
    paths.retain(|path| {
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_uppercase();
        let begins = [
            "LICENSE",
            "LICENCE",
            "UNLICENSE",
            "COPYING",
            "COPYRIGHT",
            "NOTICE",
        ]
        .iter();
        path.is_file() && begins.into_iter().any(|word| name.starts_with(word))
    });
    paths.sort();
    Ok(paths)
}
