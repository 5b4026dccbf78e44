//! Ends the series of an instance that a newer instance of its service has replaced. OTLP senders
//! do not announce their shutdown, so without this a sum would count both instances for the whole
//! lookback.
//!
//! Heartbeats show when each instance reported, whatever the query selects. They are read only
//! around silences. Late samples have no heartbeats for their time, so the selected series are used
//! instead.

use std::collections::BTreeMap;

use bonghwa_timeseries::{Labels, Windows};

use super::heartbeat::{ONE, Rhythm};
use crate::storage::found::{Found, STALE};

/// How far before and after the start of a silence we look, in milliseconds. It is PromQL's default
/// lookback.
const NEAR: i64 = 300_000;
/// The longest period whose heartbeats are read at once, in milliseconds.
const LONGEST_READ: i64 = 2 * 3_600_000;

/// When instances reported, by job and instance, in sorted Unix milliseconds.
#[derive(Default)]
pub(super) struct Reports(BTreeMap<String, BTreeMap<String, Vec<i64>>>);

/// The time at which an instance counts as replaced. Times are Unix milliseconds.
pub(super) struct End {
    /// A series with a sample after this time did not fall silent.
    silent_after: i64,
    at: i64,
}

/// The times at which instances were replaced, by job and instance.
#[derive(Default)]
pub(super) struct Ends(BTreeMap<String, BTreeMap<String, Vec<End>>>);

fn times(found: &Found) -> impl Iterator<Item = i64> {
    found
        .times
        .iter()
        .copied()
        .chain(found.histograms.iter().map(|(time, _)| *time))
}

fn first_after(times: &[i64], after: i64) -> Option<i64> {
    times
        .get(times.partition_point(|time| *time <= after))
        .copied()
}

impl Reports {
    /// Takes the report times of each push client from its longest series.
    pub fn of(series: &[(Labels, Found)]) -> Self {
        let mut longest: BTreeMap<(&str, &str), &Found> = BTreeMap::new();
        for (labels, found) in series
            .iter()
            .filter(|(_, found)| found.pushed && !found.delta)
        {
            let known = longest
                .entry((labels.get("job"), labels.get("instance")))
                .or_insert(found);
            if found.len() > known.len() {
                *known = found;
            }
        }
        let mut reports = Reports::default();
        for ((job, instance), found) in longest
            .into_iter()
            .filter(|((_, instance), _)| !instance.is_empty())
        {
            let mut times = Vec::from_iter(times(found));
            times.sort_unstable();
            reports
                .0
                .entry(job.to_owned())
                .or_default()
                .insert(instance.to_owned(), times);
        }
        reports
    }

    /// Returns the periods around the times when an instance stopped reporting, if a query step may
    /// read them.
    pub fn silences(&self, until: i64, windows: Option<Windows>) -> Vec<(i64, i64)> {
        let mut silent = Vec::new();
        for times in self.0.values().flat_map(BTreeMap::values) {
            let distance = |to: usize| {
                Some(times.get(to)? - times[to.checked_sub(1)?]).filter(|ms| *ms <= NEAR)
            };
            for (at, time) in times.iter().enumerate() {
                let missed = time + 2 * distance(at).or(distance(at + 2)).unwrap_or(ONE);
                if missed < times.get(at + 1).map_or(until, |next| *next)
                    && windows.is_none_or(|w| w.holds(missed))
                {
                    silent.push(*time);
                }
            }
        }
        silent.sort_unstable();
        let mut periods: Vec<(i64, i64)> = Vec::new();
        for time in silent {
            let end = until.min(time + 2 * NEAR);
            match periods
                .last_mut()
                .filter(|(from, _)| time - *from < LONGEST_READ)
            {
                Some(last) => last.1 = end,
                None => periods.push((time - 2 * NEAR, end)),
            }
        }
        periods
    }
}

impl Ends {
    /// Records which of the selected instances were replaced in this period, and when.
    pub fn find(&mut self, selected: &Reports, heartbeats: &Reports, period: (i64, i64)) {
        for (job, instances) in &selected.0 {
            for (instance, samples) in instances {
                let is_timely = |beats: &Vec<i64>| {
                    beats
                        .first()
                        .is_some_and(|b| samples.last() >= Some(&(b - ONE)))
                };
                let beats = heartbeats
                    .0
                    .get(job)
                    .filter(|beats| beats.get(instance).is_some_and(is_timely));
                let all = beats.unwrap_or(instances);
                for end in ends(&all[instance], all, period) {
                    self.0
                        .entry(job.clone())
                        .or_default()
                        .entry(instance.clone())
                        .or_default()
                        .push(end);
                }
            }
        }
    }

    /// Marks a series as stale at the times when its instance was replaced.
    pub fn mark(&self, labels: &Labels, found: &mut Found) {
        let ends = self
            .0
            .get(labels.get("job"))
            .and_then(|instances| instances.get(labels.get("instance")));
        for end in ends.filter(|_| found.pushed).into_iter().flatten() {
            if !times(found).any(|time| end.silent_after < time && time <= end.at) {
                found.push(end.at, STALE);
            }
        }
    }
}

/// Returns the times at which an instance had missed two exports and a newer instance of its
/// service had reported.
fn ends(own: &[i64], all: &BTreeMap<String, Vec<i64>>, (from, until): (i64, i64)) -> Vec<End> {
    let own =
        &own[own.partition_point(|time| *time < from)..own.partition_point(|time| *time <= until)];
    let (mut rhythm, mut ends) = (Rhythm::default(), Vec::new());
    for (at, &last) in own.iter().enumerate() {
        rhythm.beat(last);
        // An export may come in parts, seconds apart.
        let usual = rhythm.longest(NEAR);
        let missed = last + 2 * usual + ONE.min(usual / 2);
        let latest = own
            .get(at + 1)
            .map_or(until, |next| next - 1)
            .min(last + NEAR);
        if missed > latest {
            continue;
        }
        // An instance counts as newer only if it started more than one export interval later, or
        // after the last export.
        let born = |times: &[i64]| first_after(times, last - NEAR);
        let same_age = born(own).map(|born| last.min(born + usual));
        let newer = all.values().filter(|times| born(times) > same_age);
        if let Some(report) = newer
            .filter_map(|times| first_after(times, last))
            .min()
            .filter(|time| *time <= latest)
        {
            ends.push(End {
                silent_after: last + usual,
                at: report.max(missed),
            });
        }
    }
    ends
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_in_two_parts_is_one_export() {
        let millis = |seconds: &[i64]| Vec::from_iter(seconds.iter().map(|second| second * 1000));
        let own = millis(&[0, 2, 60, 62, 120, 122]);
        let others = BTreeMap::from([
            ("peer".to_owned(), millis(&[20, 80, 140, 200, 260])),
            ("new".to_owned(), millis(&[130, 190, 250])),
        ]);
        let ends = ends(&own, &others, (0, 300_000));
        assert_eq!(Vec::from_iter(ends.iter().map(|end| end.at)), [239_000]);
    }
}
