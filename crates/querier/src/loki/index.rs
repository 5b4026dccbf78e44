//! The endpoints that Loki answers from its index: labels, values, series, statistics and volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use axum::extract::Path;
use bonghwa_logql::{Selector, Wanted};
use bonghwa_query::{Count, CountBy, CountsQuery, LineCounts, Listed, Scanned};
use bonghwa_timeseries::{Labels, Point, Sample, SeriesPoints, Value};
use serde_json::json;

use super::answers::MAX_SERIES;
use crate::call::{Call, HOUR, MILLI, Result};
use crate::prometheus::answers::listed;

/// The default length of the time range for requests that list labels or series.
const LOOKBACK: i64 = 6 * HOUR;
/// A query step so long that any time range fits into a single step.
const ONE_STEP: i64 = i64::MAX;

impl Call {
    /// Counts the selected log lines in the request's time range, grouped by the given labels.
    pub async fn streams(&mut self, selector: Arc<Selector>, by: Wanted) -> Result<LineCounts> {
        let (time, by) = (self.range(LOOKBACK)?, CountBy::Labels(by));
        self.count(CountsQuery {
            selector,
            time,
            step: ONE_STEP,
            by,
            needs_bytes: false,
        })
        .await
    }

    /// Lists label names and services from the catalog, without a scan. Returns `None` if the
    /// request filters streams.
    async fn catalog(&mut self) -> Result<Option<Listed>> {
        if self.params.get("query").is_some_and(|query| query != "{}") {
            return Ok(None);
        }
        let listed = self
            .querier
            .engine
            .list_logs(&self.tenants, self.range(LOOKBACK)?)
            .await?;
        Ok(Some(self.noted(Scanned::default(), listed)))
    }

    async fn answer_texts(&self, texts: BTreeSet<String>) -> Result {
        let texts = texts.into_iter().filter(|text| !text.is_empty()).collect();
        Ok(listed(
            texts,
            MAX_SERIES,
            |out, text| *out += &json!(text).to_string(),
            &self.partial,
        )
        .await?)
    }
}

pub(super) async fn labels(mut call: Call) -> Result {
    if let Some(names) = call.catalog().await?.and_then(|listed| listed.labels) {
        return call.answer_texts(names).await;
    }
    let streams = call.streams(call.selector()?, Wanted::All).await?;
    let names = BTreeSet::from_iter(streams.keys().flat_map(Labels::iter).map(|(name, _)| name));
    call.answer_texts(names.into_iter().map(String::from).collect())
        .await
}

pub(super) async fn values(Path(name): Path<String>, mut call: Call) -> Result {
    if name == "service_name"
        && let Some(services) = call.catalog().await?.and_then(|listed| listed.services)
    {
        return call.answer_texts(services).await;
    }
    let groups = call.streams(call.selector()?, Wanted::of([&name])).await?;
    let values = groups
        .keys()
        .map(|labels| labels.get(&name).to_owned())
        .collect();
    call.answer_texts(values).await
}

pub(super) async fn series(mut call: Call) -> Result {
    let mut selectors = Vec::from_iter(
        ["match[]", "match"]
            .iter()
            .flat_map(|n| call.params.all(n))
            .map(String::from),
    );
    selectors.extend(
        selectors
            .is_empty()
            .then(|| call.params.get("query").unwrap_or("{}").to_owned()),
    );
    let mut streams = BTreeSet::new();
    for selector in selectors {
        if streams.len() <= MAX_SERIES {
            streams.extend(
                call.streams(Selector::parse_any(&selector)?.into(), Wanted::All)
                    .await?
                    .into_keys(),
            );
        }
    }
    Ok(listed(
        Vec::from_iter(streams),
        MAX_SERIES,
        |out, labels| labels.push_json(out),
        &call.partial,
    )
    .await?)
}

pub(super) async fn stats(mut call: Call) -> Result {
    let (selector, time, by) = (
        call.selector()?,
        call.range(LOOKBACK)?,
        CountBy::Labels(Wanted::All),
    );
    let streams = call
        .count(CountsQuery {
            selector,
            time,
            step: ONE_STEP,
            by,
            needs_bytes: true,
        })
        .await?;
    let (Count { lines, bytes }, scanned) = (total(streams.values().flatten()), call.cost.0);
    let chunks = if streams.is_empty() {
        0
    } else {
        scanned.granules_kept + scanned.tails.parts
    };
    call.json(json!({ "streams": streams.len(), "chunks": chunks, "entries": lines as u64, "bytes": bytes as u64 }))
}

pub(super) fn total<'a>(steps: impl IntoIterator<Item = (&'a i64, &'a Count)>) -> Count {
    let mut total = Count::default();
    steps.into_iter().for_each(|(_, count)| total += *count);
    total
}

pub(super) async fn volume(mut call: Call) -> Result {
    let time = call.range(HOUR)?;
    let volumes = largest(&mut call, time.clone(), ONE_STEP)
        .await?
        .into_iter();
    let samples = volumes.map(|(labels, steps)| Sample {
        labels,
        point: Point::Float(total(&steps).bytes.round()),
    });
    call.answer_series(Value::Vector(samples.collect()), time.end() / MILLI)
        .await
}

pub(super) async fn volume_range(mut call: Call) -> Result {
    let (time, whole) = (call.range_of_lines()?, call.range(HOUR)?);
    let step = call.step(&whole)?;
    // As in a metric query, each point gets the timestamp at the end of the step that it covers.
    let point = |(start, count): (i64, Count)| {
        (
            (start + step).min(*whole.end()) / MILLI,
            count.bytes.round(),
        )
    };
    let volumes = largest(&mut call, time, step).await?.into_iter();
    let series = volumes.map(|(labels, steps)| SeriesPoints {
        labels,
        floats: steps.into_iter().map(point).collect(),
        histograms: vec![],
    });
    call.answer_series(Value::Matrix(series.collect()), 0).await
}

/// Groups log lines by labels, and returns the groups with the most bytes, largest first.
async fn largest(
    call: &mut Call,
    time: RangeInclusive<i64>,
    step: i64,
) -> Result<Vec<(Labels, BTreeMap<i64, Count>)>> {
    let by_name = |text: &str| matches!(text, "labels" | "series").then_some(text == "labels");
    let (by_name, selector) = (
        call.read("aggregateBy", "series or labels", by_name)? == Some(true),
        call.selector()?,
    );
    let targets = call
        .params
        .all("targetLabels")
        .flat_map(|list| list.split(','))
        .map(str::trim);
    let targets = Vec::from_iter(targets.filter(|name| !name.is_empty()).map(String::from));
    let by = match &targets[..] {
        [] if by_name || selector.matchers.is_empty() => Wanted::All,
        [] => Wanted::of(selector.matchers.iter().map(|matcher| &matcher.name)),
        targets => Wanted::of(targets),
    };
    let mut groups = call
        .count(CountsQuery {
            selector,
            time,
            step,
            by: CountBy::Labels(by),
            needs_bytes: true,
        })
        .await?;
    groups.retain(|labels, _| targets.iter().all(|name| !labels.get(name).is_empty()));
    for (labels, steps) in if by_name {
        std::mem::take(&mut groups)
    } else {
        LineCounts::new()
    } {
        for (name, _) in labels.iter() {
            let all = groups
                .entry(Labels::from_sorted([(name, "")].into_iter()))
                .or_default();
            steps
                .iter()
                .for_each(|(step, count)| *all.entry(*step).or_default() += *count);
        }
    }
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_cached_key(|(_, steps)| -total(steps).bytes as i64);
    groups.truncate(call.limit("limit", 100)?);
    Ok(groups)
}
