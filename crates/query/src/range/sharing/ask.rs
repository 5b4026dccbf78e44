//! Sends shares to other queriers, and evaluates unanswered shares locally.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bonghwa_cluster::seam;
use bonghwa_protocol::v1;
use bonghwa_protocol::v1::range_queries_client::RangeQueriesClient;
use bonghwa_timeseries::{DecodeError, Evaluation};
use futures::future::{BoxFuture, try_join_all};
use prost::Message;
use tokio::sync::Mutex;
use tonic::Request;
use tonic::metadata::MetadataMap;

use super::decide::{Shares, busy, name, rest};
use super::pace::Pace;
use super::share_result::{Reading, ShareResult};
use super::wire_error::{self, Unanswered};
use super::{MOST_BYTES, message};
use crate::distributed::{Distribution, Visit, metrics};
use crate::range::evaluate::{Job, Stop};
use crate::range::fold::Folded;
use crate::range::results_cache::{Piece, Segment, bucket_ms};
use crate::range::slice::Slice;
use crate::sql::session;
use crate::{Engine, QueryError};

/// The work that one querier is asked to do.
#[derive(Clone, Copy)]
pub(super) struct Share<'a> {
    pub(super) part: Part<'a>,
    /// The time range of the samples that the share may need, in Unix milliseconds, both inclusive.
    pub(super) time: (i64, i64),
}

/// The parts of a query that one querier evaluates, each with its number.
type Numbered<'a> = Vec<(usize, Share<'a>)>;

/// A part of a query.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    /// Evaluate all series from the given first step to the given last step.
    Steps(i64, i64),
    /// The folds of one slice of the series. With `apart`, it stops if the steps are not
    /// independent.
    Series {
        slice: Slice,
        evaluation: &'a Evaluation,
        apart: bool,
    },
}

impl Engine {
    /// Evaluates all time shares of a query. The first error fails the query and cancels the other
    /// shares.
    pub(crate) async fn evaluate_shares(
        &self,
        job: &Job<'_>,
        shares: Shares,
    ) -> Result<Vec<Piece>, Stop> {
        let Shares {
            segments,
            queriers,
            reach_ms,
        } = shares;
        // A share is evaluated by one querier alone.
        let job = &Job {
            queriers: &[],
            ..*job
        };
        let share = |steps: (i64, i64)| Share {
            part: Part::Steps(steps.0, steps.1),
            time: self.time_of_steps(job, steps, reach_ms),
        };
        let of_querier = |number: usize| {
            let own = segments
                .iter()
                .enumerate()
                .filter(|(_, (_, querier))| *querier == number);
            own.filter_map(|(at, (segment, _))| Some((at, share(rest(segment)?))))
                .collect::<Vec<_>>()
        };
        let asked = queriers
            .iter()
            .enumerate()
            .map(|(number, address)| (address.clone(), of_querier(number)));
        let made = self
            .asked(job, busy(&segments).len(), asked.collect())
            .await;
        if matches!(made, Err(Stop::Whole)) {
            self.distribution()
                .into_iter()
                .for_each(|distribution| distribution.whole.learn(name(job)));
        }
        let mut made = made?.into_iter();
        let mut pieces = Vec::with_capacity(segments.len());
        for (segment, _) in segments {
            pieces.push(match segment {
                Segment::Kept(entry, from, to) => Piece::Kept(entry, from, to),
                Segment::Rest(from, to) => Piece::New(
                    made.next().and_then(ShareResult::answer).ok_or_else(lost)?,
                    from,
                    to,
                ),
            });
        }
        Ok(pieces)
    }

    /// Lets each querier of the job fold one slice of the series. With `apart`, it stops if the
    /// steps are not independent.
    // Boxed because the future's type is recursive: to the compiler, a local share could be shared
    // again.
    pub(crate) fn folded_together<'a>(
        &'a self,
        evaluation: &'a Evaluation,
        job: &'a Job<'_>,
        apart: bool,
    ) -> BoxFuture<'a, Result<Folded, Stop>> {
        let queriers = job.queriers;
        let slice = |number: usize| {
            Slice::new(
                u32::try_from(number).ok()?,
                u32::try_from(queriers.len()).ok()?,
            )
        };
        let time = self.time_of_series(job, evaluation);
        let asked = queriers.iter().enumerate().filter_map(|(number, address)| {
            let part = Part::Series {
                slice: slice(number)?,
                evaluation,
                apart,
            };
            Some((address.clone(), vec![(number, Share { part, time })]))
        });
        let asked = asked.collect();
        Box::pin(async move {
            let mut all = Folded {
                folds: Vec::new(),
                few: false,
                divisible: true,
            };
            for made in self.asked(job, queriers.len(), asked).await? {
                let Folded {
                    folds, divisible, ..
                } = made.folded().ok_or_else(lost)?;
                all.folds.extend(folds);
                all.divisible &= divisible;
            }
            if apart && !all.divisible {
                Err(Stop::Whole)
            } else {
                Ok(all)
            }
        })
    }

    /// Runs the shares on their queriers. Returns the results, ordered by share number.
    async fn asked(
        &self,
        job: &Job<'_>,
        busy: usize,
        shares: Vec<(Option<String>, Numbered<'_>)>,
    ) -> Result<Vec<ShareResult>, Stop> {
        let distribution = self.distribution().ok_or_else(lost)?;
        let runtime = session::runtime(self.limits.memory_bytes, &job.lifetime.memory);
        let runtime = runtime.map_err(|error| QueryError::Internal(error.strip_backtrace()))?;
        metrics::SHARED.inc();
        let asking = Asking {
            engine: self,
            distribution,
            job,
            visit: distribution
                .visits
                .begin(job.tenants, job.lifetime, &runtime),
            pace: Pace::new(busy, job.lifetime.left() / 2),
            here: Mutex::new(0),
            samples: AtomicU64::new(0),
            held: AtomicU64::new(0),
        };
        let asked = shares
            .into_iter()
            .map(|(address, shares)| asking.querier(address, shares));
        let mut made: Vec<(usize, ShareResult)> =
            try_join_all(asked).await?.into_iter().flatten().collect();
        made.sort_by_key(|(number, _)| *number);
        Ok(made.into_iter().map(|(_, made)| made).collect())
    }

    /// Returns the time range that these steps need. It covers their whole buckets, which a querier
    /// may have cached. `reach_ms` says how far before and after a step samples matter.
    fn time_of_steps(
        &self,
        job: &Job<'_>,
        (from, to): (i64, i64),
        reach_ms: (i64, i64),
    ) -> (i64, i64) {
        let step = job.params.step_ms;
        let (bucket, phase) = (bucket_ms(step), job.params.start_ms.rem_euclid(step));
        let start = |time: i64| {
            (time - phase)
                .div_euclid(bucket)
                .saturating_mul(bucket)
                .saturating_add(phase)
        };
        let (before, after) = (
            reach_ms.0.saturating_add(job.query.margins(self).read_ms),
            reach_ms.1,
        );
        (
            start(from).saturating_sub(before),
            start(to).saturating_add(bucket).saturating_add(after),
        )
    }

    /// Returns the time range that an evaluation reads.
    fn time_of_series(&self, job: &Job<'_>, evaluation: &Evaluation) -> (i64, i64) {
        let selections = evaluation.selections();
        let first = selections
            .iter()
            .map(|selection| selection.min_ms)
            .min()
            .unwrap_or_default();
        let last = selections
            .iter()
            .map(|selection| selection.max_ms)
            .max()
            .unwrap_or_default();
        (first.saturating_sub(job.query.margins(self).read_ms), last)
    }
}

fn lost() -> QueryError {
    QueryError::Internal("a share of a query was not evaluated".to_owned())
}

/// A query that is being shared.
struct Asking<'a> {
    engine: &'a Engine,
    distribution: &'a Distribution,
    job: &'a Job<'a>,
    visit: Arc<Visit>,
    pace: Pace,
    /// Locked while a share runs locally. Counts the samples that earlier local shares read.
    here: Mutex<u64>,
    /// The total number of samples read, if the query is split by time.
    samples: AtomicU64,
    /// The total size of the answers from other queriers, in bytes.
    held: AtomicU64,
}

impl Asking<'_> {
    /// Runs the shares of one querier, with local evaluation as the fallback.
    async fn querier(
        &self,
        mut address: Option<String>,
        shares: Vec<(usize, Share<'_>)>,
    ) -> Result<Vec<(usize, ShareResult)>, Stop> {
        if shares.is_empty() {
            return Ok(Vec::new());
        }
        let mut all = Vec::with_capacity(shares.len());
        for (at, share) in shares {
            let made = match &address {
                None => self.here(share).await?,
                Some(other) => match self.there(other, share).await {
                    Ok(made) => made,
                    Err(Unanswered::Stop(stop)) => return Err(stop),
                    Err(Unanswered::Here(why)) => {
                        tracing::debug!(
                            querier = other,
                            why,
                            "a share of a query is evaluated where it was asked"
                        );
                        self.distribution.avoid(other);
                        address = None;
                        self.here(share).await?
                    }
                },
            };
            // For series shares, the evaluation counts the samples itself.
            let samples = made.as_answer().map_or(0, |answer| answer.stats.samples);
            let read = self.samples.fetch_add(samples, Ordering::Relaxed) + samples;
            let limit = self.job.params.limits.samples;
            if read > limit {
                return Err(bonghwa_timeseries::Error::Limit {
                    what: "samples",
                    reached: read,
                    limit,
                }
                .into());
            }
            all.push((at, made));
        }
        self.pace.done();
        Ok(all)
    }

    /// Evaluates a share locally. Shares run one at a time, to stay within the query's memory
    /// limit.
    async fn here(&self, share: Share<'_>) -> Result<ShareResult, Stop> {
        let mut spent = self.here.lock().await;
        match share.part {
            Part::Steps(from, to) => {
                let answer = self.engine.steps(self.job, (from, to), *spent).await?;
                *spent = spent.saturating_add(answer.stats.samples);
                Ok(ShareResult::Answer(answer))
            }
            Part::Series {
                slice,
                evaluation,
                apart,
            } => Ok(ShareResult::Folded(
                self.engine
                    .folded(evaluation, self.job, slice, apart)
                    .await?,
            )),
        }
    }

    async fn there(&self, address: &str, share: Share<'_>) -> Result<ShareResult, Unanswered> {
        let mut held = 0;
        let (made, outcome) = tokio::select! {
            made = self.ask(address, share, &mut held) => {
                let failed = matches!(made, Err(Unanswered::Here(_)));
                (made, if failed { "failed" } else { "answered" })
            }
            () = self.pace.too_slow() => {
                (Err(Unanswered::Here("it is much slower than the others".to_owned())), "slow")
            }
        };
        metrics::share(outcome).inc();
        if made.is_err() {
            self.held.fetch_sub(held, Ordering::Relaxed);
            self.job.lifetime.memory.let_go(held);
        }
        made
    }

    /// Sends a share to a querier. Dropping the future cancels it there. `held` counts the bytes
    /// that this call added to the total of all answers.
    async fn ask(
        &self,
        address: &str,
        share: Share<'_>,
        held: &mut u64,
    ) -> Result<ShareResult, Unanswered> {
        let failed = |what: &dyn std::fmt::Display| Unanswered::Here(what.to_string());
        let message = message::write(self.job, self.engine, share);
        if message.encoded_len() > MOST_BYTES {
            return Err(failed(&"it would name too many blocks"));
        }
        let channel = self
            .distribution
            .channels
            .channel(address)
            .map_err(|error| failed(&error))?;
        let client = RangeQueriesClient::new(channel);
        let mut client = client
            .max_decoding_message_size(MOST_BYTES)
            .max_encoding_message_size(MOST_BYTES);
        let mut request = Request::new(message);
        *request.metadata_mut() = MetadataMap::from_headers(self.visit.headers());
        let patience = self.distribution.peers.remote.read_timeout;
        let begun = seam::timeout(patience, client.evaluate(request)).await;
        let begun = begun.map_err(|_| failed(&format!("no answer within {patience:?}")))?;
        let mut chunks = begun.map_err(|status| failed(&status))?.into_inner();
        let memory = self.engine.limits.memory_bytes as u64;
        let too_large = |bytes| Unanswered::Stop(wire_error::too_large(bytes, memory).into());
        let unread = |error: DecodeError, bytes| match error {
            DecodeError::TooLarge { .. } => too_large(bytes),
            DecodeError::Query(error) => Unanswered::Stop(error.into()),
            DecodeError::Broken(_) => failed(&error),
        };
        let mut reading = Reading::new(share.part, self.job.params.step_ms, memory);
        while let Some(chunk) = chunks.message().await.map_err(|status| failed(&status))? {
            let part = match chunk.kind {
                Some(v1::range_chunk::Kind::Part(part)) => part,
                Some(v1::range_chunk::Kind::Error(error)) => {
                    return Err(wire_error::read(error, self.job.params.limits, memory));
                }
                None => return Err(failed(&"it sent what this build does not know")),
            };
            reading
                .push(&part, chunk.whole)
                .map_err(|error| unread(error, reading.bytes()))?;
            let more = reading.bytes() - *held;
            *held += more;
            let all = self.held.fetch_add(more, Ordering::Relaxed) + more;
            if all > memory {
                return Err(too_large(all));
            }
            self.job
                .lifetime
                .memory
                .hold(more)
                .map_err(|error| Unanswered::Stop(error.into()))?;
        }
        reading.finish().map_err(|error| unread(error, *held))
    }
}
