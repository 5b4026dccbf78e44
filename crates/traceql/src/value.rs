//! The values of fields and expressions.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;

use bonghwa_model::spans::{SPAN_KINDS, STATUS_CODES};
use bonghwa_timeseries::{BinaryOp, float_op};

/// The type of an expression, as far as the parser can know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Type {
    /// An unknown type. The parser uses it for attributes, whose type can differ from span to span.
    Any,
    Nil,
    Boolean,
    /// An integer, a float or a duration.
    Number,
    String,
    Status,
    Kind,
}

/// The value of a field or expression. A text value may be borrowed from a column of the stored
/// data.
#[derive(Clone, Debug, Default, PartialEq)]
#[allow(missing_docs)]
pub enum Value<'a> {
    #[default]
    Nil,
    Bool(bool),
    Int(i64),
    Float(f64),
    /// A duration in nanoseconds.
    Duration(i64),
    Text(Cow<'a, str>),
    /// A span status or a span kind, such as `error` or `server`.
    Keyword(&'static str),
    Array(Vec<Value<'a>>),
    /// The values of one field in all events or links of a span. A comparison holds if it holds for
    /// any of them.
    Each(Vec<Value<'a>>),
}

impl Value<'_> {
    /// Returns the status or kind that a word names.
    pub fn keyword(word: &str) -> Option<Self> {
        STATUS_CODES
            .iter()
            .chain(&SPAN_KINDS)
            .find(|known| **known == word)
            .map(|word| Value::Keyword(word))
    }

    /// Converts a stored attribute value. TraceQL has no maps, so a map becomes nil.
    pub fn from_json(json: &serde_json::Value) -> Self {
        use serde_json::Value as Json;
        match json {
            Json::Null | Json::Object(_) => Value::Nil,
            Json::Bool(value) => Value::Bool(*value),
            Json::Number(number) => number
                .as_i64()
                .map(Value::Int)
                .or(number.as_f64().map(Value::Float))
                .unwrap_or_default(),
            Json::String(text) => Value::Text(text.clone().into()),
            Json::Array(items) => Value::Array(items.iter().map(Self::from_json).collect()),
        }
    }

    /// Returns a copy that owns its text.
    pub fn owned(&self) -> Value<'static> {
        self.copy(|text| text.to_owned().into())
    }

    /// Returns a copy that borrows its text.
    pub fn borrowed(&self) -> Value<'_> {
        self.copy(Cow::Borrowed)
    }

    fn copy<'s, 't>(&'s self, text: fn(&'s str) -> Cow<'t, str>) -> Value<'t> {
        match self {
            Value::Nil => Value::Nil,
            Value::Bool(value) => Value::Bool(*value),
            Value::Int(value) => Value::Int(*value),
            Value::Float(value) => Value::Float(*value),
            Value::Duration(nanos) => Value::Duration(*nanos),
            Value::Text(own) => Value::Text(text(own)),
            Value::Keyword(word) => Value::Keyword(word),
            Value::Array(items) => Value::Array(items.iter().map(|item| item.copy(text)).collect()),
            Value::Each(items) => Value::Each(items.iter().map(|item| item.copy(text)).collect()),
        }
    }

    /// Returns the first item of a [`Value::Each`], which holds the values of events or links. Any
    /// other value is returned unchanged.
    pub fn first(&self) -> &Self {
        if let Value::Each(items) = self {
            items.first().unwrap_or(self)
        } else {
            self
        }
    }

    /// Returns the name of the value's type in Tempo's API.
    pub fn type_name(&self) -> &'static str {
        match self.first() {
            Value::Bool(_) => "bool",
            Value::Int(_) => "int",
            Value::Float(_) => "float",
            Value::Duration(_) => "duration",
            Value::Keyword(_) => "keyword",
            _ => "string",
        }
    }

    /// Returns the approximate memory of the value, in bytes.
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Value::Text(text) => text.len(),
                Value::Array(items) | Value::Each(items) => items.iter().map(Self::bytes).sum(),
                _ => 0,
            }
    }

    /// Returns the value of an integer, or the nanoseconds of a duration.
    pub fn integer(&self) -> Option<i64> {
        if let Value::Int(value) | Value::Duration(value) = self.first() {
            Some(*value)
        } else {
            None
        }
    }

    pub(crate) fn number(&self) -> Option<f64> {
        if let Value::Float(value) = self.first() {
            Some(*value)
        } else {
            self.integer().map(|value| value as f64)
        }
    }

    /// Compares two values. Returns `None` if their types cannot be compared.
    pub(crate) fn order(&self, other: &Value<'_>) -> Option<Ordering> {
        match (self, other, self.integer().zip(other.integer())) {
            (.., Some((a, b))) => Some(a.cmp(&b)),
            (Value::Text(a), Value::Text(b), _) => Some(str::cmp(a, b)),
            (Value::Keyword(a), Value::Keyword(b), _) => Some(a.cmp(b)),
            (Value::Bool(a), Value::Bool(b), _) => Some(a.cmp(b)),
            _ => self.number()?.partial_cmp(&other.number()?),
        }
    }

    /// Applies `test` to a value. An array passes if any item passes. For a negative operator such
    /// as `!=`, all items must pass.
    pub(crate) fn passes(&self, is_negative: bool, test: &dyn Fn(&Value<'_>) -> bool) -> bool {
        match self {
            Value::Array(items) if is_negative => items.iter().all(test),
            Value::Array(items) => items.iter().any(test),
            Value::Each(items) => items.iter().any(|item| item.passes(is_negative, test)),
            single => test(single),
        }
    }

    /// Applies an arithmetic operator. Returns nil if an operand is not a number, or for an integer
    /// divided by zero.
    pub(crate) fn calculate(&self, op: BinaryOp, other: &Value<'_>) -> Value<'static> {
        let exact =
            self.integer()
                .zip(other.integer())
                .and_then(|(a, b)| match (op, self, other) {
                    (BinaryOp::Add, ..) => a.checked_add(b).map(Value::Int),
                    (BinaryOp::Sub, ..) => a.checked_sub(b).map(Value::Int),
                    (BinaryOp::Mul, ..) => a.checked_mul(b).map(Value::Int),
                    (BinaryOp::Mod, ..) => Some(a.checked_rem(b).map_or(Value::Nil, Value::Int)),
                    (BinaryOp::Div, Value::Int(_), Value::Int(_)) => {
                        Some(a.checked_div(b).map_or(Value::Nil, Value::Int))
                    }
                    _ => None,
                });
        let result = exact
            .or_else(|| Some(Value::Float(float_op(op, self.number()?, other.number()?))))
            .unwrap_or_default();
        let [left, right] =
            [self.first(), other.first()].map(|value| matches!(value, Value::Duration(_)));
        let is_duration = match op {
            BinaryOp::Add | BinaryOp::Sub | BinaryOp::Mod => left || right,
            BinaryOp::Mul => left != right,
            _ => op == BinaryOp::Div && left && !right,
        };
        let nanos = result.integer().or_else(|| {
            result
                .number()
                .filter(|nanos| nanos.is_finite())
                .map(|nanos| nanos.round() as i64)
        });
        nanos
            .filter(|_| is_duration)
            .map_or(result, Value::Duration)
    }
}

impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.first() {
            Value::Nil | Value::Each(_) => f.write_str("nil"),
            Value::Bool(value) => value.fmt(f),
            Value::Int(value) => value.fmt(f),
            Value::Float(value) => value.fmt(f),
            Value::Duration(nanos) => {
                write!(
                    f,
                    "{}{:?}",
                    if *nanos < 0 { "-" } else { "" },
                    std::time::Duration::from_nanos(nanos.unsigned_abs())
                )
            }
            Value::Text(text) => f.write_str(text),
            Value::Keyword(word) => f.write_str(word),
            Value::Array(items) => write!(
                f,
                "[{}]",
                Vec::from_iter(items.iter().map(Value::to_string)).join(", ")
            ),
        }
    }
}
