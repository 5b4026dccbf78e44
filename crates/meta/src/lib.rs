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
//! [`rebuild()`] recreates the catalog from blocks, which describe themselves.

mod compaction;
mod control;
mod deletes;
mod error;
mod feed;
mod flush;
mod leases;
mod machine;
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
mod state;
mod stored;
mod tenants;

pub use control::ControlOptions;
pub use error::MetaError;
pub use meta::{GROUP, Meta, MetaOptions};
pub use names::PartitionName;
pub use placement::PlacementOptions;
pub use rebuild::{Orphan, Rebuilt, rebuild};
pub use state::{Applied, State};
