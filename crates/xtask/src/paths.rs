//! Where the repository, the build and the tools are.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Returns the repository's root.
pub fn root() -> PathBuf {
    // `cargo run` sets the variable. A binary that was moved runs where it was built.
    let manifest = std::env::var_os("CARGO_MANIFEST_DIR")
        .map_or_else(|| env!("CARGO_MANIFEST_DIR").into(), PathBuf::from);
    let root = manifest.ancestors().nth(2).map(Path::to_path_buf);
    root.unwrap_or(manifest)
}

/// Returns the user's home.
pub fn home() -> Result<PathBuf> {
    let home = std::env::var_os("HOME").context("HOME is not set")?;
    Ok(home.into())
}

/// Returns where cargo builds: `CARGO_TARGET_DIR`, or `~/.cache/bonghwa/target`.
pub fn target_dir() -> Result<PathBuf> {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(dir) => Ok(root().join(dir)),
        None => Ok(home()?.join(".cache/bonghwa/target")),
    }
}

/// Returns where the tools go: `BONGHWA_CACHE`, or `~/.cache/bonghwa/tools`.
pub fn cache() -> Result<PathBuf> {
    match std::env::var_os("BONGHWA_CACHE") {
        Some(dir) => Ok(root().join(dir)),
        None => Ok(home()?.join(".cache/bonghwa/tools")),
    }
}

/// Returns whether a file exists and has this content.
pub fn has_content(file: &Path, content: &str) -> bool {
    std::fs::read_to_string(file).is_ok_and(|found| found == content)
}

/// Creates a directory, or removes everything that it holds.
pub fn make_empty(dir: &Path) -> Result<()> {
    if dir.exists() {
        std::fs::remove_dir_all(dir)?;
    }
    Ok(std::fs::create_dir_all(dir)?)
}
