//! `bonghwa query logql` and `bonghwa tail`: print log lines, oldest first, with colours by level.

use std::io::{IsTerminal, Write};

use anyhow::{Context, Result, bail};
use bonghwa_cluster::seam;
use clap::{Args, ColorChoice, ValueEnum};
use futures::TryStreamExt;
use serde_json::{Value, json};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::client::Address;
use super::promql::{moment, print_warnings, printable, rows};
use super::table;

/// With this header, the lines of one stream stay together and in order.
const CATEGORIZE: (&str, &str) = ("x-loki-response-encoding-flags", "categorize-labels");

/// A query and its times.
#[derive(Args)]
pub struct QueryArgs {
    /// For example: `{service_name="shop"} |= "timeout"`
    #[arg(allow_hyphen_values = true)]
    query: String,
    /// Start of the range: Unix seconds, RFC 3339, `now`, or `now-6h` [default: an hour before the
    /// end].
    #[arg(long)]
    start: Option<String>,
    /// End of the range [default: now].
    #[arg(long)]
    end: Option<String>,
    /// Step of a metric query, for example 30s.
    #[arg(long)]
    step: Option<String>,
    /// Evaluate a metric query only at this time, for example `now`.
    #[arg(long, conflicts_with_all = ["start", "end", "step", "context"])]
    time: Option<String>,
    /// Print at most this many of the newest lines.
    #[arg(long, default_value_t = 100)]
    limit: usize,
    /// Print this many lines before and after the newest match: from its trace, or else from its
    /// stream.
    #[arg(long, short = 'C', value_name = "LINES", conflicts_with = "limit")]
    context: Option<usize>,
    #[command(flatten)]
    printer: Printer,
    #[command(flatten)]
    address: Address,
}

/// The lines to follow.
#[derive(Args)]
pub struct TailArgs {
    /// A LogQL query for lines.
    #[arg(default_value = r#"{service_name=~".+"}"#)]
    query: String,
    /// First print this many of the newest lines of the last hour.
    #[arg(long, default_value_t = 10)]
    limit: usize,
    #[command(flatten)]
    printer: Printer,
    #[command(flatten)]
    address: Address,
}

#[derive(Args)]
struct Printer {
    /// How to print the lines.
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
    /// Whether to colour the levels. `auto` does so on a terminal, unless NO_COLOR is set.
    #[arg(long, default_value_t = ColorChoice::Auto)]
    color: ColorChoice,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Output {
    /// Time, level, service and text.
    Text,
    /// One JSON object per line. For a metric query, the server's response.
    Json,
}

/// Runs a query and prints the result.
pub async fn query(args: QueryArgs) -> Result<()> {
    let QueryArgs {
        query,
        start,
        end,
        step,
        time,
        limit,
        context,
        printer,
        address,
    } = args;
    let path = context.map_or(
        if time.is_some() {
            "query"
        } else {
            "query_range"
        },
        |_| "context",
    );
    let mut form = vec![
        ("query", query),
        ("limit", context.unwrap_or(limit).to_string()),
        ("step", step.unwrap_or_default()),
    ];
    for (name, time) in [("start", start), ("end", end), ("time", time)] {
        form.push((
            name,
            moment(&time.unwrap_or_default(), seam::unix_nanos() / 1_000_000)?,
        ));
    }
    let request = address
        .post(&format!("/loki/api/v1/{path}"))
        .header(CATEGORIZE.0, CATEGORIZE.1)
        .form(&form);
    let answer: Value = address
        .send(request)
        .await?
        .json()
        .await
        .context("the answer is no JSON")?;
    print_warnings(&answer);
    if answer["cursor"].is_string() {
        eprintln!("showing the newest {limit} lines: raise --limit to see older ones");
    }
    if answer["data"]["result"] == json!([]) {
        eprintln!("nothing matches in this time range: widen it, for example with --start now-1d");
    }
    match printer.output {
        _ if answer["data"]["resultType"] == "streams" => {
            printer.print(&answer["data"]["result"], context.is_none())
        }
        Output::Text => table::print(&rows(&answer["data"])?),
        Output::Json => Ok(writeln!(std::io::stdout(), "{answer}")?),
    }
}

/// Prints lines as they arrive, until the connection ends.
pub async fn tail(
    TailArgs {
        query,
        limit,
        printer,
        address,
    }: TailArgs,
) -> Result<()> {
    let (key, since) = (generate_key(), if limit == 0 { "0" } else { "1h" });
    let request = address.get("/loki/api/v1/tail").query(&[
        ("query", &*query),
        ("limit", &limit.to_string()),
        ("since", since),
    ]);
    let headers = [
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", &key),
        CATEGORIZE,
    ];
    let request = headers.into_iter().fold(request, |request, (name, value)| {
        request.header(name, value)
    });
    let connection = address
        .send(request)
        .await?
        .upgrade()
        .await
        .context("the server opened no WebSocket")?;
    let mut socket = WebSocketStream::from_raw_socket(connection, Role::Client, None).await;
    loop {
        match socket.try_next().await.context("the connection was lost")? {
            Some(Message::Text(text)) => {
                let message: Value = serde_json::from_str(&text).context("a message is no JSON")?;
                if let Some(count) = message["dropped_count"].as_u64() {
                    eprintln!(
                        "warning: lines came too fast, and at least {count} were left out: narrow the query"
                    );
                }
                printer.print(&message["streams"], false)?;
            }
            Some(Message::Close(Some(frame))) => bail!("{}", printable(&frame.reason)),
            Some(_) => {}
            None => bail!("the server closed the connection"),
        }
    }
}

impl Printer {
    fn print(&self, streams: &Value, newest_first: bool) -> Result<()> {
        let mut lines = Vec::new();
        for stream in streams.as_array().into_iter().flatten() {
            for entry in stream["values"].as_array().into_iter().flatten() {
                let sets = [
                    &stream["stream"],
                    &entry[2]["structuredMetadata"],
                    &entry[2]["parsed"],
                ];
                let labels = Value::from_iter(
                    sets.into_iter()
                        .filter_map(Value::as_object)
                        .flat_map(Clone::clone),
                );
                lines.push((
                    text(&entry[0])
                        .parse::<i64>()
                        .context("a line has no time")?,
                    labels,
                    text(&entry[1]),
                ));
            }
        }
        if newest_first {
            lines.reverse();
        }
        lines.sort_by_key(|(time, ..)| *time);
        let mut out = std::io::BufWriter::new(std::io::stdout().lock());
        for (time, labels, line) in lines {
            let time = chrono::DateTime::from_timestamp_nanos(time);
            if self.output == Output::Json {
                writeln!(
                    out,
                    "{}",
                    json!({ "time": time.format("%FT%T%.9fZ").to_string(), "labels": labels, "line": line })
                )?;
                continue;
            }
            // Senders choose this text, so its control characters must not reach the terminal.
            let line =
                Vec::from_iter(line.replace('\t', "    ").lines().map(printable)).join("\n    ");
            let [level, service] =
                ["detected_level", "service_name"].map(|name| printable(text(&labels[name])));
            writeln!(
                out,
                "{} {} {service}  {line}",
                time.format("%FT%T%.3fZ"),
                self.level(&level)
            )?;
        }
        Ok(out.flush()?)
    }

    fn level(&self, level: &str) -> String {
        let (shown, colour) = match level {
            "fatal" | "critical" => (level, "1;31"),
            "error" => (level, "31"),
            "warn" => (level, "33"),
            "info" => (level, "32"),
            "unknown" | "" => ("-", "2"),
            _ => (level, "2"),
        };
        let is_auto_on = || {
            std::io::stdout().is_terminal()
                && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty())
        };
        match self.color == ColorChoice::Always || self.color == ColorChoice::Auto && is_auto_on() {
            true => format!("\x1b[{colour}m{:5}\x1b[0m", shown.to_uppercase()),
            false => format!("{:5}", shown.to_uppercase()),
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
