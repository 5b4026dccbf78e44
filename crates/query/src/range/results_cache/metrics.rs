//! Metrics of the results cache.

use std::sync::LazyLock;

use prometheus::core::Collector;
use prometheus::{IntCounter, IntGauge, opts};

static HITS: LazyLock<IntCounter> = LazyLock::new(|| {
    let opts = opts!(
        "bonghwa_results_cache_hits_total",
        "Steps of range queries whose values were kept"
    );
    registered(IntCounter::with_opts(opts))
});

static MISSES: LazyLock<IntCounter> = LazyLock::new(|| {
    let opts = opts!(
        "bonghwa_results_cache_misses_total",
        "Steps of range queries that were evaluated, of those queries whose values may be kept"
    );
    registered(IntCounter::with_opts(opts))
});

pub(super) static BYTES: LazyLock<IntGauge> = LazyLock::new(|| {
    registered(IntGauge::with_opts(opts!(
        "bonghwa_results_cache_bytes",
        "Bytes of range queries' values that are kept"
    )))
});

fn registered<T: Collector + Clone + 'static>(metric: prometheus::Result<T>) -> T {
    match metric {
        Ok(metric) => {
            // Registration fails only for a duplicate name, and only this file uses these names.
            let _ = prometheus::register(Box::new(metric.clone()));
            metric
        }
        Err(error) => unreachable!("metric names are constants of this file: {error}"),
    }
}

/// Counts cache hits and misses, in steps.
pub(super) fn count(hits: i64, misses: i64) {
    HITS.inc_by(u64::try_from(hits).unwrap_or(0));
    MISSES.inc_by(u64::try_from(misses).unwrap_or(0));
}

/// Registers the metrics, so that they are exported as 0 from the start.
pub(super) fn show() {
    LazyLock::force(&HITS);
    LazyLock::force(&MISSES);
    LazyLock::force(&BYTES);
}
