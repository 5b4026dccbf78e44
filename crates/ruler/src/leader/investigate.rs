//! Schedules the search for an alert's cause. It repeats the search, because at first there are too
//! few errors for a statistical test.

use std::collections::HashMap;
use std::sync::Arc;

use bonghwa_alerting::{Alert, Labels, annotation};
use bonghwa_cluster::{Catalog, seam};

use super::{Leader, SECOND};
use crate::cause::{Case, Symptom};
use crate::errors::GROUP_LABEL;
use crate::now;
use crate::store::{ALERTS, ERROR_GROUPS, EVIDENCE, tenant_of};

/// The maximum time that a notification waits for the investigation of its alert, in milliseconds.
pub(super) const PATIENCE: i64 = 1000;
/// When an alert is investigated, in seconds after it fires.
const ROUNDS: [i64; 7] = [0, 8, 20, 45, 90, 180, 360];
/// The maximum number of concurrent investigations. Each holds a sample of requests in memory.
const CONCURRENT: usize = 2;

/// Returns whether an alert has just fired, and its investigation has no result yet.
pub(super) fn is_awaited(catalog: &Catalog, alert: &Alert, now: i64) -> bool {
    // The alert of an error group already has its example, so it waits less.
    let patience = if alert.labels.contains_key(GROUP_LABEL) {
        PATIENCE / 2
    } else {
        PATIENCE
    };
    Symptom::of(alert).is_some()
        && now - alert.starts_at() < patience
        && !EVIDENCE.has(catalog, &alert.id)
}

pub(super) async fn run(leader: Arc<Leader>) {
    let mut versions = leader.shared.store.view.versions();
    // The number of finished investigation rounds, by alert key.
    let mut done: HashMap<String, usize> = HashMap::new();
    let mut running: HashMap<String, seam::Task> = HashMap::new();
    loop {
        let (catalog, now, started) = (leader.shared.store.view.current(), now(), seam::now());
        running.retain(|_, task| !task.is_finished());
        done.retain(|key, _| ALERTS.has(&catalog, key));
        let open = |key: &str| !running.contains_key(key) && done.get(key) != Some(&ROUNDS.len());
        let mut keys: Vec<&str> = ALERTS
            .raw(&catalog, "")
            .map(|(key, _)| key)
            .filter(|key| open(key))
            .collect();
        keys.sort_by_key(|key| done.get(*key));
        for (key, alert) in keys
            .into_iter()
            .filter_map(|key| Some((key, ALERTS.get(&catalog, key)?)))
        {
            let rounds = ROUNDS
                .iter()
                .filter(|after| alert.starts_at() + **after * 1000 <= now)
                .count();
            if Symptom::of(&alert).is_none() {
                done.insert(key.into(), ROUNDS.len());
            } else if alert.is_firing(now)
                && running.len() < CONCURRENT
                && done.insert(key.into(), rounds) < Some(rounds)
            {
                running.insert(
                    key.into(),
                    seam::spawn(investigate(leader.clone(), key.into(), alert)),
                );
            }
        }
        seam::sleep(started.elapsed() * 5).await;
        let _ = seam::timeout(SECOND / 4, versions.changed()).await;
    }
}

async fn investigate(leader: Arc<Leader>, key: String, alert: Alert) {
    let store = async |evidence: &Labels| {
        // Ignore changes that only bring a newer log line or different numbers, because each stored
        // change edits a sent message.
        let gist = |evidence: &Labels| {
            let causes = evidence
                .get(annotation::CAUSE)
                .map(|causes| causes.replace(|c: char| c.is_ascii_digit(), ""));
            (Vec::from_iter(evidence.keys().cloned()), causes)
        };
        match EVIDENCE.get(&leader.shared.store.view.current(), &alert.id) {
            Some(stored) if gist(&stored) == gist(evidence) => Ok(()),
            _ => leader.write(vec![EVIDENCE.put(&alert.id, evidence)]).await,
        }
    };
    let investigation = async {
        let tenant = tenant_of(&key);
        let reader = leader.shared.data.of([tenant.clone()]);
        let catalog = leader.shared.store.view.current();
        let groups = |id: &str| ERROR_GROUPS.get(&catalog, &format!("{tenant}/{id}"));
        let locale = leader.shared.options.site.locale;
        let Some(case) = Case::open(&reader, &alert, &groups, locale, now()).await? else {
            return Ok(());
        };
        let mut whole = std::pin::pin!(case.evidence());
        let evidence = match seam::timeout(SECOND * 2 / 3, &mut whole).await {
            Ok(Ok(evidence)) => evidence,
            // Store the example log line now, so that the notification can include it without
            // waiting for the causes.
            early => {
                if !EVIDENCE.has(&leader.shared.store.view.current(), &alert.id) {
                    store(&case.example).await?;
                }
                if let Ok(failed) = early {
                    failed?
                } else {
                    whole.await?
                }
            }
        };
        store(&evidence).await
    };
    if let Err(error) = investigation.await {
        tracing::warn!(
            alert = alert.title(),
            service = alert.service(),
            %error,
            "the cause was not looked for"
        );
    }
}
