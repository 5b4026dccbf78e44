//! Sends the planned notifications. Each destination has at most one task, so a slow destination
//! does not delay the others.

use std::collections::HashMap;
use std::sync::Arc;

use bonghwa_alerting::{Alert, Failure, Notification, Pace, Posted, Receipt};
use bonghwa_cluster::seam;

use super::plan::{Delivery, Planner};
use super::{Complaints, LEASE, Leader, SECOND};
use crate::error::Result;
use crate::errors::OVERFLOW;
use crate::store::{LOGS, PACES, tenant_of};
use crate::{metrics, now};

/// If more alert groups than this are waiting for one chat, groups with the same severity are
/// combined into one message.
const MAX_WAITING: usize = 5;
/// The maximum number of notifications that one task sends. After that, more urgent ones can go
/// first.
const BATCH: usize = 100;

/// For each destination, the sending task and the keys of the notification logs that it will write.
type Sending = HashMap<String, (seam::Task, Vec<String>)>;

/// Sends notifications while this ruler is the leader.
pub(super) async fn run(leader: &Arc<Leader>) {
    let (mut planner, mut sending, mut complaints) =
        (Planner::default(), Sending::new(), Complaints::default());
    let mut versions = leader.shared.store.view.versions();
    while leader.goes_on() {
        let started = seam::now();
        if !complaints.note(
            "notifications wait",
            pass(leader, &mut planner, &mut sending).await,
        ) {
            // Try to get the lease back. Another ruler may have taken it, and died before it
            // recorded itself as leader.
            let _ = leader.acquire().await;
            planner = Planner::default();
        }
        // With very many alerts, planning is slow. Pause, so that rule evaluation gets time too.
        seam::sleep((started.elapsed() * 3).min(SECOND)).await;
        let _ = seam::timeout(SECOND / 4, versions.changed()).await;
    }
    for (task, _) in sending.into_values() {
        task.join().await;
    }
}

async fn pass(leader: &Arc<Leader>, planner: &mut Planner, sending: &mut Sending) -> Result<()> {
    // Read the catalog after this step, so that it includes the writes of the finished tasks.
    sending.retain(|_, (task, _)| !task.is_finished());
    let (catalog, now) = (leader.shared.store.view.current(), now());
    let busy = sending
        .values()
        .flat_map(|(_, keys)| keys)
        .cloned()
        .collect();
    let (plan, next) = seam::in_place(|| planner.pass(leader, &catalog, busy, now));
    leader.write(plan.records).await?;
    *planner = next;
    for (destination, mut waiting) in plan.deliveries {
        let pace = PACES.get(&catalog, &destination).unwrap_or_default();
        waiting.retain(|delivery| delivery.log.due.is_some() || pace.has_spare(now));
        if waiting.is_empty() || sending.contains_key(&destination) || pace.ready_at() > now {
            continue;
        }
        // Confirm the lease before sending, because another ruler may have become the leader.
        leader.shared.store.confirm(LEASE).await?;
        let messages = choose(waiting, &pace);
        let keys = messages
            .iter()
            .flatten()
            .map(|delivery| delivery.key.clone())
            .collect();
        sending.insert(
            destination.clone(),
            (
                seam::spawn(send_all(leader.clone(), destination, pace, messages)),
                keys,
            ),
        );
    }
    Ok(())
}

/// Returns the next messages for one destination, each with the groups that it covers.
fn choose(mut waiting: Vec<Delivery>, pace: &Pace) -> Vec<Vec<Delivery>> {
    // Send firing alerts first, then resolved ones, then edits. Critical alerts go before warnings.
    let urgency = |Delivery {
                       log, notification, ..
                   }: &Delivery| {
        let firing = notification
            .alerts
            .iter()
            .filter(|alert| alert.ends_at.is_none());
        (
            log.due.is_none(),
            firing.map(Alert::rank).min().unwrap_or(u8::MAX),
        )
    };
    waiting.sort_by_cached_key(|delivery| (urgency(delivery), delivery.log.due));
    if waiting[0].integration.chat().is_none() {
        // Rotate the queue after a failure, so that a notification that always fails does not block
        // the others.
        let failed = pace.failures() as usize % waiting.len();
        waiting.rotate_left(failed);
        return waiting
            .into_iter()
            .take(BATCH)
            .map(|delivery| vec![delivery])
            .collect();
    }
    if waiting
        .iter()
        .filter(|delivery| delivery.log.due.is_some())
        .count()
        <= MAX_WAITING
    {
        waiting.truncate(1);
    }
    // A long message is cut. So a flood gets a message of its own, and hides no other service.
    let flooding = flooding_service(&waiting);
    let kind = |d: &Delivery| {
        (
            urgency(d),
            flooding.as_deref() == Some(service_of(d)),
            d.integration.name.clone(),
            d.notification.tenant.clone(),
        )
    };
    let first = kind(&waiting[0]);
    waiting.retain(|delivery| kind(delivery) == first);
    vec![waiting]
}

/// Returns the service that most of the waiting groups are about, if they are many.
fn flooding_service(waiting: &[Delivery]) -> Option<String> {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for delivery in waiting {
        *counts.entry(service_of(delivery)).or_default() += 1;
    }
    let flood = MAX_WAITING.max(waiting.len() / 2);
    let (service, _) = counts.into_iter().find(|(_, count)| *count > flood)?;
    Some(service.to_owned())
}

fn service_of(delivery: &Delivery) -> &str {
    let alerts = &delivery.notification.alerts;
    alerts.first().map_or("", Alert::service)
}

async fn send_all(
    leader: Arc<Leader>,
    destination: String,
    mut pace: Pace,
    messages: Vec<Vec<Delivery>>,
) {
    for mut groups in messages {
        let is_edit = groups[0].log.due.is_none();
        if is_edit {
            edit(&mut groups[0], &mut pace).await;
        }
        let is_sent = !is_edit && send(&leader, &mut groups, &mut pace).await;
        let logs = groups.iter().map(|group| LOGS.put(&group.key, &group.log));
        let records: Vec<_> = logs.chain([PACES.put(&destination, &pace)]).collect();
        // Retry until meta has recorded the delivery. Otherwise the message would be sent again.
        while leader.write(records.clone()).await.is_err() && leader.goes_on() {
            seam::sleep(SECOND).await;
        }
        if is_sent {
            tracing::info!(
                integration = groups[0].integration.name,
                groups = groups.len(),
                "notified"
            );
        }
        if pace.ready_at() > now() || !leader.goes_on() {
            return;
        }
    }
}

async fn edit(
    Delivery {
        log,
        integration,
        notification,
        ..
    }: &mut Delivery,
    pace: &mut Pace,
) {
    if let Some(posted) = &mut log.posted
        && integration.edit(notification, *posted, pace).await.is_ok()
    {
        posted.evidence = Notification::evidence(notification.alerts.iter());
    }
}

/// Sends one message for these alert groups, and records the outcome in their notification logs.
/// Returns whether it was sent.
async fn send(leader: &Leader, groups: &mut [Delivery], pace: &mut Pace) -> bool {
    let (integration, mut notification) = (
        groups[0].integration.clone(),
        groups[0].notification.clone(),
    );
    for Delivery {
        notification: other,
        ..
    } in &groups[1..]
    {
        notification.alerts.extend(other.alerts.iter().cloned());
        notification
            .group_labels
            .retain(|name, value| other.group_labels.get(name) == Some(value));
    }
    // A long message is cut, and must still say that further errors have no message.
    notification
        .alerts
        .sort_by_key(|alert| !alert.labels.contains_key(OVERFLOW));
    // A message that combines several alert groups is never edited, because no single group owns
    // it.
    let is_shared = groups.len() > 1;
    let own = |posted: Option<Posted>| posted.filter(|_| !is_shared);
    let result = integration
        .send(&notification, own(groups[0].log.posted), pace)
        .await;
    for Delivery {
        log, notification, ..
    } in groups.iter_mut()
    {
        match &result {
            Ok(receipt) => log.sent(
                &notification.alerts,
                own(receipt.posted).or(log.posted),
                notification.now,
            ),
            Err(Failure { retry: false, .. }) => log.refused(&notification.alerts, now()),
            Err(_) => {}
        }
    }
    let (outcome, trouble) = match result {
        Ok(Receipt { mut problems, .. }) => ("sent", problems.pop()),
        Err(Failure { message, retry }) => {
            (if retry { "failed" } else { "refused" }, Some(message))
        }
    };
    metrics::NOTIFICATIONS
        .with_label_values(&[integration.kind(), outcome])
        .inc();
    if let Some(trouble) = &trouble {
        tracing::warn!(
            integration = integration.name,
            outcome,
            "notification: {trouble}"
        );
    }
    // Avoid a loop: if this notification reports a delivery problem and was sent, it must not raise
    // that alert again.
    let is_echo = notification
        .alerts
        .iter()
        .all(|alert| alert.label("alertname") == super::health::ALERT);
    if !(is_echo && outcome == "sent" && trouble.is_some()) {
        leader.report(tenant_of(&groups[0].key), &integration.name, trouble);
    }
    outcome == "sent"
}
