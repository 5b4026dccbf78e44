//! Loki's push API: `POST /loki/api/v1/push`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use bonghwa_model::Signal;
use bonghwa_wire::Format;
use bonghwa_wire::compress::Encoding;
use http::{HeaderMap, StatusCode, header};

use crate::http::{describe, request_key, tenant};
use crate::metrics;
use crate::receive::{Message, Receiver, Request};
use crate::remote_write::{failure, success};

/// Handles a push and responds like Loki, with 204 on success. If some entries are invalid, it
/// stores the valid ones and responds with 400 and the reason.
pub(crate) async fn push(
    State(receiver): State<Arc<Receiver>>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let text = |name| {
        headers
            .get(name)
            .and_then(|v| v.to_str().ok())
            .unwrap_or_default()
    };
    let answer = async {
        let format = match text(header::CONTENT_TYPE) {
            "" => Format::Protobuf,
            name => Format::parse(name).map_err(|e| describe(&e.into()))?,
        };
        let encoding = match Encoding::parse(text(header::CONTENT_ENCODING))
            .map_err(|e| describe(&e.into()))?
        {
            // Loki's protobuf always uses snappy. Only some clients also declare it in
            // Content-Encoding.
            Encoding::Snappy if format == Format::Protobuf => Encoding::Identity,
            encoding => encoding,
        };
        let request = Request {
            signal: Signal::Logs,
            tenant: tenant(&headers).map_err(|e| (StatusCode::BAD_REQUEST, None, e.to_string()))?,
            message: Message::Loki(format),
            encoding,
            body,
            content_length: text(header::CONTENT_LENGTH).parse().ok(),
            framed: false,
            key: request_key(&headers),
        };
        receiver.receive(request).await.map_err(|e| describe(&e))
    };
    let response = match answer.await {
        Ok(outcome) => success(&outcome),
        Err((status, retry_after, message)) => failure(status, retry_after, &message),
    };
    metrics::REQUESTS
        .with_label_values(&[Signal::Logs.as_str(), "loki", response.status().as_str()])
        .inc();
    response
}
