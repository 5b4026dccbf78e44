//! Evaluates a query: plans it, folds its series, and computes the answer.
//!
//! A language compiles its query to a `plan` whose leaves are selectors. A `fold` turns each series
//! into a row of values by step (`window`, `range`, `rate`, `range_histogram`, `widened`),
//! transforms it (`maps`) and adds it to its group (`group`). `run` evaluates the nodes above the
//! leaves (`binary`, `topk`, `names`, `histograms`, `info`). The result is an `answer` with
//! `annotations`, which `parts` splits by steps. `encoding` serializes answers, and `fold_encoding`
//! serializes folds. Both use `chunks` and `bytes`.

mod annotations;
mod answer;
pub(crate) mod binary;
mod bytes;
mod cells;
mod chunks;
mod dates;
mod encoding;
pub(crate) mod fold;
mod fold_encoding;
pub(crate) mod group;
mod histograms;
pub(crate) mod info;
mod loaded;
pub(crate) mod maps;
pub(crate) mod names;
mod ops;
mod parts;
pub(crate) mod range;
mod range_histogram;
mod rate;
pub(crate) mod rows;
mod run;
mod selection;
mod starts;
mod sums;
mod topk;
mod widened;
pub(crate) mod window;

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

pub use annotations::Annotations;
pub use answer::{Answer, Point, Sample, SeriesPoints, Stats, Value};
pub use chunks::DecodeError;
pub(crate) use dates::rfc3339;
pub use encoding::{Decoder, Encoder};
pub use fold::Fold;
pub use fold_encoding::{FoldDecoder, FoldEncoder};
pub use ops::float_op;
pub use parts::{Part, Parts};
pub use selection::{STALE_BITS, Selection, Series, Windows};
pub use starts::Start;

use crate::Type;
use crate::error::Error;
use crate::labels::Labels;
use crate::plan::{Builder, Compile, Compiled, Grid, Leaf, Plan, Read};
use fold::Usage;

/// The limits of a query. Exceeding them fails with [`Error::Limit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of samples to read.
    pub samples: u64,
    /// The maximum number of series to read.
    pub series: u64,
    /// The maximum number of values in memory. Each series or group needs one value per step.
    pub points: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            samples: u64::MAX,
            series: u64::MAX,
            points: u64::MAX,
        }
    }
}

/// A memory budget that concurrent queries share.
pub trait Memory: fmt::Debug + Send + Sync {
    /// Reserves memory for this many more points. Fails if there is no room.
    fn keep(&self, points: u64) -> Result<(), Error>;

    /// Releases this many points.
    fn let_go(&self, points: u64);
}

/// The evaluation times and the limits of a query.
#[derive(Clone, Debug)]
pub struct Params {
    /// The time of the first step, in Unix milliseconds.
    pub start_ms: i64,
    /// The upper bound of the step times. It equals the start for an instant query.
    pub end_ms: i64,
    /// The interval between steps, or 0 for an instant query.
    pub step_ms: i64,
    /// How old a sample may be to count as the present value.
    pub lookback_ms: i64,
    /// The default step of subqueries.
    pub subquery_step_ms: i64,
    /// The query's limits on samples, series and points.
    pub limits: Limits,
    /// The caller sets this flag to cancel the query.
    pub cancel: Option<Arc<AtomicBool>>,
    /// The shared memory budget. Every point that the query holds in memory counts against it.
    pub memory: Option<Arc<dyn Memory>>,
    /// Whether to return a matrix even for one step, as for a range query whose end equals its
    /// start.
    pub range_query: bool,
    /// Whether to count the samples that each step uses, for [`Stats::steps`].
    pub count_steps: bool,
}

/// The largest allowed time, in milliseconds. It keeps offsets from overflowing.
const MAX_TIME: i64 = 9_000_000_000_000_000;

impl Params {
    /// Creates an instant query with Prometheus' lookback of 5 minutes.
    pub fn instant(time_ms: i64) -> Self {
        Self {
            start_ms: time_ms,
            end_ms: time_ms,
            step_ms: 0,
            lookback_ms: 300_000,
            subquery_step_ms: 60_000,
            limits: Limits::default(),
            cancel: None,
            memory: None,
            range_query: false,
            count_steps: false,
        }
    }

    /// Creates a range query with Prometheus' lookback of 5 minutes.
    pub fn range(start_ms: i64, end_ms: i64, step_ms: i64) -> Self {
        Self {
            end_ms,
            step_ms,
            range_query: true,
            ..Self::instant(start_ms)
        }
    }

    fn check(&self) -> Result<(), Error> {
        let wrong = |message: &str| Err(Error::Params(message.to_owned()));
        if self.end_ms < self.start_ms {
            return wrong("end timestamp must not be before start time");
        }
        if self.step_ms <= 0 && (self.range_query || self.end_ms > self.start_ms) {
            return wrong(
                "zero or negative query resolution step widths are not accepted. Try a positive integer",
            );
        }
        if self.lookback_ms <= 0 || self.subquery_step_ms <= 0 {
            return wrong("lookback and the step of subqueries must be greater than 0");
        }
        if self.start_ms.abs() > MAX_TIME || self.end_ms.abs() > MAX_TIME {
            return wrong("start and end must lie within 285,000 years of 1970");
        }
        Ok(())
    }
}

/// The data that the folds of a selection keep in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keeps {
    /// Raw samples, because scalar arguments are not known yet.
    Samples,
    /// One value per step for this many series. Each series is in one fold.
    Series(usize),
    /// One value per step for this many groups. A group may be in every fold.
    Groups(usize),
}

/// A planned query. It lists the series to read, and computes the answer from them.
#[derive(Debug)]
pub struct Evaluation {
    text: String,
    kind: Type,
    is_ordered: bool,
    size: Option<u64>,
    plan: Arc<Plan>,
    usage: Arc<Usage>,
    selections: Vec<Selection>,
    is_range: bool,
    /// How far the step alignment of subqueries can shift the time range that a selector reads.
    slack_ms: i64,
}

impl Evaluation {
    /// Plans a query.
    pub fn new(query: &dyn Compile, params: Params) -> Result<Self, Error> {
        params.check()?;
        let kind = query.value_type();
        let is_range = params.range_query || params.end_ms > params.start_ms;
        if is_range && matches!(kind, Type::String | Type::Matrix) {
            let kind = kind.name();
            let message = format!(
                "invalid expression type {kind:?} for range query, must be Scalar or instant Vector"
            );
            return Err(Error::Params(message));
        }
        let usage = Usage::new(&params);
        let steps = ((params.end_ms - params.start_ms) / params.step_ms.max(1) + 1) as u64;
        if steps > params.limits.points {
            return Err(Error::Limit {
                what: "points",
                reached: steps,
                limit: params.limits.points,
            });
        }
        let grid = Grid {
            start: params.start_ms,
            step: params.step_ms.max(1),
            len: steps as usize,
        };
        let mut builder = Builder {
            params,
            leaves: Vec::new(),
            usage,
        };
        let Compiled {
            root,
            is_ordered,
            slack_ms,
            size,
        } = query.compile(&mut builder, grid)?;
        let plan = Plan {
            leaves: builder.leaves,
            root,
            grid,
        };
        let selections = plan
            .leaves
            .iter()
            .map(|leaf| leaf.selection.clone())
            .collect();
        let (plan, usage) = (Arc::new(plan), Arc::new(builder.usage));
        Ok(Self {
            text: query.text().to_owned(),
            kind,
            is_ordered,
            size,
            plan,
            usage,
            selections,
            is_range,
            slack_ms,
        })
    }

    /// Returns the selections to read and fold. Empty for a query such as `1 + 1`.
    pub fn selections(&self) -> &[Selection] {
        &self.selections
    }

    /// Returns how far a step looks back and ahead for samples, in milliseconds. The second value
    /// is negative if a step uses only older samples. Valid only if the query reads series and
    /// [`Compile::is_divisible`] is true.
    pub fn reach_ms(&self) -> Option<(i64, i64)> {
        let (first, last) = (
            self.plan.grid.start,
            self.plan.grid.time(self.plan.grid.len.saturating_sub(1)),
        );
        let min = self
            .selections
            .iter()
            .map(|selection| selection.min_ms)
            .min()?;
        let max = self
            .selections
            .iter()
            .map(|selection| selection.max_ms)
            .max()?;
        let wider = |ms: i64| ms.saturating_add(self.slack_ms);
        Some((
            wider(first.saturating_sub(min)),
            wider(max.saturating_sub(last)),
        ))
    }

    /// Creates a fold for a selection. Use one per thread. Returns `None` if the index is out of
    /// range.
    pub fn fold(&self, selection: usize) -> Option<Fold> {
        (selection < self.plan.leaves.len())
            .then(|| Fold::new(self.plan.clone(), self.usage.clone(), selection))
    }

    /// Predicts the data that a selection's folds would keep for these series.
    pub fn keeps<'a>(
        &self,
        selection: usize,
        series: impl ExactSizeIterator<Item = &'a Labels>,
    ) -> Keeps {
        match self.plan.leaves.get(selection) {
            Some(Leaf {
                read: Read::Raw, ..
            })
            | None => Keeps::Samples,
            Some(Leaf { group: None, .. }) => Keeps::Series(series.len()),
            Some(Leaf {
                group: Some(group), ..
            }) => {
                let (mut keys, mut key) = (HashSet::new(), Vec::new());
                for labels in series {
                    group.by.key(labels, &mut key);
                    if !keys.contains(key.as_slice()) {
                        keys.insert(key.clone());
                    }
                }
                Keeps::Groups(keys.len())
            }
        }
    }

    /// Estimates how many values [`Evaluation::finish`] will process. Returns `None` for
    /// subqueries, which have their own steps, and for `@`, whose result is repeated.
    pub fn work(&self) -> Option<u64> {
        let vectors = (self.plan.grid.len as u64).saturating_mul(self.size?);
        Some(self.usage.points.load(Relaxed).saturating_add(vectors))
    }

    /// Computes the answer from the folds of all selections. A selection without series needs no
    /// fold.
    pub fn finish(self, folds: Vec<Fold>) -> Result<Answer, Error> {
        let mut run = run::Run::new(&self.plan, &self.usage, folds)?;
        let value = if let Some(series) = run.matrix(&self.plan.grid)? {
            answer::samples(series)
        } else {
            let data = run.root()?;
            if self.is_range {
                answer::range(data, self.kind, &self.plan.grid)?
            } else {
                answer::instant(data, self.is_ordered)?
            }
        };
        let grid = &self.plan.grid;
        let steps = run
            .loaded
            .iter()
            .flat_map(|loaded| loaded.steps().iter().enumerate());
        let stats = Stats {
            steps: steps
                .map(|(step, samples)| (grid.time(step), *samples))
                .collect(),
            samples: self.usage.samples.load(Relaxed),
            series: self.usage.series.load(Relaxed),
            peak_points: self.usage.peak.load(Relaxed),
        };
        Ok(Answer {
            value,
            annotations: run.notes.finish(&self.text),
            stats,
        })
    }
}
