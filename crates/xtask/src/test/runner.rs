//! Runs the tests of one tier, and counts the results.
//!
//! The end-to-end tests mostly wait for servers. So several of them run on each core, and two
//! programs run at once.

use std::io::{BufRead as _, BufReader};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::available_parallelism;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use super::NO_TEST;
use super::programs::Program;
use super::tier::Tier;
use crate::cargo::beside;
use crate::progress::say;

/// How the tests of a tier run.
pub struct Run<'a> {
    /// The tier.
    pub tier: Tier,
    /// Whether the user selected some tests. These install their own tools, and print everything.
    pub narrowed: bool,
    /// The user's options for the test programs.
    pub options: &'a [String],
}

/// The results so far.
#[derive(Default)]
pub struct Tally {
    passed: usize,
    /// The names of failed tests, and of programs that ended early.
    failed: Vec<String>,
}

impl Run<'_> {
    /// Runs the programs that have tests in this tier.
    pub fn side_by_side(&self, programs: &[Program]) -> Result<Tally> {
        let mut waiting = Vec::from_iter(programs);
        waiting.retain(|program| !program.names(self.tier).is_empty());
        // The end-to-end tests take longest, so they start first.
        waiting.sort_by_key(|program| !program.end_to_end);

        let next = AtomicUsize::new(0);
        let lane = || {
            let mut tally = Tally::default();
            while let Some(program) = waiting.get(next.fetch_add(1, Ordering::Relaxed)) {
                tally.add(self.program(program)?);
            }
            Ok(tally)
        };
        let (mut tally, others) = beside(lane, lane)?;
        tally.add(others);
        Ok(tally)
    }

    fn program(&self, program: &Program) -> Result<Tally> {
        let names = program.names(self.tier);
        let mut command = program.command()?;
        command.args(["--exact", "--include-ignored", "--color=never"]);
        command.args(&names).args(self.options);

        if self.narrowed {
            command.env("XTASK", std::env::current_exe()?);
        }
        if program.end_to_end && std::env::var_os("RUST_TEST_THREADS").is_none() {
            let threads = available_parallelism()?.get() * self.tier.tests_per_core();
            command.env("RUST_TEST_THREADS", threads.to_string());
        }

        let began = Instant::now();
        let (reader, writer) = std::io::pipe()?;
        command.stdout(writer.try_clone()?).stderr(writer);
        let mut child = command.spawn().context("starting a test program")?;
        // The pipe ends only when this process has closed its writing end too.
        drop(command);

        // The other programs print only if they fail, so that their reports stay whole.
        let live = program.end_to_end || self.narrowed;
        let mut printed = Vec::new();
        for row in BufReader::new(reader).split(b'\n') {
            let row = String::from_utf8_lossy(&row?).into_owned();
            if live {
                println!("{row}");
            }
            printed.push(row);
        }
        let status = child.wait()?;

        let mut tally = Tally::read(&printed, &names);
        if tally.failed.is_empty() && (!status.success() || tally.passed != names.len()) {
            tally.failed.push(format!("{} ({status})", program.title));
        }
        if !live && !tally.failed.is_empty() {
            println!("{}", printed.join("\n"));
        }
        say(&format!(
            "{}: {} of {} passed in {} s",
            program.title,
            tally.passed,
            names.len(),
            began.elapsed().as_secs()
        ));
        Ok(tally)
    }
}

/// How the last line of a test program begins.
const SUMMARY: &str = "test result: ";

impl Tally {
    /// Reads what a test program printed. It ends with the failed tests' names, and a summary.
    fn read(printed: &[String], names: &[&str]) -> Tally {
        let summary = printed.iter().rfind(|row| row.starts_with(SUMMARY));
        let passed = summary.and_then(|summary| {
            let (before, _) = summary.split_once(" passed;")?;
            before.rsplit(' ').next()?.parse().ok()
        });

        let listed = printed.iter().filter_map(|row| row.strip_prefix("    "));
        let failed = listed.filter(|name| names.contains(name));
        Tally {
            passed: passed.unwrap_or(0),
            failed: failed.map(str::to_owned).collect(),
        }
    }

    /// Adds the results of other tests.
    pub fn add(&mut self, other: Tally) {
        self.passed += other.passed;
        self.failed.extend(other.failed);
    }

    /// Prints the verdict. It is an error if a test failed, or if none ran.
    pub fn report(self) -> Result<()> {
        ensure!(
            self.failed.is_empty(),
            "{} passed, and these failed:\n  {}\nRun one again with `cargo xtask test NAME`",
            self.passed,
            self.failed.join("\n  ")
        );
        ensure!(self.passed > 0, NO_TEST);
        say(&format!("all tests passed: {}", self.passed));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(printed: &str) -> Tally {
        let rows: Vec<String> = printed.lines().map(str::to_owned).collect();
        Tally::read(&rows, &["a::one", "a::two"])
    }

    #[test]
    fn failed_tests_are_named() {
        let tally = read(
            "test a::one ... ok\ntest a::two ... FAILED\n\nfailures:\n\n---- a::two stdout ----\n\
             \x20   a line of a log\n\nfailures:\n    a::two\n\n\
             test result: FAILED. 1 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out",
        );
        assert_eq!(tally.passed, 1);
        assert_eq!(tally.failed, ["a::two"]);
        assert!(tally.report().is_err());
    }

    #[test]
    fn a_program_that_ends_early_passes_nothing() {
        let tally = read("test a::one ... ok\nfatal runtime error: stack overflow");
        assert_eq!(tally.passed, 0);
        assert!(tally.report().is_err());
    }
}
