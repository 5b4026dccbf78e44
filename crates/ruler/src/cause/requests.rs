//! Samples the requests of the operation that an alert is about. If the service has no spans, log
//! records are sampled instead.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use bonghwa_alerting::Labels;
use serde_json::Value;

use super::compare::{MIN_FAILURES, MIN_OTHERS_IF_QUOTED, Period, Request};
use super::errors::Occurrences;
use super::values::split_url;
use super::{Case, FLAG_KEY, FLAG_RESULTS, Symptom};
use crate::TimeRange;
use crate::data::{literal, scalars};
use crate::error::Result;
use crate::errors::error_line;
use crate::rows::Row;

/// The approximate maximum number of requests to sample. A measured fraction is then accurate to
/// two percentage points.
const SAMPLE: usize = 2500;
/// A request may begin this many milliseconds before its error.
const LONGEST_REQUEST: i64 = 60_000;

/// A sampled span or log record.
struct Sampled {
    request: Request,
    name: String,
    trace_id: String,
    span_id: String,
    has_failed: bool,
    nanos: i64,
}

/// The rows that a sample is drawn from.
enum Population {
    /// The entry spans that meet a SQL condition.
    Spans(String),
    /// The log records that are no errors.
    Logs,
}

impl Case<'_> {
    /// Samples the requests during the problem, and those of the hour before it.
    pub(super) async fn requests(&self) -> Result<(Period, Period)> {
        let failed = match self.symptom {
            Symptom::Errors => return self.requests_of_error().await,
            Symptom::Failures => "status_code = 'error'".to_owned(),
            Symptom::Latency => match self.usual_p95().await? {
                Some(nanos) => format!("duration_ns > {nanos}"),
                None => return Ok(Default::default()),
            },
        };

        let query = format!(
            "SELECT name FROM spans WHERE {} AND {failed} GROUP BY name ORDER BY count(*) DESC, name LIMIT 1",
            self.entry_spans(self.problem())
        );
        let names = self
            .reader
            .select(&query, |row| Ok(literal(row.text("name")?)));
        let Some(name) = names.await?.pop() else {
            return Ok(Default::default());
        };
        let failing = Population::Spans(format!("name = {name} AND {failed}"));
        let others = Population::Spans(format!("name = {name} AND NOT ({failed})"));

        let nothing = HashSet::new();
        let mut periods = [Period::default(), Period::default()];
        for (period, time) in periods.iter_mut().zip([self.problem(), self.hour_before()]) {
            let (failing, failing_time) = self.sample(&failing, time, &nothing).await?;
            let (others, others_time) = self.sample(&others, time, &nothing).await?;
            *period = Period {
                failing,
                others,
                millis: failing_time.max(others_time),
            };
        }
        Ok(periods.into())
    }

    /// Samples the operation that has the error most often.
    async fn requests_of_error(&self) -> Result<(Period, Period)> {
        let errors = &self.errors.during;
        if errors.times.len() < MIN_FAILURES {
            return Ok(Default::default());
        }
        let failed = self.failed_requests(errors, self.problem()).await?;
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for span in &failed {
            *counts.entry(&span.name).or_default() += 1;
        }
        let busiest = counts.into_iter().max_by_key(|(_, count)| *count);
        let operation = busiest.map(|(name, _)| name.to_owned());

        let during = self
            .period_of(errors, failed, operation.as_deref(), self.problem())
            .await?;
        if during.others.len() < MIN_OTHERS_IF_QUOTED {
            return Ok(Default::default());
        }
        let earlier = self.occurrences(self.hour_before()).await?;
        let failed = self.failed_requests(&earlier, self.hour_before()).await?;
        let before = self.period_of(&earlier, failed, operation.as_deref(), self.hour_before());
        Ok((during, before.await?))
    }

    /// Puts the failures of an operation beside its other requests. Without an operation, it
    /// compares log records.
    async fn period_of(
        &self,
        errors: &Occurrences,
        failed: Vec<Sampled>,
        operation: Option<&str>,
        time: TimeRange,
    ) -> Result<Period> {
        let (mut failing, population): (Vec<Request>, _) = match operation {
            Some(name) => {
                let own = failed.into_iter().filter(|span| span.name == name);
                let others = Population::Spans(format!("name = {}", literal(name)));
                (own.map(|span| span.request).collect(), others)
            }
            None => {
                let records = errors.kept.iter().map(|error| Request {
                    attributes: [Arc::new(error.attributes.clone()), error.resource.clone()],
                    weight: 1.0,
                });
                (records.collect(), Population::Logs)
            }
        };
        for request in &mut failing {
            request.weight *= errors.times.len() as f64 / errors.kept.len() as f64;
        }

        let (others, millis) = self.sample(&population, time, &errors.traces).await?;
        Ok(Period {
            failing,
            others,
            millis,
        })
    }

    /// Returns the request in which each error happened. A trace may enter the service more than
    /// once, and its other requests have not failed.
    async fn failed_requests(&self, errors: &Occurrences, time: TimeRange) -> Result<Vec<Sampled>> {
        let traced = errors
            .kept
            .iter()
            .filter(|error| !error.trace_id.is_empty());
        let span_of =
            HashMap::<_, _>::from_iter(traced.map(|error| (&error.trace_id, &error.span_id)));
        if span_of.is_empty() {
            return Ok(Vec::new());
        }
        let traces = Vec::from_iter(span_of.keys().map(|id| literal(id))).join(", ");
        let spans = self.entry_spans(time.starting_earlier(LONGEST_REQUEST));
        let mut spans = self
            .read(&format!("{spans} AND trace_id IN ({traces})"), true, 1.0)
            .await?;

        spans.sort_by_cached_key(|span| {
            let is_named = span_of.get(&span.trace_id) == Some(&&span.span_id);
            (
                span.trace_id.clone(),
                !is_named,
                !span.has_failed,
                -span.nanos,
            )
        });
        spans.dedup_by(|later, first| later.trace_id == first.trace_id);
        Ok(spans)
    }

    /// Returns the p95 latency of the hour before the problem in nanoseconds, if it had requests.
    async fn usual_p95(&self) -> Result<Option<i64>> {
        let query = format!(
            "SELECT CAST(approx_percentile_cont(duration_ns, 0.95) AS BIGINT) AS p95 FROM spans WHERE {}",
            self.entry_spans(self.hour_before())
        );
        let mut rows = self
            .reader
            .select(&query, |row| row.optional_int("p95"))
            .await?;
        Ok(rows.pop().flatten())
    }

    /// Samples a population without the given traces. Also returns the milliseconds that its rows
    /// cover.
    async fn sample(
        &self,
        population: &Population,
        period: TimeRange,
        without: &HashSet<String>,
    ) -> Result<(Vec<Request>, f64)> {
        let (table, time, rows) = match population {
            Population::Spans(only) => (
                "spans",
                "start_time",
                format!("{} AND {only}", self.entry_spans(period)),
            ),
            Population::Logs => (
                "logs",
                "time",
                format!(
                    "{} AND NOT {}",
                    self.service.during("time", period),
                    error_line()
                ),
            ),
        };
        let query =
            format!("SELECT count(*) AS total, min({time}) AS oldest FROM {table} WHERE {rows}");
        let count = |row: Row<'_>| Ok((row.count("total")?, row.optional_time("oldest")?));
        let Some((total, Some(oldest))) = self.reader.select(&query, count).await?.pop() else {
            return Ok(Default::default());
        };

        let share = SAMPLE as f64 / total.max(SAMPLE) as f64;
        let rows = format!("{rows} AND random() < {share:e}");
        let mut sampled = self.read(&rows, table == "spans", share).await?;
        // Keep one row per trace, so that retries count as one request.
        let mut seen = HashSet::new();
        sampled.retain(|row| {
            row.trace_id.is_empty()
                || !without.contains(&row.trace_id) && seen.insert(row.trace_id.clone())
        });
        let requests = sampled.into_iter().map(|row| row.request);
        Ok((requests.collect(), (period.to - oldest) as f64))
    }

    /// Reads the spans or log records that meet a condition. They are this share of all rows.
    async fn read(&self, condition: &str, of_spans: bool, share: f64) -> Result<Vec<Sampled>> {
        let own = match of_spans {
            true => format!(
                "name, trace_state, status_code = 'error' AS has_failed, duration_ns, \
                 CASE WHEN contains(events, '{FLAG_KEY}') THEN events END AS flags FROM spans"
            ),
            false => "'' AS name, '' AS trace_state, false AS has_failed, 0 AS duration_ns, '' AS flags FROM logs".into(),
        };
        let query = format!(
            "SELECT trace_id, span_id, attributes, resource, {own} WHERE {condition} LIMIT {}",
            2 * SAMPLE
        );

        let mut resources: HashMap<String, Arc<Labels>> = HashMap::new();
        let read = |row: Row<'_>| {
            let mut own = scalars(row.text("attributes")?);
            own.retain(|key, _| !key.starts_with("exception"));
            split_url(&mut own);
            own.extend(flags(row.text("flags")?));
            let resource = resources.entry(row.text("resource")?.to_owned());
            let resource = resource.or_insert_with_key(|json| Arc::new(scalars(json)));

            let weight = stands_for(row.text("trace_state")?, &own) / share;
            Ok(Sampled {
                request: Request {
                    attributes: [Arc::new(own), resource.clone()],
                    weight,
                },
                name: row.text("name")?.to_owned(),
                trace_id: row.text("trace_id")?.to_owned(),
                span_id: row.text("span_id")?.to_owned(),
                has_failed: row.flag("has_failed")?,
                nanos: row.int("duration_ns")?,
            })
        };
        self.reader.select(&query, read).await
    }
}

/// Returns how many requests a sampled span represents, from OpenTelemetry's rejection threshold or
/// else from `SampleRate`.
fn stands_for(trace_state: &str, attributes: &Labels) -> f64 {
    let entries = trace_state
        .split(',')
        .filter_map(|entry| entry.trim().strip_prefix("ot="));
    let threshold = entries
        .flat_map(|entry| entry.split(';'))
        .find_map(|pair| pair.strip_prefix("th:"));
    let rejected = threshold.and_then(|hex| {
        Some(u64::from_str_radix(hex, 16).ok()? as f64 / 16f64.powi(hex.len() as i32))
    });
    let rate = rejected
        .map(|share| 1.0 / (1.0 - share))
        .or_else(|| attributes.get("SampleRate")?.parse().ok());
    rate.filter(|rate| (1.0..1e9).contains(rate)).unwrap_or(1.0)
}

/// Returns the results of the feature flags among a span's events.
fn flags(events: &str) -> impl Iterator<Item = (String, String)> {
    serde_json::from_str::<Vec<Value>>(events)
        .unwrap_or_default()
        .into_iter()
        .filter_map(|event| {
            let mut told = scalars(&event["attributes"].to_string());
            Some((
                format!("flag.{}", told.get(FLAG_KEY)?),
                FLAG_RESULTS.iter().find_map(|key| told.remove(*key))?,
            ))
        })
}
