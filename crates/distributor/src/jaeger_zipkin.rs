//! Receives spans over HTTP, in Jaeger's Thrift format (`POST /api/traces`) and in Zipkin v2
//! (`POST /api/v2/spans`).

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bonghwa_model::Signal;
use bonghwa_wire::compress::Encoding;
use bonghwa_wire::{Format, WireError};
use http::{HeaderMap, HeaderName, StatusCode, header};

use crate::http::{describe, request_key, tenant};
use crate::metrics;
use crate::receive::{Message, Receiver, Request};
use crate::remote_write::failure;

pub(crate) async fn jaeger(
    State(receiver): State<Arc<Receiver>>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let message = match text(&headers, header::CONTENT_TYPE) {
        name if bonghwa_wire::jaeger::is_thrift(name) => Ok(Message::JaegerThrift),
        name => Err(WireError::NotThrift(format!("{name:.100}"))),
    };
    receive(&receiver, "jaeger_thrift", message, &headers, body).await
}

pub(crate) async fn zipkin(
    State(receiver): State<Arc<Receiver>>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    // JSON is the default, so a missing or unknown Content-Type is no error.
    let format = Format::parse(text(&headers, header::CONTENT_TYPE)).unwrap_or(Format::Json);
    receive(
        &receiver,
        "zipkin",
        Ok(Message::Zipkin(format)),
        &headers,
        body,
    )
    .await
}

/// Stores the spans, and responds with 202 when they are durable. Neither protocol can report a
/// partial success. If some spans are invalid, the valid ones are stored, and the response is 400
/// with the reason.
async fn receive(
    receiver: &Receiver,
    protocol: &str,
    message: Result<Message, WireError>,
    headers: &HeaderMap,
    body: Body,
) -> Response {
    let answer = async {
        let request = Request {
            signal: Signal::Traces,
            tenant: tenant(headers).map_err(|e| (StatusCode::BAD_REQUEST, None, e.to_string()))?,
            message: message.map_err(|e| describe(&e.into()))?,
            encoding: Encoding::parse(text(headers, header::CONTENT_ENCODING))
                .map_err(|e| describe(&e.into()))?,
            body,
            content_length: text(headers, header::CONTENT_LENGTH).parse().ok(),
            framed: false,
            key: request_key(headers),
        };
        receiver.receive(request).await.map_err(|e| describe(&e))
    };
    let response = match answer.await {
        Ok(outcome) if outcome.rejected == 0 => StatusCode::ACCEPTED.into_response(),
        Ok(outcome) => failure(StatusCode::BAD_REQUEST, None, &outcome.message),
        Err((status, retry_after, message)) => failure(status, retry_after, &message),
    };
    metrics::REQUESTS
        .with_label_values(&[
            Signal::Traces.as_str(),
            protocol,
            response.status().as_str(),
        ])
        .inc();
    response
}

fn text(headers: &HeaderMap, name: HeaderName) -> &str {
    headers
        .get(name)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}
