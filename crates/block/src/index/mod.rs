//! A block's metadata beyond Parquet's: its catalog entry, and filters that show which granules may
//! hold a token, a trace id or any text.
//!
//! This data is stored between the last row group and Parquet's page index, where other readers
//! ignore it. The filters come first, then a [`Directory`], which the file's key-value metadata and
//! the catalog point to.

mod build;
mod filter;
pub(crate) mod grams;
mod tokens;
pub(crate) mod traces;

use bonghwa_model::Signal;
use bonghwa_protocol::v1;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use build::IndexBuilder;
pub(crate) use filter::{LINE, candidates, line_of};
pub(crate) use tokens::{hash_token, hash_trace_id};
pub use tokens::{tokens, tokens_of_part};

use crate::BlockError;
use crate::layout::Owner;

/// The version of the block format, which covers the layout, the directory and the filters.
pub(crate) const VERSION: u32 = 2;
/// Key of the metadata entry that holds [`VERSION`].
pub(crate) const VERSION_KEY: &str = "bonghwa.version";
/// Key of the metadata entry that points to the directory.
pub(crate) const DIRECTORY_KEY: &str = "bonghwa.directory";

/// The kind of values in a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum FilterKind {
    Unknown = 0,
    Tokens = 1,
    TraceIds = 2,
}

/// The location and size of one Bloom filter of a row group. See [`filter`] for its layout.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct FilterEntry {
    #[prost(enumeration = "FilterKind", tag = "1")]
    pub kind: i32,
    /// The byte offset in the file.
    #[prost(uint64, tag = "2")]
    pub offset: u64,
    /// The size of each granule's filter, in units of 32 bytes.
    #[prost(uint32, tag = "3")]
    pub lines: u32,
    /// How many granules the row group has.
    #[prost(uint32, tag = "4")]
    pub granules: u32,
}

impl FilterEntry {
    /// Returns the filter's size in the file, in bytes.
    pub fn size(&self) -> u64 {
        u64::from(self.lines) * u64::from(self.granules) * LINE as u64
    }
}

/// The filters of one row group.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RowGroupIndex {
    #[prost(message, repeated, tag = "1")]
    pub filters: Vec<FilterEntry>,
    /// The first trace id of each granule, and then the last id. Empty unless the rows are sorted
    /// by trace id.
    #[prost(bytes = "vec", tag = "2")]
    pub trace_bounds: Vec<u8>,
}

/// The metadata that Bonghwa adds to a Parquet file: the block's catalog entry and the locations of
/// its indexes.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Directory {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(message, optional, tag = "2")]
    pub block: Option<v1::Block>,
    /// Rows per granule; the last one of a row group may have fewer.
    #[prost(uint32, tag = "3")]
    pub granule_rows: u32,
    #[prost(message, repeated, tag = "4")]
    pub row_groups: Vec<RowGroupIndex>,
    /// Whether the block has checksums. See [`crate::checksums`] for their format.
    #[prost(bool, tag = "5")]
    pub has_checksums: bool,
    /// Only blocks of logs have a gram index. Small blocks and those of release dbd358c have
    /// none.
    #[prost(message, optional, tag = "6")]
    pub grams: Option<grams::GramIndex>,
}

impl Directory {
    /// Returns the number of granules in a row group of logs or spans.
    pub fn granules(&self, row_group: usize) -> usize {
        let filter = self
            .row_groups
            .get(row_group)
            .and_then(|row_group| row_group.filters.first());
        filter.map_or(0, |filter| filter.granules as usize)
    }

    /// Returns the number of granules before a row group of logs or spans.
    pub fn first_granule(&self, row_group: usize) -> usize {
        (0..row_group).map(|before| self.granules(before)).sum()
    }
}

/// The location and checksum of a block's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pointer {
    pub offset: u64,
    pub length: u64,
    pub checksum: u64,
}

impl Pointer {
    /// Creates a pointer to directory bytes that will be written at `offset`.
    pub fn to(bytes: &[u8], offset: u64) -> Self {
        Pointer {
            offset,
            length: bytes.len() as u64,
            checksum: xxh3_64(bytes),
        }
    }

    /// Returns the pointer as the catalog stores it.
    pub fn location(self, checksums_offset: u64) -> v1::DirectoryLocation {
        v1::DirectoryLocation {
            offset: self.offset,
            length: self.length,
            checksum: self.checksum,
            checksums_offset,
        }
    }

    /// Formats the pointer for Parquet's key-value metadata.
    pub fn to_text(self) -> String {
        format!("{},{},{:016x}", self.offset, self.length, self.checksum)
    }

    /// Parses a pointer from Parquet's key-value metadata.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(',');
        let pointer = Pointer {
            offset: parts.next()?.parse().ok()?,
            length: parts.next()?.parse().ok()?,
            checksum: u64::from_str_radix(parts.next()?, 16).ok()?,
        };
        parts.next().is_none().then_some(pointer)
    }

    /// Decodes the directory from the bytes that this pointer refers to.
    pub fn read(&self, bytes: &[u8]) -> Result<Directory, BlockError> {
        if bytes.len() as u64 != self.length || xxh3_64(bytes) != self.checksum {
            return Err(BlockError::damaged(
                "",
                "its directory does not match the checksum",
            ));
        }
        let directory = Directory::decode(bytes).map_err(|e| BlockError::damaged("", e))?;
        if directory.version > VERSION {
            let found = directory.version;
            return Err(BlockError::Version {
                path: String::new(),
                found,
                supported: VERSION,
            });
        }
        Ok(directory)
    }
}

/// Returns whether a text column's tokens are in the token filter. For metrics, non-text columns
/// are indexed too, because every label value becomes text.
pub(crate) fn is_indexed(signal: Signal, column: &str) -> bool {
    let fixed = match signal {
        Signal::Logs => matches!(
            column,
            "body" | "service_name" | "severity_text" | "event_name"
        ),
        Signal::Traces => matches!(
            column,
            "name" | "service_name" | "status_message" | "events"
        ),
        Signal::Metrics => column == "service_name",
    };
    fixed
        || [Owner::Resource, Owner::Record]
            .iter()
            .any(|o| column == o.rest() || column.starts_with(o.prefix()))
}
