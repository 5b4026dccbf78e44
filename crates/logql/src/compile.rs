//! Compiles a metric query to a plan of `timeseries`.

use bonghwa_timeseries::plan::{
    Builder, Compile, Compiled, Grid, MapKind, Node, RangeCall, Read, Steps, Window, absent_labels,
};
use bonghwa_timeseries::{AggregateOp, BinaryOp, Error, Function, Span, Type};

use crate::metric::{Expr, Metric, Range};

impl Compile for Metric {
    fn text(&self) -> &str {
        &self.text
    }

    fn value_type(&self) -> Type {
        if matches!(self.root, Expr::Number(_)) {
            Type::Scalar
        } else {
            Type::Vector
        }
    }

    fn is_divisible(&self) -> bool {
        !self
            .ranges
            .iter()
            .flat_map(|range| range.selector.pipeline.templates())
            .any(|t| t.reads_clock())
    }

    fn compile(&self, plan: &mut Builder, grid: Grid) -> Result<Compiled, Error> {
        let is_ordered = matches!(
            self.root,
            Expr::Sort(..)
                | Expr::Aggregate {
                    op: AggregateOp::Topk | AggregateOp::Bottomk,
                    ..
                }
        );
        Ok(Compiled {
            root: self.node(&self.root, plan, grid)?,
            is_ordered,
            slack_ms: 0,
            size: None,
        })
    }
}

impl Metric {
    fn node(&self, expr: &Expr, plan: &mut Builder, grid: Grid) -> Result<Node, Error> {
        let span = Span::new(0, self.text.len());
        let mut child = |expr: &Expr| self.node(expr, plan, grid).map(Box::new);
        Ok(match expr {
            Expr::Number(value) => Node::Number(*value),
            Expr::Vector(value) => Node::Vector(Node::Number(*value).into()),
            Expr::Range(at) => self.ranges[*at].node(plan, grid)?,
            Expr::Aggregate {
                op,
                count,
                grouping,
                inner,
            } => {
                let inner = *child(inner)?;
                plan.aggregate(
                    *op,
                    grouping,
                    count.map(|count| (Node::Number(count).into(), span)),
                    (span, span),
                    inner,
                )
            }
            Expr::Sort(function, inner) => Node::Sort {
                function: *function,
                labels: vec![],
                span,
                node: child(inner)?,
            },
            Expr::LabelReplace(inner, texts) => Node::Relabel {
                join: false,
                texts: texts.clone(),
                node: child(inner)?,
            },
            Expr::Binary(left, operation, right) => match (&**left, &**right) {
                (Expr::Number(value), vector) | (vector, Expr::Number(value)) => {
                    let (scalar_left, vector) =
                        (matches!(**left, Expr::Number(_)), *child(vector)?);
                    let kind = MapKind::Operator {
                        op: operation.op,
                        scalar_left,
                        return_bool: operation.return_bool,
                    };
                    plan.map(kind, vec![Node::Number(*value)], true, span, vector, grid)?
                }
                _ => Node::Binary {
                    operation: (**operation).clone(),
                    left: child(left)?,
                    right: child(right)?,
                },
            },
        })
    }
}

impl Range {
    fn node(&self, plan: &mut Builder, grid: Grid) -> Result<Node, Error> {
        let Range {
            function,
            range_ms,
            span,
            ..
        } = *self;
        let (params, matchers) = (
            Vec::from_iter(self.quantile.map(Steps::One)),
            &self.selector.matchers,
        );
        let call = RangeCall {
            function,
            params,
            range_ms,
            widening: None,
            arg_span: span,
            param_span: span,
        };
        let window = Window {
            grid,
            at: None,
            offset: self.offset_ms,
            before: range_ms,
            after: 0,
        };
        let leaf =
            Node::Leaf(plan.add_leaf(matchers.clone(), span, window, Read::Range(call), range_ms));
        if function == Function::AbsentOverTime {
            return Ok(Node::Absent {
                labels: absent_labels(matchers),
                drop_name: false,
                node: leaf.into(),
            });
        }
        if !self.per_second {
            return Ok(leaf);
        }
        let divide = MapKind::Operator {
            op: BinaryOp::Div,
            scalar_left: false,
            return_bool: false,
        };
        plan.map(
            divide,
            vec![Node::Number(range_ms as f64 / 1e3)],
            true,
            span,
            leaf,
            grid,
        )
    }
}
