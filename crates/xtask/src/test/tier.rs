//! The tiers of tests. A test names its tier in its `ignore` attribute, so a plain `cargo test`
//! runs the quick tier too.

use std::fmt;

use anyhow::{Result, bail};

use crate::tools::Tool;

/// A set of tests that need the same things.
#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub enum Tier {
    /// Needs no Go, Java or long timers
    Quick,
    /// Needs Go or Java: the Collectors, Helm and the Java agent
    Peers,
    /// Takes long: chaos, the simulation, long timers and much data
    Slow,
}

impl Tier {
    /// All tiers, in the order in which they run.
    pub const ALL: [Tier; 3] = [Tier::Quick, Tier::Peers, Tier::Slow];

    /// Returns the tier of a test with this reason in `#[ignore = "..."]`. Any other reason is an
    /// error, because no command would run that test.
    pub fn of_ignored(test: &str, reason: &str) -> Result<Tier> {
        let named = reason.strip_prefix("tier ").unwrap_or_default();
        match Tier::ALL[1..].iter().find(|tier| tier.to_string() == named) {
            Some(tier) => Ok(*tier),
            None => bail!(
                "the test {test} is ignored, and so would never run. \
                 Give \"tier peers\" or \"tier slow\" as its reason"
            ),
        }
    }

    /// Returns the tools that this tier needs beyond those of the quick tier.
    pub fn tools(self) -> &'static [Tool] {
        match self {
            Tier::Quick => &[],
            Tier::Peers => &[
                Tool::Helm,
                Tool::Collector,
                Tool::OldCollector,
                Tool::SpringBoot,
            ],
            Tier::Slow => &[Tool::Iproute, Tool::S3],
        }
    }

    /// Returns how many end-to-end tests run at once on each core. Most of them wait for servers.
    pub fn tests_per_core(self) -> usize {
        match self {
            Tier::Quick => 4,
            Tier::Peers | Tier::Slow => 2,
        }
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Tier::Quick => "quick",
            Tier::Peers => "peers",
            Tier::Slow => "slow",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ignored_test_must_name_a_tier() {
        assert_eq!(Tier::of_ignored("a", "tier slow").unwrap(), Tier::Slow);
        for reason in ["", "flaky", "tier quick", "tier slower"] {
            assert!(Tier::of_ignored("a", reason).is_err(), "{reason}");
        }
    }
}
