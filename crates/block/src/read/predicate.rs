//! The query conditions that a block can use to read less.

use crate::column::Column;

/// Conditions that the rows of a query must meet. A scan returns every row that meets all
/// conditions. It may return other rows too, so the query engine filters again.
#[derive(Clone, Debug, PartialEq)]
pub struct Predicate {
    /// The earliest time to match, in Unix nanoseconds, inclusive. Spans are compared by start
    /// time.
    pub min_time: i64,
    /// The latest time to match, in Unix nanoseconds, inclusive.
    pub max_time: i64,
    /// If set, a row's `service_name` must be in this list.
    pub services: Option<Vec<String>>,
    /// If set, one of the metric's possible Prometheus names must be in this list (see
    /// [`may_be_called`]).
    ///
    /// [`may_be_called`]: bonghwa_model::prometheus_names::may_be_called
    pub metric_names: Option<Vec<String>>,
    /// If set, a row's trace id must be in this list.
    pub trace_ids: Option<Vec<[u8; 16]>>,
    /// Each of these strings must occur in the row as a token (see [`crate::tokens`]): in the body,
    /// severity text or event name of a log record; in the name, status message or events of a
    /// span; or in a text attribute of the row or its resource. Numbers and booleans have no
    /// tokens, so filter them with a comparison.
    pub tokens: Vec<String>,
    /// A log record's body must contain at least one text from each list. ASCII case is ignored.
    pub needles: Vec<Vec<String>>,
    /// Comparisons that must all be true.
    pub comparisons: Vec<Comparison>,
}

impl Predicate {
    /// With more trace ids than this, the trace-id filter would rule out hardly any granule, so it
    /// is not read.
    pub const MANY_TRACE_IDS: usize = 200;
}

impl Default for Predicate {
    fn default() -> Self {
        Predicate {
            min_time: i64::MIN,
            max_time: i64::MAX,
            services: None,
            metric_names: None,
            trace_ids: None,
            tokens: Vec::new(),
            needles: Vec::new(),
            comparisons: Vec::new(),
        }
    }
}

/// Compares a column with a constant. As in SQL, null never matches.
#[derive(Clone, Debug, PartialEq)]
pub struct Comparison {
    /// The column on the left side of the comparison.
    pub column: Column,
    /// The operator.
    pub op: Op,
    /// The constant on the right side. It has the column's type. Times are Unix nanoseconds.
    pub value: Scalar,
}

/// A comparison's operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// Equal to (`=`).
    Eq,
    /// Not equal to (`!=`).
    NotEq,
    /// Less than (`<`).
    Lt,
    /// Less than or equal to (`<=`).
    Le,
    /// Greater than (`>`).
    Gt,
    /// Greater than or equal to (`>=`).
    Ge,
}

/// A constant that a column is compared with.
#[derive(Clone, Debug, PartialEq)]
pub enum Scalar {
    /// A text value.
    String(String),
    /// An integer of any size, or a timestamp.
    Int64(i64),
    /// A 64-bit float.
    Float64(f64),
    /// A boolean value.
    Boolean(bool),
}
