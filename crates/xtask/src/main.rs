//! `cargo xtask <task>`: everything that a person or CI does with this repository.

// The lint against direct use of clocks and processes applies to the product, not to its tools.
#![allow(clippy::disallowed_methods)]

mod cargo;
mod debian;
mod demo;
mod dist;
mod fuzz;
mod go;
mod helm;
mod licences;
mod progress;
mod python;
mod rocksdb;
mod setup;
mod story;

use anyhow::Result;
use clap::{Parser, Subcommand, ValueEnum};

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
    Setup,
    /// Sets up and builds the server alone, and says where it is
    Build,
    /// Starts a server, feeds it a small shop's telemetry, and shows example queries
    Demo(demo::Args),
    /// Sets up and runs all tests
    Test {
        /// Passed on to `cargo test`, e.g. `-p bonghwa-tests --test crash`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Runs the CI checks
    Ci {
        /// Run only these stages, in this order. By default, all stages run
        #[arg(value_enum)]
        stages: Vec<Stage>,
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
    /// Fuzzes the decoders with cargo-fuzz and a nightly toolchain
    Fuzz(fuzz::Args),
    /// Packs the server as .deb and .tar.gz
    Dist(dist::Args),
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Stage {
    Format,
    Python,
    Clippy,
    Docs,
    Test,
}

fn main() -> Result<()> {
    match Args::parse().task {
        Task::Setup => setup::everything(),
        Task::Build => {
            setup::build_tools()?;
            cargo::build_server()?;
            progress::say(&format!("built {}", cargo::server()?.display()));
            Ok(())
        }
        Task::Demo(args) => demo::run(&args),
        Task::Test { args } => {
            setup::everything()?;
            cargo::test(&args)
        }
        Task::Ci { stages } => ci(&stages),
        Task::Bench { args } => {
            setup::build_tools()?;
            cargo::bench(&args)
        }
        Task::Sim { args } => {
            setup::build_tools()?;
            cargo::sim(&args)
        }
        Task::Fuzz(args) => fuzz::run(&args),
        Task::Dist(args) => dist::run(&args),
    }
}

fn ci(stages: &[Stage]) -> Result<()> {
    let all = [
        Stage::Format,
        Stage::Python,
        Stage::Clippy,
        Stage::Docs,
        Stage::Test,
    ];
    for stage in if stages.is_empty() { &all[..] } else { stages } {
        match stage {
            Stage::Format => cargo::format()?,
            Stage::Python => python::lint()?,
            Stage::Clippy => {
                setup::build_tools()?;
                cargo::clippy()?;
            }
            Stage::Docs => {
                setup::build_tools()?;
                cargo::docs()?;
            }
            Stage::Test => {
                setup::everything()?;
                cargo::test(&[])?;
            }
        }
    }
    Ok(())
}
