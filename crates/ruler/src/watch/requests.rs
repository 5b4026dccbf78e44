//! `FailedRequests`, `HighLatency` and `RequestsStopped`: judges the `traffic` of each endpoint.

use std::collections::HashMap;

use async_trait::async_trait;
use bonghwa_alerting::{Alert, Labels};
use bonghwa_gotemplate::duration;
use bonghwa_model::heartbeat;

use super::traffic::{Endpoint, MIN_BAD, Traffic};
use super::{Check, Finding, Findings, Watcher, exported};
use crate::error::Result;

use crate::service::Service;
use crate::{HOUR, TimeRange};

const FAILED: &str = "FailedRequests";
const LATENCY: &str = "HighLatency";
const STOPPED: &str = "RequestsStopped";

/// Traffic is steady if each window had this many requests, for this many windows.
const STEADY_REQUESTS: usize = 60;
const STEADY_WINDOWS: i64 = 5;

#[derive(Default)]
pub(super) struct Requests {
    traffic: Traffic,
    /// The first and the last check in a row at which a service had steady traffic.
    steady: HashMap<Service, (i64, i64)>,
}

#[async_trait]
impl Watcher for Requests {
    async fn check(&mut self, check: &Check<'_>) -> Result<Findings> {
        let mut findings = Findings {
            is_partial: self.traffic.read(check).await?,
            ..Findings::default()
        };
        let endpoints = self.traffic.endpoints();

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
        service
            .rows()
            .during("time", TimeRange::new(since, check.now + HOUR)),
    );
    let heartbeats = check.reader.select(&query, |_| Ok(())).await?;
    Ok(!heartbeats.is_empty() || exported::has_exported(service, since, check).await?)
}
