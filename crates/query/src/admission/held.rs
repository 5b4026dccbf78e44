//! Counts the series and samples that a query holds, and checks them against its limits.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::lifetime::Lifetime;
use super::memory_pool::Lease;
use crate::{QueryError, SeriesLimits};

/// Bytes of a sample in memory.
const SAMPLE_BYTES: u64 = 16;
/// The approximate memory size of a series without its samples, in bytes.
const SERIES_BYTES: u64 = 512;

/// The limits on the data that one read may keep in memory.
#[derive(Clone, Copy)]
pub(crate) struct Bounds {
    pub(crate) memory_bytes: usize,
    pub(crate) limits: SeriesLimits,
    pub(crate) tasks: usize,
}

/// The series and samples that one query holds, across all its selectors, tenants and tasks.
#[derive(Debug)]
pub(crate) struct Held {
    series: AtomicU64,
    samples: AtomicU64,
    /// Bytes reserved for the series and samples.
    bytes: AtomicU64,
    memory: Arc<Lease>,
}

impl Held {
    pub(crate) fn new(lifetime: &Lifetime) -> Arc<Self> {
        let [series, samples, bytes] = [(); 3].map(|()| AtomicU64::new(0));
        Arc::new(Held {
            series,
            samples,
            bytes,
            memory: lifetime.memory.clone(),
        })
    }

    /// Adds series and samples, and returns the new totals.
    pub(crate) fn add(&self, (series, samples): (u64, u64)) -> (u64, u64) {
        let add =
            |counter: &AtomicU64, more: u64| counter.fetch_add(more, Relaxed).saturating_add(more);
        (add(&self.series, series), add(&self.samples, samples))
    }

    /// Subtracts series and samples that were dropped or converted.
    pub(crate) fn let_go(&self, (series, samples): (u64, u64)) {
        let bytes = samples * SAMPLE_BYTES + series * SERIES_BYTES;
        for (counter, fewer) in [
            (&self.series, series),
            (&self.samples, samples),
            (&self.bytes, bytes),
        ] {
            let _always =
                counter.fetch_update(Relaxed, Relaxed, |held| Some(held.saturating_sub(fewer)));
        }
        self.memory.let_go(bytes);
    }

    /// Checks the totals that [`Held::add`] returned, with `texts` more bytes, and reserves their
    /// memory.
    pub(crate) fn check(
        &self,
        (series, samples): (u64, u64),
        texts: u64,
        bounds: Bounds,
    ) -> Result<(), QueryError> {
        let most_samples = bounds.limits.samples;
        let limit = |what, reached, limit, key| {
            Err(QueryError::Limit {
                what,
                reached,
                limit,
                key,
            })
        };
        if samples > most_samples {
            return limit("samples", samples, most_samples, "query.max_samples");
        }
        let (bytes, memory) = (
            samples * SAMPLE_BYTES + series * SERIES_BYTES + texts,
            bounds.memory_bytes as u64,
        );
        if bytes > memory {
            return limit(
                "bytes of series and samples",
                bytes,
                memory,
                "query.memory_bytes",
            );
        }
        let before = self.bytes.fetch_max(bytes, Relaxed);
        if bytes > before {
            self.memory.hold(bytes - before)
        } else {
            Ok(())
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.memory.let_go(*self.bytes.get_mut());
    }
}
