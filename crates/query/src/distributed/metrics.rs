//! Metrics about queries that run on several queriers.

use std::sync::LazyLock;

use prometheus::core::Collector;
use prometheus::{IntCounter, IntCounterVec, opts};

/// Queries that other queriers were asked to take part in.
pub(crate) static SHARED: LazyLock<IntCounter> = LazyLock::new(|| {
    counter(
        "bonghwa_queries_shared_total",
        "Queries asked here that other queriers were asked to take part in",
    )
});

/// Shared queries that were retried without other queriers.
pub(crate) static FAILED: LazyLock<IntCounter> = LazyLock::new(|| {
    counter(
        "bonghwa_queries_shared_failed_total",
        "Queries asked here that began again without other queriers, as one of those failed",
    )
});

/// Tasks received from other queriers.
pub(crate) static TASKS: LazyLock<IntCounter> = LazyLock::new(|| {
    counter(
        "bonghwa_query_tasks_total",
        "Parts of queries asked at other queriers that were begun here",
    )
});

/// Tasks from other queriers that this node refused.
pub(crate) static REFUSED: LazyLock<IntCounter> = LazyLock::new(|| {
    counter(
        "bonghwa_query_tasks_refused_total",
        "Parts of queries asked at other queriers that were refused, as too many were under way or the releases differ",
    )
});

/// The outcomes of time series shares sent to other queriers. Failed and slow shares are evaluated
/// locally instead.
const OUTCOMES: [&str; 3] = ["answered", "failed", "slow"];

static SHARES: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let opts = opts!(
        "bonghwa_query_range_shares_total",
        "Shares of queries of PromQL that other queriers were asked for, by what became of them; what failed or was too slow was evaluated here"
    );
    registered(IntCounterVec::new(opts, &["outcome"]))
});

/// Returns the counter for one of [`OUTCOMES`].
pub(crate) fn share(outcome: &str) -> IntCounter {
    SHARES.with_label_values(&[outcome])
}

fn counter(name: &str, help: &str) -> IntCounter {
    registered(IntCounter::with_opts(opts!(name, help)))
}

fn registered<T: Collector + Clone + 'static>(metric: prometheus::Result<T>) -> T {
    match metric {
        Ok(counter) => {
            // Registration fails only for a duplicate name, and only this file uses these names.
            let _ = prometheus::register(Box::new(counter.clone()));
            counter
        }
        Err(error) => unreachable!("metric names are constants of this file: {error}"),
    }
}

/// Registers the metrics, so that they are exported as 0 from the start.
pub(crate) fn show() {
    for counter in [&SHARED, &FAILED, &TASKS, &REFUSED] {
        LazyLock::force(counter);
    }
    OUTCOMES.iter().for_each(|outcome| drop(share(outcome)));
}
