//! Computes `rate`, `increase` and `delta` of floats, extrapolated to the bounds of the range.

use super::range::{Context, Scratch};
use super::window::Samples;
use crate::Function;

/// The inputs of extrapolation for one window. Times are in milliseconds, but only their ratios
/// matter.
pub(super) struct Ends {
    /// The time from the range's start to the first sample.
    pub to_start: f64,
    /// The time from the last sample to the range's end.
    pub to_end: f64,
    /// The time between the first and the last sample.
    pub sampled: f64,
    /// The number of intervals between the samples.
    pub intervals: f64,
}

impl Ends {
    #[inline]
    pub(super) fn new(times: &[i64], start: i64, end: i64) -> Self {
        let (first, last) = (times[0], times[times.len() - 1]);
        Self {
            to_start: (first - start) as f64,
            to_end: (end - last) as f64,
            sampled: (last - first) as f64,
            intervals: (times.len() - 1) as f64,
        }
    }

    /// Returns the extrapolation factor. A counter that starts at `first` and grew by `growth` is
    /// not extrapolated back below zero. `RESETS` says whether this limit is likely to apply. It
    /// affects only the speed, not the result.
    #[inline]
    pub(super) fn factor<const RESETS: bool>(self, counter: Option<(f64, f64)>) -> f64 {
        // Divisions dominate the cost of a rate. So first test, without dividing, for the usual
        // case: the samples come close to both bounds of the range.
        let reaches = |gap: f64| gap * self.intervals < self.sampled * 1.09;
        if !(reaches(self.to_start) && reaches(self.to_end)) {
            return self.factor_at_an_end(counter);
        }
        let mut to_start = self.to_start;
        if let Some((first, growth)) = counter
            && (RESETS || self.sampled * first < to_start * growth)
        {
            // With many resets, a mispredicted branch costs more than a needless division.
            let is_zero_nearer =
                (growth > 0.0) & (first >= 0.0) & (self.sampled * first < to_start * growth);
            let to_zero = self.sampled * (first / growth);
            to_start = f64::from_bits(std::hint::select_unpredictable(
                is_zero_nearer,
                to_zero.to_bits(),
                to_start.to_bits(),
            ));
        }
        (self.sampled + to_start + self.to_end) / self.sampled
    }

    /// Returns the extrapolation factor for a counter that was zero inside the range, `lead`
    /// milliseconds before its first sample.
    #[cold]
    pub(super) fn factor_from_zero(self, lead: i64) -> f64 {
        let average = self.sampled / self.intervals.max(1.0);
        let to_end = if self.to_end >= average * 1.1 {
            average / 2.0
        } else {
            self.to_end
        };
        let sampled = self.sampled + lead as f64;
        (sampled + to_end) / sampled
    }

    #[cold]
    fn factor_at_an_end(mut self, counter: Option<(f64, f64)>) -> f64 {
        let average = self.sampled / self.intervals;
        // If a sample is missing at a bound, the series began or ended there. Extrapolate by only
        // half a sample interval.
        let threshold = average * 1.1;
        if self.to_start >= threshold {
            self.to_start = average / 2.0;
        }
        if let Some((first, growth)) = counter
            && growth > 0.0
            && first >= 0.0
        {
            let to_zero = self.sampled * (first / growth);
            if to_zero < self.to_start {
                self.to_start = to_zero;
            }
        }
        if self.to_end >= threshold {
            self.to_end = average / 2.0;
        }
        if self.sampled == 0.0 {
            1.0
        } else {
            (self.sampled + self.to_start + self.to_end) / self.sampled
        }
    }
}

/// Puts rates, increases or deltas into `out`.
pub(super) fn extrapolated(samples: &Samples, out: &mut [f64], context: &mut Context) {
    let (times, values, window) = (samples.times, samples.values, context.window);
    let counter = context.call.function != Function::Delta;
    let seconds = if context.call.function == Function::Rate {
        context.call.range_ms as f64 / 1000.0
    } else {
        1.0
    };
    let has_resets = counter && find_resets(samples, context.scratch);
    if !has_resets && samples.starts.0.is_empty() {
        // Most series have no counter resets and no start times. A separate loop for them is
        // faster.
        return window.slide(times, |step, reference, low, high| {
            if high - low >= 2 {
                let growth = values[high - 1] - values[low];
                let ends = Ends::new(&times[low..high], reference - window.before, reference);
                out[step] = growth
                    * (ends.factor::<false>(counter.then_some((values[low], growth))) / seconds);
            }
        });
    }
    let Scratch {
        resets,
        values: lost,
    } = &*context.scratch;
    window.slide(times, |step, reference, low, high| {
        let zero = samples.starts.inside(reference - window.before, times[low]);
        if high - low < 2 && zero.is_none() {
            return;
        }
        let mut growth = values[high - 1] - values[low];
        if has_resets {
            // Prefix sums would be faster, but their rounding would depend on where the query's
            // range begins.
            lost[resets[low] as usize..resets[high - 1] as usize]
                .iter()
                .for_each(|lost| growth += lost);
        }
        let ends = Ends::new(&times[low..high], reference - window.before, reference);
        out[step] = match zero {
            Some(zero) => {
                (growth + values[low]) * (ends.factor_from_zero(times[low] - zero) / seconds)
            }
            None => {
                growth * (ends.factor::<true>(counter.then_some((values[low], growth))) / seconds)
            }
        };
    });
}

/// Returns whether the counter was reset. If so, `values` gets the value before each reset, and
/// `resets` gets the number of resets up to each sample.
fn find_resets(
    samples: &Samples,
    Scratch {
        resets,
        values: lost,
    }: &mut Scratch,
) -> bool {
    resets.clear();
    resets.push(0);
    resets.extend(
        samples
            .values
            .windows(2)
            .map(|pair| u32::from(pair[1] < pair[0])),
    );
    samples
        .starts
        .resets(samples.times)
        .for_each(|at| resets[at] = 1);
    if !resets.contains(&1) {
        return false;
    }
    lost.resize(resets.len(), 0.0);
    let mut count = 0;
    for (reset, before) in resets[1..].iter_mut().zip(samples.values) {
        // Always write the value, but advance `count` only at a reset. This avoids a branch.
        lost[count as usize] = *before;
        count += *reset;
        *reset = count;
    }
    true
}

/// Returns `irate` or `idelta` of the two samples before `high`.
#[inline]
pub(super) fn last_two(samples: &Samples, high: usize, rate: bool) -> f64 {
    let Samples {
        times,
        values,
        starts,
        ..
    } = samples;
    let (before, last) = (values[high - 2], values[high - 1]);
    if !rate {
        return last - before;
    }
    let growth = if last < before || starts.between(times[high - 2], times[high - 1]) {
        last
    } else {
        last - before
    };
    growth / ((times[high - 1] - times[high - 2]) as f64 / 1000.0)
}
