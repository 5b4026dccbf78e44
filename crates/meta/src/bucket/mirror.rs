//! Stands in for meta on a read-only node. It serves the catalog that a restore would make, and
//! accepts no command.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bonghwa_cluster::{Catalog, seam};
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, RpcError, v1};
use futures::stream::BoxStream;

use super::{Bucket, BucketError, Recovery, Source};
use crate::feed::{Feed, HistoryLimits};
use crate::reject;

/// A catalog that follows a bucket.
pub struct Mirror {
    feed: Arc<Feed>,
    _task: seam::Task,
}

impl Mirror {
    /// Reads the bucket now, and again after each interval: its owner may still change it.
    pub async fn open(bucket: Bucket, interval: Duration) -> Result<Arc<Self>, BucketError> {
        let feed = Arc::new(Feed::new(HistoryLimits {
            changes: 0,
            bytes: 0,
        }));
        let mut recovery = Recovery::new(bucket);
        refresh(&mut recovery, &feed).await?;

        let followed = feed.clone();
        let task = seam::spawn(async move {
            loop {
                seam::sleep(interval).await;
                if let Err(error) = refresh(&mut recovery, &followed).await {
                    tracing::warn!(%error, "queries go on with the last list of blocks");
                }
            }
        });
        Ok(Arc::new(Mirror { feed, _task: task }))
    }
}

async fn refresh(recovery: &mut Recovery, feed: &Feed) -> Result<(), BucketError> {
    let recovered = recovery.run(Source::Backup).await?;
    let mut snapshot = recovered.state.catalog().snapshot();
    // Watchers notice only a new version.
    snapshot.version = snapshot.version.max(feed.version() + 1);
    feed.replace(Catalog::from_snapshot(&snapshot));
    Ok(())
}

#[async_trait]
impl MetaClient for Mirror {
    async fn execute(&self, _: v1::Command) -> Result<v1::CommandResult, RpcError> {
        let rejection = reject::invalid("this server runs with --read-only, and changes nothing");
        Ok(v1::CommandResult {
            version: self.feed.version(),
            outcome: Some(Outcome::Rejection(rejection)),
        })
    }

    async fn heartbeat(&self, _: u64, _: u64) -> Result<v1::HeartbeatResponse, RpcError> {
        Ok(v1::HeartbeatResponse {
            known: true,
            version: self.feed.version(),
            ..Default::default()
        })
    }

    async fn watch(
        &self,
        from_version: u64,
    ) -> Result<BoxStream<'static, Result<v1::Event, RpcError>>, RpcError> {
        Ok(self.feed.watch(from_version))
    }
}
