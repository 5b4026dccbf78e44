//! Expressions over the fields of one span.

use bonghwa_timeseries::{BinaryOp, float_op};
use regex::Regex;

use crate::{Field, Value};

/// Returns the value of a field of one span, by the field's position in [`crate::Query::fields`].
pub type Values<'f, 'a> = &'f dyn Fn(usize) -> Value<'a>;

/// An expression.
#[derive(Clone, Debug)]
pub enum Expr {
    /// A literal.
    Constant(Value<'static>),
    /// A field, by its position in [`crate::Query::fields`].
    Field(usize),
    /// The negation of a boolean.
    Not(Box<Expr>),
    /// Tests whether a value is missing.
    IsNil(Box<Expr>),
    /// Tests a text against a regular expression. The flag is true for `=~` and false for `!~`.
    Matches(Box<Expr>, Regex, bool),
    /// A logical operator, a comparison or arithmetic.
    Binary(Box<Expr>, BinaryOp, Box<Expr>),
}

impl Expr {
    /// The filter that every span passes.
    pub const TRUE: Expr = Expr::Constant(Value::Bool(true));

    /// Returns whether a span passes this filter.
    pub fn holds<'a>(&'a self, span: Values<'_, 'a>) -> bool {
        matches!(self.evaluate(span).first(), Value::Bool(true))
    }

    /// Returns whether this filter is the literal `true`.
    pub fn is_true(&self) -> bool {
        matches!(self, Expr::Constant(Value::Bool(true)))
    }

    /// Splits a filter at each `&&`. A span passes the filter if it passes all the parts.
    pub fn conditions(&self) -> Vec<&Expr> {
        match self {
            Expr::Binary(left, BinaryOp::And, right) => {
                [left.conditions(), right.conditions()].concat()
            }
            _ if self.is_true() => Vec::new(),
            _ => vec![self],
        }
    }

    /// Returns the field, the operator and the literal, if this expression compares a field with a
    /// literal.
    pub fn comparison(&self) -> Option<(usize, BinaryOp, &Value<'static>)> {
        let Expr::Binary(left, op, right) = self else {
            return None;
        };
        let (Expr::Field(field), Expr::Constant(value)) = (&**left, &**right) else {
            return None;
        };
        op.is_comparison().then_some((*field, *op, value))
    }

    /// Returns whether the expression reads any field for which `test` returns true.
    pub fn reads(&self, test: &dyn Fn(usize) -> bool) -> bool {
        match self {
            Expr::Constant(_) => false,
            Expr::Field(field) => test(*field),
            Expr::Not(inner) | Expr::IsNil(inner) | Expr::Matches(inner, ..) => inner.reads(test),
            Expr::Binary(left, _, right) => left.reads(test) || right.reads(test),
        }
    }

    /// Returns the value of the expression for one span.
    pub fn evaluate<'a>(&'a self, span: Values<'_, 'a>) -> Value<'a> {
        Value::Bool(match self {
            Expr::Constant(value) => return value.borrowed(),
            Expr::Field(field) => return span(*field),
            Expr::Not(inner) => matches!(inner.evaluate(span).first(), Value::Bool(false)),
            Expr::IsNil(inner) => matches!(inner.evaluate(span), Value::Nil),
            Expr::Matches(inner, regex, must) => inner.evaluate(span).passes(
                !must,
                &|value| matches!(value, Value::Text(text) if regex.is_match(text) == *must),
            ),
            Expr::Binary(left, BinaryOp::And, right) => left.holds(span) && right.holds(span),
            Expr::Binary(left, BinaryOp::Or, right) => left.holds(span) || right.holds(span),
            Expr::Binary(left, op, right) if op.is_comparison() => {
                let (left, right, is_negative) = (
                    left.evaluate(span),
                    right.evaluate(span),
                    *op == BinaryOp::NotEqual,
                );
                let holds =
                    |order: std::cmp::Ordering| float_op(*op, f64::from(order as i8), 0.0) == 1.0;
                left.passes(is_negative, &|a| {
                    right.passes(is_negative, &|b| a.order(b).is_some_and(holds))
                })
            }
            Expr::Binary(left, op, right) => {
                return left.evaluate(span).calculate(*op, &right.evaluate(span));
            }
        })
    }

    /// Joins two filters with `And` or `Or`. Simplifies the result if either filter is the literal
    /// `true`.
    pub(crate) fn join(self, op: BinaryOp, other: Expr) -> Expr {
        match (op, self.is_true(), other.is_true()) {
            (BinaryOp::And, true, _) | (BinaryOp::Or, _, true) => other,
            (BinaryOp::And, _, true) | (BinaryOp::Or, true, _) => self,
            _ => Expr::Binary(self.into(), op, other.into()),
        }
    }

    /// Returns this filter without the conditions that need the whole trace. The result may accept
    /// more spans.
    pub(crate) fn without_trace(&self, fields: &[Field]) -> Expr {
        match self {
            _ if !self.reads(&|field| fields[field].needs_trace()) => self.clone(),
            Expr::Binary(left, op, right) if op.is_set() => left
                .without_trace(fields)
                .join(*op, right.without_trace(fields)),
            _ => Expr::TRUE,
        }
    }
}
