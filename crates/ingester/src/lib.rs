//! The ingester: hosts partitions, keeps the heads of those it leads, serves
//! their tails and flushes them into blocks.
//!
//! `hosting::keep` opens a partition when the catalog assigns it to this node. `lifecycle::live`
//! loads its head when this node becomes the leader. It also flushes and removes a partition that
//! the catalog marks as sealed.
//!
//! The write path: [`IngesterClient::append`](bonghwa_protocol::IngesterClient::append) ->
//! `partition::Partition::append` -> `frame::encode` -> `replog::Group::append`
//! -> `head::Head::apply` -> (later) `flush::Flusher::flush` -> `block::write_l0`
//! -> `storage::BlockStore::put` -> meta's `CommitFlush`.

mod dedup_window;
mod flush;
mod frame;
mod head;
mod hosting;
mod ingester;
mod lifecycle;
mod memory;
mod metrics;
mod options;
mod partition;
mod storage;

pub use ingester::Ingester;
pub use options::IngesterOptions;
pub use storage::BlockStore;

/// An error that occurs while an ingester starts or runs.
#[derive(Debug, thiserror::Error)]
pub enum IngesterError {
    /// The replicated log failed.
    #[error("partition {partition}: {source}")]
    Log {
        /// The partition's name.
        partition: String,
        /// The error that the replicated log returned.
        source: bonghwa_replog::Error,
    },
    /// The log has an entry from a newer release. This build cannot read the entry, and would lose
    /// it.
    #[error(
        "partition {partition}: {message}; nothing was changed: start the version that wrote it"
    )]
    Newer {
        /// The partition's name.
        partition: String,
        /// A description of the unreadable entry.
        message: String,
    },
    /// The object store has records that the partition's only log has not seen.
    #[error(
        "object_store: it holds {path}, which is newer than the log of partition {partition}: this data directory \
         is an old copy; run `bonghwa meta restore --replace` with the same flags to catch up from the object store"
    )]
    OlderThanStore {
        /// The partition's name.
        partition: String,
        /// The object's path in the store.
        path: String,
    },
    /// A partition's log failed permanently after it was opened.
    #[error(transparent)]
    Failed(std::sync::Arc<IngesterError>),
    /// A call to meta failed.
    #[error("meta: {0}")]
    Meta(#[from] bonghwa_protocol::RpcError),
    /// The meta service rejected a command.
    #[error("meta refused {command}: {message}")]
    Rejected {
        /// The name of the rejected command.
        command: &'static str,
        /// The reason for the rejection.
        message: String,
    },
    /// The local catalog copy could not be updated.
    #[error(transparent)]
    Catalog(#[from] bonghwa_cluster::ClusterError),
    /// Writing a block failed.
    #[error("partition {partition}: block {path}: {message}")]
    Block {
        /// The partition's name.
        partition: String,
        /// The object's path in the store.
        path: String,
        /// A description of the failure.
        message: String,
    },
    /// The object store failed.
    #[error("object store, {path}: {source}")]
    Store {
        /// The object's path in the store.
        path: String,
        /// The store's error.
        source: object_store::Error,
    },
    /// Syncing a file of a local object store failed.
    #[error("syncing {path}: {source}")]
    Sync {
        /// The path of the file or directory that could not be synced.
        path: String,
        /// The I/O error.
        source: std::io::Error,
    },
}
