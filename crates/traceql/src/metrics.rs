//! The metrics stages of a query, and their plan for `timeseries`.
//!
//! The collector gives each series one finished value per step. The plan applies only the stages after the function.
//! The lookback of the evaluation is the length of a step's window.

use std::ops::RangeInclusive;

use bonghwa_timeseries::plan::{Builder, Compile, Compiled, Grid, MapKind, Node, Read, Window};
use bonghwa_timeseries::{AggregateOp, BinaryOp, Error, Grouping, Span, Type, float_op};

use crate::{Expr, Query};

#[derive(Clone)]
pub(crate) struct Metrics {
    pub function: Function,
    /// The number that each span contributes.
    pub value: Expr,
    /// The labels of the series, each with the position of its field.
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
    /// Counts the `top` values of each attribute, for the spans that pass the filter in this time, and for the others.
    Compare {
        filter: Expr,
        top: usize,
        time: RangeInclusive<i64>,
    },
}

/// A stage that works on the series of the function.
#[derive(Clone, Copy)]
pub(crate) enum After {
    Top(AggregateOp, f64),
    Scalar { op: BinaryOp, scalar: f64, scalar_left: bool },
}

impl Metrics {
    /// Applies the arithmetic after the function to the value of an exemplar.
    pub fn scaled(&self, value: f64) -> f64 {
        self.after.iter().fold(value, |value, stage| match *stage {
            After::Scalar { op, scalar, scalar_left: true } if !op.is_comparison() => float_op(op, scalar, value),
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
        // A series has zeros in all steps if it has a span in any step. Exemplars are not cached either.
        false
    }

    fn compile(&self, plan: &mut Builder, grid: Grid) -> Result<Compiled, Error> {
        let missing = || Error::Params("the query has no metrics function: add a stage such as | rate()".into());
        let (metrics, span, before) =
            (self.metrics.as_ref().ok_or_else(missing)?, Span::default(), plan.params.lookback_ms);
        let window = Window { grid, at: None, offset: 0, before, after: 0 };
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
                After::Scalar { op, scalar, scalar_left } => {
                    let kind = MapKind::Operator { op, scalar_left, return_bool: false };
                    plan.map(kind, vec![Node::Number(scalar)], true, span, root, grid)?
                }
            };
        }
        Ok(Compiled { root, is_ordered: false, slack_ms: 0, size: None })
    }
}
