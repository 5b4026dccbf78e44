//! Estimates the cost of a query in advance, and how much data sharing by series would send.
//!
//! The catalog's sample counts show that most queries are cheap. For the others, the selectors are
//! tried on one or two blocks. The query needs those labels anyway, and then finds them in the
//! cache.

use std::sync::Arc;

use bonghwa_cluster::TenantBlock;
use bonghwa_timeseries::{Evaluation, Keeps, Selection};

use crate::admission::held::Held;
use crate::range::evaluate::Job;
use crate::range::fold::steps as steps_of;
use crate::range::language::{Probe, Request};
use crate::range::slice::Slice;
use crate::storage::plan::Source;
use crate::storage::view::View;
use crate::{Engine, QueryError};

/// The blocks that a query's steps must read, by selector and tenant.
pub(super) struct Work<'a>(Vec<Candidate<'a>>);

/// The overhead of sending one series or group, measured in values. It covers its labels and its
/// lookup.
const SERIES_VALUES: f64 = 32.0;
/// Traffic counts as small if queriers read at least this many samples per value sent.
const READ: f64 = 4.0;

/// An estimate of the block samples that a query reads, and of the size of its folds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Estimate {
    /// The estimated number of selected samples.
    pub(super) samples: u64,
    /// Per-series values, which only one querier sends.
    once: f64,
    /// Per-group values, which every querier with a series of the group sends.
    each: f64,
}

impl Estimate {
    /// Returns whether sharing by series among this many queriers sends little data, compared with
    /// the data read.
    pub(super) fn travels_light(&self, queriers: usize) -> bool {
        (self.once + self.each * queriers as f64) * READ <= self.samples as f64
    }
}

/// The blocks that a selector may match.
struct Candidate<'a> {
    /// Which selection of the query it is, and at how many steps it is evaluated.
    number: usize,
    steps: f64,
    source: &'a Arc<Source>,
    view: &'a View,
    selection: Selection,
    /// How far the read extends beyond the first and last step, in milliseconds.
    beside: (i64, i64),
    /// The blocks, in time order.
    blocks: Vec<&'a TenantBlock>,
}

impl<'a> Work<'a> {
    /// Finds the blocks for a range of steps, in milliseconds, both inclusive.
    pub(super) fn new(job: &Job<'a>, whole: &Evaluation, steps: (i64, i64)) -> Self {
        let mut candidates = Vec::new();
        for (number, selection) in whole.selections().iter().enumerate() {
            let at = steps_of(selection) as f64;
            let before = selection.min_ms.saturating_sub(job.params.start_ms);
            let after = selection.max_ms.saturating_sub(job.last_ms());
            let range = (
                steps.0.saturating_add(before),
                steps.1.saturating_add(after),
            );
            for (source, view, selection) in job.by_tenant(selection) {
                let selection = Selection {
                    min_ms: range.0,
                    max_ms: range.1,
                    ..selection
                };
                let mut blocks: Vec<_> = view
                    .blocks
                    .iter()
                    .filter(|block| items(block, range) > 0.0)
                    .collect();
                blocks.sort_by_key(|block| block.rows().min_time);
                candidates.push(Candidate {
                    number,
                    steps: at,
                    source,
                    view,
                    selection,
                    beside: (before, after),
                    blocks,
                });
            }
        }
        Work(candidates)
    }

    /// Estimates the work. Returns an empty estimate if fewer than `enough` samples are selected.
    pub(super) async fn estimate(
        &self,
        engine: &Engine,
        job: &Job<'_>,
        whole: &Evaluation,
        enough: u64,
    ) -> Result<Estimate, QueryError> {
        let mut all = Estimate::default();
        if self.0.iter().map(Candidate::items).sum::<f64>() < enough as f64 {
            return Ok(all);
        }
        for candidate in &self.0 {
            let Estimate {
                samples,
                once,
                each,
            } = candidate.estimate(engine, job, whole).await?;
            all = Estimate {
                samples: all.samples + samples,
                once: all.once + once,
                each: all.each + each,
            };
        }
        Ok(all)
    }

    /// Returns the cost of some steps. All samples of a series in a block are decoded, but only
    /// those in range are evaluated.
    pub(super) fn cost(&self, steps: (i64, i64)) -> f64 {
        let of_candidate = |candidate: &Candidate<'_>| {
            let (before, after) = candidate.beside;
            let range = (
                steps.0.saturating_add(before),
                steps.1.saturating_add(after),
            );
            let in_time = candidate
                .blocks
                .iter()
                .map(|block| (block, items(block, range)))
                .filter(|(_, items)| *items > 0.0);
            in_time
                .map(|(block, items)| items + block.rows().items as f64)
                .sum::<f64>()
        };
        self.0.iter().map(of_candidate).sum()
    }
}

impl Candidate<'_> {
    /// Returns the number of samples in range, selected or not.
    fn items(&self) -> f64 {
        self.blocks
            .iter()
            .map(|block| items(block, (self.selection.min_ms, self.selection.max_ms)))
            .sum()
    }

    /// Extrapolates from the largest block in each half of the time range.
    async fn estimate(
        &self,
        engine: &Engine,
        job: &Job<'_>,
        whole: &Evaluation,
    ) -> Result<Estimate, QueryError> {
        let in_time =
            |block: &TenantBlock| items(block, (self.selection.min_ms, self.selection.max_ms));
        let (older, newer) = self.blocks.split_at(self.blocks.len() / 2);
        let (mut looked_at, mut selected) = (0.0, 0.0);
        let (mut series_kept, mut groups_kept) = (0.0f64, 0.0f64);
        for half in [older, newer] {
            let Some(block) = half
                .iter()
                .copied()
                .max_by(|a, b| in_time(a).total_cmp(&in_time(b)))
            else {
                continue;
            };
            let (blocks, deletes) = (vec![block.clone()], self.view.deletes.clone());
            let view = &View {
                blocks,
                deletes,
                ..View::empty(self.view.signal)
            };
            let (source, selection, lifetime) = (self.source, &self.selection, job.lifetime);
            let request = Request {
                engine,
                source,
                view,
                selection,
                slice: Slice::WHOLE,
                held: &Held::new(lifetime),
                lifetime,
            };
            let Probe { series, rows } = job.query.probe(request).await?;
            looked_at += in_time(block);
            // Assume that all rows have about the same number of samples.
            selected += in_time(block) * rows as f64 / block.rows().rows.max(1) as f64;
            // Overlapping blocks may hold different series.
            let beside = self.beside_of(block);
            match whole.keeps(self.number, series.iter()) {
                Keeps::Samples => {}
                Keeps::Series(series) => series_kept = series_kept.max(series as f64 * beside),
                Keeps::Groups(groups) => groups_kept = groups_kept.max(groups as f64 * beside),
            }
        }
        let samples = if looked_at > 0.0 {
            self.items() * selected / looked_at
        } else {
            0.0
        };
        let values = |count: f64| count * (self.steps + SERIES_VALUES);
        let keeps_samples = whole.keeps(self.number, [].iter()) == Keeps::Samples;
        let once = if keeps_samples {
            samples
        } else {
            values(series_kept)
        };
        Ok(Estimate {
            samples: samples as u64,
            once,
            each: values(groups_kept),
        })
    }

    /// Returns the ratio of all samples in a block's time range to the block's own samples.
    fn beside_of(&self, block: &TenantBlock) -> f64 {
        let millis = |nanos: i64| nanos.div_euclid(1_000_000);
        let time = (millis(block.rows().min_time), millis(block.rows().max_time));
        let all: f64 = self.blocks.iter().map(|other| items(other, time)).sum();
        (all / items(block, time).max(1.0)).max(1.0)
    }
}

/// Estimates how many samples a block has in a range of Unix milliseconds.
fn items(block: &TenantBlock, range: (i64, i64)) -> f64 {
    let rows = block.rows();
    let (from, to) = (
        range.0.saturating_mul(1_000_000),
        range.1.saturating_mul(1_000_000),
    );
    let length = |from: i64, to: i64| to.saturating_sub(from) as f64 + 1.0;
    let (first, last) = (rows.min_time.max(from), rows.max_time.min(to));
    if first > last {
        0.0
    } else {
        rows.items as f64 * length(first, last) / length(rows.min_time, rows.max_time)
    }
}
