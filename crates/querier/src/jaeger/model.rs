//! Writes a trace in Jaeger's JSON. Its times are microseconds. Fields that Jaeger lacks become
//! tags, with the names that OpenTelemetry gives them.

use bonghwa_model::spans::{SPAN_KINDS, STATUS_CODES};
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::trace::v1::{ScopeSpans, Span, TracesData};
use serde_json::{Value, json};

use crate::otlp_json::base64;

pub(super) fn trace(data: &TracesData, is_cut: bool) -> String {
    let (mut id, mut spans, mut processes) = (&[][..], Vec::new(), serde_json::Map::new());
    for (number, group) in (1..).zip(&data.resource_spans) {
        let (process, attributes) = (
            format!("p{number}"),
            group.resource.iter().flat_map(|r| &r.attributes),
        );
        for (scope, one) in group
            .scope_spans
            .iter()
            .flat_map(|scope| scope.spans.iter().map(move |one| (scope, one)))
        {
            id = &one.trace_id;
            spans.push(span(one, scope, &process).to_string());
        }
        let (service, tags): (Vec<_>, Vec<_>) = attributes
            .map(attribute)
            .partition(|tag| tag["key"] == "service.name");
        let service = service
            .first()
            .and_then(|tag| tag["value"].as_str())
            .unwrap_or("unknown_service");
        processes.insert(process, json!({ "serviceName": service, "tags": tags }));
    }
    let (id, spans, processes) = (hex::encode(id), spans.join(","), Value::Object(processes));
    format!(
        r#"{{"traceID":"{id}","spans":[{spans}],"processes":{processes},"warnings":{}}}"#,
        json!(is_cut.then_some([crate::traces::CUT]))
    )
}

fn span(span: &Span, scope: &ScopeSpans, process: &str) -> Value {
    let parent = (!span.parent_span_id.is_empty()).then_some((
        "CHILD_OF",
        &span.trace_id,
        &span.parent_span_id,
    ));
    let references = parent.into_iter().chain(
        span.links
            .iter()
            .map(|link| ("FOLLOWS_FROM", &link.trace_id, &link.span_id)),
    );
    let reference = |(kind, trace, id)| json!({ "refType": kind, "traceID": hex::encode(trace), "spanID": hex::encode(id) });
    let logs = span.events.iter().map(|event| {
        let fields = [tag("event", json!(event.name))]
            .into_iter()
            .chain(event.attributes.iter().map(attribute));
        json!({ "timestamp": event.time_unix_nano / 1_000, "fields": Value::from_iter(fields) })
    });
    json!({
        "traceID": hex::encode(&span.trace_id),
        "spanID": hex::encode(&span.span_id),
        "operationName": span.name,
        "references": Value::from_iter(references.map(reference)),
        "startTime": span.start_time_unix_nano / 1_000,
        "duration": span.end_time_unix_nano.saturating_sub(span.start_time_unix_nano) / 1_000,
        "tags": tags(span, scope),
        "logs": Value::from_iter(logs),
        "processID": process,
        "warnings": null,
    })
}

fn tags(span: &Span, group: &ScopeSpans) -> Value {
    let (status, scope) = (
        span.status.clone().unwrap_or_default(),
        group.scope.clone().unwrap_or_default(),
    );
    let name = |names: &[&'static str], code: i32| {
        names
            .get(code as usize)
            .filter(|_| code > 0)
            .copied()
            .unwrap_or_default()
    };
    let code = name(&STATUS_CODES, status.code).to_uppercase();
    let fields = [
        ("span.kind", name(&SPAN_KINDS, span.kind)),
        ("otel.status_code", &code),
        ("otel.status_description", &status.message),
        ("otel.scope.name", &scope.name),
        ("otel.scope.version", &scope.version),
    ];
    let fields = fields
        .iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(key, text)| tag(key, json!(text)));
    span.attributes
        .iter()
        .map(attribute)
        .chain(fields)
        .chain((code == "ERROR").then(|| tag("error", json!(true))))
        .collect()
}

fn attribute(pair: &KeyValue) -> Value {
    tag(&pair.key, plain(pair.value.as_ref()))
}

/// Jaeger has no arrays and maps, so they become the text of their JSON.
fn tag(key: &str, value: Value) -> Value {
    let (kind, value) = match value {
        Value::Bool(_) => ("bool", value),
        Value::Number(_) => (if value.is_f64() { "float64" } else { "int64" }, value),
        Value::String(_) => ("string", value),
        other => ("string", other.to_string().into()),
    };
    json!({ "key": key, "type": kind, "value": value })
}

fn plain(value: Option<&AnyValue>) -> Value {
    match value.and_then(|any| any.value.as_ref()) {
        Some(Any::StringValue(text)) => json!(text),
        Some(Any::BoolValue(value)) => json!(value),
        Some(Any::IntValue(value)) => json!(value),
        Some(Any::DoubleValue(value)) => json!(value),
        Some(Any::BytesValue(bytes)) => json!(base64(bytes)),
        Some(Any::ArrayValue(array)) => array.values.iter().map(|item| plain(Some(item))).collect(),
        Some(Any::KvlistValue(map)) => map
            .values
            .iter()
            .map(|pair| (&pair.key, plain(pair.value.as_ref())))
            .collect(),
        _ => Value::Null,
    }
}
