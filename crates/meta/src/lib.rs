//! The control plane: one replicated state that says which nodes, partitions and
//! blocks there are, the commands that change it, and the stream of its changes.
//!
//! The path of a command, on every meta node: `Meta::execute -> replog::Group::append -> (fsync on
//! a quorum) -> Machine::apply -> State::apply -> Feed`. The appending node responds, and the
//! watchers get the change. The state is the [`bonghwa_cluster::Catalog`] that all roles copy, plus
//! a little data that only meta needs.
//!
//! The leader also acts by itself: `control` tracks node heartbeats, and `placement` decides which
//! partitions should exist.
//!
//! `members` changes meta's own group. `bucket` claims the object store, backs the state up into
//! it, and restores it from there. [`rebuild()`] recreates the list of blocks from their footers.

mod bucket;
mod compaction;
mod control;
mod deletes;
mod error;
mod feed;
mod flush;
mod leases;
mod machine;
mod members;
mod meta;
mod names;
mod nodes;
mod partitions;
mod placement;
mod rebuild;
mod records;
mod reject;
mod replaced;
mod replicas;
mod restore;
mod restored;
mod state;
mod stored;
mod tenants;

pub use bucket::{
    Bucket, BucketError, Fence, Keeper, KeeperOptions, Mirror, Recovered, Recovery, Source,
    Takeover,
};
pub use control::ControlOptions;
pub use error::MetaError;
pub use members::{belongs_in_group, members_can_change};
pub use meta::{GROUP, Meta, MetaOptions};
pub use names::PartitionName;
pub use placement::PlacementOptions;
pub use rebuild::{Orphan, Rebuilt, rebuild};
pub use state::{Applied, State};
