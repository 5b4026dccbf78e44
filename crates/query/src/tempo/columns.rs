//! Maps the fields of TraceQL to stored columns, and reads their values.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, TimestampNanosecondType};
use arrow_array::{Array, ArrayRef, RecordBatch};
use bonghwa_block::{AttributeScope, Column, Comparison, Op, Predicate, Scalar, ValueType};
use bonghwa_logql::json;
use bonghwa_model::Kind;
use bonghwa_timeseries::BinaryOp;
use bonghwa_traceql::{Expr, Field, Intrinsic, Scope, Value};
use serde_json::Value as Json;

use crate::storage::view::AttributeKinds;

/// The columns to read for some fields. The first two are always the start time and the trace id.
pub(super) struct Columns {
    pub stored: Vec<Column>,
    sources: Vec<Source>,
}

/// Says how to read one field. The numbers are positions in [`Columns::stored`].
enum Source {
    Nil,
    /// A column of one type, in which null means that the attribute is missing.
    Attribute(usize),
    /// A text column in which null means the empty text.
    Text(usize),
    Keyword(usize),
    Duration(usize),
    /// An attribute in the first of these JSON objects that has it. Arrays and mixed types are read this way.
    Member(Vec<usize>, String),
    /// A field of each event or link in a JSON array.
    Each(usize, Field),
}

impl Columns {
    /// Plans the fields that `is_read` accepts. The others are nil.
    pub fn new(fields: &[Field], is_read: impl Fn(usize) -> bool, kinds: &AttributeKinds) -> Self {
        let mut columns = Columns { stored: ["start_time", "trace_id"].map(Column::Base).into(), sources: Vec::new() };
        for (at, field) in fields.iter().enumerate() {
            let source = if is_read(at) { columns.source(field, kinds) } else { Source::Nil };
            columns.sources.push(source);
        }
        columns
    }

    fn add(&mut self, column: Column) -> usize {
        self.stored.iter().position(|known| *known == column).unwrap_or_else(|| {
            self.stored.push(column);
            self.stored.len() - 1
        })
    }

    fn source(&mut self, field: &Field, kinds: &AttributeKinds) -> Source {
        use Field::{Attribute, Attributes, Intrinsic as Own};
        let mut base = |name| self.add(Column::Base(name));
        match field {
            Own(Intrinsic::Name) => Source::Text(base("name")),
            Own(Intrinsic::Status) => Source::Keyword(base("status_code")),
            Own(Intrinsic::StatusMessage) => Source::Text(base("status_message")),
            Own(Intrinsic::Kind) => Source::Keyword(base("kind")),
            Own(Intrinsic::Duration) => Source::Duration(base("duration_ns")),
            Own(Intrinsic::SpanId) => Source::Text(base("span_id")),
            Own(Intrinsic::ParentId) => Source::Text(base("parent_span_id")),
            Own(Intrinsic::TraceId) => Source::Text(base("trace_id")),
            Own(Intrinsic::ScopeName) => Source::Text(base("scope_name")),
            Own(Intrinsic::ScopeVersion) => Source::Text(base("scope_version")),
            Own(Intrinsic::EventName | Intrinsic::EventTime)
            | Attribute(Scope::Event, _)
            | Attributes(Scope::Event) => Source::Each(base("events"), field.clone()),
            Own(Intrinsic::LinkSpanId | Intrinsic::LinkTraceId)
            | Attribute(Scope::Link, _)
            | Attributes(Scope::Link) => Source::Each(base("links"), field.clone()),
            // These fields follow from the whole trace.
            Own(_) | Field::Parent(_) => Source::Nil,
            Attributes(scope) => Source::Text(base(objects(*scope)[0])),
            Attribute(Scope::Resource, key) if key == "service.name" => Source::Text(base("service_name")),
            Attribute(scope, key) => self.attribute(*scope, key, kinds),
        }
    }

    fn attribute(&mut self, owner: Scope, key: &str, kinds: &AttributeKinds) -> Source {
        let scope = match owner {
            Scope::Span => AttributeScope::Record,
            Scope::Resource => AttributeScope::Resource,
            _ => AttributeScope::Any,
        };
        let is_plain = |kinds| [Kind::Str, Kind::Int, Kind::Double, Kind::Bool].map(Kind::bit).contains(&kinds);
        match (owner != Scope::Instrumentation).then(|| kinds.of(scope, key)) {
            Some(None) => Source::Nil,
            Some(Some(kinds)) if is_plain(kinds) => Source::Attribute(self.add(Column::Attribute {
                scope,
                key: key.into(),
                value_type: bonghwa_block::value_type(kinds),
            })),
            _ => Source::Member(objects(owner).iter().map(|name| self.add(Column::Base(name))).collect(), key.into()),
        }
    }

    /// Adds the conditions of a filter that blocks and tails can test.
    pub fn push_down(&self, filter: &Expr, predicate: &mut Predicate) {
        for (field, op, value) in filter.comparisons() {
            let column = match self.sources[field] {
                Source::Attribute(at) | Source::Text(at) | Source::Keyword(at) | Source::Duration(at) => {
                    &self.stored[at]
                }
                Source::Nil => return predicate.services = Some(Vec::new()),
                Source::Member(..) | Source::Each(..) => continue,
            };
            let op = match op {
                BinaryOp::Equal => Op::Eq,
                BinaryOp::Greater | BinaryOp::GreaterEqual => Op::Ge,
                BinaryOp::Less | BinaryOp::LessEqual => Op::Le,
                _ => continue,
            };
            let is_text = op == Op::Eq && matches!(value, Value::Text(_) | Value::Keyword(_));
            let mut compare = |value| predicate.comparisons.push(Comparison { column: column.clone(), op, value });
            match (column, value.integer(), Some(value.to_string()).filter(|text| is_text && !text.is_empty())) {
                (
                    Column::Base("duration_ns") | Column::Attribute { value_type: ValueType::Int64, .. },
                    Some(number),
                    _,
                ) => {
                    compare(Scalar::Int64(number));
                }
                (Column::Base("service_name"), _, Some(service)) => predicate.services = Some(vec![service]),
                (Column::Base("trace_id"), _, Some(id)) => predicate.trace_ids = Some(vec![id_of(&id).to_be_bytes()]),
                (Column::Base(_) | Column::Attribute { value_type: ValueType::String, .. }, _, Some(text)) => {
                    compare(Scalar::String(text));
                }
                _ => {}
            }
        }
    }
}

/// Returns the JSON columns that hold the attributes of a scope.
fn objects(scope: Scope) -> &'static [&'static str] {
    match scope {
        Scope::Unscoped => &["attributes", "resource"],
        Scope::Resource => &["resource"],
        Scope::Instrumentation => &["scope_attributes"],
        _ => &["attributes"],
    }
}

/// Reads a hexadecimal id. An empty or invalid id is 0.
pub(super) fn id_of(hex: &str) -> u128 {
    u128::from_str_radix(hex, 16).unwrap_or(0)
}

/// A batch of spans with the columns of a plan.
pub(super) struct Spans<'a> {
    sources: &'a [Source],
    arrays: &'a [ArrayRef],
    /// The start of each span, in Unix nanoseconds.
    pub times: &'a [i64],
}

impl<'a> Spans<'a> {
    pub fn new(columns: &'a Columns, batch: &'a RecordBatch) -> Self {
        let times =
            batch.column(0).as_primitive_opt::<TimestampNanosecondType>().map_or(&[][..], |times| times.values());
        Spans { sources: &columns.sources, arrays: batch.columns(), times }
    }

    pub fn trace_id(&self, row: usize) -> u128 {
        id_of(self.text(1, row))
    }

    /// Returns the value of a field, by the field's position in the query.
    pub fn value(&self, field: usize, row: usize) -> Value<'a> {
        match &self.sources[field] {
            Source::Nil => None,
            Source::Attribute(at) => self.typed(*at, row),
            Source::Text(at) => Some(Value::Text(self.text(*at, row).into())),
            Source::Keyword(at) => Value::keyword(self.text(*at, row)),
            Source::Duration(at) => self.typed(*at, row).and_then(|nanos| nanos.integer()).map(Value::Duration),
            Source::Member(objects, key) => objects.iter().find_map(|at| member(self.text(*at, row), key)),
            Source::Each(at, field) => {
                let items: Vec<Json> = serde_json::from_str(self.text(*at, row)).unwrap_or_default();
                let values =
                    items.iter().map(|item| of_item(item, field, self.times[row])).filter(|v| *v != Value::Nil);
                Some(Vec::from_iter(values)).filter(|values| !values.is_empty()).map(Value::Each)
            }
        }
        .unwrap_or_default()
    }

    fn text(&self, at: usize, row: usize) -> &'a str {
        self.arrays[at].as_string_opt::<i32>().filter(|texts| texts.is_valid(row)).map_or("", |texts| texts.value(row))
    }

    fn typed(&self, at: usize, row: usize) -> Option<Value<'a>> {
        let array = Some(&self.arrays[at]).filter(|array| array.is_valid(row))?;
        let text = array.as_string_opt::<i32>().map(|texts| Value::Text(texts.value(row).into()));
        text.or_else(|| Some(Value::Int(array.as_primitive_opt::<Int64Type>()?.value(row))))
            .or_else(|| Some(Value::Float(array.as_primitive_opt::<Float64Type>()?.value(row))))
            .or_else(|| Some(Value::Bool(array.as_boolean_opt()?.value(row))))
    }
}

fn member(object: &str, wanted: &str) -> Option<Value<'static>> {
    let mut found = None;
    json::members(object, &mut |key, raw| found = found.or((key == wanted).then_some(raw))).ok()?;
    Some(Value::from_json(&serde_json::from_str(found?).ok()?))
}

/// Returns a field of an event or a link. `start` is the start of its span.
fn of_item(item: &Json, field: &Field, start: i64) -> Value<'static> {
    match field {
        Field::Attribute(_, key) => Value::from_json(&item["attributes"][key]),
        Field::Intrinsic(Intrinsic::EventName) => Value::from_json(&item["name"]),
        Field::Intrinsic(Intrinsic::LinkSpanId) => Value::from_json(&item["span_id"]),
        Field::Intrinsic(Intrinsic::LinkTraceId) => Value::from_json(&item["trace_id"]),
        Field::Intrinsic(_) => {
            item["time_unix_nano"].as_i64().map_or(Value::Nil, |t| Value::Duration(t.saturating_sub(start)))
        }
        _ => Value::Text(item["attributes"].to_string().into()),
    }
}
