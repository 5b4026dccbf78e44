//! Runs cargo. All commands share one target directory, so each profile builds the dependencies
//! once.
//!
//! Cargo chooses the features of dependencies from the packages that a command names. So every
//! command names `--workspace` or the server's package. A test checks that both give the same
//! features.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, anyhow};

use crate::tools::{self, Tool};
use crate::{paths, progress, rocksdb};

/// How the code is compiled.
#[derive(Clone, Copy, PartialEq)]
pub enum Profile {
    /// Quick to build: for the demo and the tests.
    Dev,
    /// Quick to run: for benchmarks, packages and the image.
    Release,
}

impl Profile {
    /// Returns where a build with this profile leaves a program.
    pub fn program(self, name: &str) -> Result<PathBuf> {
        let dir = match self {
            Profile::Dev => "debug",
            Profile::Release => "release",
        };
        Ok(paths::target_dir()?.join(dir).join(name))
    }
}

/// Returns a cargo command of this workspace.
pub fn command(task: &str, profile: Profile) -> Result<Command> {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.arg(task).current_dir(paths::root());
    if profile == Profile::Release {
        command.arg("--release");
    }

    command.env("CARGO_TARGET_DIR", paths::target_dir()?);
    command.env("BONGHWA_CACHE", paths::cache()?);
    rocksdb::link(&mut command, profile)?;

    // The variables that cargo set for xtask do not apply to the child process.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }
    Ok(command)
}

/// Builds the server, and installs `tools` meanwhile. Returns the server's path.
pub fn build_server(profile: Profile, tools: &[Tool]) -> Result<PathBuf> {
    build(profile, &["--package=bonghwa", "--bin=bonghwa"], tools)?;
    profile.program("bonghwa")
}

/// Builds the targets that these cargo arguments select, and installs `tools` meanwhile.
pub fn build(profile: Profile, targets: &[&str], tools: &[Tool]) -> Result<()> {
    with_tools(profile, tools, || {
        progress::show(command("build", profile)?.arg("--locked").args(targets))
    })
}

/// Calls `build` once programs can be linked, and installs `tools` beside it.
pub fn with_tools<T>(
    profile: Profile,
    tools: &[Tool],
    build: impl FnOnce() -> Result<T>,
) -> Result<T> {
    Tool::Compilers.install()?;
    let (built, ()) = beside(
        || {
            prepare_linking(profile)?;
            build()
        },
        || tools::install(tools),
    )?;
    Ok(built)
}

/// Builds RocksDB if it is missing. Only the linker needs it, so libraries compile meanwhile.
fn prepare_linking(profile: Profile) -> Result<()> {
    if rocksdb::is_built(profile)? {
        return rocksdb::install(profile);
    }
    let mut libraries = command("build", profile)?;
    libraries.args(["--locked", "--lib", "--package=bonghwa"]);
    libraries.args(["--package=bonghwa-querier", "--package=bonghwa-ruler"]);
    beside(
        || progress::show(&mut libraries),
        || rocksdb::install(profile),
    )?;
    Ok(())
}

/// Runs two jobs at the same time, and waits for both.
pub fn beside<A, B: Send>(
    first: impl FnOnce() -> Result<A>,
    second: impl FnOnce() -> Result<B> + Send,
) -> Result<(A, B)> {
    std::thread::scope(|scope| {
        let second = scope.spawn(second);
        let first = first();
        let second = second.join().map_err(|_| anyhow!("a job panicked"))?;
        Ok((first?, second?))
    })
}
