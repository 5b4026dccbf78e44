//! `bonghwa alert`: lists and silences alerts, and tries a receiver.

use anyhow::{Context, Error, Result, ensure};
use bonghwa_alerting::{Labels, Matchers, Notification, Pace, SilenceMatcher, clip, rfc3339};
use bonghwa_cluster::seam;
use bonghwa_promconfig::Span;
use clap::Subcommand;
use serde_json::{Value, json};

use super::client::Address;
use super::table::{self, Row};
use crate::cli::ServeFlags;
use crate::config::Config;

/// The subcommands.
#[derive(Subcommand)]
pub enum AlertCommand {
    /// List the alerts that fire.
    List(Address),
    /// Silence alerts, and print the id of the silence.
    Silence {
        /// For example alertname=ErrorLogs or 'service=~"cart|order"'.
        #[arg(required = true)]
        matchers: Vec<String>,
        /// How long the silence lasts.
        #[arg(long, default_value = "1h", value_parser = Span::parse)]
        duration: Span,
        /// The reason for the silence.
        #[arg(long, default_value = "")]
        comment: String,
        /// The author of the silence.
        #[arg(long, env = "USER", default_value = "")]
        author: String,
        #[command(flatten)]
        address: Address,
    },
    /// Send a test alert to a receiver, and print the provider's answer. It takes the flags of
    /// `serve`, and needs no server.
    Test {
        /// A receiver of the Alertmanager file. The chat of --telegram-chat-id is named `telegram`.
        receiver: String,
        #[command(flatten)]
        flags: Box<ServeFlags>,
    },
}

/// Runs a subcommand.
pub async fn run(command: AlertCommand) -> Result<()> {
    let now = seam::unix_nanos() / 1_000_000;
    match command {
        AlertCommand::List(address) => {
            let alerts: Vec<Value> = address
                .send(address.get("/api/v2/alerts"))
                .await?
                .json()
                .await?;
            table::print(&alerts.iter().map(row).collect::<Result<Vec<_>>>()?)
        }
        AlertCommand::Silence {
            matchers,
            duration,
            comment,
            author,
            address,
        } => {
            let matchers: Vec<SilenceMatcher> =
                Matchers::parse(&matchers).map_err(Error::msg)?.into();
            let end = rfc3339(now + duration.millis());
            let silence = json!({ "matchers": matchers, "endsAt": end, "comment": comment, "createdBy": author });
            let answer: Value = address
                .send(address.post("/api/v2/silences").json(&silence))
                .await?
                .json()
                .await?;
            println!("{}", answer["silenceID"].as_str().unwrap_or_default());
            Ok(())
        }
        AlertCommand::Test { receiver, flags } => test(&receiver, &flags.load()?, now).await,
    }
}

fn row(alert: &Value) -> Result<Row> {
    let mut labels: Labels = serde_json::from_value(alert["labels"].clone())?;
    let cells = [
        ("alert", labels.remove("alertname").into()),
        ("state", alert["status"]["state"].clone()),
        ("since", alert["startsAt"].clone()),
        (
            "labels",
            labels
                .iter()
                .map(|(name, value)| format!("{name}={}", clip(value, 40)))
                .collect(),
        ),
        (
            "summary",
            alert["annotations"]["summary"]
                .as_str()
                .map(|text| clip(text, 80))
                .into(),
        ),
    ];
    Ok(Row(cells.map(|(name, value)| (name.into(), value)).into()))
}

async fn test(receiver: &str, config: &Config, now: i64) -> Result<()> {
    let options = config.ruler_options();
    let remedy = "no receiver is configured: give --alertmanager-config, or --telegram-bot-token-file and --telegram-chat-id";
    let loaded = options
        .receivers
        .context(remedy)?
        .load()
        .map_err(Error::msg)?;
    loaded
        .problems
        .iter()
        .chain(&loaded.unsupported)
        .for_each(|problem| eprintln!("{problem}"));
    let known = loaded.routing.receivers.join(", ");
    let integrations = loaded
        .receivers
        .get(receiver)
        .with_context(|| format!("there is no receiver {receiver:?}: name one of {known}"))?;
    ensure!(
        !integrations.is_empty(),
        "receiver {receiver:?} has no integration that works"
    );
    let (sample, mut all_sent) = (
        Notification::sample(receiver, (*options.site).clone(), now),
        true,
    );
    for integration in integrations {
        let sent = integration.send(&sample, None, &mut Pace::default()).await;
        all_sent &= sent
            .as_ref()
            .is_ok_and(|receipt| receipt.problems.is_empty());
        let lines = sent.map_or_else(
            |failure| vec![failure.message],
            |receipt| [vec![receipt.answer], receipt.problems].concat(),
        );
        lines
            .iter()
            .for_each(|line| println!("{}: {line}", integration.name));
    }
    ensure!(all_sent, "the sample was not sent as configured");
    Ok(())
}
