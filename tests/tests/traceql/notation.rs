//! Converts the span notation of `tests/traceql/README.md` to OTLP JSON.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::{Value, json};

pub type Fields = BTreeMap<String, Value>;

const KINDS: [&str; 6] = [
    "unspecified",
    "internal",
    "server",
    "client",
    "producer",
    "consumer",
];
const STATUSES: [&str; 3] = ["unset", "ok", "error"];

/// Returns the first `N` words and the text after them.
pub fn words<const N: usize>(mut text: &str) -> ([&str; N], &str) {
    let mut words = [""; N];
    for word in &mut words {
        (*word, text) = text.split_once(' ').unwrap_or((text, ""));
    }
    (words, text)
}

/// Reads `key=JSON key=JSON ...`.
pub fn fields(mut text: &str) -> Result<Fields> {
    let mut fields = Fields::new();
    while !text.is_empty() {
        let (key, after) = text.split_once('=').context("a field has no value")?;
        let mut values = serde_json::Deserializer::from_str(after).into_iter::<Value>();
        fields.insert(key.into(), values.next().context("a field has no value")??);
        text = after[values.byte_offset()..].trim_start();
    }
    Ok(fields)
}

/// Returns the trace id of a span: its own id without the last digit.
pub fn trace_of(span: &str) -> &str {
    &span[..span.len().saturating_sub(1)]
}

fn any_value(value: &Value) -> Value {
    match value {
        Value::Bool(_) => json!({ "boolValue": value }),
        Value::Number(number) if number.is_i64() => json!({ "intValue": number.to_string() }),
        Value::Number(_) => json!({ "doubleValue": value }),
        Value::Array(values) => {
            json!({ "arrayValue": { "values": Vec::from_iter(values.iter().map(any_value)) } })
        }
        _ => json!({ "stringValue": value }),
    }
}

fn attributes(fields: Fields) -> Value {
    fields
        .iter()
        .map(|(key, value)| json!({ "key": key, "value": any_value(value) }))
        .collect()
}

/// Returns the OTLP number of a kind or a status.
fn code(name: Option<Value>, names: &[&str]) -> Result<usize> {
    name.map_or(Some(0), |name| {
        names.iter().position(|known| name == *known)
    })
    .context("unknown kind or status")
}

fn nanos(number: &str, unit: f64) -> Result<i64> {
    Ok((number.parse::<f64>()? * unit).round() as i64)
}

fn add_to_last(spans: &mut [Value], list: &str, item: Value) -> Result<()> {
    spans
        .last_mut()
        .and_then(|span| span[list].as_array_mut())
        .context("an event or link has no span")?
        .push(item);
    Ok(())
}

/// Builds the request of a `service` command. `base` is in Unix seconds.
pub fn request(argument: &str, rows: &[String], base: i64) -> Result<Value> {
    let (mut scope, mut spans, mut start) = (json!({}), Vec::<Value>::new(), 0_i64);
    for row in rows {
        match words::<3>(row.trim_start()) {
            (["scope", name, version], rest) => {
                scope = json!({ "name": name, "version": version, "attributes": attributes(fields(rest)?) });
            }
            (["event", millis, name], rest) => {
                let time = (start + nanos(millis, 1e6)?).to_string();
                let event = json!({ "timeUnixNano": time, "name": name, "attributes": attributes(fields(rest)?) });
                add_to_last(&mut spans, "events", event)?;
            }
            (["link", trace, span], rest) => {
                let (trace, span) = (format!("{trace:0>32}"), format!("{span:0>16}"));
                let link = json!({ "traceId": trace, "spanId": span, "attributes": attributes(fields(rest)?) });
                add_to_last(&mut spans, "links", link)?;
            }
            ([id, parent, seconds], rest) => {
                let ([millis, name], rest) = words(rest);
                let mut own = fields(rest)?;
                let (kind, status) = (
                    code(own.remove(":kind"), &KINDS)?,
                    code(own.remove(":status"), &STATUSES)?,
                );
                let message = own.remove(":message").unwrap_or_else(|| json!(""));
                let parent = if parent == "-" {
                    String::new()
                } else {
                    format!("{parent:0>16}")
                };
                start = base * 1_000_000_000 + nanos(seconds, 1e9)?;
                spans.push(json!({
                    "traceId": format!("{:0>32}", trace_of(id)),
                    "spanId": format!("{id:0>16}"),
                    "parentSpanId": parent,
                    "name": name,
                    "kind": kind,
                    "startTimeUnixNano": start.to_string(),
                    "endTimeUnixNano": (start + nanos(millis, 1e6)?).to_string(),
                    "status": { "code": status, "message": message },
                    "attributes": attributes(own),
                    "events": [],
                    "links": [],
                }));
            }
        }
    }
    let ([service], rest) = words(argument);
    let mut resource = fields(rest)?;
    resource.insert("service.name".into(), json!(service));
    let scopes = json!([{ "scope": scope, "spans": spans }]);
    Ok(
        json!({ "resourceSpans": [{ "resource": { "attributes": attributes(resource) }, "scopeSpans": scopes }] }),
    )
}
