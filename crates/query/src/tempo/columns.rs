//! Maps the fields of TraceQL to stored columns.

use bonghwa_block::{AttributeScope, Column, Comparison, Op, Predicate, Scalar, ValueType};
use bonghwa_model::Kind;
use bonghwa_timeseries::BinaryOp;
use bonghwa_traceql::{Expr, Field, Intrinsic, Scope, Value};

use crate::storage::view::AttributeKinds;

/// The position of the start time in [`Columns::stored`].
pub(super) const TIME: usize = 0;
/// The position of the trace id in [`Columns::stored`].
pub(super) const TRACE_ID: usize = 1;

/// The columns to read for some fields.
pub(super) struct Columns {
    pub stored: Vec<Column>,
    pub sources: Vec<Source>,
    /// Results show the event or link of a span that meets the most conditions of this filter.
    pub preferred: Expr,
}

/// Says how to read one field. The numbers are positions in [`Columns::stored`].
pub(super) enum Source {
    Nil,
    /// A column of one type, in which null means that the attribute is missing.
    Attribute(usize),
    /// A text column in which null means the empty text.
    Text(usize),
    Keyword(usize),
    Duration(usize),
    /// An attribute in the first of these JSON objects that has it. Arrays and mixed types are read
    /// this way.
    Member(Vec<usize>, String),
    /// A field of each event or link in a JSON array.
    Each(usize, Field),
}

impl Columns {
    /// Plans the fields that `is_read` accepts. The others are nil.
    pub fn new(fields: &[Field], is_read: impl Fn(usize) -> bool, kinds: &AttributeKinds) -> Self {
        let mut columns = Columns {
            stored: ["start_time", "trace_id"].map(Column::Base).into(),
            sources: Vec::new(),
            preferred: Expr::TRUE,
        };
        for (at, field) in fields.iter().enumerate() {
            let source = if is_read(at) {
                columns.source(field, kinds)
            } else {
                Source::Nil
            };
            columns.sources.push(source);
        }
        columns
    }

    /// Returns the positions of the columns of the fields that `is_read` accepts.
    pub fn of(&self, is_read: impl Fn(usize) -> bool) -> Vec<usize> {
        let columns = (0..self.sources.len())
            .filter(|field| is_read(*field))
            .flat_map(|field| match &self.sources[field] {
                Source::Nil => Vec::new(),
                Source::Each(at, Field::Intrinsic(Intrinsic::EventTime)) => vec![TIME, *at],
                Source::Member(objects, _) => objects.clone(),
                Source::Attribute(at)
                | Source::Text(at)
                | Source::Keyword(at)
                | Source::Duration(at)
                | Source::Each(at, _) => vec![*at],
            });
        columns.collect()
    }

    fn add(&mut self, column: Column) -> usize {
        self.stored
            .iter()
            .position(|known| *known == column)
            .unwrap_or_else(|| {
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
            Attribute(Scope::Resource, key) if key == "service.name" => {
                Source::Text(base("service_name"))
            }
            Attribute(scope, key) => self.attribute(*scope, key, kinds),
        }
    }

    fn attribute(&mut self, owner: Scope, key: &str, kinds: &AttributeKinds) -> Source {
        let scope = match owner {
            Scope::Span => AttributeScope::Record,
            Scope::Resource => AttributeScope::Resource,
            _ => AttributeScope::Any,
        };
        let is_plain = |kinds| {
            [Kind::Str, Kind::Int, Kind::Double, Kind::Bool]
                .map(Kind::bit)
                .contains(&kinds)
        };
        match (owner != Scope::Instrumentation).then(|| kinds.of(scope, key)) {
            Some(None) => Source::Nil,
            Some(Some(kinds)) if is_plain(kinds) => {
                Source::Attribute(self.add(Column::Attribute {
                    scope,
                    key: key.into(),
                    value_type: bonghwa_block::value_type(kinds),
                }))
            }
            _ => Source::Member(
                objects(owner)
                    .iter()
                    .map(|name| self.add(Column::Base(name)))
                    .collect(),
                key.into(),
            ),
        }
    }

    /// Adds the conditions of a filter that blocks and tails can test.
    pub fn push_down(&self, filter: &Expr, predicate: &mut Predicate) {
        for (field, op, value) in filter.conditions().into_iter().filter_map(Expr::comparison) {
            let column = match self.sources[field] {
                Source::Attribute(at)
                | Source::Text(at)
                | Source::Keyword(at)
                | Source::Duration(at) => &self.stored[at],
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
            let mut compare = |value| {
                predicate.comparisons.push(Comparison {
                    column: column.clone(),
                    op,
                    value,
                })
            };
            match (
                column,
                value.integer(),
                Some(value.to_string()).filter(|text| is_text && !text.is_empty()),
            ) {
                (
                    Column::Base("duration_ns")
                    | Column::Attribute {
                        value_type: ValueType::Int64,
                        ..
                    },
                    Some(number @ 1..),
                    _,
                ) => {
                    compare(Scalar::Int64(number));
                }
                (Column::Base("service_name"), _, Some(service)) => {
                    predicate.services = Some(vec![service])
                }
                (Column::Base("trace_id"), _, Some(id)) => {
                    predicate.trace_ids = Some(vec![id_of(&id).to_be_bytes()])
                }
                (
                    Column::Base(_)
                    | Column::Attribute {
                        value_type: ValueType::String,
                        ..
                    },
                    _,
                    Some(text),
                ) => {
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
