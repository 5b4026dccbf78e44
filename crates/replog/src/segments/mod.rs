//! Stores log entries in a sequence of segment files that all groups share, with an index in
//! memory. Each entry is written once. RocksDB would write each one twice: to its write-ahead log
//! and to a table.
//!
//! An entry is live until it is trimmed or truncated. A segment is released (deleted or reused)
//! once it has no live entries and all older segments are released. If a few live entries prevent
//! the release of many segments, the writer moves those entries to the newest segment.

mod disk;
mod files;
mod frame;
mod index;
mod replay;
mod writer;

#[cfg(test)]
mod tests;

pub(crate) use disk::SegmentDisk;
pub(crate) use writer::Writer;
