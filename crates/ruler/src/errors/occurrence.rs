//! Reads errors from ERROR lines and from the exceptions of spans.

use std::sync::Arc;

use bonghwa_alerting::Labels;
use bonghwa_logql::errors::{Report, Signature};
use bonghwa_model::Signal;
use bonghwa_query::Arrivals;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::data::{Reader, scalars};
use crate::error::Result;
use crate::rows::Row;
use crate::service::{Service, ServiceRows};
use crate::store::hashed;
use crate::{MINUTE, TimeRange};

/// The two kinds of error lines. They are separate conditions, because storage can skip rows by a
/// comparison, and not by `OR`.
const ERROR_LINES: [&str; 2] = [
    "severity_number >= 17",
    "severity_number = 0 AND severity_text IS NOT NULL AND severity_text ~* \
     '^((error|fatal)[2-4]?|err|severe|dpanic|ftl|critical|crit|panic|emerg)$'",
];

/// A span that took longer is not found by the time of its error.
pub(super) const LONGEST_SPAN: i64 = 15 * MINUTE;

/// Returns the SQL condition that selects error lines.
pub(crate) fn error_line() -> String {
    format!("({})", ERROR_LINES.join(" OR "))
}

/// One report of an error.
pub(crate) struct Occurrence {
    /// The id of the error's group, unless the group knows it as an alias.
    pub id: String,
    pub service: Service,
    /// The record's own time, in Unix milliseconds.
    pub time: i64,
    pub trace_id: String,
    pub span_id: String,
    pub is_span: bool,
    /// Whether an OpenTelemetry SDK says that it could not send its data.
    pub is_export_failure: bool,
    pub signature: Signature,
    pub stack: String,
    /// The attributes of the log record or the event, without the stack.
    pub attributes: Labels,
    pub resource: Arc<Labels>,
}

type Each<'a> = &'a mut (dyn FnMut(Occurrence) + Send);

/// Reads the errors of a service in a period, at most `limit` from each signal. Lines come first.
/// Returns whether some rows could not be reached.
pub(crate) async fn read_period(
    reader: &Reader,
    service: &ServiceRows,
    period: TimeRange,
    limit: usize,
    each: Each<'_>,
) -> Result<bool> {
    let mut is_partial = false;
    for (signal, time) in [(Signal::Logs, "time"), (Signal::Traces, "end_time")] {
        let mut condition = service.during(time, period);
        if signal == Signal::Traces {
            // Blocks are pruned by the start of spans.
            let starts = period.starting_earlier(LONGEST_SPAN);
            condition += &format!(" AND {}", service.during("start_time", starts));
        }
        is_partial |= read_signal(reader, signal, None, &condition, Some(limit), each).await?;
    }
    Ok(is_partial)
}

/// Reads the errors among the logs or spans that meet a SQL condition. Returns whether some rows
/// could not be reached.
pub(crate) async fn read_signal(
    reader: &Reader,
    signal: Signal,
    over: Option<&Arrivals>,
    condition: &str,
    limit: Option<usize>,
    each: Each<'_>,
) -> Result<bool> {
    let common = "service_name, resource, trace_id, span_id";
    let mut query = if signal == Signal::Logs {
        let select = |lines| {
            format!(
                "SELECT {common}, time, body, attributes, scope_name FROM logs \
                 WHERE {lines} AND {condition}"
            )
        };
        ERROR_LINES.map(select).join(" UNION ALL ")
    } else {
        format!(
            "SELECT {common}, end_time AS time, events, \
             kind IN ('server', 'consumer') OR parent_span_id IS NULL AS is_entry \
             FROM spans WHERE status_code = 'error' AND {condition}"
        )
    };
    if let Some(limit) = limit {
        query += &format!(" LIMIT {limit}");
    }

    let mut resources = Resources::default();
    let mut read = |row: Row<'_>| {
        let resource = resources.parse(row.text("resource")?);
        if signal == Signal::Logs {
            let attributes = scalars(row.text("attributes")?);
            each(Occurrence::new(
                row,
                resource,
                row.text("body")?,
                attributes,
                false,
            )?);
            return Ok(());
        }
        for attributes in exceptions(row.text("events")?) {
            let error = Occurrence::new(row, resource.clone(), "", attributes, true)?;
            // The span of a driver or an HTTP client has a stack of its own, without the caller.
            // If the application does not handle the error, it shows again further up.
            if error.signature.frame.is_some() || row.flag("is_entry")? {
                each(error);
            }
        }
        Ok(())
    };
    reader.each_row(&query, over, &mut read).await
}

impl Occurrence {
    fn new(
        row: Row<'_>,
        resource: Arc<Labels>,
        line: &str,
        mut attributes: Labels,
        is_span: bool,
    ) -> Result<Self> {
        // Loki's structured metadata has `_` in place of dots.
        let mut take = |name: &str| {
            let found = attributes.remove(name);
            found
                .or_else(|| attributes.remove(&name.replace('.', "_")))
                .unwrap_or_default()
        };
        let kind = take("exception.type");
        let message = take("exception.message");
        let stack = take("exception.stacktrace");
        let signature = Signature::of(Report {
            line,
            kind: &kind,
            message: &message,
            stack: &stack,
        });

        let service = Service::of_resource(row.text("service_name")?, &resource);
        Ok(Occurrence {
            id: group_id(&service, &signature.key),
            service,
            time: row.time("time")?,
            trace_id: row.text("trace_id")?.to_owned(),
            span_id: row.text("span_id")?.to_owned(),
            is_span,
            is_export_failure: !is_span
                && row.text("scope_name")?.contains("opentelemetry.exporter"),
            stack: if stack.is_empty() && signature.has_stack {
                line.to_owned()
            } else {
                stack
            },
            signature,
            attributes,
            resource,
        })
    }

    pub fn version(&self) -> &str {
        self.resource
            .get("service.version")
            .map_or("", String::as_str)
    }
}

/// Returns the id of the group with this key.
pub(super) fn group_id(service: &Service, key: &str) -> String {
    hashed(&[
        &service.name,
        &service.environment,
        &service.cluster,
        &service.namespace,
        key,
    ])
}

/// Returns the attributes of each exception among a span's events.
fn exceptions(events: &str) -> impl Iterator<Item = Labels> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Event {
        name: String,
        attributes: Map<String, Value>,
    }

    let events: Vec<Event> = serde_json::from_str(events).unwrap_or_default();
    let exceptions = events.into_iter().filter(|event| event.name == "exception");
    exceptions.map(|event| crate::data::scalar_values(event.attributes))
}

/// Parses resources. Neighbouring rows mostly have the same one.
#[derive(Default)]
struct Resources {
    json: String,
    parsed: Arc<Labels>,
}

impl Resources {
    fn parse(&mut self, json: &str) -> Arc<Labels> {
        if self.json != json {
            self.json = json.to_owned();
            self.parsed = Arc::new(scalars(json));
        }
        self.parsed.clone()
    }
}

#[cfg(test)]
impl Occurrence {
    /// Creates an error line without a trace.
    pub fn line(service: &str, line: &str, time: i64) -> Self {
        let service = Service::of_resource(service, &Labels::new());
        let signature = Signature::of(Report {
            line,
            ..Report::default()
        });
        Occurrence {
            id: group_id(&service, &signature.key),
            service,
            time,
            trace_id: String::new(),
            span_id: String::new(),
            is_span: false,
            is_export_failure: false,
            signature,
            stack: String::new(),
            attributes: Labels::new(),
            resource: Arc::default(),
        }
    }
}
