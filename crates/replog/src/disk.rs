//! The storage interface, implemented by segment files and by a simulated disk. A disk holds one
//! family (the log entries by position) per Raft group, and a key-value table for state such as
//! votes. A batch changes both at once.

use std::sync::Arc;

use bytes::Bytes;

use crate::raft_types::{Entry, LogId};

/// Why a disk operation failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DiskError {
    #[error("its family is gone")]
    NoFamily,
    #[error("{0}")]
    Failed(String),
}

/// Reads from a disk, and makes the rare changes that must be durable immediately. An entry's key
/// is its position as eight big-endian bytes. Writes are readable before they are synced.
pub(crate) trait Disk: Send + Sync + 'static {
    /// Returns the sorted names of all families. A family holds the entries of one Raft group.
    fn families(&self) -> Result<Vec<String>, DiskError>;

    fn has_family(&self, family: &str) -> bool;

    fn create_family(&self, family: &str) -> Result<(), DiskError>;

    /// Deletes a family with all its entries, if it exists.
    fn drop_family(&self, family: &str) -> Result<(), DiskError>;

    fn state(&self, key: &[u8]) -> Result<Option<Bytes>, DiskError>;

    /// Deletes these keys from the state table. Missing keys are ignored.
    fn delete_states(&self, keys: &[Vec<u8>]) -> Result<(), DiskError>;

    /// Returns the key of the family's first entry at or after a log position.
    fn first_key(&self, family: &str, position: u64) -> Result<Option<Vec<u8>>, DiskError>;

    /// Returns the key and the encoded bytes of the family's last entry.
    fn last(&self, family: &str) -> Result<Option<(Vec<u8>, Bytes)>, DiskError>;

    /// Calls `visit` with the key and encoded bytes of each entry in `start..end`, in order, until
    /// it returns false.
    fn scan(
        &self,
        family: &str,
        start: u64,
        end: u64,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), DiskError>;
}

/// Changes that are written together, all or none.
pub(crate) trait Batch {
    fn has_family(&self, family: &str) -> bool;

    /// Adds entries to the batch and returns their encoded size in bytes.
    fn put_entries(&mut self, family: &str, entries: &[Entry]) -> u64;

    /// Deletes the entries in `start..end`, so that new entries can take their positions.
    fn delete_entries(&mut self, family: &str, start: u64, end: u64);

    /// Marks the entries in `from..=upto` as no longer needed. They are never read again, but may
    /// stay on disk until their space is cheap to reclaim.
    fn trim(&mut self, family: &Arc<str>, from: u64, upto: u64);

    /// Stores a family's commit position. This is a hint for the next start and may be lost.
    fn put_committed(&mut self, family: &str, committed: &LogId);

    fn put_state(&mut self, key: Vec<u8>, value: Vec<u8>);
}
