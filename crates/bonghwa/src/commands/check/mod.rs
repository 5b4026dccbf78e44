//! `bonghwa check`: what can be checked without a server.

mod exposition;
mod lint;

use std::collections::{BTreeMap, HashSet};
use std::io::Read;

use anyhow::{Context, Result, bail};
use bonghwa_scraper::parse::{Family, Format, Receiver, Sample, Wanted, parse};
use clap::Subcommand;

/// What to check.
#[derive(Subcommand)]
pub enum CheckCommand {
    /// Read metrics in Prometheus' text format from standard input. Report names, types and help
    /// texts that break Prometheus' conventions. The exit code is 3 if there are any.
    Metrics,
}

/// Exit code for metrics that parse but break conventions, as in `promtool`.
const UNCONVENTIONAL: u8 = 3;

/// Runs the check, and returns the exit code.
pub fn run(command: &CheckCommand) -> Result<u8> {
    let CheckCommand::Metrics = command;
    let mut body = Vec::new();
    std::io::stdin()
        .read_to_end(&mut body)
        .context("reading standard input")?;
    let metrics = match exposition::read(&body) {
        Ok(metrics) => metrics,
        Err(error) if is_scraped_whole(&body) => {
            println!("warning: line {}: {}", error.line, error.message);
            eprintln!(
                "Bonghwa and Prometheus scrape this text, but stricter readers refuse it. Fix it, and check again."
            );
            return Ok(UNCONVENTIONAL);
        }
        Err(error) => bail!("line {}: {}", error.line, error.message),
    };
    let problems = lint::lint(&metrics);
    for problem in &problems {
        println!("{} {}", problem.metric, problem.text);
    }
    eprintln!("{} metrics, {} problems", metrics.len(), problems.len());
    Ok(if problems.is_empty() {
        0
    } else {
        UNCONVENTIONAL
    })
}

/// Returns whether a scrape would keep every sample.
fn is_scraped_whole(body: &[u8]) -> bool {
    struct Distinct(HashSet<String>);
    impl<'b> Receiver<'b> for Distinct {
        fn family(&mut self, _: &Family<'b>) {}

        fn sample(&mut self, sample: &Sample<'_, 'b>) -> Result<(), String> {
            let labels = BTreeMap::from_iter(sample.labels.iter().cloned());
            let is_new = labels.len() == sample.labels.len()
                && self.0.insert(format!("{}{labels:?}", sample.name));
            is_new.then_some(()).ok_or_else(String::new)
        }
    }
    parse(
        body,
        Format::Text,
        Wanted {
            native: false,
            classic: true,
        },
        &mut Distinct(HashSet::new()),
    )
    .is_ok()
}
