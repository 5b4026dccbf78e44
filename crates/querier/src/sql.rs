//! `/api/v1/sql` runs a query and streams its rows.

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::response::{IntoResponse, Response};
use bonghwa_query::{Mixed, QueryError};
use futures::{StreamExt, stream};
use http::{HeaderMap, StatusCode, Uri, header};

use crate::error::ApiError;
use crate::formats::{self, Format, Formulas};
use crate::partial::Partial;
use crate::request::SqlRequest;
use crate::{Querier, accept, request};

/// Runs the SQL query in the URL parameters.
pub(crate) async fn get(
    State(querier): State<Querier>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ApiError> {
    let request = request::form(uri.query().unwrap_or_default().as_bytes())?;
    answer(&querier, &headers, &request).await
}

/// Runs the SQL query in the request body.
pub(crate) async fn post(
    State(querier): State<Querier>,
    headers: HeaderMap,
    uri: Uri,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, ApiError> {
    let body = body.map_err(|rejection| {
        ApiError::new(rejection.status(), "bad_data", rejection.body_text())
    })?;
    let mut request = request::sql_body(&headers, &body)?;
    request.escape_formulas |= request::escapes_formulas(uri.query().unwrap_or_default())?;
    answer(&querier, &headers, &request).await
}

async fn answer(
    querier: &Querier,
    headers: &HeaderMap,
    sql: &SqlRequest,
) -> Result<Response, ApiError> {
    let tenants = request::tenants(headers)?;
    let offered = Format::ALL.map(Format::media_type);
    let chosen = accept::choose(headers, &offered);
    let Some(format) =
        chosen.and_then(|media| Format::ALL.into_iter().find(|f| f.media_type() == media))
    else {
        let message = format!(
            "Accept names no format that SQL answers in: name one of {}",
            offered.join(", ")
        );
        return Err(ApiError::new(
            StatusCode::NOT_ACCEPTABLE,
            "bad_data",
            message,
        ));
    };
    let stale = querier.stale();
    let mixed = if matches!(format, Format::Json | Format::Ndjson) {
        Mixed::AsJson
    } else {
        Mixed::AsText
    };
    let mut answer = querier.engine.sql_with(&tenants, &sql.query, mixed).await?;
    // The query may wait long for a permit, so the age of the catalog copy is checked before and
    // after the wait.
    let partial = Partial {
        missing: std::mem::take(&mut answer.missing),
        stale: stale.max(querier.stale()),
    };
    let formulas = if sql.escape_formulas {
        Formulas::Escaped
    } else {
        Formulas::Unchanged
    };
    let mut encoder =
        formats::Encoder::new(format, formulas, &answer.schema).map_err(QueryError::Internal)?;
    // Until the first bytes are sent, an error can still set the HTTP status.
    let first = match answer.stream.next().await {
        Some(Ok(batch)) => Some(encoder.rows(&batch).map_err(QueryError::Internal)?),
        Some(Err(error)) => return Err(QueryError::of_stream(&error).into()),
        None => None,
    };
    let content_type = (header::CONTENT_TYPE, format.content_type());
    let partial = partial.header();
    let Some(first) = first else {
        let whole = encoder.end().map_err(QueryError::Internal)?;
        return Ok((partial, [content_type], whole).into_response());
    };
    let rest = stream::unfold(Some((answer.stream, encoder)), |state| async move {
        let (mut rows, mut encoder) = state?;
        let sent = match rows.next().await {
            Some(Ok(batch)) => encoder.rows(&batch).map_err(QueryError::Internal),
            Some(Err(error)) => Err(QueryError::of_stream(&error)),
            None => return Some((encoder.end().map_err(QueryError::Internal), None)),
        };
        match sent {
            Ok(bytes) => Some((Ok(bytes), Some((rows, encoder)))),
            Err(error) => {
                // The body is aborted, which is how the caller detects the error.
                tracing::warn!(%error, "a query failed while its rows were being sent");
                Some((Err(error), None))
            }
        }
    });
    let body = stream::iter([Ok(first)]).chain(rest);
    Ok((partial, [content_type], Body::from_stream(body)).into_response())
}
