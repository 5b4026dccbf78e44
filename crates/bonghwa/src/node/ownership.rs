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
        refuse_if_final(seam::timeout(PATIENCE, fence.check()).await.ok())?;
        Ok(Ownership {
            fence: Some(fence),
            keeper: Some(Keeper::new(meta, bucket, options)),
        })
    }

    /// Writes a claim, if this node leads meta. That locks out every other copy of the data
    /// directory. So it must follow the ingester's start, which finds out if this copy is old.
    pub async fn claim(&self, meta: Option<&Meta>) -> Result<()> {
        let leader = meta.filter(|meta| meta.is_leader());
        let Some((keeper, meta)) = self.keeper.as_ref().zip(leader) else {
            return Ok(());
        };
        refuse_if_final(match meta.catalog().bucket_claim() {
            None => Some(first_claim(keeper).await),
            Some(_) => seam::timeout(PATIENCE, keeper.claim()).await.ok(),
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

/// `None` stands for a store that has not answered in time.
fn refuse_if_final(verdict: Option<Result<(), BucketError>>) -> Result<()> {
    match verdict {
        Some(Err(error)) if error.is_final() => return Err(error.into()),
        Some(Err(error)) => {
            tracing::info!(%error, "the claim on the object store is checked later")
        }
        Some(Ok(())) | None => {}
    }
    Ok(())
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
