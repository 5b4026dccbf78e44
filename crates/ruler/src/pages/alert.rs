//! The pages that show one alert and let the user silence it.

use axum::Form;
use axum::extract::Path;
use axum::response::{IntoResponse, Redirect, Response};
use bonghwa_alerting::{Alert, Muting, Silence, SilenceMatcher, annotation, clip};
use maud::{Markup, html};
use serde::Deserialize;
use serde_json::json;

use super::{missing, page, runbook, state, telemetry};
use crate::HOUR;
use crate::api::{Answer, Call, silences};
use crate::store::{self, ALERTS, GROUPS, HISTORY, SILENCES, group_of, hashed, tenant_of};

/// The silence durations that the user can choose from, in hours.
const HOURS: [i64; 3] = [1, 4, 24];

/// Returns the alert with an id, and its key.
fn find<'a>(call: &'a Call, id: &str) -> Option<(&'a str, Alert)> {
    let mut keys = ALERTS
        .raw(&call.catalog, "")
        .chain(HISTORY.raw(&call.catalog, ""))
        .map(|(key, _)| key);
    let key = keys.find(|key| key.rsplit('/').next() == Some(id))?;
    store::alerts(&call.catalog, key)
        .pop()
        .or_else(|| Some((key, HISTORY.get(&call.catalog, key)?)))
}

/// Returns the expression of the alert's rule, if it is PromQL.
fn promql(call: &Call, key: &str) -> Option<bonghwa_promql::Query> {
    let spec = GROUPS.get(&call.catalog, group_of(key))?.spec;
    let at = spec
        .rule_ids()
        .iter()
        .position(|id| key.split('/').nth(2) == Some(id))?;
    bonghwa_promql::Query::parse(&spec.rules[at].expr).ok()
}

pub(super) async fn show(call: Call, Path(id): Path<String>) -> Response {
    let locale = call.api.site.locale;
    let Some((key, alert)) = find(&call, &id) else {
        return missing(locale);
    };
    let (silences, query) = (
        SILENCES.of(&call.catalog, &tenant_of(key)),
        promql(&call, key),
    );
    let notified = Alert {
        labels: call.api.site.labels(&alert),
        ..Alert::default()
    };
    let until = Muting::new(None, &silences, &[], call.now)
        .silences(&notified)
        .iter()
        .map(|silence| silence.ends_at)
        .max();
    let explore = explore(&call, &alert, query.as_ref().map(|query| query.text()));
    let telemetry = match &call.api.data {
        Some(data) => {
            telemetry::sections(&data.of([tenant_of(key)]), &alert, query, locale, call.now).await
        }
        None => Markup::default(),
    };
    let body = html! {
        (heading(&call, &alert))
        @for cause in alert.annotation(annotation::CAUSE).lines() { p.cause { "🔎 " (cause) } }
        @if let Some(until) = until.map(|until| locale.time(until, call.now)) {
            p { "🔕 " (locale.pick(format!("Silenced until {until}"), format!("{until}까지 알림 꺼짐"))) }
        } @else if !alert.is_resolved(call.now) {
            a.button href={ (id) "/silence" } { (locale.pick("Silence", "알림 끄기")) }
        }
        @if let Some(url) = alert.runbook() { a.button href=(url) { (locale.pick("Runbook", "런북")) } }
        @if let Some(url) = explore { a.button href=(url) { "Grafana" } }
        (telemetry)
        h2 { (locale.pick("Labels", "레이블")) }
        table { @for (name, value) in &alert.labels { tr { th { (clip(name, 24)) } td { (clip(value, 1000)) } } } }
        section { (runbook(alert.label("alertname"), locale).unwrap_or_default()) }
    };
    page(locale, alert.title(), body)
}

fn heading(call: &Call, alert: &Alert) -> Markup {
    let (locale, now) = (call.api.site.locale, call.now);
    html! {
        div { b { (state(alert, locale, now)) } " · " (locale.period(alert.starts_at(), alert.ends_at.filter(|end| *end <= now), now)) }
        h1 { (clip(alert.title(), 100)) @if !alert.service().is_empty() { ": " (clip(alert.service(), 100)) } }
        p { (alert.summary()) }
    }
}

/// Returns a link to Grafana's Explore, with the data sources of `deploy/grafana`.
fn explore(call: &Call, alert: &Alert, promql: Option<&str>) -> Option<url::Url> {
    let (source, query) = match promql {
        Some(expr) => ("bonghwa-metrics", json!({ "refId": "A", "expr": expr })),
        None => (
            "bonghwa-traces",
            json!({ "refId": "A", "queryType": "traceql", "query": alert.annotations.get(annotation::TRACE_ID)? }),
        ),
    };
    let range = json!({ "from": (alert.active_at - HOUR).to_string(), "to": alert.ends_at.unwrap_or(call.now).to_string() });
    let panes =
        json!({ "a": { "datasource": source, "queries": [query], "range": range } }).to_string();
    url::Url::parse_with_params(
        &format!("{}/explore", call.api.site.grafana_url),
        [("schemaVersion", "1"), ("panes", &panes)],
    )
    .ok()
}

/// Asks the user to confirm a silence. Link previews fetch this page, so a GET must change nothing.
pub(super) async fn confirm(call: Call, Path(id): Path<String>) -> Response {
    let locale = call.api.site.locale;
    let Some((_, alert)) = find(&call, &id) else {
        return missing(locale);
    };
    let body = html! {
        (heading(&call, &alert))
        @if !alert.is_resolved(call.now) {
            h2 { (locale.pick("Silence this alert for everybody?", "모든 사람에게 이 알림을 끌까요?")) }
            form method="post" { @for hours in HOURS { button name="hours" value=(hours) { (hours) (locale.pick(" h", "시간")) } } }
        }
        p { a href={ "../" (id) } { (locale.pick("Back to the alert", "알림으로 돌아가기")) } }
    };
    page(locale, alert.title(), body)
}

#[derive(Deserialize)]
pub(super) struct Chosen {
    hours: i64,
}

pub(super) async fn silence(
    call: Call,
    Path(id): Path<String>,
    Form(Chosen { hours }): Form<Chosen>,
) -> Answer {
    let Some((key, alert)) = find(&call, &id) else {
        return Ok(missing(call.api.site.locale));
    };
    // Create no silence for a resolved alert. Otherwise an old link could silence the next outage.
    if !alert.is_resolved(call.now) {
        let silence = Silence {
            // Derive the silence's id from the alert's id, so that using the link again creates no
            // second silence.
            id: silences::uuid(&hashed(&[&id]).repeat(2)),
            matchers: alert
                .labels
                .into_iter()
                .map(|(name, value)| SilenceMatcher {
                    name,
                    value,
                    ..Default::default()
                })
                .collect(),
            starts_at: call.now,
            ends_at: call.now + hours.clamp(HOURS[0], HOURS[2]) * HOUR,
            updated_at: call.now,
            created_by: "link".into(),
            comment: "Silenced on the alert's page".into(),
        };
        silences::save(&call, &tenant_of(key), silence).await?;
    }
    Ok(Redirect::to(&format!("../{id}")).into_response())
}
