//! Tempo's `/api/overrides`, read-only. It shows a tenant's effective settings for traces under
//! Tempo's names.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bonghwa_cluster::ClusterView;
use bonghwa_distributor::{EDGE_BUCKET_MILLIS, OPERATION_BUCKET_MILLIS, Options};
use bonghwa_model::Signal;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use crate::config::{Config, Limits};

struct Context {
    view: Arc<ClusterView>,
    limits: Limits,
    distributor: Options,
}

pub fn router(view: Arc<ClusterView>, config: &Config) -> Router {
    let context = Context {
        view,
        limits: config.limits.clone(),
        distributor: config.distributor_options(),
    };
    let methods = get(show).fallback(refuse);
    Router::new()
        .route("/api/overrides", methods.clone())
        .route("/tempo/api/overrides", methods)
        .with_state(Arc::new(context))
}

async fn show(State(context): State<Arc<Context>>, headers: HeaderMap) -> Response {
    let Ok(tenant) = bonghwa_distributor::http::tenant(&headers) else {
        let message = "X-Scope-OrgID must name exactly one valid tenant, because each tenant has its own overrides\n";
        return (StatusCode::BAD_REQUEST, message).into_response();
    };
    let Context {
        view,
        limits,
        distributor,
    } = &*context;
    let rates = view
        .current()
        .tenant_limits(&tenant)
        .copied()
        .unwrap_or_else(|| limits.of(&tenant).1);
    let mut overrides = json!({
        "ingestion": {
            "max_attribute_bytes": distributor.decode.attributes.value_bytes,
            "tenant_shard_size": rates.shuffle_shard,
        },
        "metrics_generator": metrics_generator(distributor),
    });
    if rates.traces_rate > 0.0 {
        let burst = if rates.traces_burst > 0.0 {
            rates.traces_burst
        } else {
            rates.traces_rate
        };
        overrides["ingestion"]["rate_strategy"] = json!("local");
        overrides["ingestion"]["rate_limit_bytes"] = json!(rates.traces_rate as u64);
        overrides["ingestion"]["burst_size_bytes"] = json!(burst as u64);
    }
    // The largest value stands for "forever".
    if let Some(nanos) = distributor
        .max_age
        .of(&tenant, Signal::Traces)
        .filter(|nanos| *nanos < i64::MAX)
    {
        overrides["compaction"] =
            json!({ "block_retention": go_duration(Duration::from_nanos(nanos as u64)) });
    }
    axum::Json(overrides).into_response()
}

fn metrics_generator(options: &Options) -> Value {
    let seconds =
        |millis: &[u64]| Vec::from_iter(millis.iter().map(|bound| *bound as f64 / 1000.0));
    let (mut generator, mut processors) = (json!({}), Vec::new());
    if let Some(graph) = &options.service_graph {
        processors.push("service-graphs");
        generator["collection_interval"] = json!(go_duration(graph.counting.interval));
        generator["processor"]["service_graphs"] = json!({ "histogram_buckets": seconds(EDGE_BUCKET_MILLIS), "peer_attributes": graph.peer_attributes });
    }
    if let Some(span_metrics) = &options.span_metrics {
        processors.push("span-metrics");
        // Tempo has one interval for both processors. If both are on, this one is shown.
        generator["collection_interval"] = json!(go_duration(span_metrics.interval));
        generator["processor"]["span_metrics"] =
            json!({ "histogram_buckets": seconds(OPERATION_BUCKET_MILLIS) });
    }
    generator["processors"] = json!(processors);
    generator
}

/// Formats a duration in seconds, because Go's parser knows no days.
fn go_duration(duration: Duration) -> String {
    format!("{}s", duration.as_secs_f64())
}

async fn refuse() -> (StatusCode, &'static str) {
    let message = "overrides are read-only here: set limits.overrides, retention.tenants, metrics.span_metrics or \
                   metrics.service_graph in Bonghwa's configuration, or change rates with PUT /admin/limits/TENANT\n";
    (StatusCode::METHOD_NOT_ALLOWED, message)
}
