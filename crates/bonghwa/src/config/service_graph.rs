//! Settings of the service graph metrics.

use std::time::Duration;

use bonghwa_distributor::{CountingOptions, EDGE_SERIES, ServiceGraphOptions};
use serde::{Deserialize, Serialize};

use super::metrics::check_counting;
use crate::units::Time;

/// Metrics of requests between services, named as in Tempo's metrics generator: counts, failures
/// and durations by client, server and connection type. Each distributor pairs the client and
/// server spans for its share of the traces.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceGraph {
    /// Whether service graph metrics are generated. Each pair of services adds 24 series. Use the
    /// same value on all distributors.
    pub enabled: bool,
    /// How long a client or server span waits for the matching span of the same request.
    pub wait: Time,
    /// Maximum number of spans that wait for a matching span, per tenant on each distributor.
    /// Further spans are dropped from the graph and counted.
    pub max_items: usize,
    /// Span attributes that name a peer which sends no spans itself. The first one that the span
    /// has is used.
    pub peer_attributes: Vec<String>,
    /// Time between two samples of the service graph metrics.
    pub interval: Time,
    /// Maximum number of service graph series per tenant on each distributor. Requests between
    /// further services are not counted.
    pub max_series: usize,
    /// The series of a pair of services end after this time without a request.
    pub forget_after: Time,
}

impl Default for ServiceGraph {
    fn default() -> Self {
        let peers = [
            "peer.service",
            "service.peer.name",
            "db.name",
            "db.system",
            "db.system.name",
            "messaging.system",
        ];
        ServiceGraph {
            enabled: false,
            wait: Time(Duration::from_secs(10)),
            max_items: 10_000,
            peer_attributes: peers.map(str::to_owned).to_vec(),
            interval: Time(Duration::from_secs(15)),
            max_series: 100_000,
            forget_after: Time(Duration::from_secs(15 * 60)),
        }
    }
}

impl ServiceGraph {
    /// Returns the distributor's service graph options. The node is set later.
    pub(super) fn options(&self) -> Option<ServiceGraphOptions> {
        self.enabled.then(|| ServiceGraphOptions {
            counting: CountingOptions {
                interval: self.interval.0,
                max_series: self.max_series,
                forget_after: self.forget_after.0,
                instance: String::new(),
            },
            wait: self.wait.0,
            max_items: self.max_items,
            peer_attributes: self.peer_attributes.clone(),
            peers: None,
        })
    }

    pub(super) fn check(&self) -> Result<(), (&'static str, String)> {
        if self.wait.0 < Duration::from_secs(1) {
            return Err((
                "metrics.service_graph.wait",
                format!("{} is too short: give 1s or more", self.wait),
            ));
        }
        if self.max_items == 0 {
            let message = "0 lets no span wait for the other side of its request: give 1 or more";
            return Err(("metrics.service_graph.max_items", message.into()));
        }
        if self.peer_attributes.iter().any(String::is_empty) {
            let message = "one of them is empty: name attributes, such as peer.service";
            return Err(("metrics.service_graph.peer_attributes", message.into()));
        }
        let keys = [
            "metrics.service_graph.interval",
            "metrics.service_graph.forget_after",
            "metrics.service_graph.max_series",
        ];
        let of = ("pair of services", EDGE_SERIES);
        check_counting(
            keys,
            (self.interval, self.forget_after, self.max_series),
            of,
        )
    }
}
