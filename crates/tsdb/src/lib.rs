//! Reads the blocks of Prometheus' own database (TSDB), so that they can be imported.
//!
//! Prometheus documents the formats in `tsdb/docs/format`. The reader verifies the checksum of each
//! part that it uses. It keeps a block's label texts, series ids and tombstones in memory, and
//! reads series and chunks one at a time.
//!
//! The crate `rusty-chunkenc` is no replacement, because it decodes only XOR chunks.

mod bits;
mod block;
pub mod chunk;
mod file;
mod index;
mod message;
mod tombstones;

pub use block::{Block, Meta};
pub use index::{ChunkRef, Index, Series};
pub use message::{Histogram, Point, Sample, Span};
pub use tombstones::Tombstones;

/// Why a part of a block cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The operating system cannot read a file.
    #[error("{0}. Check the permissions. If Prometheus is running, import a snapshot")]
    Io(#[from] std::io::Error),
    /// The bytes do not follow the format.
    #[error("the file is damaged: {0}. Copy the block again, or restore it from a backup")]
    Damaged(&'static str),
    /// The block's `meta.json` is invalid.
    #[error("the file is damaged: {0}. Copy the block again, or restore it from a backup")]
    Meta(#[from] serde_json::Error),
    /// A format version or a chunk encoding has an unknown number.
    #[error("{0} {1} is not supported. Keep Prometheus to query these samples")]
    Unsupported(&'static str, u8),
    /// An error, with the name of its file in the block.
    #[error("{0}: {1}")]
    InFile(String, Box<Error>),
}

type Result<T> = std::result::Result<T, Error>;

const TRUNCATED: Error = Error::Damaged("the data ends too early");
