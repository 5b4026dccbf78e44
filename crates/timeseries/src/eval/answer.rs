//! The types that hold the result of a query.

use std::sync::Arc;

use super::annotations::Annotations;
use super::fold::RawSeries;
use super::rows::{Data, Grid, Row, is_absent, merge_same};
use crate::Type;
use crate::error::Error;
use crate::histogram::Histogram;
use crate::labels::Labels;

/// The value of a series at one time.
#[derive(Clone, Debug, PartialEq)]
pub enum Point {
    /// The value is a float.
    Float(f64),
    /// The value is a native histogram.
    Histogram(Arc<Histogram>),
}

/// A series of an instant vector.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The labels of the series.
    pub labels: Labels,
    /// The value of the series at the query's time.
    pub point: Point,
}

/// A series of a range query, or of a range selector.
#[derive(Clone, Debug, PartialEq)]
pub struct SeriesPoints {
    /// The labels of the series.
    pub labels: Labels,
    /// The float values, each with its time in milliseconds.
    pub floats: Vec<(i64, f64)>,
    /// The histogram values, each with its time in milliseconds.
    pub histograms: Vec<(i64, Arc<Histogram>)>,
}

/// The result value of a query.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A number, at the time of the query.
    Scalar(f64),
    /// A text, at the time of the query.
    String(String),
    /// One value per series at the query's time. The series are sorted by labels, unless the query
    /// sorts them.
    Vector(Vec<Sample>),
    /// Series with their values, in the order of their labels.
    Matrix(Vec<SeriesPoints>),
}

/// Statistics about the data that a query has read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// The number of samples read. A histogram counts as several samples.
    pub samples: u64,
    /// The number of series read.
    pub series: u64,
    /// The peak number of values in memory.
    pub peak_points: u64,
    /// The time in milliseconds and sample count of each evaluated step, if
    /// [`crate::Params::count_steps`] is set. A sample counts for every step that uses it.
    pub steps: Vec<(i64, u64)>,
}

/// The result of a query, with its annotations and statistics.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    /// The result of the query.
    pub value: Value,
    /// The query's warnings and info messages.
    pub annotations: Annotations,
    /// The cost of the query.
    pub stats: Stats,
}

fn point(row: &Row, step: usize) -> Option<Point> {
    if !is_absent(row.floats[step]) {
        return Some(Point::Float(row.floats[step]));
    }
    row.histogram(step).cloned().map(Point::Histogram)
}

/// Returns the answer of an instant query.
pub(crate) fn instant(data: Data, ordered: bool) -> Result<Value, Error> {
    Ok(match data {
        Data::Text(text) => Value::String(text),
        Data::Scalar(values) => Value::Scalar(values.first().copied().unwrap_or(f64::NAN)),
        Data::Rows(rows) => {
            let mut rows = named(rows)?;
            if !ordered {
                rows.sort_by(|a, b| a.labels.cmp(&b.labels));
            }
            let samples = rows.into_iter().filter_map(|row| {
                Some(Sample {
                    point: point(&row, 0)?,
                    labels: row.labels,
                })
            });
            Value::Vector(samples.collect())
        }
    })
}

/// Returns the answer of a range query.
pub(crate) fn range(data: Data, kind: Type, grid: &Grid) -> Result<Value, Error> {
    let rows = match data {
        Data::Rows(rows) => named(rows)?,
        Data::Scalar(floats) => {
            vec![Row {
                labels: Labels::empty(),
                drop_name: false,
                floats,
                histograms: None,
            }]
        }
        Data::Text(_) => {
            let kind = kind.json_name();
            let message = format!(
                "invalid expression type {kind:?} for range query, must be Scalar or instant Vector"
            );
            return Err(Error::Params(message));
        }
    };
    let series = rows.into_iter().map(|row| {
        let mut floats = Vec::with_capacity(
            row.floats
                .iter()
                .filter(|value| !is_absent(**value))
                .count(),
        );
        for (step, value) in row.floats.iter().enumerate().take(grid.len) {
            if !is_absent(*value) {
                floats.push((grid.time(step), *value));
            }
        }
        let steps = if row.histograms.is_some() {
            0..grid.len
        } else {
            0..0
        };
        let histograms = steps
            .filter_map(|step| Some((grid.time(step), row.histogram(step)?.clone())))
            .collect();
        SeriesPoints {
            floats,
            histograms,
            labels: row.labels,
        }
    });
    let mut series: Vec<SeriesPoints> = series
        .filter(|s| !s.floats.is_empty() || !s.histograms.is_empty())
        .collect();
    series.sort_by(|a, b| a.labels.cmp(&b.labels));
    Ok(Value::Matrix(series))
}

/// Returns the answer of a query that is only a range selector, such as `x[5m]`.
pub(crate) fn samples(series: Vec<RawSeries>) -> Value {
    let mut series: Vec<SeriesPoints> = series
        .into_iter()
        .map(|one| SeriesPoints {
            labels: one.labels,
            floats: one.times.into_iter().zip(one.values).collect(),
            histograms: one
                .histogram_times
                .into_iter()
                .zip(one.histograms)
                .collect(),
        })
        .collect();
    series.sort_by(|a, b| a.labels.cmp(&b.labels));
    Value::Matrix(series)
}

/// Drops the metric names that are marked for removal. This happens last, so that outer functions
/// and groupings still see them.
fn named(mut rows: Vec<Row>) -> Result<Vec<Row>, Error> {
    for row in &mut rows {
        if row.drop_name {
            row.labels = row.labels.without_metadata();
        }
    }
    merge_same(rows).ok_or_else(super::binary::same_labels)
}
