//! Endpoints that describe the server.

use axum::response::Response;
use serde_json::json;

use super::answers;
use crate::partial::Partial;

/// Returns build information. Grafana assumes Prometheus unless the server calls itself Mimir.
pub(crate) async fn build() -> Response {
    let build = json!({
        // The Prometheus version whose API and PromQL Bonghwa implements.
        "version": "3.0.0",
        "revision": env!("CARGO_PKG_VERSION"),
        "branch": "",
        "buildUser": "",
        "buildDate": "",
        "goVersion": "",
        "application": "Bonghwa",
        "features": {},
    });
    answers::success(build, Vec::new(), &Partial::default())
}
