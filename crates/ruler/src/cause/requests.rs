//! Samples the requests of the operation that an alert is about. If the service has no spans, log
//! records are sampled instead.

use std::collections::HashMap;
use std::sync::Arc;

use bonghwa_alerting::Labels;
use serde_json::Value;

use super::compare::{MIN_FAILURES, MIN_OTHERS, Period, Request};
use super::{Case, ERROR_LINE, FLAG_KEY, FLAG_RESULTS, Symptom};
use crate::data::{during, literal, millis, number};

/// The approximate maximum number of requests to sample. A measured fraction is then accurate to
/// two percentage points.
const SAMPLE: usize = 2500;

impl Case<'_> {
    /// Samples the requests during the problem, and those of the hour before it.
    pub(super) async fn requests(&self) -> Result<(Period, Period), String> {
        let slow = match self.symptom {
            Symptom::Errors => None,
            Symptom::Latency => Some(self.usual_p95().await?),
        };
        let all = self.spans(self.problem(), slow);
        let query = format!(
            "SELECT name FROM ({all}) WHERE failed GROUP BY name ORDER BY count(*) DESC, name LIMIT 1"
        );
        let operation = self.reader.select(query).await?.pop();
        let rows = |period| match &operation {
            Some([name]) => format!(
                "SELECT * FROM ({}) WHERE name = {}",
                self.spans(period, slow),
                literal(name)
            ),
            None => self.logs(period),
        };
        let during = self
            .sample(
                &rows(self.problem()),
                self.problem(),
                (MIN_FAILURES, MIN_OTHERS),
            )
            .await?;
        if during.failing.is_empty() || operation.is_none() && slow.is_some() {
            return Ok(Default::default());
        }
        Ok((
            during,
            self.sample(&rows(self.hour_before()), self.hour_before(), (0, 0))
                .await?,
        ))
    }

    /// Returns the p95 latency of the hour before the problem, in nanoseconds. If that hour has no
    /// data, no request counts as slow.
    async fn usual_p95(&self) -> Result<i64, String> {
        let spans = during(self.service, "start_time", self.hour_before());
        let query = format!(
            "SELECT CAST(approx_percentile_cont(duration_ns, 0.95) AS BIGINT) FROM spans WHERE {spans} AND {}",
            self.entry
        );
        Ok(self
            .reader
            .select(query)
            .await?
            .pop()
            .and_then(|[p95]| p95.parse().ok())
            .unwrap_or(i64::MAX))
    }

    /// Builds the SQL for the entry spans of a period. With `slow`, slow spans count as failed.
    /// Otherwise a span fails if it or its trace has an error in this service.
    fn spans(&self, period: (i64, i64), slow: Option<i64>) -> String {
        let (spans, logs) = (
            during(self.service, "start_time", period),
            during(self.service, "time", period),
        );
        let (failed, join) = match slow {
            Some(nanos) => (format!("duration_ns > {nanos}"), String::new()),
            None => (
                "status_code = 'error' OR logged IS NOT NULL".into(),
                format!(
                    "LEFT JOIN (SELECT DISTINCT trace_id AS logged FROM logs WHERE {logs} AND {ERROR_LINE}) AS errors ON logged = trace_id"
                ),
            ),
        };
        format!(
            "SELECT name, trace_id, start_time AS seen, attributes, resource, trace_state, events, \
             ({failed}) AS failed FROM spans {join} WHERE {spans} AND {}",
            self.entry
        )
    }

    fn logs(&self, period: (i64, i64)) -> String {
        let logs = during(self.service, "time", period);
        format!(
            "SELECT trace_id, time AS seen, attributes, resource, '' AS trace_state, '' AS events, \
             ({ERROR_LINE}) AS failed FROM logs WHERE {logs}"
        )
    }

    /// Samples the failing rows and the other rows. `least` gives the minimum count of each kind.
    /// With fewer rows, nothing is sampled.
    async fn sample(
        &self,
        rows: &str,
        (_, end): (i64, i64),
        least: (usize, usize),
    ) -> Result<Period, String> {
        let query = format!(
            "SELECT count(*) FILTER (WHERE failed) AS bad, count(*) FILTER (WHERE NOT failed) AS good, {} FROM ({rows})",
            millis("min(seen)")
        );
        let Some([failing, others, first]) = self.reader.select(query).await?.pop() else {
            return Ok(Period::default());
        };
        let mut period = Period {
            millis: (end - number::<i64>(&first)) as f64,
            ..Period::default()
        };
        if number::<usize>(&failing) < least.0 || number::<usize>(&others) < least.1 {
            return Ok(period);
        }
        let mut parsed: HashMap<String, Arc<Labels>> = HashMap::new();
        for (condition, count, sample) in [
            ("failed", failing, &mut period.failing),
            ("NOT failed", others, &mut period.others),
        ] {
            // Remove stack traces. They are never reported as a cause, and would use too much
            // memory.
            let [attributes, events] = ["attributes", "events"].map(|json| {
                format!(r#"regexp_replace({json}, '"exception\.stacktrace":"([^"\\]|\\.)*"', '"exception":""')"#)
            });
            let share = SAMPLE as f64 / number::<f64>(&count).max(SAMPLE as f64);
            let query = format!(
                "SELECT trace_id, {attributes}, resource, trace_state, \
                 CASE WHEN contains(events, '{FLAG_KEY}') THEN {events} END FROM ({rows}) WHERE {condition} AND random() < {share:e}"
            );
            let mut rows = self.reader.select::<5>(query).await?;
            // Keep one row per trace, so that retries count as one request.
            rows.sort();
            rows.dedup_by(|[a, ..], [b, ..]| a == b && !a.is_empty());
            let mut parse = |json| {
                parsed
                    .entry(json)
                    .or_insert_with_key(|json| Arc::new(values(json)))
                    .clone()
            };
            for [_, own, resource, trace_state, events] in rows {
                let mut own = parse(own);
                flags(&events)
                    .for_each(|(flag, result)| _ = Arc::make_mut(&mut own).insert(flag, result));
                let weight = stands_for(&trace_state, &own) / share;
                sample.push(Request {
                    attributes: [own, parse(resource)],
                    weight,
                });
            }
        }
        Ok(period)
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
            let mut told = values(&event["attributes"].to_string());
            Some((
                format!("flag.{}", told.get(FLAG_KEY)?),
                FLAG_RESULTS.iter().find_map(|key| told.remove(*key))?,
            ))
        })
}

/// Returns the scalar attributes of a JSON object, as texts.
fn values(json: &str) -> Labels {
    let text = |(key, value)| match value {
        Value::String(text) => Some((key, text)),
        Value::Bool(_) | Value::Number(_) => Some((key, value.to_string())),
        _ => None,
    };
    serde_json::from_str::<serde_json::Map<String, Value>>(json)
        .unwrap_or_default()
        .into_iter()
        .filter_map(text)
        .collect()
}
