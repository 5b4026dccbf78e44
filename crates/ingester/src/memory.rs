//! Memory accounting for a node's heads and for batches in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::metrics;

/// Counts the memory that all heads of a node use or have reserved, in bytes.
#[derive(Default)]
pub(crate) struct HeadMemory {
    used: AtomicUsize,
}

impl HeadMemory {
    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn add(&self, bytes: usize) {
        self.used.fetch_add(bytes, Ordering::Relaxed);
        metrics::HEAD_BYTES.set(self.used() as i64);
    }

    pub(crate) fn sub(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
        metrics::HEAD_BYTES.set(self.used() as i64);
    }

    /// Counts these bytes as used until the reservation is dropped.
    pub(crate) fn reserve(self: &Arc<Self>, bytes: usize) -> Reservation {
        self.add(bytes);
        Reservation {
            memory: self.clone(),
            bytes,
        }
    }
}

/// The memory reserved for an accepted batch. It stays reserved until the batch is in the head or
/// is dropped, even if the writer has stopped waiting.
pub(crate) struct Reservation {
    memory: Arc<HeadMemory>,
    bytes: usize,
}

impl Reservation {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.sub(self.bytes);
    }
}
