//! The version of this binary, and the commit that it was built from.

use serde::Serialize;

/// What `--version` prints after the program's name.
pub const LINE: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("COMMIT"), ")");

/// The answer of `/version`.
pub const BUILD: Build = Build {
    version: env!("CARGO_PKG_VERSION"),
    commit: env!("COMMIT"),
};

/// Names a build.
#[derive(Serialize)]
pub struct Build {
    version: &'static str,
    /// The first digits of the commit, or `unknown`.
    commit: &'static str,
}
