//! Blocks are Parquet objects that hold the rows from a range of a partition's log. This crate
//! presents blocks and unflushed rows through the same logical columns.
//!
//! Write: [`write_l0`]. Read: [`BlockReader`]. Tails: [`matching_rows`], [`SeriesIndex`]. Merge:
//! [`Merge`].

mod checksums;
mod column;
mod decode;
mod describe;
mod encode;
mod error;
mod index;
mod inspect;
mod intern;
mod json_scan;
mod layout;
mod logical;
mod matching;
mod memory;
mod merge;
mod packing;
mod physical;
mod read;
mod removal;
mod rows;
mod series_index;
mod variant;
mod write;

pub use column::{
    AttributeScope, BaseColumn, Column, LISTS, ValueType, base_column, base_columns, field, schema,
    time_column, value_type,
};
pub use describe::{Describer, describe};
pub use error::BlockError;
pub use index::{tokens, tokens_of_part};
pub use inspect::{ColumnInspection, Inspection, RowGroupInspection, TenantInspection, inspect};
pub use memory::{matching_rows, to_record_batch};
pub use merge::{BlockOrigin, Chunk, Merge, MergeOptions, MergeWriter, Survey, Window, WindowRows};
pub use read::{
    BlockReader, CacheOptions, Comparison, FooterCache, NumberRow, Numbers, Op, Predicate,
    PruneStats, PrunedRows, RangeCache, RowRange, Scalar, ScanPlan, ScanRequest, Verified,
    read_footer, to_millis, verify,
};
pub use removal::{Removal, Removals, RowQuery};
pub use series_index::{SeriesIndex, SeriesRequest};
pub use variant::Variant;
pub use write::{EncodedBlock, WriteOptions, write_l0};
