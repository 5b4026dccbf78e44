//! Reads blocks: loads and caches footers and byte ranges, prunes rows, and scans the remaining
//! rows.

mod cache;
mod columns;
mod constant;
mod footer;
mod indexes;
mod metrics;
mod numbers;
mod object;
mod plan;
mod precheck;
mod predicate;
mod predicate_message;
mod prune;
mod scan;
mod verify;

pub use cache::{CacheOptions, RangeCache};
pub use footer::{FooterCache, read_footer};
pub use numbers::{NumberRow, Numbers, to_millis};
pub use plan::{PruneStats, PrunedRows, RowRange, ScanPlan, ScanRequest};
pub use predicate::{Comparison, Op, Predicate, Scalar};
pub use scan::BlockReader;

pub(crate) use footer::{Footer, parse_path};
pub use verify::{Verified, verify};
