//! Lets the pages of some origins send OTLP from a browser. It opens no path that reads.

use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use http::{HeaderValue, Method, header};
use tower::ServiceExt;
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};

use crate::auth::browsers::{matches_any, patterns};

/// Wraps a router that has its gate already, because a browser's `OPTIONS` carries no token.
pub fn for_browsers(router: Router, origins: &[String]) -> Router {
    if origins.is_empty() {
        return router;
    }
    let origins = patterns(origins);
    // `sendBeacon` always asks for credentials. Only origins that are named get them.
    let credentials = !origins.iter().any(|origin| origin == "*");
    let is_allowed = move |origin: &HeaderValue, _: &_| {
        origin
            .to_str()
            .is_ok_and(|origin| matches_any(&origins, origin))
    };
    let cors = CorsLayer::new()
        .allow_origin(AllowOrigin::predicate(is_allowed))
        .allow_methods([Method::POST])
        .allow_headers(AllowHeaders::mirror_request())
        .allow_credentials(credentials)
        .expose_headers([header::RETRY_AFTER])
        .max_age(Duration::from_secs(7200));
    let open = Router::new().fallback_service(router.clone()).layer(cors);
    Router::new().fallback(move |request: Request| {
        let is_otlp = matches!(
            request.uri().path().trim_start_matches("/otlp"),
            "/v1/logs" | "/v1/metrics" | "/v1/traces"
        );
        if is_otlp {
            open.oneshot(request)
        } else {
            router.oneshot(request)
        }
    })
}
