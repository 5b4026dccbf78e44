//! The syntax tree of a PromQL query.

use bonghwa_timeseries::Matcher;

use super::Span;
pub use bonghwa_timeseries::{
    AggregateOp, BinaryOp, Card, Function, Grouping, Matching, Type, Widening,
};

/// An expression and its position in the query.
#[derive(Clone, Debug)]
pub struct Expr {
    /// The kind of expression.
    pub kind: Kind,
    /// The byte range of the expression in the query text.
    pub span: Span,
}

/// The forms of expressions.
#[derive(Clone, Debug)]
pub enum Kind {
    /// A number literal, such as `5`, `0x1f` or `1h`.
    Number {
        /// The value of the literal. A duration is given in seconds.
        value: f64,
        /// Whether the number was written as a duration.
        duration: bool,
    },
    /// A string literal, such as `"text"`.
    String(String),
    /// An instant selector, such as `metric{label="value"} offset 5m @ 10`.
    Selector(Selector),
    /// A range selector, such as `metric[5m]`.
    Range {
        /// Selects the series to read.
        selector: Selector,
        /// The length of the range.
        range: Duration,
    },
    /// A subquery, such as `expr[1h:5m]`.
    Subquery {
        /// The expression that is evaluated at each step of the range.
        expr: Box<Expr>,
        /// The length of the range.
        range: Duration,
        /// The step of the subquery. `None` means the caller's default.
        step: Option<Duration>,
        /// The `offset` and `@` modifiers of the subquery.
        modifiers: Modifiers,
    },
    /// A function call, such as `rate(x[5m])`.
    Call {
        /// The function that is called.
        function: Function,
        /// The arguments of the call.
        args: Vec<Expr>,
        /// Whether the result keeps its metric name (`keep_metric_names` in MetricsQL).
        keep_names: bool,
    },
    /// An aggregation, such as `sum by (job) (x)`.
    Aggregate {
        /// The aggregation operator, such as `sum`.
        op: AggregateOp,
        /// The parameter, if the operator takes one.
        param: Option<Box<Expr>>,
        /// The expression whose series are aggregated.
        expr: Box<Expr>,
        /// The `by` or `without` clause of an aggregation.
        grouping: Grouping,
    },
    /// A binary operation, such as `a + on (job) b`.
    Binary {
        /// The binary operator, such as `+`.
        op: BinaryOp,
        /// Left operand.
        left: Box<Expr>,
        /// Right operand.
        right: Box<Expr>,
        /// Whether the `bool` modifier is set, which makes a comparison return 0 or 1 instead of
        /// filtering.
        return_bool: bool,
        /// How the series of two vectors are matched.
        matching: Matching,
        /// Whether the result keeps its metric name (`keep_metric_names` in MetricsQL).
        keep_names: bool,
    },
    /// An expression with a sign: `-x` or `+x`.
    Unary {
        /// Whether the sign is a minus.
        negative: bool,
        /// The expression after the sign.
        expr: Box<Expr>,
    },
    /// An expression in parentheses.
    Paren(Box<Expr>),
}

/// Selects series by their metric name and labels.
#[derive(Clone, Debug, PartialEq)]
pub struct Selector {
    /// The metric name, if it is written before the braces. `matchers` includes it too.
    pub name: Option<String>,
    /// The matchers that each series must satisfy.
    pub matchers: Vec<Matcher>,
    /// The selector's modifiers: `offset`, `@`, `anchored` and `smoothed`.
    pub modifiers: Modifiers,
}

/// Modifiers that shift or widen a selection in time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Modifiers {
    /// The offset modifier, such as `offset 5m`.
    pub offset: Option<Duration>,
    /// The fixed evaluation time, such as `@ 10`.
    pub at: Option<At>,
    /// The `anchored` or `smoothed` modifier.
    pub widening: Option<Widening>,
}

/// The fixed evaluation time that the `@` modifier sets.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum At {
    /// Milliseconds since the epoch.
    Time(i64),
    /// The start of the query.
    Start,
    /// The end of the query.
    End,
}

/// The duration of a range, subquery step or offset. Arithmetic in it is evaluated once the query's
/// step and time range are known.
#[derive(Clone, Debug, PartialEq)]
pub enum Duration {
    /// A literal duration, in seconds.
    Literal(f64),
    /// The step of the query, written `step()`.
    Step,
    /// The length of the query's time range, written `range()`.
    Range,
    /// A duration with a minus sign.
    Negate(Box<Duration>),
    /// A duration with a plus sign.
    Plus(Box<Duration>),
    /// A duration in parentheses.
    Paren(Box<Duration>),
    /// An operation on two durations, with one of `+ - * / % ^`.
    Arithmetic(BinaryOp, Box<Duration>, Box<Duration>),
    /// The shorter of two durations, written `min_of(a, b)`.
    MinOf(Box<Duration>, Box<Duration>),
    /// The longer of two durations, written `max_of(a, b)`.
    MaxOf(Box<Duration>, Box<Duration>),
}

impl Expr {
    /// Returns the type of the result.
    pub fn value_type(&self) -> Type {
        match &self.kind {
            Kind::Number { .. } => Type::Scalar,
            Kind::String(_) => Type::String,
            Kind::Selector(_) | Kind::Aggregate { .. } => Type::Vector,
            Kind::Range { .. } | Kind::Subquery { .. } => Type::Matrix,
            Kind::Call { function, .. } => function.signature().returns,
            Kind::Binary { left, right, .. } => {
                // In a chain such as `a + b + c`, the left operand holds most of the chain. So
                // check the right one first.
                if right.value_type() == Type::Scalar && left.value_type() == Type::Scalar {
                    Type::Scalar
                } else {
                    Type::Vector
                }
            }
            Kind::Unary { expr, .. } | Kind::Paren(expr) => expr.value_type(),
        }
    }

    /// Returns the expression inside parentheses.
    pub fn unwrapped(&self) -> &Self {
        let mut expr = self;
        while let Kind::Paren(inner) = &expr.kind {
            expr = inner;
        }
        expr
    }

    /// Returns the direct subexpressions.
    pub fn children(&self) -> Vec<&Self> {
        match &self.kind {
            Kind::Number { .. } | Kind::String(_) | Kind::Selector(_) | Kind::Range { .. } => {
                vec![]
            }
            Kind::Subquery { expr, .. } | Kind::Unary { expr, .. } | Kind::Paren(expr) => {
                vec![expr]
            }
            Kind::Call { args, .. } => args.iter().collect(),
            Kind::Aggregate { param, expr, .. } => {
                param.iter().map(|p| &**p).chain([&**expr]).collect()
            }
            Kind::Binary { left, right, .. } => vec![left, right],
        }
    }

    /// Visits this expression and all subexpressions, parents first.
    pub fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Self)) {
        visit(self);
        for child in self.children() {
            child.walk(visit);
        }
    }
}
