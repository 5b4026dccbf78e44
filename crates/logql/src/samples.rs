//! Turns the values of lines into the samples of a series.
//!
//! A range aggregation reads one time window per step. The starts and ends of these windows cut
//! time into buckets. All lines in a bucket belong to the same windows, so they can be merged into
//! one sample. Memory use then depends on the number of steps, not of lines.

use std::ops::RangeInclusive;

use bonghwa_timeseries::Selection;

const MILLI: i64 = 1_000_000;

/// How to merge the values of the log lines in one time bucket into one sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merge {
    /// Adds up the values.
    Sum,
    /// Keeps the smallest value.
    Min,
    /// Keeps the largest value.
    Max,
    /// The values are not merged, because the aggregation needs each of them.
    Never,
}

/// Cuts a query's time range into buckets whose log lines can be merged into one sample. Times are
/// Unix nanoseconds.
#[derive(Clone, Copy, Debug)]
pub struct Buckets {
    /// The start of the time window of the query's first step, exclusive.
    start: i64,
    /// The end of the time window of the query's last step, inclusive.
    end: i64,
    range: i64,
    step: i64,
}

impl Buckets {
    /// Creates the buckets for the windows of a selection.
    pub fn new(selection: &Selection) -> Self {
        let Selection {
            min_ms,
            max_ms,
            range_ms,
            step_ms,
            ..
        } = *selection;
        let step_ms = if max_ms - min_ms < range_ms {
            range_ms
        } else {
            step_ms
        };
        let [start, end, range, step] =
            [min_ms - 1, max_ms, range_ms, step_ms].map(|ms| ms.saturating_mul(MILLI));
        Buckets {
            start,
            end,
            range,
            step,
        }
    }

    /// Returns the time range that covers the windows of all query steps.
    pub fn all(&self) -> RangeInclusive<i64> {
        self.start.saturating_add(1)..=self.end
    }

    /// Returns the start and end of the time bucket that contains a timestamp.
    pub fn of(&self, time: i64) -> RangeInclusive<i64> {
        let [a, b] = [self.start, self.end].map(|edge| self.until(edge, time));
        time.saturating_add(a.max(b) - self.step + 1)..=time.saturating_add(a.min(b))
    }

    /// Returns whether any query step reads this timestamp. A range such as `[1m]` leaves gaps if
    /// the step is longer.
    pub fn is_in_window(&self, time: i64) -> bool {
        self.until(self.end, time) < self.range
    }

    /// Returns the duration from `time` to the next window boundary. The boundary at `edge` repeats
    /// once per query step.
    fn until(&self, edge: i64, time: i64) -> i64 {
        (edge.rem_euclid(self.step) - time.rem_euclid(self.step)).rem_euclid(self.step)
    }
}

/// The samples of one series, with times in Unix nanoseconds.
#[derive(Debug, Default)]
pub struct Samples {
    samples: Vec<(i64, f64)>,
    /// The number of samples after the last merge.
    merged: usize,
}

impl Samples {
    /// Adds a sample. Only samples with equal times are merged, so callers round the time up to the
    /// end of its bucket.
    #[inline]
    pub fn add(&mut self, time: i64, value: f64, merge: Merge) {
        match (self.samples.last_mut().filter(|last| last.0 == time), merge) {
            (Some((_, sum)), Merge::Sum) => *sum += value,
            (Some((_, least)), Merge::Min) => *least = least.min(value),
            (Some((_, most)), Merge::Max) => *most = most.max(value),
            _ => self.samples.push((time, value)),
        }
    }

    /// Adds samples of the same series that were collected separately.
    pub fn extend(&mut self, other: Samples, merge: Merge) {
        other
            .samples
            .into_iter()
            .for_each(|(time, value)| self.add(time, value, merge));
        if merge != Merge::Never && self.count() > 2 * self.merged + 4 {
            self.sort(merge);
        }
    }

    /// Returns the number of samples.
    pub fn count(&self) -> usize {
        self.samples.len()
    }

    /// Returns the sorted times, rounded up to Unix milliseconds, and their values. Times may
    /// repeat.
    pub fn finish(mut self, merge: Merge) -> (Vec<i64>, Vec<f64>) {
        self.sort(merge);
        self.samples
            .into_iter()
            .map(|(time, value)| ((time - 1).div_euclid(MILLI) + 1, value))
            .unzip()
    }

    fn sort(&mut self, merge: Merge) {
        self.samples.sort_by_key(|(time, _)| *time);
        if merge != Merge::Never {
            std::mem::take(&mut self.samples)
                .into_iter()
                .for_each(|(time, value)| self.add(time, value, merge));
        }
        self.merged = self.count();
    }
}
