//! Reads Zipkin's JSON. A field of the wrong type rejects only its span. `null` stands for a
//! missing field.

use std::borrow::Cow;

use serde_json::value::RawValue;

use super::span::{Endpoint, ZipkinSpan};
use crate::fault::{Fault, Result};
use crate::raw_json::{Text, items, members};
use crate::translate::{Budget, Request, Span, SpanKind, Terms, nanos};
use crate::{Reason, WireError};

pub(super) static TERMS: Terms = Terms {
    trace_id: "traceId",
    span_id: "id",
    start: "timestamp",
    events: "annotations",
    time_unit: "Unix microseconds",
};

/// Reads an array of spans.
pub(super) fn read(body: &[u8], request: &mut Request<'_>) -> std::result::Result<(), WireError> {
    let body = crate::surrogates::mended(body);
    let invalid = |error: serde_json::Error| WireError::Zipkin(error.to_string());
    let spans: &RawValue = serde_json::from_slice(&body).map_err(invalid)?;
    if !spans.get().starts_with('[') {
        return Err(WireError::Zipkin(format!(
            "the body is `{:.60}`",
            spans.get()
        )));
    }
    let read = items(spans, |json| {
        let span = span(json, &mut request.budget);
        request.add(span)
    });
    read.map_err(invalid)?
        .map_err(|fault| fault.into_error(&body))
}

fn span<'a>(json: &'a RawValue, budget: &mut Budget<'_>) -> Result<Span<'a>> {
    let mut zipkin = ZipkinSpan::default();
    object(json, |key, value| {
        let span = &mut zipkin.span;
        match &*key {
            "traceId" => span.trace_id = id(value, 32)?,
            "id" => span.id = id(value, 16)? as u64,
            "parentId" => span.parent_id = id(value, 16)? as u64,
            "name" => span.name = text(value),
            "kind" => span.kind = SpanKind::parse(&text(value)).unwrap_or_default(),
            "timestamp" => span.start = time(value)?,
            "duration" => span.duration = time(value)?,
            "localEndpoint" => zipkin.local = endpoint(value)?,
            "remoteEndpoint" => zipkin.remote = endpoint(value)?,
            "shared" => zipkin.shared = text(value) == "true",
            "tags" => object(value, |key, value| zipkin.tag(key, text(value), budget))?,
            "annotations" => array(value, |item| {
                budget.spend().and_then(|()| annotation(item, &mut zipkin))
            })?,
            "binaryAnnotations" => {
                return Err(Fault::rejected(
                    Reason::MissingValue,
                    "",
                    "belongs to Zipkin v1: set the sender to v2",
                ));
            }
            _ => {}
        }
        Ok(())
    })?;
    Ok(zipkin.finish())
}

fn endpoint(json: &RawValue) -> Result<Endpoint<'_>> {
    let mut endpoint = Endpoint::default();
    object(json, |key, value| {
        match &*key {
            "serviceName" => endpoint.service = text(value),
            "ipv4" => endpoint.ipv4 = text(value),
            "ipv6" => endpoint.ipv6 = text(value),
            "port" => {
                endpoint.port = text(value)
                    .parse()
                    .map_err(|_| wrong(Reason::MissingValue, value, "a number"))?
            }
            _ => {}
        }
        Ok(())
    })?;
    Ok(endpoint)
}

fn annotation(json: &RawValue, zipkin: &mut ZipkinSpan<'_>) -> Result<()> {
    let (mut timestamp, mut name) = (0, Cow::default());
    object(json, |key, value| {
        match &*key {
            "timestamp" => timestamp = time(value)?,
            "value" => name = text(value),
            _ => {}
        }
        Ok(())
    })?;
    zipkin.annotate(timestamp, &name);
    Ok(())
}

/// Reads an id in hex. Leading zeros may be missing.
fn id(json: &RawValue, digits: usize) -> Result<u128> {
    let hex = Some(text(json)).filter(|hex| hex.len() <= digits);
    let id = hex.and_then(|hex| {
        hex.chars().try_fold(0, |id, digit| {
            Some(id << 4 | u128::from(digit.to_digit(16)?))
        })
    });
    id.ok_or_else(|| {
        wrong(
            Reason::InvalidId,
            json,
            &format!("at most {digits} hex digits"),
        )
    })
}

/// Reads microseconds as nanoseconds. It accepts floats, because some languages write all large
/// numbers that way.
fn time(json: &RawValue) -> Result<i64> {
    let text = text(json);
    let float = || {
        text.parse::<f64>()
            .ok()
            .filter(|micros| micros.is_finite())
            .map(|micros| micros as i64)
    };
    nanos(
        text.parse()
            .ok()
            .or_else(float)
            .ok_or_else(|| wrong(Reason::InvalidTimestamp, json, "microseconds"))?,
    )
}

/// Returns the content of a string, or the JSON text of any other value.
fn text(json: &RawValue) -> Cow<'_, str> {
    let string = json
        .get()
        .starts_with('"')
        .then(|| serde_json::from_str(json.get()).ok());
    string
        .flatten()
        .map_or(json.get().into(), |Text(text)| text)
}

// These two check the type first, because serde's error would copy a string of any length.

fn object<'a>(
    json: &'a RawValue,
    mut visit: impl FnMut(Cow<'a, str>, &'a RawValue) -> Result<()>,
) -> Result<()> {
    let member = |key: Cow<'a, str>, value: &'a RawValue| match value.get() {
        "null" => Ok(()),
        _ => visit(key.clone(), value).map_err(|fault| fault.under(format_args!("{key:.100}"))),
    };
    let read = json
        .get()
        .starts_with('{')
        .then(|| members(json, member).ok());
    read.flatten()
        .ok_or_else(|| wrong(Reason::MissingValue, json, "an object"))?
}

fn array<'a>(json: &'a RawValue, visit: impl FnMut(&'a RawValue) -> Result<()>) -> Result<()> {
    let read = json.get().starts_with('[').then(|| items(json, visit).ok());
    read.flatten()
        .ok_or_else(|| wrong(Reason::MissingValue, json, "an array"))?
}

fn wrong(reason: Reason, json: &RawValue, expected: &str) -> Box<Fault> {
    Fault::rejected(
        reason,
        "",
        format!("is `{:.60}`: send {expected}", json.get()),
    )
}
