//! The querier's HTTP APIs: SQL, Prometheus, Loki, Tempo and Jaeger. It parses the request, lets
//! `query` answer, and writes the answer in the format that the caller accepts. No storage and no
//! planning here.

mod accept;
mod call;
mod cells;
mod delivery;
mod error;
mod formats;
mod jaeger;
mod loki;
mod otlp_json;
mod partial;
mod prometheus;
mod request;
mod sql;
mod tempo;
mod traces;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::middleware::map_response_with_state;
use axum::routing::get;
use bonghwa_cluster::ClusterView;
use bonghwa_protocol::{IngesterClient, MetaClient};
use bonghwa_query::Engine;

pub use loki::{Closing, Revoked};

/// The state that all routes share.
#[derive(Clone)]
pub struct Querier {
    /// Runs the queries.
    pub engine: Arc<Engine>,
    /// Records deletes in the catalog.
    pub meta: Arc<dyn MetaClient>,
    /// A client for all ingesters, to flush data before it is deleted.
    pub ingesters: Arc<dyn IngesterClient>,
    /// The copy of the catalog that the engine plans on.
    pub view: Arc<ClusterView>,
    /// Answers are marked as partial if the catalog copy is older than this.
    pub stale_after: Duration,
}

impl Querier {
    /// Returns the age of the catalog copy, if it is stale.
    fn stale(&self) -> Option<Duration> {
        Some(self.view.age()).filter(|age| *age > self.stale_after)
    }
}

/// Returns all routes of a querier.
pub fn router(querier: Querier) -> Router {
    let mut router = Router::new()
        .route("/api/v1/sql", get(sql::get).post(sql::post))
        .route("/api/echo", get(|| async { "echo" }));
    for prefix in ["", "/prometheus"] {
        router = prometheus::routes(router, prefix);
    }
    for prefix in ["", "/tempo"] {
        router = router
            .route(&format!("{prefix}/api/traces/{{id}}"), get(traces::v1))
            .route(&format!("{prefix}/api/v2/traces/{{id}}"), get(traces::v2));
    }
    router = router.route("/tempo/api/echo", get(|| async { "echo" }));
    router
        .merge(loki::routes())
        .merge(tempo::routes())
        .merge(jaeger::routes())
        .layer(map_response_with_state(querier.clone(), delivery::counted))
        .with_state(querier)
}
