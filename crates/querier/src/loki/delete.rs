//! Deletes the log lines that a LogQL query selects. Queries hide the lines at once. Compaction
//! removes them when the delete can no longer be cancelled.

use std::sync::Arc;

use axum::response::IntoResponse;
use bonghwa_logql::Selector;
use bonghwa_protocol::v1;
use bonghwa_timeseries::MatchOp;
use http::StatusCode;
use serde_json::json;

use crate::call::{Call, HOUR, MILLI, Result, wrong};
use crate::error::ApiError;
use crate::prometheus::delete;

const CANCEL_PERIOD: i64 = HOUR;
/// The longest time during which a delete can be cancelled. It is limited because the affected
/// blocks are not compacted meanwhile, even if they also hold other tenants' data.
const MAX_CANCEL_PERIOD: i64 = 24 * HOUR;

pub(super) async fn create(call: Call) -> Result {
    let logql = call.params.query()?.to_owned();
    let Selector { matchers, pipeline } = Selector::parse(&logql)?;
    // Every later query evaluates the delete, so it must be cheap and always select the same lines.
    if pipeline.templates().count() > 0 {
        return Err(wrong(
            "query",
            "a delete takes no templates: remove line_format and label_format",
        ));
    }
    if call.tenants.iter().count() > 1
        || matchers
            .iter()
            .any(|matcher| matcher.name == "__tenant_id__")
    {
        return Err(wrong(
            "query",
            "a delete covers one tenant: name it only in X-Scope-OrgID",
        ));
    }
    call.time("start")?
        .ok_or_else(|| wrong("start", "it is missing: send Unix seconds or RFC 3339"))?;
    for name in ["start", "end"] {
        // Reject times in milliseconds. Read as nanoseconds, a start would fall in 1970, and delete
        // all older logs.
        let is_ambiguous =
            |text: &str| (11..18).contains(&text.len()) && text.parse::<u64>().is_ok();
        call.read(name, "Unix seconds or RFC 3339", |text| {
            (!is_ambiguous(text)).then_some(())
        })?;
    }
    let period = Some(call.duration("cancel_period")?.unwrap_or(CANCEL_PERIOD))
        .filter(|p| *p <= MAX_CANCEL_PERIOD);
    let not_before =
        call.now + period.ok_or_else(|| wrong("cancel_period", "it may be at most 24h"))?;
    // If the delete names one service, record it, so that compaction can skip blocks without that
    // service.
    let service = matchers
        .into_iter()
        .find(|matcher| matcher.name == "service_name" && matcher.op == MatchOp::Equal);
    let (service, attributes) = (
        service.map(|m| m.value).unwrap_or_default(),
        vec![v1::AttributeMatch::guard()],
    );
    let selector = Some(v1::Selector {
        logql,
        service,
        attributes,
        ..Default::default()
    });
    let (tenant, signal) = (call.tenants.first().to_string(), v1::Signal::Logs.into());
    let (min_time, max_time) = call.range(0)?.into_inner();
    let delete = v1::Delete {
        id: 0,
        tenant,
        signal,
        selector,
        min_time,
        max_time,
        created_at: call.now,
        not_before,
    };
    delete::create(&call.querier, delete).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns the caller's unfinished deletes, each with its LogQL query.
fn open(call: &Call) -> Vec<(Arc<v1::Delete>, String)> {
    let catalog = call.querier.view.current();
    let own = catalog.deletes().filter(|delete| {
        call.tenants
            .iter()
            .any(|tenant| tenant.as_str() == delete.tenant)
    });
    let queries =
        own.filter_map(|delete| Some((delete.clone(), delete.selector.as_ref()?.logql.clone())));
    queries.filter(|(_, query)| !query.is_empty()).collect()
}

pub(super) async fn list(call: Call) -> Result {
    let shown = open(&call).into_iter().map(|(delete, query)| {
        let [start, end, created] = [delete.min_time, delete.max_time, delete.created_at].map(|t| (t / MILLI) as f64 / 1e3);
        let id = delete.id.to_string();
        json!({ "request_id": id, "start_time": start, "end_time": end, "query": query, "status": "received", "created_at": created })
    });
    call.json(shown.collect())
}

pub(super) async fn cancel(call: Call) -> Result {
    let is_meant =
        |delete: &v1::Delete| call.params.get("request_id") == Some(&delete.id.to_string());
    let Some((delete, _)) = open(&call).into_iter().find(|(delete, _)| is_meant(delete)) else {
        return Err(ApiError::new(
            StatusCode::NOT_FOUND,
            "not_found",
            "`request_id` names no open delete: list them with GET",
        )
        .into());
    };
    if delete.not_before <= call.now && call.params.get("force") != Some("true") {
        return Err(wrong(
            "request_id",
            "its cancel period is over, so some lines may be gone: add force=true",
        ));
    }
    let command = v1::command::Kind::RemoveDelete(v1::RemoveDelete { id: delete.id });
    delete::followed(
        &call.querier,
        call.querier
            .meta
            .execute(v1::Command {
                kind: Some(command),
            })
            .await,
    )
    .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
