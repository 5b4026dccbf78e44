//! Decides whether the steps of a range query can be evaluated separately.

use bonghwa_timeseries::{Function, METRIC_NAME, is_metadata};

use super::ast::{AggregateOp, BinaryOp, Duration, Expr, Grouping, Kind, Modifiers};
use super::{Query, Type};

impl Query {
    /// Returns whether each step's result is independent of the other steps. False if the query
    /// uses its own start, end or length, sorts, or has an operation that looks at all steps at
    /// once.
    ///
    /// Splitting the time range does not hide errors. If any step fails, the whole query still
    /// fails.
    pub fn is_divisible(&self) -> bool {
        let mut divisible = true;
        self.expr().walk(&mut |expr| divisible &= is_local(expr));
        divisible
    }
}

/// Returns whether an expression depends only on the current step, ignoring its subexpressions.
fn is_local(expr: &Expr) -> bool {
    match &expr.kind {
        Kind::Selector(selector) => is_fixed(&selector.modifiers),
        Kind::Range { selector, range } => {
            is_fixed(&selector.modifiers) && is_constant_length(range)
        }
        Kind::Subquery {
            range,
            step,
            modifiers,
            ..
        } => {
            is_fixed(modifiers)
                && is_constant_length(range)
                && step.as_ref().is_none_or(is_constant_length)
        }
        Kind::Call { function, args, .. } => match function {
            Function::Start | Function::End | Function::Range | Function::Step => false,
            // A result is sorted only if it has a single step.
            Function::Sort
            | Function::SortDesc
            | Function::SortByLabel
            | Function::SortByLabelDesc => false,
            Function::HistogramQuantiles => args
                .iter()
                .filter(|arg| arg.value_type() == Type::Scalar)
                .all(is_constant),
            // Changing labels can merge two series. One of them may keep its metric name while the
            // other loses it.
            Function::LabelReplace | Function::LabelJoin => {
                !matches!(args.get(1).map(|to| &to.unwrapped().kind), Some(Kind::String(to)) if is_metadata(to))
            }
            _ => true,
        },
        Kind::Aggregate {
            op,
            param,
            grouping,
            ..
        } => {
            // These operators validate their parameter over all steps at once.
            let selects = matches!(
                op,
                AggregateOp::Topk
                    | AggregateOp::Bottomk
                    | AggregateOp::Limitk
                    | AggregateOp::LimitRatio
            );
            (!selects || param.as_ref().is_some_and(|param| is_constant(param)))
                && !names_metrics(grouping)
        }
        Kind::Binary {
            op,
            left,
            right,
            matching,
            ..
        } => {
            let fills = matching.fill_left.is_some() || matching.fill_right.is_some();
            let by_all_steps = *op == BinaryOp::Default || fills;
            let mixes = *op == BinaryOp::Or && Names::of(left).and(Names::of(right)).is_mixed();
            !by_all_steps && !mixes
        }
        Kind::Number { .. } | Kind::String(_) | Kind::Unary { .. } | Kind::Paren(_) => true,
    }
}

/// Returns whether the modifiers have no `@`, and no offset that depends on the length of the
/// query's time range.
fn is_fixed(modifiers: &Modifiers) -> bool {
    modifiers.at.is_none() && modifiers.offset.as_ref().is_none_or(is_constant_length)
}

/// Returns whether a duration is independent of the length of the query's time range, `range()`.
fn is_constant_length(duration: &Duration) -> bool {
    match duration {
        Duration::Literal(_) | Duration::Step => true,
        Duration::Range => false,
        Duration::Negate(inner) | Duration::Plus(inner) | Duration::Paren(inner) => {
            is_constant_length(inner)
        }
        Duration::Arithmetic(_, a, b) | Duration::MinOf(a, b) | Duration::MaxOf(a, b) => {
            is_constant_length(a) && is_constant_length(b)
        }
    }
}

fn is_constant(expr: &Expr) -> bool {
    match &expr.unwrapped().kind {
        Kind::Number { .. } => true,
        Kind::Unary { expr, .. } => is_constant(expr),
        _ => false,
    }
}

/// Returns whether a `by` clause lists the metric's name, type or unit. Functions such as `rate`
/// remove these labels. If one series of a group loses them, the whole group loses them at every
/// step.
fn names_metrics(grouping: &Grouping) -> bool {
    !grouping.without && grouping.labels.iter().any(|label| is_metadata(label))
}

/// Says whether an expression's series keep their metric names in the final answer. Two series with
/// equal labels become one series. The earlier of the two decides whether it keeps its name.
#[derive(Clone, Copy, Default)]
struct Names {
    /// Some series keep their name.
    kept: bool,
    /// Some series lose their metric name in the final answer.
    dropped: bool,
}

impl Names {
    const KEPT: Self = Self {
        kept: true,
        dropped: false,
    };
    const DROPPED: Self = Self {
        kept: false,
        dropped: true,
    };

    fn and(self, other: Self) -> Self {
        Self {
            kept: self.kept || other.kept,
            dropped: self.dropped || other.dropped,
        }
    }

    fn is_mixed(self) -> bool {
        self.kept && self.dropped
    }

    /// Returns which series still have their names after a function that removes metric names, such
    /// as `rate`.
    fn lost(self) -> Self {
        if self.kept || self.dropped {
            Self::DROPPED
        } else {
            Self::default()
        }
    }

    fn of(expr: &Expr) -> Self {
        match &expr.kind {
            Kind::Number { .. } | Kind::String(_) => Self::default(),
            Kind::Selector(_) | Kind::Range { .. } => Self::KEPT,
            Kind::Subquery { expr, .. } | Kind::Paren(expr) => Self::of(expr),
            Kind::Unary { negative, expr } => {
                if *negative {
                    Self::of(expr).lost()
                } else {
                    Self::of(expr)
                }
            }
            Kind::Call {
                function,
                args,
                keep_names,
            } => Self::of_call(*function, args, *keep_names),
            Kind::Aggregate {
                op, expr, param, ..
            } => match op {
                AggregateOp::Topk
                | AggregateOp::Bottomk
                | AggregateOp::Limitk
                | AggregateOp::LimitRatio => Self::of(expr),
                AggregateOp::CountValues => {
                    match param.as_ref().map(|param| &param.unwrapped().kind) {
                        Some(Kind::String(label)) if label != METRIC_NAME => Self::default(),
                        _ => Self::KEPT,
                    }
                }
                _ => Self::default(),
            },
            Kind::Binary {
                op,
                left,
                right,
                return_bool,
                keep_names,
                ..
            } => {
                let both = Self::of(left).and(Self::of(right));
                if !*keep_names && (*return_bool || op.changes_metric()) {
                    both.lost()
                } else {
                    both
                }
            }
        }
    }

    fn of_call(function: Function, args: &[Expr], keep_names: bool) -> Self {
        let inner = args.iter().map(Self::of).fold(Self::default(), Self::and);
        match function {
            Function::Absent | Function::AbsentOverTime | Function::Vector => Self::default(),
            Function::LabelReplace
            | Function::LabelJoin
            | Function::LastOverTime
            | Function::FirstOverTime => inner,
            Function::Info => inner,
            _ if keep_names => inner,
            _ => inner.lost(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn queries() {
        for query in [
            "up",
            "sum by (job) (rate(x_total[5m] offset 1h))",
            "topk(5, x) > 3",
            "histogram_quantile(0.9, sum by (le) (rate(x_bucket[5m])))",
            "max_over_time(rate(x[5m])[1h:1m])",
            "sum(x) or vector(0)",
            "rate(x[5m]) or rate(y[5m])",
            "x or y",
            "quantile(scalar(x), y)",
            "rate(x[2 * step()])",
            "x * on (a) group_left (b) y",
        ] {
            assert!(Query::parse(query).unwrap().is_divisible(), "{query}");
        }
        for query in [
            "x @ end()",
            "sum(x @ 10)",
            "rate(x[1m] @ start())",
            "rate(x[5m:1m] @ 10)",
            "x + start()",
            "rate(x[range()])",
            "x offset range()",
            "sort(x)",
            "topk(scalar(y), x)",
            "sum by (__name__) (x)",
            "x default 5",
            "x + fill (0) y",
            "rate(x[5m]) or x",
            "label_replace(x, \"__name__\", \"y\", \"\", \"\")",
        ] {
            let query = format!("sum({query})");
            assert!(!Query::parse(&query).unwrap().is_divisible(), "{query}");
        }
    }
}
