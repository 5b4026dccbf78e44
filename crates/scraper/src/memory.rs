//! A bound on the bytes of bodies and messages that are in memory at once, over all targets.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::metrics;

/// Bytes per permit. A semaphore can acquire only a `u32` number of permits at once.
const UNIT: usize = 1 << 10;

/// The memory budget of all scrapes.
#[derive(Debug)]
pub(crate) struct Memory {
    limit: usize,
    free: Arc<Semaphore>,
}

/// The memory that one scrape has reserved.
#[derive(Debug)]
pub(crate) struct Held {
    memory: Arc<Memory>,
    bytes: usize,
    /// The permits that cover the reserved bytes.
    permit: Option<OwnedSemaphorePermit>,
    /// Whether the scrape is waiting for memory, or was cancelled while waiting.
    pub waits: bool,
}

impl Memory {
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Memory {
            limit,
            free: Arc::new(Semaphore::new(limit / UNIT)),
        })
    }

    /// Creates an empty reservation.
    pub fn hold(self: &Arc<Self>) -> Held {
        Held {
            memory: self.clone(),
            bytes: 0,
            permit: None,
            waits: false,
        }
    }
}

impl Held {
    /// Reserves more memory, waiting until it is free. Fails if the total exceeds the whole budget.
    pub async fn grow(&mut self, bytes: usize) -> Result<(), String> {
        let units = self
            .permit
            .as_ref()
            .map_or(0, OwnedSemaphorePermit::num_permits);
        let wanted = (self.bytes + bytes).div_ceil(UNIT);
        if wanted > self.memory.limit / UNIT {
            return Err(self.refusal());
        }
        if let Some(more) = u32::try_from(wanted - units).ok().filter(|more| *more > 0) {
            self.waits = true;
            let taken = self
                .memory
                .free
                .clone()
                .acquire_many_owned(more)
                .await
                .map_err(|error| error.to_string())?;
            self.waits = false;
            match &mut self.permit {
                Some(permit) => permit.merge(taken),
                None => self.permit = Some(taken),
            }
        }
        self.bytes += bytes;
        metrics::BODIES.add(bytes as i64);
        Ok(())
    }

    /// Returns the error message for a scrape that got no memory.
    pub fn refusal(&self) -> String {
        let limit = self.memory.limit;
        format!(
            "scrapes hold too much memory: all bodies at once may have {limit} bytes (scrape.max_inflight_bytes)"
        )
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        metrics::BODIES.sub(self.bytes as i64);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn who_finds_no_memory_waits_for_it() {
        let memory = Memory::new(8 << 10);
        let (mut first, mut second) = (memory.hold(), memory.hold());
        assert_eq!(first.grow(5 << 10).now_or_never(), Some(Ok(())));
        // Many small reservations share one permit.
        (0..100).for_each(|_| assert_eq!(first.grow(10).now_or_never(), Some(Ok(()))));
        assert_eq!(second.grow(2 << 10).now_or_never(), Some(Ok(())));
        assert_eq!(second.grow(1 << 10).now_or_never(), None);
        assert!(second.waits);
        drop(first);
        assert_eq!(second.grow(1 << 10).now_or_never(), Some(Ok(())));
        assert!(!second.waits);
        let never = second.grow(6 << 10).now_or_never().unwrap();
        assert!(never.unwrap_err().contains("scrape.max_inflight_bytes"));
    }
}
