//! Translates Jaeger's processes, logs, references and error tags to OTLP, for both encodings.

use crate::Reason;
use crate::fault::Fault;
use crate::translate::{Span, SpanKind, Status, Tags, Value};

/// A reference to another span: `CHILD_OF` or `FOLLOWS_FROM`.
#[derive(Default)]
pub(super) struct Reference {
    pub trace_id: u128,
    pub span_id: u64,
    pub follows: bool,
}

/// Encodes a process as an OTLP `Resource`.
pub(super) fn resource<'a>(service: &'a str, mut tags: Tags<'a>) -> Vec<u8> {
    for (from, to, prefix) in [
        ("hostname", "host.name", ""),
        ("jaeger.version", "opencensus.exporterversion", "Jaeger-"),
    ] {
        if tags.get(to).is_none()
            && let Some(value) = tags.take(from)
        {
            tags.set(to, Value::Text(format!("{prefix}{value}").into()));
        }
    }
    tags.into_resource(service.into())
}

/// Adds a log as an event. OpenTelemetry's Python exporter puts the event's name into `message`.
pub(super) fn add_log(span: &mut Span<'_>, time: i64, mut fields: Tags<'_>) {
    let name = fields.take("event").or_else(|| fields.take("message"));
    span.event(time, &name.unwrap_or_default(), &fields, 0);
}

/// Derives the parent, links, kind and status, after all fields of the span were read.
pub(super) fn finish<'a>(mut span: Span<'a>, mut references: Vec<Reference>) -> Span<'a> {
    references.retain(|reference| reference.span_id != 0);
    if span.parent_id == 0 {
        let in_trace = references
            .iter()
            .filter(|reference| reference.trace_id == span.trace_id);
        span.parent_id = in_trace
            .min_by_key(|reference| reference.follows)
            .map_or(0, |parent| parent.span_id);
    }
    for Reference {
        trace_id,
        span_id,
        follows,
    } in references
    {
        if follows || (trace_id, span_id) != (span.trace_id, span.parent_id) {
            let kind = Value::Text(if follows { "follows_from" } else { "child_of" }.into());
            span.link(
                trace_id,
                span_id,
                "",
                &Tags(vec![("opentracing.ref_type".into(), kind)]),
                0,
            );
        }
    }
    span.take_kind_and_status();
    let has_error = span
        .tags
        .get("error")
        .is_some_and(|error| [Value::Bool(true), Value::Text("true".into())].contains(error));
    if has_error {
        span.tags.remove("error");
    }
    if has_error || (span.status.is_none() && is_http_failure(&span)) {
        span.status = Some(Status::Error);
        span.status_message = span
            .status_message
            .or_else(|| span.tags.text("http.status_message"));
    }
    span
}

/// Builds the error for a tag whose type Jaeger does not define.
pub(super) fn unknown_type(key: &str, number: i64) -> Box<Fault> {
    Fault::rejected(
        Reason::MissingValue,
        format!("[{key:.100}]"),
        format!("has the value type {number}: use 0 to 4"),
    )
}

fn is_http_failure(span: &Span<'_>) -> bool {
    let code = match span.tags.get("http.status_code") {
        Some(Value::Int(code)) => Some(*code),
        Some(Value::Text(code)) => code.parse().ok(),
        _ => None,
    };
    match code {
        None | Some(100..400) => false,
        Some(400..500) => span.kind != SpanKind::Server,
        Some(_) => true,
    }
}
