//! Builds RocksDB once into the tools cache. Its crate compiles 343 small files that each read the
//! same headers, which takes 38 minutes on two cores. This module compiles them as a few large
//! units.

use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::available_parallelism;

use anyhow::{Context, Result, ensure};

use crate::cargo::{cargo, root};
use crate::progress::{quietly, say};
use crate::setup::cache;

/// Files per compilation unit. One unit needs up to 2 GB of memory.
const UNIT: usize = 43;

/// The flags that the crate's build script sets on Linux. Optimisation does not matter, because
/// RocksDB stores only a few votes and snapshots here.
const FLAGS: &str = "-std=c++20 -O1 -fPIC -ffunction-sections -fdata-sections -w -include cstdint -DNDEBUG \
    -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX \
    -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT \
    -DROCKSDB_RANGESYNC_PRESENT";

/// Builds the library if it is missing, and tells cargo its path.
pub fn install() -> Result<()> {
    if !cfg!(target_os = "linux") {
        return Ok(());
    }
    let sources = sources()?;
    let version = sources
        .file_name()
        .and_then(|n| n.to_str())
        .context("RocksDB's sources have no name")?;
    let dir = cache()?
        .join("rocksdb")
        .join(format!("{version}-{:016x}", compiler()?));
    if !dir.join("librocksdb.a").exists() {
        build(&sources, &dir)?;
    }
    tell_cargo(&dir)
}

/// Returns the crate's sources, as cargo unpacked them.
fn sources() -> Result<PathBuf> {
    let output = cargo("metadata")?
        .args(["--format-version", "1", "--locked"])
        .output()?;
    ensure!(
        output.status.success(),
        "cargo metadata: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let metadata = String::from_utf8(output.stdout)?;
    let mut texts = metadata.split('"');
    let manifest = texts.find(|t| t.contains("/librocksdb-sys-") && t.ends_with("/Cargo.toml"));
    let manifest = Path::new(manifest.context("the workspace has no librocksdb-sys")?);
    Ok(manifest.parent().unwrap_or(manifest).to_path_buf())
}

fn cxx() -> String {
    std::env::var("CXX").unwrap_or_else(|_| "c++".to_owned())
}

/// Returns a hash of the compiler and its flags.
fn compiler() -> Result<u64> {
    let version = Command::new(cxx())
        .arg("--version")
        .output()
        .with_context(|| format!("starting {}", cxx()))?;
    let mut hasher = DefaultHasher::new();
    (FLAGS, version.stdout).hash(&mut hasher);
    Ok(hasher.finish())
}

fn build(sources: &Path, dir: &Path) -> Result<()> {
    say("building RocksDB once, for this and all later builds");
    let work = dir.with_extension("work");
    if work.exists() {
        std::fs::remove_dir_all(&work)?;
    }
    std::fs::create_dir_all(&work)?;
    let listed = std::fs::read_to_string(sources.join("rocksdb_lib_sources.txt"))?;
    // The crate ships its own copy of the one file that upstream's build generates.
    let files: Vec<&str> = listed
        .lines()
        .map(str::trim)
        .filter(|f| *f != "util/build_version.cc")
        .collect();
    let mut units = vec!["#include \"build_version.cc\"\n".to_owned()];
    for files in files.chunks(UNIT) {
        let mut unit = String::new();
        for file in files.iter().filter(|f| !f.is_empty()) {
            writeln!(unit, "#include \"rocksdb/{file}\"")?;
        }
        units.push(unit);
    }
    for (at, unit) in units.iter().enumerate() {
        std::fs::write(work.join(format!("unit{at}.cc")), unit)?;
    }
    let mut make = Command::new("make");
    make.arg(format!("--jobs={}", available_parallelism()?))
        .current_dir(&work);
    std::fs::write(work.join("Makefile"), makefile(sources, units.len()))?;
    quietly(
        "compiling RocksDB, about three minutes on two cores",
        &mut make,
    )?;
    std::fs::create_dir_all(dir)?;
    std::fs::rename(work.join("librocksdb.a"), dir.join("librocksdb.a"))?;
    std::fs::remove_dir_all(&work)?;
    Ok(())
}

fn makefile(sources: &Path, units: usize) -> String {
    let sources = sources.display();
    let objects: Vec<String> = (0..units).map(|at| format!("unit{at}.o")).collect();
    let includes = ["", "/rocksdb", "/rocksdb/include"]
        .map(|dir| format!("-I'{sources}{dir}'"))
        .join(" ");
    format!(
        "librocksdb.a: {0}\n\tar crs $@ {0}\n%.o: %.cc\n\t{1} {FLAGS} {includes} -c $< -o $@\n",
        objects.join(" "),
        cxx()
    )
}

/// Writes the library's path to a file that `.cargo/config.toml` includes. If only xtask's
/// environment had the path, a plain `cargo build` would compile RocksDB again.
fn tell_cargo(dir: &Path) -> Result<()> {
    let file = root().join(".cargo/rocksdb.toml");
    let told = format!(
        "[env]\nROCKSDB_LIB_DIR = {:?}\nROCKSDB_STATIC = \"1\"\n",
        dir.display().to_string()
    );
    if !crate::setup::is(&file, &told) {
        std::fs::write(file, told)?;
    }
    Ok(())
}
