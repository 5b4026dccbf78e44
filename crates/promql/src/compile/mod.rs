//! Compiles the tree of a query to a plan.

mod calls;

use bonghwa_timeseries::plan::{
    Builder, Compile, Compiled, Grid, MapKind, Node, Operation, RangeSource, Read, Window,
};
use bonghwa_timeseries::{Error, Params};

use crate::syntax::{
    AggregateOp, At, BinaryOp, Duration, Expr, Function, Kind, Modifiers, Query, Selector, Span,
    Type, Widening,
};

impl Compile for Query {
    fn text(&self) -> &str {
        Query::text(self)
    }

    fn value_type(&self) -> Type {
        Query::value_type(self)
    }

    fn is_divisible(&self) -> bool {
        Query::is_divisible(self)
    }

    fn compile(&self, plan: &mut Builder, grid: Grid) -> Result<Compiled, Error> {
        let (expr, slack_ms) = (self.expr(), slack(self, &plan.params));
        Ok(Compiled {
            root: Compiler { plan }.any(expr, grid)?,
            is_ordered: is_ordered(expr),
            slack_ms,
            size: size(expr),
        })
    }
}

struct Compiler<'a> {
    plan: &'a mut Builder,
}

/// The time modifiers of a selector.
#[derive(Clone, Copy)]
struct Shift {
    pub at: Option<i64>,
    pub offset: i64,
}

impl Compiler<'_> {
    fn duration(&self, duration: &Duration, negative: bool) -> Result<i64, Error> {
        let range = self.plan.params.end_ms - self.plan.params.start_ms;
        duration
            .to_ms(self.plan.params.step_ms, range, negative)
            .map_err(Error::Execution)
    }

    fn shift(&self, modifiers: &Modifiers) -> Result<Shift, Error> {
        let at = modifiers.at.map(|at| match at {
            At::Time(ms) => ms,
            At::Start => self.plan.params.start_ms,
            At::End => self.plan.params.end_ms,
        });
        let offset = modifiers
            .offset
            .as_ref()
            .map_or(Ok(0), |offset| self.duration(offset, true))?;
        Ok(Shift { at, offset })
    }

    /// Compiles an expression of any type. A range vector is allowed here only if it is the whole
    /// query.
    fn any(&mut self, expr: &Expr, grid: Grid) -> Result<Node, Error> {
        match expr.value_type() {
            Type::String => match &expr.unwrapped().kind {
                Kind::String(text) => Ok(Node::Text(text.clone())),
                _ => Err(Error::execution("a text cannot be computed")),
            },
            Type::Scalar => self.scalar(expr, grid),
            Type::Vector => self.vector(expr, grid),
            Type::Matrix => self.matrix(expr, grid),
        }
    }

    fn matrix(&mut self, expr: &Expr, grid: Grid) -> Result<Node, Error> {
        let (source, window) = self.range_source(expr, grid)?;
        let widening = match &expr.unwrapped().kind {
            Kind::Range { selector, .. } => {
                selector.modifiers.widening.map(|w| w == Widening::Smoothed)
            }
            _ => None,
        };
        Ok(Node::Matrix {
            window,
            source,
            widening,
        })
    }

    /// Compiles an instant vector expression. If its value is the same at all steps, it is
    /// evaluated only once.
    fn vector(&mut self, expr: &Expr, grid: Grid) -> Result<Node, Error> {
        if grid.len > 1 && has_selector(expr) && is_invariant(expr) {
            return Ok(Node::Repeat(Box::new(self.changing(expr, grid.first())?)));
        }
        self.changing(expr, grid)
    }

    fn changing(&mut self, expr: &Expr, grid: Grid) -> Result<Node, Error> {
        match &expr.kind {
            Kind::Paren(inner) => self.changing(inner, grid),
            Kind::Selector(selector) => {
                let smooth = selector.modifiers.widening == Some(Widening::Smoothed);
                let read = if smooth { Read::Smoothed } else { Read::Latest };
                self.leaf(
                    selector,
                    expr.span,
                    grid,
                    read,
                    self.plan.params.lookback_ms,
                )
                .map(Node::Leaf)
            }
            Kind::Unary {
                negative,
                expr: inner,
            } => {
                let node = self.vector(inner, grid)?;
                if *negative {
                    self.plan
                        .map(MapKind::Negate, vec![], false, expr.span, node, grid)
                } else {
                    Ok(node)
                }
            }
            Kind::Call { function, .. } => {
                let (first, node) = (self.plan.leaves.len(), self.call(expr, grid)?);
                if matches!(
                    function,
                    Function::HistogramCount | Function::HistogramSum | Function::HistogramAvg
                ) {
                    self.plan.leaves[first..]
                        .iter_mut()
                        .for_each(|leaf| leaf.finds_resets = !leaf.selection.changes_only);
                }
                Ok(node)
            }
            Kind::Aggregate { .. } => self.aggregate(expr, grid),
            Kind::Binary { .. } => self.binary(expr, grid),
            _ => Err(Error::execution("expected an instant vector")),
        }
    }

    fn scalar(&mut self, expr: &Expr, grid: Grid) -> Result<Node, Error> {
        match &expr.kind {
            Kind::Number { value, .. } => Ok(Node::Number(*value)),
            Kind::Paren(inner) => self.scalar(inner, grid),
            Kind::Unary { negative, expr } => {
                let node = self.scalar(expr, grid)?;
                let minus = Node::ScalarOp(
                    BinaryOp::Mul,
                    Box::new(Node::Number(-1.0)),
                    Box::new(node.clone()),
                );
                Ok(if *negative { minus } else { node })
            }
            Kind::Binary {
                op, left, right, ..
            } => {
                let (left, right) = (self.scalar(left, grid)?, self.scalar(right, grid)?);
                Ok(Node::ScalarOp(*op, Box::new(left), Box::new(right)))
            }
            Kind::Call { function, args, .. } => {
                let seconds = |ms: i64| Node::Number(ms as f64 / 1000.0);
                let (start, end) = (self.plan.params.start_ms, self.plan.params.end_ms);
                Ok(match function {
                    Function::Time => Node::Time,
                    Function::Pi => Node::Number(std::f64::consts::PI),
                    Function::Start => seconds(start),
                    Function::End => seconds(end),
                    Function::Range => seconds(end - start),
                    Function::Step => seconds(if start == end {
                        0
                    } else {
                        self.plan.params.step_ms
                    }),
                    Function::MinOf | Function::MaxOf => {
                        let greatest = *function == Function::MaxOf;
                        let (a, b) = (self.scalar(&args[0], grid)?, self.scalar(&args[1], grid)?);
                        Node::ScalarBest(greatest, Box::new(a), Box::new(b))
                    }
                    _ => Node::Scalar(Box::new(self.vector(&args[0], grid)?)),
                })
            }
            _ => Err(Error::execution("expected a scalar")),
        }
    }

    /// Adds a selector to the plan as a leaf node, and returns the index of that leaf.
    fn leaf(
        &mut self,
        selector: &Selector,
        span: Span,
        grid: Grid,
        read: Read,
        before: i64,
    ) -> Result<usize, Error> {
        let shift = self.shift(&selector.modifiers)?;
        let lookback = self.plan.params.lookback_ms;
        let (wider, after) = match (&read, selector.modifiers.widening) {
            (Read::Smoothed, _) => (0, lookback),
            (Read::Range(_) | Read::Raw, Some(Widening::Anchored)) => (lookback, 0),
            (Read::Range(_) | Read::Raw, Some(Widening::Smoothed)) => (lookback, lookback),
            _ => (0, 0),
        };
        let window = Window {
            grid,
            at: shift.at,
            offset: shift.offset,
            before: before + wider,
            after,
        };
        Ok(self
            .plan
            .add_leaf(selector.matchers.clone(), span, window, read, before))
    }

    fn aggregate(&mut self, expr: &Expr, grid: Grid) -> Result<Node, Error> {
        let Kind::Aggregate {
            op,
            param,
            expr: inner,
            grouping,
        } = &expr.kind
        else {
            return Err(Error::execution("expected an aggregation"));
        };
        let node = self.vector(inner, grid)?;
        let param = match param {
            Some(param) => Some((Box::new(self.any(param, grid)?), param.span)),
            None => None,
        };
        Ok(self
            .plan
            .aggregate(*op, grouping, param, (expr.span, inner.span), node))
    }

    fn binary(&mut self, expr: &Expr, grid: Grid) -> Result<Node, Error> {
        let Kind::Binary {
            op,
            left,
            right,
            return_bool,
            matching,
            keep_names,
        } = &expr.kind
        else {
            return Err(Error::execution("expected an operation"));
        };
        let (op, return_bool, keep) = (*op, *return_bool, *keep_names);
        let scalar_left = left.value_type() == Type::Scalar;
        if scalar_left || right.value_type() == Type::Scalar {
            let (scalar, vector) = if scalar_left {
                (left, right)
            } else {
                (right, left)
            };
            let params = vec![self.scalar(scalar, grid)?];
            let node = self.vector(vector, grid)?;
            let kind = MapKind::Operator {
                op,
                scalar_left,
                return_bool,
            };
            if op == BinaryOp::Default {
                // `vector default scalar` returns the scalar if the vector has no series at all. So
                // it cannot be evaluated in a fold, which sees only some of the series.
                return Ok(Node::Map {
                    kind,
                    params,
                    keep_name: keep,
                    span: expr.span,
                    node: Box::new(node),
                });
            }
            return self.plan.map(kind, params, keep, expr.span, node, grid);
        }
        let operation = Operation {
            op,
            matching: matching.clone(),
            return_bool,
            keep_names: keep,
            span: expr.span,
        };
        let (left, right) = (self.vector(left, grid)?, self.vector(right, grid)?);
        Ok(Node::Binary {
            operation,
            left: Box::new(left),
            right: Box::new(right),
        })
    }

    /// Compiles a range selector or subquery. Returns the source of its samples, and the time
    /// window of each step.
    fn range_source(&mut self, expr: &Expr, grid: Grid) -> Result<(RangeSource, Window), Error> {
        match &expr.kind {
            Kind::Paren(inner) => self.range_source(inner, grid),
            Kind::Range { selector, range } => {
                let range = self.duration(range, false)?;
                let leaf = self.leaf(selector, expr.span, grid, Read::Raw, range)?;
                Ok((RangeSource::Raw(leaf), self.plan.leaves[leaf].window))
            }
            Kind::Subquery {
                expr: inner,
                range,
                step,
                modifiers,
            } => {
                let range = self.duration(range, false)?;
                let step = step
                    .as_ref()
                    .map_or(Ok(self.plan.params.subquery_step_ms), |step| {
                        self.duration(step, false)
                    })?
                    .max(1);
                let shift = self.shift(modifiers)?;
                let window = Window {
                    grid,
                    at: shift.at,
                    offset: shift.offset,
                    before: range,
                    after: 0,
                };
                let last = window.reference(grid.len.saturating_sub(1));
                let from = window.reference(0) - range;
                // Subquery steps are aligned to multiples of their interval, whatever the query's
                // start.
                let mut start = step * (from / step);
                if start <= from {
                    start += step;
                }
                let len = if last < start {
                    0
                } else {
                    (last - start) / step + 1
                };
                let inner_grid = Grid {
                    start,
                    step,
                    len: self.limited(len)?,
                };
                let node = self.vector(inner, inner_grid)?;
                Ok((RangeSource::Subquery(Box::new(node), inner_grid), window))
            }
            _ => Err(Error::execution("expected a range vector")),
        }
    }

    fn limited(&self, steps: i64) -> Result<usize, Error> {
        let limit = self.plan.params.limits.points.min(1 << 32);
        if steps as u64 > limit {
            Err(Error::Limit {
                what: "points",
                reached: steps as u64,
                limit,
            })
        } else {
            Ok(steps as usize)
        }
    }
}

fn has_selector(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |expr| found |= matches!(expr.kind, Kind::Selector(_) | Kind::Range { .. }));
    found
}

/// Returns whether an expression has the same value at each step.
fn is_invariant(expr: &Expr) -> bool {
    use Function::{
        DayOfMonth, DayOfWeek, DayOfYear, DaysInMonth, Hour, Info, Minute, Month, PredictLinear,
        Time, Timestamp, Year,
    };
    match &expr.kind {
        Kind::Number { .. } | Kind::String(_) => true,
        Kind::Selector(selector) | Kind::Range { selector, .. } => selector.modifiers.at.is_some(),
        Kind::Subquery { modifiers, .. } => modifiers.at.is_some(),
        Kind::Call {
            function: Timestamp,
            args,
            ..
        } => {
            matches!(&args[0].unwrapped().kind, Kind::Selector(selector) if selector.modifiers.at.is_some())
        }
        Kind::Call {
            function:
                Time | PredictLinear | Info | DayOfMonth | DayOfWeek | DayOfYear | DaysInMonth | Hour
                | Minute | Month | Year,
            ..
        } => false,
        _ => expr.children().into_iter().all(is_invariant),
    }
}

/// Counts the nodes of a syntax tree, as an estimate of its cost. Returns `None` if the tree has a
/// subquery or `@`, because the count then does not predict the cost.
fn size(expr: &Expr) -> Option<u64> {
    let (mut parts, mut known) = (0, true);
    expr.walk(&mut |expr| {
        parts += 1;
        known &= match &expr.kind {
            Kind::Subquery { .. } => false,
            Kind::Selector(selector) | Kind::Range { selector, .. } => {
                selector.modifiers.at.is_none()
            }
            _ => true,
        };
    });
    known.then_some(parts)
}

/// Returns how much wider the time range that the query reads can be, because subqueries round
/// their times to multiples of their step. This is the sum of the steps of all subqueries.
fn slack(query: &Query, params: &Params) -> i64 {
    let mut slack: i64 = 0;
    query.expr().walk(&mut |expr| {
        if let Kind::Subquery { step, .. } = &expr.kind {
            let range = params.end_ms.saturating_sub(params.start_ms);
            let given = step
                .as_ref()
                .and_then(|step| step.to_ms(params.step_ms, range, false).ok());
            slack = slack.saturating_add(given.unwrap_or(params.subquery_step_ms).max(1));
        }
    });
    slack
}

/// Returns whether the query itself orders the series of an instant result, as `sort` does.
fn is_ordered(expr: &Expr) -> bool {
    match &expr.unwrapped().kind {
        Kind::Call { function, .. } => {
            matches!(
                function,
                Function::Sort
                    | Function::SortDesc
                    | Function::SortByLabel
                    | Function::SortByLabelDesc
            )
        }
        Kind::Aggregate { op, .. } => matches!(op, AggregateOp::Topk | AggregateOp::Bottomk),
        _ => false,
    }
}
