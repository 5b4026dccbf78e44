//! `cargo xtask <task>`: everything that a person or CI does with this repository.

// The lint against direct use of clocks and processes applies to the product, not to its tools.
#![allow(clippy::disallowed_methods)]

mod apt;
mod cargo;
mod checks;
mod console;
mod demo;
mod dist;
mod fuzz;
mod licences;
mod paths;
mod progress;
mod rocksdb;
mod test;
mod tools;

use std::process::Command;

use anyhow::{Context, Result};
use clap::{Parser, Subcommand, ValueEnum};

use crate::cargo::Profile;
use crate::checks::Check;
use crate::tools::Tool;

#[derive(Parser)]
#[command(
    name = "cargo xtask",
    about = "Set up, demo, test, bench, simulate, fuzz, CI"
)]
struct Args {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Installs and lists the missing tools for the build and the tests
    Setup {
        /// Install only these tools. By default, those of the build and of the quick tests
        #[arg(value_enum)]
        tools: Vec<Tool>,
    },
    /// Sets up and builds the optimised server, and says where it is
    Build,
    /// Starts a server, feeds it a small shop's telemetry, and shows example queries
    Demo(demo::Args),
    /// Sets up and runs the quick tests, all tests, or those with a given name
    Test(test::Args),
    /// Runs the checks of CI other than the tests
    Ci {
        /// Run only these checks, in this order. By default, all checks run
        #[arg(value_enum)]
        checks: Vec<Check>,
    },
    /// Runs a benchmark, e.g. `bench ingest` or `bench storage`
    Bench {
        /// Passed on to the benchmark
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Simulates clusters under faults, e.g. `sim --minutes 10`, `sim --seeds 1000`, `sim --seed 7`
    Sim {
        /// Passed on to the simulation
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Fuzzes the parsers with cargo-fuzz and a nightly toolchain
    Fuzz(fuzz::Args),
    /// Packs the server as .deb and .tar.gz
    Dist(dist::Args),
}

fn main() -> Result<()> {
    progress::start_clock();
    match Args::parse().task {
        Task::Setup { tools } if tools.is_empty() => {
            Tool::Compilers.install()?;
            rocksdb::install(Profile::Dev)?;
            tools::install(&Tool::QUICK_TIER)
        }
        Task::Setup { tools } => tools::install(&tools),
        Task::Build => {
            let server = cargo::build_server(Profile::Release, &[])?;
            progress::say(&format!("built {}", server.display()));
            Ok(())
        }
        Task::Demo(args) => demo::run(&args),
        Task::Test(args) => test::run(&args),
        Task::Ci { checks } if checks.is_empty() => checks::run(Check::value_variants()),
        Task::Ci { checks } => checks::run(&checks),
        Task::Bench { args } => bench(&args),
        Task::Sim { args } => sim(&args),
        Task::Fuzz(args) => fuzz::run(&args),
        Task::Dist(args) => dist::run(&args),
    }
}

fn bench(args: &[String]) -> Result<()> {
    let targets = ["--workspace", "--bin=bonghwa", "--bin=bench"];
    cargo::build(Profile::Release, &targets, &[])?;

    let mut bench = Command::new(Profile::Release.program("bench")?);
    bench
        .args(args)
        .current_dir(paths::root())
        .env("BONGHWA_CACHE", paths::cache()?)
        .env("BONGHWA_BIN", Profile::Release.program("bonghwa")?);
    progress::show(&mut bench).context("the benchmark failed")
}

fn sim(args: &[String]) -> Result<()> {
    cargo::build(Profile::Release, &["--workspace", "--bin=sim"], &[])?;

    let mut sim = Command::new(Profile::Release.program("sim")?);
    sim.args(args).current_dir(paths::root());
    progress::show(&mut sim).context("a simulation found a violation")
}
