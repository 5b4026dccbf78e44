//! `bonghwa errors`: lists the error groups, and changes their state.

use anyhow::{Context, Result};
use bonghwa_alerting::clip;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::client::Address;
use super::table::{self, Row};

/// `bonghwa errors`.
#[derive(Args)]
pub struct ErrorsArgs {
    #[command(subcommand)]
    command: Option<ErrorsCommand>,
    /// List only the errors of this service.
    #[arg(long)]
    service: Option<String>,
    /// List only the errors in this state.
    #[arg(long, value_parser = ["open", "resolved", "ignored"])]
    state: Option<String>,
    #[command(flatten)]
    address: Address,
}

#[derive(Subcommand)]
enum ErrorsCommand {
    /// Mark an error as fixed. If it comes again, a message is sent.
    Resolve {
        /// The id of the error group.
        id: String,
    },
    /// Send no more messages about an error. It is still counted.
    Ignore {
        /// The id of the error group.
        id: String,
    },
    /// Undo `resolve` or `ignore`.
    Reopen {
        /// The id of the error group.
        id: String,
    },
}

/// Lists the groups, or changes one.
pub async fn run(args: ErrorsArgs) -> Result<()> {
    let address = &args.address;
    let (id, state) = match &args.command {
        None => return list(&args).await,
        Some(ErrorsCommand::Resolve { id }) => (id, "resolved"),
        Some(ErrorsCommand::Ignore { id }) => (id, "ignored"),
        Some(ErrorsCommand::Reopen { id }) => (id, "open"),
    };
    let request = address.post(&format!("/api/v1/errors/{id}"));
    let answer = address
        .send(request.json(&json!({ "state": state })))
        .await?;
    table::print(&[row(&answer.json().await?)])
}

async fn list(args: &ErrorsArgs) -> Result<()> {
    let filters = [("service", &args.service), ("state", &args.state)];
    let request = args.address.get("/api/v1/errors").query(&filters);
    let answer: Value = args.address.send(request).await?.json().await?;
    let groups = answer["errors"]
        .as_array()
        .context("the answer has no `errors`")?;
    table::print(&Vec::from_iter(groups.iter().map(row)))
}

fn row(group: &Value) -> Row {
    let joined = |object: &Value, keys: &[&str], separator: &str| {
        let texts = keys.iter().filter_map(|key| object[key].as_str());
        let texts = texts
            .filter(|text| !text.is_empty())
            .map(|text| clip(text, 80));
        Value::from(Vec::from_iter(texts).join(separator))
    };
    let service = ["service", "service_namespace", "environment", "cluster"];
    let error = match group["overflow"].as_bool() {
        Some(true) => "(all errors that found no room)".into(),
        _ => joined(&group["sample"], &["line", "exception_type", "frame"], "\n"),
    };
    let cells = [
        ("id", group["id"].clone()),
        ("service", joined(group, &service, " ")),
        ("state", group["state"].clone()),
        ("count", group["count"].clone()),
        ("last seen", group["last_seen"].clone()),
        ("error", error),
    ];
    Row(cells.map(|(name, value)| (name.into(), value)).into())
}
