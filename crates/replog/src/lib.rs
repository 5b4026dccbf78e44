//! The replicated log: many small logs (groups) on one disk, each kept by several nodes.
//!
//! A node has one [`Store`] and one [`Host`] that runs its groups on it. All groups share the
//! store's segment files, writer thread and syncs. A simulation uses a [`MemoryDisk`] and a task
//! instead. A [`Group`] is the API that an ingester uses: append a batch, read from a position,
//! trim to the watermark, and find the leader. Entries are applied to a [`StateMachine`], such as a
//! partition's head or the metadata.
//!
//! The path of a write: `Group::append -> openraft -> log_storage -> writer (fsync) -> quorum ->
//! machine -> StateMachine::apply -> Appended`.
//!
//! The steps at startup: `Store::open -> Host::open_group -> StateMachine::restore (snapshot) ->
//! StateMachine::apply (later entries)`.
//!
//! By design, the crate opens no sockets (a [`Transport`] carries opaque bytes) and does not
//! interpret payloads.

mod codec;
mod disk;
mod error;
mod group;
mod group_log;
mod host;
mod local;
mod log_storage;
mod machine;
mod memory_disk;
mod memory_writer;
mod migrate;
mod network;
mod options;
mod raft_types;
mod record;
mod request;
mod rpc;
mod runtime;
mod segments;
mod snapshot_pieces;
mod space;
mod state_machine;
mod states;
mod store;
mod stored_snapshot;
mod tail;
mod transport;

#[cfg(test)]
mod storage_suite;

pub use error::Error;
pub use group::{Appended, Group, GroupStatus, Member, Membership, Progress};
pub use host::Host;
pub use local::{LocalNetwork, LocalTransport};
pub use memory_disk::MemoryDisk;
pub use options::{GroupOptions, HostOptions, StoreOptions};
pub use space::{Claim, make_room};
pub use state_machine::{BoxError, NodeId, Payload, Snapshot, StateMachine};
pub use store::{Store, StoreStats};
pub use transport::{RpcKind, Transport, TransportError};
