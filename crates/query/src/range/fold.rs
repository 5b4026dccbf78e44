//! Reads the series that an evaluation needs, and folds them on several threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bonghwa_cluster::seam;
use bonghwa_timeseries::{Evaluation, Fold, Labels, Selection, Series};
use futures::future::try_join_all;

use crate::admission::held::Held;
use crate::admission::lifetime::Lifetime;
use crate::range::evaluate::{FEW, Job, Stop, stopped};
use crate::range::language::{Request, Selected};
use crate::range::slice::Slice;
use crate::range::tenants::with_tenant;
use crate::storage::found::Found;
use crate::{Engine, QueryError};

/// Folds of all selections of an evaluation.
pub(crate) struct Folded {
    pub(crate) folds: Vec<Fold>,
    /// Whether the folds are small enough to finish without another thread.
    pub(crate) few: bool,
    /// Whether the steps are independent of each other. False for deltas and heartbeats, whose
    /// values depend on the range that was read.
    pub(crate) divisible: bool,
}

impl Engine {
    /// Reads and folds one slice of the series. With `apart`, it stops if the steps turn out not to
    /// be independent.
    pub(crate) async fn folded(
        &self,
        evaluation: &Evaluation,
        job: &Job<'_>,
        slice: Slice,
        apart: bool,
    ) -> Result<Folded, Stop> {
        let lifetime = job.lifetime;
        let held = Held::new(lifetime);
        let divisible = AtomicBool::new(true);
        let reading = evaluation
            .selections()
            .iter()
            .enumerate()
            .map(|(number, selection)| {
                let (held, divisible) = (&held, &divisible);
                async move {
                    let Selected {
                        series: found,
                        divisible: may_divide,
                    } = self.select(job, selection, slice, held).await?;
                    if !may_divide {
                        if apart {
                            return Err(Stop::Whole);
                        }
                        divisible.store(false, Ordering::Relaxed);
                    }
                    let samples: usize = found.iter().map(|(_, found)| found.len()).sum();
                    if samples.max(found.len().saturating_mul(steps(selection))) <= FEW {
                        let fold = evaluation
                            .fold(number)
                            .map(|fold| fold_in(fold, found, held, lifetime));
                        return Ok((fold.transpose()?, true));
                    }
                    Ok((
                        on_threads(evaluation, number, found, self.tasks(), held, lifetime).await?,
                        false,
                    ))
                }
            });
        let (folds, few): (Vec<_>, Vec<bool>) = try_join_all(reading).await?.into_iter().unzip();
        let folds = folds.into_iter().flatten().collect();
        Ok(Folded {
            folds,
            few: few.iter().all(|few| *few),
            divisible: divisible.into_inner(),
        })
    }

    /// Reads one selection from all tenants.
    async fn select(
        &self,
        job: &Job<'_>,
        selection: &Selection,
        slice: Slice,
        held: &Arc<Held>,
    ) -> Result<Selected, QueryError> {
        let (mut all, lifetime) = (
            Selected {
                series: Vec::new(),
                divisible: true,
            },
            job.lifetime,
        );
        for (source, view, ref selection) in job.by_tenant(selection) {
            let own = job
                .query
                .read(Request {
                    engine: self,
                    source,
                    view,
                    selection,
                    slice,
                    held,
                    lifetime,
                })
                .await?;
            if job.views.len() == 1 {
                return Ok(own);
            }
            all.divisible &= own.divisible;
            all.series.extend(
                own.series
                    .into_iter()
                    .map(|(labels, found)| (with_tenant(&labels, &source.tenant), found)),
            );
        }
        Ok(all)
    }
}

/// Returns the approximate number of steps at which a selection is evaluated.
pub(crate) fn steps(selection: &Selection) -> usize {
    let span = selection
        .max_ms
        .saturating_sub(selection.min_ms)
        .saturating_sub(selection.range_ms);
    usize::try_from(span.max(0) / selection.step_ms.max(1))
        .unwrap_or(usize::MAX)
        .saturating_add(1)
}

/// Folds the series that one selector selected, on several threads.
async fn on_threads(
    evaluation: &Evaluation,
    number: usize,
    mut found: Vec<(Labels, Found)>,
    tasks: usize,
    held: &Arc<Held>,
    lifetime: &Arc<Lifetime>,
) -> Result<Option<Fold>, QueryError> {
    let share = found.len().div_ceil(tasks.max(1)).max(1);
    let mut folding = Vec::new();
    while !found.is_empty() {
        let share = found.split_off(found.len().saturating_sub(share));
        let Some(fold) = evaluation.fold(number) else {
            return Ok(None);
        };
        let (held, lifetime) = (held.clone(), lifetime.clone());
        folding.push(async move {
            let folded = seam::blocking(move || fold_in(fold, share, &held, &lifetime));
            folded.await.unwrap_or_else(|| Err(stopped()))
        });
    }
    let mut folds = try_join_all(folding).await?.into_iter();
    let mut all = folds.next();
    if let Some(all) = &mut all {
        for fold in folds {
            all.merge(fold)?;
        }
    }
    Ok(all)
}

/// Adds series to a fold.
fn fold_in(
    mut fold: Fold,
    series: Vec<(Labels, Found)>,
    held: &Held,
    lifetime: &Lifetime,
) -> Result<Fold, QueryError> {
    for (labels, found) in series {
        lifetime.check()?;
        let weight = found.weight();
        push(&mut fold, &labels, found)?;
        held.let_go((1, weight));
    }
    Ok(fold)
}

fn push(fold: &mut Fold, labels: &Labels, mut found: Found) -> Result<(), QueryError> {
    found.finish();
    let (times, histograms): (Vec<i64>, Vec<_>) = found.histograms.into_iter().unzip();
    fold.push(&Series {
        labels,
        timestamps: &found.times,
        values: &found.values,
        histogram_timestamps: &times,
        histograms: &histograms,
        starts: &found.starts,
    })?;
    Ok(())
}
