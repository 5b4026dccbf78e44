//! The results cache stores the values of range queries by step.
//!
//! Steps are grouped into buckets of fixed length, and a bucket may be partly cached (`steps`). So
//! a refreshed dashboard evaluates only the newest minutes. A value is cached only if all its
//! samples are in blocks. It stays valid while the blocks and deletes of its range are unchanged
//! and no tail overlaps it (`fingerprint`). Late writes, deletes, compaction and retention
//! therefore invalidate it. Only queries with independent steps are cached.

mod cache;
mod fingerprint;
mod metrics;
mod steps;

pub(crate) use cache::ResultsCache;
pub(crate) use steps::{CachedSteps, Piece, Segment, bucket_ms, put_together};

/// Whether a query may use the results cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Caching {
    /// The query reads and fills the cache.
    #[default]
    Allowed,
    /// The query neither reads nor fills the cache.
    Off,
}
