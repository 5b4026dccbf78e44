//! The endpoint `/api/search`.

use std::sync::Arc;

use bonghwa_logql::logfmt;
use bonghwa_query::{FoundTrace, FoundTraces, Scanned, TraceOrder, TraceSearch};
use bonghwa_timeseries::quote;
use bonghwa_traceql::{Field, Intrinsic, Query, Span, Value};
use serde_json::{Value as Json, json};

use super::key_value;
use crate::call::{Call, HOUR, MILLI, Result, wrong};
use crate::partial::{CUT_TRACE, PARTIAL};
use crate::prometheus::answers::written;

pub(super) async fn search(mut call: Call) -> Result {
    let query = Arc::new(Query::parse(
        &call
            .params
            .get("q")
            .map_or_else(|| from_tags(&call), |text| Ok(text.into()))?,
    )?);
    if query.is_metrics() {
        return Err(wrong(
            "q",
            "this is a metrics query: send it to /api/metrics/query_range",
        ));
    }
    let orders = [
        ("time", TraceOrder::Newest),
        ("duration", TraceOrder::Slowest),
        ("errors", TraceOrder::MostErrors),
    ];
    let order = call.read("sort", "time, duration or errors", |text| {
        Some(orders.iter().find(|o| o.0 == text)?.1)
    })?;
    let (time, limit, order) = (
        call.range(HOUR)?,
        call.limit("limit", 20)?,
        order.unwrap_or(TraceOrder::Newest),
    );
    let spans_per_set = if call.params.get("spss") == Some("0") {
        usize::MAX
    } else {
        call.limit("spss", 3)?
    };
    let search = TraceSearch {
        query: query.clone(),
        time,
        order,
        limit,
        spans_per_set,
    };
    let found = call
        .querier
        .engine
        .search_traces(&call.tenants, search)
        .await?;
    let FoundTraces {
        traces,
        inspected_spans,
        is_cut,
    } = call.noted(Scanned::default(), found);
    let size = traces
        .iter()
        .flat_map(|trace| &trace.spansets)
        .map(|(_, spans)| 16 * spans.len())
        .sum();
    let traces = written(size, move || {
        Json::from_iter(traces.iter().map(|found| trace(found, &query.fields)))
    })
    .await?;
    let metrics = json!({ "inspectedSpans": inspected_spans.to_string(), "completedJobs": 1, "totalJobs": 1 });
    let mut response = call.json(Json::from_iter([("traces", traces), ("metrics", metrics)]))?;
    if is_cut {
        response.headers_mut().append(PARTIAL, CUT_TRACE);
    }
    Ok(response)
}

/// Translates Tempo's older parameters to TraceQL. Each tag must be a part of a value of some span,
/// in any case.
fn from_tags(call: &Call) -> Result<String> {
    let mut filters = Vec::new();
    for pair in logfmt::pairs(call.params.get("tags").unwrap_or_default()) {
        let (key, value) = pair.map_err(|problem| wrong("tags", problem))?;
        let field = match key {
            "name" => "name".into(),
            "root.name" => "rootName".into(),
            "root.service.name" => "rootServiceName".into(),
            _ => format!(".{}", quote(key)),
        };
        let escaped =
            String::from_iter(value.chars().map(|c| format!("\\x{{{:x}}}", u32::from(c))));
        let is_typed = field.starts_with('.')
            && (value.parse::<i64>().is_ok() || value.parse::<bool>().is_ok());
        filters.push(match (key, &*value) {
            ("error", "true") => "{status = error}".into(),
            ("status.code", "unset" | "ok" | "error") => format!("{{status = {value}}}"),
            _ if is_typed => format!("{{{field} =~ `(?i).*{escaped}.*` || {field} = {value}}}"),
            _ => format!("{{{field} =~ `(?i).*{escaped}.*`}}"),
        });
    }
    for (name, op) in [("minDuration", ">="), ("maxDuration", "<=")] {
        filters.extend(
            call.duration(name)?
                .map(|nanos| format!("{{traceDuration {op} {nanos}}}")),
        );
    }
    Ok(if filters.is_empty() {
        "{}".into()
    } else {
        filters.join(" && ")
    })
}

fn trace(found: &FoundTrace, fields: &[Field]) -> Json {
    let sets = Json::from_iter(found.spansets.iter().map(|(set, spans)| {
        let attributes = Json::from_iter(
            set.attributes
                .iter()
                .map(|(key, value)| key_value(key, value)),
        );
        let spans = Json::from_iter(spans.iter().map(|one| span(one, fields)));
        json!({ "spans": spans, "matched": set.spans.len(), "attributes": attributes })
    }));
    let counts =
        |(spans, errors): &(usize, usize)| json!({ "spanCount": spans, "errorCount": errors });
    let (service, name) = found
        .root
        .clone()
        .unwrap_or_else(|| ("<root span not yet received>".into(), String::new()));
    json!({
        "traceID": format!("{:x}", found.id),
        "rootServiceName": service,
        "rootTraceName": name,
        "startTimeUnixNano": found.start.max(0).to_string(),
        "durationMs": u32::try_from(found.duration / MILLI).unwrap_or(u32::MAX),
        // Older clients read only this field.
        "spanSet": sets[0],
        "spanSets": sets,
        "serviceStats": Json::from_iter(found.services.iter().map(|(service, own)| (service.clone(), counts(own)))),
    })
}

fn span(span: &Span, fields: &[Field]) -> Json {
    use Intrinsic::{Duration, Name, RootName, RootService, SpanId, TraceDuration, TraceId};
    let attribute = |(field, value): (&Field, &Value)| match field {
        // The answer has its own fields for these.
        Field::Intrinsic(
            Name | Duration | SpanId | TraceId | TraceDuration | RootName | RootService,
        ) => None,
        Field::Intrinsic(Intrinsic::ParentId) if span.parent_id == 0 => None,
        Field::Parent(at) => Some(key_value(
            &format!("parent.{}", fields[*at].to_string().trim_start_matches('.')),
            value,
        )),
        Field::Attribute(_, key) => Some(key_value(key, value)),
        _ => Some(key_value(&field.to_string(), value)),
    };
    let present = fields
        .iter()
        .zip(&span.values)
        .filter(|(_, value)| **value != Value::Nil);
    json!({
        "spanID": format!("{:016x}", span.id),
        "name": *span.name,
        "startTimeUnixNano": span.start.max(0).to_string(),
        "durationNanos": span.duration.max(0).to_string(),
        "attributes": Json::from_iter(present.filter_map(attribute)),
    })
}
