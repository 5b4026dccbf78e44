//! The section of queries.

use std::path::PathBuf;

use bonghwa_query::{EngineOptions, SeriesLimits};
use serde::{Deserialize, Serialize};

use crate::units::{Size, Time};

/// Query limits, caches and distributed execution.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Query {
    /// How long a query may take.
    pub timeout: Time,
    /// Memory limit for one query's operators on one node. A query that needs more fails.
    pub memory_bytes: Size,
    /// Memory limit for all queries on one node, excluding caches. A query that would exceed it
    /// gets status 503 and can be retried.
    pub total_memory_bytes: Size,
    /// Maximum number of queries that run at once on one node. Further queries wait.
    pub concurrent: usize,
    /// Maximum number of series that one metric query may read. A query that needs more fails. Each
    /// series uses about half a KiB of `query.memory_bytes`.
    pub max_series: u64,
    /// Maximum number of samples that one metric query may read. A query that needs more fails.
    /// Each sample uses 16 bytes of `query.memory_bytes`. Samples between the windows of two steps
    /// do not count.
    pub max_samples: u64,
    /// Size of the memory cache for block footers and indexes.
    pub footer_cache_bytes: Size,
    /// Size of the memory cache for the labels of recently read series. 0 turns it off.
    pub series_cache_bytes: Size,
    /// Size of the results cache, from which a repeated metric range query reuses past steps. 0
    /// turns it off.
    pub results_cache_bytes: Size,
    /// Size of the memory cache for recently read parts of blocks. 0 turns it off.
    pub cache_memory_bytes: Size,
    /// Size of the disk cache for recently read parts of blocks, at least 64MiB. 0 turns it off.
    /// Cached data survives restarts, and may remain for a while after its block is deleted.
    pub cache_disk_bytes: Size,
    /// Directory of the disk cache. Empty: `<data_dir>/cache`.
    pub cache_dir: PathBuf,
    /// Whether this querier distributes its queries over the other queriers. It accepts work from
    /// them in either case.
    pub distributed: bool,
    /// Stored bytes per querier in a distributed table scan. A scan of N times this size is split
    /// over N queriers.
    pub distributed_bytes: Size,
    /// Samples per querier in a distributed metric query. Evaluating the default number takes tens
    /// of milliseconds, while calling another querier takes a few. Range queries are split by time
    /// if possible. Other queries are split by series, if an aggregation or a long range makes the
    /// partial results small.
    pub distributed_samples: u64,
}

impl Default for Query {
    fn default() -> Self {
        let options = EngineOptions::default();
        Query {
            timeout: Time(options.timeout),
            memory_bytes: Size(options.memory_bytes),
            total_memory_bytes: Size(options.total_memory_bytes),
            concurrent: options.concurrent,
            max_series: options.series.series,
            max_samples: options.series.samples,
            footer_cache_bytes: Size(options.footer_cache_bytes),
            series_cache_bytes: Size(options.series_cache_bytes),
            results_cache_bytes: Size(options.results_cache_bytes),
            cache_memory_bytes: Size(64 << 20),
            cache_disk_bytes: Size(0),
            cache_dir: PathBuf::new(),
            distributed: true,
            distributed_bytes: Size(64 << 20),
            distributed_samples: 2_000_000,
        }
    }
}

impl Query {
    /// Returns the query engine's options that this section sets.
    pub(super) fn options(&self) -> EngineOptions {
        EngineOptions {
            timeout: self.timeout.0,
            memory_bytes: self.memory_bytes.0,
            total_memory_bytes: self.total_memory_bytes.0,
            concurrent: self.concurrent,
            footer_cache_bytes: self.footer_cache_bytes.0,
            series_cache_bytes: self.series_cache_bytes.0,
            results_cache_bytes: self.results_cache_bytes.0,
            series: SeriesLimits {
                series: self.max_series,
                samples: self.max_samples,
            },
            ..EngineOptions::default()
        }
    }
}
