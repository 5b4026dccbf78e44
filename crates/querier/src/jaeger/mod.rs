//! Jaeger's query API, for Grafana's Jaeger data source. Each search is translated to TraceQL.

mod model;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use axum::Router;
use axum::extract::Path;
use axum::routing::get;
use bonghwa_model::spans::SPAN_KINDS;
use bonghwa_query::{FoundTrace, QueryError, Scanned, TagQuery, TraceOrder, TraceSearch};
use bonghwa_timeseries::{Params, Value, quote};
use bonghwa_traceql::{Field, Query};
use serde_json::{Value as Json, json};

use crate::call::{Call, HOUR, MILLI, Result, wrong};
use crate::prometheus::answers::{list, written};
use crate::{Querier, traces};

const SERVICE: &str = "resource.service.name";
/// The default time range of lists and searches.
const LOOKBACK: i64 = 48 * HOUR;
const MAX_NAMES: usize = 5_000;
/// Several queries make the answer of a search, so the memory limit of one query does not cover it.
const MAX_BYTES: usize = 64 << 20;
/// The number of found traces that one scan loads.
const TOGETHER: usize = 200;

pub(crate) fn routes() -> Router<Querier> {
    Router::new()
        .route("/jaeger/api/services", get(services))
        .route("/jaeger/api/services/{name}/operations", get(operations))
        .route("/jaeger/api/traces", get(search))
        .route("/jaeger/api/traces/{id}", get(trace))
        .route("/jaeger/api/dependencies", get(dependencies))
}

/// Answers with a list of JSON texts.
fn answer(call: &Call, items: &[String]) -> Result {
    let mut body = format!(
        r#"{{"total":{},"limit":0,"offset":0,"errors":null,"data":"#,
        items.len()
    );
    list(&mut body, items, |out, item| out.push_str(item));
    call.json_text(body + "}")
}

/// Reads a number of microseconds or milliseconds, and returns nanoseconds.
fn nanos(call: &Call, name: &str, unit: i64) -> Result<Option<i64>> {
    call.read(name, "a whole number", |text| {
        Some(
            text.parse::<i64>()
                .ok()?
                .saturating_mul(unit)
                .clamp(0, i64::MAX / 2),
        )
    })
}

fn range(call: &Call) -> Result<RangeInclusive<i64>> {
    let end = nanos(call, "end", 1_000)?.unwrap_or(call.now);
    Ok(nanos(call, "start", 1_000)?.unwrap_or(end - LOOKBACK)..=end)
}

async fn names(mut call: Call, field: &str, filter: &str) -> Result {
    let query = TagQuery {
        field: Field::parse(field)?,
        filter: Query::parse(filter)?,
        time: range(&call)?,
        limit: MAX_NAMES,
    };
    let found = call.querier.engine.tags(&call.tenants, query).await?;
    let names = Vec::from_iter(
        call.noted(Scanned::default(), found)
            .into_iter()
            .map(|(name, _)| json!(name).to_string()),
    );
    answer(&call, &names)
}

async fn services(call: Call) -> Result {
    names(call, SERVICE, "{}").await
}

async fn operations(Path(service): Path<String>, call: Call) -> Result {
    names(
        call,
        "name",
        &format!("{{{SERVICE} = {}}}", quote(&service)),
    )
    .await
}

async fn trace(Path(id): Path<String>, mut call: Call) -> Result {
    let found = traces::find(&call.querier, &call.params.headers, &id, None).await?;
    call.partial = found.partial;
    // The response copies the text.
    found.memory.reserve(2 * traces::json_bytes(&found.trace))?;
    answer(
        &call,
        &[written(usize::MAX, move || model::trace(&found.trace, found.is_cut)).await?],
    )
}

async fn search(mut call: Call) -> Result {
    let (query, time, limit) = (
        Query::parse(&filter(&call)?)?.into(),
        range(&call)?,
        call.limit("limit", 100)?,
    );
    let search = TraceSearch {
        query,
        time,
        order: TraceOrder::Newest,
        limit,
        spans_per_set: 0,
    };
    let engine = &call.querier.engine;
    let found = engine.search_traces(&call.tenants, search).await?;
    let found = call.noted(Scanned::default(), found).traces;
    answer(&call, &whole_traces(&call, &found).await?)
}

/// Loads traces with few scans, and returns each as JSON.
async fn whole_traces(call: &Call, found: &[FoundTrace]) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    let mut bytes = 0;
    let mut waiting = Vec::from_iter(found.chunks(TOGETHER).rev());
    while let Some(group) = waiting.pop() {
        let ids = group.iter().map(|trace| trace.id.to_be_bytes()).collect();
        let start = group.iter().map(|trace| trace.start).min();
        let ends = group.iter().map(|t| t.start.saturating_add(t.duration));
        let engine = &call.querier.engine;
        let whole = engine
            .traces(&call.tenants, ids, start.zip(ends.max()))
            .await?;
        // A huge trace must not cut the others short.
        if whole.is_cut && group.len() > 1 {
            let (first, second) = group.split_at(group.len() / 2);
            waiting.extend([second, first]);
            continue;
        }
        if !whole.missing.is_empty() && whole.traces.iter().any(Option::is_none) {
            let missing = whole.missing.join(", ");
            let message = format!("the leaders of {missing} cannot be reached: try again");
            return Err(QueryError::Unavailable(message).into());
        }

        let largest = whole.traces.iter().flatten().map(traces::json_bytes).max();
        whole.memory.reserve(largest.unwrap_or(0))?;
        for trace in whole.traces.into_iter().flatten() {
            let text = written(usize::MAX, move || model::trace(&trace, whole.is_cut)).await?;
            call.reserve(2 * text.len())?;
            bytes += text.len();
            if bytes > MAX_BYTES {
                return Err(wrong(
                    "limit",
                    "the traces have more than 64 MiB: ask for fewer",
                ));
            }
            texts.push(text);
        }
    }
    Ok(texts)
}

/// Translates the parameters of a search to conditions that one span must meet.
fn filter(call: &Call) -> Result<String> {
    let service = call
        .params
        .get("service")
        .ok_or_else(|| wrong("service", "it is missing: name a service"))?;
    let mut conditions = vec![format!("{SERVICE} = {}", quote(service))];
    conditions.extend(
        call.params
            .get("operation")
            .map(|name| format!("name = {}", quote(name))),
    );
    for (name, op) in [("minDuration", ">="), ("maxDuration", "<=")] {
        conditions.extend(
            call.duration(name)?
                .map(|nanos| format!("duration {op} {nanos}")),
        );
    }
    let tags = call.read("tags", "a JSON object of strings", |text| {
        serde_json::from_str::<BTreeMap<String, String>>(text).ok()
    })?;
    let single = call
        .params
        .all("tag")
        .map(|tag| tag.split_once(':').unwrap_or((tag, "")));
    for (key, value) in tags
        .iter()
        .flatten()
        .map(|(key, value)| (&**key, &**value))
        .chain(single)
    {
        let is_typed = matches!(
            serde_json::from_str(value),
            Ok(Json::Number(_) | Json::Bool(_))
        );
        let spellings = [quote(value)]
            .into_iter()
            .chain(is_typed.then(|| value.to_owned()));
        let tests = spellings.flat_map(|value| {
            ["", "event"].map(|scope| format!("{scope}.{} = {value}", quote(key)))
        });
        conditions.push(match (key, value) {
            ("error", "true") => "(status = error || .error = true)".into(),
            ("otel.status_code", "OK" | "ERROR") => format!("status = {}", value.to_lowercase()),
            ("otel.status_description", _) => format!("statusMessage = {}", quote(value)),
            ("otel.scope.name", _) => format!("instrumentation:name = {}", quote(value)),
            ("otel.scope.version", _) => format!("instrumentation:version = {}", quote(value)),
            ("span.kind", kind) if SPAN_KINDS.contains(&kind) => format!("kind = {kind}"),
            _ => format!("({})", Vec::from_iter(tests).join(" || ")),
        });
    }
    Ok(format!("{{{}}}", conditions.join(" && ")))
}

async fn dependencies(mut call: Call) -> Result {
    let end = nanos(&call, "endTs", MILLI)?.unwrap_or(call.now) / MILLI;
    let length = (nanos(&call, "lookback", MILLI)?.unwrap_or(24 * HOUR) / MILLI).max(1);
    let parent = format!("parent.{SERVICE}");
    let query = Query::parse(&format!(
        "{{{parent} != {SERVICE}}} | count_over_time() by ({parent}, {SERVICE})"
    ))?;
    let params = Params {
        lookback_ms: length,
        ..Params::range(end, end, length)
    };
    let (found, _) = call
        .querier
        .engine
        .traceql(&call.tenants, query.into(), params)
        .await?;
    let Value::Matrix(series) = call.noted(Scanned::default(), found).value else {
        return answer(&call, &[]);
    };
    let links = series.iter().map(|one| {
        let calls = one.floats.iter().map(|(_, count)| *count as u64).sum::<u64>();
        json!({ "parent": one.labels.get(&parent), "child": one.labels.get(SERVICE), "callCount": calls }).to_string()
    });
    answer(&call, &Vec::from_iter(links))
}
