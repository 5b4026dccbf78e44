//! Tempo's search, tags and metrics, at the root and under `/tempo`. Grafana reads the answers as
//! the JSON of protobuf messages: it rejects unknown fields, and expects 64-bit integers as
//! strings.

mod metrics;
mod search;
mod tags;

use axum::Router;
use axum::routing::get;
use bonghwa_traceql::Value;
use serde_json::{Value as Json, json};

use crate::Querier;
use crate::call::{Call, Result};

/// The version of Tempo whose API and language this is. Grafana chooses features by it.
const VERSION: &str = "2.9.0";

pub(crate) fn routes() -> Router<Querier> {
    let api = Router::new()
        .route("/api/search", get(search::search))
        .route("/api/search/tags", get(tags::names_v1))
        .route("/api/v2/search/tags", get(tags::names_v2))
        .route("/api/search/tag/{name}/values", get(tags::values_v1))
        .route("/api/v2/search/tag/{name}/values", get(tags::values_v2))
        .route("/api/metrics/query_range", get(metrics::range))
        .route("/api/metrics/query", get(metrics::instant))
        .route("/api/status/buildinfo", get(build));
    api.clone().nest("/tempo", api)
}

async fn build(call: Call) -> Result {
    call.build_info(VERSION)
}

/// Writes an attribute as OTLP's JSON does.
fn key_value(key: &str, value: &Value<'_>) -> Json {
    fn any(value: &Value<'_>) -> Json {
        match value.first() {
            Value::Bool(value) => json!({ "boolValue": value }),
            Value::Int(value) => json!({ "intValue": value.to_string() }),
            Value::Float(value) => json!({ "doubleValue": crate::otlp_json::double(*value) }),
            Value::Array(items) => {
                json!({ "arrayValue": { "values": Json::from_iter(items.iter().map(any)) } })
            }
            other => json!({ "stringValue": other.to_string() }),
        }
    }
    json!({ "key": key, "value": any(value) })
}
