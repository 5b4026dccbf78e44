//! How the model represents the heartbeats of push clients. A receiver writes one for each instance
//! that sends metrics. Queries use them to detect instances that stopped sending. They are stored,
//! so any change needs a new [`VERSION`].
//!
//! | Heartbeat | In the model |
//! |---|---|
//! | marker | scope [`SCOPE`], version [`VERSION`] |
//! | instance | the request's resource |
//! | metric | a gauge [`METRIC`] whose value is the integer 1 |
//! | time | the arrival time by the server's clock, in whole milliseconds |
//! | difference from a scraped series | the attribute [`SOURCE_LABEL`] with the value [`SOURCE`] |
//!
//! Receivers reject any other series [`METRIC`] with that label.

use crate::batch::Scope;
use crate::metrics::{Metric, MetricType};

/// The metric name, which Prometheus also uses for its targets.
pub const METRIC: &str = "up";

/// The label that only heartbeats have.
pub const SOURCE_LABEL: &str = "bonghwa_source";

/// The label's value: the protocol that the instance pushes with.
pub const SOURCE: &str = "otlp";

/// The name of the scope of heartbeats.
pub const SCOPE: &str = "io.bonghwa.heartbeat";

/// The version of the scope.
pub const VERSION: &str = "1";

/// Returns the scope of heartbeats.
pub fn scope() -> Scope {
    Scope {
        name: SCOPE.to_owned(),
        version: VERSION.to_owned(),
        ..Default::default()
    }
}

/// Returns the metric of heartbeats.
pub fn metric() -> Metric {
    let description =
        "1: the instance sent metrics. Queries of series add a 0 for each that fell silent.";
    Metric {
        name: METRIC.to_owned(),
        description: description.to_owned(),
        metric_type: MetricType::Gauge,
        ..Default::default()
    }
}
