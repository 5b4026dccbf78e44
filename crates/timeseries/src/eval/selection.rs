//! Describes the series that a caller must read from storage, and how to pass them in.
//!
//! [`Windows`] lets a reader drop the samples between the windows of two steps. So only samples
//! that a step uses take memory and count against limits, as in Prometheus. Pages are still
//! decoded, and delta series and heartbeats are read whole.

use std::ops::Range;
use std::sync::Arc;

use super::starts::Start;
use super::window::Window;
use crate::Span;
use crate::histogram::Histogram;
use crate::labels::Labels;
use crate::matcher::Matcher;

/// The bits of the NaN that marks a series as stale.
pub const STALE_BITS: u64 = 0x7ff0_0000_0000_0002;

/// Returns whether a value is the staleness marker.
#[inline]
pub(crate) fn is_stale(value: f64) -> bool {
    value.to_bits() == STALE_BITS
}

/// The series and the time range that one selector reads.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    /// The matchers that each series must satisfy.
    pub matchers: Vec<Matcher>,
    /// The start of the needed range, in milliseconds, inclusive.
    pub min_ms: i64,
    /// The end of the needed range, in milliseconds, inclusive.
    pub max_ms: i64,
    /// The interval between the selector's steps, or 1 if there is only one step.
    pub step_ms: i64,
    /// How far back each step looks: the lookback, or the range of a range selector.
    pub range_ms: i64,
    /// The windows that are needed within the range. `None` means the whole range.
    pub windows: Option<Windows>,
    /// Whether only the changes of values matter, and not their absolute level.
    pub changes_only: bool,
    /// Whether the query needs the start times of counters.
    pub starts: bool,
    /// Whether the query must know when series end, because each step takes the latest sample.
    pub ends: bool,
    /// The position of the selector in the query text.
    pub span: Span,
}

/// The windows of a query whose step is longer than its lookback. Samples between the windows are
/// not needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Windows {
    /// The last millisecond of one of the windows. The others end a multiple of `step_ms` before or
    /// after it.
    end_ms: i64,
    /// The interval between the ends of two windows.
    step_ms: i64,
    width_ms: i64,
}

impl Windows {
    pub(crate) fn of(window: &Window) -> Option<Self> {
        let (step_ms, width_ms) = (window.grid.step, window.before + window.after);
        let apart = window.grid.len > 1 && window.at.is_none() && width_ms < step_ms;
        apart.then(|| Windows {
            end_ms: window.reference(0) + window.after,
            step_ms,
            width_ms,
        })
    }

    /// Returns whether a time is in a window.
    pub fn holds(&self, ms: i64) -> bool {
        self.until_end(ms) < self.width_ms
    }

    /// Returns the index ranges of sorted times that are inside windows.
    pub fn runs<'a>(&self, times: &'a [i64]) -> impl Iterator<Item = Range<usize>> + use<'a> {
        let windows = *self;
        let (mut at, mut end) = (0, None::<i64>);
        std::iter::from_fn(move || {
            loop {
                let first = *times.get(at)?;
                // The next time is usually in the next step, whose end needs no division.
                let next = end
                    .map(|end| end + windows.step_ms)
                    .filter(|next| first <= *next);
                let end = *end.insert(next.unwrap_or_else(|| first + windows.until_end(first)));
                let before = |at: usize, most: i64| {
                    at + times[at..].iter().take_while(|time| **time <= most).count()
                };
                let start = before(at, end - windows.width_ms);
                at = before(start, end);
                if start < at {
                    return Some(start..at);
                }
            }
        })
    }

    /// Returns the time until the next window ends.
    fn until_end(&self, ms: i64) -> i64 {
        (self.end_ms - ms).rem_euclid(self.step_ms)
    }
}

/// A series to push into a fold. Times are sorted milliseconds, unique across floats and
/// histograms.
#[derive(Clone, Copy, Debug)]
pub struct Series<'a> {
    /// The labels of the series.
    pub labels: &'a Labels,
    /// The times of the float samples, in Unix milliseconds.
    pub timestamps: &'a [i64],
    /// The floats; a NaN of [`STALE_BITS`] is the staleness marker.
    pub values: &'a [f64],
    /// Times of the histograms.
    pub histogram_timestamps: &'a [i64],
    /// The histograms; a sum of [`STALE_BITS`] is the staleness marker.
    pub histograms: &'a [Arc<Histogram>],
    /// The counter's start times, sorted. Empty if the sender gave none.
    pub starts: &'a [Start],
}

impl<'a> Series<'a> {
    /// Creates a series that has only float samples.
    pub fn floats(labels: &'a Labels, timestamps: &'a [i64], values: &'a [f64]) -> Self {
        Self {
            labels,
            timestamps,
            values,
            histogram_timestamps: &[],
            histograms: &[],
            starts: &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::eval::rows::Grid;

    proptest! {
        #[test]
        fn all_that_a_step_looks_at_is_in_a_window(
            mut times in prop::collection::vec(-500i64..500, 0..60),
            (start, step, len) in (-300i64..300, 1i64..60, 1usize..12),
            (offset, before, after) in (-20i64..20, 1i64..70, 0i64..20),
        ) {
            times.sort_unstable();
            times.dedup();
            let window = Window { grid: Grid { start, step, len }, at: None, offset, before, after };
            let mut seen = vec![false; times.len()];
            window.slide(&times, |_, _, low, high| seen[low..high].fill(true));
            let Some(windows) = Windows::of(&window) else {
                prop_assert!(len == 1 || before + after >= step);
                return Ok(());
            };
            let mut held = vec![false; times.len()];
            windows.runs(&times).for_each(|run| held[run].fill(true));
            let (first, last) = window.bounds();
            for (at, time) in times.iter().enumerate() {
                prop_assert_eq!(held[at], windows.holds(*time));
                if (first..=last).contains(time) {
                    prop_assert_eq!(held[at], seen[at], "{} of {:?}", time, window);
                }
            }
        }
    }
}
