//! Compaction errors.

use bonghwa_block::BlockError;
use bonghwa_cluster::ClusterError;
use bonghwa_protocol::RpcError;

/// Why a compaction failed. No data is lost: the input blocks stay, and the next run retries.
#[derive(Debug, thiserror::Error)]
pub enum CompactorError {
    /// The free space of the store's disk is unknown.
    #[error("the free space of {path} cannot be read: {source}")]
    FreeSpace {
        /// The directory of the store.
        path: String,
        /// The error from the operating system.
        source: std::io::Error,
    },
    /// Even an empty store would not leave the wanted free space.
    #[error(
        "retention.min_free_bytes is {wanted}, but {free} bytes are free and all blocks have only {stored}, so none is removed: lower it, or free the disk"
    )]
    NoSpaceToGain {
        /// The bytes that should be free.
        wanted: u64,
        /// The bytes that are free.
        free: u64,
        /// The bytes of all blocks.
        stored: u64,
    },
    /// A block could not be read or written.
    #[error(transparent)]
    Block(#[from] BlockError),
    /// The object store failed.
    #[error("object store failed on {path}: {source}")]
    Store {
        /// The object's path in the store.
        path: String,
        /// The store's error.
        source: object_store::Error,
    },
    /// An uploaded object could not be made durable.
    #[error("{path} could not be made durable: {source}")]
    Sync {
        /// The path of the file that could not be synced.
        path: String,
        /// The I/O error.
        source: std::io::Error,
    },
    /// A call to meta failed.
    #[error("meta: {0}")]
    Meta(#[from] RpcError),
    /// The local catalog copy did not catch up.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The catalog did not allow the command.
    #[error("{command} was refused: {message}")]
    Refused {
        /// The name of the rejected command.
        command: &'static str,
        /// The reason that meta gave.
        message: String,
    },
    /// Rows were lost or duplicated, so the new blocks were discarded.
    #[error(
        "{tenant} has {read} items in the blocks to compact, {written} in the new ones and {dropped} dropped ones: nothing was replaced; report this with the blocks {blocks:?}"
    )]
    Unbalanced {
        /// The tenant's name.
        tenant: String,
        /// Items in the input blocks, according to the catalog.
        read: u64,
        /// Items in the new blocks.
        written: u64,
        /// Items removed by deletes and retention.
        dropped: u64,
        /// The paths of the blocks.
        blocks: Vec<String>,
    },
    /// The job took so long that its objects may have been deleted as orphans.
    #[error(
        "compacting {blocks} blocks took {seconds} s, too long for orphan_age: nothing was replaced; raise orphan_age, or lower job_blocks"
    )]
    TooSlow {
        /// The number of input blocks.
        blocks: usize,
        /// The duration of the job.
        seconds: u64,
    },
    /// The process is shutting down, or the encoder panicked.
    #[error("the encoder stopped on {path}")]
    Stopped {
        /// The object's path in the store.
        path: String,
    },
}

impl CompactorError {
    /// Returns the block that seems damaged or missing.
    pub(crate) fn unreadable(&self) -> Option<&str> {
        use object_store::Error::NotFound;
        match self {
            Self::Block(
                BlockError::Damaged { path, .. }
                | BlockError::Store {
                    path,
                    source: NotFound { .. },
                },
            )
            | Self::Store {
                path,
                source: NotFound { .. },
            } => Some(path),
            _ => None,
        }
    }
}
