//! Remembers which batch holds the labels of a series, so that later batches need to keep only
//! samples.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use foldhash::fast::FixedState;

use crate::batch::{Batch, Group};
use crate::metrics::{MetricBatch, PointKind};
use crate::thin::{Piece, ThinBatch};

/// The batch number and row that hold the labels of a series.
type Place = (u32, u32);

const NOWHERE: Place = (u32::MAX, u32::MAX);

/// Maps one tenant's series to the batches that hold their labels. It keeps those batches alive, as
/// thin samples do.
#[derive(Default)]
pub struct LabelSources {
    label_batches: Vec<Arc<Batch>>,
    series: HashMap<[u64; 2], Place, FixedState>,
}

impl LabelSources {
    /// Adds the newest batch and returns the full and thin batches to keep, in read order. Rows
    /// with the same series and time keep their order.
    pub fn thin(&mut self, batch: &Arc<Batch>) -> Vec<Piece> {
        let Batch::Metrics(metrics) = &**batch else {
            return vec![batch.clone().into()];
        };
        let places = self.places(metrics);
        let whole: Vec<u32> = (0..)
            .zip(&places)
            .filter(|(_, place)| **place == NOWHERE)
            .map(|(row, _)| row)
            .collect();
        let samples = places.len() - whole.len();
        if samples == 0 || places.len() != metrics.rows() {
            self.remember(batch);
            return vec![batch.clone().into()];
        }
        let mut pieces = Vec::with_capacity(2);
        if !whole.is_empty() {
            let mut rest = metrics.take(&whole);
            rest.shrink_to_fit();
            let rest = Arc::new(Batch::Metrics(rest));
            self.remember(&rest);
            pieces.push(rest.into());
        }
        pieces.push(Piece::Thin(Arc::new(
            self.samples(metrics, &places, samples),
        )));
        pieces
    }

    /// Returns the approximate memory use in bytes, excluding the batches.
    pub fn heap_bytes(&self) -> usize {
        // A hash table keeps an eighth of its slots free and has one control byte per slot.
        self.series.capacity() * (size_of::<([u64; 2], Place)>() + 1) * 8 / 7
            + self.label_batches.capacity() * size_of::<Arc<Batch>>()
    }

    /// For each row, the location of its labels. Rows that must be kept in full have no location.
    fn places(&self, batch: &MetricBatch) -> Vec<Place> {
        let mut places = Vec::with_capacity(batch.series.len());
        let mut same = Same::new(batch);
        // If one row of a series is kept in full, all its rows must be. Splitting them between
        // pieces would change their order.
        let mut whole: HashSet<[u64; 2], FixedState> = HashSet::default();
        for (number, (group, rows)) in batch.common.group_ranges().enumerate() {
            for row in rows {
                let place = match self.series.get(&batch.series[row]) {
                    None => NOWHERE,
                    Some(place)
                        if is_number(batch, row)
                            && self.tells(*place, batch, row, (number, group), &mut same) =>
                    {
                        *place
                    }
                    Some(_) => {
                        whole.insert(batch.series[row]);
                        NOWHERE
                    }
                };
                places.push(place);
            }
        }
        if !whole.is_empty() {
            let of_whole = batch
                .series
                .iter()
                .zip(&mut places)
                .filter(|(series, _)| whole.contains(*series));
            of_whole.for_each(|(_, place)| *place = NOWHERE);
        }
        places
    }

    /// Returns whether a stored row matches a numeric sample in everything except time, start time
    /// and value.
    fn tells(
        &self,
        (number, at): Place,
        batch: &MetricBatch,
        row: usize,
        (group_number, group): (usize, Group),
        same: &mut Same,
    ) -> bool {
        let Batch::Metrics(label_batch) = &*self.label_batches[number as usize] else {
            return false;
        };
        if label_batch.point_kind[at as usize] != batch.point_kind[row] {
            return false;
        }
        let (metric, mine) = (label_batch.metric[at as usize], batch.metric[row] as usize);
        if same.metrics[mine] != (number, metric) {
            if label_batch.metrics[metric as usize] != batch.metrics[mine] {
                return false;
            }
            same.metrics[mine] = (number, metric);
        }
        let owner = label_batch
            .common
            .groups
            .partition_point(|group| group.end <= at);
        if same.groups[group_number] != (number, owner as u32) {
            let theirs = label_batch.common.groups[owner];
            let (resources, scopes) = (&label_batch.common.resources, &label_batch.common.scopes);
            if resources[theirs.resource as usize]
                != batch.common.resources[group.resource as usize]
                || scopes[theirs.scope as usize] != batch.common.scopes[group.scope as usize]
            {
                return false;
            }
            same.groups[group_number] = (number, owner as u32);
        }
        true
    }

    /// Registers the numeric rows of a batch as the label source for their series.
    fn remember(&mut self, batch: &Arc<Batch>) {
        let Batch::Metrics(metrics) = &**batch else {
            return;
        };
        let number = self.label_batches.len() as u32;
        let mut tells = false;
        for (row, series) in metrics
            .series
            .iter()
            .enumerate()
            .filter(|(row, _)| is_number(metrics, *row))
        {
            self.series.insert(*series, (number, row as u32));
            tells = true;
        }
        if tells {
            self.label_batches.push(batch.clone());
        }
    }

    fn samples(&self, batch: &MetricBatch, places: &[Place], samples: usize) -> ThinBatch {
        let mut thin = ThinBatch::with_capacity(samples);
        let mut numbers: Vec<Option<usize>> = vec![None; self.label_batches.len()];
        for (row, (number, at)) in places
            .iter()
            .enumerate()
            .filter(|(_, place)| **place != NOWHERE)
        {
            let label_batch = &mut numbers[*number as usize];
            *label_batch = label_batch
                .or_else(|| thin.add_label_batch(self.label_batches[*number as usize].clone()));
            if let Some(label_batch) = *label_batch {
                thin.push((label_batch, *at as usize), batch, row);
            }
        }
        thin.shrink_to_fit();
        thin
    }
}

/// Returns whether a point has only a timestamp and a value.
fn is_number(batch: &MetricBatch, row: usize) -> bool {
    matches!(
        PointKind::from_u8(batch.point_kind[row]),
        Some(PointKind::Int | PointKind::Double)
    ) && batch.flags[row] == 0
        && batch.buckets[row].is_empty()
        && batch.exemplars[row].is_empty()
        && batch.count[row] == 0
        && batch.sum[row].to_bits() == 0
}

/// Caches successful comparisons with label batches. Adjacent rows usually share their metric,
/// resource and scope.
struct Same {
    /// For each metric of the batch: a label batch, and the equal metric in it.
    metrics: Vec<Place>,
    /// For each group of the batch: a label batch, and its group with the same resource and scope.
    groups: Vec<Place>,
}

impl Same {
    fn new(batch: &MetricBatch) -> Self {
        Same {
            metrics: vec![NOWHERE; batch.metrics.len()],
            groups: vec![NOWHERE; batch.common.groups.len()],
        }
    }
}

#[cfg(test)]
mod tests;
