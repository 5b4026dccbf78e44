//! The dashboards in meta's records. So every node has them, and so has meta's backup.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::{Catalog, ClusterView, seam};
use bonghwa_model::TenantId;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, v1};
use bytes::Bytes;
use prost::Message;
use serde_json::value::RawValue;
use tokio::sync::Mutex;

use super::document::{Document, Uid};
use super::error::DashboardError;
use super::{Answer, Source, Summary, Whole};

/// The key prefix, with the version of the format. `TENANT/UID` follows it.
const PREFIX: &str = "dashboard-1/";
/// Its holder may compare versions and write. So of two changes at once, one is refused.
const LEASE: &str = "dashboards";
/// Size limits in MiB. Alerts and silences need the rest of meta's room.
const OF_TENANT: usize = 4;
const OF_ALL: usize = 8;
/// How long the local catalog may take to show a change.
const FOLLOW: Duration = Duration::from_secs(10);

/// The value of a record.
#[derive(Message)]
struct Stored {
    #[prost(uint64, tag = "1")]
    version: u64,
    #[prost(int64, tag = "2")]
    updated_unix_ms: i64,
    #[prost(string, tag = "3")]
    title: String,
    #[prost(string, repeated, tag = "4")]
    tags: Vec<String>,
    /// The JSON, compressed with zstd.
    #[prost(bytes = "bytes", tag = "5")]
    json: Bytes,
}

pub(super) struct Store {
    node: u64,
    meta: Arc<dyn MetaClient>,
    view: Arc<ClusterView>,
    /// The lease keeps out other nodes, and this lock the other requests to this one.
    changing: Mutex<()>,
}

fn key(tenant: &TenantId, uid: &Uid) -> String {
    format!("{PREFIX}{tenant}/{}", uid.as_str())
}

fn damaged(error: impl ToString) -> DashboardError {
    DashboardError::Damaged(error.to_string())
}

fn unavailable(error: impl ToString) -> DashboardError {
    DashboardError::Unavailable(error.to_string())
}

fn read(catalog: &Catalog, key: &str) -> Answer<Option<Stored>> {
    let value = catalog.records().get(key).cloned();
    value.map(Stored::decode).transpose().map_err(damaged)
}

impl Store {
    pub fn new(node: u64, meta: Arc<dyn MetaClient>, view: Arc<ClusterView>) -> Self {
        let changing = Mutex::default();
        Store {
            node,
            meta,
            view,
            changing,
        }
    }

    pub fn list(&self, tenant: &TenantId) -> Vec<Summary> {
        let prefix = format!("{PREFIX}{tenant}/");
        let summary = |(key, value): (&String, &Bytes)| {
            // A damaged one is listed without a title, so that it can be deleted.
            let stored = Stored::decode(value.clone()).unwrap_or_default();
            Summary {
                uid: key[prefix.len()..].to_owned(),
                title: stored.title,
                tags: stored.tags,
                source: Source::Stored,
                version: stored.version,
                updated_unix_ms: stored.updated_unix_ms,
            }
        };
        self.view
            .current()
            .records()
            .under(prefix.clone())
            .map(summary)
            .collect()
    }

    pub fn get(&self, tenant: &TenantId, uid: &Uid) -> Answer<Whole> {
        let stored = read(&self.view.current(), &key(tenant, uid))?;
        let stored = stored.ok_or_else(|| DashboardError::NotFound(uid.as_str().into()))?;
        let json = zstd::decode_all(&stored.json[..]).map_err(damaged)?;
        let json = String::from_utf8(json).map_err(damaged)?;
        Ok(Whole {
            dashboard: RawValue::from_string(json).map_err(damaged)?,
            source: Source::Stored,
            version: stored.version,
        })
    }

    /// Stores a dashboard if its version is still `based_on`, and returns its new version.
    pub async fn save(
        &self,
        tenant: &TenantId,
        uid: &Uid,
        document: Document,
        based_on: u64,
    ) -> Answer<u64> {
        let json = zstd::encode_all(document.json.get().as_bytes(), 0).map_err(unavailable)?;
        let stored = Stored {
            version: based_on.saturating_add(1),
            updated_unix_ms: seam::unix_nanos() / 1_000_000,
            title: document.title,
            tags: document.tags,
            json: json.into(),
        };
        let record = v1::Record {
            key: key(tenant, uid),
            value: stored.encode_to_vec().into(),
        };

        let check = |catalog: &Catalog| {
            let current = read(catalog, &record.key)?.map_or(0, |stored| stored.version);
            if current != based_on {
                return Err(DashboardError::Changed { current, based_on });
            }
            check_room(catalog, tenant, &record)
        };
        self.change(record.clone(), check).await?;
        Ok(stored.version)
    }

    pub async fn remove(&self, tenant: &TenantId, uid: &Uid) -> Answer<()> {
        let key = key(tenant, uid);
        let exists = |catalog: &Catalog| match catalog.records().get(&key) {
            Some(_) => Ok(()),
            None => Err(DashboardError::NotFound(uid.as_str().into())),
        };
        let removal = v1::Record {
            key: key.clone(),
            value: Bytes::new(),
        };
        self.change(removal, exists).await
    }

    /// Writes a record if the newest catalog passes a check.
    async fn change(
        &self,
        record: v1::Record,
        check: impl FnOnce(&Catalog) -> Answer<()>,
    ) -> Answer<()> {
        let _one = self.changing.lock().await;
        let holder = self.node;
        let catalog = self
            .run(Kind::AcquireLease(v1::AcquireLease {
                name: LEASE.into(),
                holder,
            }))
            .await?;
        let written = match check(&catalog) {
            Ok(()) => {
                let write = v1::WriteRecords {
                    records: vec![record],
                    lease: LEASE.into(),
                    holder,
                };
                self.run(Kind::WriteRecords(write)).await.map(drop)
            }
            refused => refused,
        };
        // If this fails, the next change on this node releases the lease.
        let _ = self
            .run(Kind::ReleaseLease(v1::ReleaseLease {
                name: LEASE.into(),
                holder,
            }))
            .await;
        written
    }

    /// Runs a command, and returns a catalog that shows it.
    async fn run(&self, kind: Kind) -> Answer<Arc<Catalog>> {
        let result = self.meta.execute(v1::Command { kind: Some(kind) }).await;
        let result = result.map_err(unavailable)?;
        if let Some(Outcome::Rejection(rejection)) = result.outcome {
            return Err(unavailable(rejection.message));
        }
        self.view
            .wait_for_version(result.version, FOLLOW)
            .await
            .map_err(unavailable)
    }
}

fn check_room(catalog: &Catalog, tenant: &TenantId, record: &v1::Record) -> Answer<()> {
    let records = catalog.records().with(std::slice::from_ref(record));
    for (of, prefix, mebibytes) in [
        ("this tenant", format!("{PREFIX}{tenant}/"), OF_TENANT),
        ("all tenants", PREFIX.to_owned(), OF_ALL),
    ] {
        let sizes = records
            .under(prefix)
            .map(|(key, value)| key.len() + value.len());
        if sizes.sum::<usize>() > mebibytes << 20 {
            return Err(DashboardError::NoRoom { of, mebibytes });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_tenant_cannot_take_all_the_room() {
        let record = |key: &str, mebibytes: usize| v1::Record {
            key: format!("{PREFIX}{key}"),
            value: vec![1; mebibytes << 20].into(),
        };
        let catalog = Catalog::from_snapshot(&v1::Snapshot {
            records: vec![record("a/x", 3), record("b/x", 3)],
            ..Default::default()
        });
        let fits = |tenant: &str, uid: &str, mebibytes| {
            let record = record(&format!("{tenant}/{uid}"), mebibytes);
            check_room(&catalog, &TenantId::new(tenant).unwrap(), &record).is_ok()
        };
        assert!(fits("a", "x", 3) && fits("c", "x", 1));
        assert!(!fits("a", "y", 1) && !fits("c", "x", 2));
    }
}
