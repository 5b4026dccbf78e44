//! Thin batches: samples without labels. Each sample refers to a row of another batch that holds
//! its labels.

use std::sync::Arc;

use crate::batch::Batch;
use crate::column::{Column, Uniform};
use crate::metrics::MetricBatch;

/// A full or thin batch in a head.
#[derive(Clone, Debug)]
pub enum Piece {
    /// A full batch.
    Whole(Arc<Batch>),
    /// Samples whose labels are in other batches.
    Thin(Arc<ThinBatch>),
}

impl From<Arc<Batch>> for Piece {
    fn from(batch: Arc<Batch>) -> Self {
        Piece::Whole(batch)
    }
}

impl Piece {
    /// Returns the number of log records, metric points or spans.
    pub fn rows(&self) -> usize {
        match self {
            Piece::Whole(batch) => batch.rows(),
            Piece::Thin(thin) => thin.rows(),
        }
    }

    /// Returns the time of each row in Unix nanoseconds. For spans, this is the start time.
    pub fn times(&self) -> impl Iterator<Item = i64> + '_ {
        (0..self.rows()).map(move |row| match self {
            Piece::Whole(batch) => batch.times()[row],
            Piece::Thin(thin) => thin.time(row),
        })
    }

    /// Returns the batches that hold the resources of this piece's rows. They may hold other
    /// resources too.
    pub fn batches(&self) -> &[Arc<Batch>] {
        match self {
            Piece::Whole(batch) => std::slice::from_ref(batch),
            Piece::Thin(thin) => thin.label_batches(),
        }
    }

    /// Returns the approximate memory in bytes, excluding other batches that hold the labels.
    pub fn heap_bytes(&self) -> usize {
        match self {
            Piece::Whole(batch) => batch.heap_bytes(),
            Piece::Thin(thin) => thin.heap_bytes(),
        }
    }
}

/// Numeric samples that store only time, start time and value. Labels and all other fields come
/// from a row of another batch, called the teller.
#[derive(Debug, Default)]
pub struct ThinBatch {
    label_batches: Vec<Arc<Batch>>,
    /// The number of the first row of each label batch, counting across all label batches.
    firsts: Vec<u32>,
    /// For each sample, the number of the row that holds its labels.
    told: Vec<u32>,
    time: Uniform<i64>,
    /// The start time, relative to that of the row that holds the labels.
    start: Uniform<i64>,
    value: Vec<u64>,
}

impl ThinBatch {
    /// Returns the number of samples.
    pub fn rows(&self) -> usize {
        self.told.len()
    }

    /// Returns the metric batches that hold the labels of these samples.
    pub fn label_batches(&self) -> &[Arc<Batch>] {
        &self.label_batches
    }

    /// One of the batches that hold the labels.
    pub fn label_batch(&self, number: usize) -> &MetricBatch {
        match &*self.label_batches[number] {
            Batch::Metrics(batch) => batch,
            other => unreachable!("`add_teller` takes no {}", other.signal()),
        }
    }

    /// Returns the batch number and row that hold a sample's labels.
    #[inline]
    pub fn told(&self, sample: usize) -> (usize, usize) {
        let number = self.told[sample];
        // `firsts` starts with 0, so there is always a match.
        let label_batch = self.firsts.partition_point(|first| *first <= number) - 1;
        (label_batch, (number - self.firsts[label_batch]) as usize)
    }

    /// Returns a sample's time in Unix nanoseconds.
    #[inline]
    pub fn time(&self, sample: usize) -> i64 {
        self.time[sample]
    }

    /// Returns a sample's start time in Unix nanoseconds, or 0 if it was not sent.
    pub fn start_time(&self, sample: usize) -> i64 {
        let (label_batch, row) = self.told(sample);
        self.label_batch(label_batch).start_time[row].wrapping_add(self.start[sample])
    }

    /// Returns an integer or the bits of a float, depending on the kind of the row that holds the
    /// labels.
    pub fn value(&self, sample: usize) -> u64 {
        self.value[sample]
    }

    /// Returns the approximate allocated bytes, excluding the batches that hold the labels.
    pub fn heap_bytes(&self) -> usize {
        size_of::<Self>()
            + self.label_batches.capacity() * size_of::<Arc<Batch>>()
            + self.firsts.heap_bytes()
            + self.told.heap_bytes()
            + self.time.heap_bytes()
            + self.start.heap_bytes()
            + self.value.heap_bytes()
    }

    /// Creates a batch with capacity for `rows` samples.
    pub(crate) fn with_capacity(rows: usize) -> Self {
        ThinBatch {
            told: Vec::with_capacity(rows),
            value: Vec::with_capacity(rows),
            ..Default::default()
        }
    }

    /// Adds a batch that holds labels and returns its number. Returns `None` unless it is a metric
    /// batch.
    pub(crate) fn add_label_batch(&mut self, batch: Arc<Batch>) -> Option<usize> {
        let Batch::Metrics(_) = *batch else {
            return None;
        };
        let rows = self
            .label_batches
            .last()
            .map_or(0, |last| last.rows() as u32);
        self.firsts
            .push(self.firsts.last().map_or(0, |first| first + rows));
        self.label_batches.push(batch);
        Some(self.label_batches.len() - 1)
    }

    /// Adds a row of `batch` as a sample whose labels are in row `told` of batch `label_batch`.
    pub(crate) fn push(
        &mut self,
        (label_batch, told): (usize, usize),
        batch: &MetricBatch,
        row: usize,
    ) {
        self.start.push(
            batch.start_time[row].wrapping_sub(self.label_batch(label_batch).start_time[told]),
        );
        self.told.push(self.firsts[label_batch] + told as u32);
        self.time.push(batch.time[row]);
        self.value.push(batch.value[row]);
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.label_batches.shrink_to_fit();
        self.firsts.shrink_to_fit();
        self.time.shrink_to_fit();
        self.start.shrink_to_fit();
    }
}
