//! Mimir's APIs that set a tenant's rule groups and its Alertmanager configuration. Loki's ruler
//! API has the same form, and keeps its groups apart.

use std::collections::BTreeMap;

use axum::extract::Path;
use axum::response::IntoResponse;
use axum::routing::get;
use bonghwa_promconfig::read::read;
use bonghwa_promconfig::{file, yaml};
use bytes::Bytes;
use http::{StatusCode, header};
use serde::{Deserialize, Serialize};

use super::{Answer, Call, Refusal, Routes, not_found};
use crate::room;
use crate::rules::{GroupSpec, Provenance, PublishedGroup};
use crate::store::{CONFIGS, GROUPS, TenantConfig};

pub(super) fn routes() -> Routes {
    let groups = Routes::new()
        .route("/", get(get_groups))
        .route(
            "/{namespace}",
            get(get_groups).post(set_group).delete(delete_groups),
        )
        .route(
            "/{namespace}/{group}",
            get(get_groups).delete(delete_groups),
        );
    let of_loki = groups.clone().layer(axum::Extension(Provenance::LokiApi));
    Routes::new()
        .nest("/mimir/prometheus/config/v1/rules", groups)
        .nest("/loki/api/v1/rules", of_loki.clone())
        .nest("/api/prom/rules", of_loki)
        .route(
            "/mimir/api/v1/alerts",
            get(get_config).post(set_config).delete(delete_config),
        )
}

#[derive(Deserialize)]
struct Place {
    namespace: Option<String>,
    group: Option<String>,
}

/// Returns the rule groups at an API path. This API does not show groups that come from files.
fn groups(call: &Call, place: &Place) -> Result<Vec<PublishedGroup>, Refusal> {
    let mut groups: Vec<_> = call
        .tenants
        .iter()
        .flat_map(|tenant| GROUPS.of(&call.catalog, tenant))
        .collect();
    let fits = |wanted: &Option<String>, name: &String| {
        wanted.as_ref().is_none_or(|wanted| wanted == name)
    };
    groups.retain(|g| {
        g.provenance == call.provenance
            && fits(&place.namespace, &g.namespace)
            && fits(&place.group, &g.spec.name)
    });
    groups.sort_by(|a, b| a.spec.name.cmp(&b.spec.name));
    if groups.is_empty() && place.namespace.is_some() {
        Err(not_found("rule group"))
    } else {
        Ok(groups)
    }
}

async fn get_groups(call: Call, Path(place): Path<Place>) -> Answer {
    let mut namespaces: BTreeMap<String, Vec<GroupSpec>> = BTreeMap::new();
    for mut group in groups(&call, &place)? {
        if call.provenance == Provenance::LokiApi && group.spec.is_logql() {
            // Loki's clients do not know this key.
            group.spec.language = None;
        }
        namespaces
            .entry(group.namespace)
            .or_default()
            .push(group.spec);
    }
    if place.group.is_some() {
        as_yaml(&namespaces.values().flatten().next())
    } else {
        as_yaml(&namespaces)
    }
}

async fn set_group(call: Call, Path(namespace): Path<String>, body: Bytes) -> Answer {
    let mut problems = Vec::new();
    let spec = GroupSpec::read(yaml(&file::decode(&body)?)?, call.provenance, &mut problems)?;
    if !spec.source_tenants.is_empty() {
        problems.push(
            "`source_tenants` reads other tenants, which a request may not do: use a rule file"
                .into(),
        );
    }
    if !problems.is_empty() {
        return Err(problems.join("\n").into());
    }
    let group = PublishedGroup {
        namespace,
        provenance: call.provenance,
        spec,
    };
    let key = group.key(call.tenant()?);
    let record = GROUPS.put(&key, &group);
    room::for_group(&call.catalog, &key, &record)?;
    call.write(vec![record]).await?;
    accepted()
}

async fn delete_groups(call: Call, Path(place): Path<Place>) -> Answer {
    let tenant = call.tenant()?;
    call.write(
        groups(&call, &place)?
            .iter()
            .map(|group| GROUPS.remove(&group.key(tenant)))
            .collect(),
    )
    .await?;
    accepted()
}

async fn get_config(call: Call) -> Answer {
    as_yaml(
        &CONFIGS
            .get(&call.catalog, call.tenant()?.as_str())
            .ok_or_else(|| not_found("configuration"))?,
    )
}

async fn set_config(call: Call, body: Bytes) -> Answer {
    if !call.api.tenant_receivers {
        let message = "a tenant's receivers make the ruler call any address: allow that with ruler.tenant_receivers";
        return Err(Refusal(StatusCode::FORBIDDEN, message.into()));
    }
    let stored: TenantConfig = read(yaml(&file::decode(&body)?)?, "")?;
    let config = stored
        .compile()
        .map_err(|error| format!("alertmanager_config: {error}"))?;
    if !config.problems.is_empty() {
        return Err(config.problems.join("\n").into());
    }
    call.write(vec![CONFIGS.put(call.tenant()?.as_str(), &stored)])
        .await?;
    Ok((StatusCode::CREATED, config.unsupported.join("\n")).into_response())
}

async fn delete_config(call: Call) -> Answer {
    call.write(vec![CONFIGS.remove(call.tenant()?.as_str())])
        .await?;
    Ok(Default::default())
}

fn accepted() -> Answer {
    Ok((
        StatusCode::ACCEPTED,
        axum::Json(serde_json::json!({ "status": "success" })),
    )
        .into_response())
}

fn as_yaml(value: &impl Serialize) -> Answer {
    Ok((
        [(header::CONTENT_TYPE, "application/yaml")],
        serde_yaml_ng::to_string(value).map_err(|e| e.to_string())?,
    )
        .into_response())
}
