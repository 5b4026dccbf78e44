//! Watches the rule and receiver files for changes, and copies the rule groups into meta.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bonghwa_cluster::{Catalog, seam};
use bonghwa_model::{Signal, TenantId};
use bonghwa_promconfig::{Text, file};
use bonghwa_protocol::v1;

use super::Leader;
use crate::error::{Result, RulerError};
use crate::rules::{PACK_NAMESPACE, Provenance, PublishedGroup};
use crate::store::{ALERTS, GROUPS, PACK, ROUTING, tenant_of};
use crate::{RuleFile, now, rule_files};

/// How long a rule file may be empty or missing before its alerts end, in milliseconds. Programs
/// empty or remove a file before they rewrite it.
const REWRITE: i64 = 10_000;

/// The text of each rule file, by its path in the directory.
type Texts = BTreeMap<String, Content>;

#[derive(PartialEq)]
enum Content {
    Text(String),
    /// The reason why the file cannot be read.
    Unreadable(String),
}

#[derive(Default)]
pub(super) struct Publisher {
    /// The file contents and tenants from which the rule groups were last published. They are kept
    /// to detect changes.
    published: Option<(Texts, BTreeSet<TenantId>)>,
    /// Since when a published file has been empty or missing.
    vanished_at: Option<i64>,
    /// The first error in each rule file.
    rule_problems: BTreeMap<String, String>,
    receiver_problems: Vec<String>,
    unsupported: Vec<String>,
}

impl Publisher {
    /// Returns the invalid files, each with an error message.
    pub fn problems(&self) -> BTreeMap<String, String> {
        let receivers = self
            .receiver_problems
            .first()
            .map(|problem| ("receivers".into(), problem.clone()));
        self.rule_problems
            .clone()
            .into_iter()
            .chain(receivers)
            .collect()
    }

    /// Reads the files, and publishes what changed.
    pub async fn follow(&mut self, leader: &Leader) -> Result<()> {
        self.follow_receivers(leader).await;
        let rules = leader.shared.options.rules.clone();
        let texts = seam::blocking(move || rules.as_deref().map(read_texts).transpose())
            .await
            .ok_or(RulerError::Stopping)?;
        let catalog = leader.shared.store.view.current();
        let routing = leader
            .config
            .lock()
            .as_ref()
            .map(|config| config.routing.text.clone());
        if routing != ROUTING.get(&catalog, "") {
            leader
                .write(vec![
                    routing.map_or(ROUTING.remove(""), |text| ROUTING.put("", &text)),
                ])
                .await?;
        }
        // The ruler that evaluates a built-in group may have no configuration of its own.
        let pack = leader.shared.options.pack.as_ref();
        let pack = pack.map_or(PACK.remove(""), |pack| PACK.put("", pack));
        if catalog
            .records()
            .get(&pack.key)
            .cloned()
            .unwrap_or_default()
            != pack.value
        {
            leader.write(vec![pack]).await?;
        }
        let texts = texts.inspect_err(|error| {
            (self.published, self.rule_problems) =
                (None, [("rules".into(), error.to_string())].into())
        })?;
        let inputs = (texts.unwrap_or_default(), tenants(leader, &catalog));
        if !self.awaits_rewrite(&inputs.0, now()) && self.published.as_ref() != Some(&inputs) {
            let files = self.parse(leader, &inputs.0);
            leader
                .write(changes(
                    &catalog,
                    &files,
                    &inputs.1,
                    leader.shared.data.single,
                ))
                .await?;
            self.published = Some(inputs);
        }
        Ok(())
    }

    fn awaits_rewrite(&mut self, texts: &Texts, now: i64) -> bool {
        let has = |texts: &Texts, name: &str| {
            texts
                .get(name)
                .is_some_and(|text| *text != Content::Text(String::new()))
        };
        let vanished = self
            .published
            .iter()
            .any(|(old, _)| old.keys().any(|name| has(old, name) && !has(texts, name)));
        self.vanished_at = vanished.then(|| self.vanished_at.unwrap_or(now));
        self.vanished_at.is_some_and(|since| now - since < REWRITE)
    }

    /// Reloads the receivers. An invalid configuration does not replace a valid one.
    pub async fn follow_receivers(&mut self, leader: &Leader) {
        let Some(receivers) = leader.shared.options.receivers.clone() else {
            return;
        };
        let Some(read) = seam::blocking(move || receivers.load()).await else {
            return;
        };
        let problems = read.as_ref().map_or_else(
            |error| vec![error.to_string()],
            |config| config.problems.clone(),
        );
        let unsupported = read
            .as_ref()
            .map(|config| config.unsupported.clone())
            .unwrap_or_default();
        if (&problems, &unsupported) != (&self.receiver_problems, &self.unsupported) {
            problems
                .iter()
                .chain(&unsupported)
                .for_each(|problem| tracing::warn!("{problem}"));
        }
        (self.receiver_problems, self.unsupported) = (problems, unsupported);
        let mut current = leader.config.lock();
        let is_good = current
            .as_ref()
            .is_some_and(|config| config.problems.is_empty());
        if let Some(config) = read
            .ok()
            .filter(|config| config.problems.is_empty() || !is_good)
        {
            *current = Some(Arc::new(config));
        }
    }

    fn parse(&mut self, leader: &Leader, texts: &Texts) -> BTreeMap<String, RuleFile> {
        let options = &leader.shared.options;
        let mut files: BTreeMap<_, _> = texts
            .iter()
            .map(|(name, text)| match text {
                Content::Text(text) => (name.clone(), RuleFile::parse(text)),
                Content::Unreadable(reason) => (name.clone(), RuleFile::unreadable(reason.clone())),
            })
            .collect();
        files.extend(
            options
                .pack
                .as_ref()
                .map(|pack| (PACK_NAMESPACE.to_owned(), pack.rules(&options.site))),
        );
        for (name, file) in &files {
            file.problems
                .iter()
                .for_each(|problem| tracing::warn!("rule file {name}: {problem}"));
        }
        self.rule_problems = files
            .iter()
            .filter_map(|(name, file)| Some((name.clone(), file.problems.first()?.clone())))
            .collect();
        files
    }
}

fn read_texts(rules: &Path) -> Result<Texts> {
    let directory = rules.parent().filter(|_| rules.is_file()).unwrap_or(rules);
    let read = |path: PathBuf| {
        let name = path
            .strip_prefix(directory)
            .unwrap_or(&path)
            .to_string_lossy()
            .into_owned();
        match name
            .split_once('/')
            .map(|(tenant, _)| TenantId::new(tenant))
        {
            Some(Err(_)) => (
                name,
                Content::Unreadable(
                    "its directory has no tenant's name: rename the directory".into(),
                ),
            ),
            _ => (
                name,
                file::read(&path).map_or_else(Content::Unreadable, Content::Text),
            ),
        }
    };
    Ok(rule_files(rules)?.into_iter().map(read).collect())
}

/// Returns the tenants that get the common rules.
fn tenants(leader: &Leader, catalog: &Catalog) -> BTreeSet<TenantId> {
    let mut tenants = BTreeSet::from([TenantId::default_tenant()]);
    if !leader.shared.data.single {
        tenants.extend(leader.shared.data.tenants.with(&Signal::ALL));
        // Include tenants that have alerts. A new leader may not have heard from all ingesters yet,
        // and would otherwise end those alerts.
        tenants.extend(ALERTS.raw(catalog, "").map(|(key, _)| tenant_of(key)));
    }
    tenants
}

/// Returns the writes that make the groups in meta match the files. For an invalid file, its last
/// valid groups stay in use.
fn changes(
    catalog: &Catalog,
    files: &BTreeMap<String, RuleFile>,
    tenants: &BTreeSet<TenantId>,
    single: bool,
) -> Vec<v1::Record> {
    let (mut records, mut kept) = (BTreeMap::new(), BTreeSet::new());
    for (key, group) in GROUPS
        .under(catalog, "")
        .filter(|(_, group)| !matches!(group.provenance, Provenance::Api | Provenance::LokiApi))
    {
        if group.provenance == Provenance::File
            && files
                .get(&group.namespace)
                .is_some_and(|file| !file.problems.is_empty())
        {
            kept.insert((tenant_of(key), group.namespace));
        } else {
            records.insert(key.to_owned(), GROUPS.remove(key));
        }
    }
    for (namespace, file) in files {
        let own =
            (namespace.contains('/') && !single).then(|| BTreeSet::from([tenant_of(namespace)]));
        let provenance = if file.problems.is_empty() {
            Provenance::File
        } else {
            Provenance::BrokenFile
        };
        for tenant in own
            .as_ref()
            .unwrap_or(tenants)
            .iter()
            .filter(|t| !kept.contains(&((*t).clone(), namespace.clone())))
        {
            let is_copy = own.is_none() && *tenant != TenantId::default_tenant();
            // Do not copy a group with `source_tenants` to other tenants, because that would expose
            // the source tenants' data.
            for spec in file
                .groups
                .iter()
                .filter(|spec| !is_copy || spec.source_tenants.is_empty())
            {
                let mut group = PublishedGroup {
                    namespace: namespace.clone(),
                    provenance,
                    spec: spec.clone(),
                };
                for rule in group
                    .spec
                    .rules
                    .iter_mut()
                    .filter(|rule| is_copy && rule.record.is_empty())
                {
                    rule.labels
                        .entry("exported_tenant".into())
                        .or_insert_with(|| Text("{{ $labels.tenant }}".into()));
                    rule.labels
                        .entry("tenant".into())
                        .or_insert_with(|| Text(tenant.to_string()));
                }
                records.insert(group.key(tenant), GROUPS.put(&group.key(tenant), &group));
            }
        }
    }
    records
        .into_values()
        .filter(|record| catalog.records().get(&record.key) != Some(&record.value))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_vanishes_counts_only_after_a_while() {
        let file = |text: &str| Texts::from([("a.yml".into(), Content::Text(text.into()))]);
        let mut publisher = Publisher {
            published: Some((file("old"), BTreeSet::new())),
            ..Publisher::default()
        };
        assert!(publisher.awaits_rewrite(&file(""), 0));
        assert!(!publisher.awaits_rewrite(&file("new"), 1));
        assert!(publisher.awaits_rewrite(&Texts::new(), REWRITE));
        assert!(!publisher.awaits_rewrite(&Texts::new(), 2 * REWRITE));
    }
}
