//! Configuration of the ingester.

use std::time::Duration;

/// Options that decide when an ingester flushes, and how much memory it may use.
#[derive(Clone, Debug)]
pub struct IngesterOptions {
    /// A partition is flushed when its head holds this many bytes in memory.
    pub flush_bytes: usize,
    /// A partition is flushed when its oldest record has been in the head for this long.
    pub flush_age: Duration,
    /// The memory limit for all heads of the node, in bytes. One head may use half of it. Above the
    /// limit, writers are asked to retry later.
    pub head_bytes: usize,
    /// How long flushed records stay readable for queries that use an older catalog. They are
    /// released earlier when the heads hold over a quarter of `head_bytes`.
    pub grace: Duration,
    /// The maximum number of queued appends per partition. Above it, writers are asked to retry
    /// later.
    pub queue: usize,
    /// Queued batches are combined into one log entry up to this encoded size in bytes.
    pub entry_bytes: usize,
    /// How long a shutdown may spend flushing. Unflushed entries stay in the log.
    pub shutdown_flush: Duration,
    /// How long a query waits for a new leader to read its log into memory.
    pub load_patience: Duration,
    /// How long a sealed partition stays after its last flush, so that writers can retry after a
    /// lost response.
    pub seal_grace: Duration,
}

impl Default for IngesterOptions {
    fn default() -> Self {
        IngesterOptions {
            flush_bytes: 64 << 20,
            flush_age: Duration::from_secs(300),
            head_bytes: 256 << 20,
            grace: Duration::from_secs(30),
            queue: 1024,
            entry_bytes: 1 << 20,
            shutdown_flush: Duration::from_secs(20),
            load_patience: Duration::from_secs(4),
            seal_grace: Duration::from_secs(10),
        }
    }
}
