//! The ruler's own metrics.

use std::sync::LazyLock;

use prometheus::{IntCounterVec, IntGauge, register_int_counter_vec, register_int_gauge};

pub(crate) static EVALUATIONS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    counter(
        "bonghwa_ruler_evaluations_total",
        "Evaluations of rules: ok, failed or missed",
        &["outcome"],
    )
});

pub(crate) static NOTIFICATIONS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    counter(
        "bonghwa_ruler_notifications_total",
        "Attempts to notify: sent, failed or refused",
        &["integration", "outcome"],
    )
});

pub(crate) static SHARDS: LazyLock<IntGauge> = LazyLock::new(|| {
    valid(register_int_gauge!(
        "bonghwa_ruler_shards",
        "Shards of the rule groups that this node evaluates"
    ))
});

pub(crate) static LEADER: LazyLock<IntGauge> = LazyLock::new(|| {
    valid(register_int_gauge!(
        "bonghwa_ruler_leader",
        "1 on the ruler that sends the notifications"
    ))
});

fn counter(name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    valid(register_int_counter_vec!(name, help, labels))
}

fn valid<T>(metric: prometheus::Result<T>) -> T {
    metric.unwrap_or_else(|error| unreachable!("the names are constants of this file: {error}"))
}
