//! Silences in Alertmanager's API v2.

use axum::extract::Path;
use bonghwa_alerting::{Matchers, Silence, SilenceMatcher, parse_time, random_id, rfc3339};
use bonghwa_model::TenantId;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Answer, Call, Refusal, json, not_found};
use crate::room;
use crate::store::SILENCES;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Postable {
    id: Option<String>,
    matchers: Vec<SilenceMatcher>,
    starts_at: String,
    ends_at: String,
    created_by: String,
    comment: String,
}

pub(super) async fn list(call: Call) -> Answer {
    let filter: Vec<SilenceMatcher> = Matchers::parse(&call.all("filter"))?.into();
    let mut all: Vec<Silence> = call
        .tenants
        .iter()
        .flat_map(|tenant| SILENCES.of(&call.catalog, tenant))
        .collect();
    all.retain(|silence| {
        filter
            .iter()
            .all(|matcher| silence.matchers.contains(matcher))
    });
    all.sort_by_key(|silence| {
        (
            silence.ends_at <= call.now,
            silence.ends_at.abs_diff(call.now),
        )
    });
    json(all.iter().map(|silence| shown(silence, call.now)).collect())
}

pub(super) async fn get(call: Call, Path(id): Path<String>) -> Answer {
    json(shown(&find(&call, &id)?, call.now))
}

pub(super) async fn post(call: Call, body: Bytes) -> Answer {
    let Postable {
        id,
        matchers,
        starts_at,
        ends_at,
        created_by,
        comment,
    } = serde_json::from_slice(&body)
        .map_err(|error| format!("{error}: send a silence as JSON"))?;
    let earlier = id
        .filter(|id| !id.is_empty())
        .map(|id| find(&call, &id))
        .transpose()?;
    let silence = Silence {
        id: earlier
            .filter(|earlier| earlier.ends_at > call.now)
            .map(|earlier| earlier.id)
            .unwrap_or_default(),
        starts_at: parse_time("startsAt", &starts_at)?.unwrap_or(call.now),
        ends_at: parse_time("endsAt", &ends_at)?.unwrap_or(0),
        updated_at: call.now,
        matchers,
        created_by,
        comment,
    };
    json(json!({ "silenceID": save(&call, call.tenant()?, silence).await? }))
}

pub(crate) async fn delete(call: Call, Path(id): Path<String>) -> Answer {
    let (tenant, silence, now) = (call.tenant()?, find(&call, &id)?, call.now);
    let ended = Silence {
        starts_at: silence.starts_at.min(now),
        ends_at: silence.ends_at.min(now),
        updated_at: now,
        ..silence
    };
    call.write(vec![SILENCES.put(&format!("{tenant}/{id}"), &ended)])
        .await?;
    Ok(Default::default())
}

/// Checks and stores a silence, and returns its id. A silence without an id gets a new one.
pub(crate) async fn save(
    call: &Call,
    tenant: &TenantId,
    mut silence: Silence,
) -> Result<String, Refusal> {
    silence.compiled()?;
    if silence.ends_at <= silence.starts_at.max(call.now) {
        return Err(
            "endsAt is missing, past, or before startsAt: give a later time"
                .to_owned()
                .into(),
        );
    }
    if silence.id.is_empty() {
        silence.id = uuid(&random_id());
    }
    let record = SILENCES.put(&format!("{tenant}/{}", silence.id), &silence);
    call.write(room::for_silence(&call.catalog, tenant, record, call.now)?)
        .await?;
    Ok(silence.id)
}

/// Formats 32 hex digits as the UUID that Alertmanager's clients expect.
pub(crate) fn uuid(digits: &str) -> String {
    [0..8, 8..12, 12..16, 16..20, 20..32]
        .map(|part| digits.get(part).unwrap_or_default())
        .join("-")
}

fn find(call: &Call, id: &str) -> Result<Silence, Refusal> {
    call.tenants
        .iter()
        .find_map(|tenant| SILENCES.get(&call.catalog, &format!("{tenant}/{id}")))
        .ok_or_else(|| not_found("silence"))
}

fn shown(silence: &Silence, now: i64) -> Value {
    json!({
        "id": silence.id,
        "status": { "state": silence.state(now) },
        "matchers": silence.matchers,
        "startsAt": rfc3339(silence.starts_at),
        "endsAt": rfc3339(silence.ends_at),
        "updatedAt": rfc3339(silence.updated_at),
        "createdBy": silence.created_by,
        "comment": silence.comment,
    })
}
