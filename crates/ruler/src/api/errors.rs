//! `/api/v1/errors` lists the error groups, and changes their state.

use std::cmp::Reverse;

use axum::Json;
use axum::extract::Path;
use axum::response::IntoResponse;
use axum::routing::get;
use bonghwa_alerting::rfc3339;
use bonghwa_cluster::Catalog;
use bonghwa_model::TenantId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Answer, Call, Refusal, Routes, not_found};
use crate::errors::{Decision, ErrorGroup, State};
use crate::store::{DECISIONS, ERROR_GROUPS};

pub(super) fn routes() -> Routes {
    Routes::new()
        .route("/api/v1/errors", get(list))
        .route("/api/v1/errors/{id}", get(show).post(change))
}

#[derive(Serialize)]
struct List {
    errors: Vec<Group>,
}

#[derive(Serialize)]
struct Group {
    id: String,
    tenant: String,
    service: String,
    environment: String,
    cluster: String,
    service_namespace: String,
    state: State,
    firing: bool,
    overflow: bool,
    count: u64,
    first_seen: String,
    last_seen: String,
    versions: Vec<String>,
    sample: Sample,
}

#[derive(Serialize)]
struct Sample {
    time: String,
    line: String,
    exception_type: String,
    exception_message: String,
    frame: String,
    trace_id: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    state: State,
}

/// Returns a group, with a decision that the ruler may not have applied yet.
pub(crate) fn find(catalog: &Catalog, tenant: &TenantId, id: &str) -> Option<ErrorGroup> {
    let key = format!("{tenant}/{id}");
    let mut group = ERROR_GROUPS.get(catalog, &key)?;
    if let Some(decision) = DECISIONS.get(catalog, &key) {
        group.decide(decision);
    }
    Some(group)
}

/// Stores a user's decision, and returns the group with it.
pub(crate) async fn decide(
    call: &Call,
    tenant: &TenantId,
    id: &str,
    state: State,
) -> Result<ErrorGroup, Refusal> {
    let mut group = find(&call.catalog, tenant, id).ok_or_else(|| not_found("error group"))?;
    let key = format!("{tenant}/{id}");
    // The last decision must win, even if another node's clock is ahead.
    let earlier = DECISIONS
        .get(&call.catalog, &key)
        .map_or(0, |earlier| earlier.at);
    let decision = Decision {
        state,
        at: call.now.max(earlier + 1),
    };
    call.write(vec![DECISIONS.put(&key, &decision)]).await?;
    group.decide(decision);
    Ok(group)
}

async fn list(call: Call) -> Answer {
    let mut states = Vec::new();
    for name in call.all("state") {
        let state = serde_json::from_value::<State>(name.into());
        states.push(state.map_err(|error| format!("`state`: {error}"))?);
    }

    let mut groups = Vec::new();
    for tenant in call.tenants.iter() {
        let prefix = format!("{tenant}/");
        let ids = ERROR_GROUPS
            .raw(&call.catalog, &prefix)
            .map(|(key, _)| &key[prefix.len()..]);
        groups.extend(ids.filter_map(|id| Some((tenant, find(&call.catalog, tenant, id)?))));
    }
    groups.retain(|(_, group)| {
        call.allows("service", &group.service.name)
            && call.allows("environment", &group.service.environment)
            && (states.is_empty() || states.contains(&group.state))
    });
    groups.sort_by_key(|(_, group)| Reverse(group.last_seen));

    let errors = groups
        .into_iter()
        .map(|(tenant, group)| shown(tenant, group))
        .collect();
    Ok(Json(List { errors }).into_response())
}

async fn show(call: Call, Path(id): Path<String>) -> Answer {
    let mut tenants = call.tenants.iter();
    let group = tenants.find_map(|tenant| Some(shown(tenant, find(&call.catalog, tenant, &id)?)));
    Ok(Json(group.ok_or_else(|| not_found("error group"))?).into_response())
}

async fn change(call: Call, Path(id): Path<String>, body: Bytes) -> Answer {
    let Change { state } = serde_json::from_slice(&body)
        .map_err(|error| format!(r#"{error}: send JSON such as {{"state": "resolved"}}"#))?;
    let tenant = call.tenant()?;
    let group = decide(&call, tenant, &id, state).await?;
    Ok(Json(shown(tenant, group)).into_response())
}

fn shown(tenant: &TenantId, group: ErrorGroup) -> Group {
    Group {
        firing: group.firing().or(group.surging()).is_some(),
        id: group.id,
        tenant: tenant.to_string(),
        service: group.service.name,
        environment: group.service.environment,
        cluster: group.service.cluster,
        service_namespace: group.service.namespace,
        state: group.state,
        overflow: group.is_overflow,
        count: group.count,
        first_seen: rfc3339(group.first_seen),
        last_seen: rfc3339(group.last_seen),
        versions: group.versions,
        sample: Sample {
            time: rfc3339(group.sample.time),
            line: group.sample.line,
            exception_type: group.sample.kind,
            exception_message: group.sample.message,
            frame: group.sample.frame,
            trace_id: group.sample.trace_id,
        },
    }
}
