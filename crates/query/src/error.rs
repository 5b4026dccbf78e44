//! Query errors, with their cause and a message for the user.

use std::time::Duration;

use bonghwa_block::BlockError;
use bonghwa_protocol::{RpcError, RpcErrorKind};
use datafusion::common::{DataFusionError, SchemaError};

use crate::admission::memory_pool::POOL_BYTES;
use crate::distributed;
use crate::sql::suggestions;

/// The reason why a query failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The query is wrong as it is written: names, types, syntax.
    #[error("{0}")]
    Invalid(String),
    /// The query names a column that no table in scope has.
    #[error("{}", suggestions::no_column(.name, .near))]
    NoColumn {
        /// The name of the unknown column.
        name: String,
        /// Similar names, as suggestions.
        near: Vec<String>,
    },
    /// The query is not read-only.
    #[error("{0}")]
    Refused(String),
    /// The query is well-formed, and failed on the data: a cast, a division by zero.
    #[error("{0}")]
    Execution(String),
    /// The query exceeds its memory limit.
    #[error("the query needs more than the {} MiB of memory that one query may use ({what}): narrow its time range, select fewer columns, aggregate before joining and sorting, or raise query.memory_bytes", .limit >> 20)]
    Memory {
        /// Bytes that a query may use.
        limit: usize,
        /// The operator whose memory request failed.
        what: String,
    },
    /// The query exceeds its limit of series, samples or points.
    #[error(
        "query processing would load too many {what} into memory in query execution: {reached} of them so far, and one query may have {limit}: narrow its selectors or its time range, or raise {key}"
    )]
    Limit {
        /// The resource whose limit was exceeded.
        what: &'static str,
        /// The amount reached when the query was stopped.
        reached: u64,
        /// The allowed maximum.
        limit: u64,
        /// The configuration key that sets the limit.
        key: &'static str,
    },
    /// The query took too long.
    #[error("the query was stopped after {} s, the time that one may take (query.timeout): narrow its time range or name a service", .0.as_secs_f64())]
    Timeout(Duration),
    /// The caller canceled the query.
    #[error("the query was canceled: nobody waits for its answer any more")]
    Canceled,
    /// Too many queries are running.
    #[error(
        "{0} queries are running, as many as may at once, and none ended in time: try again later"
    )]
    Busy(usize),
    /// The memory pool of all queries is full. The value is its size in bytes.
    #[error(
        "the queries that run now hold the {} MiB of memory that all may hold together: try again later, narrow the query's time range, or raise query.total_memory_bytes",
        .0 >> 20
    )]
    Crowded(u64),
    /// The process has used up its memory budget. The value is the budget in bytes.
    #[error(
        "the query was stopped, because this node is near its memory limit of {} MiB: try again later, narrow the query's time range, or give the node more memory (memory.limit)",
        .0 >> 20
    )]
    ShortOfMemory(u64),
    /// The tenant has too many waiting queries.
    #[error(
        "{waiting} queries of tenant {tenant} wait already, as many as may: try again later, or send fewer at once"
    )]
    Queue {
        /// The tenant that sent the query.
        tenant: String,
        /// The number of waiting queries of this tenant.
        waiting: usize,
    },
    /// Rows that the query needed were flushed to a block and removed from the log.
    #[error("rows were flushed and let go of while the query ran ({0}): run the query again")]
    Moved(String),
    /// A leader or the object store cannot be reached now.
    #[error("{0}")]
    Unavailable(String),
    /// An internal error in Bonghwa caused the failure.
    #[error("{0}")]
    Internal(String),
}

impl QueryError {
    /// Returns whether a later retry of the same query may succeed.
    pub fn retryable(&self) -> bool {
        matches!(
            self,
            QueryError::Moved(_)
                | QueryError::Unavailable(_)
                | QueryError::Busy(_)
                | QueryError::Crowded(_)
                | QueryError::ShortOfMemory(_)
                | QueryError::Queue { .. }
                | QueryError::Timeout(_)
        )
    }

    /// Converts an error from a result stream.
    pub fn of_stream(error: &DataFusionError) -> Self {
        Self::execution(error, 0)
    }

    /// Converts a DataFusion planning error. The query is usually at fault.
    pub(crate) fn planning(error: &DataFusionError, limit: usize) -> Self {
        match root(error) {
            DataFusionError::Execution(_) | DataFusionError::ArrowError(..) => {
                QueryError::Invalid(sentence(error))
            }
            _ => Self::execution(error, limit),
        }
    }

    /// Converts an error from a remote task, or from the connection to it.
    fn of_another_node(source: &(dyn std::error::Error + Send + Sync + 'static)) -> Self {
        let text = source.to_string();
        match (
            distributed::read_wire_error(&text),
            source.is::<tonic::Status>() || text.starts_with("code: '"),
        ) {
            (Some(told), _) => told,
            (None, true) => QueryError::Unavailable(format!(
                "another querier cannot be reached ({text}): try again"
            )),
            (None, false) => QueryError::Internal(text),
        }
    }

    /// Converts a DataFusion execution error.
    pub(crate) fn execution(error: &DataFusionError, limit: usize) -> Self {
        match root(error) {
            DataFusionError::External(source) => match source.downcast_ref::<QueryError>() {
                Some(own) => own.clone(),
                None => Self::of_another_node(source.as_ref()),
            },
            DataFusionError::ResourcesExhausted(what) => QueryError::Memory {
                limit,
                what: consumer(what),
            },
            // The plan that the task waits for was sent to a querier that went away.
            DataFusionError::Execution(what)
                if what.starts_with("Worker::execute_task timed-out") =>
            {
                QueryError::Unavailable(format!("another querier was not told what to do: {what}"))
            }
            DataFusionError::Execution(what) => QueryError::Execution(printable(what)),
            DataFusionError::ArrowError(source, _) => {
                QueryError::Execution(printable(&source.to_string()))
            }
            DataFusionError::ExecutionJoin(source) => {
                QueryError::Internal(format!("a part of the query stopped: {source}"))
            }
            DataFusionError::SchemaError(source, _) => schema_error(source),
            DataFusionError::SQL(source, _) => {
                QueryError::Invalid(format!("the query is no SQL: {source}"))
            }
            DataFusionError::Plan(what) => QueryError::Invalid(plan_error(what)),
            DataFusionError::NotImplemented(what) => {
                QueryError::Invalid(format!("not supported: {what}"))
            }
            DataFusionError::Configuration(what) => QueryError::Invalid(what.clone()),
            DataFusionError::Collection(errors) if !errors.is_empty() => {
                Self::execution(&errors[0], limit)
            }
            _ => QueryError::Internal(sentence(error)),
        }
    }
}

impl From<RpcError> for QueryError {
    fn from(error: RpcError) -> Self {
        match error.kind {
            RpcErrorKind::Internal | RpcErrorKind::Invalid => {
                QueryError::Internal(format!("reading a tail failed: {error}"))
            }
            RpcErrorKind::StaleWatermark => QueryError::Moved(error.message),
            _ => QueryError::Unavailable(format!(
                "a partition's leader cannot be reached ({error}): try again"
            )),
        }
    }
}

impl From<BlockError> for QueryError {
    fn from(error: BlockError) -> Self {
        if error.retryable() {
            QueryError::Unavailable(format!("{error}: try again"))
        } else {
            QueryError::Internal(error.to_string())
        }
    }
}

impl From<bonghwa_timeseries::Error> for QueryError {
    fn from(error: bonghwa_timeseries::Error) -> Self {
        use bonghwa_timeseries::Error;
        match error {
            Error::Parse(_) | Error::Params(_) => QueryError::Invalid(error.to_string()),
            Error::Execution(_) => QueryError::Execution(printable(&error.to_string())),
            Error::Limit {
                what,
                reached,
                limit,
            } => {
                let key = match what {
                    "samples" => "query.max_samples",
                    "series" => "query.max_series",
                    POOL_BYTES => "query.total_memory_bytes",
                    // The limit of points follows from the memory limit.
                    _ => "query.memory_bytes",
                };
                QueryError::Limit {
                    what,
                    reached,
                    limit,
                    key,
                }
            }
            Error::Crowded(limit) => QueryError::Crowded(limit),
            Error::Canceled => QueryError::Canceled,
        }
    }
}

impl From<QueryError> for DataFusionError {
    fn from(error: QueryError) -> Self {
        DataFusionError::External(Box::new(error))
    }
}

/// Escapes the control characters in a message that may quote stored text. They would otherwise
/// reach a terminal or a log.
pub fn printable(message: &str) -> String {
    let mut shown = String::with_capacity(message.len());
    for character in message.chars() {
        if character.is_control() {
            shown.extend(character.escape_debug());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Returns the innermost error, without context, diagnostic and sharing wrappers.
fn root(error: &DataFusionError) -> &DataFusionError {
    match error {
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => root(inner),
        DataFusionError::Shared(inner) => root(inner),
        DataFusionError::Collection(errors) if errors.len() == 1 => root(&errors[0]),
        DataFusionError::External(source) => match source.downcast_ref::<DataFusionError>() {
            Some(inner) => root(inner),
            None => error,
        },
        DataFusionError::ArrowError(source, _) => match source.as_ref() {
            arrow_schema::ArrowError::ExternalError(inner) => {
                match inner.downcast_ref::<DataFusionError>() {
                    Some(inner) => root(inner),
                    None => error,
                }
            }
            _ => error,
        },
        _ => error,
    }
}

fn sentence(error: &DataFusionError) -> String {
    first_line(&root(error).strip_backtrace())
}

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().trim().to_owned()
}

/// Returns the name of the operator whose allocation failed.
fn consumer(what: &str) -> String {
    let line = first_line(what);
    let named = line
        .split_once("failed for ")
        .and_then(|(_, rest)| rest.split([' ', ':']).next());
    named.map_or(line.clone(), |name| {
        format!(
            "{} asked for more",
            name.trim_end_matches(['[', ']', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9'])
        )
    })
}

fn plan_error(what: &str) -> String {
    let what = what.strip_prefix("Error during planning: ").unwrap_or(what);
    if let Some((_, rest)) = what.split_once("Function '")
        && let Some((name, _)) = rest.split_once("' failed to match any signature")
    {
        return format!(
            "{name} cannot take what it is given: text becomes a number by TRY_CAST(... AS DOUBLE)"
        );
    }
    match what
        .strip_prefix("table '")
        .and_then(|rest| rest.split_once("' not found"))
    {
        Some((name, _)) => {
            let name = name.rsplit('.').next().unwrap_or(name);
            format!(
                "there is no table {name:?}: the tables are logs, spans (also called traces) and metrics"
            )
        }
        None => what.to_owned(),
    }
}

fn schema_error(error: &SchemaError) -> QueryError {
    match error {
        SchemaError::FieldNotFound {
            field,
            valid_fields,
        } => QueryError::NoColumn {
            name: field.flat_name(),
            near: suggestions::names(&field.name, valid_fields.iter().map(|f| f.name.as_str())),
        },
        SchemaError::AmbiguousReference { field } => QueryError::Invalid(format!(
            "{:?} could be a column of several tables: write it as table.column",
            field.name
        )),
        other => QueryError::Invalid(other.to_string()),
    }
}
