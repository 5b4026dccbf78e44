//! Gives every role access to the state of the cluster. An immutable [`Catalog`] holds the nodes,
//! partitions, rings and blocks. A [`ClusterView`] keeps it current by following meta. A
//! [`Directory`] provides clients for other nodes. The [`seam`] provides clocks, randomness and
//! tasks.
//!
//! Queries and writes do not call meta. They read `ClusterView::current`.

mod backoff;
mod bucket;
mod catalog;
mod deletes;
mod directory;
mod error;
mod follow;
mod leader;
mod meta_router;
mod pieces;
mod records;
pub mod shards;
mod tenants;
mod time_index;
mod trouble;
mod view;

pub use backoff::Backoff;
pub use bonghwa_seam as seam;
pub use bucket::{ObjectName, sync_object};
pub use catalog::Catalog;
pub use deletes::create_delete;
pub use directory::{ClusterDirectory, Connect, Directory, connect_ingester};
pub use error::ClusterError;
pub use follow::Follower;
pub use leader::LeaderClient;
pub use meta_router::MetaRouter;
pub use records::Records;
pub use tenants::StoredTenants;
pub use time_index::TenantBlock;
pub use trouble::Trouble;
pub use view::ClusterView;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Returns 53 bits of the hash of a name. This is the id of a node without a disk, and of a disk
/// from before 0.2.0. The id is never 0 and fits into a JSON number.
pub fn node_id(name: &str) -> u64 {
    (xxh3_64(name.as_bytes()) >> 11).max(1)
}

/// Chooses the owner of a key by rendezvous hashing. Callers with the same node list agree. When a
/// node joins or leaves, only its own keys move.
pub fn rendezvous(nodes: &[u64], key: u64) -> Option<u64> {
    nodes
        .iter()
        .copied()
        .max_by_key(|node| xxh3_64_with_seed(&node.to_le_bytes(), key))
}

/// Hashes an object path. A compacted block lists its sources by this hash. It is stored, so never
/// change it.
pub fn object_hash(path: &str) -> u64 {
    xxh3_64(path.as_bytes())
}
