//! Integration tests of meta: the effect of each command, catalog rebuilds, and meta nodes on real
//! logs.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods
)]

mod commands;
mod compaction;
mod drain;
mod fixtures;
mod node;
mod rebuild;
mod replay;
