//! The ruler's state: tables of JSON values in meta's records. Keys and values are persistent, so
//! their formats must stay compatible. A value may get new fields that have defaults. Any other
//! change needs a new prefix, with a higher version number.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_alerting::{Alert, Config, Labels, Log, Origin, Pace, Routing, Silence};
use bonghwa_cluster::{Catalog, ClusterView};
use bonghwa_model::TenantId;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, v1};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Pack;
use crate::error::{Result, RulerError};
use crate::errors::{Decision, ErrorGroup};
use crate::rules::PublishedGroup;
use crate::scheduler::GroupStatus;
use crate::watch::Cursor;

/// The published rule groups, keyed by `TENANT/GROUP`.
pub(crate) const GROUPS: Table<PublishedGroup> = Table::new("group/");
/// The evaluation status of each group, keyed by `TENANT/GROUP`.
pub(crate) const STATUS: Table<GroupStatus> = Table::new("status/");
/// The current alerts, keyed by `TENANT/GROUP/RULE/ID`. An alert stays here until all receivers
/// know that it ended.
pub(crate) const ALERTS: Table<Alert> = Table::new("alert/");
/// The ended alerts, with the same keys as current alerts. Their links still work.
pub(crate) const HISTORY: Table<Alert> = Table::new("history/");
/// The annotations that an investigation adds to an alert, by the alert's id.
pub(crate) const EVIDENCE: Table<Labels> = Table::new("evidence/");
/// The silences, keyed by `TENANT/ID`.
pub(crate) const SILENCES: Table<Silence> = Table::new("silence/");
/// The notification logs, keyed by `TENANT/HASH`. The hash covers the group's key and the
/// integration's name.
pub(crate) const LOGS: Table<Log> = Table::new("log/");
/// The rate limiters, keyed by `TENANT/CHAT` or `TENANT/INTEGRATION`. The tenant is empty for the
/// leader's own receivers.
pub(crate) const PACES: Table<Pace> = Table::new("pace/");
/// The tenants' own Alertmanager configurations, keyed by tenant.
pub(crate) const CONFIGS: Table<TenantConfig> = Table::new("config/");
/// The alert routing from the leader's configuration file, without secrets. The table has one
/// value, with an empty key.
pub(crate) const ROUTING: Table<String> = Table::new("routing/");
/// The id of the node that last became the leader. The table has one value, with an empty key.
pub(crate) const LEADER: Table<u64> = Table::new("leader/");
/// The settings of the rule pack. The table has one value, with an empty key.
pub(crate) const PACK: Table<Pack> = Table::new("pack-1/");
/// The error groups, keyed by `TENANT/ID`.
pub(crate) const ERROR_GROUPS: Table<ErrorGroup> = Table::new("error-1/");
/// The last decision of a user about each error group, keyed by `TENANT/ID`.
pub(crate) const DECISIONS: Table<Decision> = Table::new("error-state-1/");
/// How far the errors are counted, keyed by tenant.
pub(crate) const CURSORS: Table<Cursor> = Table::new("error-cursor-1/");

/// A write above this size is split, so that it does not delay meta's other commands.
const COMMAND_BYTES: usize = 1 << 20;

/// A tenant's own Alertmanager configuration, in the form of Mimir's API.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TenantConfig {
    template_files: BTreeMap<String, String>,
    alertmanager_config: String,
}

impl TenantConfig {
    pub fn compile(&self) -> Result<Config> {
        let origin = Origin::Request(&self.template_files);
        Ok(Config::parse(&self.alertmanager_config, origin)?)
    }
}

/// A typed table, which consists of all records in meta that have one key prefix.
pub(crate) struct Table<T>(&'static str, PhantomData<fn() -> T>);

impl<T: Serialize + DeserializeOwned + 'static> Table<T> {
    const fn new(prefix: &'static str) -> Self {
        Table(prefix, PhantomData)
    }

    pub fn get(&self, catalog: &Catalog, key: &str) -> Option<T> {
        decode(
            self.0,
            key,
            catalog.records().get(&format!("{}{key}", self.0))?,
        )
    }

    pub fn has(&self, catalog: &Catalog, key: &str) -> bool {
        catalog.records().get(&format!("{}{key}", self.0)).is_some()
    }

    /// Returns the keys that begin with a prefix, and their values as they are stored.
    pub fn raw<'a>(
        &self,
        catalog: &'a Catalog,
        prefix: &str,
    ) -> impl Iterator<Item = (&'a str, &'a Bytes)> + use<'a, T> {
        let table = self.0;
        catalog
            .records()
            .under(format!("{table}{prefix}"))
            .map(move |(key, value)| (&key[table.len()..], value))
    }

    /// Returns the keys that begin with a prefix, and their values.
    pub fn under<'a>(
        &self,
        catalog: &'a Catalog,
        prefix: &str,
    ) -> impl Iterator<Item = (&'a str, T)> + use<'a, T> {
        let table = self.0;
        self.raw(catalog, prefix)
            .filter_map(move |(key, value)| Some((key, decode(table, key, value)?)))
    }

    /// Returns the values of one tenant.
    pub fn of(&self, catalog: &Catalog, tenant: &TenantId) -> Vec<T> {
        self.under(catalog, &format!("{tenant}/"))
            .map(|(_, value)| value)
            .collect()
    }

    /// Returns the size of the records whose keys begin with a prefix.
    pub fn bytes(&self, catalog: &Catalog, prefix: &str) -> usize {
        let records = self.raw(catalog, prefix);
        records.map(|(key, value)| key.len() + value.len()).sum()
    }

    /// Like [`Table::bytes`], after a write to one of these keys.
    pub fn bytes_with(&self, catalog: &Catalog, prefix: &str, write: &v1::Record) -> usize {
        let key = write.key.len() - self.0.len();
        let replaced = catalog.records().get(&write.key);
        let replaced = replaced.map_or(0, |value| key + value.len());
        self.bytes(catalog, prefix) - replaced + key + write.value.len()
    }

    /// Returns the full key of each record that cannot be decoded, and the reason.
    pub fn undecodable(&self, catalog: &Catalog) -> Vec<(String, String)> {
        let failure = |(key, value): (&str, &Bytes)| {
            let error = serde_json::from_slice::<T>(value).err()?;
            Some((format!("{}{key}", self.0), error.to_string()))
        };
        self.raw(catalog, "").filter_map(failure).collect()
    }

    pub fn put(&self, key: &str, value: &T) -> v1::Record {
        // JSON encoding fails only for maps with non-string keys, and no table has such maps.
        v1::Record {
            value: serde_json::to_vec(value).unwrap_or_default().into(),
            ..self.remove(key)
        }
    }

    pub fn remove(&self, key: &str) -> v1::Record {
        v1::Record {
            key: format!("{}{key}", self.0),
            value: Bytes::new(),
        }
    }
}

/// Skips a record that cannot be decoded. The leader raises an alert for it.
fn decode<T: DeserializeOwned>(table: &str, key: &str, value: &[u8]) -> Option<T> {
    let skip =
        |error: &serde_json::Error| tracing::debug!(table, key, %error, "a record is skipped");
    serde_json::from_slice(value).inspect_err(skip).ok()
}

/// Returns the tenant at the start of a key.
pub(crate) fn tenant_of(key: &str) -> TenantId {
    key.split('/')
        .next()
        .and_then(|name| TenantId::new(name).ok())
        .unwrap_or_else(TenantId::default_tenant)
}

/// Hashes texts for use as a part of a key.
pub(crate) fn hashed(texts: &[&str]) -> String {
    format!(
        "{:016x}",
        xxhash_rust::xxh3::xxh3_64(texts.join("\0").as_bytes())
    )
}

/// Returns the alerts whose keys have this prefix. Investigation results are added to their
/// annotations.
pub(crate) fn alerts<'a>(catalog: &'a Catalog, prefix: &str) -> Vec<(&'a str, Alert)> {
    let mut alerts: Vec<_> = ALERTS.under(catalog, prefix).collect();
    for (_, alert) in &mut alerts {
        alert
            .annotations
            .extend(EVIDENCE.get(catalog, &alert.id).unwrap_or_default());
    }
    alerts
}

/// Returns the write that stores an alert. An alert that ended before it fired is deleted instead,
/// because nobody was notified of it.
pub(crate) fn put_alert(key: &str, alert: &Alert) -> v1::Record {
    if alert.fired_at.is_none() && alert.ends_at.is_some() {
        ALERTS.remove(key)
    } else {
        ALERTS.put(key, alert)
    }
}

/// Returns the alert routing that applies to a tenant.
pub(crate) fn routing(catalog: &Catalog, tenant: &TenantId) -> Option<Routing> {
    match CONFIGS.get(catalog, tenant.as_str()) {
        Some(own) => Some(own.compile().ok()?.routing),
        None => Routing::parse(ROUTING.get(catalog, "")?).ok(),
    }
}

/// One node's access to meta.
#[derive(Clone)]
pub struct Store {
    /// The id of this node.
    pub node: u64,
    /// The client that writes records to meta.
    pub meta: Arc<dyn MetaClient>,
    /// The node's copy of the catalog, from which records are read.
    pub view: Arc<ClusterView>,
}

impl Store {
    /// Writes records in their order, if this node holds the lease. If `lease` is empty, no lease
    /// is required. The node's catalog has the records when this returns.
    pub(crate) async fn write(&self, lease: &str, records: Vec<v1::Record>) -> Result<()> {
        let mut records = records.into_iter().peekable();
        while records.peek().is_some() {
            let (mut command, mut bytes) = (Vec::new(), 0);
            while let Some(record) = records.next_if(|_| bytes < COMMAND_BYTES) {
                bytes += record.key.len() + record.value.len();
                command.push(record);
            }
            self.execute(Kind::WriteRecords(v1::WriteRecords {
                records: command,
                lease: lease.into(),
                holder: self.node,
            }))
            .await?;
        }
        Ok(())
    }

    /// Confirms that this node holds a lease. Returns a catalog that has all writes of earlier
    /// holders.
    pub(crate) async fn confirm(&self, lease: &str) -> Result<Arc<Catalog>> {
        self.execute(Kind::WriteRecords(v1::WriteRecords {
            records: Vec::new(),
            lease: lease.into(),
            holder: self.node,
        }))
        .await
    }

    pub(crate) async fn execute(&self, kind: Kind) -> Result<Arc<Catalog>> {
        let result = self
            .meta
            .execute(v1::Command { kind: Some(kind) })
            .await
            .map_err(|error| RulerError::Meta(error.to_string()))?;
        if let Some(Outcome::Rejection(rejection)) = result.outcome {
            return Err(RulerError::Meta(rejection.message));
        }
        self.view
            .wait_for_version(result.version, Duration::from_secs(10))
            .await
            .map_err(|error| RulerError::Meta(error.to_string()))
    }
}

/// Returns the catalog after a write.
#[cfg(test)]
pub(crate) fn with_records(catalog: &Catalog, records: Vec<v1::Record>) -> Catalog {
    let change = v1::Change {
        records,
        ..Default::default()
    };
    catalog.apply(catalog.version() + 1, &change).unwrap()
}
