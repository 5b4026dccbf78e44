//! The endpoints that Grafana's Logs Drilldown uses to find labels, fields and patterns.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::Path;
use bonghwa_logql::{Fields, Wanted};
use bonghwa_query::{CountBy, CountsQuery, Direction, LinesQuery};
use bonghwa_timeseries::Labels;
use serde_json::{Value, json};

use super::index::total;
use crate::call::{Call, Result, SECOND};
use crate::prometheus::answers::{success, written};

/// The maximum number of log patterns in a response. The most frequent ones are kept.
const MAX_PATTERNS: usize = 300;
const DEFAULT_LIMIT: usize = 1_000;

pub(super) async fn labels(mut call: Call) -> Result {
    let streams = call.streams(call.selector()?, Wanted::All).await?;
    let mut values: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (name, value) in streams.keys().flat_map(Labels::iter) {
        values.entry(name).or_default().insert(value);
    }
    let labels = values
        .iter()
        .map(|(name, values)| json!({ "label": name, "cardinality": values.len() }));
    call.json(json!({ "detectedLabels": Value::from_iter(labels) }))
}

/// Detects fields, such as JSON keys, in the newest log lines that the request selects.
async fn detect(call: &mut Call) -> Result<Fields> {
    let (selector, time, limit) = (
        call.selector()?,
        call.range_of_lines()?,
        call.limit("line_limit", DEFAULT_LIMIT)?,
    );
    let lines = call
        .lines(LinesQuery {
            selector,
            time,
            direction: Direction::Backward,
            limit,
        })
        .await?;
    let detected = written(lines.iter().map(|line| line.text.len()).sum(), move || {
        let mut fields = Fields::default();
        lines.iter().for_each(|line| fields.add(line));
        fields
    });
    Ok(detected.await?)
}

pub(super) async fn fields(mut call: Call) -> Result {
    let limit = call.limit("limit", call.limit("field_limit", DEFAULT_LIMIT)?)?;
    let fields = detect(&mut call).await?.0.into_iter().take(limit).map(|(name, field)| {
        let (kind, parsers) = (field.type_name(), Some(&field.parsers).filter(|parsers| !parsers.is_empty()));
        let mut shown = json!({ "label": name, "type": kind, "cardinality": field.values.len(), "parsers": parsers });
        if !field.path.is_empty() {
            shown["jsonPath"] = field.path.into();
        }
        shown
    });
    call.json(json!({ "fields": Value::from_iter(fields), "limit": limit }))
}

pub(super) async fn values(Path(name): Path<String>, mut call: Call) -> Result {
    let (limit, field) = (
        call.limit("limit", DEFAULT_LIMIT)?,
        detect(&mut call).await?.0.remove(&name),
    );
    call.json(
        json!({ "values": Value::from_iter(field.unwrap_or_default().values.into_iter().take(limit)), "limit": limit }),
    )
}

pub(super) async fn patterns(mut call: Call) -> Result {
    let time = call.range_of_lines()?;
    let step = call.step(&time)?.max(SECOND);
    let query = CountsQuery {
        selector: call.selector()?,
        time,
        step,
        by: CountBy::Pattern,
        needs_bytes: false,
    };
    let mut patterns = Vec::from_iter(call.count(query).await?);
    patterns.sort_by_cached_key(|(_, steps)| -total(steps).lines as i64);
    let shown = patterns.iter().take(MAX_PATTERNS).map(|(labels, steps)| {
        let samples = Value::from_iter(steps.iter().map(|(start, count)| [start / SECOND, count.lines.round() as i64]));
        json!({ "pattern": labels.get("pattern"), "level": labels.get("level"), "samples": samples })
    });
    Ok(success(shown.collect(), Vec::new(), &call.partial))
}
