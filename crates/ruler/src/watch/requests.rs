//! `FailedRequests`, `HighLatency` and `RequestsStopped`: measures each endpoint in its spans.

use std::collections::{BTreeMap, HashMap};

use async_trait::async_trait;
use bonghwa_alerting::{Alert, Labels, clip, rfc3339};
use bonghwa_gotemplate::duration;
use bonghwa_model::heartbeat;

use super::{Check, Finding, Findings, Watcher};
use crate::error::Result;
use crate::rows::Row;
use crate::service::Service;
use crate::{HOUR, MINUTE};

const FAILED: &str = "FailedRequests";
const LATENCY: &str = "HighLatency";
const STOPPED: &str = "RequestsStopped";

/// Fewer failed or slow requests in a window raise no alert.
const MIN_BAD: usize = 5;
const MIN_REQUESTS: usize = 10;
/// Longer requests may be missed. This covers the common timeout of five minutes.
const LONGEST_REQUEST: i64 = 6 * MINUTE;
/// Durations that differ by less than this factor may share a bucket.
const PRECISION: f64 = 1.02;
/// Traffic is steady if each window had this many requests, for this many windows.
const STEADY_REQUESTS: usize = 60;
const STEADY_WINDOWS: i64 = 5;

#[derive(Default)]
pub(super) struct Requests {
    /// The first and the last check in a row at which a service had steady traffic.
    steady: HashMap<Service, (i64, i64)>,
}

/// The requests of one endpoint in the window.
#[derive(Default)]
struct Endpoint {
    requests: usize,
    failed: usize,
    first_failure: Option<i64>,
    /// The requests that a caller waits for. Consumed messages are not among them.
    buckets: Vec<Bucket>,
}

/// Requests of nearly the same duration.
struct Bucket {
    /// The duration of the shortest one, in seconds.
    seconds: f64,
    requests: usize,
    first: i64,
    last: i64,
}

#[async_trait]
impl Watcher for Requests {
    async fn check(&mut self, check: &Check<'_>) -> Result<Findings> {
        let mut findings = Findings::default();
        let endpoints = measure(check, &mut findings).await?;

        let mut traffic: HashMap<&Service, usize> = HashMap::new();
        for ((service, name), endpoint) in &endpoints {
            *traffic.entry(service).or_default() += endpoint.served();
            findings
                .alerts
                .extend(failed(service, name, endpoint, check));
            findings.alerts.extend(slow(service, name, endpoint, check));
        }
        for alert in check.active_of(FAILED).chain(check.active_of(LATENCY)) {
            let key = (
                Service::of_labels(&alert.labels),
                alert.label("span_name").to_owned(),
            );
            ending(alert, endpoints.get(&key), check, &mut findings);
        }

        // Missing spans look like requests that have stopped.
        if !findings.is_partial {
            self.stopped(&traffic, check, &mut findings).await?;
        }
        Ok(findings)
    }
}

/// Returns the endpoints that had requests in the window. Notes in `findings` whether some spans
/// are out of reach.
async fn measure(
    check: &Check<'_>,
    findings: &mut Findings,
) -> Result<BTreeMap<(Service, String), Endpoint>> {
    let window = check.pack.request_window();
    // A request counts when it ends. The bound on its start lets the scan skip older data.
    let query = format!(
        "SELECT {}, name, kind = 'server' AS is_served, \
           CAST(ln(greatest(duration_ns / 1e6, 1.0)) / ln({PRECISION}) AS BIGINT) AS bucket, \
           count(*) AS requests, count(*) FILTER (WHERE status_code = 'error') AS failed, \
           min(start_time) FILTER (WHERE status_code = 'error') AS first_failure, \
           min(duration_ns) AS shortest, min(start_time) AS earliest, max(start_time) AS latest \
         FROM spans WHERE kind IN ('server', 'consumer') AND start_time > '{}' AND end_time > '{}' \
         GROUP BY 1, 2, 3, 4, 5, 6, 7",
        Service::sql_columns(),
        rfc3339(check.now - window - LONGEST_REQUEST),
        rfc3339(check.now - window),
    );

    let mut endpoints: BTreeMap<_, Endpoint> = BTreeMap::new();
    let mut read = |row: Row<'_>| {
        let key = (Service::of_row(row)?, clip(row.text("name")?, 500));
        let endpoint = endpoints.entry(key).or_default();
        let requests = row.count("requests")?;
        endpoint.requests += requests;
        endpoint.failed += row.count("failed")?;
        let failures = [endpoint.first_failure, row.optional_time("first_failure")?];
        endpoint.first_failure = failures.into_iter().flatten().min();

        if row.flag("is_served")? {
            endpoint.buckets.push(Bucket {
                seconds: row.int("shortest")? as f64 / 1e9,
                requests,
                first: row.time("earliest")?,
                last: row.time("latest")?,
            });
        }
        Ok(())
    };
    findings.is_partial = check.reader.each_row(&query, None, &mut read).await?;

    for endpoint in endpoints.values_mut() {
        endpoint
            .buckets
            .sort_by(|a, b| a.seconds.total_cmp(&b.seconds));
    }
    Ok(endpoints)
}

impl Endpoint {
    fn served(&self) -> usize {
        self.buckets.iter().map(|bucket| bucket.requests).sum()
    }

    /// Returns the duration of a real request, at most 2 % below the true 95th percentile.
    fn p95(&self) -> Option<f64> {
        let rank = (self.served() * 95).div_ceil(100);
        let mut passed = 0;
        let bucket = self.buckets.iter().find(|bucket| {
            passed += bucket.requests;
            passed >= rank
        });
        bucket.map(|bucket| bucket.seconds)
    }

    /// Returns when the slow requests began, if there are enough over a long enough time. A process
    /// that has just started is slow only for a moment.
    fn slow_since(&self, limit: f64, window: i64) -> Option<i64> {
        let slow = self.buckets.iter().filter(|bucket| bucket.seconds > limit);
        let first = slow.clone().map(|bucket| bucket.first).min()?;
        let last = slow.clone().map(|bucket| bucket.last).max()?;
        let count: usize = slow.map(|bucket| bucket.requests).sum();

        let is_enough = count >= MIN_BAD && self.served() >= MIN_REQUESTS;
        (is_enough && last - first >= window / 4 && self.p95()? > limit).then_some(first)
    }
}

/// Returns the labels of an endpoint's alert, and when its problem began.
fn subject(
    rule: &str,
    service: &Service,
    name: &str,
    first: i64,
    check: &Check<'_>,
) -> (Labels, i64) {
    let mut labels = service.labels();
    labels.insert("span_name".into(), name.into());

    let is_same = |alert: &&Alert| {
        alert.label("span_name") == name && Service::of_labels(&alert.labels) == *service
    };
    let began = check
        .active_of(rule)
        .find(is_same)
        .map_or(first, Alert::began_at);
    (labels, began)
}

fn failed(
    service: &Service,
    name: &str,
    endpoint: &Endpoint,
    check: &Check<'_>,
) -> Option<Finding> {
    let Endpoint {
        failed, requests, ..
    } = *endpoint;
    let share = failed as f64 / requests as f64;
    if failed < MIN_BAD || share < check.pack.limits(service, name).failed_requests {
        return None;
    }

    let (labels, began) = subject(FAILED, service, name, endpoint.first_failure?, check);
    let window = check.locale.duration(check.pack.request_window());
    let percent = (share * 100.0).round();
    let summary = check.locale.pick(
        format!("{failed} of {requests} requests failed in the last {window} ({percent} %)"),
        format!("최근 {window}간 요청 {requests}건 중 {failed}건 실패 ({percent}%)"),
    );
    Some(Finding::new(FAILED, labels, share, began, summary))
}

fn slow(service: &Service, name: &str, endpoint: &Endpoint, check: &Check<'_>) -> Option<Finding> {
    let limit = check.pack.limits(service, name).latency;
    let first = endpoint.slow_since(limit, check.pack.request_window())?;
    let p95 = endpoint.p95()?;

    let (labels, began) = subject(LATENCY, service, name, first, check);
    let word = check.locale.pick("limit", "기준");
    let summary = format!("p95 {} ({word} {})", duration(p95), duration(limit));
    Some(Finding::new(LATENCY, labels, p95, began, summary))
}

/// Says how an endpoint's alert ends, in case it does.
fn ending(alert: &Alert, endpoint: Option<&Endpoint>, check: &Check<'_>, findings: &mut Findings) {
    let locale = check.locale;
    let Some(endpoint) = endpoint else {
        let summary = locale.pick(
            "The endpoint gets no requests now",
            "지금은 요청이 없습니다",
        );
        return findings.close(alert, summary.into());
    };
    let Endpoint {
        failed, requests, ..
    } = endpoint;
    let summary = match endpoint
        .p95()
        .filter(|_| alert.label("alertname") == LATENCY)
    {
        Some(p95) => format!("{} p95 {}", locale.pick("Now", "현재"), duration(p95)),
        None => locale.pick(
            format!("Now {failed} of {requests} requests fail"),
            format!("현재 요청 {requests}건 중 {failed}건 실패"),
        ),
    };
    findings.end(alert, summary);
}

impl Requests {
    /// Finds the services whose steady traffic has stopped while they still send metrics.
    async fn stopped(
        &mut self,
        traffic: &HashMap<&Service, usize>,
        check: &Check<'_>,
        findings: &mut Findings,
    ) -> Result<()> {
        let Check { locale, now, .. } = *check;
        let window = check.pack.request_window();
        let has_requests = |service: &Service| traffic.get(service).is_some_and(|count| *count > 0);

        // A sudden stop empties the window within its length. Traffic that fades takes longer.
        self.steady.retain(|_, (_, last)| now - *last <= 2 * window);
        for (service, _) in traffic
            .iter()
            .filter(|(_, count)| **count >= STEADY_REQUESTS)
        {
            self.steady
                .entry((*service).clone())
                .or_insert((now, now))
                .1 = now;
        }

        let mut alarmed = Vec::new();
        for alert in check.active_of(STOPPED) {
            let service = Service::of_labels(&alert.labels);
            if has_requests(&service) {
                findings.end(
                    alert,
                    locale
                        .pick("Requests arrive again", "요청이 다시 들어옵니다")
                        .into(),
                );
            } else if now - alert.active_at >= HOUR {
                let summary = locale.pick(
                    "The requests never came back",
                    "요청이 다시 들어오지 않았습니다",
                );
                findings.close(alert, summary.into());
            } else {
                findings.alerts.push(Finding::keep(alert));
            }
            alarmed.push(service);
        }

        for (service, (first, last)) in &self.steady {
            let is_stopped = last - first >= STEADY_WINDOWS * window
                && !has_requests(service)
                && now - check.awake_since >= window;
            if is_stopped && !alarmed.contains(service) && lives(service, check).await? {
                let silence = locale.duration(window);
                let summary = locale.pick(
                    format!("No requests for {silence}, but the process still sends metrics"),
                    format!("프로세스는 메트릭을 보내지만 {silence}간 요청이 없습니다"),
                );
                let finding = Finding::new(STOPPED, service.labels(), 0, now - window, summary);
                findings.alerts.push(finding);
            }
        }
        Ok(())
    }
}

/// Returns whether a service sent metrics well after its last request.
async fn lives(service: &Service, check: &Check<'_>) -> Result<bool> {
    let since = check.now - check.pack.request_window() * 2 / 3;
    let query = format!(
        "SELECT time FROM metrics WHERE name = '{}' AND scope_name = '{}' AND {} LIMIT 1",
        heartbeat::METRIC,
        heartbeat::SCOPE,
        service.rows().during("time", (since, check.now + HOUR)),
    );
    Ok(!check.reader.select(&query, |_| Ok(())).await?.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_slowness_of_the_true_p95_counts() {
        // Each bucket has seconds, requests, and the time between its first and last request.
        for (buckets, p95, is_slow) in [
            ([(0.6, 97, 100), (1.1, 3, 100)], 0.6, false),
            ([(0.6, 970, 100), (1.1, 30, 100)], 0.6, false),
            ([(0.1, 10, 100), (3.0, 2, 100)], 3.0, false),
            ([(0.1, 20, 100), (3.0, 8, 5)], 3.0, false),
            ([(0.6, 94, 100), (1.1, 6, 100)], 1.1, true),
        ] {
            let bucket = |(seconds, requests, last)| Bucket {
                seconds,
                requests,
                first: 0,
                last,
            };
            let endpoint = Endpoint {
                buckets: buckets.map(bucket).into(),
                ..Endpoint::default()
            };
            assert_eq!(endpoint.p95(), Some(p95));
            assert_eq!(
                endpoint.slow_since(1.0, 120).is_some(),
                is_slow,
                "{buckets:?}"
            );
        }
    }
}
