//! Decodes physical columns back into batches, so that compaction can use the same writer as
//! flushes.
//!
//! Decoding is lossless: numbers keep their type, strings their bytes, and arrays and maps their
//! JSON text. Only the first metric point of each row gets the series' attributes, because the
//! writer reads them only there.

mod attributes;
mod cells;
mod items;
mod nested;
mod points;
mod records;
mod sources;

use bonghwa_model::Signal;
use bonghwa_model::batch::Batch;
use bonghwa_model::logs::LogBatch;
use bonghwa_model::metrics::MetricBatch;
use bonghwa_model::spans::SpanBatch;

pub(crate) use items::{Items, KeyRef, key_columns};

use crate::BlockError;
use crate::layout::Layout;
use crate::logical::Arrays;
use sources::Sources;

/// Puts rows of many blocks into one batch.
pub(crate) struct Gatherer {
    batch: Batch,
    sources: Sources,
}

impl Gatherer {
    pub fn new(signal: Signal) -> Self {
        let batch = match signal {
            Signal::Logs => Batch::Logs(LogBatch::default()),
            Signal::Metrics => Batch::Metrics(MetricBatch::default()),
            Signal::Traces => Batch::Traces(SpanBatch::default()),
        };
        Gatherer {
            batch,
            sources: Sources::default(),
        }
    }

    /// Adds the selected items (records, spans or samples) of some physical rows. Columns that were
    /// not read get their default values.
    pub fn add(
        &mut self,
        layout: &Layout,
        arrays: &Arrays,
        items: &Items<'_>,
        kept: &[bool],
    ) -> Result<(), BlockError> {
        match &mut self.batch {
            Batch::Logs(batch) => records::logs(batch, &mut self.sources, layout, arrays, kept),
            Batch::Traces(batch) => records::spans(batch, &mut self.sources, layout, arrays, kept),
            Batch::Metrics(batch) => {
                points::points(batch, &mut self.sources, layout, arrays, items, kept)
            }
        }
    }

    pub fn batch(&self) -> &Batch {
        &self.batch
    }

    pub fn into_batch(self) -> Batch {
        self.batch
    }

    /// Keeps only these rows, which must be in ascending order.
    pub fn retain(&mut self, rows: &[u32]) {
        // `take` keeps the order of the batch's tables, so the ids in `sources` stay valid.
        self.batch = self.batch.take(rows);
    }

    /// Returns the approximate memory use in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.batch.heap_bytes() + self.sources.heap_bytes()
    }
}
