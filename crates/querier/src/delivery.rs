//! Counts a large response against the memory of queries until its caller has read it.

use axum::body::{Body, HttpBody, to_bytes};
use axum::extract::State;
use axum::response::Response;
use bonghwa_query::QueryError;
use http::header;

use crate::Querier;
use crate::error::ApiError;

/// A smaller response fits into the buffers of its connection.
const LARGE_BYTES: u64 = 1 << 20;

/// Hands a response that is whole in memory to the engine. A stream is counted by its query.
pub(crate) async fn counted(
    State(querier): State<Querier>,
    response: Response,
) -> Result<Response, ApiError> {
    let Some(length @ LARGE_BYTES..) = response.body().size_hint().exact() else {
        return Ok(response);
    };
    let (mut parts, body) = response.into_parts();
    let bytes = to_bytes(body, usize::MAX).await;
    let bytes = bytes.map_err(|error| QueryError::Internal(error.to_string()))?;
    let chunks = querier.engine.deliver(bytes)?;
    parts.headers.insert(header::CONTENT_LENGTH, length.into());
    Ok(Response::from_parts(parts, Body::from_stream(chunks)))
}
