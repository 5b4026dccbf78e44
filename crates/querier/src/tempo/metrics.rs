//! The endpoints that evaluate TraceQL's metrics queries.

use std::ops::RangeInclusive;

use bonghwa_query::{Scanned, SpanNotes};
use bonghwa_timeseries::{Labels, Params, SeriesPoints, Value};
use bonghwa_traceql::{Exemplar, Query, typed_labels};
use serde_json::{Value as Json, json};

use super::key_value;
use crate::call::{Call, HOUR, MILLI, Result, wrong};
use crate::otlp_json::double;
use crate::prometheus::answers::{list, written};

const DEFAULT_EXEMPLARS: usize = 100;

pub(super) async fn range(call: Call) -> Result {
    let time = call.range(HOUR)?;
    let step = call.step(&time)? / MILLI;
    if step == (time.end() - time.start()) / MILLI {
        // Traces Drilldown asks for its comparison this way, and reads only one sample.
        return answer(call, whole(time), false).await;
    }
    // A sample describes the step before its time. Steps are aligned, so that a graph stays still
    // when it is refreshed.
    let first = (time.start() / MILLI).div_euclid(step) * step + step;
    let last = (time.end() / MILLI + step - 1).div_euclid(step) * step;
    answer(
        call,
        Params {
            lookback_ms: step,
            ..Params::range(first, last.max(first), step)
        },
        false,
    )
    .await
}

pub(super) async fn instant(call: Call) -> Result {
    let params = whole(call.range(HOUR)?);
    answer(call, params, true).await
}

/// Returns the parameters of one step that covers a range of Unix nanoseconds.
fn whole(time: RangeInclusive<i64>) -> Params {
    let (end, length) = (
        time.end() / MILLI,
        ((time.end() - time.start()) / MILLI).max(1),
    );
    Params {
        lookback_ms: length,
        ..Params::range(end, end, length)
    }
}

async fn answer(mut call: Call, params: Params, is_instant: bool) -> Result {
    let query = Query::parse(
        call.params
            .get("q")
            .or(call.params.get("query"))
            .ok_or_else(|| wrong("q", "it is missing"))?,
    )?;
    let wanted = query
        .exemplars
        .or(call.read("exemplars", "a whole number", |text| text.parse().ok())?);
    let (answer, SpanNotes { exemplars, is_cut }) = call
        .querier
        .engine
        .traceql(&call.tenants, query.into(), params)
        .await?;
    let series = if let Value::Matrix(series) = call.noted(Scanned::default(), answer).value {
        series
    } else {
        Vec::new()
    };
    let message = if is_cut {
        "a trace has too many spans, and only some were counted".into()
    } else {
        call.partial.message()
    };
    let body = written(
        series.iter().map(|one| 16 + one.floats.len()).sum(),
        move || {
            // The exemplars are spread evenly over all series and steps.
            let all: usize = series
                .iter()
                .filter_map(|one| exemplars.get(&one.labels))
                .map(Vec::len)
                .sum();
            let (wanted, mut seen, mut body) = (
                wanted.unwrap_or(DEFAULT_EXEMPLARS).min(all),
                0,
                r#"{"series":"#.to_owned(),
            );
            list(&mut body, &series, |out, one| {
                let chosen = exemplars
                    .get(&one.labels)
                    .into_iter()
                    .flatten()
                    .filter(|_| {
                        seen += 1;
                        seen * wanted % all < wanted
                    });
                *out += &if is_instant {
                    point(one)
                } else {
                    points(one, chosen.map(exemplar).collect())
                }
                .to_string();
            });
            if !message.is_empty() {
                body += &format!(r#","status":"PARTIAL","message":{}"#, json!(message));
            }
            body + r#","metrics":{"completedJobs":1,"totalJobs":1}}"#
        },
    );
    call.json_text(body.await?)
}

fn labels(labels: &Labels) -> Json {
    typed_labels(labels)
        .map(|(name, value)| key_value(name, &value))
        .collect()
}

fn point(series: &SeriesPoints) -> Json {
    json!({ "labels": labels(&series.labels), "value": series.floats.first().map(|(_, value)| double(*value)) })
}

fn points(series: &SeriesPoints, exemplars: Json) -> Json {
    let samples = series
        .floats
        .iter()
        .map(|(time, value)| json!({ "timestampMs": time.to_string(), "value": double(*value) }));
    json!({ "labels": labels(&series.labels), "samples": Json::from_iter(samples), "exemplars": exemplars })
}

fn exemplar(
    Exemplar {
        value,
        time,
        trace_id,
    }: &Exemplar,
) -> Json {
    let id = labels(&Labels::new([("trace:id", format!("{trace_id:032x}"))]));
    json!({ "labels": id, "value": double(*value), "timestampMs": (time / MILLI).to_string() })
}
