//! Alertmanager's API v2: status, receivers and alerts.

use std::collections::BTreeMap;

use axum::routing::get;
use bonghwa_alerting::{Alert, Labels, Matchers, Muting, parse_time, rfc3339};
use bonghwa_timeseries::anchored_regex;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Answer, Call, Refusal, Routes, json, silences};
use crate::alert_key::AlertKeys;
use crate::error::{Result, RulerError};
use crate::room::AlertRoom;
use crate::store::{self, ALERTS, SILENCES};
use crate::{MINUTE, now};

pub(super) fn routes() -> Routes {
    let started = now();
    Routes::new()
        .route("/status", get(move |call| status(call, started)))
        .route("/receivers", get(receivers))
        .route("/alerts", get(list).post(post))
        .route("/alerts/groups", get(groups))
        .route("/silences", get(silences::list).post(silences::post))
        .route("/silence/{id}", get(silences::get).delete(silences::delete))
}

async fn status(call: Call, started: i64) -> Answer {
    let routing = store::routing(&call.catalog, call.tenants.first());
    json(json!({
        "cluster": { "status": "disabled", "peers": [] },
        "config": { "original": routing.map(|routing| routing.text).unwrap_or_default() },
        "uptime": rfc3339(started),
        "versionInfo": { "version": env!("CARGO_PKG_VERSION"), "revision": "", "branch": "", "buildUser": "", "buildDate": "", "goVersion": "" },
    }))
}

async fn receivers(call: Call) -> Answer {
    let routings = call
        .tenants
        .iter()
        .filter_map(|tenant| store::routing(&call.catalog, tenant));
    json(
        routings
            .flat_map(|routing| routing.receivers)
            .map(|name| json!({ "name": name }))
            .collect(),
    )
}

async fn list(call: Call) -> Answer {
    json(
        selected(&call)?
            .into_iter()
            .map(|(alert, _)| alert)
            .collect(),
    )
}

async fn groups(call: Call) -> Answer {
    let mut all: BTreeMap<Group, Vec<Value>> = BTreeMap::new();
    for (alert, groups) in selected(&call)? {
        groups
            .into_iter()
            .for_each(|group| all.entry(group).or_default().push(alert.clone()));
    }
    let shown = |((labels, name), alerts)| json!({ "labels": labels, "receiver": { "name": name }, "alerts": alerts });
    json(all.into_iter().map(shown).collect())
}

/// The labels and the receiver of a group.
type Group = (Labels, String);

/// Returns the firing alerts that the parameters select, each with its groups.
fn selected(call: &Call) -> Result<Vec<(Value, Vec<Group>)>, Refusal> {
    let filter = Matchers::parse(&call.all("filter"))?;
    let receiver = call
        .all("receiver")
        .first()
        .map(|pattern| anchored_regex(pattern))
        .transpose()?;
    let fingerprint = |alert: &Alert| format!("{:016x}", alert.fingerprint());
    let mut found = Vec::new();
    for tenant in call.tenants.iter() {
        let (routing, silences) = (
            store::routing(&call.catalog, tenant),
            SILENCES.of(&call.catalog, tenant),
        );
        let mut stored = store::alerts(&call.catalog, &format!("{tenant}/"));
        stored
            .iter_mut()
            .for_each(|(_, alert)| alert.labels = call.api.site.labels(alert));
        let firing: Vec<&Alert> = stored
            .iter()
            .map(|(_, alert)| alert)
            .filter(|alert| alert.is_firing(call.now))
            .collect();
        let muting = Muting::new(routing.as_ref(), &silences, &firing, call.now);
        for alert in firing.iter().filter(|alert| filter.matches(&alert.labels)) {
            let silenced: Vec<&str> = muting
                .silences(alert)
                .into_iter()
                .map(|silence| &*silence.id)
                .collect();
            let inhibited = Vec::from_iter(muting.inhibitor(alert).map(fingerprint));
            let active = silenced.is_empty() && inhibited.is_empty();
            let routes: Vec<_> = routing
                .iter()
                .flat_map(|routing| routing.routes(&alert.labels))
                .collect();
            let wanted = routes.iter().filter(|route| {
                receiver
                    .as_ref()
                    .is_none_or(|r| r.is_match(&route.receiver))
            });
            let groups: Vec<Group> = wanted
                .map(|route| (route.group_labels(&alert.labels), route.receiver.clone()))
                .collect();
            let states = [
                ("active", active),
                ("silenced", !silenced.is_empty()),
                ("inhibited", !inhibited.is_empty()),
            ];
            if states
                .iter()
                .any(|(state, is)| *is && !call.allows(state, "true"))
                || receiver.is_some() && groups.is_empty()
            {
                continue;
            }
            let state = if active { "active" } else { "suppressed" };
            let shown = json!({
                "labels": alert.labels,
                "annotations": alert.annotations,
                "fingerprint": fingerprint(alert),
                // Alertmanager has no such field. The links of messages end with it.
                "id": alert.id,
                "startsAt": rfc3339(alert.starts_at()),
                "updatedAt": rfc3339(alert.updated_at),
                "endsAt": rfc3339(alert.ends_at.unwrap_or(call.now + 4 * MINUTE)),
                "generatorURL": call.api.site.source(alert),
                "receivers": Vec::from_iter(routes.iter().map(|route| json!({ "name": route.receiver }))),
                "status": { "state": state, "silencedBy": silenced, "inhibitedBy": inhibited, "mutedBy": [] },
            });
            found.push((shown, groups));
        }
    }
    Ok(found)
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Postable {
    labels: Labels,
    annotations: Option<Labels>,
    starts_at: String,
    ends_at: String,
    #[serde(rename = "generatorURL")]
    generator_url: String,
}

/// Accepts alerts from another system. Stores the valid ones, and reports the first invalid one.
async fn post(call: Call, body: Bytes) -> Answer {
    let tenant = call.tenant()?;
    let posted: Vec<Value> = serde_json::from_slice(&body)
        .map_err(|error| format!("{error}: send a JSON list of alerts"))?;
    let timeout =
        store::routing(&call.catalog, tenant).map_or(5 * MINUTE, |routing| routing.resolve_timeout);
    let (mut alerts, mut mistake) = (BTreeMap::new(), None);
    for (at, value) in posted.into_iter().enumerate() {
        match read(value, call.now, timeout) {
            Ok(alert) => drop(alerts.insert(alert.fingerprint(), alert)),
            Err(error) => mistake = mistake.or(Some(format!("alert {at}: {error}"))),
        }
    }
    let mut alerts = Vec::from_iter(alerts);
    alerts.sort_by_key(|(_, alert)| alert.rank());

    let mut records = Vec::new();
    let mut room = AlertRoom::new(&call.catalog, tenant);
    for (fingerprint, alert) in alerts {
        let keys = AlertKeys::posted(tenant, fingerprint);
        let open: Vec<_> = ALERTS
            .under(&call.catalog, keys.prefix())
            .filter(|(_, open)| open.is_firing(call.now))
            .collect();
        if open.is_empty() && alert.is_firing(call.now) {
            let record = ALERTS.put(&keys.with_id(&alert.id), &alert);
            if room.admit(&alert, &record) {
                records.push(record);
            } else {
                mistake = Some("there is no room for more alerts: send fewer".into());
            }
        }
        for (
            key,
            Alert {
                id,
                active_at,
                fired_at,
                ..
            },
        ) in open
        {
            records.push(ALERTS.put(
                key,
                &Alert {
                    id,
                    active_at,
                    fired_at,
                    ..alert.clone()
                },
            ));
        }
    }
    call.write([room.displaced, records].concat()).await?;
    mistake.map_or(Ok(Default::default()), |mistake| Err(mistake.into()))
}

fn read(value: Value, now: i64, timeout: i64) -> Result<Alert> {
    let mut posted: Postable = serde_json::from_value(value).map_err(RulerError::syntax)?;
    posted.labels.retain(|_, value| !value.is_empty());
    if posted.labels.is_empty() {
        return Err(RulerError::invalid(
            "labels is empty",
            "give it at least alertname",
        ));
    }
    let end = parse_time("endsAt", &posted.ends_at)?.unwrap_or(now + timeout);
    let start = parse_time("startsAt", &posted.starts_at)?.unwrap_or(now.min(end));
    if end < start {
        return Err(RulerError::invalid(
            "endsAt is before startsAt",
            "correct one of them",
        ));
    }
    let (annotations, generator_url) =
        (posted.annotations.unwrap_or_default(), posted.generator_url);
    Ok(Alert {
        annotations,
        generator_url,
        active_at: start,
        fired_at: Some(start),
        ends_at: Some(end),
        ..Alert::new(posted.labels, now)
    })
}
