//! `bonghwa query traceql`: prints the found traces, or the series of a metrics query.

use std::io::Write;

use anyhow::{Context, Result};
use bonghwa_cluster::seam;
use clap::Args;
use serde_json::{Value, json};

use super::client::Address;
use super::promql::{Output, moment, printable, rows};
use super::table::{self, Row};

/// A query and its times.
#[derive(Args)]
pub struct QueryArgs {
    /// For example: `{ status = error && duration > 1s }`
    query: String,
    /// Start of the range: Unix seconds, RFC 3339, `now`, or `now-6h` [default: an hour before the
    /// end].
    #[arg(long)]
    start: Option<String>,
    /// End of the range [default: now].
    #[arg(long)]
    end: Option<String>,
    /// Step of a metrics query, for example 30s.
    #[arg(long)]
    step: Option<String>,
    /// Print at most this many traces.
    #[arg(long, default_value_t = 20)]
    limit: usize,
    /// Which traces come first: the newest, the slowest, or those with the most errors.
    #[arg(long, default_value = "time", value_parser = ["time", "duration", "errors"])]
    sort: String,
    /// How to print the answer.
    #[arg(long, short, value_enum, default_value_t = Output::Table)]
    output: Output,
    #[command(flatten)]
    address: Address,
}

/// Runs a query and prints the result.
pub async fn query(
    QueryArgs {
        query,
        start,
        end,
        step,
        limit,
        sort,
        output,
        address,
    }: QueryArgs,
) -> Result<()> {
    let is_metrics = bonghwa_traceql::Query::parse(&query)?.is_metrics();
    let mut params = vec![
        ("q", query),
        ("limit", limit.to_string()),
        ("sort", sort),
        ("step", step.unwrap_or_default()),
    ];
    for (name, time) in [("start", start), ("end", end)] {
        params.push((
            name,
            moment(&time.unwrap_or_default(), seam::unix_nanos() / 1_000_000)?,
        ));
    }
    let answer = get(
        &address,
        if is_metrics {
            "/api/metrics/query_range"
        } else {
            "/api/search"
        },
        &params,
    )
    .await?;
    match output {
        Output::Json => Ok(writeln!(std::io::stdout(), "{answer}")?),
        Output::Table if is_metrics => table::print(&rows(
            &json!({ "resultType": "matrix", "result": Value::from_iter(items(&answer["series"]).map(series)) }),
        )?),
        Output::Table => table::print(&Vec::from_iter(items(&answer["traces"]).map(trace))),
    }
}

/// Returns the JSON of an answer, and warns if the answer is partial.
pub(super) async fn get(address: &Address, path: &str, params: &[(&str, String)]) -> Result<Value> {
    let response = address.send(address.get(path).query(params)).await?;
    for missing in response.headers().get_all("x-bonghwa-partial") {
        eprintln!(
            "warning: the answer is partial: {}",
            printable(missing.to_str().unwrap_or_default())
        );
    }
    response.json().await.context("the answer is no JSON")
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Reads a 64-bit integer, which protobuf's JSON writes as a string.
pub(super) fn integer(value: &Value) -> i64 {
    value
        .as_str()
        .and_then(|text| text.parse().ok())
        .unwrap_or(0)
}

fn trace(found: &Value) -> Row {
    let start = chrono::DateTime::from_timestamp_nanos(integer(&found["startTimeUnixNano"]))
        .format("%FT%T%.3fZ");
    let services = || {
        found["serviceStats"]
            .as_object()
            .into_iter()
            .flat_map(|services| services.values())
    };
    let total = |key: &str| {
        json!(
            services()
                .filter_map(|counts| counts[key].as_u64())
                .sum::<u64>()
        )
    };
    let cells = [
        ("start", json!(start.to_string())),
        ("trace", found["traceID"].clone()),
        ("ms", found["durationMs"].clone()),
        ("spans", total("spanCount")),
        ("errors", total("errorCount")),
        ("service", found["rootServiceName"].clone()),
        ("name", found["rootTraceName"].clone()),
    ];
    Row(cells.map(|(name, value)| (name.into(), value)).into())
}

/// Converts a series from Tempo's format to that of Prometheus.
fn series(series: &Value) -> Value {
    let labels = items(&series["labels"]).filter_map(|label| {
        let value = label["value"].as_object()?.values().next()?;
        Some((
            label["key"].as_str()?,
            value
                .as_str()
                .map_or_else(|| value.to_string(), String::from),
        ))
    });
    let point = |sample: &Value| {
        json!([
            integer(&sample["timestampMs"]) as f64 / 1e3,
            sample["value"].to_string().trim_matches('"')
        ])
    };
    json!({ "metric": Value::from_iter(labels), "values": Value::from_iter(items(&series["samples"]).map(point)) })
}
