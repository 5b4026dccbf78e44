//! The data of `bench traces`, and its queries in TraceQL and in ClickHouse's SQL.

use anyhow::Result;
use bonghwa_benches::sets;
use bonghwa_testkit::Signal;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value::{IntValue, StringValue};
use prost::Message as _;
use prost::encoding::encode_varint;
use serde_json::Value;

use super::Returns::{self, Steps, Trace, Traces};
use super::servers::{START, fetch, string};
use super::{Data, Requests, Shape};
use crate::bonghwa::Bonghwa;

pub const TRACES: Data = Data {
    signal: Signal::Traces,
    unit: "span",
    table: TABLE,
    requests,
    count: shape(
        "count of all spans",
        Steps(1.0),
        "{} | count_over_time()",
        "SELECT count() FROM spans",
    ),
    needles: NEEDLES,
    scans: SCANS,
};

/// The types, indexes and order of Jaeger's ClickHouse storage. The columns that would stay empty
/// and the derived tables are left out, which saves ClickHouse some work.
const TABLE: &str = "(
    id String, trace_id String, parent_span_id String,
    name String, kind String, status_code String, service_name String, scope_name String,
    start_time DateTime64(9), duration Int64,
    int_attributes Nested(key String, value Int64),
    str_attributes Nested(key String, value String),
    resource_str_attributes Nested(key String, value String),
    INDEX traces trace_id TYPE bloom_filter GRANULARITY 1,
    INDEX durations duration TYPE minmax GRANULARITY 1
) ENGINE = MergeTree PARTITION BY toDate(start_time) ORDER BY (service_name, name, toDateTime(start_time))
SETTINGS old_parts_lifetime = 0";

const fn shape(
    name: &'static str,
    returns: Returns,
    own: &'static str,
    sql: &'static str,
) -> Shape {
    Shape {
        name,
        returns,
        own,
        sql,
        logsql: "",
    }
}

/// In all searches, ClickHouse returns only trace ids. Bonghwa also loads each trace to describe
/// it.
const NEEDLES: &[Shape] = &[
    shape(
        "trace by id",
        Trace,
        "4bf92f3577b34da6a3ce929d0e0e4736",
        "SELECT * FROM spans WHERE trace_id = '4bf92f3577b34da6a3ce929d0e0e4736'",
    ),
    shape(
        "rare value, promoted",
        Traces,
        r#"{ span.user.id = "u-123456" }"#,
        "SELECT trace_id FROM spans WHERE str_attributes.value[indexOf(str_attributes.key, 'user.id')] = 'u-123456'
         GROUP BY trace_id ORDER BY min(start_time) DESC LIMIT 20",
    ),
    shape(
        "rare value, not promoted",
        Traces,
        r#"{ span.order.id = "o55x300" }"#,
        "SELECT trace_id FROM spans WHERE str_attributes.value[indexOf(str_attributes.key, 'order.id')] = 'o55x300'",
    ),
];

const SCANS: &[Shape] = &[
    shape(
        "common value, newest 20",
        Traces,
        r#"{ resource.service.name = "cart" && span.http.status_code = 404 }"#,
        "SELECT trace_id FROM spans
         WHERE service_name = 'cart' AND int_attributes.value[indexOf(int_attributes.key, 'http.status_code')] = 404
         ORDER BY start_time DESC LIMIT 20",
    ),
    shape(
        "failed child of a failure, newest 20",
        Traces,
        r#"{ name = "PlaceOrder" && status = error } > { name = "Charge" && status = error }"#,
        "SELECT trace_id FROM spans WHERE name = 'Charge' AND status_code = 'Error' AND (trace_id, parent_span_id) IN
         (SELECT trace_id, id FROM spans WHERE name = 'PlaceOrder' AND status_code = 'Error')
         ORDER BY start_time DESC LIMIT 20",
    ),
    shape(
        "failed child of a failure, count",
        Steps(1.0),
        r#"{ name = "PlaceOrder" && status = error } > { name = "Charge" && status = error } | count_over_time()"#,
        "SELECT count() FROM spans WHERE name = 'Charge' AND status_code = 'Error' AND (trace_id, parent_span_id) IN
         (SELECT trace_id, id FROM spans WHERE name = 'PlaceOrder' AND status_code = 'Error')
         GROUP BY toStartOfMinute(start_time)",
    ),
    shape("rate", Steps(60.0), "{} | rate()", "SELECT count() FROM spans GROUP BY toStartOfMinute(start_time)"),
    shape(
        "rate of root spans",
        Steps(60.0),
        "{ nestedSetParent < 0 } | rate()",
        "SELECT count() FROM spans WHERE parent_span_id = '' GROUP BY toStartOfMinute(start_time)",
    ),
    shape(
        "p90 by service",
        Steps(10.0),
        "{} | quantile_over_time(duration, .9) by (resource.service.name)",
        "SELECT round(quantile(.9)(duration) / 1e8) FROM spans GROUP BY service_name, toStartOfMinute(start_time)",
    ),
];

fn requests(as_rows: bool) -> Requests {
    Box::new(sets::searchable_spans().map(move |request| {
        let spans = request
            .resource_spans
            .iter()
            .flat_map(|pod| &pod.scope_spans[0].spans);
        let last = spans
            .map(|span| span.start_time_unix_nano)
            .fold(0, u64::max);
        (
            if as_rows {
                rows(&request)
            } else {
                request.encode_to_vec()
            },
            last,
        )
    }))
}

/// Writes the format RowBinary, in the order of the table's columns.
fn rows(request: &ExportTraceServiceRequest) -> Vec<u8> {
    let mut out = Vec::new();
    let hex = |id: &[u8]| {
        String::from_iter(
            id.iter()
                .flat_map(|byte| [byte >> 4, byte & 15])
                .flat_map(|n| char::from_digit(n.into(), 16)),
        )
    };
    for pod in &request.resource_spans {
        let Some((service, resource)) = pod
            .resource
            .as_ref()
            .and_then(|own| own.attributes.split_first())
        else {
            continue;
        };
        for span in &pod.scope_spans[0].spans {
            let status = if span.status.as_ref().is_some_and(|status| status.code == 2) {
                "Error"
            } else {
                "Unset"
            };
            for own in [
                &*hex(&span.span_id),
                &hex(&span.trace_id),
                &hex(&span.parent_span_id),
                &span.name,
                "server",
                status,
            ] {
                text(&mut out, own);
            }
            value(&mut out, service);
            text(&mut out, "shop");
            out.extend(span.start_time_unix_nano.to_le_bytes());
            out.extend((span.end_time_unix_nano - span.start_time_unix_nano).to_le_bytes());
            let (ints, texts) = span
                .attributes
                .iter()
                .partition(|pair| pair.key == "http.status_code");
            for pairs in [ints, texts, Vec::from_iter(resource)] {
                out.push(pairs.len() as u8);
                pairs.iter().for_each(|pair| text(&mut out, &pair.key));
                out.push(pairs.len() as u8);
                pairs.iter().for_each(|pair| value(&mut out, pair));
            }
        }
    }
    out
}

fn text(out: &mut Vec<u8>, text: &str) {
    encode_varint(text.len() as u64, out);
    out.extend(text.as_bytes());
}

fn value(out: &mut Vec<u8>, pair: &KeyValue) {
    match pair.value.as_ref().and_then(|any| any.value.as_ref()) {
        Some(IntValue(number)) => out.extend(number.to_le_bytes()),
        Some(StringValue(own)) => text(out, own),
        _ => text(out, ""),
    }
}

/// Runs a query on Bonghwa. A lookup by trace id has no time range.
pub async fn ask(server: &Bonghwa, shape: &Shape, end: u64) -> Result<Vec<String>> {
    let (path, lists) = match shape.returns {
        Trace => (
            format!("traces/{}", shape.own),
            &["resourceSpans", "scopeSpans", "spans"][..],
        ),
        Traces => (format!("search?start={START}&end={end}"), &["traces"][..]),
        _ => (
            format!("metrics/query_range?start={START}&end={end}&step=60s"),
            &["series", "samples"][..],
        ),
    };
    let request = server
        .http()
        .get(server.url(&format!("api/{path}")))
        .query(&[("q", shape.own)]);
    let answer: Value = serde_json::from_str(&fetch(request).await?)?;
    let items = lists.iter().fold(vec![&answer], |all, list| {
        all.iter()
            .flat_map(|one| one[list].as_array())
            .flatten()
            .collect()
    });
    let shown = |item: &Value| match shape.returns {
        Steps(scale) => Ok(format!(
            "{:.0}",
            item["value"].as_f64().unwrap_or(f64::NAN) * scale
        )),
        Trace => string(item, "/spanId"),
        _ => Ok(format!("{:0>32}", string(item, "/traceID")?)),
    };
    items.into_iter().map(shown).collect()
}
