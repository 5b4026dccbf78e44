//! Query errors, grouped by how a caller should handle them.

use crate::Span;

/// A query that does not parse. Shown as Prometheus shows it: `1:8: parse error: ...`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}:{column}: parse error: {message}")]
pub struct ParseError {
    /// Describes what the parser found and what it expected.
    pub message: String,
    /// The location of the error in the query.
    pub span: Span,
    /// Line of the span's start, from 1.
    pub line: usize,
    /// Column of the span's start in bytes, from 1.
    pub column: usize,
}

impl ParseError {
    /// Creates an error about `span` of `query`.
    pub fn new(query: &str, span: Span, message: impl Into<String>) -> Self {
        let (line, column) = span.position(query);
        Self {
            message: message.into(),
            span,
            line,
            column,
        }
    }
}

/// The reason why a query failed.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Error {
    /// The text is not a query: HTTP 400, `bad_data`.
    #[error(transparent)]
    Parse(#[from] ParseError),
    /// The query's start, end or step is invalid: HTTP 400, `bad_data`.
    #[error("{0}")]
    Params(String),
    /// The query cannot be evaluated over these series: HTTP 422, `execution`.
    #[error("{0}")]
    Execution(String),
    /// The query exceeds a limit: HTTP 422, `execution`.
    #[error(
        "the query needs more {what} than the {limit} it may have, {reached} so far; narrow its selectors or its time range"
    )]
    Limit {
        /// The limited resource: `samples`, `series` or `points`.
        what: &'static str,
        /// The amount reached when the query was stopped.
        reached: u64,
        /// The allowed maximum.
        limit: u64,
    },
    /// The memory pool of all queries is full: HTTP 503. The value is its size in bytes.
    #[error(
        "the queries that run now hold the {0} bytes of memory that all may hold together: try again later"
    )]
    Crowded(u64),
    /// The caller canceled the query: HTTP 503, `canceled`.
    #[error("the query was canceled")]
    Canceled,
}

impl Error {
    /// Creates an [`Error::Execution`] with this message.
    pub fn execution(message: impl Into<String>) -> Self {
        Self::Execution(message.into())
    }
}
