//! Turns the selected spans of a metrics query into series with one value per step.

use std::collections::BTreeSet;

use bonghwa_timeseries::{Labels, Selection};

use crate::compare::{Compared, keep_most_frequent};
use crate::metrics::{Function, Metrics};
use crate::series::{Cell, Series, to_labels};
use crate::{Exemplar, Expr, Field, Query, Value, Values, typed_labels};

/// Quantiles group values into buckets by dropping this many low bits of each float. The error
/// stays below 2 %.
const IGNORED_BITS: u32 = 47;
/// The mask for the fraction bits of an `f64`. These bits are all zero if the number is a power of
/// two.
const FRACTION: u64 = (1 << 52) - 1;

/// The number that a span contributes to its series.
#[derive(Clone, Copy)]
pub struct Measure {
    /// The number. A duration is in nanoseconds.
    pub raw: f64,
    /// Whether the number is a duration. Durations are converted to seconds in the query result.
    pub is_duration: bool,
}

impl Measure {
    /// Returns `None` if the value is not a number.
    pub fn of(value: &Value<'_>) -> Option<Self> {
        Some(Measure {
            raw: value.number()?,
            is_duration: matches!(value.first(), Value::Duration(_)),
        })
    }
}

/// Collects the spans of a metrics query.
pub struct Collector {
    metrics: Metrics,
    fields: Vec<Field>,
    series: Series,
    /// The counts for `compare()`: first for the baseline (the unselected spans), then for the
    /// selected spans.
    compared: [Compared; 2],
    is_duration: bool,
}

impl Collector {
    /// Creates a collector for the time steps of `selection`. Returns `None` if the query is not a
    /// metrics query.
    pub fn new(query: &Query, selection: &Selection) -> Option<Self> {
        let (metrics, fields) = (query.metrics.clone()?, query.fields.clone());
        Some(Collector {
            metrics,
            fields,
            series: Series::new(selection),
            compared: ["baseline", "selection"].map(Compared::new),
            is_duration: false,
        })
    }

    /// Returns the approximate memory of the collected series, in bytes.
    pub fn bytes(&self) -> usize {
        self.series.bytes
    }

    /// Returns the query's `by()` fields, and the expression that computes each span's [`Measure`].
    /// A caller can use them to group spans, and then call [`Self::series`] only once per group.
    /// Returns `None` for `compare()`, which counts each span in many series.
    pub fn grouping(&self) -> Option<(Vec<usize>, Expr)> {
        let Metrics {
            function,
            value,
            by,
            ..
        } = &self.metrics;
        (!matches!(function, Function::Compare { .. }))
            .then(|| (by.iter().map(|(_, at)| *at).collect(), value.clone()))
    }

    /// Returns the index of the series that a span belongs to. Creates the series if it is new.
    pub fn series(&mut self, span: Values<'_, '_>) -> usize {
        self.series.number(&Vec::from_iter(
            self.metrics
                .by
                .iter()
                .map(|(name, at)| (name.as_str(), span(*at))),
        ))
    }

    /// Adds a span to a series. `time` is the span's start time, in Unix nanoseconds. If the span
    /// becomes the exemplar of its step, returns the exemplar's index, which the caller passes to
    /// [`Self::identify`].
    #[inline(always)]
    pub fn add_to(
        &mut self,
        series: usize,
        time: i64,
        Measure { raw, is_duration }: Measure,
    ) -> Option<usize> {
        let at = self.series.cell(series, time)?;
        let cell = &mut self.series.cells[at];
        let is_largest = cell.count == 0
            || raw > cell.max.value
            || (raw == cell.max.value && time > cell.max.time);
        if is_largest {
            (cell.max, self.is_duration) = (
                Exemplar {
                    value: raw,
                    time,
                    trace_id: 0,
                },
                is_duration,
            );
        }
        cell.count += 1;
        if matches!(self.metrics.function, Function::Rate | Function::Count) {
            return is_largest.then_some(at);
        }
        if cell.count == 1 || raw < cell.min {
            cell.min = raw;
        }
        cell.sum += raw;
        let bits = match self.metrics.function {
            Function::Quantiles(_) => raw.to_bits(),
            // This rounds up to a power of two.
            Function::Histogram => (raw.max(1.0).to_bits() + FRACTION) & !FRACTION,
            _ => return is_largest.then_some(at),
        };
        let bucket = (bits >> IGNORED_BITS) as u32;
        if let Some(count) = cell.buckets.get_mut(&bucket) {
            *count = count.saturating_add(1);
        } else {
            cell.buckets.insert(bucket, 1);
            self.series.bytes += 20;
        }
        is_largest.then_some(at)
    }

    /// Sets the trace id of an exemplar. Does nothing if the exemplar's start time is no longer
    /// `time`, because then another span has become the exemplar.
    pub fn identify(&mut self, exemplar: usize, time: i64, trace_id: u128) {
        let max = &mut self.series.cells[exemplar].max;
        if max.time == time {
            max.trace_id = trace_id;
        }
    }

    /// Like [`Self::add_to`], but finds the series and the measure from the span's fields.
    pub fn add(&mut self, time: i64, span: Values<'_, '_>) -> Option<usize> {
        let Function::Compare {
            filter,
            time: selected,
            ..
        } = &self.metrics.function
        else {
            let (measure, series) = (
                Measure::of(&self.metrics.value.evaluate(&|field| span(field)))?,
                self.series(span),
            );
            return self.add_to(series, time, measure);
        };
        let is_selected = selected.contains(&time) && filter.holds(&|field| span(field));
        for (name, field) in &self.metrics.by {
            self.compared[usize::from(is_selected)].add(
                &mut self.series,
                time,
                (name, &self.fields[*field]),
                span(*field),
            );
        }
        None
    }

    /// Calls `each` once per series, with its labels, its samples and at most one exemplar per
    /// step. Sample times are in Unix milliseconds.
    pub fn finish<E>(
        &mut self,
        mut each: impl FnMut(Labels, Vec<(i64, f64)>, Vec<Exemplar>) -> Result<(), E>,
    ) -> Result<(), E> {
        let (series, function) = (&mut self.series, &self.metrics.function);
        let mut numbers = Vec::from_iter(
            (0..series.labels.len()).filter(|at| series.cells_of(*at).any(|cell| cell.is_some())),
        );
        let (is_count, unit) = (
            matches!(function, Function::Rate | Function::Count),
            if self.is_duration { 1e9 } else { 1.0 },
        );
        match function {
            Function::Compare { top, .. } => keep_most_frequent(series, &mut numbers, *top),
            _ if is_count && self.metrics.by.is_empty() => numbers = vec![series.number(&[])],
            _ => {}
        }
        numbers.into_iter().try_for_each(|number| {
            let mut emit = |extra: Option<(&str, f64)>, missing: Option<f64>, value: &dyn Fn(&Cell) -> f64| {
                let labels = typed_labels(&series.labels[number]).chain(extra.map(|(name, at)| (name, Value::Float(at))));
                let times = (1..).map(|step: i64| series.start.saturating_add(step.saturating_mul(series.step)) / 1_000_000);
                let samples = times.zip(series.cells_of(number)).filter_map(|(time, cell)| Some((time, cell.map(value).or(missing)?)));
                // For counts and rates, one span has no value of its own. Its exemplar gets the
                // value of the series.
                let exemplar = |cell: &Cell| Exemplar { value: if is_count { value(cell) } else { cell.max.value / unit }, ..cell.max };
                let fits = |one: &Exemplar| !matches!(extra, Some(("__bucket", top)) if one.value > top || one.value <= top / 2.0);
                let exemplars = series.cells_of(number).flatten().map(exemplar).filter(|one| one.trace_id != 0 && fits(one));
                each(to_labels(&Vec::from_iter(labels)), samples.collect(), exemplars.map(|one| Exemplar { value: self.metrics.scaled(one.value), ..one }).collect())
            };
            match function {
                Function::Rate => emit(None, Some(0.0), &|cell| cell.count as f64 / (series.step as f64 / 1e9)),
                Function::Count | Function::Compare { .. } => emit(None, Some(0.0), &|cell| cell.count as f64),
                Function::Sum => emit(None, None, &|cell| cell.sum / unit),
                Function::Min => emit(None, None, &|cell| cell.min / unit),
                Function::Max => emit(None, None, &|cell| cell.max.value / unit),
                Function::Avg => emit(None, None, &|cell| cell.sum / cell.count as f64 / unit),
                Function::Quantiles(all) => all.iter().try_for_each(|p| emit(Some(("p", *p)), None, &|cell| quantile(cell, *p) / unit)),
                Function::Histogram => {
                    let buckets = BTreeSet::from_iter(series.cells_of(number).flatten().flat_map(|cell| cell.buckets.keys()));
                    buckets.into_iter().try_for_each(|bits| {
                        let top = f64::from_bits(u64::from(*bits) << IGNORED_BITS) / unit;
                        emit(Some(("__bucket", top)), Some(0.0), &|cell| cell.buckets.get(bits).map_or(0.0, |n| f64::from(*n)))
                    })
                }
            }
        })
    }
}

fn quantile(cell: &Cell, p: f64) -> f64 {
    let middle = |bits: u64| {
        if bits == 0 {
            0.0
        } else {
            f64::from_bits((bits << 1 | 1) << (IGNORED_BITS - 1))
        }
    };
    let mut counts = Vec::from_iter(
        cell.buckets
            .iter()
            .map(|(bits, count)| (middle(u64::from(*bits)), f64::from(*count))),
    );
    counts.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut left = p * cell.count as f64;
    let reached = counts.into_iter().find(|(_, count)| {
        left -= count;
        left <= 0.0
    });
    reached.map_or(cell.max.value, |(value, _)| {
        value.max(cell.min).min(cell.max.value)
    })
}
