//! `bonghwa rules`: checks rule files, and runs their unit tests.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Error, Result, ensure};
use bonghwa_ruler::{RuleFile, rule_files, unit_test};
use clap::Subcommand;

use super::client::Address;

/// The subcommands.
#[derive(Subcommand)]
pub enum RulesCommand {
    /// Check rule files. Warn of alerts without a runbook, and of metrics that the server does not
    /// have.
    Check {
        /// Files, or directories of them.
        #[arg(required = true)]
        paths: Vec<PathBuf>,
        #[command(flatten)]
        address: Address,
    },
    /// Run unit test files in the format of `promtool test rules`.
    Test {
        /// The test files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
}

/// Runs a subcommand. It fails if a file has a mistake, or if a test fails.
pub async fn run(command: RulesCommand) -> Result<()> {
    let mut failures = 0;
    match command {
        RulesCommand::Check { paths, address } => {
            let files = paths
                .iter()
                .map(|path| rule_files(path))
                .collect::<Result<Vec<_>, _>>()
                .map_err(Error::msg)?;
            let stored = metrics(&address)
                .await
                .inspect_err(|error| println!("metric names are not checked: {error}"))
                .ok();
            for path in files.concat() {
                let (file, name) = (RuleFile::load(&path), path.display());
                println!("{name}: valid rules: {}", file.count());
                for group in file.logql_groups() {
                    println!(
                        "{name}: group {group:?} reads logs; if it is PromQL, add `language: promql`"
                    );
                }
                file.problems
                    .iter()
                    .for_each(|problem| println!("{name}: error: {problem}"));
                for alert in file.without_runbook() {
                    println!(
                        "{name}: warning: {alert} has no runbook: add the annotation runbook_url"
                    );
                }
                for metric in stored.iter().flat_map(|stored| &file.metrics() - stored) {
                    println!(
                        "{name}: warning: no stored series is named {metric}: check its spelling"
                    );
                }
                failures += file.problems.len();
            }
        }
        RulesCommand::Test { files } => {
            for path in files {
                let failed = unit_test(&path)
                    .await
                    .unwrap_or_else(|error| vec![error.to_string()]);
                println!(
                    "{}: {}",
                    path.display(),
                    if failed.is_empty() {
                        "passed"
                    } else {
                        "FAILED"
                    }
                );
                failed.iter().for_each(|failure| println!("{failure}"));
                failures += failed.len();
            }
        }
    }
    ensure!(failures == 0, "errors: {failures}");
    Ok(())
}

async fn metrics(address: &Address) -> Result<BTreeSet<String>> {
    let request = address
        .get("/api/v1/label/__name__/values")
        .timeout(Duration::from_secs(30));
    let mut answer: serde_json::Value = address.send(request).await?.json().await?;
    Ok(serde_json::from_value(answer["data"].take())?)
}
