//! Merges one tenant's rows from any number of blocks into compacted order, with bounded memory.
//!
//! First, [`Merge::survey`] reads the keys and attributes of all rows. It counts the rows in each
//! time window, chooses the attributes that get columns, and samples the keys. Then each window is
//! read in [`Chunk`]s. A chunk is a key range small enough to sort in memory. Every block is
//! scanned for that range, which takes only a few granules if the block is sorted. So the number of
//! input blocks is unlimited, and they need not be sorted.

mod gather;
mod key;
mod survey;
mod writer;

use std::sync::Arc;

use bonghwa_model::{Signal, TenantId};

pub use survey::{Survey, Window};
pub use writer::{BlockOrigin, MergeWriter};

use crate::decode::Gatherer;
use crate::layout::Layout;
use crate::read::BlockReader;
use crate::removal::Removals;
use crate::write::WriteOptions;
use gather::Cursor;

/// How blocks are merged.
#[derive(Clone, Debug)]
pub struct MergeOptions {
    /// How the new blocks are written.
    pub write: WriteOptions,
    /// Bytes that a merge may hold in memory, its output included.
    pub memory_bytes: usize,
    /// The length of a time window in nanoseconds. Output blocks are split at its multiples,
    /// counted from 1970.
    pub window_nanos: i64,
}

impl MergeOptions {
    /// Returns the memory budget for gathered rows. Sorting and encoding need about as much again,
    /// and the remainder is for the output object.
    fn chunk_bytes(&self) -> usize {
        (self.memory_bytes / 3).max(1 << 16)
    }

    /// Returns the size in bytes at which an output block is finished.
    pub fn block_bytes(&self) -> usize {
        (self.memory_bytes / 4).max(1 << 16)
    }
}

/// A merge of one tenant's rows from several blocks.
pub struct Merge {
    signal: Signal,
    tenant: TenantId,
    blocks: Vec<Arc<BlockReader>>,
    removals: Removals,
    options: MergeOptions,
    peak: usize,
}

/// A part of a time window's rows. They all sort after the rows of the previous chunk.
pub struct Chunk {
    gathered: Gatherer,
    layout: Arc<Layout>,
}

impl Chunk {
    /// Returns the number of log records, spans or samples in the chunk.
    pub fn items(&self) -> u64 {
        self.gathered.batch().rows() as u64
    }

    /// Returns the approximate memory use in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.gathered.heap_bytes()
    }
}

impl Merge {
    /// Prepares to merge the tenant's rows in these blocks, except the rows to be removed.
    pub fn new(
        signal: Signal,
        tenant: TenantId,
        blocks: Vec<Arc<BlockReader>>,
        removals: Removals,
        options: MergeOptions,
    ) -> Self {
        Merge {
            signal,
            tenant,
            blocks,
            removals,
            options,
            peak: 0,
        }
    }

    /// Returns the peak size of the rows in memory, as counted by the merge.
    pub fn peak_bytes(&self) -> usize {
        self.peak
    }

    /// Starts reading the rows of a time window.
    pub fn window(&self, window: Window) -> WindowRows {
        WindowRows {
            cursor: Cursor::default(),
            window,
        }
    }
}

/// The state of reading one time window's rows.
pub struct WindowRows {
    cursor: Cursor,
    window: Window,
}

impl WindowRows {
    /// Returns the number of log records, spans or samples in the whole window.
    pub fn items(&self) -> u64 {
        self.window.items
    }
}
