//! `cargo xtask test`: builds the test programs, and runs them side by side.
//!
//! `targets` finds what to build, `programs` builds it and lists its tests, `tier` sorts the tests,
//! and `runner` runs them.

mod programs;
mod runner;
mod targets;
mod tier;

use std::process::Command;

use anyhow::{Result, ensure};

use self::programs::Program;
use self::runner::{Run, Tally};
use self::targets::Target;
use self::tier::Tier;
use crate::cargo::{self, Profile};
use crate::paths;
use crate::progress::{say, show};
use crate::tools::{self, Tool};

/// Arguments of `cargo xtask test`.
#[derive(clap::Args)]
pub struct Args {
    /// Run only the tests whose names contain one of these texts, e.g. `trust::disk`
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Run only the tests of this crate, e.g. `query`. The end-to-end tests are in `tests`
    #[arg(short, long, value_name = "CRATE")]
    package: Option<String>,
    /// Run the tests of every tier. This needs Go and Java
    #[arg(long, conflicts_with = "tier")]
    all: bool,
    /// Run this tier instead of the quick one. Can be repeated
    #[arg(long, value_enum)]
    tier: Vec<Tier>,
    /// Test the chart on the cluster that KUBECONFIG names, instead. Add `-- --help` for its
    /// options
    #[arg(long, conflicts_with_all = ["names", "package", "all", "tier"])]
    kubernetes: bool,
    /// Passed on to the test programs, e.g. `-- --no-capture`
    #[arg(last = true)]
    options: Vec<String>,
}

impl Args {
    /// Returns whether the user asked for some tests instead of whole tiers.
    fn is_narrowed(&self) -> bool {
        !self.names.is_empty() || self.package.is_some()
    }

    fn selects_test(&self, test: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|name| test.contains(name))
    }

    /// Returns the targets that may have a selected test.
    fn targets(&self) -> Result<Vec<Target>> {
        let mut targets = targets::all()?;
        if let Some(package) = &self.package {
            targets.retain(|target| target.is_in(package));
        }
        if self.names.is_empty() {
            return Ok(targets);
        }
        targets::with_tests(targets, &self.names)
    }

    /// Returns the tiers to run. A name that no quick test has is looked for in all tiers.
    fn tiers(&self, programs: &[Program]) -> Vec<Tier> {
        if !self.tier.is_empty() {
            return self.tier.clone();
        }
        if self.all || count(programs, Tier::Quick) == 0 {
            return Tier::ALL.to_vec();
        }
        vec![Tier::Quick]
    }
}

/// Sets up, builds and runs the selected tests.
pub fn run(args: &Args) -> Result<()> {
    if args.kubernetes {
        let script = paths::root().join("tests/kubernetes/heal.py");
        return show(
            Command::new("python3")
                .arg("-B")
                .arg(script)
                .args(&args.options),
        );
    }

    let targets = args.targets()?;
    ensure!(!targets.is_empty(), NO_TEST);

    let mut programs = if args.is_narrowed() {
        cargo::with_tools(Profile::Dev, &[], || programs::build_only(&targets))?
    } else {
        cargo::with_tools(Profile::Dev, &Tool::QUICK_TIER, programs::build_all)?
    };
    for program in &mut programs {
        program.tests.retain(|test| args.selects_test(&test.name));
    }

    let tiers = args.tiers(&programs);
    let mut tally = Tally::default();
    for tier in Tier::ALL {
        let tests = count(&programs, tier);
        if tests == 0 {
            continue;
        }
        if tiers.contains(&tier) {
            tally.add(run_tier(args, tier, &programs)?);
        } else if args.tier.is_empty() {
            say(&format!("left to --all: {tests} of the tier {tier}"));
        }
    }
    if args.names.is_empty() && tiers.contains(&Tier::Quick) {
        run_doctests(&targets)?;
    }
    tally.report()
}

const NO_TEST: &str = "no test matches. Give a part of its name, such as `trust::disk`";

fn count(programs: &[Program], tier: Tier) -> usize {
    let tests = programs.iter().map(|program| program.names(tier).len());
    tests.sum()
}

fn run_tier(args: &Args, tier: Tier, programs: &[Program]) -> Result<Tally> {
    // A few selected tests install their own tools when they need them.
    if !args.is_narrowed() {
        tools::install(tier.tools())?;
    }

    say(&format!("tier {tier}: {} tests", count(programs, tier)));
    let run = Run {
        tier,
        narrowed: args.is_narrowed(),
        options: &args.options,
    };
    run.side_by_side(programs)
}

/// Runs the examples in the documentation, for the few crates that have one.
fn run_doctests(targets: &[Target]) -> Result<()> {
    let mut packages = Vec::new();
    for target in targets {
        if target.has_doctest()? {
            packages.push(format!("--package={}", target.package));
        }
    }
    if packages.is_empty() {
        return Ok(());
    }

    let mut doctests = cargo::command("test", Profile::Dev)?;
    doctests.args(["--locked", "--quiet", "--doc", "--package=bonghwa"]);
    show(doctests.args(packages))
}
