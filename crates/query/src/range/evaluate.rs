//! Evaluates a query over its views. If its steps are independent, it takes cached steps from
//! `results_cache` and evaluates the rest. `sharing` splits an expensive query among queriers: by
//! time if the steps are independent, otherwise by series.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bonghwa_cluster::seam;
use bonghwa_model::TenantSet;
use bonghwa_timeseries::{Answer, Evaluation, Limits, Params, Selection};
use futures::future::BoxFuture;

use crate::admission::lifetime::Lifetime;
use crate::engine::{Missing, Views};
use crate::range::fold::Folded;
use crate::range::language::Language;
use crate::range::results_cache::{self, CachedSteps, Caching, Piece, Segment};
use crate::range::sharing::Sharing;
use crate::range::slice::Slice;
use crate::range::tenants::of_tenant;
use crate::storage::plan::Source;
use crate::storage::view::View;
use crate::{Engine, MetricsAnswer, QueryError, SeriesLimits};

/// Up to this many samples and values are folded inline. Handing them to another thread would cost
/// more.
pub(crate) const FEW: usize = 16 * 1024;
/// The memory size of one value at one step, in bytes.
pub(crate) const POINT_BYTES: usize = 16;

/// A query to evaluate, and its views.
#[derive(Clone, Copy)]
pub(crate) struct Job<'a> {
    pub(crate) tenants: &'a TenantSet,
    pub(crate) query: &'a dyn Language,
    /// The parameters, including limits and the cancel flag.
    pub(crate) params: &'a Params,
    pub(crate) caching: Caching,
    pub(crate) views: &'a Views,
    pub(crate) lifetime: &'a Arc<Lifetime>,
    /// The queriers that split the series among them, including this node. Empty if the series are
    /// not shared.
    pub(crate) queriers: &'a [Option<String>],
}

impl<'a> Job<'a> {
    /// Returns the tenants that a selection reads, each with the selection as it applies there.
    pub(crate) fn by_tenant(
        &self,
        selection: &Selection,
    ) -> Vec<(&'a Arc<Source>, &'a View, Selection)> {
        let tenants = self.views.iter().filter_map(|(source, views)| {
            let matchers =
                of_tenant(&selection.matchers, &source.tenant, self.views.len())?.to_vec();
            Some((
                source,
                &**views.get(&self.query.signal())?,
                Selection {
                    matchers,
                    ..*selection
                },
            ))
        });
        tenants.collect()
    }

    /// Returns the last step, in Unix milliseconds.
    pub(crate) fn last_ms(&self) -> i64 {
        let Params {
            start_ms,
            end_ms,
            step_ms,
            ..
        } = *self.params;
        start_ms + (end_ms - start_ms) / step_ms.max(1) * step_ms.max(1)
    }

    /// Returns whether the query itself allows its steps to be evaluated separately.
    pub(crate) fn is_divisible(&self) -> bool {
        self.params.range_query && self.params.step_ms > 0 && self.query.is_divisible()
    }
}

/// Why the evaluation of some steps stopped.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The data requires all steps to be evaluated together.
    Whole,
    /// The query failed.
    Failed(QueryError),
}

impl From<QueryError> for Stop {
    fn from(error: QueryError) -> Self {
        Stop::Failed(error)
    }
}

impl From<bonghwa_timeseries::Error> for Stop {
    fn from(error: bonghwa_timeseries::Error) -> Self {
        Stop::Failed(error.into())
    }
}

/// Sets the cancel flag when dropped, so that evaluation threads stop with the future that owns it.
#[derive(Default)]
pub(crate) struct Canceled(pub(crate) Arc<AtomicBool>);

impl Drop for Canceled {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// An answer, and whether its steps are independent of each other.
struct Evaluated {
    answer: Answer,
    divisible: bool,
}

impl Engine {
    /// Answers a query of any language within its limits.
    pub(crate) fn query(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: Arc<dyn Language>,
        params: Params,
        timeout: Duration,
        caching: Caching,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Answer>, QueryError>> {
        let tenants = tenants.clone();
        self.ask(
            tenants,
            timeout,
            move |engine, tenants, missing, lifetime| {
                let (query, params) = (query.clone(), params.clone());
                Box::pin(async move {
                    engine
                        .evaluate(&tenants, &*query, params, caching, &missing, &lifetime)
                        .await
                })
            },
        )
    }

    /// Evaluates a query that a client sent to this node.
    async fn evaluate(
        &self,
        tenants: &TenantSet,
        query: &dyn Language,
        mut params: Params,
        caching: Caching,
        missing: &Missing,
        lifetime: &Arc<Lifetime>,
    ) -> Result<Answer, QueryError> {
        let canceled = Canceled::default();
        params.cancel = Some(canceled.0.clone());
        params.limits = self.evaluation_limits();
        params.memory = Some(lifetime.memory.clone());
        let whole = Evaluation::new(query, params.clone())?;
        // A query without selectors does not need to contact leaders.
        let selects = !whole.selections().is_empty();
        let views = if selects {
            self.views(tenants, &[query.signal()].into(), lifetime)
                .await?
        } else {
            Vec::new()
        };
        missing.note(&views);
        let views = &views;
        let job = Job {
            tenants,
            query,
            params: &params,
            caching,
            views,
            lifetime,
            queriers: &[],
        };
        let cached = self.cached(&job, &whole);
        let segments = cached.as_ref().map_or_else(
            || vec![Segment::Rest(params.start_ms, job.last_ms())],
            CachedSteps::segments,
        );
        let Sharing { by_time, by_series } = self.sharing(&job, &whole, &segments).await;
        let job = Job {
            queriers: &by_series,
            ..job
        };
        if let Some(shares) = by_time {
            let pieces = self.evaluate_shares(&job, shares).await;
            return self
                .put_together_or_whole(&job, cached, pieces, whole)
                .await;
        }
        match (cached, &segments[..]) {
            (cached, [Segment::Rest(from, to)]) => {
                let Evaluated { answer, divisible } =
                    or_failed(self.evaluate_all(whole, &job, false).await)?;
                match cached.filter(|_| divisible) {
                    Some(cached) => {
                        put_together(
                            Some(cached),
                            vec![Piece::New(answer, *from, *to)],
                            params.limits,
                        )
                        .await
                    }
                    None => Ok(answer),
                }
            }
            (cached, _) => {
                let pieces = self.pieces(&job, segments).await;
                self.put_together_or_whole(&job, cached, pieces, whole)
                    .await
            }
        }
    }

    /// Evaluates steps for another querier.
    pub(crate) async fn evaluate_share(&self, job: &Job<'_>) -> Result<Answer, Stop> {
        let whole = Evaluation::new(job.query, job.params.clone())?;
        let cached = self.cached(job, &whole);
        let segments = cached.as_ref().map_or_else(
            || vec![Segment::Rest(job.params.start_ms, job.last_ms())],
            CachedSteps::segments,
        );
        let pieces = self.pieces(job, segments).await?;
        Ok(put_together(cached, pieces, job.params.limits).await?)
    }

    fn cached(&self, job: &Job<'_>, whole: &Evaluation) -> Option<CachedSteps> {
        CachedSteps::new(
            &self.results_cache,
            job,
            whole,
            job.query.margins(self).cached_ms,
        )
    }

    async fn put_together_or_whole(
        &self,
        job: &Job<'_>,
        cached: Option<CachedSteps>,
        pieces: Result<Vec<Piece>, Stop>,
        whole: Evaluation,
    ) -> Result<Answer, QueryError> {
        match pieces {
            Ok(pieces) => put_together(cached, pieces, job.params.limits).await,
            Err(Stop::Failed(error)) => Err(error),
            Err(Stop::Whole) => Ok(or_failed(self.evaluate_all(whole, job, false).await)?.answer),
        }
    }

    /// Evaluates the uncached steps, one segment after another.
    async fn pieces(&self, job: &Job<'_>, segments: Vec<Segment>) -> Result<Vec<Piece>, Stop> {
        let mut spent = 0;
        let mut pieces = Vec::with_capacity(segments.len());
        for segment in segments {
            match segment {
                Segment::Kept(entry, from, to) => pieces.push(Piece::Kept(entry, from, to)),
                Segment::Rest(from, to) => {
                    let answer = self.steps(job, (from, to), spent).await?;
                    spent = spent.saturating_add(answer.stats.samples);
                    pieces.push(Piece::New(answer, from, to));
                }
            }
        }
        Ok(pieces)
    }

    /// Evaluates some steps separately. Samples already read for other steps count against the
    /// limit.
    pub(crate) async fn steps(
        &self,
        job: &Job<'_>,
        (start_ms, end_ms): (i64, i64),
        spent: u64,
    ) -> Result<Answer, Stop> {
        let mut params = Params {
            start_ms,
            end_ms,
            ..job.params.clone()
        };
        params.limits.samples = params.limits.samples.saturating_sub(spent);
        let most = params.limits.samples;
        let evaluation = Evaluation::new(job.query, params.clone())?;
        let evaluated = self
            .evaluate_all(
                evaluation,
                &Job {
                    params: &params,
                    ..*job
                },
                true,
            )
            .await;
        match evaluated {
            Ok(evaluated) => Ok(evaluated.answer),
            // The limit applies to all steps together.
            Err(Stop::Failed(QueryError::Limit {
                what,
                reached,
                limit,
                key,
            })) if what == "samples" && limit == most => {
                let (reached, limit) = (reached.saturating_add(spent), job.params.limits.samples);
                Err(Stop::Failed(QueryError::Limit {
                    what,
                    reached,
                    limit,
                    key,
                }))
            }
            Err(stop) => Err(stop),
        }
    }

    /// Reads the series, locally or with other queriers, and evaluates. With `apart`, it stops if
    /// the steps turn out not to be independent.
    async fn evaluate_all(
        &self,
        evaluation: Evaluation,
        job: &Job<'_>,
        apart: bool,
    ) -> Result<Evaluated, Stop> {
        let Folded {
            folds,
            few,
            divisible,
        } = match job.queriers {
            [] => self.folded(&evaluation, job, Slice::WHOLE, apart).await?,
            _ => self.folded_together(&evaluation, job, apart).await?,
        };
        // A query without series can still be arbitrarily expensive.
        let little =
            few && !folds.is_empty() && evaluation.work().is_some_and(|work| work <= FEW as u64);
        if little {
            return Ok(Evaluated {
                answer: evaluation.finish(folds)?,
                divisible,
            });
        }
        let finished = seam::blocking(move || evaluation.finish(folds)).await;
        Ok(Evaluated {
            answer: finished.ok_or_else(stopped)??,
            divisible,
        })
    }

    /// Returns the limits of an evaluation. Its points must fit into the query's memory.
    pub(crate) fn evaluation_limits(&self) -> Limits {
        let SeriesLimits { series, samples } = self.series_limits;
        Limits {
            series,
            samples,
            points: (self.limits.memory_bytes / POINT_BYTES) as u64,
        }
    }
}

/// Converts the result of an unsplit evaluation, for which `Stop::Whole` is an internal error.
fn or_failed<T>(evaluated: Result<T, Stop>) -> Result<T, QueryError> {
    evaluated.map_err(|stop| match stop {
        Stop::Failed(error) => error,
        Stop::Whole => {
            QueryError::Internal("an undivided query was stopped as if it were divided".to_owned())
        }
    })
}

/// Caches the newly evaluated steps, and merges them with the cached ones. A large merge runs on
/// another thread.
async fn put_together(
    cached: Option<CachedSteps>,
    pieces: Vec<Piece>,
    limits: Limits,
) -> Result<Answer, QueryError> {
    let values: usize = pieces.iter().map(Piece::values).sum();
    let finish = move || {
        if let Some(cached) = cached {
            cached.keep_new(&pieces);
        }
        results_cache::put_together(pieces, limits)
    };
    if values <= FEW {
        return Ok(finish()?);
    }
    Ok(seam::blocking(finish).await.ok_or_else(stopped)??)
}

pub(crate) fn stopped() -> QueryError {
    QueryError::Internal("the evaluation of the query was stopped".to_owned())
}
