//! The metrics stages of a query, and their compilation into a query plan of the `timeseries`
//! crate.
//!
//! The collector computes the metrics function, such as `rate()`, and gives each series one value
//! per step. The plan applies only the later stages, such as `topk`. The evaluation's lookback is
//! used as the length of each step's time window.

use std::ops::RangeInclusive;

use bonghwa_timeseries::plan::{Builder, Compile, Compiled, Grid, MapKind, Node, Read, Window};
use bonghwa_timeseries::{AggregateOp, BinaryOp, Error, Grouping, Span, Type, float_op};

use crate::{Expr, Query};

#[derive(Clone)]
pub(crate) struct Metrics {
    pub function: Function,
    /// The number that each span contributes.
    pub value: Expr,
    /// The names of the labels that group the spans, each with the position of its field in
    /// `Query::fields`.
    pub by: Vec<(String, usize)>,
    pub after: Vec<After>,
}

#[derive(Clone)]
pub(crate) enum Function {
    Rate,
    Count,
    Sum,
    Min,
    Max,
    Avg,
    Quantiles(Vec<f64>),
    Histogram,
    /// Counts the `top` most frequent values of each attribute in two groups of spans. The
    /// selection has the spans that pass `filter` and start within `time`. The baseline has all
    /// other spans.
    Compare {
        filter: Expr,
        top: usize,
        time: RangeInclusive<i64>,
    },
}

/// A stage after the metrics function. It transforms the series that the function produced.
#[derive(Clone, Copy)]
pub(crate) enum After {
    Top(AggregateOp, f64),
    Scalar {
        op: BinaryOp,
        scalar: f64,
        scalar_left: bool,
    },
}

impl Metrics {
    /// Applies the query's arithmetic stages, such as `* 100`, to the value of an exemplar.
    pub fn scaled(&self, value: f64) -> f64 {
        self.after.iter().fold(value, |value, stage| match *stage {
            After::Scalar {
                op,
                scalar,
                scalar_left: true,
            } if !op.is_comparison() => float_op(op, scalar, value),
            After::Scalar { op, scalar, .. } if !op.is_comparison() => float_op(op, value, scalar),
            _ => value,
        })
    }
}

impl Compile for Query {
    fn text(&self) -> &str {
        &self.text
    }

    fn value_type(&self) -> Type {
        Type::Vector
    }

    fn is_divisible(&self) -> bool {
        // The time range cannot be split, because one span in any step gives its series zeros in
        // all other steps. Also, the results cache does not store exemplars.
        false
    }

    fn compile(&self, plan: &mut Builder, grid: Grid) -> Result<Compiled, Error> {
        let missing = || {
            Error::Params("the query has no metrics function: add a stage such as | rate()".into())
        };
        let (metrics, span, before) = (
            self.metrics.as_ref().ok_or_else(missing)?,
            Span::default(),
            plan.params.lookback_ms,
        );
        let window = Window {
            grid,
            at: None,
            offset: 0,
            before,
            after: 0,
        };
        let mut root = Node::Leaf(plan.add_leaf(Vec::new(), span, window, Read::Latest, before));
        for stage in &metrics.after {
            root = match *stage {
                After::Top(op, count) => plan.aggregate(
                    op,
                    &Grouping::default(),
                    Some((Node::Number(count).into(), span)),
                    (span, span),
                    root,
                ),
                After::Scalar {
                    op,
                    scalar,
                    scalar_left,
                } => {
                    let kind = MapKind::Operator {
                        op,
                        scalar_left,
                        return_bool: false,
                    };
                    plan.map(kind, vec![Node::Number(scalar)], true, span, root, grid)?
                }
            };
        }
        Ok(Compiled {
            root,
            is_ordered: false,
            slack_ms: 0,
            size: None,
        })
    }
}
