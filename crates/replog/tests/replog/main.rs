//! Tests of the replicated log on one node, in a cluster, and through crashes.
#![allow(clippy::disallowed_methods, clippy::expect_used, clippy::unwrap_used)]

mod cluster;
mod crash;
mod kit;
mod members;
mod single_node;
