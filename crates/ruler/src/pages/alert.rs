//! The pages that show one alert, and let the user silence it or decide about its error.

use axum::extract::Path;
use axum::extract::rejection::FormRejection;
use axum::response::{IntoResponse, Redirect, Response};
use axum::{Extension, Form};
use bonghwa_alerting::{Alert, Labels, Muting, Silence, SilenceMatcher, Site, annotation, clip};
use maud::{Markup, html};
use serde::Deserialize;
use serde_json::json;

use super::{HasConsole, missing, page, runbook, service_name, state, telemetry};
use crate::alert_key::{AlertKey, RaisedBy};
use crate::api::{self, Answer, Call, Refusal, silences};
use crate::errors::{ErrorGroup, GROUP_LABEL, State};
use crate::service::Service;
use crate::store::{self, ALERTS, GROUPS, HISTORY, SILENCES, hashed, tenant_of};
use crate::watch::WATCHER;
use crate::{DAY, HOUR, TimeRange};

/// The silence durations that the user can choose from, in hours.
const HOURS: [i64; 3] = [1, 4, 24];

/// Returns the alert with an id, and its key.
fn find<'a>(call: &'a Call, id: &str) -> Option<(&'a str, Alert)> {
    let mut keys = ALERTS
        .raw(&call.catalog, "")
        .chain(HISTORY.raw(&call.catalog, ""))
        .map(|(key, _)| key);
    let key = keys.find(|key| AlertKey::parse(key).is_some_and(|key| key.id == id))?;
    store::alerts(&call.catalog, key)
        .pop()
        .or_else(|| Some((key, HISTORY.get(&call.catalog, key)?)))
}

/// Returns the expression of the alert's rule, if it is PromQL.
fn promql(call: &Call, key: &str) -> Option<bonghwa_promql::Query> {
    let RaisedBy::Rule { group, rule } = AlertKey::source_of(key)? else {
        return None;
    };
    let spec = GROUPS.get(&call.catalog, group)?.spec;
    let at = spec.rule_ids().iter().position(|id| id == rule)?;
    let rule = Some(&spec.rules[at]).filter(|rule| !rule.annotations.contains_key(WATCHER))?;
    bonghwa_promql::Query::parse(&rule.expr).ok()
}

fn error_group(call: &Call, key: &str, alert: &Alert) -> Option<ErrorGroup> {
    api::errors::find(
        &call.catalog,
        &tenant_of(key),
        alert.labels.get(GROUP_LABEL)?,
    )
}

pub(super) async fn show(
    call: Call,
    Path(id): Path<String>,
    console: Option<Extension<HasConsole>>,
) -> Response {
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
    let group = error_group(&call, key, &alert);
    let telemetry = match &call.api.data {
        Some(data) => {
            let reader = data.of([tenant_of(key)]);
            telemetry::sections(
                &reader,
                &alert,
                group.as_ref(),
                query,
                &call.api.site,
                call.now,
            )
            .await
        }
        None => Markup::default(),
    };
    let body = html! {
        (heading(&call, &alert))
        @for cause in alert.annotation(annotation::CAUSE).lines() { p.cause { b { (locale.likely_cause()) } " " (cause) } }
        @if console.is_some() {
            a.button href={ "../ui/#/alerts/" (id) "?tenant=" (tenant_in_url(key)) } { (locale.pick("Investigate", "원인 살펴보기")) }
        }
        @if let Some(until) = until.map(|until| locale.time(until, call.now)) {
            p { "🔕 " (locale.pick(format!("Silenced until {until}"), format!("{until}까지 알림 꺼짐"))) }
        } @else if !alert.is_resolved(call.now) {
            a.button href={ (id) "/silence" } { (locale.pick("Silence", "알림 끄기")) }
        }
        (decisions(&call, &alert, group.as_ref()))
        @if let Some(url) = alert.runbook() { a.button href=(url) { (locale.pick("Runbook", "런북")) } }
        @if let Some(url) = explore { a.button href=(url) { "Grafana" } }
        (telemetry)
        h2 { (locale.pick("Labels", "레이블")) }
        table { @for (name, value) in &alert.labels { tr { th { (clip(name, 24)) } td { (clip(value, 1000)) } } } }
        section { (runbook(alert.label("alertname"), locale).unwrap_or_default()) }
    };
    page(locale, alert.title(), body)
}

fn tenant_in_url(key: &str) -> String {
    url::form_urlencoded::byte_serialize(tenant_of(key).as_str().as_bytes()).collect()
}

fn heading(call: &Call, alert: &Alert) -> Markup {
    let (locale, now) = (call.api.site.locale, call.now);
    html! {
        div { b { (state(alert, locale, now)) } " · " (locale.period(alert.starts_at(), alert.ends_at.filter(|end| *end <= now), now)) }
        h1 { (clip(alert.title(), 100)) @if !alert.service().is_empty() { ": " (clip(&service_name(alert), 150)) } }
        p { @if alert.is_resolved(now) { (alert.last_summary(locale)) } @else { (alert.summary()) } }
    }
}

/// Returns the choices that an alert's link allows. As with silences, the link of an alert that has
/// ended must not hide the next outage.
fn choices(alert: &Alert, group: Option<&ErrorGroup>, now: i64) -> &'static [Choice] {
    match (group.map(|group| group.state), alert.is_resolved(now)) {
        (Some(State::Ignored), _) => &[Choice::Reopen],
        (Some(State::Open), false) => &[Choice::Resolve, Choice::Ignore],
        (Some(State::Open), true) if group.is_some_and(|group| group.firing().is_none()) => {
            &[Choice::Resolve]
        }
        (None, false) if may_be_a_job(alert) => &[Choice::Exclude],
        _ => &[],
    }
}

/// Returns whether the pack has found a service down. A user's rule of the same name may lack the
/// labels that keep a silence to one service.
fn may_be_a_job(alert: &Alert) -> bool {
    alert.label("alertname") == "ServiceDown"
        && alert.annotations.contains_key(annotation::BEGAN_AT)
        && !alert.label("service").is_empty()
}

fn decisions(call: &Call, alert: &Alert, group: Option<&ErrorGroup>) -> Markup {
    let locale = call.api.site.locale;
    let button = |choice: &Choice| match choice {
        Choice::Resolve => ("resolve", locale.pick("Resolve", "해결")),
        Choice::Ignore => ("ignore", locale.pick("Ignore", "무시")),
        Choice::Reopen => ("reopen", locale.pick("Stop ignoring", "무시 해제")),
        Choice::Exclude => (
            "exclude",
            locale.pick("It is a job: stop watching", "배치 작업: 감시 제외"),
        ),
    };
    html! {
        form.inline method="post" action={ (alert.id) "/decide" } {
            @for (value, text) in choices(alert, group, call.now).iter().map(button) {
                button name="choice" value=(value) { (text) }
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Choice {
    Resolve,
    Ignore,
    Reopen,
    /// Silences `ServiceDown` for the service, for ten years.
    Exclude,
}

#[derive(Deserialize)]
pub(super) struct Decided {
    choice: Choice,
}

pub(super) async fn decide(
    call: Call,
    Path(id): Path<String>,
    form: Result<Form<Decided>, FormRejection>,
) -> Answer {
    let Some((key, alert)) = find(&call, &id) else {
        return Ok(missing(call.api.site.locale));
    };
    let choice = form.map_err(|error| error.body_text())?.choice;
    let group = error_group(&call, key, &alert);

    if choices(&alert, group.as_ref(), call.now).contains(&choice) {
        let tenant = tenant_of(key);
        let set = |state| api::errors::decide(&call, &tenant, alert.label(GROUP_LABEL), state);
        match choice {
            Choice::Resolve => drop(set(State::Resolved).await?),
            Choice::Ignore => drop(set(State::Ignored).await?),
            Choice::Reopen => drop(set(State::Open).await?),
            Choice::Exclude => exclude(&call, key, &alert).await?,
        }
    }
    Ok(Redirect::to(&format!("../{id}")).into_response())
}

async fn exclude(call: &Call, key: &str, alert: &Alert) -> Result<(), Refusal> {
    // An absent label must stay absent, or the silence would cover the service in all environments.
    let names = Service::label_names().chain(["alertname"]);
    let labels = names
        .map(|name| (name.into(), alert.label(name).into()))
        .collect();
    let silence = Silence {
        comment: "Excluded on the alert's page, as a job".into(),
        ..silence_of(call, &alert.id, labels, 3650 * DAY)
    };
    silences::save(call, &tenant_of(key), silence)
        .await
        .map(drop)
}

/// Creates the silence of an alert's page. Its id comes from the alert's id, so that using the link
/// again creates no second silence.
fn silence_of(call: &Call, id: &str, labels: Labels, millis: i64) -> Silence {
    let matcher = |(name, value)| SilenceMatcher {
        name,
        value,
        ..Default::default()
    };
    Silence {
        id: silences::uuid(&hashed(&[id]).repeat(2)),
        matchers: labels.into_iter().map(matcher).collect(),
        starts_at: call.now,
        ends_at: call.now + millis,
        updated_at: call.now,
        created_by: "link".into(),
        comment: "Silenced on the alert's page".into(),
    }
}

/// Returns a link to Grafana's Explore, with the data sources of `deploy/grafana`.
fn explore(call: &Call, alert: &Alert, promql: Option<&str>) -> Option<url::Url> {
    let site = &call.api.site;
    let period = TimeRange::new(alert.began_at() - HOUR, alert.ends_at.unwrap_or(call.now));
    match promql {
        Some(expr) => grafana(
            site,
            "bonghwa-metrics",
            json!({ "refId": "A", "expr": expr }),
            period,
        ),
        None => explore_trace(site, alert.annotations.get(annotation::TRACE_ID)?, period),
    }
}

pub(super) fn explore_trace(site: &Site, id: &str, period: TimeRange) -> Option<url::Url> {
    let query = json!({ "refId": "A", "queryType": "traceql", "query": id });
    grafana(site, "bonghwa-traces", query, period)
}

fn grafana(
    site: &Site,
    source: &str,
    query: serde_json::Value,
    TimeRange { from, to }: TimeRange,
) -> Option<url::Url> {
    let range = json!({ "from": from.to_string(), "to": to.to_string() });
    let panes = json!({ "a": { "datasource": source, "queries": [query], "range": range } });
    let parameters = [("schemaVersion", "1"), ("panes", &panes.to_string())];
    url::Url::parse_with_params(&format!("{}/explore", site.grafana_url), parameters).ok()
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
        let millis = hours.clamp(HOURS[0], HOURS[2]) * HOUR;
        let silence = silence_of(&call, &id, alert.labels, millis);
        silences::save(&call, &tenant_of(key), silence).await?;
    }
    Ok(Redirect::to(&format!("../{id}")).into_response())
}
