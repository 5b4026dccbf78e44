//! Runs the groups of this ruler's shards, each in a task of its own.

use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_alerting::{Alert, clip};
use bonghwa_cluster::seam;
use bonghwa_cluster::shards::Owned;
use bonghwa_model::TenantId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, watch};
use xxhash_rust::xxh3::xxh3_64;

use crate::active::Active;
use crate::alert_key::{AlertKey, AlertKeys, RaisedBy};
use crate::data::Reader;
use crate::error::Result;
use crate::room::AlertRoom;
use crate::ruler::{Shared, WORK};
use crate::rules::{Evaluation, GroupSpec, Outcome, PACK_NAMESPACE, Provenance, Rule};
use crate::store::{ALERTS, GROUPS, PACK, STATUS, put_alert, tenant_of};
use crate::watch::{Check, Findings, Watcher};
use crate::{MINUTE, Pack, metrics, now, series};

/// The maximum number of rules that are evaluated at once. The engine's other permits stay free for
/// users' queries.
const CONCURRENT: usize = 8;
/// While an alert is pending, the status is stored this often. It shows how long `for` has run.
const PENDING_STATUS: i64 = 10_000;
/// A sleep that ends this many milliseconds late shows that the process was suspended.
const SUSPENDED: i64 = 10_000;

/// The result of a group's last evaluation. It is stored once a minute, and whenever a rule starts
/// or stops failing.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct GroupStatus {
    /// When the group was last evaluated, in Unix milliseconds.
    pub evaluated_at: Option<i64>,
    /// The evaluation interval in milliseconds.
    pub interval: i64,
    /// The seconds that each rule took, and its error.
    pub rules: Vec<(f64, Option<String>)>,
}

/// Starts and stops tasks as groups and shards change.
pub(crate) async fn run(shared: Arc<Shared>, owned: watch::Receiver<Owned>) {
    let permits = Arc::new(Semaphore::new(CONCURRENT));
    let mut running: HashMap<String, (Bytes, seam::Task)> = HashMap::new();
    loop {
        let (catalog, owned) = (shared.store.view.current(), owned.borrow().clone());
        let mine: HashMap<&str, &Bytes> = GROUPS
            .raw(&catalog, "")
            .filter(|(key, _)| owned.has(xxh3_64(key.as_bytes())))
            .collect();
        let outdated: Vec<_> = running
            .extract_if(|key, (stored, _)| mine.get(&**key) != Some(&&*stored))
            .collect();
        for (_, (_, task)) in outdated {
            task.stop().await;
        }
        for (key, stored) in mine {
            let Some(group) = (!running.contains_key(key))
                .then(|| GROUPS.get(&catalog, key))
                .flatten()
            else {
                continue;
            };
            let (shared, permits, hash) =
                (shared.clone(), permits.clone(), xxh3_64(key.as_bytes()));
            let runner = Runner {
                shared,
                permits,
                key: key.into(),
                hash,
                lease: WORK.lease(hash),
                is_pack: group.namespace == PACK_NAMESPACE && group.provenance == Provenance::File,
                spec: group.spec,
            };
            running.insert(key.into(), (stored.clone(), seam::spawn(runner.run())));
        }
        seam::sleep(Duration::from_millis(250)).await;
    }
}

/// Evaluates one group.
struct Runner {
    shared: Arc<Shared>,
    permits: Arc<Semaphore>,
    key: String,
    hash: u64,
    lease: String,
    is_pack: bool,
    spec: GroupSpec,
}

/// The watcher of a built-in group. Times are Unix milliseconds.
struct Watching {
    watcher: Box<dyn Watcher>,
    awake_since: i64,
}

impl Runner {
    async fn run(self) {
        loop {
            // A failed write may or may not have reached meta, so restart from the stored state.
            let Err(error) = self.evaluate_forever().await;
            tracing::warn!(
                group = self.spec.name,
                %error,
                "a rule group starts again from its stored state"
            );
            seam::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Returns the evaluation interval in milliseconds.
    fn interval(&self) -> i64 {
        let common = self.shared.options.interval.as_millis() as i64;
        self.spec.interval.map_or(common, |span| span.millis())
    }

    async fn evaluate_forever(&self) -> Result<Infallible> {
        let mut rules = self.restore().await?;
        let mut watching = self.watching(&rules);
        let interval = self.interval();
        // Spread the evaluations over the interval by giving each group an offset. All rulers
        // compute the same offset.
        let next_after = |time: i64| {
            time + interval - (time - (self.hash % interval as u64) as i64).rem_euclid(interval)
        };
        let (mut stored, mut time) = (GroupStatus::default(), next_after(now()));
        loop {
            seam::sleep(Duration::from_millis(
                (time - now()).clamp(0, interval) as u64 + 1,
            ))
            .await;
            // Slow rules and waits for a permit do not count: Bonghwa receives data meanwhile.
            if let Some(watching) = watching.as_mut().filter(|_| now() - time > SUSPENDED) {
                watching.awake_since = now();
            }

            let mut status = GroupStatus {
                evaluated_at: Some(time),
                interval,
                rules: Vec::new(),
            };
            status.rules = self.evaluate(&mut rules, watching.as_mut(), time).await?;

            let mut alerts = rules.iter().flat_map(|rule| rule.active.iter());
            let is_pending = alerts.any(|alert| alert.fired_at.is_none());
            let pause = if is_pending { PENDING_STATUS } else { MINUTE };
            let failing = |status: &GroupStatus| {
                Vec::from_iter(status.rules.iter().map(|(_, error)| error.is_some()))
            };
            if failing(&status) != failing(&stored) || stored.evaluated_at <= Some(time - pause) {
                self.shared
                    .store
                    .write(&self.lease, vec![STATUS.put(&self.key, &status)])
                    .await?;
                stored = status;
            }
            let next = next_after(now());
            let missed = ((next - time) / interval - 1).max(0) as u64;
            metrics::EVALUATIONS
                .with_label_values(&["missed"])
                .inc_by(missed * rules.len() as u64);
            time = next;
        }
    }

    /// Loads the rules with their stored alerts. Ends the alerts of rules that were removed from
    /// the group.
    async fn restore(&self) -> Result<Vec<Rule>> {
        let mut rules = self.spec.compile()?;
        let catalog = self.shared.store.confirm(&self.lease).await?;
        let status = STATUS.get(&catalog, &self.key).unwrap_or_default();

        let mut records = Vec::new();
        for rule in &mut rules {
            let keys = AlertKeys::of_rule(&self.key, &rule.id);
            rule.active = Active::restore(
                ALERTS
                    .under(&catalog, keys.prefix())
                    .map(|(_, alert)| alert),
            );
            let evaluated_at = status.evaluated_at.unwrap_or(0);
            for alert in rule.active.skip_pause(evaluated_at, self.interval(), now()) {
                records.push(put_alert(&keys.with_id(&alert.id), &alert));
            }
        }

        let orphans = ALERTS
            .under(&catalog, &format!("{}/", self.key))
            .filter(|(key, alert)| {
                let is_of = |rule: &Rule| {
                    AlertKey::source_of(key)
                        == Some(RaisedBy::Rule {
                            group: &self.key,
                            rule: &rule.id,
                        })
                };
                alert.ends_at.is_none() && !rules.iter().any(is_of)
            });
        let ended = orphans.map(|(key, alert)| {
            put_alert(
                key,
                &Alert {
                    ends_at: Some(now()),
                    ..alert
                },
            )
        });
        records.extend(ended);
        self.shared.store.write(&self.lease, records).await?;
        Ok(rules)
    }

    fn watching(&self, rules: &[Rule]) -> Option<Watching> {
        let name = rules
            .iter()
            .find_map(Rule::watcher)
            .filter(|_| self.is_pack)?;
        let has_run = STATUS.has(&self.shared.store.view.current(), &self.key);
        Some(Watching {
            watcher: crate::watch::named(name, has_run)?,
            awake_since: now(),
        })
    }

    fn reader(&self) -> Reader {
        let sources = self.spec.source_tenants.iter();
        let mut tenants = Vec::from_iter(sources.filter_map(|name| TenantId::new(name).ok()));
        if tenants.is_empty() {
            tenants.push(tenant_of(&self.key));
        }
        self.shared.data.of(tenants)
    }

    /// Evaluates all rules, and returns the seconds and the problem of each. `Err` means that meta
    /// did not store a result.
    async fn evaluate(
        &self,
        rules: &mut [Rule],
        watching: Option<&mut Watching>,
        time: i64,
    ) -> Result<Vec<(f64, Option<String>)>> {
        let Shared { options, store, .. } = &*self.shared;
        self.forget_displaced(rules);
        let reader = self.reader();
        let pack = self
            .is_pack
            .then(|| PACK.get(&store.view.current(), ""))
            .flatten();
        let evaluation = Evaluation {
            source: &reader,
            time,
            external_labels: &options.site.external_labels,
            external_url: &options.site.external_url,
            pack: pack.as_ref().map(|pack| (pack, options.site.locale)),
        };

        let mut started = seam::now();
        let mut findings = match watching.zip(pack.as_ref()) {
            Some((watching, pack)) => Some(self.check(watching, pack, &reader, rules).await),
            None => None,
        };
        // The watcher's state is stored first, because it can give the alerts again.
        if let Some(Ok(findings)) = &mut findings {
            store
                .write(&self.lease, std::mem::take(&mut findings.records))
                .await?;
        }

        let mut results = Vec::new();
        for rule in rules {
            let outcome = match findings.as_ref().filter(|_| rule.watcher().is_some()) {
                Some(Ok(findings)) => Ok(rule.apply(findings, &evaluation)),
                Some(Err(error)) => Err(error.to_string()),
                None => {
                    let _permit = self.permits.acquire().await;
                    rule.evaluate(&evaluation)
                        .await
                        .map_err(|error| error.to_string())
                }
            };
            let problem = match outcome {
                Ok(outcome) => self.store(rule, outcome, time).await?,
                Err(problem) => Some(problem),
            };

            let outcome = if problem.is_some() { "failed" } else { "ok" };
            metrics::EVALUATIONS.with_label_values(&[outcome]).inc();
            results.push((
                started.elapsed().as_secs_f64(),
                problem.map(|text| clip(&text, 500)),
            ));
            started = seam::now();
        }
        Ok(results)
    }

    /// Forgets the alerts that more urgent ones have displaced. They must find room again.
    fn forget_displaced(&self, rules: &mut [Rule]) {
        let catalog = self.shared.store.view.current();
        for rule in rules {
            let keys = AlertKeys::of_rule(&self.key, &rule.id);
            rule.active
                .retain(|alert| ALERTS.has(&catalog, &keys.with_id(&alert.id)));
        }
    }

    async fn check(
        &self,
        watching: &mut Watching,
        pack: &Pack,
        reader: &Reader,
        rules: &[Rule],
    ) -> Result<Findings> {
        let _permit = self.permits.acquire().await;
        let catalog = self.shared.store.view.current();
        if catalog.active_nodes("distributor").next().is_none() {
            watching.awake_since = now();
        }

        let watched = rules.iter().filter(|rule| rule.watcher().is_some());
        let active = Vec::from_iter(watched.flat_map(|rule| rule.active.iter().cloned()));
        let check = Check {
            reader,
            catalog: &catalog,
            tenant: &tenant_of(&self.key),
            pack,
            locale: self.shared.options.site.locale,
            now: now(),
            awake_since: watching.awake_since,
            active: &active,
        };
        let findings = watching.watcher.check(&check).await;

        if !findings.as_ref().is_ok_and(|findings| !findings.is_partial) {
            watching.awake_since = now();
        }
        findings
    }

    /// Stores the alerts and series of an evaluation, and returns its problem, if any.
    async fn store(
        &self,
        rule: &mut Rule,
        mut outcome: Outcome,
        time: i64,
    ) -> Result<Option<String>> {
        let Shared { store, sink, .. } = &*self.shared;
        let tenant = tenant_of(&self.key);
        // Write the most severe alerts first. A large write is split, and notifications may be sent
        // after its first part.
        outcome.alerts.sort_by_key(Alert::rank);
        let keys = AlertKeys::of_rule(&self.key, &rule.id);
        let catalog = store.view.current();
        let mut room = None;
        let mut records = Vec::new();
        let mut left_out = HashSet::new();
        for alert in &outcome.alerts {
            let record = put_alert(&keys.with_id(&alert.id), alert);
            let is_new = alert.active_at == time;
            if !is_new
                || room
                    .get_or_insert_with(|| AlertRoom::new(&catalog, &tenant))
                    .admit(alert, &record)
            {
                records.push(record);
            } else {
                left_out.insert(&alert.id);
            }
        }
        if !left_out.is_empty() {
            rule.active.retain(|alert| !left_out.contains(&alert.id));
            outcome.problem = Some(format!(
                "there is no room for {} new alerts: narrow the rules that raise many",
                left_out.len()
            ));
        }

        let displaced = room.map(|room| room.displaced).unwrap_or_default();
        store
            .write(&self.lease, [displaced, records].concat())
            .await?;
        let written = series::write(&**sink, &tenant, &outcome.samples, outcome.time).await;
        Ok(written
            .err()
            .map(|error| error.to_string())
            .or(outcome.problem))
    }
}
