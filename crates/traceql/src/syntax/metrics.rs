//! Parses a whole query, with its metrics stages and hints.

use bonghwa_timeseries::{AggregateOp, BinaryOp};

use super::Result;
use super::cursor::Cursor;
use super::expr::{COMPARISON, literal, operator};
use crate::metrics::{After, Function, Metrics};
use crate::spansets::Stage;
use crate::{Expr, Field, Intrinsic, Scope, Value};

const MAX_QUANTILES: usize = 10;

const FUNCTIONS: [(&str, Function); 8] = [
    ("rate", Function::Rate),
    ("count_over_time", Function::Count),
    ("sum_over_time", Function::Sum),
    ("min_over_time", Function::Min),
    ("max_over_time", Function::Max),
    ("avg_over_time", Function::Avg),
    ("quantile_over_time", Function::Quantiles(Vec::new())),
    ("histogram_over_time", Function::Histogram),
];

/// The fields whose values `compare()` counts.
const COMPARED: [Field; 8] = [
    Field::Attributes(Scope::Span),
    Field::Attributes(Scope::Resource),
    Field::Intrinsic(Intrinsic::Name),
    Field::Intrinsic(Intrinsic::Status),
    Field::Intrinsic(Intrinsic::StatusMessage),
    Field::Intrinsic(Intrinsic::Kind),
    Field::Intrinsic(Intrinsic::ScopeName),
    Field::Intrinsic(Intrinsic::ScopeVersion),
];

type Parsed = (Stage, Option<Metrics>);

impl Cursor<'_> {
    pub fn query(&mut self) -> Result<Parsed> {
        let (pipeline, mut metrics) = self.calculation(COMPARISON)?;
        if let Some(metrics) = &mut metrics {
            while self.eat("|") {
                let op = self.one_of(&[
                    ("topk", AggregateOp::Topk),
                    ("bottomk", AggregateOp::Bottomk),
                ]);
                let op = op.ok_or_else(|| self.expected("topk or bottomk"))?;
                metrics
                    .after
                    .push(After::Top(op, self.in_parentheses(Self::count)? as f64));
                self.operations(metrics, COMPARISON)?;
            }
            let is_compare = matches!(metrics.function, Function::Compare { .. });
            self.require(
                !is_compare || metrics.after.is_empty(),
                "compare() must be the last stage",
            )?;
        }
        Ok((pipeline, metrics))
    }

    /// Parses a query with optional arithmetic or comparisons between its series and numbers, as in
    /// `({} | rate()) * 60`. Stops at the first operator whose precedence is below `least`.
    fn calculation(&mut self, least: u8) -> Result<Parsed> {
        let mut ahead = self.clone();
        let leading = ahead
            .number()
            .ok()
            .zip(ahead.take(operator))
            .filter(|_| ahead.rest.starts_with(['(', '{']));
        let (pipeline, mut metrics) = if let Some((scalar, (op, level))) =
            leading.filter(|(_, (_, level))| *level >= least)
        {
            *self = ahead;
            let (pipeline, metrics) = self.nested(|c| c.calculation(level + 1))?;
            let mut metrics =
                metrics.ok_or_else(|| self.expected("a metrics function such as | rate()"))?;
            metrics.after.push(After::Scalar {
                op,
                scalar,
                scalar_left: true,
            });
            (pipeline, Some(metrics))
        } else if self.peek() == "(" && self.clone().in_parentheses(Self::pipeline).is_err() {
            self.in_parentheses(Self::query)?
        } else {
            (
                self.pipeline()?,
                self.eat("|").then(|| self.function()).transpose()?,
            )
        };
        metrics
            .iter_mut()
            .try_for_each(|metrics| self.operations(metrics, least))?;
        Ok((pipeline, metrics))
    }

    fn operations(&mut self, metrics: &mut Metrics, least: u8) -> Result<()> {
        while let Some((op, scalar)) = self.operation(least)? {
            metrics.after.push(After::Scalar {
                op,
                scalar,
                scalar_left: false,
            });
        }
        Ok(())
    }

    /// Parses an operator whose precedence is at least `least`, and evaluates the constant
    /// expression on its right.
    fn operation(&mut self, least: u8) -> Result<Option<(BinaryOp, f64)>> {
        let found = self.take(|token| {
            operator(token).filter(|(_, level)| *level >= least && !token.ends_with('~'))
        });
        let Some((op, level)) = found else {
            return Ok(None);
        };
        let mut scalar = self.number()?;
        while let Some((inner, right)) = self.operation(level + 1)? {
            scalar = bonghwa_timeseries::float_op(inner, scalar, right);
        }
        Ok(Some((op, scalar)))
    }

    /// Parses a number. A duration is converted to seconds, because series hold durations in
    /// seconds.
    fn number(&mut self) -> Result<f64> {
        let sign = if self.eat("-") { -1.0 } else { 1.0 };
        let number = self.take(|token| match literal(token)?.0 {
            Value::Duration(nanos) => Some(nanos as f64 / 1e9),
            other => other.number(),
        });
        number
            .map(|number| sign * number)
            .ok_or_else(|| self.expected("a number"))
    }

    fn count(&mut self) -> Result<i64> {
        self.take(|token| token.parse().ok().filter(|count| *count > 0))
            .ok_or_else(|| self.expected("a whole number above 0"))
    }

    /// Returns whether `|` and a metrics function come next.
    pub fn is_at_function(&self) -> bool {
        let mut ahead = self.clone();
        ahead.eat("|") && (ahead.eat("compare") || ahead.one_of(&FUNCTIONS).is_some())
    }

    fn function(&mut self) -> Result<Metrics> {
        let one = Expr::Constant(Value::Int(1));
        let Some(mut function) = self.one_of(&FUNCTIONS) else {
            let function = self
                .expect("compare")
                .and_then(|()| self.in_parentheses(Self::compare))?;
            let by = COMPARED
                .map(|field| (field.to_string(), self.position_of(field)))
                .into();
            return Ok(Metrics {
                function,
                value: one,
                by,
                after: Vec::new(),
            });
        };
        let value = self.in_parentheses(|c| {
            let value = if matches!(function, Function::Rate | Function::Count) {
                one
            } else {
                c.number_of_spans()?
            };
            if let Function::Quantiles(all) = &mut function {
                *all = c.expect(",").and_then(|()| c.list(Self::number))?;
                all.sort_by(f64::total_cmp);
                all.dedup();
                let are_valid =
                    all.len() <= MAX_QUANTILES && all.iter().all(|p| (0.0..=1.0).contains(p));
                c.require(
                    are_valid,
                    "name up to 10 quantiles between 0 and 1, such as .99",
                )?;
            }
            Ok(value)
        })?;
        let by = if self.eat("by") {
            self.in_parentheses(|c| c.list(Self::field))?
        } else {
            Vec::new()
        };
        Ok(Metrics {
            function,
            value,
            by: by.into_iter().map(|(name, at, _)| (name, at)).collect(),
            after: Vec::new(),
        })
    }

    fn compare(&mut self) -> Result<Function> {
        let filter = self.filter()?;
        let (top, time) = match (if self.eat(",") {
            self.list(Self::count)?
        } else {
            vec![10]
        })[..]
        {
            [top] => (top, i64::MIN..=i64::MAX),
            [top, start, end] if start < end => (top, start..=end - 1),
            _ => {
                return Err(
                    self.expected("a start and a later end in Unix nanoseconds, or neither")
                );
            }
        };
        Ok(Function::Compare {
            filter,
            top: top as usize,
            time,
        })
    }

    /// Parses the hints in `with(...)`, and returns the requested number of exemplars. All other
    /// hints are ignored, because results are always exact and sorted.
    pub fn hints(&mut self) -> Result<Option<usize>> {
        let hint = |c: &mut Self| {
            let name = c.take(|token| {
                token
                    .starts_with(char::is_alphabetic)
                    .then_some(token == "exemplars")
            });
            let is_exemplars = name.ok_or_else(|| c.expected("the name of a hint"))?;
            c.expect("=")?;
            let count = match c.take(literal).map(|(value, _)| value) {
                Some(Value::Bool(false)) => Some(0),
                Some(value) => value.integer().and_then(|count| count.try_into().ok()),
                None => c.string().map(|_| None)?,
            };
            Ok(count.filter(|_| is_exemplars))
        };
        let counts = if self.eat("with") {
            self.in_parentheses(|c| c.list(hint))?
        } else {
            Vec::new()
        };
        Ok(counts.into_iter().flatten().next())
    }
}
