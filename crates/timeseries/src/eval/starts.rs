//! Counter start times, from OTLP and remote write 2.0. The rules are those of Prometheus' feature
//! `use-start-timestamps`.

/// The start time of a sample, and of all later samples up to the next `Start`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Start {
    /// The time of the sample, in Unix milliseconds.
    pub sample_ms: i64,
    /// The time at which the sample's counter was zero, in Unix milliseconds.
    pub zero_ms: i64,
}

/// The counter start times of one series, sorted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Starts<'a>(pub &'a [Start]);

impl Starts<'_> {
    fn of(self, sample: i64) -> Option<i64> {
        self.0[..self.0.partition_point(|start| start.sample_ms <= sample)]
            .last()
            .map(|start| start.zero_ms)
    }

    /// Drops the start times if all are before `time`, because they cannot change a result.
    pub fn since(self, time: i64) -> Self {
        if self.0.iter().any(|start| start.zero_ms >= time) {
            self
        } else {
            Starts(&[])
        }
    }

    /// Returns the start time of a window's first sample, if that start time is inside the window.
    #[inline]
    pub fn inside(self, window_start: i64, first: i64) -> Option<i64> {
        self.of(first)
            .filter(|zero| window_start < *zero && *zero < first)
    }

    /// Returns whether the counter restarted between two neighbouring samples.
    pub fn between(self, before: i64, after: i64) -> bool {
        let Some(zero) = self.of(after).filter(|zero| self.of(before) != Some(*zero)) else {
            return false;
        };
        // A start time equal to the sample's own time means "unknown". The next sample then gives
        // that time as its start, which is not a restart.
        zero < after
            && (zero > before
                || zero == before && self.of(before).is_some_and(|earlier| earlier < before))
    }

    /// Returns the indexes of the samples that follow a counter restart. An index may repeat.
    pub fn resets(self, times: &[i64]) -> impl Iterator<Item = usize> {
        let places = self
            .0
            .iter()
            .map(|start| times.partition_point(|time| *time < start.sample_ms));
        places.filter(move |at| {
            (1..times.len()).contains(at) && self.between(times[at - 1], times[*at])
        })
    }
}
