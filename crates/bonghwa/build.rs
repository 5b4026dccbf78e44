//! Tells the binary which commit it is built from.

use std::path::Path;
use std::process::Command;

/// Names the commit where the sources have no git history, as in the build of the image.
const VARIABLE: &str = "GIT_COMMIT";

/// The length of a commit's name, as the manual writes it.
const DIGITS: usize = 7;

fn main() {
    println!("cargo:rerun-if-env-changed={VARIABLE}");
    let given = std::env::var(VARIABLE).ok().filter(|name| !name.is_empty());
    let commit = given.or_else(checked_out);
    let commit = commit.as_deref().unwrap_or("unknown");

    let short: String = commit.chars().take(DIGITS).collect();
    println!("cargo:rustc-env=COMMIT={short}");
}

/// Returns the checked-out commit, and makes cargo run this script again when it changes.
fn checked_out() -> Option<String> {
    // Unpacked sources may lie inside the repository of another project.
    git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;

    // `HEAD` changes with the branch, and its log changes with every commit.
    for name in ["HEAD", "logs/HEAD"] {
        let file = git(&["rev-parse", "--git-path", name])?;
        // A missing file would make cargo build again every time.
        if Path::new(&file).exists() {
            println!("cargo:rerun-if-changed={file}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
