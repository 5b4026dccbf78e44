//! Decides what to send. Each pass reads all alerts and notification logs, so a new leader needs
//! nothing else.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use bonghwa_alerting::{
    Alert, Config, Integration, Labels, Log, Member, Muting, Notification, Route,
};
use bonghwa_cluster::Catalog;
use bonghwa_model::TenantId;
use bonghwa_protocol::v1;

use super::{Leader, investigate};
use crate::store::{self, ALERTS, CONFIGS, HISTORY, LOGS, SILENCES, hashed, tenant_of};
use crate::{DAY, RulerOptions};

/// A notification for one alert group. If no notification is due, it is an edit of the group's
/// first message.
pub(super) struct Delivery {
    pub key: String,
    pub log: Log,
    pub integration: Arc<Integration>,
    pub notification: Notification,
}

/// The result of one planning pass.
#[derive(Default)]
pub(super) struct Plan {
    pub records: Vec<v1::Record>,
    /// The deliveries, grouped by the key of their destination's rate limiter.
    pub deliveries: BTreeMap<String, Vec<Delivery>>,
}

/// What the leader remembers between passes.
#[derive(Default)]
pub(super) struct Planner {
    /// When each notification log is checked next. This is not stored, so a new leader checks all
    /// logs at once.
    flushes: HashMap<String, i64>,
    /// The notification logs that the last pass skipped. It is `None` before the first pass.
    skipped: Option<HashSet<String>>,
}

/// The alerts that share a route and its group labels.
struct Group<'a> {
    route: &'a Route,
    labels: Labels,
    members: Vec<Member<'a>>,
    muted: Vec<u64>,
}

struct Pass<'a> {
    last: &'a Planner,
    catalog: &'a Catalog,
    options: &'a RulerOptions,
    busy: &'a HashSet<String>,
    now: i64,
    flushes: HashMap<String, i64>,
    /// The ids of the resolved alerts that a notification log still refers to.
    needed: HashSet<&'a str>,
    plan: Plan,
}

impl Planner {
    /// Plans the deliveries for all notification logs except the `busy` ones, whose messages are
    /// being sent. Also returns the state for the next pass.
    pub fn pass(
        &self,
        leader: &Leader,
        catalog: &Catalog,
        busy: HashSet<String>,
        now: i64,
    ) -> (Plan, Planner) {
        let options = &leader.shared.options;
        let mut alerts = store::alerts(catalog, "");
        alerts.retain(|(_, alert)| alert.fired_at.is_some());
        for (_, alert) in &mut alerts {
            alert.labels = options.site.labels(alert);
        }
        let (flushes, needed, plan) = Default::default();
        let mut pass = Pass {
            last: self,
            catalog,
            options,
            busy: &busy,
            now,
            flushes,
            needed,
            plan,
        };
        for alerts in alerts.chunk_by(|(a, _), (b, _)| a.split('/').next() == b.split('/').next()) {
            let tenant = tenant_of(alerts[0].0);
            let own = CONFIGS
                .get(catalog, tenant.as_str())
                .filter(|_| options.tenant_receivers)
                .and_then(|own| own.compile().ok())
                .map(Arc::new);
            let scope = if own.is_some() { tenant.as_str() } else { "" };
            if let Some(config) = own.or_else(|| leader.config.lock().clone()) {
                pass.tenant(
                    &tenant,
                    &config,
                    scope,
                    alerts.iter().map(|(_, alert)| alert).collect(),
                );
            }
        }
        let Pass {
            flushes,
            needed,
            mut plan,
            ..
        } = pass;
        // Keep a resolved alert for its receivers for at most a day. A receiver that is down for
        // longer misses it.
        let waits = |alert: &Alert| {
            needed.contains(&*alert.id)
                && (alert.updated_at > now - DAY || !alert.is_resolved(now - DAY))
        };
        let is_over = |alert: &Alert| alert.is_resolved(now) && !waits(alert);
        for (key, alert) in alerts.iter().filter(|(_, alert)| is_over(alert)) {
            plan.records
                .extend([ALERTS.remove(key), HISTORY.put(key, alert)]);
        }
        let unused = LOGS
            .raw(catalog, "")
            .filter(|(key, _)| !flushes.contains_key(*key));
        plan.records.extend(unused.map(|(key, _)| LOGS.remove(key)));
        (
            plan,
            Planner {
                flushes,
                skipped: Some(busy),
            },
        )
    }
}

impl<'a> Pass<'a> {
    /// Plans one tenant's notifications. `scope` gives a tenant's own receivers separate rate
    /// limiters, so that the tenant cannot slow down the chats of others.
    fn tenant(
        &mut self,
        tenant: &TenantId,
        config: &Config,
        scope: &str,
        mut alerts: Vec<&'a Alert>,
    ) {
        let silences = SILENCES.of(self.catalog, tenant);
        let muting = Muting::new(Some(&config.routing), &silences, &alerts, self.now);
        // Receivers identify alerts by their labels. If labels are equal, the firing alert wins, or
        // else the newest.
        alerts.sort_by_key(|alert| (alert.is_firing(self.now), alert.starts_at()));
        let distinct: BTreeMap<u64, &'a Alert> = alerts
            .iter()
            .map(|alert| (alert.fingerprint(), *alert))
            .collect();
        for ((group_key, receiver), group) in groups(config, &muting, &distinct, self.now) {
            for integration in config.receivers.get(receiver).into_iter().flatten() {
                let key = format!("{tenant}/{}", hashed(&[&group_key, &integration.name]));
                let log = self.advance(&key, &group, integration);
                let needed = group.members.iter().filter(|m| {
                    m.resolved && log.as_ref().is_none_or(|log| log.needs(m.fingerprint))
                });
                self.needed.extend(
                    needed
                        .filter_map(|member| distinct.get(&member.fingerprint))
                        .map(|alert| &*alert.id),
                );
                let Some(log) = log.filter(|log| self.has_news(log, &group)) else {
                    continue;
                };
                let notification = Notification {
                    receiver: receiver.into(),
                    tenant: if *tenant == TenantId::default_tenant() {
                        String::new()
                    } else {
                        tenant.to_string()
                    },
                    group_key: group_key.clone(),
                    group_labels: group.labels.clone(),
                    alerts: log.content(&group.members, integration.send_resolved),
                    site: self.options.site.clone(),
                    now: self.now,
                };
                if !notification.alerts.is_empty() {
                    let destination = format!(
                        "{scope}/{}",
                        integration.chat().unwrap_or(&integration.name)
                    );
                    let delivery = Delivery {
                        key,
                        log,
                        integration: integration.clone(),
                        notification,
                    };
                    self.plan
                        .deliveries
                        .entry(destination)
                        .or_default()
                        .push(delivery);
                }
            }
        }
    }

    /// Updates a notification log if its check is due. Returns `None` while its message is being
    /// sent.
    fn advance(&mut self, key: &str, group: &Group<'_>, integration: &Integration) -> Option<Log> {
        let next = self
            .flushes
            .entry(key.into())
            .or_insert(self.last.flushes.get(key).copied().unwrap_or(0));
        if self.busy.contains(key) {
            return None;
        }
        let stored = LOGS.get(self.catalog, key);
        let mut log = stored
            .clone()
            .unwrap_or_else(|| Log::new(&group.members, group.route, self.now));
        if self
            .last
            .skipped
            .as_ref()
            .is_none_or(|skipped| skipped.contains(key))
        {
            log.catch_up(&group.members, group.route);
        }
        if self.now >= log.not_before.max(*next) {
            log.flush(
                &group.members,
                &group.muted,
                group.route,
                integration.send_resolved,
                self.now,
            );
            *next = self.now + group.route.group_interval;
        }
        if stored.as_ref() != Some(&log) {
            self.plan.records.push(LOGS.put(key, &log));
        }
        Some(log)
    }

    /// Returns whether there is something to send: a due notification, or new investigation results
    /// for the first message.
    fn has_news(&self, log: &Log, group: &Group<'_>) -> bool {
        let alerts = || group.members.iter().map(|member| member.alert);
        match (log.due, log.posted) {
            (Some(due), _) => {
                let is_awaited = |alert| investigate::is_awaited(self.catalog, alert, self.now);
                self.now - due >= investigate::PATIENCE || !alerts().any(is_awaited)
            }
            (None, Some(posted)) => {
                let unchanged = group
                    .members
                    .iter()
                    .all(|member| !member.resolved && log.needs(member.fingerprint));
                unchanged && posted.evidence != Notification::evidence(alerts())
            }
            (None, None) => false,
        }
    }
}

/// Returns the groups of a tenant, by their key and their receiver.
fn groups<'a>(
    config: &'a Config,
    muting: &Muting<'a>,
    alerts: &BTreeMap<u64, &'a Alert>,
    now: i64,
) -> BTreeMap<(String, &'a str), Group<'a>> {
    let mut groups = BTreeMap::new();
    for (&fingerprint, &alert) in alerts {
        let (muted, resolved) = (muting.mutes(alert), alert.is_resolved(now));
        for route in config.routing.routes(&alert.labels) {
            let labels = route.group_labels(&alert.labels);
            let entry = groups.entry((route.group_key(&labels), &*route.receiver));
            let group = entry.or_insert(Group {
                route,
                labels,
                members: Vec::new(),
                muted: Vec::new(),
            });
            if muted || route.is_muted(now) {
                group.muted.extend((!resolved).then_some(fingerprint));
            } else if group
                .members
                .last()
                .is_none_or(|last| last.fingerprint != fingerprint)
            {
                group.members.push(Member {
                    alert,
                    fingerprint,
                    resolved,
                });
            }
        }
    }
    groups
}
