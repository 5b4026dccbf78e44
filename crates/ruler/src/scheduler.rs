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
use crate::ruler::{Shared, WORK};
use crate::rules::{Evaluation, GroupSpec, Rule};
use crate::store::{ALERTS, GROUPS, STATUS, put_alert, room_for_alerts, tenant_of};
use crate::{MINUTE, metrics, now, series};

/// The maximum number of rules that are evaluated at once. The engine's other permits stay free for
/// users' queries.
const CONCURRENT: usize = 8;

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
    spec: GroupSpec,
}

impl Runner {
    async fn run(self) {
        loop {
            // A failed write may or may not have reached meta, so restart from the stored state.
            let Err(error) = self.evaluate_forever().await;
            tracing::warn!(
                group = self.spec.name,
                error,
                "a rule group starts again from its stored state"
            );
            seam::sleep(Duration::from_secs(1)).await;
        }
    }

    async fn evaluate_forever(&self) -> Result<Infallible, String> {
        let mut rules = self.restore().await?;
        let interval = self
            .spec
            .interval
            .map_or(self.shared.options.interval.as_millis() as i64, |span| {
                span.millis()
            });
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
            let mut status = GroupStatus {
                evaluated_at: Some(time),
                interval,
                rules: Vec::new(),
            };
            for rule in &mut rules {
                let started = seam::now();
                let error = self
                    .evaluate(rule, time)
                    .await?
                    .map(|error| clip(&error, 500));
                metrics::EVALUATIONS
                    .with_label_values(&[if error.is_some() { "failed" } else { "ok" }])
                    .inc();
                status.rules.push((started.elapsed().as_secs_f64(), error));
            }
            let failing = |status: &GroupStatus| {
                Vec::from_iter(status.rules.iter().map(|(_, error)| error.is_some()))
            };
            if failing(&status) != failing(&stored) || stored.evaluated_at <= Some(time - MINUTE) {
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
    async fn restore(&self) -> Result<Vec<Rule>, String> {
        let (mut rules, catalog) = (
            self.spec.compile()?,
            self.shared.store.confirm(&self.lease).await?,
        );
        for rule in &mut rules {
            let stored = ALERTS.under(&catalog, &format!("{}/{}/", self.key, rule.id));
            rule.active = Active::restore(stored.map(|(_, alert)| alert));
        }
        let orphans = ALERTS
            .under(&catalog, &format!("{}/", self.key))
            .filter(|(key, alert)| {
                alert.ends_at.is_none()
                    && rules
                        .iter()
                        .all(|rule| key.split('/').nth(2) != Some(&rule.id))
            });
        let ended = orphans
            .map(|(key, alert)| {
                put_alert(
                    key,
                    &Alert {
                        ends_at: Some(now()),
                        ..alert
                    },
                )
            })
            .collect();
        self.shared.store.write(&self.lease, ended).await?;
        Ok(rules)
    }

    /// Evaluates a rule, and returns its problem, if any. `Err` means that meta did not store its
    /// alerts.
    async fn evaluate(&self, rule: &mut Rule, time: i64) -> Result<Option<String>, String> {
        let Shared {
            options,
            store,
            data,
            sink,
            ..
        } = &*self.shared;
        let tenant = tenant_of(&self.key);
        let sources: Vec<_> = self
            .spec
            .source_tenants
            .iter()
            .filter_map(|name| TenantId::new(name).ok())
            .collect();
        let source = &data.of(if sources.is_empty() {
            vec![tenant.clone()]
        } else {
            sources
        });
        let (external_labels, external_url) =
            (&options.site.external_labels, &options.site.external_url);
        let permit = self.permits.acquire().await;
        let mut outcome = match rule
            .evaluate(&Evaluation {
                source,
                time,
                external_labels,
                external_url,
            })
            .await
        {
            Ok(outcome) => outcome,
            Err(error) => return Ok(Some(error)),
        };
        drop(permit);
        // Write the most severe alerts first. A large write is split, and notifications may be sent
        // after its first part.
        outcome.alerts.sort_by_key(Alert::rank);
        let prefix = format!("{}/{}", self.key, rule.id);
        let record = |alert: &Alert| put_alert(&format!("{prefix}/{}", alert.id), alert);
        let mut room = None;
        let overflows = |alert: &mut Alert| {
            alert.active_at == time && {
                let room =
                    room.get_or_insert_with(|| room_for_alerts(&store.view.current(), &tenant));
                *room = room.saturating_sub(prefix.len() + record(alert).value.len());
                *room == 0
            }
        };
        let left_out: HashSet<String> = outcome
            .alerts
            .extract_if(.., overflows)
            .map(|alert| alert.id)
            .collect();
        if !left_out.is_empty() {
            rule.active = Active::restore(
                rule.active
                    .iter()
                    .filter(|alert| !left_out.contains(&alert.id))
                    .cloned(),
            );
            outcome.problem = Some(format!(
                "there is no room for {} new alerts: narrow the rules that raise many",
                left_out.len()
            ));
        }
        store
            .write(&self.lease, outcome.alerts.iter().map(record).collect())
            .await?;
        Ok(
            series::write(&**sink, &tenant, &outcome.samples, outcome.time)
                .await
                .err()
                .or(outcome.problem),
        )
    }
}
