//! Parses PromQL text into a syntax tree, and prints the tree as text.
//!
//! `lexer` produces tokens. `parser` builds the `ast`, with `selector`, `duration` and `literal`.
//! `check` checks types. `print` writes a query on one line, `pretty` on several, and `json` as
//! Prometheus' `/api/v1/parse_query` does. `divide` decides whether its steps can be evaluated
//! separately.

mod ast;
mod check;
mod divide;
mod duration;
mod json;
mod lexer;
mod literal;
mod parser;
mod pretty;
mod print;
mod selector;

pub use ast::{
    AggregateOp, At, BinaryOp, Card, Duration, Expr, Grouping, Kind, Matching, Modifiers, Selector,
    Type, Widening,
};
pub use bonghwa_timeseries::{Function, Signature, Span, quote, quoted_label};
pub use parser::{MAX_DEPTH, MAX_OPERATORS, STACK_BYTES};

pub use literal::parse_duration;

use bonghwa_timeseries::{Matcher, ParseError};

/// A parsed and type-checked query.
#[derive(Clone, Debug)]
pub struct Query {
    text: String,
    expr: Expr,
}

impl Query {
    /// Parses and checks a query. Reports only the first error.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let mut expr = parser::parse(text)?;
        check::check(text, &mut expr)?;
        Ok(Self {
            text: text.to_owned(),
            expr,
        })
    }

    /// Returns the original text of the query.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the syntax tree of the query.
    pub fn expr(&self) -> &Expr {
        &self.expr
    }

    /// Returns the type of the result.
    pub fn value_type(&self) -> Type {
        self.expr.value_type()
    }

    /// Formats the query over several lines, as Prometheus' `/api/v1/format_query` does.
    pub fn format(&self) -> String {
        pretty::pretty(&self.expr)
    }

    /// Returns the tree as Prometheus' `/api/v1/parse_query` returns it.
    pub fn to_json(&self) -> serde_json::Value {
        json::to_json(&self.expr)
    }

    /// Returns every selector of the query, in the order of the text.
    pub fn selectors(&self) -> Vec<&Selector> {
        let mut found = vec![];
        self.expr.walk(&mut |expr| match &expr.kind {
            Kind::Selector(selector) | Kind::Range { selector, .. } => found.push(selector),
            _ => {}
        });
        found
    }
}

/// Parses a single selector, as in `match[]`: `up{job="a"}`.
pub fn parse_matchers(text: &str) -> Result<Vec<Matcher>, ParseError> {
    let expr = parser::parse(text)?;
    match expr.kind {
        Kind::Selector(selector) if selector.modifiers == Modifiers::default() => {
            Ok(selector.matchers)
        }
        _ => Err(ParseError::new(
            text,
            expr.span,
            "expected a metric selector such as up{job=\"a\"}",
        )),
    }
}
