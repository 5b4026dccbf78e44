//! Turns the selected spans of a metrics query into series with one value per step.

use std::collections::BTreeMap;
use std::fmt::Write;

use bonghwa_timeseries::{Labels, Selection};
use foldhash::HashMap;

use crate::metrics::{Function, Metrics};
use crate::{Field, Query, Value, Values};

/// Labels are text. So a label that holds a number or a boolean has a companion with this prefix, which names the type.
const TYPE: &str = "__type_";
const META: &str = "__meta_type";
/// `compare()` counts this many distinct values of an attribute. Further values count only in the total.
const MAX_COMPARED: usize = 1_000;
/// A quantile ignores this many low bits of each value. Its error is then below 2 %.
const IGNORED_BITS: u32 = 47;

type Pair<'a> = (&'a str, Value<'a>);

/// A span that stands for its series in one step.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
pub struct Exemplar {
    /// The number that the span contributed.
    pub value: f64,
    /// The start of the span, in Unix nanoseconds.
    pub time: i64,
    /// The id of the span's trace.
    pub trace_id: u128,
}

/// The spans of one series in one step.
#[derive(Default)]
struct Cell {
    count: f64,
    sum: f64,
    min: f64,
    /// The span with the largest value.
    max: Exemplar,
    /// The number of values with the same high bits, for quantiles.
    counts: BTreeMap<u64, f64>,
}

/// Collects the spans of a metrics query.
pub struct Collector {
    metrics: Metrics,
    fields: Vec<Field>,
    series: Series,
    /// The number of distinct values of each attribute, for `compare()`.
    compared: HashMap<(String, bool), usize>,
}

struct Series {
    /// The labels and the cells by step, for each series. The key encodes the labels.
    all: HashMap<String, (Labels, BTreeMap<i64, Cell>)>,
    key: String,
    /// The first step starts after this time, in Unix nanoseconds.
    start: i64,
    step: i64,
    steps: i64,
    bytes: usize,
}

impl Collector {
    /// Creates a collector for the steps of a selection. Returns `None` if the query is a search.
    pub fn new(query: &Query, selection: &Selection) -> Option<Self> {
        let [start, step] = [selection.min_ms - 1, selection.range_ms].map(|ms| ms.saturating_mul(1_000_000));
        let steps = (selection.max_ms - selection.min_ms + 1) / selection.range_ms;
        let series = Series { all: HashMap::default(), key: String::new(), start, step, steps, bytes: 0 };
        Some(Collector {
            metrics: query.metrics.clone()?,
            fields: query.fields.clone(),
            series,
            compared: HashMap::default(),
        })
    }

    /// Returns the approximate memory of the collected series, in bytes.
    pub fn bytes(&self) -> usize {
        self.series.bytes
    }

    /// Adds a span that starts at a time, in Unix nanoseconds.
    pub fn add(&mut self, time: i64, trace_id: &dyn Fn() -> u128, span: Values<'_, '_>) {
        let Metrics { function, value, by, .. } = &self.metrics;
        if let Function::Compare { filter, time: selected, .. } = function {
            return self.compare(time, selected.contains(&time) && filter.holds(&|field| span(field)), span);
        }
        let value = value.evaluate(&|field| span(field));
        let Some(raw) = value.number() else { return };
        let unit = if matches!(value.first(), Value::Duration(_)) { 1e9 } else { 1.0 };
        let mut labels = Vec::from_iter(by.iter().map(|(name, field)| (name.as_str(), span(*field))));
        if matches!(function, Function::Histogram) {
            labels.push(("__bucket", Value::Float(raw.max(1.0).log2().ceil().exp2() / unit)));
        }
        let (value, Some(cell)) = (raw / unit, self.series.cell(&labels, time, true)) else { return };
        if cell.count == 0.0 || (value, time) >= (cell.max.value, cell.max.time) {
            cell.max = Exemplar { value, time, trace_id: trace_id() };
        }
        cell.min = if cell.count == 0.0 { value } else { cell.min.min(value) };
        (cell.count, cell.sum) = (cell.count + 1.0, cell.sum + value);
        if matches!(function, Function::Quantiles(_)) {
            let count = cell.counts.entry(value.to_bits() >> IGNORED_BITS).or_default();
            *count += 1.0;
            self.series.bytes += if *count == 1.0 { 32 } else { 0 };
        }
    }

    fn compare(&mut self, time: i64, is_selected: bool, span: Values<'_, '_>) {
        let mut attributes = Vec::new();
        for (name, field) in &self.metrics.by {
            match (&self.fields[*field], span(*field)) {
                (Field::Attributes(_), Value::Text(json)) => {
                    let object: serde_json::Map<_, _> = serde_json::from_str(&json).unwrap_or_default();
                    attributes
                        .extend(object.iter().map(|(key, value)| (format!("{name}.{key}"), Value::from_json(value))));
                }
                (_, value) => attributes.push((name.clone(), value)),
            }
        }
        let [group, total] =
            if is_selected { ["selection", "selection_total"] } else { ["baseline", "baseline_total"] };
        for (name, value) in attributes.into_iter().filter(|(_, value)| *value != Value::Nil) {
            let (known, before) =
                (self.compared.entry((name.clone(), is_selected)).or_default(), self.series.all.len());
            for (meta, value) in [(total, Value::Nil), (group, value)] {
                let cell =
                    self.series.cell(&[(META, Value::Keyword(meta)), (&name, value)], time, *known <= MAX_COMPARED);
                cell.into_iter().for_each(|cell| cell.count += 1.0);
            }
            *known += self.series.all.len() - before;
        }
    }

    /// Calls `each` with the labels of each series, its samples by Unix millisecond, and one exemplar for each step.
    pub fn finish(&mut self, mut each: impl FnMut(Labels, Vec<(i64, f64)>, Vec<Exemplar>)) {
        let (Series { start, step, steps, .. }, function) = (&self.series, &self.metrics.function);
        let (start, step, steps) = (*start, *step, *steps);
        let mut all = Vec::from_iter(self.series.all.drain().map(|(_, series)| series));
        match function {
            Function::Compare { top, .. } => keep_most_frequent(&mut all, *top),
            Function::Rate | Function::Count if all.is_empty() && self.metrics.by.is_empty() => {
                all.push((Labels::empty(), BTreeMap::new()))
            }
            _ => {}
        }
        for (labels, cells) in all {
            let mut emit = |labels: Labels, missing: Option<f64>, value: &dyn Fn(&Cell) -> f64| {
                let sample = |at| Some(((start + (at + 1) * step) / 1_000_000, cells.get(&at).map(value).or(missing)?));
                // A count says nothing about one span, so its exemplar is drawn on the line of the series.
                let is_count = matches!(function, Function::Rate | Function::Count);
                let exemplars =
                    cells.values().map(|c| Exemplar { value: if is_count { value(c) } else { c.max.value }, ..c.max });
                each(labels, (0..steps).filter_map(sample).collect(), exemplars.filter(|e| e.trace_id != 0).collect());
            };
            match function {
                Function::Rate => emit(labels, Some(0.0), &|cell| cell.count / (step as f64 / 1e9)),
                Function::Count | Function::Histogram | Function::Compare { .. } => {
                    emit(labels, Some(0.0), &|cell| cell.count)
                }
                Function::Sum => emit(labels, None, &|cell| cell.sum),
                Function::Min => emit(labels, None, &|cell| cell.min),
                Function::Max => emit(labels, None, &|cell| cell.max.value),
                Function::Avg => emit(labels, None, &|cell| cell.sum / cell.count),
                Function::Quantiles(quantiles) => quantiles.iter().for_each(|p| {
                    let pairs = Vec::from_iter(typed_labels(&labels).chain([("p", Value::Float(*p))]));
                    emit(to_labels(&pairs), None, &|cell| cell.quantile(*p));
                }),
            }
        }
    }
}

impl Series {
    /// Returns the cell of a series at a time. Returns `None` outside the steps, or for a new series unless `may_add`.
    fn cell(&mut self, labels: &[Pair<'_>], time: i64, may_add: bool) -> Option<&mut Cell> {
        let at = Some(time.saturating_sub(self.start + 1).div_euclid(self.step))
            .filter(|at| (0..self.steps).contains(at))?;
        self.key.clear();
        for (name, value) in labels {
            let kind = stored_type(value).unwrap_or_default();
            write!(self.key, "{name}\0{kind}\0{value}\0").ok()?;
        }
        if may_add && !self.all.contains_key(&self.key) {
            self.bytes += 1_500 + 3 * self.key.len() + 32 * self.steps as usize;
            self.all.insert(self.key.clone(), (to_labels(labels), BTreeMap::new()));
        }
        Some(self.all.get_mut(&self.key)?.1.entry(at).or_insert_with(|| {
            self.bytes += 4 * size_of::<Cell>();
            Cell::default()
        }))
    }
}

impl Cell {
    fn quantile(&self, p: f64) -> f64 {
        let middle = |bits: u64| if bits == 0 { 0.0 } else { f64::from_bits((bits << 1 | 1) << (IGNORED_BITS - 1)) };
        let mut counts = Vec::from_iter(self.counts.iter().map(|(bits, count)| (middle(*bits), *count)));
        counts.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut left = p * self.count;
        let reached = counts.into_iter().find(|(_, count)| {
            left -= count;
            left <= 0.0
        });
        reached.map_or(self.max.value, |(value, _)| value.max(self.min).min(self.max.value))
    }
}

/// Keeps the most frequent values of each attribute for `compare()`. An attribute that had more gets an error series.
fn keep_most_frequent(all: &mut Vec<(Labels, BTreeMap<i64, Cell>)>, top: usize) {
    all.sort_by_cached_key(|(labels, cells)| {
        (-cells.values().map(|cell| cell.count as i64).sum::<i64>(), labels.clone())
    });
    let (mut counts, mut errors) = (HashMap::default(), BTreeMap::new());
    all.retain(|(labels, _)| {
        let name = typed_labels(labels).map(|(name, _)| name).find(|name| *name != META).unwrap_or_default();
        let count: &mut usize = counts.entry([labels.get(META), name].join(" ")).or_default();
        *count += 1;
        if *count > top {
            errors.insert(Labels::new([("__meta_error", "__too_many_values__"), (name, "nil")]), BTreeMap::new());
        }
        *count <= top
    });
    all.extend(errors);
}

fn stored_type(value: &Value<'_>) -> Option<&'static str> {
    matches!(value.first(), Value::Bool(_) | Value::Int(_) | Value::Float(_)).then(|| value.type_name())
}

fn to_labels(pairs: &[Pair<'_>]) -> Labels {
    let mut texts = BTreeMap::new();
    for (name, value) in pairs {
        texts.insert((*name).to_owned(), value.to_string());
        texts.extend(stored_type(value).map(|kind| ([TYPE, name].concat(), kind.to_owned())));
    }
    Labels::from_sorted(texts.iter().map(|(name, value)| (name.as_str(), value.as_str())))
}

/// Returns the labels of a series, with the types that their values had in the spans.
pub fn typed_labels(labels: &Labels) -> impl Iterator<Item = (&str, Value<'_>)> {
    labels.iter().filter(|(name, _)| !name.starts_with(TYPE)).map(|(name, text)| {
        let typed = match labels.get(&[TYPE, name].concat()) {
            "bool" => text.parse().ok().map(Value::Bool),
            "int" => text.parse().ok().map(Value::Int),
            "float" => text.parse().ok().map(Value::Float),
            _ => None,
        };
        (name, typed.unwrap_or(Value::Text(text.into())))
    })
}
