//! Why a block could not be written or read.

use object_store::path::Path;
use parquet::errors::ParquetError;

/// An error in reading or writing a block. It names the object, and says whether a retry can help.
#[derive(Debug, thiserror::Error)]
pub enum BlockError {
    /// The object store failed.
    #[error("object store failed on block {path}: {source}")]
    Store {
        /// The object's path in the store.
        path: String,
        /// The store's error.
        source: object_store::Error,
    },
    /// The object is damaged or is not a block.
    #[error("block {path} is damaged: {what}")]
    Damaged {
        /// The object's path in the store.
        path: String,
        /// A description of the damage.
        what: String,
    },
    /// A newer Bonghwa release wrote the block.
    #[error(
        "block {path} has version {found}, this build reads up to {supported}: upgrade this node"
    )]
    Version {
        /// The object's path in the store.
        path: String,
        /// The block's format version.
        found: u32,
        /// Newest version that this build reads.
        supported: u32,
    },
    /// The request is invalid for any block, for example because it names an unknown column.
    #[error("{0}")]
    Request(String),
    /// Encoding rows failed.
    #[error("writing block {path} failed: {what}")]
    Write {
        /// The object's path. Empty if the rows were not being written to an object.
        path: String,
        /// A description of the failure.
        what: String,
    },
}

impl BlockError {
    /// Returns whether the same call may succeed later.
    pub fn retryable(&self) -> bool {
        match self {
            BlockError::Store { source, .. } => !matches!(
                source,
                object_store::Error::NotFound { .. }
                    | object_store::Error::InvalidPath { .. }
                    | object_store::Error::NotSupported { .. }
                    | object_store::Error::NotImplemented { .. }
                    | object_store::Error::PermissionDenied { .. }
                    | object_store::Error::Unauthenticated { .. }
                    | object_store::Error::UnknownConfigurationKey { .. }
            ),
            _ => false,
        }
    }

    pub(crate) fn damaged(path: impl ToString, what: impl ToString) -> Self {
        BlockError::Damaged {
            path: path.to_string(),
            what: what.to_string(),
        }
    }

    pub(crate) fn write(what: impl ToString) -> Self {
        BlockError::Write {
            path: String::new(),
            what: what.to_string(),
        }
    }

    pub(crate) fn store(path: &Path, source: object_store::Error) -> Self {
        BlockError::Store {
            path: path.to_string(),
            source,
        }
    }

    /// Classifies an error of the Parquet reader as a store failure or as damage.
    pub(crate) fn parquet(path: &Path, error: ParquetError) -> Self {
        match error {
            ParquetError::External(source) => match source.downcast::<BlockError>() {
                Ok(own) => *own,
                Err(other) => BlockError::damaged(path, other),
            },
            other => BlockError::damaged(path, other),
        }
    }

    /// Adds the object's path to an error that was created without it.
    pub(crate) fn at(self, at: impl ToString) -> Self {
        match self {
            BlockError::Damaged { path, what } if path.is_empty() => BlockError::Damaged {
                path: at.to_string(),
                what,
            },
            BlockError::Write { path, what } if path.is_empty() => BlockError::Write {
                path: at.to_string(),
                what,
            },
            BlockError::Version {
                path,
                found,
                supported,
            } if path.is_empty() => BlockError::Version {
                path: at.to_string(),
                found,
                supported,
            },
            other => other,
        }
    }
}
