//! Why the ruler's work failed.

use bonghwa_query::QueryError;

/// A failure while the ruler reads telemetry or stores its state. The ruler tries again later.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RulerError {
    #[error(transparent)]
    Query(#[from] QueryError),
    /// A built-in query and the code that reads its rows disagree.
    #[error("the column `{column}` of a built-in query has no {expected}: report this as a bug")]
    Cell {
        column: String,
        expected: &'static str,
    },
    /// Meta cannot be reached, or has refused a command.
    #[error("{0}")]
    Meta(String),
    /// A rule cannot be read or evaluated. The text is for the rule's author.
    #[error("{0}")]
    Rule(String),
    /// An external system did not accept a request.
    #[error("{0}")]
    Call(String),
    #[error("the process stops")]
    Stopping,
}

pub(crate) type Result<T, E = RulerError> = std::result::Result<T, E>;
