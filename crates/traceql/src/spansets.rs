//! Evaluates the pipeline of a query on one trace. A spanset is a group of spans from that trace.

use std::collections::BTreeMap;

use bonghwa_timeseries::{AggregateOp, BinaryOp};

use crate::{Expr, Field, Query, Trace, Value};

/// A group of spans that a query selected in one trace.
#[derive(Clone, Debug, Default)]
pub struct Spanset {
    /// The sorted positions of the spans in [`Trace::spans`].
    pub spans: Vec<usize>,
    /// The results of the query's `by()` stages and aggregates for this group. Each is named by its
    /// text in the query, such as `count()`.
    pub attributes: Vec<(String, Value<'static>)>,
}

/// A stage of a pipeline. It turns spansets into other spansets.
#[derive(Clone)]
pub(crate) enum Stage {
    Filter(Expr),
    Combine(Box<Stage>, Operator, Box<Stage>),
    Pipeline(Vec<Stage>),
    By(String, Expr),
    Coalesce,
    /// Keeps the spansets whose aggregates pass a filter, as in `count() > 2`. In this filter,
    /// `Expr::Field(i)` refers to the aggregate at index `i`.
    Having(Expr, Vec<Aggregate>),
}

#[derive(Clone)]
pub(crate) struct Aggregate {
    pub text: String,
    pub op: AggregateOp,
    pub of: Expr,
}

#[derive(Clone, Copy)]
pub(crate) enum Operator {
    And,
    Or,
    /// Selects the spans of the right side that have this relation to a span of the left side.
    Related(Relation),
    /// Selects the spans of the right side that lack the relation.
    Unrelated(Relation),
    /// Selects the related spans of both sides.
    Union(Relation),
}

#[derive(Clone, Copy)]
pub(crate) enum Relation {
    Child,
    Parent,
    Descendant,
    Ancestor,
    Sibling,
}

impl Query {
    /// Returns the groups of spans that the query selects in a trace.
    pub fn spansets(&self, trace: &Trace) -> Vec<Spanset> {
        let all = Spanset {
            spans: (0..trace.spans.len()).collect(),
            attributes: Vec::new(),
        };
        self.pipeline.apply(trace, &self.fields, vec![all])
    }

    /// Returns a filter on single spans. Every span that the query selects passes it.
    pub fn candidates(&self) -> Expr {
        self.pipeline.candidates(&self.fields)
    }

    /// Returns additional filters on single spans. A trace can match the query only if each of
    /// these filters accepts at least one of its spans.
    pub fn companions(&self) -> Vec<Expr> {
        self.pipeline.companions(&self.fields)
    }

    /// Returns whether the query needs whole traces. If it does not, the [`Query::candidates`]
    /// filter alone decides which spans match.
    pub fn needs_traces(&self) -> bool {
        self.fields.iter().any(Field::needs_trace) || !self.pipeline.is_filter()
    }
}

impl Stage {
    fn is_filter(&self) -> bool {
        match self {
            Stage::Filter(_) => true,
            Stage::Pipeline(stages) => stages.iter().all(Stage::is_filter),
            Stage::Combine(left, Operator::Or, right) => left.is_filter() && right.is_filter(),
            _ => false,
        }
    }

    fn candidates(&self, fields: &[Field]) -> Expr {
        match self {
            Stage::Filter(filter) => filter.without_trace(fields),
            Stage::Combine(_, Operator::Related(_) | Operator::Unrelated(_), right) => {
                right.candidates(fields)
            }
            Stage::Combine(left, _, right) => left
                .candidates(fields)
                .join(BinaryOp::Or, right.candidates(fields)),
            Stage::Pipeline(stages) => stages.iter().fold(Expr::TRUE, |all, stage| {
                all.join(BinaryOp::And, stage.candidates(fields))
            }),
            Stage::By(..) | Stage::Coalesce | Stage::Having(..) => Expr::TRUE,
        }
    }

    fn companions(&self, fields: &[Field]) -> Vec<Expr> {
        match self {
            Stage::Combine(
                left,
                op @ (Operator::And | Operator::Related(_) | Operator::Union(_)),
                right,
            ) => {
                let sides = if matches!(op, Operator::Related(_)) {
                    vec![left]
                } else {
                    vec![left, right]
                };
                let own = sides
                    .into_iter()
                    .map(|side| side.candidates(fields))
                    .filter(|own| !own.is_true());
                own.chain(left.companions(fields))
                    .chain(right.companions(fields))
                    .collect()
            }
            Stage::Pipeline(stages) => stages
                .iter()
                .flat_map(|stage| stage.companions(fields))
                .collect(),
            _ => Vec::new(),
        }
    }

    fn apply(&self, trace: &Trace, fields: &[Field], mut sets: Vec<Spanset>) -> Vec<Spanset> {
        let value = |expr: &Expr, span: usize| {
            expr.evaluate(&|field| trace.value(fields, span, field))
                .first()
                .owned()
        };
        match self {
            Stage::Filter(filter) => {
                sets.iter_mut().for_each(|set| {
                    set.spans
                        .retain(|span| value(filter, *span) == Value::Bool(true))
                });
            }
            Stage::Combine(left, op, right) => sets.iter_mut().for_each(|set| {
                let [left, right] =
                    [left, right].map(|side| union(side.apply(trace, fields, vec![set.clone()])));
                set.spans = op.apply(trace, &left, &right);
            }),
            Stage::Pipeline(stages) => {
                sets = stages
                    .iter()
                    .fold(sets, |sets, stage| stage.apply(trace, fields, sets))
            }
            Stage::By(text, expr) => {
                sets = sets
                    .iter()
                    .flat_map(|set| set.split(text, |span| value(expr, span)))
                    .collect()
            }
            Stage::Coalesce => {
                sets = vec![Spanset {
                    spans: union(sets),
                    attributes: Vec::new(),
                }]
            }
            Stage::Having(filter, aggregates) => {
                sets.retain_mut(|Spanset { spans, attributes }| {
                    let first = attributes.len();
                    attributes.extend(aggregates.iter().map(|a| {
                        (
                            a.text.clone(),
                            a.apply(spans.iter().map(|s| value(&a.of, *s))),
                        )
                    }));
                    filter.holds(&|at| attributes[first + at].1.borrowed())
                })
            }
        }
        sets.retain(|set| !set.spans.is_empty());
        sets
    }
}

fn union(sets: Vec<Spanset>) -> Vec<usize> {
    sorted(sets.into_iter().flat_map(|set| set.spans).collect())
}

fn sorted(mut spans: Vec<usize>) -> Vec<usize> {
    spans.sort();
    spans.dedup();
    spans
}

impl Spanset {
    fn split(&self, text: &str, value: impl Fn(usize) -> Value<'static>) -> Vec<Spanset> {
        let mut groups = BTreeMap::new();
        for (span, value) in self.spans.iter().map(|span| (*span, value(*span))) {
            let group = groups
                .entry(format!("{value:?}"))
                .or_insert_with(|| Spanset {
                    spans: Vec::new(),
                    attributes: [self.attributes.clone(), vec![(text.into(), value)]].concat(),
                });
            group.spans.push(span);
        }
        groups.into_values().collect()
    }
}

impl Aggregate {
    /// Aggregates the values that are numbers, and ignores the others. Returns nil if there is no
    /// number.
    fn apply(&self, values: impl Iterator<Item = Value<'static>>) -> Value<'static> {
        let numbers = Vec::from_iter(values.filter(|value| value.number().is_some()));
        let order = |a: &&Value, b: &&Value| a.order(b).unwrap_or(std::cmp::Ordering::Equal);
        let sum = numbers
            .iter()
            .cloned()
            .reduce(|sum, value| sum.calculate(BinaryOp::Add, &value));
        let result = match self.op {
            AggregateOp::Min => numbers.iter().min_by(order).cloned(),
            AggregateOp::Max => numbers.iter().max_by(order).cloned(),
            AggregateOp::Avg => {
                sum.map(|sum| sum.calculate(BinaryOp::Div, &Value::Float(numbers.len() as f64)))
            }
            _ => sum,
        };
        result.unwrap_or_default()
    }
}

impl Operator {
    fn apply(self, trace: &Trace, left: &[usize], right: &[usize]) -> Vec<usize> {
        match self {
            Operator::And if left.is_empty() || right.is_empty() => Vec::new(),
            Operator::And | Operator::Or => sorted([left, right].concat()),
            Operator::Related(relation) => relation.select(trace, left, right, true),
            Operator::Unrelated(relation) => relation.select(trace, left, right, false),
            Operator::Union(relation) => sorted(
                [
                    relation.select(trace, left, right, true),
                    relation.inverse().select(trace, right, left, true),
                ]
                .concat(),
            ),
        }
    }
}

impl Relation {
    fn inverse(self) -> Self {
        match self {
            Relation::Child => Relation::Parent,
            Relation::Parent => Relation::Child,
            Relation::Descendant => Relation::Ancestor,
            Relation::Ancestor => Relation::Descendant,
            Relation::Sibling => Relation::Sibling,
        }
    }

    /// Returns the spans of `right` that have this relation to some span of `left`. If `has` is
    /// false, returns the other spans of `right` instead. Both lists must be sorted.
    fn select(
        self,
        Trace { nodes, .. }: &Trace,
        left: &[usize],
        right: &[usize],
        has: bool,
    ) -> Vec<usize> {
        let mut parents = Vec::from_iter(left.iter().filter_map(|span| nodes[*span].parent));
        parents.sort_unstable();
        let children = |of: usize| {
            parents.partition_point(|p| *p <= of) - parents.partition_point(|p| *p < of)
        };
        let is_left = |span: usize| left.binary_search(&span).is_ok();
        let (mut earlier, mut covered) = (left.iter().peekable(), 0);
        let mut is_related = |span: usize| match self {
            Relation::Child => nodes[span].parent.is_some_and(is_left),
            Relation::Parent => children(span) > 0,
            Relation::Sibling => nodes[span]
                .parent
                .is_some_and(|parent| children(parent) > usize::from(is_left(span))),
            Relation::Ancestor => left
                .get(left.partition_point(|own| *own <= span))
                .is_some_and(|next| *next < nodes[span].end),
            Relation::Descendant => {
                while let Some(own) = earlier.next_if(|own| **own < span) {
                    covered = nodes[*own].end.max(covered);
                }
                span < covered
            }
        };
        right
            .iter()
            .copied()
            .filter(|span| is_related(*span) == has)
            .collect()
    }
}
