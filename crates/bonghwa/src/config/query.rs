//! The section of queries.

use std::path::PathBuf;

use bonghwa_query::{EngineOptions, SeriesLimits};
use serde::{Deserialize, Serialize};

use super::Budget;
use crate::units::{AutoSize, Size, Time};

/// The memory of all queries allows one parallel stream of a scan for each this many bytes. The
/// buffers of a stream are not counted.
const STREAM_BYTES: usize = 16 << 20;

/// Query limits, caches and distributed execution.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Query {
    /// How long a query may take.
    pub timeout: Time,
    /// Memory limit for one query's operators on one node. A query that needs more fails. `auto`:
    /// half of `total_memory_bytes`, and at most 256MiB.
    pub memory_bytes: AutoSize,
    /// Memory limit for all queries on one node and their answers, excluding caches. A query that
    /// would exceed it gets status 503 and can be retried. `auto`: at most 1GiB.
    pub total_memory_bytes: AutoSize,
    /// Maximum number of queries that run at once on one node. Further queries wait.
    pub concurrent: usize,
    /// Maximum number of series that one metric query may read. A query that needs more fails. Each
    /// series uses about half a KiB of `query.memory_bytes`.
    pub max_series: u64,
    /// Maximum number of samples that one metric query may read. A query that needs more fails.
    /// Each sample uses 16 bytes of `query.memory_bytes`. Samples between the windows of two steps
    /// do not count.
    pub max_samples: u64,
    /// Size of the memory cache for block footers and indexes. `auto`: at most 64MiB.
    pub footer_cache_bytes: AutoSize,
    /// Size of the memory cache for the labels of recently read series. 0 turns it off. `auto`: at
    /// most 128MiB.
    pub series_cache_bytes: AutoSize,
    /// Size of the results cache, from which a repeated metric range query reuses past steps. 0
    /// turns it off. `auto`: at most 64MiB.
    pub results_cache_bytes: AutoSize,
    /// Size of the memory cache for recently read parts of blocks. 0 turns it off. `auto`: at most
    /// 64MiB.
    pub cache_memory_bytes: AutoSize,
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
            memory_bytes: AutoSize(None),
            total_memory_bytes: AutoSize(None),
            concurrent: options.concurrent,
            max_series: options.series.series,
            max_samples: options.series.samples,
            footer_cache_bytes: AutoSize(None),
            series_cache_bytes: AutoSize(None),
            results_cache_bytes: AutoSize(None),
            cache_memory_bytes: AutoSize(None),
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
    pub(super) fn options(&self, budget: &Budget) -> EngineOptions {
        let defaults = EngineOptions::default();
        let streams = (budget.queries / STREAM_BYTES).max(2);
        EngineOptions {
            timeout: self.timeout.0,
            memory_bytes: budget.query,
            total_memory_bytes: budget.queries,
            target_partitions: defaults.target_partitions.min(streams),
            concurrent: self.concurrent,
            footer_cache_bytes: budget.footer_cache,
            series_cache_bytes: budget.series_cache,
            results_cache_bytes: budget.results_cache,
            series: SeriesLimits {
                series: self.max_series,
                samples: self.max_samples,
            },
            ..defaults
        }
    }
}
