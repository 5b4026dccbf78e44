//! Parses TraceQL, and checks the types of its expressions.

mod cursor;
mod expr;
mod metrics;
mod pipeline;

use bonghwa_timeseries::ParseError;

use crate::Field;
use crate::metrics::Metrics;
use crate::spansets::Stage;
use cursor::Cursor;

type Result<T> = std::result::Result<T, ParseError>;

/// A parsed search or metrics query.
#[derive(Clone)]
pub struct Query {
    /// The fields that the query reads. A caller may append more.
    pub fields: Vec<Field>,
    /// The number of exemplars that a hint in `with(...)` asks for.
    pub exemplars: Option<usize>,
    pub(crate) text: String,
    pub(crate) pipeline: Stage,
    pub(crate) metrics: Option<Metrics>,
}

impl Query {
    /// Parses a search query or a metrics query.
    pub fn parse(text: &str) -> Result<Self> {
        let mut cursor = Cursor::new(text)?;
        let ((pipeline, metrics), exemplars) = (cursor.query()?, cursor.hints()?);
        cursor.end()?;
        Ok(Query {
            fields: cursor.fields,
            exemplars,
            text: text.into(),
            pipeline,
            metrics,
        })
    }

    /// Returns whether the query has a metrics function such as `rate()`.
    pub fn is_metrics(&self) -> bool {
        self.metrics.is_some()
    }
}

impl Field {
    /// Parses the name of an intrinsic or of an attribute with its scope.
    pub fn parse(text: &str) -> Result<Self> {
        let mut cursor = Cursor::new(text)?;
        let (field, _) = cursor.own_field()?;
        cursor.end().map(|()| field)
    }
}
