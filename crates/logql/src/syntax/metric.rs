//! Parses metric queries.

use bonghwa_timeseries::plan::Operation;
use bonghwa_timeseries::{
    AggregateOp, BinaryOp, Card, Function, Grouping, Matching, ParseError, float_op,
};

use super::cursor::Cursor;
use super::{Result, Selector, duration_seconds};
use crate::metric::{Expr, Measure, Metric, Range};

/// The longest range or offset: 100 years, in milliseconds.
const MAX_MS: f64 = 3.2e12;

/// Each range aggregation with its function, and what it measures without `unwrap`.
const RANGES: [(&str, Function, Measure); 15] = [
    ("rate", Function::SumOverTime, Measure::Lines),
    ("count_over_time", Function::SumOverTime, Measure::Lines),
    ("absent_over_time", Function::AbsentOverTime, Measure::Lines),
    ("bytes_rate", Function::SumOverTime, Measure::Bytes),
    ("bytes_over_time", Function::SumOverTime, Measure::Bytes),
    ("rate_counter", Function::Rate, Measure::Unwrapped),
    ("sum_over_time", Function::SumOverTime, Measure::Unwrapped),
    ("avg_over_time", Function::AvgOverTime, Measure::Unwrapped),
    ("min_over_time", Function::MinOverTime, Measure::Unwrapped),
    ("max_over_time", Function::MaxOverTime, Measure::Unwrapped),
    (
        "first_over_time",
        Function::FirstOverTime,
        Measure::Unwrapped,
    ),
    ("last_over_time", Function::LastOverTime, Measure::Unwrapped),
    (
        "stddev_over_time",
        Function::StddevOverTime,
        Measure::Unwrapped,
    ),
    (
        "stdvar_over_time",
        Function::StdvarOverTime,
        Measure::Unwrapped,
    ),
    (
        "quantile_over_time",
        Function::QuantileOverTime,
        Measure::Unwrapped,
    ),
];

const AGGREGATIONS: [(&str, AggregateOp); 10] = [
    ("sum", AggregateOp::Sum),
    ("avg", AggregateOp::Avg),
    ("min", AggregateOp::Min),
    ("max", AggregateOp::Max),
    ("count", AggregateOp::Count),
    ("stddev", AggregateOp::Stddev),
    ("stdvar", AggregateOp::Stdvar),
    ("topk", AggregateOp::Topk),
    ("approx_topk", AggregateOp::Topk),
    ("bottomk", AggregateOp::Bottomk),
];

impl Cursor<'_> {
    pub fn metric(&mut self) -> Result<Metric> {
        let root = self.expression(0)?;
        Ok(Metric {
            text: self.text.to_owned(),
            root,
            ranges: std::mem::take(&mut self.ranges),
        })
    }

    /// Parses operands that are joined by operators of at least this precedence.
    fn expression(&mut self, least: u8) -> Result<Expr> {
        let mut left = self.operand()?;
        let applies = |op: &BinaryOp| {
            op.precedence() >= least && !matches!(op, BinaryOp::Default | BinaryOp::Atan2)
        };
        while let Some(op) = self.take(|token| BinaryOp::find(token).filter(applies)) {
            self.deepen()?;
            let (span, return_bool) = (self.last, op.is_comparison() && self.eat("bool"));
            let operation = Operation {
                op,
                matching: self.matching(op)?,
                return_bool,
                keep_names: true,
                span,
            };
            left = match (
                left,
                self.expression(op.precedence() + u8::from(op != BinaryOp::Pow))?,
            ) {
                (Expr::Number(_), _) | (_, Expr::Number(_)) if op.is_set() => {
                    return Err(ParseError::new(
                        self.text,
                        span,
                        "this operator takes no number: write vector(N)",
                    ));
                }
                (Expr::Number(left), Expr::Number(right)) => {
                    Expr::Number(float_op(op, left, right))
                }
                (left, right) => Expr::Binary(left.into(), operation.into(), right.into()),
            };
        }
        Ok(left)
    }

    fn matching(&mut self, op: BinaryOp) -> Result<Matching> {
        let card = if op.is_set() {
            Card::ManyToMany
        } else {
            Card::OneToOne
        };
        let mut matching = Matching {
            card,
            ..Matching::default()
        };
        let Some(on) = self.one_of(&[("on", true), ("ignoring", false)]) else {
            return Ok(matching);
        };
        (matching.on, matching.labels) = (on, self.names()?);
        if let Some(card) = self.one_of(&[
            ("group_left", Card::ManyToOne),
            ("group_right", Card::OneToMany),
        ]) {
            self.require(
                !op.is_set(),
                "and, or and unless take no group modifier: remove it",
            )?;
            matching.card = card;
            if self.peek() == "(" {
                matching.include = self.names()?;
            }
        }
        Ok(matching)
    }

    fn operand(&mut self) -> Result<Expr> {
        if let Some(range) = self.one_of(&RANGES.map(|range| (range.0, range))) {
            self.range(range)
        } else if let Some(op) = self.one_of(&AGGREGATIONS) {
            self.aggregation(op)
        } else if let Some(function) =
            self.one_of(&[("sort", Function::Sort), ("sort_desc", Function::SortDesc)])
        {
            Ok(Expr::Sort(
                function,
                self.tight().in_parentheses(Self::vector)?,
            ))
        } else if self.eat("vector") {
            self.tight().in_parentheses(Self::number).map(Expr::Vector)
        } else if self.eat("label_replace") {
            self.tight().in_parentheses(Self::label_replace)
        } else if self.peek() == "(" {
            self.in_parentheses(|c| c.expression(0))
        } else if self.tokens == 0 {
            self.number()
                .map(Expr::Number)
                .map_err(|_| self.expected("a function, or a selector such as {app=\"shop\"}"))
        } else {
            self.number()
                .map(Expr::Number)
                .map_err(|_| self.expected("a number, or a function such as count_over_time"))
        }
    }

    fn vector(&mut self) -> Result<Box<Expr>> {
        let inner = self.expression(0)?;
        self.require(
            !matches!(inner, Expr::Number(_)),
            "this function takes no number: write vector(N)",
        )?;
        Ok(inner.into())
    }

    fn label_replace(&mut self) -> Result<Expr> {
        let inner = self.vector()?;
        let texts: Vec<String> = (0..4)
            .map(|_| self.expect(",").and_then(|()| self.string()))
            .collect::<Result<_>>()?;
        self.regex(&texts[3])?;
        Ok(Expr::LabelReplace(inner, texts))
    }

    fn names(&mut self) -> Result<Vec<String>> {
        self.in_parentheses(|c| {
            if c.peek() == ")" {
                Ok(Vec::new())
            } else {
                c.list(",", Self::name)
            }
        })
    }

    fn grouping(&mut self) -> Result<Option<Grouping>> {
        let Some(without) = self.one_of(&[("by", false), ("without", true)]) else {
            return Ok(None);
        };
        Ok(Some(Grouping {
            without,
            labels: self.names()?,
        }))
    }

    fn aggregation(&mut self, op: AggregateOp) -> Result<Expr> {
        let is_approximate =
            self.text[self.last.start..self.last.end].eq_ignore_ascii_case("approx_topk");
        let before = self.grouping()?;
        let (count, inner) = self.tight().in_parentheses(|c| {
            let count = op.param().map(|_| c.number()).transpose()?;
            if let Some(count) = count {
                c.require(
                    count >= 1.0 && count.fract() == 0.0,
                    "the count must be a whole number above 0",
                )?;
                c.expect(",")?;
            }
            Ok((count, c.vector()?))
        })?;
        let grouping = if before.is_some() {
            before
        } else {
            self.grouping()?
        }
        .unwrap_or_default();
        self.require(
            !is_approximate || grouping == Grouping::default(),
            "approx_topk takes no grouping: use topk",
        )?;
        if let Expr::Range(at) = *inner {
            self.ranges[at].group_early(op, &grouping);
        }
        Ok(Expr::Aggregate {
            op,
            count,
            grouping,
            inner,
        })
    }

    fn range(&mut self, (name, function, plain): (&str, Function, Measure)) -> Result<Expr> {
        let (span, text) = (self.last, self.text);
        let wrong = |problem: &str| Err(ParseError::new(text, span, format!("{name} {problem}")));
        let (quantile, selector, (range_ms, offset_ms)) = self.tight().in_parentheses(|c| {
            let quantile = (function == Function::QuantileOverTime)
                .then(|| c.number())
                .transpose()?;
            quantile.map_or(Ok(()), |_| c.expect(","))?;
            let (selector, window) = c.lines_in_window()?;
            Ok((
                quantile,
                selector,
                window.ok_or_else(|| c.expected("a range such as [5m]"))?,
            ))
        })?;
        let unwrapped = selector.pipeline.unwrapped().cloned();
        let measure = if unwrapped.is_some() {
            Measure::Unwrapped
        } else {
            plain
        };
        if measure != plain && !matches!(name, "rate" | "absent_over_time") {
            return wrong("does not work with unwrap: remove unwrap, or use sum_over_time");
        }
        if measure == Measure::Unwrapped && unwrapped.is_none() {
            return wrong("needs a value: add | unwrap LABEL");
        }
        let mut grouping = match (self.grouping()?, function) {
            (Some(_), Function::SumOverTime | Function::AbsentOverTime | Function::Rate) => {
                return wrong("takes no grouping: put it into sum by (...)");
            }
            (Some(grouping), _) => grouping,
            (None, _) => Grouping {
                without: function != Function::AbsentOverTime,
                labels: Vec::new(),
            },
        };
        grouping
            .labels
            .extend(unwrapped.filter(|_| grouping.without));
        let per_second = name.ends_with("rate");
        self.ranges.push(Range {
            selector,
            measure,
            function,
            per_second,
            quantile,
            grouping,
            range_ms,
            offset_ms,
            span,
        });
        Ok(Expr::Range(self.ranges.len() - 1))
    }

    /// Parses a selector with its range and offset. The range and offset may come before or after
    /// the pipeline.
    fn lines_in_window(&mut self) -> Result<(Selector, Option<(i64, i64)>)> {
        let (mut selector, mut window) = if self.peek() == "(" {
            self.in_parentheses(Self::lines_in_window)?
        } else {
            (self.streams()?, None)
        };
        self.stages(&mut selector.pipeline)?;
        if window.is_none() && self.eat("[") {
            let range_ms = self.millis()?;
            self.require(range_ms > 0, "the range must be at least 1ms")?;
            self.expect("]")?;
            window = Some((
                range_ms,
                if self.eat("offset") {
                    self.millis()?
                } else {
                    0
                },
            ));
            self.stages(&mut selector.pipeline)?;
        }
        Ok((selector, window))
    }

    fn millis(&mut self) -> Result<i64> {
        let (millis, ()) = self.signed("a duration such as 5m", |token| {
            Some((duration_seconds(token)? * 1e3, ()))
        })?;
        self.require(millis.abs() <= MAX_MS, "the duration may be at most 100y")
            .map(|()| millis.round() as i64)
    }
}
