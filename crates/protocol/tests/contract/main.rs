//! Contract tests of the role traits. They call an in-memory implementation both directly and
//! through loopback gRPC, and expect the same behavior.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::disallowed_methods)]

mod ingester;
mod memory;
mod meta;
mod wire;
