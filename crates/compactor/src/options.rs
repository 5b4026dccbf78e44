//! Configuration of the compactor.

use std::time::Duration;

use bonghwa_block::WriteOptions;

use crate::Retention;

/// When and how blocks are merged, and how long rows are kept.
#[derive(Clone, Debug)]
pub struct CompactorOptions {
    /// Time between two runs.
    pub interval: Duration,
    /// The time windows of levels 1, 2 and so on. A block never crosses a window boundary. Each
    /// window is a multiple of the previous one and is aligned to the Unix epoch. Except for the
    /// first, a tenant skips windows longer than a quarter of its retention, because a block
    /// expires only when all its rows do.
    pub windows: Vec<Duration>,
    /// How long to wait for late records after a window ends, before compacting it.
    pub settle: Duration,
    /// Flushed blocks in an open window are merged once there are this many.
    pub eager_blocks: usize,
    /// The maximum number of input blocks per job.
    pub job_blocks: usize,
    /// Bytes that one job may hold in memory.
    pub memory_bytes: usize,
    /// Jobs that run at once on this node; each may hold `memory_bytes`.
    pub concurrency: usize,
    /// Replaced objects are deleted after this time. It must exceed the duration of any query.
    pub grace: Duration,
    /// Uploads that were never committed are deleted at this age. It must exceed the duration of
    /// any job.
    pub orphan_age: Duration,
    /// The time between searches for orphans. Each search lists the store.
    pub orphan_interval: Duration,
    /// Every block is verified once per period. 0 disables verification.
    pub scrub_period: Duration,
    /// How long rows are kept.
    pub retention: Retention,
    /// How long a replaced retention setting still keeps its rows.
    pub undo_period: Duration,
    /// How blocks are written.
    pub write: WriteOptions,
}

impl Default for CompactorOptions {
    fn default() -> Self {
        let hours = |hours: u64| Duration::from_secs(hours * 3600);
        CompactorOptions {
            interval: Duration::from_secs(60),
            windows: vec![hours(2), hours(24), hours(7 * 24), hours(28 * 24)],
            settle: Duration::from_secs(15 * 60),
            eager_blocks: 32,
            job_blocks: 512,
            memory_bytes: 256 << 20,
            concurrency: 1,
            grace: Duration::from_secs(15 * 60),
            orphan_age: hours(24),
            orphan_interval: hours(1),
            scrub_period: hours(7 * 24),
            retention: Retention::default(),
            undo_period: Duration::ZERO,
            write: WriteOptions::default(),
        }
    }
}

impl CompactorOptions {
    /// Validates the options. The error is a message for the operator.
    pub fn check(&self) -> Result<(), String> {
        let Some(first) = self.windows.first() else {
            return Err("compactor.windows is empty: name at least one, such as 2h".into());
        };
        if first.is_zero() {
            return Err("compactor.windows has 0s: a window has a length, such as 2h".into());
        }
        for pair in self.windows.windows(2) {
            if pair[1] <= pair[0] || !pair[1].as_nanos().is_multiple_of(pair[0].as_nanos()) {
                return Err(format!(
                    "compactor.windows has {:?} after {:?}: each must be a multiple of the one before it",
                    pair[1], pair[0]
                ));
            }
        }
        if self.memory_bytes < 16 << 20 {
            return Err(format!(
                "compactor.memory_bytes is {}: a job needs at least 16 MiB (16777216)",
                self.memory_bytes
            ));
        }
        if self.job_blocks < 2 {
            return Err(format!(
                "compactor.job_blocks is {}: a merge takes at least 2",
                self.job_blocks
            ));
        }
        if self.orphan_age < self.grace {
            return Err(format!(
                "compactor.orphan_age is {:?}, shorter than grace {:?}: raise it",
                self.orphan_age, self.grace
            ));
        }
        Ok(())
    }

    /// Returns the length of a level's window in nanoseconds. Levels above the last one use the
    /// last window.
    pub(crate) fn window(&self, level: u32) -> i64 {
        let at = (level.max(1) as usize - 1).min(self.windows.len().saturating_sub(1));
        self.windows
            .get(at)
            .map_or(i64::MAX, |window| nanos(*window))
            .max(1)
    }

    /// Returns the highest compaction level.
    pub(crate) fn levels(&self) -> u32 {
        self.windows.len().max(1) as u32
    }

    /// A job's memory is split between objects that are read whole, footers, and rows.
    pub(crate) fn object_memory(&self) -> usize {
        self.memory_bytes / 4
    }

    pub(crate) fn merge_memory(&self) -> usize {
        self.memory_bytes / 2
    }
}

pub(crate) fn nanos(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}
