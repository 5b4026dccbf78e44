//! The samples of one series, in the order in which they were read.

use std::sync::Arc;

use bonghwa_block::to_millis;
use bonghwa_timeseries::{Histogram, STALE_BITS, Start, Windows};

/// The value that ends a series.
pub(crate) const STALE: f64 = f64::from_bits(STALE_BITS);

pub(crate) const DAY_MS: i64 = 24 * 3_600_000;

/// The maximum number of samples to reserve capacity for in advance.
const MOST_ROOM: usize = 16 * 1024;
/// This many samples are too few to estimate the sample rate.
const FEW: usize = 16;

/// The samples of one series, in the order in which they were read.
#[derive(Debug, Default)]
pub(crate) struct Found {
    /// The times of the float samples, in Unix milliseconds.
    pub times: Vec<i64>,
    pub values: Vec<f64>,
    /// The native histogram samples, each with its time in Unix milliseconds.
    pub histograms: Vec<(i64, Arc<Histogram>)>,
    /// Whether each value is the change since the previous sample (delta temporality).
    pub delta: bool,
    /// Deltas are summed from the start of each day, instead of from the first sample read.
    pub daily: bool,
    /// The samples are heartbeats whose silences are not filled in yet.
    pub heartbeats: bool,
    /// The samples are sorted, and all of them count even if their times repeat. Log lines give
    /// such samples.
    pub keeps_repeats: bool,
    /// The samples arrived by OTLP.
    pub pushed: bool,
    /// The counter's start times, if they were requested.
    pub starts: Vec<Start>,
}

impl Found {
    /// Returns the number of floats and histograms.
    pub fn len(&self) -> usize {
        self.times.len() + self.histograms.len()
    }

    /// Returns whether the series has no samples.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the sample count for limits. A histogram counts as several samples.
    pub fn weight(&self) -> u64 {
        self.times.len() as u64
            + self
                .histograms
                .iter()
                .map(|(_, histogram)| histogram.weight())
                .sum::<u64>()
    }

    /// Reserves capacity for `more` samples, and for those expected up to `until` at the current
    /// rate. Reallocating long vectors takes as long as decoding them.
    pub fn make_room(&mut self, more: usize, until: i64) {
        let count = self.times.len();
        let (Some(first), Some(last)) = (self.times.first(), self.times.last()) else {
            return;
        };
        if count < FEW || self.times.capacity() - count >= more {
            return;
        }
        let (taken, left) = (
            last.saturating_sub(*first).max(1),
            until.saturating_sub(*last).max(0),
        );
        let expected = (count as f64 * left as f64 / taken as f64) as usize;
        let room = expected.min(MOST_ROOM).max(more);
        self.times.reserve(room);
        self.values.reserve(room);
    }

    pub fn push(&mut self, time: i64, value: f64) {
        self.times.push(time);
        self.values.push(value);
    }

    /// Adds the start times of a row: pairs of a sample's time and its start, in Unix nanoseconds.
    pub fn add_starts(&mut self, starts: impl Iterator<Item = (i64, i64)>) {
        for (sample, zero) in starts {
            let new = Start {
                sample_ms: to_millis(sample),
                zero_ms: to_millis(zero),
            };
            if self
                .starts
                .last()
                .is_none_or(|last| last.zero_ms != new.zero_ms || last.sample_ms > new.sample_ms)
            {
                self.starts.push(new);
            }
        }
    }

    /// Keeps only the start times of deltas that follow a pause. The sum restarts there.
    fn keep_starts_after_pauses(&mut self) {
        self.starts.retain(|start| {
            let floats = &self.times[..self.times.partition_point(|time| *time < start.sample_ms)];
            let histograms = &self.histograms[..self
                .histograms
                .partition_point(|(time, _)| *time < start.sample_ms)];
            let before = floats.last().max(histograms.last().map(|(time, _)| time));
            before < Some(&start.zero_ms) && start.zero_ms < start.sample_ms
        });
    }

    /// Adds the samples that are inside the windows. The input is sorted by time.
    pub fn extend_in(&mut self, windows: &Windows, times: &[i64], values: &[f64]) {
        for run in windows.runs(times) {
            self.times.extend_from_slice(&times[run.clone()]);
            self.values.extend_from_slice(&values[run]);
        }
    }

    /// Adds a row's samples that are inside the inclusive range. The samples must be sorted by
    /// time.
    pub fn extend<T: Copy>(
        &mut self,
        nanos: &[i64],
        values: &[T],
        as_float: impl Fn(T) -> f64,
        range: (i64, i64),
    ) {
        let end = nanos
            .partition_point(|nanos| to_millis(*nanos) <= range.1)
            .min(values.len());
        let start = nanos
            .partition_point(|nanos| to_millis(*nanos) < range.0)
            .min(end);
        self.times
            .extend(nanos[start..end].iter().map(|nanos| to_millis(*nanos)));
        self.values
            .extend(values[start..end].iter().map(|value| as_float(*value)));
    }

    /// Sorts the samples by time and sums deltas. If two samples have the same time, the one read
    /// last wins.
    pub fn finish(&mut self) {
        if !self.keeps_repeats && !self.times.is_sorted_by(|a, b| a < b) {
            let mut samples: Vec<(i64, f64)> = std::mem::take(&mut self.times)
                .into_iter()
                .zip(self.values.drain(..))
                .collect();
            samples.sort_by_key(|sample| sample.0);
            for (time, value) in samples {
                if self.times.last() == Some(&time) {
                    self.times.pop();
                    self.values.pop();
                }
                self.push(time, value);
            }
        }
        if !self.histograms.is_sorted_by(|a, b| a.0 < b.0) {
            self.histograms.sort_by_key(|sample| sample.0);
            self.histograms.reverse();
            self.histograms.dedup_by_key(|sample| sample.0);
            self.histograms.reverse();
        }
        self.starts.sort_unstable();
        if self.delta {
            self.keep_starts_after_pauses();
            let (mut sum, mut last) = (0.0, None);
            let samples = self.times.iter().zip(&mut self.values);
            for (time, value) in samples.filter(|(_, value)| value.to_bits() != STALE_BITS) {
                if self.daily && last.is_some_and(|last| is_new_day(last, *time))
                    || begins_at(&self.starts, *time)
                {
                    sum = 0.0;
                }
                last = Some(*time);
                sum += *value;
                *value = sum;
            }
            self.add_up_histograms();
        }
    }

    /// Keeps the samples in an inclusive range. They must be sorted by time.
    pub fn cut(&mut self, range: (i64, i64)) {
        let end = self.times.partition_point(|time| *time <= range.1);
        let start = self.times.partition_point(|time| *time < range.0).min(end);
        self.times = self.times[start..end].to_vec();
        self.values = self.values[start..end].to_vec();
        self.histograms
            .retain(|(time, _)| (range.0..=range.1).contains(time));
    }

    /// Sums delta histograms. The sum restarts at a histogram that is incompatible with the
    /// previous ones.
    fn add_up_histograms(&mut self) {
        let mut sum: Option<Histogram> = None;
        let mut last = None;
        for (time, histogram) in &mut self.histograms {
            if histogram.sum.to_bits() == STALE_BITS {
                continue;
            }
            if self.daily && last.is_some_and(|last| is_new_day(last, *time))
                || begins_at(&self.starts, *time)
            {
                sum = None;
            }
            last = Some(*time);
            let added = sum.as_mut().is_some_and(|sum| sum.add(histogram).is_ok());
            match &sum {
                Some(sum) if added => *histogram = Arc::new(sum.clone()),
                _ => sum = Some((**histogram).clone()),
            }
        }
    }
}

fn begins_at(starts: &[Start], time: i64) -> bool {
    starts
        .binary_search_by_key(&time, |start| start.sample_ms)
        .is_ok()
}

fn is_new_day(last: i64, time: i64) -> bool {
    last.div_euclid(DAY_MS) != time.div_euclid(DAY_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_of_histograms_are_added_up() {
        let histogram = |schema: i32, count: f64| {
            Arc::new(Histogram {
                schema,
                count,
                sum: 2.0 * count,
                positive: vec![(1, count)],
                ..Histogram::default()
            })
        };
        let stale = Arc::new(Histogram {
            sum: STALE,
            ..Histogram::default()
        });
        let custom = bonghwa_timeseries::CUSTOM_BUCKETS;
        let histograms = [
            histogram(0, 1.0),
            histogram(0, 2.0),
            stale,
            histogram(0, 4.0),
            histogram(custom, 8.0),
        ];
        // Histograms arrive in any order, depending on how blocks are read.
        let histograms = histograms
            .into_iter()
            .enumerate()
            .map(|(time, one)| (time as i64, one))
            .rev()
            .collect();
        let mut found = Found {
            histograms,
            delta: true,
            ..Found::default()
        };
        found.finish();
        let counts: Vec<(i64, f64)> = found
            .histograms
            .iter()
            .map(|(time, one)| (*time, one.count))
            .collect();
        assert_eq!(counts, [(0, 1.0), (1, 3.0), (2, 0.0), (3, 7.0), (4, 8.0)]);
        assert_eq!(found.histograms[3].1.positive, [(1, 7.0)]);
        assert!(found.histograms[2].1.sum.is_nan());
    }

    #[test]
    fn changes_are_added_up_from_the_first_or_day_by_day() {
        let times = vec![0, 1, DAY_MS - 1, DAY_MS, DAY_MS + 1];
        let stale = f64::from_bits(STALE_BITS);
        let found = |daily| {
            let values = vec![1.0, 2.0, 4.0, 8.0, 16.0];
            let mut found = Found {
                times: times.clone(),
                values,
                delta: true,
                daily,
                ..Found::default()
            };
            found.push(DAY_MS + 2, stale);
            found.finish();
            found
        };
        assert_eq!(found(false).values[..5], [1.0, 3.0, 7.0, 15.0, 31.0]);
        assert_eq!(found(true).values[..5], [1.0, 3.0, 7.0, 8.0, 24.0]);
        let mut cut = found(true);
        assert_eq!(cut.values[5].to_bits(), STALE_BITS);
        cut.cut((1, DAY_MS));
        assert_eq!(
            (cut.times, cut.values),
            (times[1..4].to_vec(), vec![3.0, 7.0, 8.0])
        );
    }
}
