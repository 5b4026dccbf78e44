//! Reads rule files, parses their expressions, and evaluates rules.

mod file;
mod language;
mod pack;
mod rule;
mod spec;
mod test_series;
mod unit_test;

pub use file::{RuleFile, rule_files};
pub(crate) use pack::{NAMESPACE as PACK_NAMESPACE, link_runbook, runbook};
pub use pack::{Override, Pack};
pub(crate) use rule::{Evaluation, Outcome, Rule};
pub(crate) use spec::{GroupSpec, Provenance, PublishedGroup, RuleSpec};
pub use unit_test::unit_test;
