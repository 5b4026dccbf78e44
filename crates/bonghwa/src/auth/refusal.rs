//! How the gate says no, in the protocol of each listener.

use std::sync::LazyLock;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use prometheus::{IntCounterVec, register_int_counter_vec};
use serde_json::json;

use super::routes::Needs;

static REFUSED: LazyLock<Option<IntCounterVec>> = LazyLock::new(|| {
    let help = "Requests refused before they reached a handler, by reason";
    register_int_counter_vec!("bonghwa_auth_refused_total", help, &["reason"]).ok()
});

/// The protocol in which a listener reports errors.
#[derive(Clone, Copy)]
pub enum Speaks {
    /// Errors have an HTTP status. The body is JSON, except for OTLP.
    Http,
    /// Errors have a `grpc-status`.
    Grpc,
}

/// Why a request is not let through.
pub(super) struct Refusal {
    status: StatusCode,
    reason: &'static str,
    message: String,
}

impl Refusal {
    pub(super) fn new(
        status: StatusCode,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Refusal {
            status,
            reason,
            message: message.into(),
        }
    }
}

impl Speaks {
    pub(super) fn not_served(self, request: &Request) -> Response {
        let path = request.uri().path();
        match self {
            Speaks::Http => {
                let message = format!("{} {path} is not served here\n", request.method());
                (StatusCode::NOT_FOUND, message).into_response()
            }
            Speaks::Grpc => {
                let message = bonghwa_distributor::grpc::not_served(path);
                bonghwa_distributor::grpc::refuse(StatusCode::NOT_FOUND, &message)
            }
        }
    }

    pub(super) fn refuse(self, needs: Needs, request: &Request, refusal: Refusal) -> Response {
        let Refusal {
            status,
            reason,
            message,
        } = refusal;
        if let Some(refused) = &*REFUSED {
            refused.with_label_values(&[reason]).inc();
        }
        tracing::debug!(path = request.uri().path(), reason, "{message}");

        let mut response = match (self, needs) {
            (Speaks::Grpc, _) => return bonghwa_distributor::grpc::refuse(status, &message),
            (Speaks::Http, Needs::Write) => {
                bonghwa_distributor::http::refuse(request.headers(), status, &message)
            }
            (Speaks::Http, _) => json_error(status, &message),
        };
        if status == StatusCode::UNAUTHORIZED {
            let mut offer = |scheme| {
                let value = HeaderValue::from_static(scheme);
                response
                    .headers_mut()
                    .append(header::WWW_AUTHENTICATE, value);
            };
            offer("Bearer realm=\"bonghwa\"");
            // The console has its own dialog. For Basic, the browser would open another.
            if !request.headers().contains_key("x-requested-with") {
                offer("Basic realm=\"bonghwa\", charset=\"UTF-8\"");
            }
        }
        response
    }
}

pub(super) fn json_error(status: StatusCode, message: &str) -> Response {
    let kind = match status {
        StatusCode::UNAUTHORIZED => "unauthorized",
        StatusCode::FORBIDDEN => "forbidden",
        StatusCode::SERVICE_UNAVAILABLE => "unavailable",
        _ => "bad_data",
    };
    let body = json!({ "status": "error", "errorType": kind, "error": message });
    (status, axum::Json(body)).into_response()
}
