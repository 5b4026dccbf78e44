//! Builds RocksDB into the tools cache, once for each profile. Its crate compiles 343 small files
//! that each read the same headers, which takes 38 minutes on two cores. This module compiles them
//! as a few large units.

use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::available_parallelism;

use anyhow::{Context, Result};

use crate::cargo::{self, Profile};
use crate::paths::{cache, has_content, make_empty, root};
use crate::progress::{output, quietly};

const CRATE: &str = "librocksdb-sys";
const LIBRARY: &str = "librocksdb.a";

/// On other systems the crate builds RocksDB itself.
const SUPPORTED: bool = cfg!(target_os = "linux");

/// The flags that the crate's build script sets on Linux.
const FLAGS: &str = "-std=c++20 -fPIC -ffunction-sections -fdata-sections -w -include cstdint \
    -DNDEBUG -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX \
    -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT \
    -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT";

/// How a profile compiles the library. RocksDB stores only a few votes and snapshots here, so it
/// needs little optimisation.
#[derive(Hash)]
struct Recipe {
    compiler: String,
    optimisation: &'static str,
    /// Chosen so that one unit needs at most 2 GB of memory.
    files_per_unit: usize,
}

impl Recipe {
    fn of(profile: Profile) -> Self {
        let compiler = |default: &str| std::env::var("CXX").unwrap_or_else(|_| default.to_owned());
        match profile {
            // Without optimisation, clang needs 60 % of the time of GCC.
            Profile::Dev => Recipe {
                compiler: compiler("clang++"),
                optimisation: "-O0",
                files_per_unit: 86,
            },
            Profile::Release => Recipe {
                compiler: compiler("c++"),
                optimisation: "-O1",
                files_per_unit: 43,
            },
        }
    }
}

/// Returns whether programs of this profile can be linked.
pub fn is_built(profile: Profile) -> Result<bool> {
    Ok(!SUPPORTED || directory(profile)?.join(LIBRARY).exists())
}

/// Builds the library if it is missing.
pub fn install(profile: Profile) -> Result<()> {
    if !is_built(profile)? {
        build(profile)?;
    }
    if SUPPORTED && profile == Profile::Dev {
        tell_plain_cargo()?;
    }
    Ok(())
}

/// Makes a cargo command link this profile's library.
pub fn link(cargo: &mut Command, profile: Profile) -> Result<()> {
    if SUPPORTED {
        cargo.env("ROCKSDB_LIB_DIR", directory(profile)?);
        // With this variable, rustc would copy the library into the crate, and so need it at once.
        // Without it only the linker reads the library. The link is static all the same, because
        // the directory has no shared library.
        cargo.env_remove("ROCKSDB_STATIC");
    }
    Ok(())
}

/// Returns the library's directory. Its name changes with the crate's version and the recipe.
fn directory(profile: Profile) -> Result<PathBuf> {
    let lock = std::fs::read_to_string(root().join("Cargo.lock"))?;
    let (_, entry) = lock
        .split_once(&format!("name = \"{CRATE}\""))
        .with_context(|| format!("Cargo.lock has no {CRATE}"))?;
    let version = entry.split('"').nth(1).context("Cargo.lock is cut off")?;

    let mut hasher = DefaultHasher::new();
    (FLAGS, Recipe::of(profile)).hash(&mut hasher);
    let name = format!("{version}-{:016x}", hasher.finish());
    Ok(cache()?.join("rocksdb").join(name))
}

fn build(profile: Profile) -> Result<()> {
    let recipe = Recipe::of(profile);
    let sources = sources()?;
    let dir = directory(profile)?;
    let work = dir.join("work");
    make_empty(&work)?;

    let units = units(&sources, recipe.files_per_unit)?;
    for (number, unit) in units.iter().enumerate() {
        std::fs::write(work.join(format!("unit{number}.cc")), unit)?;
    }
    let makefile = makefile(&recipe, &sources, units.len());
    std::fs::write(work.join("Makefile"), makefile)?;

    let mut make = Command::new("make");
    make.arg(format!("--jobs={}", available_parallelism()?));
    quietly("compiling RocksDB", make.current_dir(&work))?;

    std::fs::rename(work.join(LIBRARY), dir.join(LIBRARY))?;
    Ok(std::fs::remove_dir_all(&work)?)
}

/// Returns the crate's sources, as cargo unpacked them.
fn sources() -> Result<PathBuf> {
    let mut metadata = cargo::command("metadata", Profile::Dev)?;
    let metadata = output(metadata.args(["--format-version=1", "--locked"]))?;
    let dir = metadata
        .split('"')
        .filter_map(|text| text.strip_suffix("/Cargo.toml"))
        .find(|dir| dir.contains(&format!("/{CRATE}-")));
    Ok(dir.context("cargo did not unpack RocksDB")?.into())
}

/// Returns the text of each compilation unit.
fn units(sources: &Path, files_per_unit: usize) -> Result<Vec<String>> {
    let listed = std::fs::read_to_string(sources.join("rocksdb_lib_sources.txt"))?;
    // The crate ships its own copy of the one file that upstream's build generates.
    let files: Vec<&str> = listed
        .split_whitespace()
        .filter(|file| *file != "util/build_version.cc")
        .collect();

    let mut units = vec!["#include \"build_version.cc\"\n".to_owned()];
    for files in files.chunks(files_per_unit) {
        let mut unit = String::new();
        for file in files {
            writeln!(unit, "#include \"rocksdb/{file}\"")?;
        }
        units.push(unit);
    }
    Ok(units)
}

fn makefile(recipe: &Recipe, sources: &Path, units: usize) -> String {
    let objects: Vec<String> = (0..units).map(|number| format!("unit{number}.o")).collect();
    let objects = objects.join(" ");
    let includes = ["", "/rocksdb", "/rocksdb/include"]
        .map(|dir| format!("-I'{}{dir}'", sources.display()))
        .join(" ");
    let compile = format!("{} {} {FLAGS}", recipe.compiler, recipe.optimisation);
    format!(
        "{LIBRARY}: {objects}\n\tar crs $@ {objects}\n\
         %.o: %.cc\n\t{compile} {includes} -c $< -o $@\n"
    )
}

/// Writes the path of the dev profile's library to a file that `.cargo/config.toml` includes.
/// Otherwise a plain `cargo build` would compile RocksDB again.
fn tell_plain_cargo() -> Result<()> {
    let file = root().join(".cargo/rocksdb.toml");
    let dir = directory(Profile::Dev)?.display().to_string();
    let content = format!("[env]\nROCKSDB_LIB_DIR = {dir:?}\n");
    if !has_content(&file, &content) {
        std::fs::write(file, content)?;
    }
    Ok(())
}
