//! The tags of a span, process or log, before they become OTLP attributes.

use std::borrow::Cow;

use crate::encode::{bytes, fixed, nested, varint};
use crate::fault::Result;
use crate::schema::{any_value, key_value, resource};
use crate::{DecodeOptions, any};

/// A list may exceed the attribute limit by this many tags, because some tags become other OTLP
/// fields.
const EXTRA_TAGS: usize = 256;
/// The OpenTelemetry Collector's exporters send this service name for a resource that has none.
const NO_SERVICE: &str = "OTLPResourceNoServiceName";

/// The value of a tag.
#[derive(Clone, PartialEq)]
pub(crate) enum Value<'a> {
    Text(Cow<'a, str>),
    Bool(bool),
    Int(i64),
    Double(f64),
    Bytes(&'a [u8]),
    Json(Box<serde_json::Value>),
}

/// Keys with their values, in the order in which they were sent.
#[derive(Default)]
pub(crate) struct Tags<'a>(pub Vec<(Cow<'a, str>, Value<'a>)>);

impl<'a> Tags<'a> {
    /// Adds a tag that was sent. A tag without a key is dropped.
    pub fn push(
        &mut self,
        key: Cow<'a, str>,
        value: Value<'a>,
        options: &DecodeOptions,
    ) -> Result<()> {
        if self.0.len() >= options.attributes.count.saturating_add(EXTRA_TAGS) {
            return Err(any::too_many(&options.attributes));
        }
        if !key.is_empty() {
            self.0.push((key, value));
        }
        Ok(())
    }

    /// Adds a tag, or replaces its value.
    pub fn set(&mut self, key: &'static str, value: Value<'a>) {
        self.remove(key);
        self.0.push((key.into(), value));
    }

    /// Returns the last value of a key.
    pub fn get(&self, key: &str) -> Option<&Value<'a>> {
        self.0.iter().rfind(|tag| tag.0 == key).map(|tag| &tag.1)
    }

    /// Returns the value of a key if it is a string.
    pub fn text(&self, key: &str) -> Option<Cow<'a, str>> {
        if let Value::Text(text) = self.get(key)? {
            Some(text.clone())
        } else {
            None
        }
    }

    pub fn remove(&mut self, key: &str) {
        self.0.retain(|tag| tag.0 != key);
    }

    /// Removes and returns the value of a key if it is a string.
    pub fn take(&mut self, key: &str) -> Option<Cow<'a, str>> {
        self.text(key).inspect(|_| self.remove(key))
    }

    /// Encodes an OTLP `Resource`. The tags are sorted, so that equal resources have equal bytes.
    pub fn into_resource(mut self, service: Cow<'a, str>) -> Vec<u8> {
        if !service.is_empty()
            && !service.eq_ignore_ascii_case(NO_SERVICE)
            && self.get("service.name").is_none()
        {
            self.set("service.name", Value::Text(service));
        }
        self.0.sort_by(|a, b| a.0.cmp(&b.0));
        let mut out = Vec::new();
        self.encode(&mut out, resource::attributes);
        out
    }

    /// Appends the tags as a repeated `KeyValue` field.
    pub fn encode(&self, out: &mut Vec<u8>, field: u32) {
        for (key, value) in &self.0 {
            nested(out, field, |out| {
                bytes(out, key_value::key, key.as_bytes());
                nested(out, key_value::value, |out| match value {
                    Value::Text(text) => bytes(out, any_value::string_value, text.as_bytes()),
                    Value::Bool(value) => varint(out, any_value::bool_value, u64::from(*value)),
                    Value::Int(value) => varint(out, any_value::int_value, *value as u64),
                    Value::Double(value) => {
                        fixed(out, any_value::double_value, &value.to_le_bytes())
                    }
                    Value::Bytes(value) => bytes(out, any_value::bytes_value, value),
                    Value::Json(value) => out.extend(crate::encode::any(value)),
                });
            });
        }
    }
}
