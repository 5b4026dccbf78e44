//! The ruler's times. They are Unix milliseconds, as in its stored records.

pub(crate) const MINUTE: i64 = 60_000;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;

/// Returns the current time.
pub(crate) fn now() -> i64 {
    bonghwa_cluster::seam::unix_nanos() / 1_000_000
}

/// The times from `from` up to `to`, without `to`.
#[derive(Clone, Copy)]
pub(crate) struct TimeRange {
    pub from: i64,
    pub to: i64,
}

impl TimeRange {
    pub fn new(from: i64, to: i64) -> Self {
        TimeRange { from, to }
    }

    /// Returns the range of this length that ends at `to`.
    pub fn before(to: i64, length: i64) -> Self {
        TimeRange::new(to - length, to)
    }

    /// Returns the range with only one millisecond.
    pub fn at(time: i64) -> Self {
        TimeRange::new(time, time + 1)
    }

    pub fn starting_earlier(self, millis: i64) -> Self {
        TimeRange::new(self.from - millis, self.to)
    }
}
