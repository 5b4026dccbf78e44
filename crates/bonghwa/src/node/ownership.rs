//! Makes sure that the object store is this cluster's, at the start and before every change.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bonghwa_cluster::{ClusterView, seam};
use bonghwa_meta::{Bucket, BucketError, Fence, Keeper, KeeperOptions, Meta};
use object_store::ObjectStore;

use crate::config::Config;
use crate::membership::Member;

/// How long a start or a stop waits for a store that the catalog has claimed before.
const PATIENCE: Duration = Duration::from_secs(10);
/// How often a start tries to write the first claim.
const ATTEMPTS: usize = 4;

/// A node's part in the claim on the object store. It has none if the store lives in memory, or if
/// the node is read-only.
#[derive(Default)]
pub(super) struct Ownership {
    fence: Option<Arc<Fence>>,
    /// Only meta nodes have one.
    keeper: Option<Arc<Keeper>>,
}

impl Ownership {
    /// Fails on a meta node if the store is another catalog's. A store that does not answer stops
    /// no start, because the fence keeps it safe.
    pub async fn establish(
        config: &Config,
        member: &Member,
        bucket: Bucket,
        view: &Arc<ClusterView>,
        meta: Option<Arc<Meta>>,
    ) -> Result<Self> {
        if config.read_only || bucket.url.starts_with("memory:") {
            return Ok(Ownership::default());
        }
        let fence = Fence::new(bucket.clone(), view.clone());
        let Some(meta) = meta else {
            let fence = Some(fence);
            return Ok(Ownership {
                fence,
                keeper: None,
            });
        };

        let options = KeeperOptions {
            node: member.identity.name.clone(),
            interval: config.cluster.backup_interval.0,
        };
        let keeper = Keeper::new(meta.clone(), bucket, options);
        let verdict = match (meta.is_leader(), meta.catalog().bucket_claim()) {
            (true, None) => Ok(first_claim(&keeper).await),
            (true, Some(_)) => seam::timeout(PATIENCE, keeper.claim()).await,
            (false, _) => seam::timeout(PATIENCE, fence.check()).await,
        };
        match verdict {
            Ok(Err(error)) if error.is_final() => return Err(error.into()),
            Ok(Err(error)) => {
                tracing::info!(%error, "the claim on the object store is checked later")
            }
            Ok(Ok(())) | Err(_) => {}
        }
        Ok(Ownership {
            fence: Some(fence),
            keeper: Some(keeper),
        })
    }

    /// Returns the store for a role that writes or deletes.
    pub fn fenced(&self, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        match &self.fence {
            Some(fence) => fence.around(store),
            None => store,
        }
    }

    /// Keeps the claim and the backups. Returns when the store has turned out to be another
    /// catalog's, so that no write can be flushed any more.
    pub async fn keep(&self) -> anyhow::Error {
        let Some(fence) = &self.fence else {
            return std::future::pending().await;
        };
        let kept = async {
            match &self.keeper {
                Some(keeper) => keeper.run().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            error = kept => error.into(),
            reason = fence.lost() => anyhow::anyhow!(reason),
        }
    }

    /// Writes a last backup, if this node leads meta.
    pub async fn close(&self) {
        let Some(keeper) = &self.keeper else { return };
        match seam::timeout(PATIENCE, keeper.close()).await {
            Ok(Ok(()) | Err(BucketError::Rejected(_) | BucketError::Meta(_))) => {}
            Ok(Err(error)) => tracing::warn!(%error, "meta has written no last backup"),
            Err(_) => tracing::warn!("meta has written no last backup within {PATIENCE:?}"),
        }
    }
}

/// Of two clusters that start on one empty prefix, the loser must find out before it takes writes.
async fn first_claim(keeper: &Keeper) -> Result<(), BucketError> {
    for _ in 1..ATTEMPTS {
        match keeper.claim().await {
            Err(BucketError::Contested { .. } | BucketError::Store { .. }) => {}
            verdict => return verdict,
        }
    }
    keeper.claim().await
}
