//! Reads the fields of spans from loaded columns, and tests conditions on many spans at once.

use arrow::buffer::NullBuffer;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, TimestampNanosecondType};
use arrow_array::{
    Array, ArrayRef, BooleanArray, FixedSizeBinaryArray, Float64Array, Int64Array, StringArray,
};
use bonghwa_logql::json;
use bonghwa_streams::{Classes, Table};
use bonghwa_timeseries::{BinaryOp, float_op};
use bonghwa_traceql::{Expr, Field, Intrinsic, Value};
use serde_json::Value as Json;

use super::columns::{Columns, Source, TIME, TRACE_ID, id_of};
use crate::QueryError;
use crate::admission::lifetime::Lifetime;

/// Some spans, with the columns that were loaded so far. Fields are named by their position in the
/// query.
pub(super) struct Spans<'a> {
    columns: &'a Columns,
    table: &'a Table,
    /// One entry for each of [`Columns::stored`].
    data: Vec<(Data<'a>, Option<&'a NullBuffer>)>,
    /// The start of each span, in Unix nanoseconds. It is empty until that column is loaded.
    pub times: &'a [i64],
}

#[derive(Clone, Copy)]
enum Data<'a> {
    Missing,
    Texts(&'a StringArray),
    Dictionary(&'a [i32], &'a StringArray),
    /// Blocks give ids as bytes. Tails give them as texts.
    Ids(&'a FixedSizeBinaryArray),
    Ints(&'a [i64]),
    Floats(&'a Float64Array),
    Bools(&'a BooleanArray),
}

impl<'a> Data<'a> {
    fn of(array: &'a ArrayRef) -> Option<Self> {
        let dictionary = array.as_dictionary_opt::<Int32Type>();
        dictionary
            .and_then(|all| {
                Some(Data::Dictionary(
                    all.keys().values(),
                    all.values().as_string_opt()?,
                ))
            })
            .or(array.as_string_opt().map(Data::Texts))
            .or(array.as_fixed_size_binary_opt().map(Data::Ids))
            .or(array
                .as_primitive_opt()
                .map(|ints: &Int64Array| Data::Ints(ints.values())))
            .or(array
                .as_primitive_opt::<TimestampNanosecondType>()
                .map(|times| Data::Ints(times.values())))
            .or(array.as_primitive_opt().map(Data::Floats))
            .or(array.as_boolean_opt().map(Data::Bools))
    }
}

impl<'a> Spans<'a> {
    pub fn new(columns: &'a Columns, table: &'a Table) -> Self {
        let arrays = columns.stored.iter().map(|column| table.get(column));
        let data = Vec::from_iter(arrays.map(|array| {
            (
                array.and_then(Data::of).unwrap_or(Data::Missing),
                array.and_then(|a| a.nulls()),
            )
        }));
        let times = if let Data::Ints(times) = data[TIME].0 {
            times
        } else {
            &[]
        };
        Spans {
            columns,
            table,
            data,
            times,
        }
    }

    pub fn rows(&self) -> std::ops::Range<usize> {
        0..self.table.rows()
    }

    #[inline]
    pub fn trace_id(&self, row: usize) -> u128 {
        self.id_in(TRACE_ID, row)
    }

    /// Returns a field that holds a span id, or 0 if it is empty.
    pub fn span_id(&self, field: usize, row: usize) -> u64 {
        if let Source::Text(at) = self.columns.sources[field] {
            self.id_in(at, row) as u64
        } else {
            0
        }
    }

    /// Returns the nanoseconds of all spans, if the expression is just their duration.
    pub fn durations(&self, expr: &Expr) -> Option<&'a [i64]> {
        let Expr::Field(field) = expr else {
            return None;
        };
        let Source::Duration(at) = self.columns.sources[*field] else {
            return None;
        };
        if let Data::Ints(nanos) = self.data[at].0 {
            Some(nanos)
        } else {
            None
        }
    }

    /// Returns a field of a span. A span that ends before it starts has the duration 0.
    pub fn value(&self, field: usize, row: usize) -> Value<'a> {
        match &self.columns.sources[field] {
            Source::Nil => None,
            Source::Attribute(at) => self.typed(*at, row),
            Source::Text(at) => self.typed(*at, row).or(Some(Value::Text("".into()))),
            Source::Keyword(at) => Value::keyword(self.text(*at, row)),
            Source::Duration(at) => self
                .typed(*at, row)
                .and_then(|nanos| nanos.integer())
                .map(|nanos| Value::Duration(nanos.max(0))),
            Source::Member(objects, key) => objects
                .iter()
                .find_map(|at| member(self.text(*at, row), key)),
            Source::Each(at, field) => {
                let mut items: Vec<Json> =
                    serde_json::from_str(self.text(*at, row)).unwrap_or_default();
                let start = self.times.get(row).copied().unwrap_or(0);
                items.sort_by_cached_key(|item| {
                    let own = |other: usize| match &self.columns.sources[other] {
                        Source::Each(column, field) if column == at => of_item(item, field, start),
                        _ => Value::Nil,
                    };
                    self.columns
                        .preferred
                        .conditions()
                        .iter()
                        .filter(|condition| !condition.holds(&|field| own(field)))
                        .count()
                });
                let values = items
                    .iter()
                    .map(|item| of_item(item, field, start))
                    .filter(|value| *value != Value::Nil);
                Some(Vec::from_iter(values))
                    .filter(|values| !values.is_empty())
                    .map(Value::Each)
            }
        }
        .unwrap_or_default()
    }

    /// Groups the spans that have equal values in the fields that `is_read` accepts.
    pub fn classes(&self, is_read: impl Fn(usize) -> bool) -> Classes {
        let (coded, plain): (Vec<_>, Vec<_>) = self
            .columns
            .of(is_read)
            .into_iter()
            .partition(|at| matches!(self.data[*at].0, Data::Dictionary(..)));
        let mut classes = self.table.classes(&Vec::from_iter(
            coded.into_iter().map(|at| self.columns.stored[at].clone()),
        ));
        for at in plain {
            classes.split_by(|row| match self.data(at, row) {
                Data::Missing => None,
                Data::Texts(_) | Data::Dictionary(..) => Some((0, self.text(at, row).as_bytes())),
                Data::Ids(ids) => Some((0, ids.value(row))),
                Data::Ints(ints) => Some((ints[row] as u64, &[][..])),
                Data::Floats(floats) => Some((floats.value(row).to_bits(), &[][..])),
                Data::Bools(bools) => Some((bools.value(row).into(), &[][..])),
            });
        }
        classes
    }

    /// Returns whether each span meets a condition. It is evaluated once for spans with equal
    /// values.
    pub fn meet(&self, condition: &Expr, lifetime: &Lifetime) -> Result<Vec<bool>, QueryError> {
        if let Some(kept) = self.compare(condition) {
            return Ok(kept);
        }
        let (classes, mut results) = (
            self.classes(|field| condition.reads(&|own| own == field)),
            Vec::new(),
        );
        for rows in classes.first_rows.chunks(256) {
            lifetime.check()?;
            results.extend(
                rows.iter()
                    .map(|row| condition.holds(&|field| self.value(field, *row))),
            );
        }
        Ok(classes
            .of_row
            .iter()
            .map(|class| results[*class as usize])
            .collect())
    }

    /// Compares a column with a literal directly, which is faster if it has many distinct values.
    /// Returns `None` for other conditions.
    fn compare(&self, condition: &Expr) -> Option<Vec<bool>> {
        let (field, op, value) = condition.comparison()?;
        let (Source::Attribute(at) | Source::Text(at) | Source::Duration(at)) =
            self.columns.sources[field]
        else {
            return None;
        };
        let is_null = |row| matches!(self.data(at, row), Data::Missing);
        Some(match (self.data[at].0, value, op) {
            (Data::Ints(ints), Value::Int(bound) | Value::Duration(bound), _) if *bound > 0 => {
                let by_order = [-1.0, 0.0, 1.0].map(|order| float_op(op, order, 0.0) == 1.0);
                self.rows()
                    .map(|row| {
                        by_order[(ints[row].cmp(bound) as isize + 1) as usize] & !is_null(row)
                    })
                    .collect()
            }
            (Data::Texts(_), Value::Text(text), BinaryOp::Equal) if !text.is_empty() => {
                self.rows().map(|row| self.text(at, row) == text).collect()
            }
            (Data::Ids(_), Value::Text(text), BinaryOp::Equal) if text.is_empty() => {
                self.data[at].1.map_or_else(
                    || vec![false; self.table.rows()],
                    |nulls| nulls.iter().map(|has| !has).collect(),
                )
            }
            _ => return None,
        })
    }

    /// Returns a column's data, or `Missing` if the row is null.
    #[inline]
    fn data(&self, at: usize, row: usize) -> Data<'a> {
        let (data, nulls) = self.data[at];
        if nulls.is_some_and(|nulls| nulls.is_null(row)) {
            Data::Missing
        } else {
            data
        }
    }

    #[inline]
    fn text(&self, at: usize, row: usize) -> &'a str {
        match self.data(at, row) {
            Data::Texts(texts) => texts.value(row),
            Data::Dictionary(keys, texts) => texts.value(keys[row] as usize),
            _ => "",
        }
    }

    #[inline]
    fn id_in(&self, at: usize, row: usize) -> u128 {
        let Data::Ids(ids) = self.data(at, row) else {
            return id_of(self.text(at, row));
        };
        ids.value(row).as_chunks().0.iter().fold(0, |id, half| {
            id << 64 | u128::from(u64::from_be_bytes(*half))
        })
    }

    fn typed(&self, at: usize, row: usize) -> Option<Value<'a>> {
        Some(match self.data(at, row) {
            Data::Missing => return None,
            Data::Texts(_) | Data::Dictionary(..) => Value::Text(self.text(at, row).into()),
            Data::Ids(ids) => Value::Text(
                format!("{:01$x}", self.id_in(at, row), 2 * ids.value(row).len()).into(),
            ),
            Data::Ints(ints) => Value::Int(ints[row]),
            Data::Floats(floats) => Value::Float(floats.value(row)),
            Data::Bools(bools) => Value::Bool(bools.value(row)),
        })
    }
}

fn member(object: &str, wanted: &str) -> Option<Value<'static>> {
    let mut found = None;
    json::members(object, &mut |key, raw| {
        found = found.or((key == wanted).then_some(raw))
    })
    .ok()?;
    Some(Value::from_json(&serde_json::from_str(found?).ok()?))
}

/// Returns a field of an event or a link. `start` is the start of its span.
fn of_item(item: &Json, field: &Field, start: i64) -> Value<'static> {
    match field {
        Field::Attribute(_, key) => Value::from_json(&item["attributes"][key]),
        Field::Intrinsic(Intrinsic::EventName) => Value::from_json(&item["name"]),
        Field::Intrinsic(Intrinsic::LinkSpanId) => Value::from_json(&item["span_id"]),
        Field::Intrinsic(Intrinsic::LinkTraceId) => Value::from_json(&item["trace_id"]),
        Field::Intrinsic(_) => item["time_unix_nano"]
            .as_i64()
            .map_or(Value::Nil, |t| Value::Duration(t.saturating_sub(start))),
        _ => Value::Text(item["attributes"].to_string().into()),
    }
}
