//! `bonghwa query`: asks a running server.

use std::io::{IsTerminal, Write};

use anyhow::{Context, Result};
use clap::{Subcommand, ValueEnum};
use futures::StreamExt;

use super::client::Address;
use super::table::{self, Row};
use super::{logql, promql, traceql};

/// A query language.
#[derive(Subcommand)]
pub enum QueryCommand {
    /// Run a SELECT over `logs`, `spans` and `metrics`.
    Sql {
        /// For example: SELECT time, body FROM logs ORDER BY time DESC LIMIT 10
        query: String,
        /// How to print the answer.
        #[arg(long, short, value_enum, default_value_t = Output::Table)]
        output: Output,
        /// In CSV, put an apostrophe before each cell that a spreadsheet would run as a formula.
        #[arg(long)]
        escape_formulas: bool,
        #[command(flatten)]
        address: Address,
    },
    /// Evaluate PromQL over metrics, at one time or over a range.
    Promql(promql::PromqlArgs),
    /// Search logs, or evaluate a metric query over them.
    Logql(logql::QueryArgs),
    /// Search traces, or evaluate a metrics query over spans.
    Traceql(traceql::QueryArgs),
}

/// Output formats.
#[derive(Clone, Copy, ValueEnum)]
pub enum Output {
    /// Aligned columns.
    Table,
    /// One JSON array.
    Json,
    /// One JSON object per line.
    Ndjson,
    /// Comma-separated, with a header.
    Csv,
}

/// Runs a query and prints its answer.
pub async fn run(command: QueryCommand) -> Result<()> {
    let (query, output, escape_formulas, address) = match command {
        QueryCommand::Sql {
            query,
            output,
            escape_formulas,
            address,
        } => (query, output, escape_formulas, address),
        QueryCommand::Promql(args) => return promql::run(args).await,
        QueryCommand::Logql(args) => return logql::query(args).await,
        QueryCommand::Traceql(args) => return traceql::query(args).await,
    };
    let accept = match output {
        Output::Table | Output::Ndjson => "application/x-ndjson",
        Output::Json => "application/json",
        Output::Csv => "text/csv",
    };
    // Older servers refuse an unknown field, so it is sent only on request.
    let mut body = serde_json::json!({ "query": query });
    if escape_formulas {
        body["escape_formulas"] = true.into();
    }
    let request = address
        .post("/api/v1/sql")
        .header("accept", accept)
        .json(&body);
    let response = address.send(request).await?;
    if let Output::Table = output {
        let text = response.text().await?;
        let rows: Result<Vec<Row>, _> = text.lines().map(serde_json::from_str).collect();
        return table::print(&rows.context("the answer is no JSON")?);
    }
    if std::io::stdout().is_terminal() {
        print!("{}", response.text().await?.replace("\r\n", "\n"));
        return Ok(());
    }
    let mut body = response.bytes_stream();
    let mut out = std::io::stdout().lock();
    while let Some(chunk) = body.next().await {
        out.write_all(&chunk?)?;
    }
    Ok(out.flush()?)
}
