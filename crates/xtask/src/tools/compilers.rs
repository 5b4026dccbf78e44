//! The Debian packages that every build needs.

use std::path::{Path, PathBuf};

use crate::apt::{Package, runs};

/// The compilers, and what bindgen needs.
pub const PACKAGES: [Package; 5] = [
    Package {
        name: "curl",
        reason: "the manual and the chart's scripts use it",
        present: || runs("curl", &["--version"]),
    },
    Package {
        name: "g++",
        reason: "compiles and links the C and C++ libraries",
        present: || runs("c++", &["--version"]),
    },
    Package {
        name: "make",
        reason: "builds jemalloc",
        present: || runs("make", &["--version"]),
    },
    Package {
        name: "clang",
        reason: "compiles RocksDB, and tells bindgen the header paths",
        present: || runs("clang", &["--version"]),
    },
    Package {
        name: "libclang-dev",
        reason: "bindgen reads RocksDB's C header with it",
        present: libclang,
    },
];

/// Returns whether a shared libclang lies where bindgen looks.
fn libclang() -> bool {
    let has = |dir: &Path| {
        let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
        files.into_iter().any(|f| {
            f.file_name()
                .to_str()
                .is_some_and(|n| n.starts_with("libclang") && n.contains(".so"))
        })
    };
    let llvm = std::fs::read_dir("/usr/lib")
        .into_iter()
        .flatten()
        .flatten()
        .map(|d| d.path().join("lib"));
    let fixed = [
        "/usr/lib",
        "/usr/lib64",
        "/usr/local/lib",
        "/usr/lib/x86_64-linux-gnu",
        "/usr/lib/aarch64-linux-gnu",
    ];
    let chosen = std::env::var_os("LIBCLANG_PATH").map(PathBuf::from);
    chosen
        .into_iter()
        .chain(fixed.map(PathBuf::from))
        .chain(llvm)
        .any(|dir| has(&dir))
}
