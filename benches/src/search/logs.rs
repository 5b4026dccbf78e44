//! The data of `bench logs`, and its queries in the languages of the three servers.

use anyhow::{Context, Result};
use bonghwa_benches::sets::{self, BASE_TIME};
use bonghwa_testkit::Signal;
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, any_value};
use prost::Message as _;
use serde_json::Value;

use super::servers::{START, fetch, string};
use super::{Data, Requests, Returns, Shape};
use crate::bonghwa::Bonghwa;

pub const LOGS: Data = Data {
    signal: Signal::Logs,
    unit: "line",
    table: TABLE,
    requests,
    count: ALL_LINES,
    needles: NEEDLES,
    scans: SCANS,
};

/// ClickHouse's table: the `Lean` schema of the other benchmarks, plus an index for each searched
/// column.
const TABLE: &str = "(
    time DateTime64(9) CODEC(Delta, ZSTD(1)),
    observed_time DateTime64(9) CODEC(Delta, ZSTD(1)),
    trace_id FixedString(16) CODEC(ZSTD(1)),
    span_id FixedString(8) CODEC(ZSTD(1)),
    severity_number UInt8 CODEC(ZSTD(1)),
    severity LowCardinality(String) CODEC(ZSTD(1)),
    body String CODEC(ZSTD(1)),
    service LowCardinality(String) CODEC(ZSTD(1)),
    namespace LowCardinality(String) CODEC(ZSTD(1)),
    pod LowCardinality(String) CODEC(ZSTD(1)),
    host LowCardinality(String) CODEC(ZSTD(1)),
    route LowCardinality(String) CODEC(ZSTD(1)),
    client LowCardinality(String) CODEC(ZSTD(1)),
    payment String CODEC(ZSTD(1)),
    INDEX tokens body TYPE text(tokenizer = splitByNonAlpha),
    INDEX payments payment TYPE bloom_filter(0.001) GRANULARITY 1,
    INDEX times time TYPE minmax GRANULARITY 1
) ENGINE = MergeTree ORDER BY (service, time) SETTINGS old_parts_lifetime = 0";

/// Selects every stream in LogQL.
pub const ALL: &str = r#"{service_name=~".+"}"#;

/// Checks that a server has stored every line.
const ALL_LINES: Shape = Shape {
    name: "count of all lines",
    returns: Returns::Counts,
    own: "sum(count_over_time($all [$range]))",
    sql: "SELECT count() FROM logs",
    logsql: "* | stats count() n",
};

/// Each of these queries matches only three lines, so no server can stop early. The peers do not
/// have to sort the lines.
const NEEDLES: &[Shape] = &[
    Shape {
        name: "whole word",
        returns: Returns::Lines,
        own: r#"$all |= "5be1933daa1bc7f2""#,
        sql: "SELECT body, * FROM logs WHERE hasToken(body, '5be1933daa1bc7f2') LIMIT 100",
        logsql: r#""5be1933daa1bc7f2" | limit 100"#,
    },
    Shape {
        name: "8 letters inside a word",
        returns: Returns::Lines,
        own: r#"$all |= "933daa1b""#,
        sql: "SELECT body, * FROM logs WHERE body LIKE '%933daa1b%' LIMIT 100",
        logsql: "*933daa1b* | limit 100",
    },
    Shape {
        name: "8 letters, ignoring case",
        returns: Returns::Lines,
        own: r#"$all |~ "(?i)933DAA1B""#,
        sql: "SELECT body, * FROM logs WHERE body ILIKE '%933DAA1B%' LIMIT 100",
        logsql: r#"~"(?i)933DAA1B" | limit 100"#,
    },
    Shape {
        name: "an attribute's value",
        returns: Returns::Lines,
        own: r#"$all | payment_id="7c04e6d158af29b3""#,
        sql: "SELECT body, * FROM logs WHERE payment = '7c04e6d158af29b3' LIMIT 100",
        logsql: r#"payment.id:="7c04e6d158af29b3" | limit 100"#,
    },
    Shape {
        name: "regex with a rare literal",
        returns: Returns::Lines,
        own: r#"$all |~ "933daa1b[a-f][0-9]+""#,
        sql: "SELECT body, * FROM logs WHERE match(body, '933daa1b[a-f][0-9]+') LIMIT 100",
        logsql: r#"~"933daa1b[a-f][0-9]+" | limit 100"#,
    },
];

const SCANS: &[Shape] = &[
    Shape {
        name: "regex without a literal",
        returns: Returns::Counts,
        own: r#"sum(count_over_time($all |~ "[a-f]{10}" [$range]))"#,
        sql: "SELECT count() FROM logs WHERE match(body, '[a-f]{10}')",
        logsql: r#"~"[a-f]{10}" | stats count() n"#,
    },
    Shape {
        name: "label-only scan",
        returns: Returns::Counts,
        own: r#"sum(count_over_time({service_name="cart"} [$range]))"#,
        sql: "SELECT count() FROM logs WHERE service = 'cart'",
        logsql: r#"{service.name="cart"} | stats count() n"#,
    },
    Shape {
        name: "filter on a JSON field",
        returns: Returns::Counts,
        own: r#"sum(count_over_time($all | json | status="503" [$range]))"#,
        sql: "SELECT count() FROM logs WHERE JSONExtractInt(body, 'status') = 503",
        logsql: "* | unpack_json fields (status) | filter status:=503 | stats count() n",
    },
    Shape {
        name: "count by level",
        returns: Returns::Counts,
        own: "sum by (detected_level) (count_over_time($all [$range]))",
        sql: "SELECT count() FROM logs GROUP BY severity",
        logsql: "* | stats by (severity_text) count() n",
    },
    Shape {
        name: "errors by service",
        returns: Returns::Counts,
        own: r#"sum by (service_name) (count_over_time($all | detected_level="error" [$range]))"#,
        sql: "SELECT count() FROM logs WHERE severity = 'ERROR' GROUP BY service",
        logsql: "severity_text:=ERROR | stats by (service.name) count() n",
    },
    Shape {
        name: "count by minute",
        returns: Returns::Minutes,
        own: "sum(count_over_time($all [1m]))",
        sql: "SELECT count() FROM logs GROUP BY toStartOfMinute(time)",
        logsql: "* | stats by (_time:1m) count() n",
    },
    Shape {
        name: "newest 100 errors",
        returns: Returns::Lines,
        own: r#"$all | detected_level="error""#,
        sql: "SELECT body, * FROM logs WHERE severity = 'ERROR' ORDER BY time DESC LIMIT 100",
        logsql: "severity_text:=ERROR | sort by (_time) desc limit 100",
    },
    Shape {
        name: "top 10 of 2,048 clients",
        returns: Returns::Counts,
        own: "topk(10, sum by (client_address) (count_over_time($all [$range])))",
        sql: "SELECT count() FROM logs GROUP BY client ORDER BY count() DESC LIMIT 10",
        logsql: "* | top 10 by (client.address) hits as n",
    },
];

fn requests(as_rows: bool) -> Requests {
    Box::new(sets::searchable_logs().map(move |request| {
        let records = request
            .resource_logs
            .iter()
            .flat_map(|pod| pod.scope_logs[0].log_records.last());
        let last = records
            .map(|record| record.time_unix_nano)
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
fn rows(request: &ExportLogsServiceRequest) -> Vec<u8> {
    fn text(value: &Option<AnyValue>) -> &str {
        if let Some(AnyValue {
            value: Some(any_value::Value::StringValue(text)),
        }) = value
        {
            text
        } else {
            ""
        }
    }
    let mut out = Vec::new();
    for pod in &request.resource_logs {
        for record in &pod.scope_logs[0].log_records {
            out.extend(record.time_unix_nano.to_le_bytes());
            out.extend(record.observed_time_unix_nano.to_le_bytes());
            out.extend(&record.trace_id);
            out.extend(&record.span_id);
            out.push(record.severity_number as u8);
            let attributes = pod
                .resource
                .iter()
                .flat_map(|pod| &pod.attributes)
                .chain(&record.attributes);
            // Most records lack the last of the seven attributes.
            let attributes = attributes.map(|pair| text(&pair.value)).chain([""]).take(7);
            for text in [&record.severity_text, text(&record.body)]
                .into_iter()
                .chain(attributes)
            {
                prost::encoding::encode_varint(text.len() as u64, &mut out);
                out.extend(text.as_bytes());
            }
        }
    }
    out
}

/// Runs a query on Bonghwa. In the query, `$all` stands for [`ALL`], and `$range` for the length of
/// the time range.
pub async fn ask(server: &Bonghwa, shape: &Shape, end: u64) -> Result<Vec<String>> {
    let nanos = |seconds: u64| seconds * 1_000_000_000;
    let path = match shape.returns {
        Returns::Lines => format!(
            "query_range?start={BASE_TIME}&end={}&limit=100&direction=backward",
            nanos(end)
        ),
        Returns::Counts => format!("query?time={}", nanos(end)),
        _ => format!(
            "query_range?start={}&end={}&step=60",
            nanos(START + 60),
            nanos(end)
        ),
    };
    let query = shape
        .own
        .replace("$all", ALL)
        .replace("$range", &format!("{}s", end - START));
    let request = server
        .http()
        .get(server.url(&format!("loki/api/v1/{path}")))
        .query(&[("query", query)]);
    let answer: Value =
        serde_json::from_str(&fetch(request.header("cache-control", "no-store")).await?)?;
    let series = answer["data"]["result"]
        .as_array()
        .context("the answer has no result")?
        .iter();
    let entries = series.flat_map(|one| {
        one["values"]
            .as_array()
            .into_iter()
            .flatten()
            .chain(one.get("value"))
    });
    entries.map(|entry| string(entry, "/1")).collect()
}
