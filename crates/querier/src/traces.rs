//! Tempo's `/api/traces/{id}` and `/api/v2/traces/{id}`.
//!
//! The JSON is OTLP's, with ids in hex. v1 returns `{"resourceSpans":[...]}`. As protobuf, v1
//! returns `tempopb.Trace`, and v2 wraps that in field 1 of `tempopb.TraceByIDResponse`. Both mark
//! a partial trace with a header, and v2 also sets its status.

use axum::extract::{Path, RawQuery, State};
use axum::response::{IntoResponse, Response};
use bonghwa_query::AnswerMemory;
use http::{HeaderMap, StatusCode, header};
use opentelemetry_proto::tonic::trace::v1::TracesData;
use prost::Message;
use serde_json::json;

use crate::error::ApiError;
use crate::partial::{self, Partial};
use crate::prometheus::answers::written;
use crate::{Querier, accept, otlp_json, request};

pub(crate) const CUT: &str =
    "the trace is too large, so only some spans are shown: raise query.memory_bytes to see more";
const JSON: &str = "application/json";
const PROTOBUF: &str = "application/protobuf";

/// Returns a trace in the format of Tempo's v1 API.
pub(crate) async fn v1(
    State(querier): State<Querier>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let format = format(&headers)?;
    let found = find(&querier, &headers, &id, query.as_deref()).await?;
    found
        .answer(move |trace, _| match format {
            // `tempopb.Trace` has the resource spans in field 1, as `TracesData` does.
            PROTOBUF => protobuf(trace.encode_to_vec()),
            _ => json_body("", &trace, ""),
        })
        .await
}

/// Returns a trace, and whether it is complete.
pub(crate) async fn v2(
    State(querier): State<Querier>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let format = format(&headers)?;
    let found = find(&querier, &headers, &id, query.as_deref()).await?;
    found
        .answer(move |trace, message| {
            let (status, name) = if message.is_empty() {
                (COMPLETE, "COMPLETE")
            } else {
                (PARTIAL, "PARTIAL")
            };
            match format {
                PROTOBUF => protobuf(
                    TraceByIdResponse {
                        trace: Some(trace),
                        status,
                        message,
                    }
                    .encode_to_vec(),
                ),
                _ => json_body(
                    r#"{"trace":"#,
                    &trace,
                    &format!(r#","status":"{name}","message":{}}}"#, json!(message)),
                ),
            }
        })
        .await
}

/// A trace, and the reasons why it may be incomplete.
pub(crate) struct Found {
    pub trace: TracesData,
    pub partial: Partial,
    pub is_cut: bool,
    pub memory: AnswerMemory,
}

impl Found {
    /// Makes the response. `write` gets the trace, and a message if it is incomplete.
    async fn answer(
        self,
        write: impl FnOnce(TracesData, String) -> Response + Send + 'static,
    ) -> Result<Response, ApiError> {
        let (mut headers, mut message) = (self.partial.header(), self.partial.message());
        if self.is_cut {
            headers.append(partial::PARTIAL, partial::CUT_TRACE);
            message = CUT.into();
        }
        let size = self
            .trace
            .resource_spans
            .iter()
            .flat_map(|group| &group.scope_spans)
            .map(|scope| 32 * scope.spans.len())
            .sum();
        self.memory.reserve(json_bytes(&self.trace))?;
        Ok((
            headers,
            written(size, move || write(self.trace, message)).await?,
        )
            .into_response())
    }
}

/// Estimates the size of a trace as JSON, which spells out every field name.
pub(crate) fn json_bytes(trace: &TracesData) -> usize {
    3 * trace.encoded_len()
}

/// `tempopb.TraceByIDResponse`, without its metrics.
#[derive(Clone, PartialEq, Message)]
struct TraceByIdResponse {
    #[prost(message, optional, tag = "1")]
    trace: Option<TracesData>,
    #[prost(int32, tag = "3")]
    status: i32,
    #[prost(string, tag = "4")]
    message: String,
}

/// The values of the enum `tempopb.PartialStatus`.
const COMPLETE: i32 = 0;
const PARTIAL: i32 = 1;

fn format(headers: &HeaderMap) -> Result<&'static str, ApiError> {
    accept::choose(headers, &[JSON, PROTOBUF]).ok_or_else(|| {
        let message =
            format!("Accept names no format that traces come in: name {JSON} or {PROTOBUF}");
        ApiError::new(StatusCode::NOT_ACCEPTABLE, "bad_data", message)
    })
}

fn protobuf(body: Vec<u8>) -> Response {
    ([(header::CONTENT_TYPE, PROTOBUF)], body).into_response()
}

fn json_body(before: &str, trace: &TracesData, after: &str) -> Response {
    let mut body = before.to_owned();
    otlp_json::traces(&mut body, trace);
    ([(header::CONTENT_TYPE, JSON)], body + after).into_response()
}

/// Finds a trace by the text of its id.
pub(crate) async fn find(
    querier: &Querier,
    headers: &HeaderMap,
    id: &str,
    query: Option<&str>,
) -> Result<Found, ApiError> {
    let tenants = request::tenants(headers)?;
    let trace_id = trace_id(id)?;
    let time = time_range(query.unwrap_or_default())?;
    let stale = querier.stale();
    let answer = querier.engine.trace(&tenants, trace_id, time).await?;
    let partial = Partial {
        missing: answer.missing,
        stale: stale.max(querier.stale()),
    };
    match answer.trace {
        Some(trace) => Ok(Found {
            trace,
            partial,
            is_cut: answer.is_cut,
            memory: answer.memory,
        }),
        None if partial.is_whole() => Err(ApiError::new(
            StatusCode::NOT_FOUND,
            "not_found",
            format!("there is no trace with the id {id}"),
        )),
        None => {
            let message = format!(
                "no span of the trace was found, but {}: try again",
                partial.message()
            );
            Err(ApiError::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "unavailable",
                message,
            ))
        }
    }
}

/// Parses a trace id of 1 to 32 hex digits. Short ids are padded with zeros on the left, as Tempo
/// does.
fn trace_id(text: &str) -> Result<[u8; 16], ApiError> {
    let digits =
        !text.is_empty() && text.len() <= 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
    let number = digits
        .then(|| u128::from_str_radix(text, 16).ok())
        .flatten();
    number.map(u128::to_be_bytes).ok_or_else(|| {
        ApiError::bad(format!(
            "the trace id is {text:?}: it has 1 to 32 hexadecimal digits"
        ))
    })
}

/// Converts `start` and `end` from Unix seconds to nanoseconds. Returns `None` unless both are
/// given.
fn time_range(query: &str) -> Result<Option<(i64, i64)>, ApiError> {
    let parameter = |name: &str| -> Result<Option<i64>, ApiError> {
        let mut values = query.split('&').filter_map(|pair| pair.split_once('='));
        let Some((_, text)) = values.rfind(|(key, _)| *key == name) else {
            return Ok(None);
        };
        let seconds: i64 = text.parse().map_err(|_| {
            ApiError::bad(format!("{name} is {text:?}: it is a Unix time in seconds"))
        })?;
        Ok(Some(seconds.saturating_mul(1_000_000_000)))
    };
    Ok(parameter("start")?
        .zip(parameter("end")?)
        .filter(|(start, end)| start <= end && *end > 0))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn ids() {
        let mut one = [0; 16];
        one[15] = 0x1a;
        assert_eq!(trace_id("1a").unwrap(), one);
        assert_eq!(trace_id("1A").unwrap(), one);
        assert_eq!(trace_id(&"f".repeat(32)).unwrap(), [255; 16]);
        for bad in ["", "xyz", "+1", "1a ", &"f".repeat(33)] {
            assert_eq!(
                trace_id(bad).unwrap_err().status(),
                StatusCode::BAD_REQUEST,
                "{bad}"
            );
        }
    }

    #[test]
    fn times() {
        assert_eq!(time_range("").unwrap(), None);
        assert_eq!(time_range("start=1").unwrap(), None);
        assert_eq!(time_range("start=0&end=0").unwrap(), None);
        assert_eq!(
            time_range("start=1&end=2").unwrap(),
            Some((1_000_000_000, 2_000_000_000))
        );
        assert!(time_range("start=yesterday&end=2").is_err());
    }
}
