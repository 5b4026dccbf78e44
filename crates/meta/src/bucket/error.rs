//! Why a bucket cannot be claimed, written or restored.

use bonghwa_block::BlockError;
use bonghwa_protocol::RpcError;

/// A failure of the object store, or a reason why this catalog must not use it.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    /// Another cluster owns the store.
    #[error(
        "object_store: {url} belongs to another catalog, which node {node} keeps; nothing was written or deleted: \
         give this cluster an empty prefix, or read the data with `--read-only`; if that catalog is lost, run \
         `bonghwa meta restore --replace` with the same flags"
    )]
    Stranger {
        /// The store's URL.
        url: String,
        /// The node that wrote the claim.
        node: String,
    },
    /// A restore has given the store to a new catalog.
    #[error(
        "object_store: {url} was taken over by a restore, and node {node} keeps its catalog now; nothing was written \
         or deleted: stop this cluster, or take the data back with `bonghwa meta restore --replace`"
    )]
    Replaced {
        /// The store's URL.
        url: String,
        /// The node that wrote the claim.
        node: String,
    },
    /// The store has seen changes that this catalog has not.
    #[error(
        "object_store: {url} is newer than this catalog ({evidence}), so the data directory is an old copy; nothing \
         was written or deleted: start from the newest one, or run `bonghwa meta restore --replace` with the same \
         flags to catch up from the object store"
    )]
    Older {
        /// The store's URL.
        url: String,
        /// What shows it.
        evidence: String,
    },
    /// The store has none of the catalog's blocks.
    #[error(
        "object_store: {url} has none of the {blocks} blocks of this catalog: name the right bucket and prefix, or \
         start again with an empty data directory"
    )]
    Elsewhere {
        /// The store's URL.
        url: String,
        /// The number of blocks in the catalog.
        blocks: usize,
    },
    /// A new catalog would start beside the blocks of a lost one.
    #[error(
        "object_store: {url} holds blocks ({object}), but this catalog is empty, as after a lost disk: run \
         `bonghwa meta restore` with the same flags to bring it back, or start on an empty prefix; `--read-only` \
         reads the data and changes nothing"
    )]
    HasBlocks {
        /// The store's URL.
        url: String,
        /// One of the blocks.
        object: String,
    },
    /// A new catalog cannot check that the store is unused.
    #[error(
        "object_store: {url} cannot be listed, and a new data directory must not start beside blocks of another: \
         check the URL, its endpoint and its credentials ({source})"
    )]
    Unlisted {
        /// The store's URL.
        url: String,
        /// The store's error.
        source: object_store::Error,
    },
    /// The catalog has a claim, and the store has none.
    #[error(
        "object_store: {url} has no claim of this cluster: give every node the same object_store as the meta nodes"
    )]
    Unclaimed {
        /// The store's URL.
        url: String,
    },
    /// This node's copy of the catalog is too old to judge the claim.
    #[error("object_store: meta has not confirmed that {url} still belongs to this cluster")]
    Unconfirmed {
        /// The store's URL.
        url: String,
    },
    /// Somebody else wrote a claim at the same time.
    #[error("object_store: another node claimed {url} at the same time")]
    Contested {
        /// The store's URL.
        url: String,
    },
    /// A restore found the store's owner alive.
    #[error(
        "object_store: {url} is in use by node {node}, and nothing was restored: try a restore with \
         `bonghwa serve --read-only`, or stop that cluster first; `--force` takes the data away from it"
    )]
    InUse {
        /// The store's URL.
        url: String,
        /// The node that renews the claim.
        node: String,
    },
    /// A newer release wrote the claim.
    #[error(
        "object_store: {path} has version {version}, which this build cannot read: upgrade this node"
    )]
    Version {
        /// The claim's path.
        path: String,
        /// Its format version.
        version: u32,
    },
    /// No backup can be read.
    #[error(
        "object_store: the backup {path} cannot be read ({what}), and nothing was restored: `bonghwa meta rebuild` \
         brings back the blocks alone"
    )]
    Backup {
        /// The backup's path.
        path: String,
        /// What is wrong with it.
        what: String,
    },
    /// A block cannot be read now, or not by this release.
    #[error(
        "object_store: {0}; nothing was restored: try again when the block can be read, and with the version that \
         wrote it"
    )]
    Block(#[from] BlockError),
    /// A request to the store failed.
    #[error("object_store: {url}: {path}: {source}")]
    Store {
        /// The store's URL.
        url: String,
        /// The object or folder.
        path: String,
        /// The store's error.
        source: object_store::Error,
    },
    /// An object could not be made durable.
    #[error("object_store: {path} could not be made durable: {source}")]
    Sync {
        /// The object's path.
        path: String,
        /// The I/O error.
        source: std::io::Error,
    },
    /// A claim or a backup could not be encoded.
    #[error("meta's state could not be encoded: {0}")]
    Encoding(#[from] std::io::Error),
    /// A call to meta failed.
    #[error("meta: {0}")]
    Meta(#[from] RpcError),
    /// Meta does not store the claim, for example while a node runs release dbd358c.
    #[error("meta cannot note its claim on the object store: {0}")]
    Rejected(String),
    /// The process is ending.
    #[error("the process stops")]
    Stopped,
}

impl BucketError {
    /// Returns whether this catalog must never use the store, so that the process has to end.
    pub fn is_final(&self) -> bool {
        matches!(
            self,
            Self::Stranger { .. }
                | Self::Replaced { .. }
                | Self::Older { .. }
                | Self::Elsewhere { .. }
                | Self::Version { .. }
        )
    }
}
