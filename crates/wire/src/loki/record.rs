//! Converts one entry of a Loki push request to an OTLP log record, with its resource and scope.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::level::{self, Level};
use super::{Pairs, labels};
use crate::encode::{any, attributes, bytes, fixed, varint};
use crate::schema::{log_record, resource, scope};

/// The maximum size of a log line that is parsed as JSON. Parsed JSON needs many times the memory
/// of its text.
const MAX_PARSED_BYTES: usize = 1 << 20;

type Object = Map<String, Value>;

/// One log line of a Loki push request, with its timestamp and structured metadata.
pub(super) struct Entry<'a> {
    /// The entry's time, in Unix nanoseconds.
    pub time: u64,
    pub line: Cow<'a, str>,
    pub metadata: Pairs,
}

/// The values that all entries of a stream get from the stream's labels.
pub(super) struct Stream {
    attributes: Object,
    level: Option<Level>,
}

/// A log record in the JSON of the Collector's `loki` exporter. A plain line fills only the body.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Record {
    body: Value,
    traceid: String,
    spanid: String,
    severity: String,
    flags: u32,
    attributes: Object,
    resources: Object,
    instrumentation_scope: Scope,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(default)]
struct Scope {
    name: String,
    version: String,
    attributes: Object,
}

/// The resource and scope from a JSON line of the Collector's `loki` exporter. Both are empty for a
/// plain line.
#[derive(Default, PartialEq)]
pub(super) struct Sender {
    resource: Object,
    scope: Scope,
}

impl Stream {
    pub fn new(labels: &Pairs) -> Self {
        let named = labels.iter().filter(|(_, value)| !value.is_empty());
        let mut attributes: Object = named
            .map(|(name, value)| (labels::attribute(name).into(), (&**value).into()))
            .collect();
        attributes
            .entry("service.name")
            .or_insert_with(|| labels::service(labels).into());
        Stream {
            attributes,
            level: level::in_pairs(labels),
        }
    }

    /// Converts a Loki log entry to an encoded OTLP `LogRecord`. Also returns the entry's resource
    /// and scope.
    pub fn record(&self, entry: Entry<'_>) -> (Vec<u8>, Sender) {
        let line = if entry.line.len() <= MAX_PARSED_BYTES {
            &*entry.line
        } else {
            ""
        };
        let wrapped = self.unwrap(line);
        let level = self
            .level
            .clone()
            .or_else(|| level::in_pairs(&entry.metadata))
            .or_else(|| match &wrapped {
                Some(record) => level::named(&record.severity),
                None => level::in_line(line),
            });
        let (severity, number) = level.unwrap_or_default();
        let mut record = wrapped.unwrap_or_else(|| Record {
            body: entry.line.into(),
            severity,
            ..Record::default()
        });
        for (name, value) in entry.metadata {
            let is_id = |digits| {
                value.len() == digits && value.bytes().all(|byte| byte.is_ascii_hexdigit())
            };
            match &*name {
                "trace_id" | "traceID" | "traceId" | "traceid" if is_id(32) => {
                    record.traceid = value
                }
                "span_id" | "spanID" | "spanId" | "spanid" if is_id(16) => record.spanid = value,
                _ => drop(record.attributes.insert(name, value.into())),
            }
        }
        let mut out = Vec::new();
        fixed(
            &mut out,
            log_record::time_unix_nano,
            &entry.time.to_le_bytes(),
        );
        fixed(&mut out, log_record::flags, &record.flags.to_le_bytes());
        varint(&mut out, log_record::severity_number, number.into());
        bytes(
            &mut out,
            log_record::severity_text,
            record.severity.as_bytes(),
        );
        bytes(&mut out, log_record::body, &any(&record.body));
        for (tag, id) in [
            (log_record::trace_id, record.traceid),
            (log_record::span_id, record.spanid),
        ] {
            bytes(&mut out, tag, &hex::decode(id).unwrap_or_default());
        }
        attributes(&mut out, log_record::attributes, &record.attributes);
        (
            out,
            Sender {
                resource: record.resources,
                scope: record.instrumentation_scope,
            },
        )
    }

    /// Extracts the log record from a JSON line of the Collector's `loki` exporter. The resource
    /// attribute `exporter="OTLP"` shows that this was done.
    fn unwrap(&self, line: &str) -> Option<Record> {
        let mut record: Record = line
            .starts_with('{')
            .then(|| serde_json::from_str(line).ok())??;
        let labelled = self
            .attributes
            .get("exporter")
            .is_some_and(|exporter| exporter == "OTLP");
        (labelled || record.resources.contains_key("service.name")).then(|| {
            record.resources.entry("exporter").or_insert("OTLP".into());
            record
        })
    }

    /// Encodes the OTLP `Resource` and `InstrumentationScope` for log entries of this stream.
    pub fn envelope(&self, sender: &Sender) -> (Vec<u8>, Vec<u8>) {
        let (mut resource, mut scope) = (Vec::new(), Vec::new());
        let labels = self
            .attributes
            .iter()
            .filter(|(name, _)| !sender.resource.contains_key(*name));
        attributes(
            &mut resource,
            resource::attributes,
            sender.resource.iter().chain(labels),
        );
        bytes(&mut scope, scope::name, sender.scope.name.as_bytes());
        bytes(&mut scope, scope::version, sender.scope.version.as_bytes());
        attributes(&mut scope, scope::attributes, &sender.scope.attributes);
        (resource, scope)
    }
}
