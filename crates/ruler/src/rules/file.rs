//! Rule files, and the directory that holds them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bonghwa_alerting::annotation;
use bonghwa_promconfig::read::read;
use bonghwa_promconfig::{file, yaml};
use bonghwa_promql::Query;
use serde::Deserialize;

use super::{GroupSpec, RuleSpec};
use crate::error::{Result, RulerError};

/// The valid rule groups of a file, and a message for each error in it.
#[derive(Default)]
pub struct RuleFile {
    pub(crate) groups: Vec<GroupSpec>,
    /// The error messages, without the file's name.
    pub problems: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Written {
    /// This key is accepted and ignored, so that files written for `mimirtool` can be loaded.
    #[serde(rename = "namespace")]
    _namespace: String,
    groups: Vec<serde_yaml_ng::Value>,
}

impl RuleFile {
    /// Reads a file.
    pub fn load(path: &Path) -> Self {
        file::read(path).map_or_else(Self::unreadable, |text| Self::parse(&text))
    }

    pub(crate) fn unreadable(reason: String) -> Self {
        RuleFile {
            problems: vec![reason],
            ..RuleFile::default()
        }
    }

    pub(crate) fn parse(text: &str) -> Self {
        let mut file = RuleFile::default();
        // Skip unit test files, which are often in the same directory as the rules.
        let written =
            yaml(text).and_then(
                |value| match value.get("rule_files").and(value.get("tests")) {
                    Some(_) => Ok(Written::default()),
                    None => read(value, ""),
                },
            );
        for group in written
            .map_err(|error| file.problems.push(error))
            .unwrap_or_default()
            .groups
        {
            match GroupSpec::read(group, super::Provenance::File, &mut file.problems) {
                Ok(group) if file.groups.iter().any(|other| other.name == group.name) => {
                    file.problems
                        .push(format!("two groups are named {:?}: rename one", group.name));
                }
                Ok(group) => file.groups.push(group),
                Err(error) => file.problems.push(error.to_string()),
            }
        }
        file
    }

    /// Returns the number of valid rules.
    pub fn count(&self) -> usize {
        self.rules().count()
    }

    /// Returns the names of the groups that are read as LogQL.
    pub fn logql_groups(&self) -> impl Iterator<Item = &str> {
        self.groups
            .iter()
            .filter(|group| group.is_logql())
            .map(|group| group.name.as_str())
    }

    /// Returns the alerting rules without a `runbook_url`.
    pub fn without_runbook(&self) -> Vec<&str> {
        let lacking = self.rules().filter(|rule| {
            rule.record.is_empty() && !rule.annotations.contains_key(annotation::RUNBOOK)
        });
        lacking.map(RuleSpec::name).collect()
    }

    /// Returns the metrics that the file's PromQL rules read, except those that its own rules
    /// write.
    pub fn metrics(&self) -> BTreeSet<String> {
        let queries: Vec<Query> = self
            .rules()
            .filter_map(|rule| Query::parse(&rule.expr).ok())
            .collect();
        let names = queries
            .iter()
            .flat_map(Query::selectors)
            .filter_map(|selector| selector.name.clone());
        let written: BTreeSet<&str> = self
            .rules()
            .map(|rule| &*rule.record)
            .chain(["ALERTS", "ALERTS_FOR_STATE"])
            .collect();
        names
            .filter(|name| !written.contains(name.as_str()))
            .collect()
    }

    fn rules(&self) -> impl Iterator<Item = &RuleSpec> {
        self.groups.iter().flat_map(|group| &group.rules)
    }
}

/// Lists the YAML files in a directory and its direct subdirectories. If `path` is a file, returns
/// only that file.
pub fn rule_files(path: &Path) -> Result<Vec<PathBuf>> {
    if path.is_file() {
        return Ok(vec![path.into()]);
    }
    let (directories, mut files): (Vec<_>, Vec<_>) =
        entries(path)?.into_iter().partition(|path| path.is_dir());
    for directory in directories {
        files.extend(entries(&directory)?);
    }
    files.retain(|file| {
        file.extension().is_some_and(|end| {
            ["yml", "yaml", "rules"]
                .iter()
                .any(|e| end.eq_ignore_ascii_case(e))
        })
    });
    files.sort();
    Ok(files)
}

/// Lists a directory without its hidden entries, because Kubernetes mounts each file a second time
/// under `..data`.
fn entries(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(directory).map_err(|error| {
        RulerError::invalid(
            format!("{}: {error}", directory.display()),
            "name a directory of rule files",
        )
    })?;
    Ok(entries
        .flatten()
        .filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
        .map(|entry| entry.path())
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mistake_is_named_and_the_rest_is_kept() {
        for (group, said) in [
            (
                "name: b, rules: [{alert: A, expr: 'up =='}]",
                "group \"b\": rule 1, \"A\": `expr`",
            ),
            (
                "name: b, rules: [{alert: A, expr: 'up[5m]'}]",
                "instant vector",
            ),
            (
                "name: b, rules: [{alert: A, expr: up, fro: 1m}]",
                "did you mean `for`",
            ),
            (
                "name: b, rules: [{alert: A, expr: up, labels: {a: '{{ $x }}'}}]",
                "`labels.a`: line 1: the variable $x",
            ),
            (
                "name: b, rules: [{alert: A, record: a, expr: up}]",
                "either `alert` or `record`",
            ),
            (
                "name: b, rules: [{record: a, expr: up, for: 1m}]",
                "only for alerting rules",
            ),
            (
                "name: b, language: sql, rules: [{alert: A, expr: DROP TABLE logs}]",
                "DROP is refused",
            ),
            (
                "name: b, language: flux, rules: [{alert: A, expr: up}]",
                "write one of promql, logql, sql",
            ),
            ("name: b, interval: 10ms", "give 1s or more"),
            ("name: a", "two groups are named \"a\""),
        ] {
            let file = RuleFile::parse(&format!(
                "groups: [{{name: a, rules: [{{record: r, expr: 1}}]}}, {{{group}}}]"
            ));
            assert!(
                file.problems.concat().contains(said) && file.count() == 1,
                "{group}: {:?}",
                file.problems
            );
        }
    }
}
