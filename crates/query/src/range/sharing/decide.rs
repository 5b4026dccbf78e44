//! Decides whether to share a query with other queriers, and whether by time or by series.

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use bonghwa_timeseries::{Evaluation, Selection};
use foldhash::fast::FixedState;

use super::cut::Slots;
use super::work::Work;
use crate::Engine;
use crate::range::evaluate::Job;
use crate::range::results_cache::Segment;

/// A query is shared by time only if its largest share costs at most this fraction of the whole.
/// Each share decodes long blocks again.
const WORTH_IT: f64 = 0.75;

/// Describes how a query is split among queriers.
#[derive(Default)]
pub(crate) struct Sharing {
    /// The parts of the query if it is split by time. Each part covers all series.
    pub(crate) by_time: Option<Shares>,
    /// The queriers that share the series, if sharing by time is not used or turns out to be
    /// impossible. `None` stands for this node. Empty if the series are not shared.
    pub(crate) by_series: Vec<Option<String>>,
}

/// A query that is split by time.
pub(crate) struct Shares {
    /// The ranges of steps in time order, each with the number of its querier.
    pub(super) segments: Vec<(Segment, usize)>,
    /// The addresses of the queriers. `None` stands for this node.
    pub(super) queriers: Vec<Option<String>>,
    /// How far before a step and after it samples may matter, in milliseconds.
    pub(super) reach_ms: (i64, i64),
}

impl Engine {
    /// Decides how to share the remaining segments. Nothing is shared if there is no other querier,
    /// the query is cheap, or sharing would add much work.
    pub(crate) async fn sharing(
        &self,
        job: &Job<'_>,
        whole: &Evaluation,
        segments: &[Segment],
    ) -> Sharing {
        self.shared(job, whole, segments).await.unwrap_or_default()
    }

    async fn shared(
        &self,
        job: &Job<'_>,
        whole: &Evaluation,
        segments: &[Segment],
    ) -> Option<Sharing> {
        let distribution = self.distribution()?;
        let mut queriers = distribution.queriers(&self.cluster.current(), job.lifetime);
        let left = left(segments)?;
        if queriers.len() < 2 || whole.selections().is_empty() {
            return None;
        }
        let place = |address: &Option<String>| {
            let address = address.as_ref().unwrap_or(&distribution.peers.address);
            FixedState::with_seed(1).hash_one((name(job), address))
        };
        queriers.sort_by_key(place);
        let alone = distribution.peers.samples.max(1);
        // An error here will also occur in the query itself, which reports it better.
        let work = Work::new(job, whole, left)
            .estimate(self, job, whole, alone.saturating_mul(2))
            .await
            .ok()?;
        queriers.truncate(usize::try_from(work.samples / alone).unwrap_or(usize::MAX));
        if queriers.len() < 2 {
            return None;
        }
        // An earlier run may have shown that the steps are not independent.
        let by_time = job.is_divisible() && !distribution.whole.knows(name(job));
        Some(Sharing {
            by_time: if by_time {
                shares(job, whole, segments, &queriers)
            } else {
                None
            },
            by_series: if job.query.reads_slices() && work.travels_light(queriers.len()) {
                queriers
            } else {
                Vec::new()
            },
        })
    }
}

/// Splits the query by time, if that is worthwhile.
fn shares(
    job: &Job<'_>,
    whole: &Evaluation,
    segments: &[Segment],
    queriers: &[Option<String>],
) -> Option<Shares> {
    let (start, last, step) = (job.params.start_ms, job.last_ms(), job.params.step_ms);
    let beside =
        |selection: &Selection| selection.max_ms.saturating_sub(selection.min_ms) - (last - start);
    let overlap = whole.selections().iter().map(beside).max()?;
    let slots = Slots::new((start, last), step, overlap, queriers.len());
    let (segments, all) = (
        slots.cut(segments, step),
        slots.cut(&[Segment::Rest(start, last)], step),
    );
    let others = busy(&segments)
        .into_iter()
        .any(|querier| queriers[querier].is_some());
    if !others || busy(&all).len() < 2 {
        return None;
    }
    // Estimate the whole range, even if less is left. Parts that other queriers have cached cost
    // little.
    let work = Work::new(job, whole, (start, last));
    let cost = |querier: usize| -> f64 {
        let own = all
            .iter()
            .filter(|(_, other)| *other == querier)
            .filter_map(|(segment, _)| rest(segment));
        own.map(|steps| work.cost(steps)).sum()
    };
    let largest = (0..queriers.len()).map(cost).fold(0.0, f64::max);
    if largest > WORTH_IT * work.cost((start, last)) {
        return None;
    }
    Some(Shares {
        segments,
        queriers: queriers.to_vec(),
        reach_ms: whole.reach_ms()?,
    })
}

/// Returns the steps of a segment, if it is not cached.
pub(super) fn rest(segment: &Segment) -> Option<(i64, i64)> {
    match segment {
        Segment::Rest(from, to) => Some((*from, *to)),
        Segment::Kept(..) => None,
    }
}

/// Returns the first and last uncached step.
fn left(segments: &[Segment]) -> Option<(i64, i64)> {
    segments
        .iter()
        .filter_map(rest)
        .reduce(|all, next| (all.0, next.1))
}

/// Returns the queriers that have something to evaluate.
pub(super) fn busy(segments: &[(Segment, usize)]) -> BTreeSet<usize> {
    segments
        .iter()
        .filter(|(segment, _)| rest(segment).is_some())
        .map(|(_, querier)| *querier)
        .collect()
}

/// Returns a hash of the query's tenants, text and step.
pub(super) fn name(job: &Job<'_>) -> u64 {
    FixedState::with_seed(0).hash_one((
        job.tenants.to_string(),
        job.query.text(),
        job.params.step_ms,
    ))
}
