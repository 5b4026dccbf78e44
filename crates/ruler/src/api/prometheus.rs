//! Prometheus' `/rules`, `/alerts` and `/alertmanagers`.

use axum::routing::get;
use bonghwa_alerting::{Alert, rfc3339};
use bonghwa_promconfig::Span;
use serde_json::{Value, json};

use super::{Answer, Call, Routes};
use crate::alert_key::{AlertKey, AlertKeys, RaisedBy};
use crate::rules::{Provenance, PublishedGroup, RuleSpec};
use crate::store::{self, GROUPS, STATUS};

pub(super) fn routes() -> Routes {
    Routes::new()
        .route("/rules", get(rules))
        .route("/alerts", get(alerts))
        .route("/alertmanagers", get(alertmanagers))
}

fn success(data: Value) -> Answer {
    super::json(json!({ "status": "success", "data": data }))
}

async fn alertmanagers(call: Call) -> Answer {
    let urls = call
        .api
        .alertmanager_urls
        .iter()
        .filter_map(|url| url::Url::parse(url).ok());
    // Show only the origin and path, so that a user name and password in the URL stay hidden.
    let shown = |url: url::Url| {
        format!(
            "{}{}/api/v2/alerts",
            url.origin().ascii_serialization(),
            url.path().trim_end_matches('/')
        )
    };
    success(
        json!({ "activeAlertmanagers": Vec::from_iter(urls.map(|url| json!({ "url": shown(url) }))), "droppedAlertmanagers": [] }),
    )
}

async fn alerts(call: Call) -> Answer {
    let prefixes: Vec<String> = match call.provenance {
        Provenance::LokiApi => groups(&call)
            .iter()
            .map(|(key, _)| format!("{key}/"))
            .collect(),
        _ => call
            .tenants
            .iter()
            .map(|tenant| format!("{tenant}/"))
            .collect(),
    };
    success(
        json!({ "alerts": Vec::from_iter(prefixes.iter().flat_map(|prefix| active(&call, prefix))) }),
    )
}

/// Returns the caller's groups with their keys. Loki's API shows only those in LogQL.
fn groups(call: &Call) -> Vec<(&str, PublishedGroup)> {
    let all = call
        .tenants
        .iter()
        .flat_map(|tenant| GROUPS.under(&call.catalog, &format!("{tenant}/")));
    all.filter(|(_, group)| call.provenance != Provenance::LokiApi || group.spec.is_logql())
        .collect()
}

fn active(call: &Call, prefix: &str) -> Vec<Value> {
    let shown = |(_, alert): (_, Alert)| {
        json!({
            "labels": alert.labels,
            "annotations": alert.annotations,
            "state": if alert.fired_at.is_some() { "firing" } else { "pending" },
            "activeAt": rfc3339(alert.active_at),
            "value": alert.value,
        })
    };
    let all = store::alerts(&call.catalog, prefix).into_iter();
    all.filter(|(key, alert)| {
        alert.ends_at.is_none() && AlertKey::source_of(key) != Some(RaisedBy::Client)
    })
    .map(shown)
    .collect()
}

async fn rules(call: Call) -> Answer {
    let mut groups = groups(&call);
    groups.retain(|(_, group)| {
        call.allows("file[]", &group.namespace) && call.allows("rule_group[]", &group.spec.name)
    });
    groups.sort_by_cached_key(|(_, group)| (group.namespace.clone(), group.spec.name.clone()));
    success(
        json!({ "groups": Vec::from_iter(groups.iter().filter_map(|(key, published)| group(&call, key, published))) }),
    )
}

fn group(
    call: &Call,
    key: &str,
    PublishedGroup {
        namespace, spec, ..
    }: &PublishedGroup,
) -> Option<Value> {
    let status = STATUS.get(&call.catalog, key).unwrap_or_default();
    let mut rules = Vec::new();
    for (at, (id, rule)) in spec.rule_ids().into_iter().zip(&spec.rules).enumerate() {
        let (kind, mut shown) = match rule.record.is_empty() {
            true => (
                "alert",
                alerting(call, rule, AlertKeys::of_rule(key, &id).prefix()),
            ),
            false => ("record", json!({ "type": "recording" })),
        };
        let (health, seconds, error) = match status.rules.get(at) {
            Some((seconds, error)) => (
                if error.is_some() { "err" } else { "ok" },
                *seconds,
                error.as_deref(),
            ),
            None => ("unknown", 0.0, None),
        };
        let common = json!({
            "name": rule.name(),
            "query": rule.expr,
            "labels": std::collections::BTreeMap::from_iter(spec.labels.iter().chain(&rule.labels)),
            "health": health,
            "lastError": error.unwrap_or_default(),
            "evaluationTime": seconds,
            "lastEvaluation": rfc3339(status.evaluated_at),
        });
        shown.as_object_mut()?.extend(common.as_object()?.clone());
        rules.extend(
            (call.allows("type", kind) && call.allows("rule_name[]", rule.name())).then_some(shown),
        );
    }
    (!rules.is_empty()).then(|| {
        json!({
            "name": spec.name,
            "file": namespace,
            "rules": rules,
            "interval": spec.interval.map_or(status.interval, Span::millis) as f64 / 1e3,
            "limit": spec.limit.unwrap_or(0),
            "evaluationTime": status.rules.iter().map(|(seconds, _)| seconds).sum::<f64>(),
            "lastEvaluation": rfc3339(status.evaluated_at),
        })
    })
}

fn alerting(call: &Call, rule: &RuleSpec, prefix: &str) -> Value {
    let (alerts, seconds) = (active(call, prefix), |span: Option<Span>| {
        span.map_or(0.0, |span| span.0.as_secs_f64())
    });
    let state = ["firing", "pending"]
        .into_iter()
        .find(|state| alerts.iter().any(|alert| alert["state"] == *state));
    json!({
        "type": "alerting",
        "state": state.unwrap_or("inactive"),
        "duration": seconds(rule.r#for),
        "keepFiringFor": seconds(rule.keep_firing_for),
        "annotations": rule.annotations,
        "alerts": if call.allows("exclude_alerts", "false") { alerts } else { Vec::new() },
    })
}
