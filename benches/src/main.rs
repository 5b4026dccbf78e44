//! `bench` measures Bonghwa's ingest rate per CPU-second, its storage size and its memory use. The
//! same run measures comparable systems (peers). `cargo xtask bench` builds everything and starts
//! this program. `benches/README.md` describes the method and the results.

// A benchmark reads the real clock and waits for real processes.
#![allow(clippy::disallowed_methods)]

mod alarms;
mod bonghwa;
mod budgets;
mod compaction;
mod ingest;
mod metrics;
mod peers;
mod process;
mod queries;
mod report;
mod search;
mod sender;
mod setup;
mod storage;

use std::path::PathBuf;

use anyhow::{Result, bail};
use bonghwa_benches::sets::{self, Dialects, Set};
use bonghwa_testkit::Signal;
use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(name = "bench", about = "Measures Bonghwa beside its peers")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Installs the missing peers (the systems to compare with) and prints their names
    Setup,
    /// Measures the items and MB that are acked and flushed per CPU-second
    Ingest(Options),
    /// Measures bytes per item after a flush, idle memory and peak memory
    Storage(Options),
    /// Measures bytes, files and query times before and after a compaction, and the cost of the
    /// compaction
    Compaction(Options),
    /// Measures samples per CPU-second, bytes per sample and memory per series, for 20,000, 200,000
    /// and a million series with churn. Then runs `queries`
    Metrics(Options),
    /// Measures the time of typical PromQL queries over 20,000 series
    Queries(Options),
    /// Measures searches and counts over 20 million log lines, with cold and warm caches, and the
    /// delay of live tail
    Logs(Options),
    /// Measures lookup by trace id, searches and metrics over 20 million spans, with cold and warm
    /// caches
    Traces(Options),
    /// Measures the time from an error log to its notification, and the cost of 5,000 rules on one
    /// core
    Alarms(Options),
}

/// The command-line options that all benchmarks share.
#[derive(clap::Args)]
pub struct Options {
    /// Use a twentieth of the items and one run. This is only for trying the benchmark: do not
    /// quote the results
    #[arg(long)]
    quick: bool,
    /// Runs per server after a warm-up. The median is reported [default: 5; 1 for `storage`; 10
    /// turns for `queries`; `logs` and `traces` repeat each query for one second]
    #[arg(long)]
    runs: Option<usize>,
    /// Only this signal; may be repeated [default: all]
    #[arg(long = "signal", value_name = "logs|spans|metrics", value_parser = signal)]
    signals: Vec<Signal>,
    /// Only queries whose names contain this text
    #[arg(long, default_value = "")]
    query: String,
    /// Do not flush, so that queries read the data from memory
    #[arg(long)]
    tail: bool,
    /// In `metrics`, skip the sizes with more active series than this
    #[arg(long, default_value_t = 1_000_000)]
    max_series: usize,
    /// Measure only Bonghwa
    #[arg(long)]
    no_peers: bool,
    /// Where the machine-readable results go [default: bench-ingest.json or bench-storage.json in
    /// cargo's target directory]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

impl Options {
    fn runs(&self, usual: usize) -> usize {
        self.runs
            .unwrap_or(if self.quick { 1 } else { usual })
            .max(1)
    }

    fn wants(&self, signal: Signal) -> bool {
        self.signals.is_empty() || self.signals.contains(&signal)
    }

    /// Returns how many write requests a benchmark sends for each signal.
    fn requests(&self) -> usize {
        if self.quick { 50 } else { 1_000 }
    }

    fn logs(&self) -> Set {
        sets::logs(self.requests())
    }

    fn spans(&self) -> Set {
        sets::spans(self.requests())
    }

    fn metrics(&self) -> Dialects {
        sets::metrics(self.requests() / 5)
    }
}

fn signal(text: &str) -> Result<Signal, String> {
    let found = Signal::ALL.into_iter().find(|s| s.table() == text);
    found.ok_or_else(|| format!("{text:?} is no signal: write logs, spans or metrics"))
}

fn main() -> Result<()> {
    let cli = Cli::parse();
    // The runtime has one thread, so that the sender stays on the core that it is pinned to.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        // On SIGINT or SIGTERM, the benchmark's future is dropped, which kills the servers that it
        // started.
        tokio::select! {
            done = run(&cli.command) => done,
            signal = ended() => signal.and_then(|()| bail!("interrupted")),
        }
    })
}

async fn run(command: &Command) -> Result<()> {
    match command {
        Command::Alarms(options) => alarms::run(options).await,
        Command::Setup => setup::everything().await,
        Command::Ingest(options) => ingest::run(options).await,
        Command::Storage(options) => storage::run(options).await,
        Command::Compaction(options) => compaction::run(options).await,
        Command::Logs(options) => search::run(&search::logs::LOGS, options).await,
        Command::Traces(options) => search::run(&search::traces::TRACES, options).await,
        Command::Metrics(options) => metrics::run(options).await,
        Command::Queries(options) => queries::run(options).await,
    }
}

async fn ended() -> Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = terminate.recv() => Ok(()),
        done = tokio::signal::ctrl_c() => Ok(done?),
    }
}
