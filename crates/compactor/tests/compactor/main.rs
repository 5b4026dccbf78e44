//! Integration tests of the compactor, with fault injection in the catalog and the object store.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods
)]

mod admin;
mod crash;
mod faults;
mod garbage;
mod keeps;
mod many;
#[path = "../../../block/tests/block/support/mod.rs"]
mod support;
mod world;
