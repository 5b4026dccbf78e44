//! `ServiceDown`, `InstanceLost` and `CrashLoop`: follows the heartbeats of instances that push
//! metrics. `exported` follows those behind a Collector's `prometheus` exporter.

use std::collections::{BTreeMap, HashMap};

use async_trait::async_trait;
use bonghwa_alerting::{Alert, Labels, annotation, clip, rfc3339};
use bonghwa_model::heartbeat;

use xxhash_rust::xxh3::xxh3_64;

use super::exported::Exported;
use super::instance::{self, Instance, RESTART_WINDOW};
use super::serving::{SETTLE, Serving, served_since};
use super::{Check, Finding, Findings, Watcher};
use crate::MINUTE;
use crate::data::scalars;
use crate::error::Result;
use crate::rows::Row;
use crate::service::Service;

pub(super) const DOWN: &str = "ServiceDown";
const LOST: &str = "InstanceLost";
pub(super) const CRASH_LOOP: &str = "CrashLoop";

pub(super) const MIN_RESTARTS: usize = 3;
/// A service that served requests is back with its next one, or this long after its start.
const START_WAIT: i64 = 5 * MINUTE;

#[derive(Default)]
pub(super) struct Services {
    /// Each instance with its service, by a hash of its resource.
    instances: HashMap<u64, (Service, Instance)>,
    read_at: Option<i64>,
    serving: Serving,
    exported: Exported,
}

#[async_trait]
impl Watcher for Services {
    async fn check(&mut self, check: &Check<'_>) -> Result<Findings> {
        let mut findings = Findings::default();
        if self.read_heartbeats(check).await? || self.exported.check(check, &mut findings).await? {
            return Ok(Findings::partial());
        }

        let mut services: BTreeMap<&Service, Vec<&Instance>> = BTreeMap::new();
        for (service, instance) in self.instances.values() {
            services.entry(service).or_default().push(instance);
        }
        self.serving
            .retain(|service| services.contains_key(service));

        for (service, all) in &services {
            let mut watched = Watched {
                check,
                service,
                all,
                services: &services,
                serving: &mut self.serving,
            };
            findings.alerts.extend(watched.down().await);
            findings.alerts.extend(watched.crash_loop().await);
            findings.alerts.extend(watched.lost());
        }

        let pushed = check
            .active
            .iter()
            .filter(|alert| alert.label("exported_job").is_empty());
        for alert in pushed {
            let known = services
                .iter()
                .filter(|(service, _)| is_about(alert, service));
            let known = Vec::from_iter(known.flat_map(|(_, all)| all).copied());
            ending(alert, &known, check, &mut findings);
        }
        Ok(findings)
    }
}

impl Services {
    /// Reads the new heartbeats. Returns whether some could not be reached.
    async fn read_heartbeats(&mut self, check: &Check<'_>) -> Result<bool> {
        if !check.pack.push_up.enabled {
            self.instances.clear();
            return Ok(false);
        }
        let oldest = check.now - check.pack.push_up.forget_after.as_millis() as i64;
        let since = self.read_at.map_or(oldest, |at| oldest.max(at - SETTLE));
        let query = format!(
            "SELECT service_name, resource, time FROM metrics \
             WHERE name = '{}' AND scope_name = '{}' AND time > '{}'",
            heartbeat::METRIC,
            heartbeat::SCOPE,
            rfc3339(since),
        );

        let mut read = |row: Row<'_>| {
            let name = row.text("service_name")?;
            let resource = row.text("resource")?;
            let time = row.time("time")?;
            let known = self.instances.entry(xxh3_64(resource.as_bytes()));
            let (_, instance) = known.or_insert_with(|| identify(name, &scalars(resource), time));
            instance.beat(time);
            Ok(())
        };
        let is_partial = check.reader.each_row(&query, None, &mut read).await?;
        if !is_partial {
            self.read_at = Some(check.now);
            self.instances
                .retain(|_, (_, instance)| instance.last() > oldest);
        }
        Ok(is_partial)
    }
}

fn identify(service: &str, resource: &Labels, first: i64) -> (Service, Instance) {
    let value = |key: &str| resource.get(key).map(|value| clip(value, 200));
    let names = [
        "service.instance.id",
        "k8s.pod.name",
        "host.name",
        "process.pid",
    ];
    let name = names.into_iter().find_map(value).unwrap_or_default();
    let version = value("service.version").unwrap_or_default();
    (
        Service::of_resource(service, resource),
        Instance::new(name, version, first),
    )
}

/// An older ruler's alert names only the job, and stands for all services with that job.
pub(super) fn is_about(alert: &Alert, service: &Service) -> bool {
    let named = Service::of_labels(&alert.labels);
    let is_old = !alert.annotations.contains_key(annotation::BEGAN_AT);
    named == *service || is_old && named.job() == service.job()
}

/// One service that pushes metrics, with all its known instances.
struct Watched<'a> {
    check: &'a Check<'a>,
    service: &'a Service,
    all: &'a [&'a Instance],
    /// All services of the tenant, this one included.
    services: &'a BTreeMap<&'a Service, Vec<&'a Instance>>,
    serving: &'a mut Serving,
}

impl<'a> Watched<'a> {
    fn active(&self, rule: &'a str) -> impl Iterator<Item = &'a Alert> + use<'a> {
        let service = self.service;
        let pushed = self
            .check
            .active_of(rule)
            .filter(|alert| alert.label("exported_job").is_empty());
        pushed.filter(move |alert| is_about(alert, service))
    }

    /// Returns the instances that are silent, counting only the time after `since`.
    fn silent(&self, since: i64) -> Vec<&'a Instance> {
        let Check { now, pack, .. } = self.check;
        let all = self.all.iter().copied();
        all.filter(|instance| instance.is_silent(since, *now, &pack.push_up))
            .collect()
    }

    fn labels(&self) -> Labels {
        let mut labels = self.service.labels();
        labels.insert("job".into(), self.service.job());
        labels
    }

    async fn down(&mut self) -> Option<Finding> {
        let Check { locale, now, .. } = *self.check;
        if let Some(alert) = self.active(DOWN).next() {
            let is_down = self.silent(0).len() == self.all.len() || self.is_starting(alert).await;
            return is_down.then(|| Finding::keep(alert));
        }

        let silent = self.silent(self.check.awake_since);
        let newest = silent.iter().max_by_key(|instance| instance.last());
        let newest = newest.filter(|_| silent.len() == self.all.len())?;
        if self.goes_on_with_more_attributes(newest) {
            return None;
        }
        if newest.ended_like_a_job() && !self.has_served().await {
            return None;
        }

        let silence = locale.duration(now - newest.last());
        let mut summary = locale.pick(
            format!("No metrics for {silence}"),
            format!("{silence}간 메트릭 없음"),
        );
        if newest.stopped_in_order() {
            summary += locale.pick(
                " · it shut down, and no instance took over",
                " · 종료된 뒤 새 인스턴스가 시작되지 않았습니다",
            );
        }
        let mut finding = Finding::new(DOWN, self.labels(), 0, newest.last(), summary);
        finding
            .annotations
            .insert(annotation::INSTANCE.into(), newest.name.clone());
        Some(finding)
    }

    /// Returns whether the service has only begun to name its environment, cluster or namespace.
    fn goes_on_with_more_attributes(&self, ended: &Instance) -> bool {
        self.services.iter().any(|(other, instances)| {
            other.refines(self.service) && instances.iter().all(|new| new.started_after(ended))
        })
    }

    /// Returns whether all living instances are new, and users still get no answer from them.
    async fn is_starting(&mut self, alert: &Alert) -> bool {
        let Check { now, pack, .. } = *self.check;
        let living = self
            .all
            .iter()
            .filter(|instance| !instance.is_silent(0, now, &pack.push_up));
        let started = living.map(|instance| instance.first).min().unwrap_or(0);
        if started < alert.active_at || now - started >= START_WAIT || !self.has_served().await {
            return false;
        }
        served_since(self.service, alert.active_at, self.check)
            .await
            .is_ok_and(|served| !served)
    }

    fn lost(&self) -> Vec<Finding> {
        let Check { locale, now, .. } = *self.check;
        let ended = self.silent(0);
        let newest = self
            .all
            .iter()
            .map(|instance| instance.last())
            .max()
            .unwrap_or(0);

        let mut findings = Vec::new();
        for lost in instance::lost(&ended, self.all) {
            if let Some(alert) = self
                .active(LOST)
                .find(|alert| alert.label("instance") == lost.name)
            {
                findings.push(Finding::keep(alert));
                continue;
            }
            // If the others fell silent at about the same time, the whole service is down.
            let is_outlived =
                newest - lost.last() > (now - lost.last()) / 2 && ended.len() < self.all.len();
            if is_outlived && lost.is_silent(self.check.awake_since, now, &self.check.pack.push_up)
            {
                let mut labels = self.labels();
                labels.extend(
                    (!lost.name.is_empty()).then(|| ("instance".into(), lost.name.clone())),
                );
                let silence = locale.duration(now - lost.last());
                let left = self.all.len() - ended.len();
                let summary = locale.pick(
                    format!("No metrics for {silence}, and no replacement · {left} still running"),
                    format!("{silence}간 메트릭 없음, 대체 인스턴스 없음 · {left}개 실행 중"),
                );
                let mut finding = Finding::new(LOST, labels, left, lost.last(), summary);
                finding
                    .annotations
                    .insert(annotation::INSTANCE.into(), lost.name.clone());
                findings.push(finding);
            }
        }
        findings
    }

    async fn crash_loop(&mut self) -> Option<Finding> {
        let line = instance::restarts(&self.silent(0), self.all, self.check.now);
        if line.len() < MIN_RESTARTS {
            return None;
        }

        // A job that runs again and again stops in order, and serves nobody. A server that recycles
        // its workers stops them in order too, while other instances go on.
        let killed = line
            .iter()
            .filter(|instance| !instance.stopped_in_order())
            .count();
        let is_recycled = self.all.iter().any(|peer| peer.outlived(&line));
        if killed * 2 <= line.len() && (is_recycled || !self.has_served().await) {
            return None;
        }

        crash_loop(&line, self.labels(), self.check)
    }

    async fn has_served(&mut self) -> bool {
        let heard_at = self.all.iter().map(|instance| instance.last()).max();
        self.serving
            .has_served(self.service, heard_at.unwrap_or(0), self.check)
            .await
    }
}

/// Returns the alert for a line of restarts.
pub(super) fn crash_loop(line: &[&Instance], labels: Labels, check: &Check<'_>) -> Option<Finding> {
    let newest = line.last()?;
    let count = line.len();
    let window = check.locale.duration(RESTART_WINDOW);
    let summary = check.locale.pick(
        format!("{count} restarts in the last {window}, without a new version"),
        format!("최근 {window}간 같은 버전으로 {count}회 재시작"),
    );
    let mut finding = Finding::new(CRASH_LOOP, labels, count, newest.last(), summary);
    finding
        .annotations
        .insert(annotation::INSTANCE.into(), newest.name.clone());
    Some(finding)
}

pub(super) fn end_crash_loop(
    alert: &Alert,
    lives: bool,
    check: &Check<'_>,
    findings: &mut Findings,
) {
    let locale = check.locale;
    if lives {
        findings.end(
            alert,
            locale.pick("It keeps running", "안정적으로 실행 중").into(),
        );
    } else {
        let summary = locale.pick("It does not start any more", "더 이상 시작되지 않습니다");
        findings.close(alert, summary.into());
    }
}

/// Says how an alert ends, in case it does. `known` has the instances of its service.
fn ending(alert: &Alert, known: &[&Instance], check: &Check<'_>, findings: &mut Findings) {
    let rule = alert.label("alertname");
    let is_forgotten = match rule {
        LOST => known
            .iter()
            .all(|instance| instance.name != alert.label("instance")),
        _ => known.is_empty(),
    };
    let lives = |instance: &&Instance| !instance.is_silent(0, check.now, &check.pack.push_up);

    match rule {
        _ if is_forgotten => never_came_back(alert, check, findings),
        CRASH_LOOP => end_crash_loop(alert, known.iter().any(lives), check, findings),
        _ => came_back(alert, check, findings),
    }
}

pub(super) fn came_back(alert: &Alert, check: &Check<'_>, findings: &mut Findings) {
    let away = check.locale.duration(check.now - alert.began_at());
    let summary = check
        .locale
        .pick(format!("Back after {away}"), format!("{away} 만에 복구"));
    findings.end(alert, summary);
}

pub(super) fn never_came_back(alert: &Alert, check: &Check<'_>, findings: &mut Findings) {
    let away = check.locale.duration(check.now - alert.began_at());
    let summary = check.locale.pick(
        format!("It never came back. After {away}, Bonghwa stops watching it"),
        format!("{away} 동안 복구되지 않아 감시를 중단합니다"),
    );
    findings.close(alert, summary);
}
