//! `bonghwa import prometheus` sends the samples in Prometheus' blocks to a running server, by
//! remote write.
//!
//! `find` lists the blocks. One thread reads them in time order (`read`) and builds requests
//! (`request`). Meanwhile, `send` delivers the requests one at a time. A repeated import is safe,
//! because PromQL uses only one sample for each series and timestamp. The `journal` also avoids
//! storing the rows twice.

mod find;
mod journal;
mod read;
mod request;
mod send;

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bonghwa_cluster::seam;
use chrono::{DateTime, SecondsFormat};
use clap::{Args, Subcommand};
use tokio::sync::mpsc;

use super::client::Address;
use request::Request;
use send::Sender;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Subcommand)]
pub enum ImportCommand {
    /// Import the blocks of a Prometheus server. It is safe to repeat an import. The exit code is 1
    /// if samples were unreadable or rejected.
    Prometheus(ImportArgs),
}

#[derive(Args)]
pub struct ImportArgs {
    /// A snapshot, a data directory, or one block.
    dir: PathBuf,
    /// Add a label to all series that lack it. Repeat the flag for each of Prometheus'
    /// external_labels.
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_label)]
    labels: Vec<(String, String)>,
    /// Import only samples from this time on: RFC 3339, Unix seconds, or like now-30d.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    start: Option<i64>,
    /// Import only samples before this time, such as the time when remote write began.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    end: Option<i64>,
    /// Record the progress in this file. A repeated import then skips the samples that are already
    /// stored.
    #[arg(long, value_name = "FILE")]
    journal: Option<PathBuf>,
    #[command(flatten)]
    address: Address,
}

/// Runs an import, and prints a summary.
pub async fn run(ImportCommand::Prometheus(args): ImportCommand) -> Result<()> {
    let wanted = args.start.unwrap_or(i64::MIN)..args.end.unwrap_or(i64::MAX);
    ensure!(!wanted.is_empty(), "--start must be before --end");
    let found = find::blocks(&args.dir, &args.labels)?;
    let range = wanted.start.max(found.range.start)..wanted.end.min(found.range.end);
    ensure!(
        !range.is_empty(),
        "the blocks have only samples {}. Change --start or --end",
        show_range(&found.range)
    );
    eprintln!("importing the samples {}", show_range(&range));

    let (requests, queue) = mpsc::channel(2);
    let reader = read::Reader::new(args.labels, range.clone(), requests);
    let mut sender = Sender::new(
        &args.address,
        journal::Journal::open(args.journal.as_deref())?,
    )?;
    let mut reached = range.start;
    let (unreadable, sent) =
        tokio::join!(seam::blocking(move || reader.read(found.blocks)), async {
            tokio::select! {
                sent = deliver(queue, &mut sender, &range, &mut reached) => sent,
                _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
            }
        });
    println!("imported {} samples", sender.stored);
    if sender.skipped > 0 {
        println!(
            "skipped {} samples that the journal lists as stored",
            sender.skipped
        );
    }

    let mut problems = Vec::new();
    if let blocks @ 1.. =
        found.unreadable + unreadable.context("the thread that reads the blocks failed")?
    {
        problems.push(format!(
            "Blocks that were not read in full: {blocks}. The reasons are above."
        ));
    }
    if sender.rejected > 0 {
        let rejected = sender.rejected;
        problems.push(format!(
            "The server rejected {rejected} samples. Fix the reasons above, and import again."
        ));
    }
    if let Err(error) = sent {
        let flag = if args.journal.is_some() {
            String::new()
        } else {
            format!(" with --start {}", show_time(reached))
        };
        problems.push(format!("{error:#}\nTo continue, repeat the command{flag}"));
    }
    ensure!(
        problems.is_empty(),
        "the import is incomplete.\n{}",
        problems.join("\n")
    );
    Ok(())
}

/// Sends all requests, and prints the progress. All samples before `reached` have been sent.
async fn deliver(
    mut queue: mpsc::Receiver<Request>,
    sender: &mut Sender,
    range: &Range<i64>,
    reached: &mut i64,
) -> Result<()> {
    let mut printed = seam::now();
    while let Some(request) = queue.recv().await {
        *reached = request.window_start;
        sender.send(request).await?;
        if seam::now() >= printed + PROGRESS_INTERVAL {
            printed = seam::now();
            let percent = 100.0 * reached.abs_diff(range.start) as f64
                / range.end.abs_diff(range.start) as f64;
            eprintln!(
                "{percent:3.0}%  {} samples, done up to {}",
                sender.stored,
                show_time(*reached)
            );
        }
    }
    Ok(())
}

fn parse_label(text: &str) -> Result<(String, String)> {
    let pair = text
        .split_once('=')
        .filter(|(name, value)| !name.is_empty() && !value.is_empty());
    pair.map(|(name, value)| (name.into(), value.into()))
        .context("write a name and a value, such as cluster=seoul")
}

/// Returns Unix milliseconds.
fn parse_time(text: &str) -> Result<i64> {
    let text = super::promql::moment(text, seam::unix_nanos() / 1_000_000)?;
    // The limit catches a time in milliseconds, which would otherwise mean the far future.
    let seconds = text
        .parse::<f64>()
        .ok()
        .filter(|seconds| seconds.abs() < 1e11);
    seconds
        .map(|seconds| (seconds * 1e3).round() as i64)
        .or_else(|| Some(DateTime::parse_from_rfc3339(&text).ok()?.timestamp_millis()))
        .context("write a time such as 2026-03-01T09:00:00Z, now-30d, or Unix seconds")
}

fn show_time(millis: i64) -> String {
    DateTime::from_timestamp_millis(millis).map_or_else(
        || (millis / 1000).to_string(),
        |time| time.to_rfc3339_opts(SecondsFormat::AutoSi, true),
    )
}

fn show_range(range: &Range<i64>) -> String {
    format!(
        "from {} to {}",
        show_time(range.start),
        show_time(range.end)
    )
}
