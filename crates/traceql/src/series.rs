//! Holds the series of a metrics query while spans are being added. A series has one cell (a
//! running aggregate) for each step that has spans.

use std::collections::BTreeMap;
use std::fmt::Write;

use bonghwa_timeseries::{Labels, Selection};
use foldhash::HashMap;

use crate::Value;

/// Label values are stored as text. If a value is a number or a boolean, an extra label with this
/// prefix records its type.
const TYPE: &str = "__type_";

type Pair<'a> = (&'a str, Value<'a>);

/// An example span for one step of a series. It links the step to a trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
pub struct Exemplar {
    /// The number that the span contributed.
    pub value: f64,
    /// The start of the span, in Unix nanoseconds.
    pub time: i64,
    /// The id of the span's trace.
    pub trace_id: u128,
}

/// The running aggregate of the spans in one step of one series.
#[derive(Default)]
pub(crate) struct Cell {
    pub count: u64,
    pub sum: f64,
    pub min: f64,
    /// The span with the largest value.
    pub max: Exemplar,
    /// The number of values in each bucket of a quantile or a histogram. The key is the high bits
    /// of a float.
    pub buckets: HashMap<u32, u32>,
}

pub(crate) struct Series {
    pub labels: Vec<Labels>,
    pub cells: Vec<Cell>,
    /// For each step of each series, the index of its cell in `cells`. It is `u32::MAX` if the step
    /// has no spans.
    positions: Vec<u32>,
    /// Maps the encoded labels of each series to the index of that series.
    numbers: HashMap<String, usize>,
    key: String,
    /// The first step starts after this time, in Unix nanoseconds.
    pub start: i64,
    pub step: i64,
    steps_per_nano: f64,
    pub steps: usize,
    /// The approximate memory in bytes.
    pub bytes: usize,
}

impl Series {
    pub fn new(selection: &Selection) -> Self {
        let [start, step] =
            [selection.min_ms - 1, selection.range_ms].map(|ms| ms.saturating_mul(1_000_000));
        let steps = ((selection.max_ms - selection.min_ms + 1) / selection.range_ms) as usize;
        let (labels, cells, positions, numbers, key) = Default::default();
        Series {
            labels,
            cells,
            positions,
            numbers,
            key,
            start,
            step,
            steps_per_nano: 1.0 / step as f64,
            steps,
            bytes: 0,
        }
    }

    /// Returns the index of the series with these labels, if it exists.
    pub fn find(&mut self, labels: &[Pair<'_>]) -> Option<usize> {
        self.key.clear();
        for (name, value) in labels {
            write!(
                self.key,
                "{name}\0{}\0{value}\0",
                stored_type(value).unwrap_or_default()
            )
            .ok()?;
        }
        self.numbers.get(&self.key).copied()
    }

    /// Returns the index of the series with these labels, and adds the series if it is new.
    pub fn number(&mut self, labels: &[Pair<'_>]) -> usize {
        self.find(labels).unwrap_or_else(|| {
            self.bytes += 500 + 3 * self.key.len() + 36 * self.steps;
            self.numbers.insert(self.key.clone(), self.labels.len());
            self.labels.push(to_labels(labels));
            self.positions
                .resize(self.labels.len() * self.steps, u32::MAX);
            self.labels.len() - 1
        })
    }

    /// Returns the index in `cells` for the step of `series` that contains `time`, and creates the
    /// cell if needed. Returns `None` if no step contains `time`.
    #[inline(always)]
    pub fn cell(&mut self, series: usize, time: i64) -> Option<usize> {
        // Multiply by the reciprocal, which is much faster than dividing. The result can be off by
        // one, so correct it.
        let offset = time.saturating_sub(self.start + 1);
        let near = (offset as f64 * self.steps_per_nano) as i64;
        let rest = offset.wrapping_sub(near.wrapping_mul(self.step));
        let step = Some((near + i64::from(rest >= self.step) - i64::from(rest < 0)) as usize)
            .filter(|step| *step < self.steps)?;
        Some(match self.positions[series * self.steps + step] {
            u32::MAX => self.add_cell(series * self.steps + step),
            position => position as usize,
        })
    }

    #[cold]
    fn add_cell(&mut self, at: usize) -> usize {
        self.positions[at] = self.cells.len() as u32;
        self.cells.push(Cell::default());
        self.bytes += 2 * size_of::<Cell>();
        self.cells.len() - 1
    }

    /// Returns the cell of each step of a series, or `None` for a step without spans.
    pub fn cells_of(&self, series: usize) -> impl Iterator<Item = Option<&Cell>> {
        self.positions[series * self.steps..][..self.steps]
            .iter()
            .map(|at| self.cells.get(*at as usize))
    }
}

fn stored_type(value: &Value<'_>) -> Option<&'static str> {
    matches!(
        value.first(),
        Value::Bool(_) | Value::Int(_) | Value::Float(_)
    )
    .then(|| value.type_name())
}

pub(crate) fn to_labels(pairs: &[Pair<'_>]) -> Labels {
    let mut texts = BTreeMap::new();
    for (name, value) in pairs {
        texts.insert((*name).to_owned(), value.to_string());
        texts.extend(stored_type(value).map(|kind| ([TYPE, name].concat(), kind.to_owned())));
    }
    Labels::from_sorted(
        texts
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    )
}

/// Returns the labels of a series, with the types that their values had in the spans.
pub fn typed_labels(labels: &Labels) -> impl Iterator<Item = (&str, Value<'_>)> {
    labels
        .iter()
        .filter(|(name, _)| !name.starts_with(TYPE))
        .map(|(name, text)| {
            let typed = match labels.get(&[TYPE, name].concat()) {
                "bool" => text.parse().ok().map(Value::Bool),
                "int" => text.parse().ok().map(Value::Int),
                "float" => text.parse().ok().map(Value::Float),
                _ => None,
            };
            (name, typed.unwrap_or(Value::Text(text.into())))
        })
}
