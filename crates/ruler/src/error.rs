//! Why the ruler's work failed.

use bonghwa_alerting::AlertingError;
use bonghwa_model::TenantError;
use bonghwa_query::QueryError;

/// A mistake in a rule, or a failure while the ruler reads telemetry or stores its state.
#[derive(Debug, thiserror::Error)]
pub enum RulerError {
    /// The engine did not answer a query.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// A query on the series of a unit test failed.
    #[error(transparent)]
    Evaluation(#[from] bonghwa_timeseries::Error),
    /// A query would read too many tenants.
    #[error(transparent)]
    Tenants(#[from] TenantError),
    /// The receivers, a matcher or a silence has a mistake.
    #[error(transparent)]
    Alerting(#[from] AlertingError),
    /// A template is invalid, or has failed.
    #[error(transparent)]
    Template(#[from] bonghwa_gotemplate::Error),
    /// A result has a column that cannot be written as text.
    #[error(transparent)]
    Column(#[from] arrow_schema::ArrowError),
    /// A built-in query and the code that reads its rows disagree.
    #[error("the column `{column}` of a built-in query has no {expected}: report this as a bug")]
    Cell {
        /// The column's name.
        column: String,
        /// What the code asked for.
        expected: &'static str,
    },
    /// A parser has refused YAML, JSON or an expression.
    #[error("{0}")]
    Syntax(String),
    /// A file cannot be read.
    #[error("{0}")]
    File(String),
    /// A rule, a test or an alert can be parsed, but not used.
    #[error("{problem}: {remedy}")]
    Invalid {
        /// What is wrong.
        problem: String,
        /// What its author should do.
        remedy: String,
    },
    /// A tenant has used up its room in meta.
    #[error("the tenant's {what} would take more than {} MiB: remove some", .bytes >> 20)]
    NoRoom {
        /// The kind of records.
        what: &'static str,
        /// The tenant's limit for them.
        bytes: usize,
    },
    /// Meta cannot be reached, or has refused a command.
    #[error("{0}")]
    Meta(String),
    /// The distributor has refused the series of a rule or a probe.
    #[error("{0}")]
    Series(String),
    /// An external system did not accept a request.
    #[error("{0}")]
    Call(String),
    /// The work was given up.
    #[error("the process stops")]
    Stopping,
    /// Another error, with the key, rule or file that has it.
    #[error("{place}: {error}")]
    Within {
        /// The key, rule or file.
        place: String,
        /// The error.
        error: Box<RulerError>,
    },
}

pub(crate) type Result<T, E = RulerError> = std::result::Result<T, E>;

impl RulerError {
    pub(crate) fn syntax(error: impl ToString) -> Self {
        RulerError::Syntax(error.to_string())
    }

    pub(crate) fn invalid(problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        RulerError::Invalid {
            problem: problem.into(),
            remedy: remedy.into(),
        }
    }

    pub(crate) fn within(self, place: impl Into<String>) -> Self {
        RulerError::Within {
            place: place.into(),
            error: Box::new(self),
        }
    }
}
