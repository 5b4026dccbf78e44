//! Encodes traces as OTLP JSON. Ids are hex, and enums are numbers. 64-bit integers, NaN and
//! infinities are strings. Fields with default values are omitted.
//!
//! `opentelemetry-proto`'s own encoding turns NaN and infinities into null.

use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status, TracesData};
use serde_json::{Map, Value, json};

use crate::prometheus::answers::list;

/// Appends a whole trace as `{"resourceSpans":[...]}`. Only one span at a time is a JSON tree, to
/// save memory.
pub(crate) fn traces(out: &mut String, data: &TracesData) {
    *out += r#"{"resourceSpans":"#;
    list(out, &data.resource_spans, resource_spans);
    out.push('}');
}

/// A JSON object that omits fields with default values.
#[derive(Default)]
struct Object(Map<String, Value>);

impl Object {
    fn any(mut self, key: &str, value: Value) -> Self {
        self.0.insert(key.to_owned(), value);
        self
    }

    fn text(self, key: &str, value: &str) -> Self {
        if value.is_empty() {
            self
        } else {
            self.any(key, value.into())
        }
    }

    fn id(self, key: &str, bytes: &[u8]) -> Self {
        self.text(
            key,
            &bytes
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<String>(),
        )
    }

    fn number(self, key: &str, value: i64) -> Self {
        if value == 0 {
            self
        } else {
            self.any(key, value.into())
        }
    }

    fn time(self, key: &str, nanos: u64) -> Self {
        self.any(key, nanos.to_string().into())
    }

    fn list<T>(self, key: &str, items: &[T], write: impl Fn(&T) -> Value) -> Self {
        if items.is_empty() {
            self
        } else {
            self.any(key, items.iter().map(write).collect())
        }
    }

    /// Appends this object, which must not be empty, with a list as its last field.
    fn write_with<T>(self, out: &mut String, key: &str, items: &[T], write: fn(&mut String, &T)) {
        *out += &self.end().to_string();
        out.pop();
        *out += &format!(r#","{key}":"#);
        list(out, items, write);
        out.push('}');
    }

    fn end(self) -> Value {
        Value::Object(self.0)
    }
}

fn resource_spans(out: &mut String, group: &ResourceSpans) {
    let resource = group.resource.as_ref().map_or_else(|| json!({}), resource);
    let head = Object::default()
        .any("resource", resource)
        .text("schemaUrl", &group.schema_url);
    head.write_with(out, "scopeSpans", &group.scope_spans, scope_spans);
}

fn resource(resource: &Resource) -> Value {
    Object::default()
        .list("attributes", &resource.attributes, key_value)
        .number(
            "droppedAttributesCount",
            resource.dropped_attributes_count.into(),
        )
        .end()
}

fn scope_spans(out: &mut String, group: &ScopeSpans) {
    let scope = group.scope.as_ref().map_or_else(|| json!({}), scope);
    let head = Object::default()
        .any("scope", scope)
        .text("schemaUrl", &group.schema_url);
    head.write_with(out, "spans", &group.spans, |out, one| {
        *out += &span(one).to_string()
    });
}

fn scope(scope: &InstrumentationScope) -> Value {
    Object::default()
        .text("name", &scope.name)
        .text("version", &scope.version)
        .list("attributes", &scope.attributes, key_value)
        .number(
            "droppedAttributesCount",
            scope.dropped_attributes_count.into(),
        )
        .end()
}

fn span(span: &Span) -> Value {
    Object::default()
        .id("traceId", &span.trace_id)
        .id("spanId", &span.span_id)
        .text("traceState", &span.trace_state)
        .id("parentSpanId", &span.parent_span_id)
        .number("flags", span.flags.into())
        .any("name", span.name.as_str().into())
        .number("kind", span.kind.into())
        .time("startTimeUnixNano", span.start_time_unix_nano)
        .time("endTimeUnixNano", span.end_time_unix_nano)
        .list("attributes", &span.attributes, key_value)
        .number(
            "droppedAttributesCount",
            span.dropped_attributes_count.into(),
        )
        .list("events", &span.events, event)
        .number("droppedEventsCount", span.dropped_events_count.into())
        .list("links", &span.links, link)
        .number("droppedLinksCount", span.dropped_links_count.into())
        .any(
            "status",
            span.status.as_ref().map_or_else(|| json!({}), status),
        )
        .end()
}

fn event(event: &Event) -> Value {
    Object::default()
        .time("timeUnixNano", event.time_unix_nano)
        .any("name", event.name.as_str().into())
        .list("attributes", &event.attributes, key_value)
        .number(
            "droppedAttributesCount",
            event.dropped_attributes_count.into(),
        )
        .end()
}

fn link(link: &Link) -> Value {
    Object::default()
        .id("traceId", &link.trace_id)
        .id("spanId", &link.span_id)
        .text("traceState", &link.trace_state)
        .list("attributes", &link.attributes, key_value)
        .number(
            "droppedAttributesCount",
            link.dropped_attributes_count.into(),
        )
        .number("flags", link.flags.into())
        .end()
}

/// Writes a float. JSON has no numbers for NaN and the infinities, so they become strings.
pub(crate) fn double(value: f64) -> Value {
    match value {
        f64::INFINITY => "Infinity".into(),
        f64::NEG_INFINITY => "-Infinity".into(),
        _ if value.is_nan() => "NaN".into(),
        _ => value.into(),
    }
}

fn status(status: &Status) -> Value {
    Object::default()
        .text("message", &status.message)
        .number("code", status.code.into())
        .end()
}

fn key_value(pair: &KeyValue) -> Value {
    json!({ "key": pair.key, "value": pair.value.as_ref().map_or_else(|| json!({}), any_value) })
}

fn any_value(value: &AnyValue) -> Value {
    use any_value::Value as V;
    match &value.value {
        None => json!({}),
        Some(V::StringValue(v)) => json!({ "stringValue": v }),
        Some(V::BoolValue(v)) => json!({ "boolValue": v }),
        Some(V::IntValue(v)) => json!({ "intValue": v.to_string() }),
        Some(V::DoubleValue(v)) => json!({ "doubleValue": double(*v) }),
        Some(V::BytesValue(v)) => json!({ "bytesValue": base64(v) }),
        Some(V::ArrayValue(v)) => {
            json!({ "arrayValue": { "values": v.values.iter().map(any_value).collect::<Vec<_>>() } })
        }
        Some(V::KvlistValue(v)) => {
            json!({ "kvlistValue": { "values": v.values.iter().map(key_value).collect::<Vec<_>>() } })
        }
        // The remaining value type is an index into a string table. Only OTLP profiles use it, so
        // write an empty value.
        Some(_) => json!({}),
    }
}

pub(crate) fn base64(bytes: &[u8]) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn traces(data: &TracesData) -> Value {
        let mut text = String::new();
        super::traces(&mut text, data);
        serde_json::from_str(&text).unwrap()
    }

    fn attribute(key: &str, value: any_value::Value) -> KeyValue {
        KeyValue {
            key: key.to_owned(),
            value: Some(AnyValue { value: Some(value) }),
            ..Default::default()
        }
    }

    fn example(double: f64) -> TracesData {
        use any_value::Value as V;
        let span = Span {
            trace_id: vec![0xab; 16],
            span_id: vec![1; 8],
            name: "GET /".into(),
            kind: 2,
            start_time_unix_nano: u64::MAX / 2,
            end_time_unix_nano: 7,
            attributes: vec![
                attribute("int", V::IntValue(i64::MIN)),
                attribute("double", V::DoubleValue(double)),
                attribute("bytes", V::BytesValue(vec![0, 255])),
            ],
            events: vec![Event {
                time_unix_nano: 3,
                name: "e".into(),
                ..Default::default()
            }],
            links: vec![Link {
                trace_id: vec![2; 16],
                span_id: vec![3; 8],
                ..Default::default()
            }],
            status: Some(Status {
                message: "bad".into(),
                code: 2,
            }),
            ..Default::default()
        };
        let scope_spans = ScopeSpans {
            scope: Some(InstrumentationScope {
                name: "lib".into(),
                ..Default::default()
            }),
            spans: vec![span],
            ..Default::default()
        };
        TracesData {
            resource_spans: vec![ResourceSpans {
                resource: Some(Resource::default()),
                scope_spans: vec![scope_spans],
                ..Default::default()
            }],
        }
    }

    #[test]
    fn others_read_it() {
        let data = example(1.5);
        let read: TracesData = serde_json::from_value(traces(&data)).unwrap();
        assert_eq!(read, data);
    }

    #[test]
    fn what_json_lacks_is_text() {
        let json = traces(&example(f64::NAN));
        let span = &json["resourceSpans"][0]["scopeSpans"][0]["spans"][0];
        assert_eq!(span["attributes"][1]["value"]["doubleValue"], "NaN");
        assert_eq!(
            span["attributes"][0]["value"]["intValue"],
            "-9223372036854775808"
        );
        assert_eq!(span["attributes"][2]["value"]["bytesValue"], "AP8=");
        assert_eq!(span["traceId"], "abababababababababababababababab");
        assert_eq!(span["startTimeUnixNano"], (u64::MAX / 2).to_string());
    }
}
