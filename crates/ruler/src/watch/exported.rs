//! Follows the services behind a Collector's `prometheus` exporter. The exporter repeats the last
//! values of an instance until they expire. So an end shows late, and a kill looks like a shutdown.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bonghwa_alerting::{Labels, clip};
use bonghwa_promql::Query;
use bonghwa_promql::syntax::quote;
use bonghwa_timeseries::{Params, SeriesPoints, Value};

use super::instance::{self, Instance, LONGEST_JOB};
use super::services::{
    CRASH_LOOP, DOWN, MIN_RESTARTS, came_back, crash_loop, end_crash_loop, is_about,
    never_came_back,
};
use super::serving::{SETTLE, Serving};
use super::{Check, Finding, Findings};
use crate::data::Source;
use crate::error::{Result, RulerError};
use crate::service::Service;
use crate::{HOUR, MINUTE};

/// The exporter's default `metric_expiration`.
const EXPIRATION: i64 = 5 * MINUTE;
/// The number of a service's instances that are searched for a sign of life.
const MAX_ASKED: usize = 3;

/// The names of instances, by their service.
type Names = BTreeMap<Service, BTreeSet<String>>;

#[derive(Default)]
pub(super) struct Exported {
    /// The instances of the last hour, by service and name. Each scrape counts as a heartbeat.
    history: BTreeMap<Service, BTreeMap<String, Instance>>,
    read_at: i64,
    serving: Serving,
    /// The number of instances that were exported at the last check.
    last_count: usize,
    /// Until this time, missing instances may only mean that the Collector has restarted.
    doubted_until: i64,
}

impl Exported {
    /// Adds the alerts to `findings`. Returns whether some data could not be reached.
    pub async fn check(&mut self, check: &Check<'_>, findings: &mut Findings) -> Result<bool> {
        let active = check.active.iter();
        let active = Vec::from_iter(active.filter(|alert| !alert.label("exported_job").is_empty()));
        let of_working =
            |info: &str| format!("last_over_time({info}[1h]) and on (job, instance) up == 1");
        let Some(known) = names(check, of_working).await? else {
            return Ok(true);
        };
        if known.is_empty() && active.is_empty() && self.history.is_empty() {
            return Ok(false);
        }
        let Some(present) = names(check, str::to_owned).await? else {
            return Ok(true);
        };
        if self.read_history(&known, check).await? {
            return Ok(true);
        }
        let is_doubted = self.doubts(&known, &present, check);

        for service in known.keys().filter(|_| !is_doubted) {
            let is_alarmed = check
                .active_of(DOWN)
                .any(|alert| active.contains(&alert) && is_about(alert, service));
            if !is_alarmed && !present.contains_key(service) {
                findings.alerts.extend(self.down(service, check).await);
            }
            findings
                .alerts
                .extend(self.restarts(service, &present, check).await);
        }

        for alert in active {
            let is_in = |names: &Names| names.keys().any(|service| is_about(alert, service));
            if alert.label("alertname") == CRASH_LOOP {
                findings
                    .alerts
                    .extend(is_doubted.then(|| Finding::keep(alert)));
                end_crash_loop(alert, is_in(&present), check, findings);
            } else if is_in(&present) {
                came_back(alert, check, findings);
            } else if is_in(&known) || check.now - alert.active_at < HOUR {
                // While the Collector itself is down, nothing is known about the service.
                findings.alerts.push(Finding::keep(alert));
            } else {
                never_came_back(alert, check, findings);
            }
        }
        Ok(false)
    }

    /// A Collector that restarts loses all series, and each returns with its next export. So the
    /// alerts wait if it was down, or if half of the instances vanish at once.
    fn doubts(&mut self, known: &Names, present: &Names, check: &Check<'_>) -> bool {
        let count = present.values().map(BTreeSet::len).sum();
        let before = std::mem::replace(&mut self.last_count, count);
        if known.is_empty() || before > 0 && 2 * count <= before {
            let silence = check.pack.push_up.min_silence.as_millis() as i64;
            self.doubted_until = check.now + silence * 3 / 2;
        }
        check.now < self.doubted_until
    }

    /// Reads the new scrapes. Returns whether some could not be reached.
    async fn read_history(&mut self, known: &Names, check: &Check<'_>) -> Result<bool> {
        let has = |service, name: &String| {
            self.history
                .get(service)
                .is_some_and(|own| own.contains_key(name))
        };
        let is_complete = known
            .iter()
            .all(|(service, names)| names.iter().all(|name| has(service, name)));
        let since = if is_complete {
            self.read_at - SETTLE
        } else {
            0
        };

        for info in selectors(check) {
            let Some(all) = samples_since(&info, since.max(check.now - HOUR), check).await? else {
                return Ok(true);
            };
            for series in all {
                let (service, name) = identify(&series.labels);
                let version = clip(series.labels.get("service_version"), 200);
                let instance = self.history.entry(service).or_default().entry(name.clone());
                let instance = instance.or_insert_with(|| Instance::new(name, version, check.now));
                series
                    .floats
                    .iter()
                    .for_each(|(time, _)| instance.beat(*time));
            }
        }

        self.read_at = check.now;
        self.history.retain(|_, own| {
            own.retain(|_, instance| instance.last() >= check.now - HOUR);
            !own.is_empty()
        });
        self.serving
            .retain(|service| self.history.contains_key(service));
        Ok(false)
    }

    async fn down(&mut self, service: &Service, check: &Check<'_>) -> Option<Finding> {
        let all = self.history.get(service)?.values();
        let newest = all.max_by_key(|instance| instance.last())?;
        let is_brief = newest.last() - EXPIRATION - newest.first <= LONGEST_JOB;
        if is_brief && !self.serving.has_served(service, newest.last(), check).await {
            return None;
        }
        let summary = check.locale.pick(
            "The Collector has no metrics of it any more",
            "컬렉터에 이 서비스의 메트릭이 더 이상 없습니다",
        );
        Some(Finding::new(
            DOWN,
            labels(service),
            1,
            check.now,
            summary.into(),
        ))
    }

    async fn restarts(
        &mut self,
        service: &Service,
        present: &Names,
        check: &Check<'_>,
    ) -> Option<Finding> {
        let mut living = Vec::new();
        let mut ended = Vec::new();
        for (name, scraped) in self.history.get(service)? {
            if present
                .get(service)
                .is_some_and(|names| names.contains(name))
            {
                living.push(scraped);
                continue;
            }
            let mut instance = Instance::new(name.clone(), scraped.version.clone(), scraped.first);
            instance.beat(scraped.first.max(scraped.last() - EXPIRATION));
            ended.push(instance);
        }
        let ended = Vec::from_iter(&ended);
        let all = [&living[..], &ended].concat();

        // Jobs and recycled workers also end again and again.
        let line = instance::restarts(&ended, &all, check.now);
        let is_loop = line.len() >= MIN_RESTARTS
            && !all.iter().any(|peer| peer.outlived(&line))
            && self.serving.has_served(service, check.now, check).await;
        crash_loop(&line, labels(service), check).filter(|_| is_loop)
    }
}

/// Returns whether a value of the service has changed since a time. Only a new export changes one.
pub(super) async fn has_exported(service: &Service, since: i64, check: &Check<'_>) -> Result<bool> {
    let present = names(check, str::to_owned).await?.unwrap_or_default();
    for name in present.get(service).into_iter().flatten().take(MAX_ASKED) {
        let selector = format!(
            "{{exported_job={}, exported_instance={}}}",
            quote(&service.job()),
            quote(name)
        );
        let all = samples_since(&selector, since, check).await?;
        let mut pairs = all
            .iter()
            .flatten()
            .flat_map(|series| series.floats.windows(2));
        if pairs.any(|pair| pair[0].1.to_bits() != pair[1].1.to_bits()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn labels(service: &Service) -> Labels {
    let mut labels = service.labels();
    labels.insert("exported_job".into(), service.job());
    labels
}

fn identify(labels: &bonghwa_timeseries::Labels) -> (Service, String) {
    let pairs = labels
        .iter()
        .map(|(name, value)| (name.into(), value.into()));
    (
        Service::of_labels(&pairs.collect()),
        labels.get("exported_instance").to_owned(),
    )
}

/// Returns the selectors of the series that the exporter has once for each instance.
fn selectors(check: &Check<'_>) -> [String; 2] {
    ["", &check.pack.metric_prefix]
        .map(|prefix| format!("{prefix}target_info{{exported_job!=\"\"}}"))
}

/// Returns the instances that an expression over such a selector finds. `None` means that the
/// answer is partial.
async fn names(check: &Check<'_>, expression: fn(&str) -> String) -> Result<Option<Names>> {
    let query = format!(
        "group by (exported_job, exported_instance, {}) ({})",
        Service::promql_labels(),
        selectors(check).map(|info| expression(&info)).join(" or ")
    );
    let (Value::Vector(samples), false) = evaluate(&query, check).await? else {
        return Ok(None);
    };
    let mut names = Names::new();
    for (service, name) in samples.iter().map(|sample| identify(&sample.labels)) {
        names.entry(service).or_default().insert(name);
    }
    Ok(Some(names))
}

/// `None` means that the answer is partial.
async fn samples_since(
    selector: &str,
    since: i64,
    check: &Check<'_>,
) -> Result<Option<Vec<SeriesPoints>>> {
    let query = format!("{selector}[{}ms]", (check.now - since).max(1));
    Ok(match evaluate(&query, check).await? {
        (Value::Matrix(all), false) => Some(all),
        _ => None,
    })
}

async fn evaluate(query: &str, check: &Check<'_>) -> Result<(Value, bool)> {
    let query = Arc::new(Query::parse(query).map_err(RulerError::syntax)?);
    check
        .reader
        .promql(&query, Params::instant(check.now))
        .await
}
