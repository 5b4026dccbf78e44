//! The memory pool that all queries of a node share. Each query has its own limit, but together
//! they could exceed the node's memory. When the pool runs out, the largest query is rejected.
//!
//! Each query is charged for its peak usage, so small queries need no exact accounting. The memory
//! of a rejected query counts as free shortly before the query releases it.
//!
//! The counts are estimates. So the process also measures its memory, and calls [`Pool::shed`] when
//! it runs short.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Weak};

use bonghwa_timeseries::Memory;
use datafusion::common::Result;
use datafusion::execution::memory_pool::{
    GreedyMemoryPool, MemoryLimit, MemoryPool, MemoryReservation,
};
use parking_lot::Mutex;
use prometheus::{IntGauge, opts};
use tokio::sync::watch;

use crate::QueryError;
use crate::range::evaluate::POINT_BYTES;

/// The name of the limit for a query that does not fit into the empty pool.
pub(crate) const POOL_BYTES: &str = "bytes";

/// Queries reserve memory in units of this size, so most of them reserve only once.
const PIECE: u64 = 1 << 20;

static HELD: LazyLock<IntGauge> = LazyLock::new(|| {
    let opts = opts!(
        "bonghwa_queries_memory_bytes",
        "Memory that running queries have taken, each with the most it held"
    );
    match IntGauge::with_opts(opts) {
        Ok(gauge) => {
            // Registration fails only for a duplicate name, and only this file uses these names.
            let _ = prometheus::register(Box::new(gauge.clone()));
            gauge
        }
        Err(error) => unreachable!("metric names are constants of this file: {error}"),
    }
});

/// The memory of all queries.
#[derive(Debug)]
pub(crate) struct Pool {
    limit: u64,
    taken: AtomicU64,
    /// The queries that hold memory. This lock is held during each reservation.
    leases: Mutex<Vec<Weak<Lease>>>,
}

impl Pool {
    /// Creates a pool of `limit` bytes.
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Pool {
            limit: limit as u64,
            taken: AtomicU64::new(0),
            leases: Mutex::default(),
        })
    }

    /// Returns the size of the pool in bytes.
    pub(crate) fn limit(&self) -> u64 {
        self.limit
    }

    /// Ends the largest query with this error, if it has reserved more than `spared` bytes.
    /// Returns whether there was such a query.
    pub(crate) fn shed(&self, spared: u64, error: QueryError) -> bool {
        displace_largest(&self.leases.lock(), spared, error)
    }

    /// Grows a query's reservation to `wanted` bytes.
    fn take(&self, asker: &Lease, wanted: u64) -> Result<(), QueryError> {
        let mut leases = self.leases.lock();
        let before = asker.taken.load(Relaxed);
        let more = wanted.saturating_sub(before);
        asker.check()?;
        if wanted > self.limit {
            return Err(QueryError::Limit {
                what: POOL_BYTES,
                reached: wanted,
                limit: self.limit,
                key: "query.total_memory_bytes",
            });
        }
        let crowded = QueryError::Crowded(self.limit);
        let is_full = self.taken.load(Relaxed).saturating_add(more) > self.limit;
        if is_full && !displace_largest(&leases, wanted, crowded.clone()) {
            return Err(crowded);
        }
        if before == 0 {
            leases.retain(|lease| lease.strong_count() > 0);
            leases.push(asker.own.clone());
        }
        asker.taken.fetch_add(more, Relaxed);
        self.taken.fetch_add(more, Relaxed);
        HELD.add(more as i64);
        Ok(())
    }
}

fn displace_largest(leases: &[Weak<Lease>], spared: u64, error: QueryError) -> bool {
    let largest = leases
        .iter()
        .filter_map(Weak::upgrade)
        .max_by_key(|lease| lease.taken.load(Relaxed));
    let Some(largest) = largest.filter(|lease| lease.taken.load(Relaxed) > spared) else {
        return false;
    };
    // The displaced query ends within moments, so its memory counts as free.
    largest.displaced.send_replace(Some(error));
    largest.give_back();
    true
}

/// One query's reservation in the pool. It stays at the query's peak usage until it is dropped.
#[derive(Debug)]
pub(crate) struct Lease {
    pool: Arc<Pool>,
    held: AtomicU64,
    taken: AtomicU64,
    /// Why the pool has refused a reservation, if it has.
    refused: Mutex<Option<QueryError>>,
    /// Why the query must end, if others need its memory.
    displaced: watch::Sender<Option<QueryError>>,
    own: Weak<Lease>,
}

impl Lease {
    pub(crate) fn new(pool: &Arc<Pool>) -> Arc<Self> {
        let [held, taken] = [(); 2].map(|()| AtomicU64::new(0));
        let (refused, displaced) = Default::default();
        Arc::new_cyclic(|own| Lease {
            pool: pool.clone(),
            held,
            taken,
            refused,
            displaced,
            own: own.clone(),
        })
    }

    /// Fails if the pool has canceled this query to make room for smaller ones.
    pub(crate) fn check(&self) -> Result<(), QueryError> {
        self.displaced.borrow().clone().map_or(Ok(()), Err)
    }

    /// Runs the query's work until it is done, or until the pool cancels it to make room for
    /// smaller queries.
    pub(crate) async fn unless_displaced<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, QueryError> {
        let mut displaced = self.displaced.subscribe();
        tokio::select! {
            biased;
            done = work => return Ok(done),
            _ = displaced.wait_for(Option::is_some) => {}
        }
        self.check().and(Err(QueryError::Crowded(self.pool.limit)))
    }

    fn give_back(&self) {
        let taken = self.taken.swap(0, Relaxed);
        self.pool.taken.fetch_sub(taken, Relaxed);
        HELD.sub(taken as i64);
    }

    /// Corrects an operator's out-of-memory error if the shared pool was the cause. The operator
    /// cannot know which limit it hit.
    pub(crate) fn explain(&self, error: QueryError) -> QueryError {
        match error {
            QueryError::Memory { .. } => self.refused.lock().clone().unwrap_or(error),
            error => error,
        }
    }

    /// Adds `bytes` to the query's usage. They count until they are released, even if this call
    /// fails.
    pub(crate) fn hold(&self, bytes: u64) -> Result<(), QueryError> {
        let held = self.held.fetch_add(bytes, Relaxed).saturating_add(bytes);
        if held <= self.taken.load(Relaxed) {
            return Ok(());
        }
        let taken = self.pool.take(self, held.next_multiple_of(PIECE));
        taken.inspect_err(|error| *self.refused.lock() = Some(error.clone()))
    }

    /// Subtracts `bytes` from the query's usage.
    pub(crate) fn let_go(&self, bytes: u64) {
        let less = |held: u64| Some(held.saturating_sub(bytes));
        let _always = self.held.fetch_update(Relaxed, Relaxed, less);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.give_back();
    }
}

/// Accounts for the points that a time series evaluation holds.
impl Memory for Lease {
    fn keep(&self, points: u64) -> Result<(), bonghwa_timeseries::Error> {
        let kept = self.hold(points.saturating_mul(POINT_BYTES as u64));
        kept.map_err(|error| match error {
            QueryError::Limit {
                what,
                reached,
                limit,
                ..
            } => bonghwa_timeseries::Error::Limit {
                what,
                reached,
                limit,
            },
            _ => bonghwa_timeseries::Error::Crowded(self.pool.limit),
        })
    }

    fn let_go(&self, points: u64) {
        Lease::let_go(self, points.saturating_mul(POINT_BYTES as u64));
    }
}

/// The memory pool for one query's operators. It enforces both the per-query limit and the shared
/// limit.
#[derive(Debug)]
pub(crate) struct OfQuery {
    own: GreedyMemoryPool,
    lease: Arc<Lease>,
}

impl OfQuery {
    pub(crate) fn new(limit: usize, lease: &Arc<Lease>) -> Self {
        OfQuery {
            own: GreedyMemoryPool::new(limit),
            lease: lease.clone(),
        }
    }
}

impl std::fmt::Display for OfQuery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.own.fmt(f)
    }
}

impl MemoryPool for OfQuery {
    fn name(&self) -> &str {
        "of_query"
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        self.own.grow(reservation, additional);
        // This call must not fail, but the bytes still count.
        let _ = self.lease.hold(additional as u64);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.own.shrink(reservation, shrink);
        self.lease.let_go(shrink as u64);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        self.own.try_grow(reservation, additional)?;
        self.lease.hold(additional as u64).map_err(|error| {
            self.own.shrink(reservation, additional);
            self.lease.let_go(additional as u64);
            error.into()
        })
    }

    fn reserved(&self) -> usize {
        self.own.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.own.memory_limit()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn queries_share_memory_and_give_it_back() {
        let pool = Pool::new(10 << 20);
        let (one, other) = (Lease::new(&pool), Lease::new(&pool));
        one.hold(6 << 20).unwrap();
        other.hold(3 << 20).unwrap();
        assert_eq!(one.hold(2 << 20), Err(QueryError::Crowded(10 << 20)));
        one.let_go(8 << 20);
        // A query keeps its reservation until a smaller query needs the memory.
        one.hold(6 << 20).unwrap();
        other.hold(2 << 20).unwrap();
        assert!(one.check().is_err() && one.hold(1).is_err() && other.check().is_ok());
        assert_eq!(pool.taken.load(Relaxed), 5 << 20);
        drop((one, other));
        assert_eq!(pool.taken.load(Relaxed), 0);
    }

    #[test]
    fn a_query_that_can_never_fit_is_not_told_to_retry() {
        let error = Lease::new(&Pool::new(10 << 20)).hold(11 << 20).unwrap_err();
        assert!(!error.retryable(), "{error}");
        assert!(error.to_string().contains("query.total_memory_bytes"));
    }

    #[test]
    fn a_shortage_ends_the_largest_queries_and_spares_the_small() {
        let pool = Pool::new(10 << 20);
        let [small, middle, large] = [1, 2 << 20, 3 << 20].map(|bytes| {
            let lease = Lease::new(&pool);
            lease.hold(bytes).unwrap();
            lease
        });
        let error = QueryError::ShortOfMemory(512 << 20);
        assert!(pool.shed(PIECE, error.clone()));
        assert_eq!(
            (large.check(), middle.check()),
            (Err(error.clone()), Ok(()))
        );
        assert!(pool.shed(PIECE, error.clone()) && !pool.shed(PIECE, error));
        assert!(middle.check().is_err() && small.check().is_ok());
    }
}
