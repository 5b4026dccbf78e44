//! Meta's part of the object store: who owns it, and the backups of meta's state.
//!
//! - A [`claim`] in the store names the one catalog that may write and delete.
//! - The [`keeper`] on meta's leader renews the claim, and writes a [`backup`] with it.
//! - The [`fence`] checks the claim before any other role writes or deletes.
//! - [`recover`] makes a state from a backup and the newer blocks. A [`takeover`] gives the store
//!   to that state. A [`mirror`] only serves it to queries.

mod adoption;
mod backup;
mod claim;
mod error;
mod fence;
mod keeper;
mod mirror;
mod recover;
mod takeover;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::{Backoff, seam, sync_object};
use bonghwa_model::Signal;
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutMode};

pub use error::BucketError;
pub use fence::Fence;
pub use keeper::{Keeper, KeeperOptions};
pub use mirror::Mirror;
pub use recover::{Recovered, Recovery, Source};
pub use takeover::Takeover;

/// How often a restore asks the store before it gives up.
const ATTEMPTS: usize = 6;

/// An object store, from its prefix on.
#[derive(Clone)]
pub struct Bucket {
    /// The store, without a fence.
    pub store: Arc<dyn ObjectStore>,
    /// The directory of a `file://` store.
    pub local_root: Option<PathBuf>,
    /// The store's URL, for messages.
    pub url: String,
}

impl Bucket {
    /// Fails unless the store has neither a claim nor a block. A new catalog would reuse the names
    /// and positions of the old partitions, and no restore could tell old from new.
    pub async fn check_unused(&self) -> Result<(), BucketError> {
        let unlisted = |source| BucketError::Unlisted {
            url: self.url.clone(),
            source,
        };
        for signal in Signal::ALL {
            let mut objects = self.store.list(Some(&signal.as_str().into()));
            if let Some(object) = objects.try_next().await.map_err(unlisted)? {
                return Err(BucketError::HasBlocks {
                    url: self.url.clone(),
                    object: object.location.into(),
                });
            }
        }

        match self.newest_claim().await?.claim {
            Some(claim) => Err(claim.refusal(self, None)),
            None => Ok(()),
        }
    }

    /// Returns whether the bucket has blocks, but no catalog has ever claimed it.
    pub async fn is_used_without_claim(&self) -> Result<bool, BucketError> {
        if self.newest_claim().await?.claim.is_some() {
            return Ok(false);
        }
        match self.check_unused().await {
            Err(BucketError::HasBlocks { .. }) => Ok(true),
            checked => checked.map(|()| false),
        }
    }

    async fn list(&self, folder: &str) -> Result<Vec<ObjectMeta>, BucketError> {
        let objects = self.store.list(Some(&folder.into())).try_collect().await;
        objects.map_err(|source| self.failed(folder, source))
    }

    /// Lists the objects of all signals.
    async fn list_blocks(&self) -> Result<Vec<ObjectMeta>, BucketError> {
        let mut objects = Vec::new();
        for signal in Signal::ALL {
            objects.extend(patiently(|| self.list(signal.as_str()), |_| true).await?);
        }
        Ok(objects)
    }

    async fn get(&self, path: &str) -> Result<Bytes, BucketError> {
        let read = async { self.store.get(&path.into()).await?.bytes().await };
        read.await.map_err(|source| self.failed(path, source))
    }

    /// Writes an object durably. With [`PutMode::Create`], it fails if the object exists.
    async fn put(&self, path: &str, bytes: Bytes, mode: PutMode) -> Result<(), BucketError> {
        let location = Path::from(path);
        let conditional = self
            .store
            .put_opts(&location, bytes.clone().into(), mode.into());
        let written = match conditional.await {
            Err(error) if lacks_conditions(&error) => self.store.put(&location, bytes.into()).await,
            written => written,
        };
        written.map_err(|source| self.failed(path, source))?;

        let Some(root) = self.local_root.clone() else {
            return Ok(());
        };
        let object = path.to_owned();
        let synced = seam::blocking(move || sync_object(&root, &object)).await;
        let synced = synced.ok_or(BucketError::Stopped)?;
        synced.map_err(|source| BucketError::Sync {
            path: path.to_owned(),
            source,
        })
    }

    fn failed(&self, path: &str, source: object_store::Error) -> BucketError {
        BucketError::Store {
            url: self.url.clone(),
            path: path.to_owned(),
            source,
        }
    }
}

/// Returns whether a store has refused a write because it has a condition. `object_store` reports
/// a server's status 501 only in the text.
fn lacks_conditions(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::NotImplemented { .. })
        || error.to_string().contains("501 Not Implemented")
}

/// Retries transient errors a few times.
async fn patiently<T, E, F: Future<Output = Result<T, E>>>(
    attempt: impl Fn() -> F,
    may_pass: impl Fn(&E) -> bool,
) -> Result<T, E> {
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
    for _ in 1..ATTEMPTS {
        match attempt().await {
            Err(error) if may_pass(&error) => {}
            done => return done,
        }
        backoff.wait().await;
    }
    attempt().await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn what_may_pass_is_tried_again() {
        for (fails, passes, tries, result) in [
            (0, true, 1, Ok(1)),
            (2, true, 3, Ok(3)),
            (2, false, 1, Err(1)),
            (ATTEMPTS, true, ATTEMPTS, Err(ATTEMPTS)),
        ] {
            let tried = Cell::new(0);
            let attempt = || async {
                tried.set(tried.get() + 1);
                if tried.get() > fails {
                    Ok(tried.get())
                } else {
                    Err(tried.get())
                }
            };
            assert_eq!(patiently(attempt, |_| passes).await, result);
            assert_eq!(tried.get(), tries);
        }
    }
}
