//! The overview page, and the page that lists silences.

use axum::extract::Path;
use axum::response::{IntoResponse, Redirect, Response};
use bonghwa_alerting::clip;
use maud::{Markup, html};

use super::{page, service_name, state};
use crate::api::{self, Answer, Call};
use crate::error::Result;
use crate::errors::error_line;
use crate::rows::Row;
use crate::store::{self, ALERTS, SILENCES};

const MAX_ROWS: usize = 200;

pub(super) async fn home(call: Call) -> Response {
    let (locale, now) = (call.api.site.locale, call.now);
    let mut alerts: Vec<_> = call
        .tenants
        .iter()
        .flat_map(|tenant| ALERTS.of(&call.catalog, tenant))
        .collect();
    alerts.retain(|alert| !alert.is_resolved(now));
    alerts.sort_by_key(|alert| (alert.fired_at.is_none(), alert.rank(), -alert.starts_at()));
    let notifies = store::routing(&call.catalog, call.tenants.first()).is_some()
        || !call.api.alertmanager_urls.is_empty();
    let services = services(&call)
        .await
        .unwrap_or_else(|error| html! { p { (error.to_string()) } });
    let body = html! {
        h1 { "Bonghwa" }
        h2 { (locale.pick("Alerts: ", "알림: ")) (alerts.len()) }
        @for alert in alerts.iter().take(MAX_ROWS) {
            p {
                (state(alert, locale, now)) " · "
                a href={ "alerts/" (alert.id) } { (clip(alert.title(), 60)) " · " (clip(&service_name(alert), 90)) }
                br; small { (locale.period(alert.starts_at(), None, now)) " · " (clip(alert.summary(), 200)) }
            }
        }
        @if !notifies {
            p { (locale.pick("Nobody is notified. Start with:", "알림을 받을 곳이 없습니다. 다음 옵션으로 시작하세요.")) }
            pre { "--telegram-bot-token-file FILE\n--telegram-chat-id ID" }
        }
        p { a href="silences" { (locale.pick("Silences", "꺼진 알림")) } }
        h2 { (locale.pick("Services of the last 5 minutes", "최근 5분간의 서비스")) }
        (services)
        h2 { (locale.pick("Send data", "데이터 보내기")) }
        pre { "OTEL_EXPORTER_OTLP_ENDPOINT=http://HOST:4318\nOTEL_SERVICE_NAME=checkout\nOTEL_METRIC_EXPORT_INTERVAL=10000" }
        p { "Prometheus: " code { "/api/v1/write" } br; "Loki: " code { "/loki/api/v1/push" } }
    };
    page(locale, locale.pick("Overview", "개요"), body)
}

async fn services(call: &Call) -> Result<Markup> {
    let locale = call.api.site.locale;
    let Some(data) = &call.api.data else {
        let text = locale.pick(
            "Open this page on a querier.",
            "querier 노드에서 이 페이지를 여세요.",
        );
        return Ok(html! { p { (text) } });
    };
    let error_line = error_line();
    let query = format!(
        "SELECT service_name, sum(1 - line) AS spans, sum(line) AS lines, sum(error) AS errors FROM ( \
           SELECT service_name, time, 1 AS line, CAST({error_line} AS BIGINT) AS error FROM logs UNION ALL \
           SELECT service_name, start_time AS time, 0 AS line, 0 AS error FROM spans) \
         WHERE time > now() - INTERVAL '5 minutes' GROUP BY 1 ORDER BY 4 DESC, 1 LIMIT {MAX_ROWS}"
    );
    let read = |row: Row<'_>| {
        let counts = [row.int("spans")?, row.int("lines")?, row.int("errors")?];
        Ok((clip(row.text("service_name")?, 60), counts))
    };
    let reader = data.of(Vec::from_iter(call.tenants.iter().cloned()));
    let rows = reader.select(&query, read).await?;
    Ok(html! {
        table {
            tr { @for name in locale.pick(["Service", "Spans", "Logs", "Errors"], ["서비스", "스팬", "로그", "오류"]) { th { (name) } } }
            @for (name, counts) in rows { tr { td { (name) } @for count in counts { td { (count) } } } }
        }
    })
}

pub(super) async fn silences(call: Call) -> Response {
    let (locale, now) = (call.api.site.locale, call.now);
    let all = call
        .tenants
        .iter()
        .flat_map(|tenant| SILENCES.of(&call.catalog, tenant));
    let (open, title) = (
        Vec::from_iter(all.filter(|silence| silence.ends_at > now)),
        locale.pick("Silences", "꺼진 알림"),
    );
    let body = html! {
        a href="." { "Bonghwa" }
        h1 { (title) ": " (open.len()) }
        @for silence in open {
            h2 { (locale.period(silence.starts_at, Some(silence.ends_at), now)) }
            pre { (silence.compiled().unwrap_or_default()) }
            p { (silence.created_by) ": " (silence.comment) }
            form method="post" action={ "silences/" (silence.id) } { button { (locale.pick("End now", "지금 해제")) } }
        }
    };
    page(locale, title, body)
}

pub(super) async fn end(call: Call, id: Path<String>) -> Answer {
    api::silences::delete(call, id).await?;
    Ok(Redirect::to("../silences").into_response())
}
