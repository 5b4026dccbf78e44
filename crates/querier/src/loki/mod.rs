//! Loki's HTTP API. Its errors are plain text.

mod answers;
mod delete;
mod detected;
mod index;
mod query;
mod reads;
mod status;
mod tail;
mod tail_permits;

use axum::Router;
use axum::handler::Handler;
use axum::routing::{MethodRouter, get};

use crate::Querier;

pub use tail::{Closing, Revoked};

pub(crate) fn routes() -> Router<Querier> {
    let api = Router::new()
        .route("/query", get_or_post(query::instant))
        .route("/query_range", get_or_post(query::range))
        .route("/context", get_or_post(query::context))
        .route("/label", get_or_post(index::labels))
        .route("/labels", get_or_post(index::labels))
        .route("/label/{name}/values", get_or_post(index::values))
        .route("/series", get_or_post(index::series))
        .route("/index/stats", get_or_post(index::stats))
        .route("/index/volume", get_or_post(index::volume))
        .route("/index/volume_range", get_or_post(index::volume_range))
        .route("/patterns", get_or_post(detected::patterns))
        .route("/detected_labels", get_or_post(detected::labels))
        .route("/detected_fields", get_or_post(detected::fields))
        .route(
            "/detected_field/{name}/values",
            get_or_post(detected::values),
        )
        .route("/format_query", get_or_post(status::format))
        .route("/status/buildinfo", get_or_post(status::build))
        .route("/drilldown-limits", get_or_post(status::limits))
        .route("/tail", get(tail::tail));
    let deletes = get(delete::list)
        .post(delete::create)
        .put(delete::create)
        .delete(delete::cancel);
    // Grafana 12.3.1 sends requests whose path has the prefix `/loki/api/v1` twice.
    let doubled = Router::new().nest("/loki/api/v1/loki/api/v1", api.clone());
    doubled.nest("/loki/api/v1", api.route("/delete", deletes))
}

fn get_or_post<T: 'static>(handler: impl Handler<T, Querier>) -> MethodRouter<Querier> {
    get(handler.clone()).post(handler)
}
