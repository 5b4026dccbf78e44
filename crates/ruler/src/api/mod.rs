//! The HTTP APIs of rules and alerts. Each node answers from its own copy of the catalog.

mod alertmanager;
pub(crate) mod errors;
mod mimir;
mod prometheus;
pub(crate) mod silences;

use std::sync::Arc;

use axum::Router;
use axum::extract::FromRequestParts;
use axum::response::{IntoResponse, Response};
use bonghwa_alerting::{AlertingError, Site};
use bonghwa_cluster::Catalog;
use bonghwa_model::{TenantId, TenantSet};
use bonghwa_protocol::v1;
use http::StatusCode;
use http::request::Parts;

use crate::ruler::WORK;
use crate::rules::Provenance;
use crate::{Data, RulerError, Store, pages};

/// The state that the API handlers and the pages share.
pub struct Api {
    /// The state of rules and alerts.
    pub store: Store,
    /// The telemetry, if this node can query it. Without it, pages have no graphs, log lines and
    /// traces.
    pub data: Option<Data>,
    /// The language and the link URLs for messages and pages.
    pub site: Arc<Site>,
    /// The external Alertmanagers.
    pub alertmanager_urls: Vec<String>,
    /// Whether tenants may set receivers of their own.
    pub tenant_receivers: bool,
}

/// Returns all routes. They trust `X-Scope-OrgID`, so requests must be authenticated before they
/// get here.
pub fn router(api: Arc<Api>) -> Router {
    let mut router = mimir::routes()
        .merge(errors::routes())
        .merge(pages::routes());
    for prefix in ["/api/v1", "/prometheus/api/v1", "/mimir/prometheus/api/v1"] {
        router = router.nest(prefix, prometheus::routes());
    }
    router = router.nest(
        "/loki/prometheus/api/v1",
        prometheus::routes().layer(axum::Extension(Provenance::LokiApi)),
    );
    for prefix in ["/api/v2", "/alertmanager/api/v2"] {
        router = router.nest(prefix, alertmanager::routes());
    }
    router
        .with_state(api.clone())
        .merge(pages::linked_pages(api).layer(axum::Extension(pages::HasConsole)))
}

pub(crate) type Routes = Router<Arc<Api>>;
pub(crate) type Answer = Result<Response, Refusal>;

/// An HTTP error response with a status and a message. The body is a JSON string, as in
/// Alertmanager's API.
pub(crate) struct Refusal(pub StatusCode, pub String);

impl From<String> for Refusal {
    fn from(message: String) -> Self {
        Refusal(StatusCode::BAD_REQUEST, message)
    }
}

impl From<AlertingError> for Refusal {
    fn from(error: AlertingError) -> Self {
        error.to_string().into()
    }
}

impl From<RulerError> for Refusal {
    fn from(error: RulerError) -> Self {
        let status = match error {
            RulerError::Meta(_) => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::BAD_REQUEST,
        };
        Refusal(status, error.to_string())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, axum::Json(self.1)).into_response()
    }
}

fn not_found(what: &str) -> Refusal {
    Refusal(
        StatusCode::NOT_FOUND,
        format!("this tenant has no such {what}"),
    )
}

fn json(body: serde_json::Value) -> Answer {
    Ok(axum::Json(body).into_response())
}

/// One request: its tenants, its query parameters, and the state at its start.
pub(crate) struct Call {
    pub api: Arc<Api>,
    pub catalog: Arc<Catalog>,
    pub tenants: TenantSet,
    pub now: i64,
    /// Whether the request came to Loki's API or to another one.
    pub provenance: Provenance,
    parameters: Vec<(String, String)>,
}

impl FromRequestParts<Arc<Api>> for Call {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Refusal> {
        // Reject cross-site writes (CSRF). A browser sends its user's credentials even with a form
        // from another site.
        if !parts.method.is_safe()
            && parts
                .headers
                .get("sec-fetch-site")
                .is_some_and(|site| site == "cross-site")
        {
            return Err(Refusal(
                StatusCode::FORBIDDEN,
                "another site sent this request: use Bonghwa's own page".into(),
            ));
        }
        let named = parts
            .headers
            .get("x-scope-orgid")
            .map(|names| TenantSet::parse(&String::from_utf8_lossy(names.as_bytes())));
        let tenants = named
            .transpose()
            .map_err(|error| error.to_string())?
            .unwrap_or_default();
        let parameters =
            url::form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes())
                .into_owned()
                .collect();
        Ok(Call {
            provenance: parts.extensions.get().copied().unwrap_or(Provenance::Api),
            api: api.clone(),
            catalog: api.store.view.current(),
            tenants,
            now: crate::now(),
            parameters,
        })
    }
}

impl Call {
    /// Returns the tenant of a write request, which must name exactly one.
    pub fn tenant(&self) -> Result<&TenantId, Refusal> {
        Ok(self.tenants.only().map_err(|error| error.to_string())?)
    }

    /// Returns the values of a query parameter.
    fn all(&self, name: &str) -> Vec<String> {
        self.parameters
            .iter()
            .filter(|(key, value)| key == name && !value.is_empty())
            .map(|(_, value)| value.clone())
            .collect()
    }

    /// Returns whether a parameter is missing, or has this value among its values.
    fn allows(&self, name: &str, value: &str) -> bool {
        let values = self.all(name);
        values.is_empty() || values.iter().any(|given| given == value)
    }

    async fn write(&self, records: Vec<v1::Record>) -> Result<(), Refusal> {
        if !self.catalog.nodes().any(|node| node.has_role(WORK.role)) {
            let message = "the cluster has no ruler: start a node with --target ruler";
            return Err(Refusal(StatusCode::SERVICE_UNAVAILABLE, message.into()));
        }
        Ok(self.api.store.write("", records).await?)
    }
}
