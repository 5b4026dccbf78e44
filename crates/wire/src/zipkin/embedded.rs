//! Zipkin has no links and no event attributes, so OpenTelemetry's exporters embed them in strings.

use serde_json::Map;

use crate::translate::{Span, Tags, Value};

/// Longer strings stay text. Parsed JSON needs many times the memory of its text.
const MAX_PARSED_BYTES: usize = 256 << 10;

type Object = Map<String, serde_json::Value>;

/// Adds an annotation as an event. If it embeds no attributes, its whole value is the event's name.
pub(super) fn add_event(span: &mut Span<'_>, time: i64, value: &str) {
    let from_collector = || {
        value
            .split_once('|')
            .and_then(|(name, rest)| Some((name, attributes_and_dropped(rest)?)))
    };
    if let Some((name, (attributes, dropped))) = from_collector() {
        span.event(time, name, &attributes, dropped);
    } else if let Some((name, attributes)) = sdk_event(value) {
        span.event(time, &name, &attributes, 0);
    } else {
        span.event(time, value, &Tags::default(), 0);
    }
}

/// Adds a link in the Collector's form: `trace id|span id|trace state|{attributes}|dropped`.
/// Returns `None` for any other text.
pub(super) fn add_link(span: &mut Span<'_>, value: &str) -> Option<()> {
    let mut parts = value.splitn(4, '|');
    let trace_id = u128::from_str_radix(parts.next()?, 16).ok()?;
    let span_id = u64::from_str_radix(parts.next()?, 16).ok()?;
    let (state, (attributes, dropped)) = (parts.next()?, attributes_and_dropped(parts.next()?)?);
    span.link(trace_id, span_id, state, &attributes, dropped);
    Some(())
}

/// Reads `{attributes}|dropped`.
fn attributes_and_dropped(text: &str) -> Option<(Tags<'static>, u32)> {
    let (json, dropped) = text.rsplit_once('|')?;
    Some((tags(object(json)?), dropped.parse().ok()?))
}

/// Reads `"name": {attributes}`, with or without braces around it.
fn sdk_event(text: &str) -> Option<(String, Tags<'static>)> {
    let outer = if text.starts_with('"') {
        object(&format!("{{{text}}}"))
    } else {
        object(text)
    };
    match outer.filter(|outer| outer.len() == 1)?.into_iter().next()? {
        (name, serde_json::Value::Object(attributes)) => Some((name, tags(attributes))),
        _ => None,
    }
}

fn object(json: &str) -> Option<Object> {
    (json.starts_with('{') && json.len() <= MAX_PARSED_BYTES)
        .then(|| serde_json::from_str(json).ok())?
}

fn tags(object: Object) -> Tags<'static> {
    Tags(
        object
            .into_iter()
            .map(|(key, value)| (key.into(), Value::Json(value.into())))
            .collect(),
    )
}
