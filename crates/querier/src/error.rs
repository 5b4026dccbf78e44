//! Error responses: an HTTP status, and a message in the JSON format of Prometheus' API.

use axum::response::{IntoResponse, Response};
use bonghwa_query::{QueryError, printable};
use http::{HeaderMap, HeaderValue, StatusCode, header};

/// The error of a failed request.
#[derive(Debug)]
pub(crate) struct ApiError {
    status: StatusCode,
    kind: &'static str,
    message: String,
}

impl ApiError {
    /// Creates an error with this HTTP status.
    pub(crate) fn new(status: StatusCode, kind: &'static str, message: impl Into<String>) -> Self {
        // A message may quote stored text, and may have several lines of its own.
        let lines = Vec::from_iter(message.into().split('\n').map(printable));
        ApiError {
            status,
            kind,
            message: lines.join("\n"),
        }
    }

    /// Returns the HTTP status of the response.
    #[cfg(test)]
    pub(crate) fn status(&self) -> StatusCode {
        self.status
    }

    /// Maps an error as Prometheus does: an exceeded limit is an execution error, and a timeout
    /// is 503.
    pub(crate) fn prometheus(error: QueryError) -> Self {
        match &error {
            QueryError::Memory { .. } | QueryError::Limit { .. } => Self::new(
                StatusCode::UNPROCESSABLE_ENTITY,
                "execution",
                error.to_string(),
            ),
            QueryError::Timeout(_) => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "timeout",
                error.to_string(),
            ),
            _ => error.into(),
        }
    }

    /// Returns the error as a plain text response, for clients that log the first line of the body.
    pub(crate) fn into_text(self) -> Response {
        let mut response = (self.status, format!("{}\n", self.message)).into_response();
        self.say_when(response.headers_mut());
        response
    }

    /// Sets `Retry-After` if the caller should retry.
    fn say_when(&self, headers: &mut HeaderMap) {
        if matches!(
            self.status,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        ) {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
    }

    /// Returns the error for an invalid request.
    pub(crate) fn bad(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "bad_data", message)
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        let (status, kind) = match &error {
            QueryError::Invalid(_) | QueryError::NoColumn { .. } => {
                (StatusCode::BAD_REQUEST, "bad_data")
            }
            QueryError::Refused(_) => (StatusCode::BAD_REQUEST, "refused"),
            QueryError::Execution(_) => (StatusCode::UNPROCESSABLE_ENTITY, "execution"),
            QueryError::Memory { .. } | QueryError::Limit { .. } => {
                (StatusCode::UNPROCESSABLE_ENTITY, "memory")
            }
            // A timeout is a limit, like memory: retrying the same query will not help.
            QueryError::Timeout(_) => (StatusCode::UNPROCESSABLE_ENTITY, "timeout"),
            QueryError::Queue { .. } => (StatusCode::TOO_MANY_REQUESTS, "too_many_requests"),
            QueryError::Canceled => (StatusCode::SERVICE_UNAVAILABLE, "canceled"),
            QueryError::Busy(_) | QueryError::Crowded(_) | QueryError::ShortOfMemory(_) => {
                (StatusCode::SERVICE_UNAVAILABLE, "busy")
            }
            QueryError::Moved(_) | QueryError::Unavailable(_) => {
                (StatusCode::SERVICE_UNAVAILABLE, "unavailable")
            }
            QueryError::Internal(_) => (StatusCode::INTERNAL_SERVER_ERROR, "internal"),
        };
        if status == StatusCode::INTERNAL_SERVER_ERROR {
            tracing::error!(%error, "a query failed");
        }
        ApiError::new(status, kind, error.to_string())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body =
            serde_json::json!({ "status": "error", "errorType": self.kind, "error": self.message });
        let mut response = (self.status, axum::Json(body)).into_response();
        self.say_when(response.headers_mut());
        response
    }
}
