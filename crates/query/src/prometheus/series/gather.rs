//! Converts rows of OpenTelemetry points to Prometheus series and samples. A histogram row may
//! become several series.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use arrow_array::RecordBatch;
use bonghwa_block::{NumberRow, to_millis};
use bonghwa_model::TenantId;
use bonghwa_model::metrics::MetricType;
use bonghwa_timeseries::{Histogram, Labels, Windows};
use foldhash::fast::FixedState;

use super::cache::{Known, OfTenant, SeriesCache};
use super::columns::{Columns, Samples, Texts};
use super::conditions::Conditions;
use super::distribution;
use super::granule::Granule;
use super::heartbeat::Heartbeats;
use super::identity::{Identity, IdentityReader};
use super::labels::{MetricsOptions, TARGET_INFO, Target};
use super::read::Wanted;
use super::sink::TenantSink;
use crate::QueryError;
use crate::range::slice::Slice;
use crate::storage::found::{Found, STALE};

/// The slot length in milliseconds. `target_info` has one sample for each slot in which the
/// resource sent data.
pub(crate) const INFO_EVERY: i64 = 30_000;

/// Collects the series that matchers select.
pub(super) struct Gather<'a> {
    conditions: Conditions<'a>,
    /// The time range to read, in Unix milliseconds. Both ends are inclusive.
    range: (i64, i64),
    /// The time windows that are needed. They do not apply to deltas, which must all be summed.
    windows: Option<Windows>,
    slice: Slice,
    /// Whether start times are wanted.
    starts: bool,
    /// The time range in which heartbeats are read, if the matchers can select them.
    heartbeats: Option<(i64, i64)>,
    /// Whether the current rows are before the range, and so are read only for heartbeats.
    early: bool,
    /// An upper bound for the sample times, in Unix milliseconds.
    until: i64,
    cache: OfTenant<'a>,
    identities: IdentityReader<'a>,
    series: Vec<(Labels, Found)>,
    /// A buffer for a row's samples before they are filtered.
    row: Found,
    by_labels: HashMap<Labels, usize, FixedState>,
    /// Match results for numeric series, by series id.
    known: HashMap<u128, Verdict, FixedState>,
    /// Whether `target_info` may be selected.
    info: bool,
    /// The previous row's resource, and the index of its `target_info` series.
    last_target: Option<(Arc<Target>, Option<usize>)>,
    /// Maps a series index and a slot of [`INFO_EVERY`] to the index of that slot's sample.
    info_samples: HashMap<(usize, i64), usize, FixedState>,
    /// The sample count, in which a histogram counts as several samples.
    samples: u64,
    /// The series and sample counts at the last call of `grown`.
    told: (u64, u64),
    /// If set, labels go to this sink instead of `series`.
    sink: Option<&'a TenantSink>,
}

/// Whether a series is selected, and its index once one of its rows was seen.
#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Not,
    Selected,
    At(usize),
}

impl<'a> Gather<'a> {
    pub fn new(
        wanted: &'a Wanted,
        tenant: &TenantId,
        cache: &'a SeriesCache,
        options: &'a MetricsOptions,
        sink: Option<&'a TenantSink>,
    ) -> Self {
        let Wanted {
            ref matchers,
            range,
            windows,
            slice,
            starts,
            ..
        } = *wanted;
        let mut conditions = Conditions::new(matchers);
        Gather {
            info: conditions.is_named(TARGET_INFO),
            conditions,
            range,
            windows,
            slice,
            starts,
            heartbeats: Heartbeats::of(matchers, range, &options.push_up)
                .map(|heartbeats| heartbeats.range()),
            early: false,
            until: range.1,
            cache: cache.of(tenant),
            identities: IdentityReader::new(options),
            series: Vec::new(),
            row: Found::default(),
            by_labels: HashMap::default(),
            known: HashMap::default(),
            last_target: None,
            info_samples: HashMap::default(),
            samples: 0,
            told: (0, 0),
            sink,
        }
    }

    /// Returns the number of series found.
    pub fn count(&self) -> u64 {
        self.series.len() as u64
    }

    /// Returns the number of series and samples found since the last call.
    pub fn grown(&mut self) -> (u64, u64) {
        let now = (self.series.len() as u64, self.samples);
        let before = std::mem::replace(&mut self.told, now);
        (now.0 - before.0, now.1 - before.1)
    }

    /// Returns the collected series.
    pub fn finish(self) -> Vec<(Labels, Found)> {
        self.series
    }

    /// Adds the series that another task collected.
    pub fn merge(&mut self, other: Vec<(Labels, Found)>) {
        for (labels, found) in other {
            let at = self.place(&labels);
            let own = &mut self.series[at].1;
            self.samples += found.weight();
            if own.is_empty() {
                own.times = found.times;
                own.values = found.values;
                own.histograms = found.histograms;
            } else {
                own.times.extend(found.times);
                own.values.extend(found.values);
                own.histograms.extend(found.histograms);
            }
            own.starts.extend(found.starts);
            own.pushed |= found.pushed;
            own.delta |= found.delta;
            own.heartbeats |= found.heartbeats;
        }
    }

    /// Adds the rows of a batch. Their series need not be cached.
    pub fn add(&mut self, batch: &RecordBatch) -> Result<(), QueryError> {
        let columns = Columns::new(batch)?;
        let (samples, texts) = (Samples::new(batch)?, Texts::of_distributions(batch)?);
        let ids: Vec<u128> = (0..columns.rows).map(|row| columns.id(row)).collect();
        // Rows may be single samples, so a series can repeat.
        let mut read: HashMap<u128, Known, FixedState> = HashMap::default();
        for (row, known) in self.cache.series(&ids).into_iter().enumerate() {
            let known = known.unwrap_or_else(|| {
                let read = read.entry(ids[row]).or_insert_with(|| {
                    let read = vec![(ids[row], self.read(&columns, row))];
                    self.cache.keep_series(read).pop().flatten()
                });
                read.clone()
            });
            if let Some(identity) = known.filter(|identity| self.wants(identity)) {
                self.row(&identity, samples.as_ref(), &texts, row);
            }
        }
        Ok(())
    }

    /// Reads the labels and type of a row's series.
    pub fn read(&mut self, columns: &Columns<'_>, row: usize) -> Known {
        self.identities.read(columns, row).map(Arc::new)
    }

    pub fn cache(&self) -> OfTenant<'a> {
        self.cache
    }

    /// Returns the indexes of the rows that may be selected. There are no false negatives.
    pub fn may_want(&mut self, granule: &Granule) -> Vec<usize> {
        match self.info {
            // A row's `target_info` may be selected even if the row is not.
            true => (0..granule.rows.len()).collect(),
            false => granule.may_select(&mut self.conditions),
        }
    }

    /// Sets an upper bound for the sample times, in Unix nanoseconds.
    pub fn until(mut self, latest: i64) -> Self {
        self.until = self.until.min(to_millis(latest));
        self
    }

    /// Starts a unit whose newest row is at most `latest`, in Unix nanoseconds.
    pub fn begin(&mut self, latest: i64) {
        self.early = self.heartbeats.is_some() && to_millis(latest) < self.range.0;
    }

    /// Returns whether the matchers may select any Prometheus series that this stored series
    /// produces.
    pub fn wants(&mut self, identity: &Identity) -> bool {
        if self.early && !Heartbeats::is_one(&identity.labels) {
            return false;
        }
        let tells = |target: &Arc<Target>| {
            self.slice.holds(target.place) && self.conditions.select(&target.labels)
        };
        let info = self.info && identity.target.as_ref().is_some_and(tells);
        info || self.may_select(identity)
    }

    /// Returns whether a series, or a part of a distribution, may be selected.
    fn may_select(&mut self, identity: &Identity) -> bool {
        if !self.slice.holds(identity.place) {
            return false;
        }
        let suffixes = match identity.kind {
            MetricType::Gauge | MetricType::Sum => return self.verdict(identity) != Verdict::Not,
            MetricType::Histogram if !identity.verbatim => ["_bucket", "_count", "_sum"],
            MetricType::Summary => ["", "_count", "_sum"],
            MetricType::Histogram | MetricType::ExponentialHistogram => {
                return self.conditions.select(&identity.labels);
            }
        };
        let name = identity.labels.metric_name();
        suffixes
            .iter()
            .any(|suffix| self.conditions.is_named(&format!("{name}{suffix}")))
            && self.conditions.may_select_parts(&identity.labels)
    }

    fn verdict(&mut self, identity: &Identity) -> Verdict {
        if let Some(verdict) = self.known.get(&identity.id) {
            return *verdict;
        }
        if !self.slice.holds(identity.place) || !self.conditions.select(&identity.labels) {
            return Verdict::Not;
        }
        if self.sink.is_none() {
            self.known.insert(identity.id, Verdict::Selected);
        }
        Verdict::Selected
    }

    /// Returns the index of the series with these labels, if it is selected.
    fn select(&mut self, labels: &Labels) -> Option<usize> {
        self.conditions.select(labels).then(|| self.place(labels))
    }

    /// Returns the index of the series with these labels, or `usize::MAX` when a sink is set.
    fn place(&mut self, labels: &Labels) -> usize {
        if let Some(sink) = self.sink {
            sink.see(labels);
            return usize::MAX;
        }
        if let Some(at) = self.by_labels.get(labels) {
            return *at;
        }
        self.series.push((labels.clone(), Found::default()));
        self.by_labels.insert(labels.clone(), self.series.len() - 1);
        self.series.len() - 1
    }

    /// Adds a row of a selected series. A labels-only read passes no samples, only the JSON of
    /// distributions.
    pub fn row(
        &mut self,
        identity: &Identity,
        samples: Option<&Samples<'_>>,
        texts: &Texts<'_>,
        row: usize,
    ) {
        if identity.is_number() {
            self.number(identity, samples, row);
        } else if self.may_select(identity) {
            match (identity.kind, samples) {
                (_, None) => self.without_samples(identity, texts.first(row)),
                (MetricType::ExponentialHistogram, Some(samples)) => {
                    self.exponential(identity, samples, row)
                }
                (MetricType::Summary, Some(samples)) => self.summary(identity, samples, row),
                (_, Some(samples)) => self.explicit(identity, samples, row),
            }
        }
        if let Some(target) = identity.target.as_ref().filter(|_| self.info) {
            self.info(
                target,
                samples.into_iter().flat_map(|samples| {
                    (0..samples.len(row)).filter_map(move |at| samples.times.get(row, at))
                }),
            );
        }
    }

    fn number(&mut self, identity: &Identity, samples: Option<&Samples<'_>>, row: usize) {
        let place = self.place_of_number(identity);
        if let Some((place, samples)) = place.zip(samples) {
            self.add_row(place, |found, range| numbers(samples, row, range, found));
            self.add_starts(place, samples.starts(row));
        }
    }

    /// Adds a block row of a numeric series.
    pub fn numbers(&mut self, identity: &Identity, row: &NumberRow<'_>) {
        if let Some(target) = identity.target.as_ref().filter(|_| self.info) {
            self.info(target, row.times());
        }
        let Some(place) = self.place_of_number(identity) else {
            return;
        };
        let until = self.until;
        self.add_row(place, |found, range| {
            found.make_room(row.len(), until);
            row.append(range, STALE, &mut found.times, &mut found.values);
        });
        self.add_starts(place, row.starts());
    }

    fn add_starts(&mut self, place: usize, starts: impl Iterator<Item = (i64, i64)>) {
        if self.starts {
            self.series[place].1.add_starts(starts);
        }
    }

    /// Adds the samples of a row to a series.
    fn add_row(&mut self, place: usize, add: impl FnOnce(&mut Found, (i64, i64))) {
        let range = self.range_of(place);
        let found = &mut self.series[place].1;
        let before = found.times.len();
        match self.windows.filter(|_| !found.delta && !found.heartbeats) {
            None => add(found, range),
            Some(windows) => {
                self.row.times.clear();
                self.row.values.clear();
                add(&mut self.row, range);
                found.extend_in(&windows, &self.row.times, &self.row.values);
            }
        }
        self.samples += (found.times.len() - before) as u64;
    }

    /// Returns the time range to read for a series. It starts earlier for heartbeats, to detect
    /// instances that fell silent.
    fn range_of(&self, place: usize) -> (i64, i64) {
        self.heartbeats
            .filter(|_| self.series[place].1.heartbeats)
            .unwrap_or(self.range)
    }

    /// Returns the index of a numeric series, if it is selected and has an index.
    fn place_of_number(&mut self, identity: &Identity) -> Option<usize> {
        match self.verdict(identity) {
            Verdict::Not => None,
            Verdict::At(place) => Some(place),
            Verdict::Selected => {
                let place = self.place(&identity.labels);
                if self.sink.is_some() {
                    return None;
                }
                self.known.insert(identity.id, Verdict::At(place));
                let found = &mut self.series[place].1;
                found.delta |= identity.delta && identity.kind == MetricType::Sum;
                found.pushed |= !identity.verbatim;
                found.heartbeats |=
                    self.heartbeats.is_some() && Heartbeats::is_one(&identity.labels);
                Some(place)
            }
        }
    }

    fn explicit(&mut self, identity: &Identity, samples: &Samples<'_>, row: usize) {
        let mut parts = Parts {
            gather: self,
            identity,
            places: HashMap::new(),
        };
        for at in 0..samples.len(row) {
            let Some(time) = parts.time(samples, row, at) else {
                continue;
            };
            let Some(count) = samples.counts.get(row, at) else {
                parts.end(time);
                continue;
            };
            let (count, sum) = (count as u64 as f64, samples.sums.get(row, at));
            let explicit = samples
                .buckets(row, at)
                .and_then(distribution::explicit)
                .unwrap_or_default();
            if identity.verbatim {
                parts.native(
                    time,
                    distribution::custom(&explicit, count, sum.unwrap_or(f64::NAN)),
                );
                continue;
            }
            let mut below = 0.0;
            for (bound, count) in explicit.bounds.iter().zip(&explicit.counts) {
                below += count;
                parts.float("_bucket", Some(("le", *bound)), time, below);
            }
            parts.float("_bucket", Some(("le", f64::INFINITY)), time, count);
            parts.float("_count", None, time, count);
            if let Some(sum) = sum {
                parts.float("_sum", None, time, sum);
            }
        }
        parts.finish(samples, row);
    }

    fn exponential(&mut self, identity: &Identity, samples: &Samples<'_>, row: usize) {
        let mut parts = Parts {
            gather: self,
            identity,
            places: HashMap::new(),
        };
        for at in 0..samples.len(row) {
            let Some(time) = parts.time(samples, row, at) else {
                continue;
            };
            let sum = samples.sums.get(row, at).unwrap_or(f64::NAN);
            let count = samples.counts.get(row, at).map(|count| count as u64 as f64);
            match count.zip(samples.buckets(row, at)) {
                Some((count, text)) => {
                    if let Some(histogram) = distribution::exponential(text, count, sum) {
                        parts.native(time, histogram);
                    }
                }
                None => parts.float("", None, time, STALE),
            }
        }
        parts.finish(samples, row);
    }

    fn summary(&mut self, identity: &Identity, samples: &Samples<'_>, row: usize) {
        let mut parts = Parts {
            gather: self,
            identity,
            places: HashMap::new(),
        };
        for at in 0..samples.len(row) {
            let Some(time) = parts.time(samples, row, at) else {
                continue;
            };
            let Some(count) = samples.counts.get(row, at) else {
                parts.end(time);
                continue;
            };
            let summary = samples
                .buckets(row, at)
                .and_then(distribution::summary)
                .unwrap_or_default();
            for quantile in summary.quantiles {
                parts.float(
                    "",
                    Some(("quantile", quantile.quantile)),
                    time,
                    quantile.value,
                );
            }
            parts.float("_count", None, time, count as u64 as f64);
            parts.float(
                "_sum",
                None,
                time,
                samples.sums.get(row, at).unwrap_or(f64::NAN),
            );
        }
        parts.finish(samples, row);
    }

    /// Adds the series of a distribution in a labels-only read.
    fn without_samples(&mut self, identity: &Identity, text: Option<&str>) {
        let mut parts = Parts {
            gather: self,
            identity,
            places: HashMap::new(),
        };
        if !identity.has_bounds() {
            parts.place("", None);
            return;
        }
        if identity.kind == MetricType::Histogram {
            let explicit = text.and_then(distribution::explicit).unwrap_or_default();
            for bound in explicit.bounds.into_iter().chain([f64::INFINITY]) {
                parts.place("_bucket", Some(("le", bound)));
            }
        } else {
            for quantile in text
                .and_then(distribution::summary)
                .unwrap_or_default()
                .quantiles
            {
                parts.place("", Some(("quantile", quantile.quantile)));
            }
        }
        parts.place("_count", None);
        parts.place("_sum", None);
    }

    /// Adds `target_info` samples for the times of a row, which are in Unix nanoseconds.
    fn info(&mut self, target: &Arc<Target>, times: impl Iterator<Item = i64>) {
        let place = match &self.last_target {
            Some((last, place)) if Arc::ptr_eq(last, target) => *place,
            _ => {
                let is_ours = self.slice.holds(target.place);
                let place = if is_ours {
                    self.select(&target.labels)
                } else {
                    None
                };
                self.last_target = Some((target.clone(), place));
                place
            }
        };
        // A sink has no series to add samples to.
        let Some(place) = place.filter(|_| self.sink.is_none()) else {
            return;
        };
        let (mut last, range) = (None, self.range.0..=self.range.1);
        for time in times.map(to_millis).filter(|time| range.contains(time)) {
            // Keep the earliest sample in each slot, across all series of the resource.
            let slot = time.div_euclid(INFO_EVERY);
            if last.replace(slot) == Some(slot) {
                continue;
            }
            let found = &mut self.series[place].1;
            found.pushed = true;
            match self.info_samples.entry((place, slot)) {
                Entry::Occupied(at) => {
                    let first = &mut found.times[*at.get()];
                    *first = time.min(*first);
                }
                Entry::Vacant(at) => {
                    at.insert(found.times.len());
                    found.push(time, 1.0);
                    self.samples += 1;
                }
            }
        }
    }

    /// Returns the time of a sample, or `None` if the query does not need the sample.
    fn time(&self, samples: &Samples<'_>, row: usize, sample: usize) -> Option<i64> {
        let time = to_millis(samples.times.get(row, sample)?);
        (self.range.0..=self.range.1)
            .contains(&time)
            .then_some(time)
    }
}

/// The series that one row's distribution becomes.
struct Parts<'g, 'a, 'r> {
    gather: &'g mut Gather<'a>,
    identity: &'r Identity,
    /// Series indexes, by name suffix and bound.
    places: HashMap<(&'static str, u64), Option<usize>>,
}

impl Parts<'_, '_, '_> {
    /// Returns the time of a sample, or `None` if the query does not need the sample.
    fn time(&self, samples: &Samples<'_>, row: usize, sample: usize) -> Option<i64> {
        let windows = self.gather.windows.filter(|_| !self.identity.delta);
        let wanted = |time: &i64| windows.is_none_or(|windows| windows.holds(*time));
        self.gather.time(samples, row, sample).filter(wanted)
    }

    fn place(&mut self, suffix: &'static str, bound: Option<(&str, f64)>) -> Option<usize> {
        let key = (suffix, bound.map_or(u64::MAX, |(_, value)| value.to_bits()));
        if let Some(place) = self.places.get(&key) {
            return *place;
        }
        let name = format!("{}{suffix}", self.identity.labels.metric_name());
        let place = match self.gather.conditions.is_named(&name) {
            true => self.gather.select(&self.identity.part(suffix, bound)),
            false => None,
        };
        self.places.insert(key, place);
        place
    }

    fn float(&mut self, suffix: &'static str, bound: Option<(&str, f64)>, time: i64, value: f64) {
        if let Some(place) = self.place(suffix, bound) {
            let found = &mut self.gather.series[place].1;
            found.delta |= self.identity.delta;
            found.push(time, value);
            self.gather.samples += 1;
        }
    }

    fn native(&mut self, time: i64, histogram: Histogram) {
        if let Some(place) = self.place("", None) {
            let found = &mut self.gather.series[place].1;
            found.delta |= self.identity.delta;
            self.gather.samples += histogram.weight();
            found.histograms.push((time, Arc::new(histogram)));
        }
    }

    /// Applies the properties of the row to each of its series.
    fn finish(self, samples: &Samples<'_>, row: usize) {
        for place in self.places.into_values().flatten() {
            let Some((_, found)) = self.gather.series.get_mut(place) else {
                continue;
            };
            found.pushed |= !self.identity.verbatim;
            self.gather.add_starts(place, samples.starts(row));
        }
    }

    /// Marks all series seen so far as stale at `time`.
    fn end(&mut self, time: i64) {
        for place in self.places.values().copied().flatten() {
            self.gather.series[place].1.push(time, STALE);
            self.gather.samples += 1;
        }
    }
}

/// Adds a row's numeric samples that are inside the time range.
fn numbers(samples: &Samples<'_>, row: usize, range: (i64, i64), found: &mut Found) {
    let in_range = |time: &i64| (range.0..=range.1).contains(time);
    let values = |at: usize| samples.values.get(row, at);
    let ints = |at: usize| samples.ints.get(row, at).map(|int| int as f64);
    if let (Some(times), Some(values)) = (samples.times.all(row), samples.values.all(row)) {
        found.extend(times, values, |value| value, range);
    } else if let (Some(times), Some(ints)) = (samples.times.all(row), samples.ints.all(row)) {
        found.extend(times, ints, |int| int as f64, range);
    } else {
        for at in 0..samples.len(row) {
            let Some(time) = samples.times.get(row, at).map(to_millis).filter(in_range) else {
                continue;
            };
            // A row without a number ends the series, unless it is there for its exemplars alone.
            let ended = || {
                samples
                    .flags
                    .get(row, at)
                    .is_some_and(|flags| flags & 1 != 0)
                    .then_some(STALE)
            };
            if let Some(value) = values(at).or_else(|| ints(at)).or_else(ended) {
                found.push(time, value);
            }
        }
    }
}
