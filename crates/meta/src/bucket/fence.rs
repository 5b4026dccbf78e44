//! An object store that writes and deletes only while this cluster's catalog holds the claim.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bonghwa_cluster::ClusterView;
use bonghwa_cluster::seam::{self, Instant};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use tokio::sync::{Mutex, watch};

use super::keeper::NO_BACKUP;
use super::{Bucket, BucketError};

/// How long one look at the claim is trusted. A takeover waits longer than this.
pub(super) const TRUSTED_FOR: Duration = Duration::from_secs(1);
/// How long the local catalog may take to learn the token of a new claim.
const CATCH_UP: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(50);

/// Compares the bucket's claim with a node's copy of the catalog.
pub struct Fence {
    bucket: Bucket,
    view: Arc<ClusterView>,
    /// When the last successful check began. Locked during a check, so that others share it.
    checked: Mutex<Option<Instant>>,
    /// The reason, once the bucket is known to belong to another catalog.
    lost: watch::Sender<Option<String>>,
}

impl Fence {
    /// Creates the fence of a node.
    pub fn new(bucket: Bucket, view: Arc<ClusterView>) -> Arc<Self> {
        Arc::new(Fence {
            bucket,
            view,
            checked: Mutex::default(),
            lost: watch::Sender::new(None),
        })
    }

    /// Puts a client of the same bucket behind this fence.
    pub fn around(self: &Arc<Self>, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        let fence = self.clone();
        Arc::new(Fenced { store, fence })
    }

    /// Fails unless this cluster may change the bucket.
    pub async fn check(&self) -> Result<(), BucketError> {
        let mut checked = self.checked.lock().await;
        if checked.is_some_and(|checked| checked.elapsed() < TRUSTED_FOR) {
            return Ok(());
        }

        let began = seam::now();
        let verdict = self.compare().await;
        match &verdict {
            Ok(()) => *checked = Some(began),
            Err(error) if error.is_final() => drop(self.lost.send_replace(Some(error.to_string()))),
            Err(_) => {}
        }
        verdict
    }

    /// Waits until a check finds that the bucket belongs to another catalog, and returns why.
    pub async fn lost(&self) -> String {
        let mut lost = self.lost.subscribe();
        // The channel cannot close, because `self` owns the sender.
        let reason = lost.wait_for(Option::is_some).await.ok();
        reason.and_then(|reason| reason.clone()).unwrap_or_default()
    }

    async fn compare(&self) -> Result<(), BucketError> {
        let url = || self.bucket.url.clone();
        let claimed_before = self.view.current().bucket_claim();
        let Some(claim) = self.bucket.newest_claim().await?.claim else {
            // Nobody has claimed the bucket yet, for example while meta runs an older release.
            return match claimed_before.filter(|own| own.backed_up_version > NO_BACKUP) {
                None => Ok(()),
                Some(_) => Err(BucketError::Unclaimed { url: url() }),
            };
        };

        let read = seam::now();
        while read.elapsed() < CATCH_UP {
            // The catalog has a token before the bucket has. So only a copy that was current after
            // the read can refute the claim.
            let since_read = read.elapsed();
            let is_current = self.view.age() < since_read;
            let own = self.view.current().bucket_claim();
            if claim.is_of(own.as_ref()) {
                return Ok(());
            }
            let is_foreign = own
                .as_ref()
                .is_some_and(|own| own.generation != claim.generation);
            if is_current || is_foreign {
                return Err(claim.refusal(&self.bucket, own.as_ref()));
            }
            seam::sleep(POLL).await;
        }
        Err(BucketError::Unconfirmed { url: url() })
    }

    async fn allow(&self) -> Result<()> {
        let refused = |error: BucketError| object_store::Error::Generic {
            store: "claim",
            source: error.into(),
        };
        self.check().await.map_err(refused)
    }
}

struct Fenced {
    store: Arc<dyn ObjectStore>,
    fence: Arc<Fence>,
}

impl fmt::Debug for Fenced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Fenced({:?})", self.store)
    }
}

impl fmt::Display for Fenced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.store)
    }
}

#[async_trait]
impl ObjectStore for Fenced {
    async fn put_opts(
        &self,
        path: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.fence.allow().await?;
        self.store.put_opts(path, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.fence.allow().await?;
        self.store.put_multipart_opts(path, options).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.fence.allow().await?;
        self.store.copy_opts(from, to, options).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let fence = self.fence.clone();
        let allowed = paths.and_then(move |path| {
            let fence = fence.clone();
            async move { fence.allow().await.map(|()| path) }
        });
        self.store.delete_stream(allowed.boxed())
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.store.get_opts(path, options).await
    }

    async fn get_ranges(
        &self,
        path: &Path,
        ranges: &[std::ops::Range<u64>],
    ) -> Result<Vec<bytes::Bytes>> {
        self.store.get_ranges(path, ranges).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.list_with_delimiter(prefix).await
    }
}
