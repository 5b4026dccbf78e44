//! Rule groups in the file format of Prometheus, Mimir and Loki.

use std::collections::{BTreeMap, HashMap};

use bonghwa_model::TenantId;
use bonghwa_promconfig::read::read;
use bonghwa_promconfig::values::some_number;
use bonghwa_promconfig::{Span, Text};
use serde::{Deserialize, Serialize};
use serde_yaml_ng::Value;

use super::Rule;
use super::language::{LOGQL, are_logql};
use crate::error::{Result, RulerError};
use crate::store::hashed;

/// A rule group that is stored in meta, where every ruler can read it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PublishedGroup {
    /// The name of the group's file, or its namespace in Mimir's API.
    pub namespace: String,
    pub provenance: Provenance,
    pub spec: GroupSpec,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Provenance {
    /// The group comes from a valid file or from the built-in rules.
    File,
    /// The group comes from the valid part of a file that has never been free of errors.
    BrokenFile,
    /// The group was set through Mimir's API.
    Api,
    /// The group was set through Loki's API.
    LokiApi,
}

impl PublishedGroup {
    pub fn key(&self, tenant: &TenantId) -> String {
        let origin = match self.provenance {
            Provenance::File | Provenance::BrokenFile => "file",
            Provenance::Api => "api",
            Provenance::LokiApi => "loki",
        };
        format!(
            "{tenant}/{}",
            hashed(&[origin, &self.namespace, &self.spec.name])
        )
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct GroupSpec {
    pub name: String,
    #[serde(skip_serializing_if = "is_default")]
    pub language: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub interval: Option<Span>,
    #[serde(skip_serializing_if = "is_default", alias = "evaluation_delay")]
    pub query_offset: Option<Span>,
    #[serde(skip_serializing_if = "is_default", deserialize_with = "some_number")]
    pub limit: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub labels: BTreeMap<String, Text>,
    #[serde(skip_serializing_if = "is_default")]
    pub source_tenants: Vec<String>,
    pub rules: Vec<RuleSpec>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RuleSpec {
    #[serde(skip_serializing_if = "is_default")]
    pub alert: String,
    #[serde(skip_serializing_if = "is_default")]
    pub record: String,
    pub expr: String,
    #[serde(skip_serializing_if = "is_default")]
    pub r#for: Option<Span>,
    #[serde(skip_serializing_if = "is_default")]
    pub keep_firing_for: Option<Span>,
    #[serde(skip_serializing_if = "is_default")]
    pub no_data: NoData,
    #[serde(skip_serializing_if = "is_default")]
    pub labels: BTreeMap<String, Text>,
    #[serde(skip_serializing_if = "is_default")]
    pub annotations: BTreeMap<String, Text>,
}

/// What an empty result means for an alerting rule.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum NoData {
    #[default]
    Ok,
    Keep,
    Alert,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl RuleSpec {
    pub fn name(&self) -> &str {
        if self.alert.is_empty() {
            &self.record
        } else {
            &self.alert
        }
    }
}

impl GroupSpec {
    /// Reads a group. An invalid rule is left out, and a message about it is added to `problems`.
    pub fn read(mut value: Value, from: Provenance, problems: &mut Vec<String>) -> Result<Self> {
        let name = value["name"].as_str().unwrap_or_default().to_owned();
        let in_group = |error: RulerError| error.within(format!("group {name:?}"));
        let rules = value
            .get_mut("rules")
            .and_then(Value::as_sequence_mut)
            .map(std::mem::take)
            .unwrap_or_default();
        let mut group = read(value, "")
            .map_err(RulerError::Syntax)
            .and_then(Self::checked)
            .map_err(in_group)?;
        let texts = Vec::from_iter(rules.iter().filter_map(|rule| rule["expr"].as_str()));
        if from == Provenance::LokiApi || from == Provenance::File && are_logql(&texts) {
            group.language.get_or_insert_with(|| LOGQL.into());
        }
        for (number, rule) in (1..).zip(rules) {
            let name = rule["alert"]
                .as_str()
                .or(rule["record"].as_str())
                .unwrap_or_default()
                .to_owned();
            match read(rule, "")
                .map_err(RulerError::Syntax)
                .and_then(|rule| Rule::new(String::new(), &rule, &group).map(|_| rule))
            {
                Ok(rule) => group.rules.push(rule),
                Err(error) => {
                    let error = error.within(format!("rule {number}, {name:?}"));
                    problems.push(in_group(error).to_string());
                }
            }
        }
        Ok(group)
    }

    pub fn is_logql(&self) -> bool {
        self.language
            .as_ref()
            .is_some_and(|name| name.eq_ignore_ascii_case(LOGQL))
    }

    fn checked(mut self) -> Result<Self> {
        self.interval = self.interval.filter(|interval| !interval.0.is_zero());
        if self.name.is_empty() {
            return Err(RulerError::invalid(
                "`name` is missing",
                "give the group one",
            ));
        }
        if self
            .interval
            .is_some_and(|interval| interval.millis() < 1000)
        {
            return Err(RulerError::invalid(
                "`interval` is too short",
                "give 1s or more",
            ));
        }
        match self
            .source_tenants
            .iter()
            .find(|name| TenantId::new(name).is_err())
        {
            Some(name) => Err(RulerError::invalid(
                format!("`source_tenants` has {name:?}"),
                "write one tenant's name in each item",
            )),
            None => Ok(self),
        }
    }

    /// Returns an id for each rule. As in Prometheus, a rule keeps its alerts for as long as it
    /// keeps its name and labels.
    pub fn rule_ids(&self) -> Vec<String> {
        let mut seen: HashMap<String, usize> = HashMap::new();
        let id = |rule: &RuleSpec| {
            let labels = rule
                .labels
                .iter()
                .flat_map(|(name, value)| [name.as_str(), &value.0]);
            let hash = hashed(&Vec::from_iter(labels.chain([rule.name()])));
            format!(
                "{hash}-{}",
                seen.entry(hash.clone())
                    .and_modify(|count| *count += 1)
                    .or_default()
            )
        };
        self.rules.iter().map(id).collect()
    }

    pub fn compile(&self) -> Result<Vec<Rule>> {
        self.rule_ids()
            .into_iter()
            .zip(&self.rules)
            .map(|(id, rule)| Rule::new(id, rule, self))
            .collect()
    }
}
