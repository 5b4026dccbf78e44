//! The peers: the systems that Bonghwa is compared with. Each runs with the best settings that it
//! normally offers.

pub mod clickhouse;
pub mod metrics;

use serde::Serialize;

/// The durability that a system guarantees when it acks a write.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Durability {
    /// Whether acked data survives a power cut.
    pub fsynced: bool,
    /// A description of the guarantee, for the result table.
    pub what: &'static str,
}

/// Bonghwa's durability, which the peers are compared with.
pub const OURS: Durability = Durability {
    fsynced: true,
    what: "fsynced in the replicated log",
};
