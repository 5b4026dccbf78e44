//! `bonghwa trace`: prints a trace as a waterfall.

use std::io::Write;
use std::time::Duration;

use anyhow::{Result, ensure};
use bonghwa_traceql::{Span, Trace};
use clap::Args;
use serde_json::Value;

use super::client::Address;
use super::promql::printable;
use super::traceql::{get, integer, items};

/// The width of the bars, in characters.
const WIDTH: usize = 40;
/// Deeper spans are indented no further.
const MAX_INDENT: usize = 20;

/// The trace to show.
#[derive(Args)]
pub struct TraceArgs {
    /// The trace id, in hexadecimal digits.
    id: String,
    #[command(flatten)]
    address: Address,
}

/// Prints one line for each span, with each child below its parent.
pub async fn run(TraceArgs { id, address }: TraceArgs) -> Result<()> {
    ensure!(
        u128::from_str_radix(&id, 16).is_ok(),
        "{id:?} is no trace id: it has 1 to 32 hexadecimal digits"
    );
    let answer = get(&address, &format!("/api/traces/{id}"), &[]).await?;
    let trace = Trace::new(items(&answer["resourceSpans"]).flat_map(spans).collect());
    let (mut out, mut depths) = (
        std::io::BufWriter::new(std::io::stdout().lock()),
        Vec::new(),
    );
    let column = |time: i64| {
        time.saturating_sub(trace.start) as f64 / trace.duration.max(1) as f64 * WIDTH as f64
    };
    for (span, is_critical) in trace.spans.iter().zip(critical_path(&trace)) {
        let depth = trace
            .parent(depths.len())
            .map_or(0, |parent| depths[parent] + 1);
        depths.push(depth);
        let first = (column(span.start) as usize).min(WIDTH - 1);
        let length = (column(end(span)).round() as usize)
            .saturating_sub(first)
            .max(1);
        let bar = " ".repeat(first) + &if is_critical { "█" } else { "░" }.repeat(length);
        let (indent, error) = (
            "  ".repeat(MAX_INDENT.min(depth)),
            if span.is_error { "  ERROR" } else { "" },
        );
        let duration = Duration::from_nanos(span.duration.max(0) as u64);
        writeln!(
            out,
            "{bar:WIDTH$} {duration:>8.1?}  {indent}{}: {}{error}",
            span.service, span.name
        )?;
    }
    writeln!(
        out,
        "█ marks the critical path: the spans that the trace waited for."
    )?;
    Ok(out.flush()?)
}

fn spans(group: &Value) -> impl Iterator<Item = Span> {
    let text = |value: &Value| printable(value.as_str().unwrap_or_default());
    let service =
        items(&group["resource"]["attributes"]).find(|pair| pair["key"] == "service.name");
    let service = service.map_or("unknown_service".into(), |pair| {
        text(&pair["value"]["stringValue"])
    });
    items(&group["scopeSpans"])
        .flat_map(|scope| items(&scope["spans"]))
        .map(move |span| {
            let [id, parent_id] = ["spanId", "parentSpanId"]
                .map(|key| u64::from_str_radix(&text(&span[key]), 16).unwrap_or(0));
            let [start, end] =
                ["startTimeUnixNano", "endTimeUnixNano"].map(|key| integer(&span[key]));
            let (name, service, is_error) = (
                text(&span["name"]),
                service.clone(),
                span["status"]["code"] == 2,
            );
            Span {
                id,
                parent_id,
                start,
                duration: end.saturating_sub(start),
                name: name.into(),
                service: service.into(),
                is_error,
                values: Vec::new(),
            }
        })
}

fn end(span: &Span) -> i64 {
    span.start.saturating_add(span.duration)
}

/// Marks the critical path. A span waited for its child that ended last, and before that for the
/// child that ended last before the other one began, and so on.
fn critical_path(trace: &Trace) -> Vec<bool> {
    let mut by_end = Vec::from_iter(0..trace.spans.len());
    by_end.sort_by_key(|at| (trace.parent(*at), std::cmp::Reverse(end(&trace.spans[*at]))));
    let (mut critical, mut waited_until) = (
        vec![false; by_end.len()],
        Vec::from_iter(trace.spans.iter().map(end)),
    );
    for at in by_end {
        let (span, Some(parent)) = (&trace.spans[at], trace.parent(at)) else {
            critical[at] = at == 0;
            continue;
        };
        // Clocks differ between services, so a child may seem to end after its parent.
        let ended = end(span).min(end(&trace.spans[parent]));
        if critical[parent] && span.start < waited_until[parent] && ended <= waited_until[parent] {
            (critical[at], waited_until[parent]) = (true, span.start);
        }
    }
    critical
}
