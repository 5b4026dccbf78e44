//! Endpoints for operators: health, metrics, configuration, the ring and `/admin`.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use bonghwa_cluster::Catalog;
use bonghwa_protocol::v1::NodeState;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{RpcError, RpcErrorKind, v1};
use http::{StatusCode, header};
use serde_json::json;

use crate::config::Config;
use crate::node::Node;
use crate::ring::{self, node_state};

/// Returns the routes; all of them answer only once the node is ready.
pub fn router(node: Arc<Node>, config: &Config) -> Router {
    let yaml = config.to_yaml();
    Router::new()
        .route("/ready", get(ready))
        .route("/health", get(|| async { "ok\n" }))
        // Prometheus uses these paths.
        .route("/-/ready", get(ready))
        .route("/-/healthy", get(|| async { "ok\n" }))
        .route("/metrics", get(metrics))
        .route(
            "/config",
            get(move || async move { ([(header::CONTENT_TYPE, "text/yaml")], yaml) }),
        )
        .route(
            "/version",
            get(|| async { axum::Json(crate::version::BUILD) }),
        )
        .route("/ring", get(ring::serve))
        .route("/admin/flush", post(flush))
        .route("/admin/nodes/{name}/drain", post(drain).delete(undrain))
        .with_state(node)
}

async fn ready(State(node): State<Arc<Node>>) -> Response {
    let Some(log) = node.log_behind() else {
        return "ready\n".into_response();
    };
    let body =
        format!("catching up: the leader of {log} has not brought this node up to date yet\n");
    (
        StatusCode::SERVICE_UNAVAILABLE,
        [(header::RETRY_AFTER, "1")],
        body,
    )
        .into_response()
}

/// Flushes every ingester of the cluster.
async fn flush(State(node): State<Arc<Node>>) -> Response {
    match node.ingesters.flush().await {
        Ok(blocks) => axum::Json(json!({ "status": "success", "blocks": blocks })).into_response(),
        Err(error) => failure(
            StatusCode::SERVICE_UNAVAILABLE,
            error.kind.as_str(),
            &error.to_string(),
        ),
    }
}

/// Builds an error response.
pub fn failure(status: StatusCode, kind: &str, error: &str) -> Response {
    (
        status,
        axum::Json(json!({ "status": "error", "errorType": kind, "error": error })),
    )
        .into_response()
}

/// How a node is drained.
#[derive(serde::Deserialize)]
struct Drain {
    /// Whether a restart after the drain puts the node back on the rings.
    #[serde(default)]
    until_restart: bool,
}

/// Takes a node off the rings, and responds at once. `/ring` shows the progress.
async fn drain(
    State(node): State<Arc<Node>>,
    Path(name): Path<String>,
    Query(drain): Query<Drain>,
) -> Response {
    let catalog = node.view.current();
    let Some(target) = catalog.node_named(&name) else {
        return no_node(&name);
    };
    if let Some(message) = cannot_leave(&catalog, target) {
        return failure(StatusCode::CONFLICT, "conflict", &message);
    }
    let kind = match drain.until_restart {
        true => Kind::SetNodeState(v1::SetNodeState {
            node: target.id,
            state: NodeState::Draining.into(),
            from: NodeState::Unspecified.into(),
        }),
        false => Kind::SetNodeDrain(v1::SetNodeDrain {
            node: target.id,
            drain: true,
        }),
    };
    set_state(&node, &name, kind).await
}

/// Takes a node back onto the rings.
async fn undrain(State(node): State<Arc<Node>>, Path(name): Path<String>) -> Response {
    let catalog = node.view.current();
    let Some(target) = catalog.node_named(&name) else {
        return no_node(&name);
    };
    set_state(
        &node,
        &name,
        Kind::SetNodeDrain(v1::SetNodeDrain {
            node: target.id,
            drain: false,
        }),
    )
    .await
}

fn no_node(name: &str) -> Response {
    let message = format!("node is {name:?}, which is not in the cluster: see /ring");
    failure(StatusCode::NOT_FOUND, "not_found", &message)
}

/// Asks meta to change a node's state, and responds with the new state.
async fn set_state(node: &Node, name: &str, kind: Kind) -> Response {
    let result = node.meta.execute(v1::Command { kind: Some(kind) }).await;
    match result.map(|result| result.outcome) {
        Ok(Some(Outcome::Rejection(rejection))) => {
            failure(StatusCode::CONFLICT, "conflict", &rejection.message)
        }
        Ok(Some(Outcome::Node(changed))) => {
            let state = node_state(changed.effective_state());
            axum::Json(json!({ "status": "success", "node": name, "state": state })).into_response()
        }
        Ok(_) => failure(
            StatusCode::INTERNAL_SERVER_ERROR,
            "internal",
            "meta's answer names no node",
        ),
        Err(RpcError {
            kind: RpcErrorKind::Invalid,
            message,
        }) => failure(StatusCode::BAD_REQUEST, "invalid", &message),
        Err(error) => failure(
            StatusCode::SERVICE_UNAVAILABLE,
            error.kind.as_str(),
            &error.to_string(),
        ),
    }
}

/// Meta needs a node, and a partition needs as many ingesters as it has replicas.
fn cannot_leave(catalog: &Catalog, leaving: &v1::Node) -> Option<String> {
    let is_last_meta = catalog
        .active_nodes("meta")
        .all(|node| node.id == leaving.id);
    if leaving.has_role("meta") && !leaving.has_role("ingester") && is_last_meta {
        return Some(format!(
            "node {} is the last active meta node: start another one first",
            leaving.name
        ));
    }

    let keeps = catalog
        .all_partitions()
        .filter(|p| p.replicas.contains(&leaving.id));
    let replicas = keeps.map(|p| p.replicas.len()).max()?;
    let stay = catalog.nodes().filter(|n| {
        n.id != leaving.id && n.has_role("ingester") && n.effective_state() == NodeState::Active
    });
    let left = stay.count();
    (left < replicas).then(|| {
        format!(
            "node {} keeps partitions of {replicas} replicas, and only {left} other ingesters are active: start \
             another one first",
            leaving.name
        )
    })
}

async fn metrics(State(node): State<Arc<Node>>) -> Response {
    match crate::selfotel::text(&node) {
        Ok(text) => ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
