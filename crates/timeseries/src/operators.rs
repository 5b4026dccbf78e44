//! Types of values, and the operators that combine them.

/// The result type of an expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Type {
    /// A number per step.
    Scalar,
    /// A string value.
    String,
    /// A value per series and step: an instant vector.
    Vector,
    /// Samples over a range per series: a range vector.
    Matrix,
}

impl Type {
    /// Returns the type's name in error messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Scalar => "scalar",
            Self::String => "string",
            Self::Vector => "instant vector",
            Self::Matrix => "range vector",
        }
    }

    /// Returns the type's name in JSON answers.
    pub fn json_name(self) -> &'static str {
        match self {
            Self::Vector => "vector",
            Self::Matrix => "matrix",
            other => other.name(),
        }
    }
}

/// How a range selector gets values at the exact start and end of its range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Widening {
    /// Each bound takes the value of the last sample before it.
    Anchored,
    /// Values at the bounds are interpolated.
    Smoothed,
}

impl Widening {
    /// Returns the modifier's keyword in queries.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Anchored => "anchored",
            Self::Smoothed => "smoothed",
        }
    }
}

/// Aggregation operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub enum AggregateOp {
    Sum,
    Avg,
    Min,
    Max,
    Count,
    Group,
    Stddev,
    Stdvar,
    Topk,
    Bottomk,
    Limitk,
    LimitRatio,
    Quantile,
    CountValues,
}

impl AggregateOp {
    const ALL: [(Self, &'static str); 14] = [
        (Self::Sum, "sum"),
        (Self::Avg, "avg"),
        (Self::Min, "min"),
        (Self::Max, "max"),
        (Self::Count, "count"),
        (Self::Group, "group"),
        (Self::Stddev, "stddev"),
        (Self::Stdvar, "stdvar"),
        (Self::Topk, "topk"),
        (Self::Bottomk, "bottomk"),
        (Self::Limitk, "limitk"),
        (Self::LimitRatio, "limit_ratio"),
        (Self::Quantile, "quantile"),
        (Self::CountValues, "count_values"),
    ];

    /// Finds an operator by name, ignoring case.
    pub fn find(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(_, n)| n.eq_ignore_ascii_case(name))
            .map(|(op, _)| *op)
    }

    /// Returns the operator's name in queries.
    pub fn as_str(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(op, _)| *op == self)
            .map_or("", |(_, name)| name)
    }

    /// Returns the type of the operator's parameter, if it has one.
    pub fn param(self) -> Option<Type> {
        match self {
            Self::Topk | Self::Bottomk | Self::Limitk | Self::LimitRatio | Self::Quantile => {
                Some(Type::Scalar)
            }
            Self::CountValues => Some(Type::String),
            _ => None,
        }
    }
}

/// The `by` or `without` clause of an aggregation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grouping {
    /// Whether the clause is `without` instead of `by`.
    pub without: bool,
    /// The label names that the clause lists.
    pub labels: Vec<String>,
}

/// Binary operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub enum BinaryOp {
    Add,
    Sub,
    Mul,
    Div,
    Mod,
    Pow,
    Atan2,
    Equal,
    NotEqual,
    Greater,
    Less,
    GreaterEqual,
    LessEqual,
    And,
    Or,
    Unless,
    TrimUpper,
    TrimLower,
    /// MetricsQL's `default` gives the left value, or the right value if the left one is missing.
    Default,
}

impl BinaryOp {
    const ALL: [(Self, &'static str, u8); 19] = [
        (Self::Default, "default", 1),
        (Self::Or, "or", 2),
        (Self::And, "and", 3),
        (Self::Unless, "unless", 3),
        (Self::Equal, "==", 4),
        (Self::NotEqual, "!=", 4),
        (Self::Greater, ">", 4),
        (Self::Less, "<", 4),
        (Self::GreaterEqual, ">=", 4),
        (Self::LessEqual, "<=", 4),
        (Self::TrimUpper, "</", 4),
        (Self::TrimLower, ">/", 4),
        (Self::Add, "+", 5),
        (Self::Sub, "-", 5),
        (Self::Mul, "*", 6),
        (Self::Div, "/", 6),
        (Self::Mod, "%", 6),
        (Self::Atan2, "atan2", 6),
        (Self::Pow, "^", 7),
    ];

    /// Finds an operator by its token, ignoring case.
    pub fn find(text: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(_, n, _)| n.eq_ignore_ascii_case(text))
            .map(|(op, ..)| *op)
    }

    /// Returns the operator as written in a query.
    pub fn as_str(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(op, ..)| *op == self)
            .map_or("", |(_, name, _)| name)
    }

    /// Returns the operator's precedence. A higher number binds more tightly.
    pub fn precedence(self) -> u8 {
        Self::ALL
            .iter()
            .find(|(op, ..)| *op == self)
            .map_or(0, |(.., precedence)| *precedence)
    }

    /// Returns whether the operator compares values.
    pub fn is_comparison(self) -> bool {
        use BinaryOp::{Equal, Greater, GreaterEqual, Less, LessEqual, NotEqual};
        matches!(
            self,
            Equal | NotEqual | Greater | Less | GreaterEqual | LessEqual
        )
    }

    /// Returns whether the operator works on sets of series.
    pub fn is_set(self) -> bool {
        matches!(self, Self::And | Self::Or | Self::Unless)
    }

    /// Returns whether the result is a different metric, so that the name is dropped.
    pub fn changes_metric(self) -> bool {
        use BinaryOp::{Add, Atan2, Div, Mod, Mul, Pow, Sub};
        matches!(self, Add | Sub | Mul | Div | Mod | Pow | Atan2)
    }
}

/// The cardinality of vector matching.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Card {
    /// Each series matches at most one series on the other side.
    #[default]
    OneToOne,
    /// Several left series may match one right series (`group_left`).
    ManyToOne,
    /// One left series may match several right series (`group_right`).
    OneToMany,
    /// Any number of series may match on both sides. Set operators use this.
    ManyToMany,
}

/// How the series of two vectors are matched.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Matching {
    /// Whether the clause is `on` instead of `ignoring`.
    pub on: bool,
    /// The labels of `on` or `ignoring`.
    pub labels: Vec<String>,
    /// The cardinality of the match.
    pub card: Card,
    /// Labels that the "many" side takes from the "one" side.
    pub include: Vec<String>,
    /// `fill_left`: the value of a missing left series.
    pub fill_left: Option<f64>,
    /// `fill_right`: the value of a missing right series.
    pub fill_right: Option<f64>,
}
