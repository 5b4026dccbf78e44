//! Tests of blocks through the crate's public functions.
#![allow(
    clippy::disallowed_methods,
    clippy::expect_used,
    clippy::single_range_in_vec_init,
    clippy::unwrap_used
)]

mod checksums;
mod damage;
mod exact;
mod merge;
mod numbers;
mod precheck;
mod pruning;
mod series;
mod series_index;
mod support;
mod thin;
