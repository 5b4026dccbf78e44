//! Looks up traces by their ids, and rebuilds the OTLP structure of their spans.

use std::collections::HashMap;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, TimestampNanosecondType};
use arrow_array::{Array, Int32Array, RecordBatch, StringArray, TimestampNanosecondArray};
use bonghwa_block::{Column, Predicate, base_columns};
use bonghwa_model::spans::{SPAN_KINDS, STATUS_CODES};
use bonghwa_model::{Signal, Value, json};
use futures::future::try_join_all;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use opentelemetry_proto::tonic::common::v1::{
    AnyValue, ArrayValue, InstrumentationScope, KeyValue, KeyValueList, any_value,
};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status, TracesData};

use crate::QueryError;
use crate::admission::lifetime::Lifetime;
use crate::sql::table::Part;
use crate::storage::{plan, scan};

/// A trace may extend this far beyond the caller's time hint.
pub(crate) const SLACK: i64 = 3_600_000_000_000;

/// The number of blocks and tails that are read at once.
const CONCURRENT_READS: usize = 8;

type Rows = BoxStream<'static, Result<RecordBatch, QueryError>>;

/// Returns the traces' rows, and possibly others. The hint is in Unix nanoseconds, both inclusive.
pub(crate) async fn rows(
    parts: &[Part],
    trace_ids: &[[u8; 16]],
    hint: Option<(i64, i64)>,
) -> Result<Rows, QueryError> {
    let mut predicate = Predicate {
        trace_ids: Some(trace_ids.to_vec()),
        ..Default::default()
    };
    if let Some((start, end)) = hint {
        (predicate.min_time, predicate.max_time) =
            (start.saturating_sub(SLACK), end.saturating_add(SLACK));
    }
    let columns = Vec::from_iter(
        base_columns(Signal::Traces)
            .iter()
            .map(|column| Column::Base(column.name)),
    );
    let plans = parts.iter().map(|part| {
        plan::plan(
            &part.source,
            &part.view,
            columns.clone(),
            predicate.clone(),
            true,
        )
    });
    let mut reads = Vec::new();
    for plan in try_join_all(plans).await?.into_iter().map(Arc::new) {
        for unit in plan::share_out(&plan.units, 1).into_iter().flatten() {
            let plan = plan.clone();
            reads.push(
                stream::once(async move { scan::open(&plan, &unit).await })
                    .try_flatten()
                    .boxed(),
            );
        }
    }
    Ok(stream::iter(reads)
        .flatten_unordered(CONCURRENT_READS)
        .map_err(|error| QueryError::of_stream(&error))
        .boxed())
}

fn hex(id: &[u8]) -> String {
    id.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Builds the traces from the scanned rows, in the order of their ids, unless the query is
/// canceled. A trace without spans is `None`. Also returns whether spans were left out to fit into
/// memory.
pub(crate) async fn collect(
    mut rows: Rows,
    trace_ids: &[[u8; 16]],
    memory_bytes: usize,
    lifetime: &Lifetime,
) -> Result<(Vec<Option<TracesData>>, bool), QueryError> {
    let mut traces: HashMap<String, Trace> =
        HashMap::from_iter(trace_ids.iter().map(|id| (hex(id), Trace::default())));
    let mut bytes = 0;
    let mut is_cut = false;
    while let Some(batch) = rows.try_next().await? {
        if bytes > memory_bytes {
            is_cut = true;
            break;
        }
        let more = add_rows(&mut traces, &batch)?;
        bytes += more;
        lifetime.memory.hold(more as u64)?;
        lifetime.check()?;
        // All batches may be ready at once, so yield to other tasks between them.
        tokio::task::yield_now().await;
    }

    let finished = trace_ids.iter().map(|id| traces.remove(&hex(id))?.finish());
    Ok((finished.collect(), is_cut))
}

/// Adds rows to their traces, and returns their approximate size in bytes.
fn add_rows(traces: &mut HashMap<String, Trace>, batch: &RecordBatch) -> Result<usize, QueryError> {
    let columns = Columns { batch };
    let ids = columns.text("trace_id")?;
    let mut bytes = 0;
    for row in 0..batch.num_rows() {
        if let Some(trace) = traces.get_mut(ids.value(row)) {
            let (span, size) = columns.span(row)?;
            bytes += size;
            trace.place(&columns, row)?.spans.push(span);
        }
    }
    Ok(bytes)
}

#[derive(Default)]
struct Trace {
    /// The index of each resource in `out`.
    resources: HashMap<Source, usize>,
    /// The index of each scope within its resource, keyed by resource index and scope.
    scopes: HashMap<(usize, ScopeSource), usize>,
    out: Vec<ResourceSpans>,
}

/// The resource columns of a row: attributes as JSON, schema, dropped attributes.
type Source = (String, String, u32);
/// The scope columns of a row: name, version, attributes as JSON, schema, dropped attributes.
type ScopeSource = (String, String, String, String, u32);

impl Trace {
    /// Returns the group of spans of a row's resource and scope.
    fn place(&mut self, columns: &Columns<'_>, row: usize) -> Result<&mut ScopeSpans, QueryError> {
        let out = &mut self.out;
        let resource = *self
            .resources
            .entry(columns.resource(row)?)
            .or_insert_with_key(|source| {
                out.push(resource_spans(source));
                out.len() - 1
            });
        let groups = &mut self.out[resource].scope_spans;
        let scope = *self
            .scopes
            .entry((resource, columns.scope(row)?))
            .or_insert_with_key(|(_, source)| {
                groups.push(scope_spans(source));
                groups.len() - 1
            });
        Ok(&mut groups[scope])
    }

    fn finish(mut self) -> Option<TracesData> {
        let start = |group: &ScopeSpans| {
            group
                .spans
                .first()
                .map_or(0, |span| span.start_time_unix_nano)
        };
        for resource in &mut self.out {
            for group in &mut resource.scope_spans {
                group.spans.sort_by(|a, b| {
                    (a.start_time_unix_nano, &a.span_id).cmp(&(b.start_time_unix_nano, &b.span_id))
                });
            }
            resource.scope_spans.sort_by_key(start);
        }
        self.out
            .sort_by_key(|resource| resource.scope_spans.first().map_or(0, start));
        (!self.out.is_empty()).then_some(TracesData {
            resource_spans: self.out,
        })
    }
}

/// The columns of a batch of spans by name.
struct Columns<'a> {
    batch: &'a RecordBatch,
}

impl<'a> Columns<'a> {
    fn column<T: 'static>(
        &self,
        name: &str,
        cast: impl Fn(&'a dyn Array) -> Option<&'a T>,
    ) -> Result<&'a T, QueryError> {
        let column = self
            .batch
            .column_by_name(name)
            .and_then(|column| cast(column.as_ref()));
        column.ok_or_else(|| QueryError::Internal(format!("the spans lack the column {name}")))
    }

    fn text(&self, name: &str) -> Result<&'a StringArray, QueryError> {
        self.column(name, |column| column.as_string_opt::<i32>())
    }

    fn count(&self, name: &str, row: usize) -> Result<u32, QueryError> {
        let column: &Int32Array =
            self.column(name, |column| column.as_primitive_opt::<Int32Type>())?;
        Ok(column.value(row) as u32)
    }

    fn time(&self, name: &str) -> Result<&'a TimestampNanosecondArray, QueryError> {
        self.column(name, |column| {
            column.as_primitive_opt::<TimestampNanosecondType>()
        })
    }

    /// Returns a row's value in a text column, or an empty string if it has no value.
    fn text_of(&self, name: &str, row: usize) -> Result<String, QueryError> {
        let column = self.text(name)?;
        Ok(if column.is_null(row) {
            String::new()
        } else {
            column.value(row).to_owned()
        })
    }

    fn resource(&self, row: usize) -> Result<Source, QueryError> {
        Ok((
            self.text_of("resource", row)?,
            self.text_of("resource_schema_url", row)?,
            self.count("resource_dropped_attributes_count", row)?,
        ))
    }

    fn scope(&self, row: usize) -> Result<ScopeSource, QueryError> {
        Ok((
            self.text_of("scope_name", row)?,
            self.text_of("scope_version", row)?,
            self.text_of("scope_attributes", row)?,
            self.text_of("scope_schema_url", row)?,
            self.count("scope_dropped_attributes_count", row)?,
        ))
    }

    /// Returns a span, and roughly the bytes that it holds.
    fn span(&self, row: usize) -> Result<(Span, usize), QueryError> {
        let text = |name: &str| -> Result<&str, QueryError> {
            let column = self.text(name)?;
            Ok(if column.is_null(row) {
                ""
            } else {
                column.value(row)
            })
        };
        let count = |name: &str| self.count(name, row);
        let time =
            |name: &str| -> Result<u64, QueryError> { Ok(self.time(name)?.value(row) as u64) };
        let (attribute_text, event_text, link_text) =
            (text("attributes")?, text("events")?, text("links")?);
        let status = Status {
            code: number_of(&STATUS_CODES, text("status_code")?),
            message: text("status_message")?.to_owned(),
        };
        let span = Span {
            trace_id: bytes(text("trace_id")?),
            span_id: bytes(text("span_id")?),
            parent_span_id: bytes(text("parent_span_id")?),
            trace_state: text("trace_state")?.to_owned(),
            flags: count("flags")?,
            name: text("name")?.to_owned(),
            kind: number_of(&SPAN_KINDS, text("kind")?),
            start_time_unix_nano: time("start_time")?,
            end_time_unix_nano: time("end_time")?,
            attributes: attributes(attribute_text),
            dropped_attributes_count: count("dropped_attributes_count")?,
            events: objects(event_text).iter().map(event).collect(),
            dropped_events_count: count("dropped_events_count")?,
            links: objects(link_text).iter().map(link).collect(),
            dropped_links_count: count("dropped_links_count")?,
            // Grafana fails on a span without a status.
            status: Some(status),
        };
        Ok((
            span,
            400 + 3 * (attribute_text.len() + event_text.len() + link_text.len()),
        ))
    }
}

fn resource_spans((resource, schema_url, dropped): &Source) -> ResourceSpans {
    let resource = Resource {
        attributes: attributes(resource),
        dropped_attributes_count: *dropped,
        ..Default::default()
    };
    ResourceSpans {
        resource: Some(resource),
        schema_url: schema_url.clone(),
        ..Default::default()
    }
}

fn scope_spans((name, version, text, schema_url, dropped): &ScopeSource) -> ScopeSpans {
    let scope = InstrumentationScope {
        name: name.clone(),
        version: version.clone(),
        attributes: attributes(text),
        dropped_attributes_count: *dropped,
    };
    ScopeSpans {
        scope: Some(scope),
        schema_url: schema_url.clone(),
        ..Default::default()
    }
}

type Object = serde_json::Map<String, serde_json::Value>;

fn objects(text: &str) -> Vec<Object> {
    serde_json::from_str(text).unwrap_or_default()
}

fn event(object: &Object) -> Event {
    Event {
        time_unix_nano: natural(object, "time_unix_nano"),
        name: string(object, "name").to_owned(),
        attributes: inner_attributes(object),
        dropped_attributes_count: natural(object, "dropped_attributes_count") as u32,
    }
}

fn link(object: &Object) -> Link {
    Link {
        trace_id: bytes(string(object, "trace_id")),
        span_id: bytes(string(object, "span_id")),
        trace_state: string(object, "trace_state").to_owned(),
        attributes: inner_attributes(object),
        dropped_attributes_count: natural(object, "dropped_attributes_count") as u32,
        flags: natural(object, "flags") as u32,
    }
}

fn natural(object: &Object, key: &str) -> u64 {
    let value = object.get(key);
    value
        .and_then(|v| v.as_u64().or_else(|| v.as_i64().map(|v| v as u64)))
        .unwrap_or(0)
}

fn string<'a>(object: &'a Object, key: &str) -> &'a str {
    object
        .get(key)
        .and_then(serde_json::Value::as_str)
        .unwrap_or_default()
}

fn inner_attributes(object: &Object) -> Vec<KeyValue> {
    let map = object
        .get("attributes")
        .and_then(serde_json::Value::as_object);
    map.into_iter()
        .flatten()
        .map(|(key, value)| key_value(key.clone(), json::parse_value(value)))
        .collect()
}

fn attributes(text: &str) -> Vec<KeyValue> {
    json::parse_object(text)
        .into_iter()
        .map(|(key, value)| key_value(key, value))
        .collect()
}

fn key_value(key: String, value: Value) -> KeyValue {
    KeyValue {
        key,
        value: Some(any_value(value)),
        ..Default::default()
    }
}

fn any_value(value: Value) -> AnyValue {
    use any_value::Value as V;
    let value = match value {
        Value::Null => None,
        Value::Str(v) => Some(V::StringValue(v)),
        Value::Int(v) => Some(V::IntValue(v)),
        Value::Double(v) => Some(V::DoubleValue(v)),
        Value::Bool(v) => Some(V::BoolValue(v)),
        Value::Bytes(v) => Some(V::BytesValue(v)),
        Value::Array(items) => Some(V::ArrayValue(ArrayValue {
            values: items.into_iter().map(any_value).collect(),
        })),
        Value::Map(entries) => {
            let values = entries
                .into_iter()
                .map(|(key, value)| key_value(key, value))
                .collect();
            Some(V::KvlistValue(KeyValueList { values }))
        }
    };
    AnyValue { value }
}

fn number_of(names: &[&str], name: &str) -> i32 {
    names.iter().position(|n| *n == name).unwrap_or(0) as i32
}

/// Decodes hex text. Returns no bytes if the text is invalid.
fn bytes(hex: &str) -> Vec<u8> {
    let digit = |c: u8| (c as char).to_digit(16).map(|d| d as u8);
    let pairs = hex.as_bytes().chunks_exact(2);
    pairs
        .map(|pair| Some(digit(pair[0])? << 4 | digit(pair[1])?))
        .collect::<Option<_>>()
        .unwrap_or_default()
}
