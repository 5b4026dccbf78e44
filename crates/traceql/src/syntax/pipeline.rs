//! Parses spanset filters, their operators, and the stages of a pipeline.

use bonghwa_timeseries::AggregateOp;

use super::Result;
use super::cursor::Cursor;
use super::expr::{COMPARISON, Typed};
use crate::spansets::{Aggregate, Operator, Relation, Stage};
use crate::{Expr, Type, Value};

fn structural(token: &str) -> Option<Operator> {
    let relation = match token.strip_prefix(['!', '&']).unwrap_or(token) {
        ">" => Relation::Child,
        "<" => Relation::Parent,
        ">>" => Relation::Descendant,
        "<<" => Relation::Ancestor,
        "~" => Relation::Sibling,
        _ => return None,
    };
    Some(match &token[..1] {
        "!" => Operator::Unrelated(relation),
        "&" => Operator::Union(relation),
        _ => Operator::Related(relation),
    })
}

impl Cursor<'_> {
    /// Parses pipeline stages until it reaches a metrics function or the end of the pipeline.
    pub fn pipeline(&mut self) -> Result<Stage> {
        let mut stages = vec![self.stage()?];
        while !self.is_at_function() && self.eat("|") {
            stages.push(self.stage()?);
        }
        Ok(Stage::Pipeline(stages))
    }

    fn stage(&mut self) -> Result<Stage> {
        let start = self.text.len() - self.rest.len();
        if self
            .rest
            .trim_start_matches(|c: char| c == '(' || c.is_whitespace())
            .starts_with('{')
        {
            self.logical()
        } else if self.eat("by") {
            let (key, _) = self.in_parentheses(Self::of_spans)?;
            self.add_set_attribute()?;
            Ok(Stage::By(self.text[start..self.last.end].into(), key))
        } else if self.eat("select") {
            self.in_parentheses(|c| c.list(Self::field))
                .map(|_| Stage::Filter(Expr::TRUE))
        } else if self.eat("coalesce") {
            self.in_parentheses(|_| Ok(Stage::Coalesce))
        } else {
            self.aggregates = Some(Vec::new());
            let (filter, kind) = self.expression(COMPARISON)?;
            self.require(
                kind == Type::Boolean && filter.reads(&|_| true),
                "compare an aggregate with a value, as in count() > 2",
            )?;
            Ok(Stage::Having(
                filter,
                self.aggregates.take().unwrap_or_default(),
            ))
        }
    }

    /// Counts one more `by()` stage or aggregate, and fails if there are too many. The limit bounds
    /// memory, because each of them adds a value to every spanset, and a trace can have one spanset
    /// per span.
    fn add_set_attribute(&mut self) -> Result<()> {
        self.set_attributes += 1;
        self.require(
            self.set_attributes <= 10,
            "the query has more than 10 by() stages and aggregates: use fewer",
        )
    }

    fn logical(&mut self) -> Result<Stage> {
        let mut left = self.structure()?;
        while let Some(op) = self.one_of(&[("&&", Operator::And), ("||", Operator::Or)]) {
            left = Stage::Combine(left.into(), op, self.structure()?.into());
        }
        Ok(left)
    }

    fn structure(&mut self) -> Result<Stage> {
        let side = |c: &mut Self| {
            if c.peek() == "(" {
                c.in_parentheses(Self::pipeline)
            } else {
                c.filter().map(Stage::Filter)
            }
        };
        let mut left = side(self)?;
        while let Some(op) = self.take(structural) {
            left = Stage::Combine(left.into(), op, side(self)?.into());
        }
        Ok(left)
    }

    /// Parses a condition between braces.
    pub fn filter(&mut self) -> Result<Expr> {
        self.expect("{")?;
        let (filter, kind) = if self.peek() == "}" {
            (Expr::TRUE, Type::Boolean)
        } else {
            self.expression(0)?
        };
        self.expect("}")?;
        self.require(
            kind.may_be(Type::Boolean),
            "the braces must hold a condition: compare this value with another",
        )?;
        Ok(filter)
    }

    /// Parses an expression, and fails if it reads no span field.
    fn of_spans(&mut self) -> Result<Typed> {
        let typed = self.expression(0)?;
        self.require(
            typed.0.reads(&|_| true),
            "this expression is the same for all spans: name a field",
        )
        .map(|()| typed)
    }

    /// Parses an expression that gives a number for each span.
    pub fn number_of_spans(&mut self) -> Result<Expr> {
        let (number, kind) = self.of_spans()?;
        self.require(
            kind.may_be(Type::Number),
            "this function needs a number: name a field such as duration",
        )
        .map(|()| number)
    }

    /// Parses an aggregate such as `avg(duration)`.
    pub fn aggregate(&mut self) -> Result<Typed> {
        use AggregateOp::{Avg, Count, Max, Min, Sum};
        let op = self.one_of(&[
            ("count", Count),
            ("avg", Avg),
            ("min", Min),
            ("max", Max),
            ("sum", Sum),
        ]);
        let op = op.ok_or_else(|| {
            self.expected("a filter in braces, an aggregate such as count(), or another stage")
        })?;
        let (start, mut aggregates) = (self.last.start, self.aggregates.take().unwrap_or_default());
        let of = self.in_parentheses(|c| {
            if op == Count {
                Ok(Expr::Constant(Value::Int(1)))
            } else {
                c.number_of_spans()
            }
        })?;
        self.add_set_attribute()?;
        aggregates.push(Aggregate {
            text: self.text[start..self.last.end].into(),
            op,
            of,
        });
        Ok((
            Expr::Field(self.aggregates.insert(aggregates).len() - 1),
            Type::Number,
        ))
    }
}
