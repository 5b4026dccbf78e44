//! Pages for browsers, made for phones. They have no scripts. Their links are relative, so they
//! work behind a prefix.

mod alert;
mod errors;
mod instance;
mod telemetry;

use std::sync::Arc;

use axum::Router;
use axum::extract::Path;
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use bonghwa_alerting::{Alert, Locale};
use http::{StatusCode, header};
use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::api::{Answer, Api, Call, Routes};
use crate::service::Service;

/// Returns the pages that messages link to. They need no credentials, and they may have a listener
/// of their own.
pub fn linked_pages(api: Arc<Api>) -> Router {
    let routes = Routes::new()
        .route("/alerts/{id}", get(alert::show))
        .route(
            "/alerts/{id}/silence",
            get(alert::confirm).post(alert::silence),
        )
        .route("/alerts/{id}/decide", post(alert::decide))
        .route("/runbooks/{name}", get(runbook_page));
    routes.with_state(api)
}

/// Marks the requests to a listener that also serves the console.
#[derive(Clone, Copy)]
pub(crate) struct HasConsole;

/// Returns the route with which a form ends a silence.
pub(crate) fn routes() -> Routes {
    Routes::new().route("/silences/{id}", post(end_silence))
}

async fn end_silence(call: Call, id: Path<String>) -> Answer {
    crate::api::silences::delete(call, id).await?;
    Ok(Redirect::to("../silences").into_response())
}

fn page(locale: Locale, title: &str, body: Markup) -> Response {
    let page = html! {
        (DOCTYPE)
        html lang=(locale.pick("en", "ko")) {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            meta name="robots" content="noindex";
            title { (title) " · Bonghwa" }
            style { (PreEscaped(include_str!("style.css"))) }
            body { (body) }
        }
    };
    let headers = [
        (
            header::CONTENT_SECURITY_POLICY,
            "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'",
        ),
        // Anyone who knows an alert's URL can open it, so keep the URL out of referrers and caches.
        // With `no-referrer`, a form would send `Origin: null`, and the gate would refuse it.
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, Html(page.into_string())).into_response()
}

fn missing(locale: Locale) -> Response {
    let text = locale.pick(
        "This link is wrong, or its alert ended long ago.",
        "잘못된 링크이거나 오래전에 끝난 알림입니다.",
    );
    (
        StatusCode::NOT_FOUND,
        page(locale, "404", html! { p { (text) } }),
    )
        .into_response()
}

fn state(alert: &Alert, locale: Locale, now: i64) -> &'static str {
    match (alert.is_resolved(now), alert.fired_at) {
        (true, _) if alert.is_closed() => locale.pick("⚪ Closed", "⚪ 종료"),
        (true, _) => locale.pick("✅ Resolved", "✅ 해결"),
        (false, Some(_)) => locale.pick("🔴 Firing", "🔴 발생"),
        (false, None) => locale.pick("🟡 Pending", "🟡 대기"),
    }
}

/// Returns the name of an alert's service, with its environment, cluster and endpoint.
fn service_name(alert: &Alert) -> String {
    let Service {
        environment,
        cluster,
        ..
    } = Service::of_labels(&alert.labels);
    let mut parts = vec![
        alert.service(),
        &environment,
        &cluster,
        alert.label("span_name"),
    ];
    parts.retain(|part| !part.is_empty());
    parts.dedup();
    parts.join(" · ")
}

/// Renders a built-in runbook. Its Markdown is trusted, because it is part of Bonghwa.
fn runbook(alert: &str, locale: Locale) -> Option<Markup> {
    let mut out = String::new();
    pulldown_cmark::html::push_html(
        &mut out,
        pulldown_cmark::Parser::new(crate::rules::runbook(alert, locale)?),
    );
    Some(PreEscaped(out))
}

async fn runbook_page(call: Call, Path(name): Path<String>) -> Response {
    let locale = call.api.site.locale;
    runbook(&name, locale).map_or_else(|| missing(locale), |body| page(locale, &name, body))
}
