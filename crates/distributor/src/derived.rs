//! Metrics derived from acked spans: span metrics ([`span_metrics`]) and the service graph
//! ([`service_graph`]).

use std::sync::Arc;

use bonghwa_cluster::seam;
use bonghwa_model::TenantId;
use bonghwa_model::batch::Batch;
use bonghwa_wire::derived::Counters;
use bonghwa_wire::service_graph::{self, Found};
use bonghwa_wire::span_metrics::{self, Counted};
use futures::future::join;

use crate::metrics;
use crate::receive::Receiver;

/// The number of series per operation.
pub const OPERATION_SERIES: usize = span_metrics::Counts::SERIES;
/// The number of series per edge of the service graph.
pub const EDGE_SERIES: usize = service_graph::Counts::SERIES;

/// The span metrics and service graph data of one request. They are added to the counters only
/// after the ack.
#[derive(Default)]
pub(crate) struct Uncounted {
    spans: Option<Counted>,
    graph: Option<Found>,
}

impl Receiver {
    /// Computes the counts for a request's spans, but does not add them to the counters yet.
    pub(crate) fn uncounted(&self, batch: &Batch) -> Uncounted {
        let Batch::Traces(spans) = batch else {
            return Uncounted::default();
        };
        Uncounted {
            spans: self
                .span_metrics
                .is_some()
                .then(|| span_metrics::count(spans)),
            graph: self
                .service_graph
                .as_ref()
                .map(|graph| service_graph::find(spans, graph.peer_attributes())),
        }
    }

    /// Adds the counts of an acked request.
    pub(crate) fn count_spans(&self, tenant: &TenantId, uncounted: Uncounted) {
        if let (Some(span_metrics), Some(counted)) = (&self.span_metrics, uncounted.spans) {
            let passed_over = span_metrics.add(tenant, counted);
            if passed_over > 0 {
                metrics::UNCOUNTED_SPANS
                    .with_label_values(&[&self.labels.of(tenant)])
                    .inc_by(passed_over);
            }
        }
        if let (Some(graph), Some(found)) = (&self.service_graph, uncounted.graph) {
            let passed_over = graph.take(&self.view.current(), tenant, found);
            self.passed_over_requests(tenant, passed_over);
        }
    }

    pub(crate) fn passed_over_requests(&self, tenant: &TenantId, passed_over: u64) {
        if passed_over > 0 {
            metrics::UNCOUNTED_REQUESTS
                .with_label_values(&[&self.labels.of(tenant)])
                .inc_by(passed_over);
        }
    }

    /// Periodically writes the enabled span-derived metrics, until the future is dropped.
    pub async fn write_span_metrics(self: Arc<Self>) {
        let spans = async {
            let Some(span_metrics) = &self.span_metrics else {
                return;
            };
            loop {
                seam::sleep(span_metrics.interval()).await;
                self.tell(span_metrics).await;
            }
        };
        let graph = async {
            let Some(graph) = &self.service_graph else {
                return;
            };
            loop {
                seam::sleep(graph.counting().interval()).await;
                self.tell_of_graph().await;
            }
        };
        join(spans, graph).await;
    }

    /// Writes the current counts as samples.
    pub async fn write_span_metrics_now(&self) {
        if let Some(span_metrics) = &self.span_metrics {
            self.tell(span_metrics).await;
        }
        self.tell_of_graph().await;
    }

    async fn tell_of_graph(&self) {
        let Some(graph) = &self.service_graph else {
            return;
        };
        for (tenant, passed_over) in graph.expire() {
            self.passed_over_requests(&tenant, passed_over);
        }
        self.tell(graph.counting()).await;
    }
}
