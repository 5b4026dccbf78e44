//! A metric query: range aggregations of lines, and a tree of operations above them.

use bonghwa_timeseries::plan::Operation;
use bonghwa_timeseries::{AggregateOp, BinaryOp, Function, Grouping, Span};

use crate::filter::LabelFilter;
use crate::line::{ERROR, ERROR_DETAILS};
use crate::pipeline::Stage;
use crate::{Category, LabelSet, Merge, Selector, Wanted};

/// A query whose result is numbers.
pub struct Metric {
    pub(crate) text: String,
    pub(crate) root: Expr,
    pub(crate) ranges: Vec<Range>,
}

pub(crate) enum Expr {
    Number(f64),
    Vector(f64),
    /// The index of a range aggregation in [`Metric::ranges`].
    Range(usize),
    Aggregate {
        op: AggregateOp,
        count: Option<f64>,
        grouping: Grouping,
        inner: Box<Expr>,
    },
    Sort(Function, Box<Expr>),
    LabelReplace(Box<Expr>, Vec<String>),
    Binary(Box<Expr>, Box<Operation>, Box<Expr>),
}

/// The value that each log line contributes to a metric query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Each line counts as 1.
    Lines,
    /// Each line contributes its length in bytes.
    Bytes,
    /// Each line contributes the number that the `unwrap` stage reads from a label.
    Unwrapped,
}

/// A range aggregation, such as `rate({app="shop"}[5m])`.
#[derive(Clone)]
pub struct Range {
    /// Selects the log lines to aggregate.
    pub selector: Selector,
    /// The number that each line contributes.
    pub measure: Measure,
    pub(crate) function: Function,
    pub(crate) per_second: bool,
    pub(crate) quantile: Option<f64>,
    /// The labels by which log lines are grouped into series.
    pub(crate) grouping: Grouping,
    pub(crate) range_ms: i64,
    pub(crate) offset_ms: i64,
    pub(crate) span: Span,
}

impl Metric {
    /// Returns the range aggregation at this position in the query text.
    pub fn range(&self, span: Span) -> Option<&Range> {
        self.ranges.iter().find(|range| range.span == span)
    }

    /// Returns whether the query can return a series because log lines are absent, as
    /// `absent_over_time` does.
    pub fn tests_absence(&self) -> bool {
        fn fills_in(expr: &Expr) -> bool {
            match expr {
                Expr::Number(_) | Expr::Range(_) => false,
                Expr::Vector(_) => true,
                Expr::Aggregate { inner, .. }
                | Expr::Sort(_, inner)
                | Expr::LabelReplace(inner, _) => fills_in(inner),
                Expr::Binary(left, by, right) => {
                    by.op == BinaryOp::Unless || fills_in(left) || fills_in(right)
                }
            }
        }
        fills_in(&self.root)
            || self
                .ranges
                .iter()
                .any(|range| range.function == Function::AbsentOverTime)
    }
}

impl Range {
    /// Returns the labels that tell series apart.
    pub fn output(&self) -> Wanted {
        if self.grouping.without {
            Wanted::All
        } else {
            Wanted::of(&self.grouping.labels)
        }
    }

    /// Returns how the values of several log lines can be merged into one sample without changing
    /// the result.
    pub fn merge(&self) -> Merge {
        match self.function {
            Function::SumOverTime | Function::AbsentOverTime => Merge::Sum,
            Function::MinOverTime => Merge::Min,
            Function::MaxOverTime => Merge::Max,
            _ => Merge::Never,
        }
    }

    /// Reduces a line's labels to the sorted labels of its series. Fails if a stage has failed on
    /// the line.
    pub fn to_series(&self, labels: &mut LabelSet) -> Result<(), String> {
        if let Some(error) = labels
            .find(ERROR)
            .filter(|error| !error.is_empty() && !self.asks_for_errors())
        {
            let details = labels.get(ERROR_DETAILS);
            return Err(format!(
                "pipeline error: '{error}' ({details}): skip such lines with | {ERROR}=\"\""
            ));
        }
        let Grouping {
            without,
            labels: names,
        } = &self.grouping;
        labels.retain(|name, value, category| {
            let is_named = names.iter().any(|own| own == name);
            !value.is_empty()
                && if *without {
                    !is_named && category != Category::Hidden
                } else {
                    is_named
                }
        });
        labels.sort();
        Ok(())
    }

    /// Returns whether the query groups by `__error__`, or selects only lines that have one.
    fn asks_for_errors(&self) -> bool {
        let selects = |s: &Stage| matches!(s, Stage::Label(LabelFilter::Text(m)) if m.name == ERROR && !m.matches(""));
        self.selector.pipeline.0.iter().any(selects)
            || !self.grouping.without && self.grouping.labels.iter().any(|name| name == ERROR)
    }

    /// Applies the `by` or `without` clause of the enclosing aggregation to this range aggregation,
    /// so that fewer labels are read. Does nothing if that could change the result.
    pub(crate) fn group_early(&mut self, op: AggregateOp, outer: &Grouping) {
        use {AggregateOp as Op, Function as F};
        if !matches!(
            (op, self.function),
            (Op::Sum, F::SumOverTime) | (Op::Min, F::MinOverTime) | (Op::Max, F::MaxOverTime)
        ) {
            return;
        }
        let keeps =
            |grouping: &Grouping, name: &String| grouping.labels.contains(name) != grouping.without;
        let (own, without) = (&self.grouping, self.grouping.without && outer.without);
        let names = own.labels.iter().chain(&outer.labels);
        let labels = names
            .filter(|name| without || keeps(own, name) && keeps(outer, name))
            .cloned()
            .collect();
        self.grouping = Grouping { without, labels };
    }
}
