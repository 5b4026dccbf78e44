//! A plan is a tree whose leaves are the query's selectors. Folds evaluate the leaves one series at
//! a time.

mod builder;

use std::sync::Arc;

use crate::eval::fold::Usage;
use crate::eval::maps::{self, Map};
use crate::{BinaryOp, Error, Function, Labels, Selection, Span, float_op};

pub use crate::eval::binary::Operation;
pub use crate::eval::group::Aggregation;
pub use crate::eval::info::Info;
pub use crate::eval::maps::{MapKind, is_map};
pub use crate::eval::names::absent_labels;
pub use crate::eval::range::RangeCall;
pub use crate::eval::rows::{Grid, Steps};
pub use crate::eval::window::Window;
pub use builder::{Builder, Compile, Compiled};

/// How a fold reads a series, before it applies per-value operations and aggregation.
#[derive(Clone, Debug)]
pub enum Read {
    /// The last sample within the lookback.
    Latest,
    /// The time of the last sample, in seconds.
    Time,
    /// The time of the last sample of an info metric.
    InfoTime,
    /// The value interpolated between the samples around each step.
    Smoothed,
    /// A function over a range.
    Range(RangeCall),
    /// The raw samples, for functions whose scalar arguments are known only later.
    Raw,
}

impl Read {
    pub(crate) fn takes_starts(&self) -> bool {
        use Function::{Increase, Irate, Rate, Resets};
        let Read::Range(call) = self else {
            return false;
        };
        call.widening.is_none() && matches!(call.function, Rate | Increase | Irate | Resets)
    }

    /// Returns whether adding a constant to all values leaves the result unchanged.
    pub(crate) fn takes_changes(&self) -> bool {
        use Function::{
            AbsentOverTime, Changes, CountOverTime, Delta, Deriv, Idelta, Increase, Irate,
            PresentOverTime, Rate, Resets,
        };
        match self {
            Read::Time | Read::InfoTime => true,
            Read::Latest | Read::Smoothed | Read::Raw => false,
            Read::Range(call) => {
                let adds_up = matches!(
                    call.function,
                    Rate | Increase | Irate | Delta | Idelta | Deriv | Changes | Resets
                );
                adds_up
                    || matches!(
                        call.function,
                        CountOverTime | PresentOverTime | AbsentOverTime
                    )
            }
        }
    }
}

/// A selector, and the operations that are applied to each series as it arrives.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub struct Leaf {
    pub selection: Selection,
    pub window: Window,
    pub read: Read,
    pub drop_name: bool,
    /// Whether to detect counter resets of histograms. Prometheus does so under `histogram_count`
    /// and similar functions.
    pub finds_resets: bool,
    pub(crate) maps: Vec<Map>,
    pub(crate) group: Option<Arc<Aggregation>>,
}

/// The source of the samples for a range function, such as `rate`.
#[derive(Clone, Debug)]
pub enum RangeSource {
    /// The index of a leaf that keeps its raw samples.
    Raw(usize),
    /// An expression at each step of a subquery.
    Subquery(Box<Node>, Grid),
}

/// A node of the plan. Its scalar arguments are nodes too.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub enum Node {
    Number(f64),
    Text(String),
    /// Returns the time of each step: `time()`.
    Time,
    /// Converts a vector to a scalar: `scalar(v)`.
    Scalar(Box<Node>),
    /// Applies a binary operator to two scalars.
    ScalarOp(BinaryOp, Box<Node>, Box<Node>),
    /// Picks the smaller or larger of two scalars: `min_of` or `max_of`.
    ScalarBest(bool, Box<Node>, Box<Node>),
    /// Converts a scalar to a vector: `vector(s)`.
    Vector(Box<Node>),
    /// Applies a date function, such as `hour()`, to the time of each step.
    Now(Function),
    /// The result of a fold.
    Leaf(usize),
    /// A value that is evaluated once and repeated at each step.
    Repeat(Box<Node>),
    /// A function over a range.
    Range {
        call: RangeCall,
        params: Vec<Node>,
        window: Window,
        source: RangeSource,
        keep_name: bool,
    },
    /// Returns the samples of a range as the query's answer.
    Matrix {
        window: Window,
        source: RangeSource,
        widening: Option<bool>,
    },
    /// An operation on each series.
    Map {
        kind: MapKind,
        params: Vec<Node>,
        keep_name: bool,
        span: Span,
        node: Box<Node>,
    },
    /// An aggregation, with its parameter and the parameter's position.
    Aggregate {
        aggregation: Arc<Aggregation>,
        param: Option<(Box<Node>, Span)>,
        whole: Span,
        node: Box<Node>,
    },
    /// An operator between vectors.
    Binary {
        operation: Operation,
        left: Box<Node>,
        right: Box<Node>,
    },
    /// Returns 1 at each step at which the input has no value.
    Absent {
        labels: Labels,
        drop_name: bool,
        node: Box<Node>,
    },
    /// Changes labels with `label_replace` or `label_join`.
    Relabel {
        join: bool,
        texts: Vec<String>,
        node: Box<Node>,
    },
    /// Sorts the series by value or by label.
    Sort {
        function: Function,
        labels: Vec<String>,
        span: Span,
        node: Box<Node>,
    },
    /// `histogram_quantile` and related functions. `histogram_quantiles` writes each quantile into
    /// the label named `label`.
    Ask {
        function: Function,
        label: String,
        params: Vec<(Node, Span)>,
        span: Span,
        node: Box<Node>,
    },
    /// Adds the labels of info metrics to the series: `info()`.
    Info {
        info: Info,
        leaf: usize,
        node: Box<Node>,
    },
}

impl Node {
    /// Evaluates a scalar at each step of `grid`, if it needs no series.
    pub(crate) fn free(&self, grid: &Grid, usage: &Usage) -> Result<Option<Steps>, Error> {
        let both = |a: &Self, b: &Self, op: &dyn Fn(f64, f64) -> f64| {
            let (Some(a), Some(b)) = (a.free(grid, usage)?, b.free(grid, usage)?) else {
                return Ok(None);
            };
            if let (Steps::One(a), Steps::One(b)) = (&a, &b) {
                return Ok(Some(Steps::One(op(*a, *b))));
            }
            usage.keep(grid.len)?;
            Ok(Some(Steps::Each(
                (0..grid.len)
                    .map(|step| op(a.at(step), b.at(step)))
                    .collect(),
            )))
        };
        match self {
            Self::Number(value) => Ok(Some(Steps::One(*value))),
            Self::Time => {
                usage.keep(grid.len)?;
                Ok(Some(Steps::Each(
                    (0..grid.len)
                        .map(|step| grid.time(step) as f64 / 1000.0)
                        .collect(),
                )))
            }
            Self::ScalarOp(op, a, b) => both(a, b, &|a, b| float_op(*op, a, b)),
            Self::ScalarBest(greatest, a, b) => both(a, b, &|a, b| best(*greatest, a, b)),
            _ => Ok(None),
        }
    }
}

/// Returns the larger of two numbers if `greatest` is set, otherwise the smaller.
pub(crate) fn best(greatest: bool, a: f64, b: f64) -> f64 {
    if greatest {
        maps::greater(a, b)
    } else {
        maps::lesser(a, b)
    }
}

/// A compiled query: its selectors, and the tree of operations on their results.
#[derive(Debug)]
pub(crate) struct Plan {
    pub leaves: Vec<Leaf>,
    pub root: Node,
    pub grid: Grid,
}
