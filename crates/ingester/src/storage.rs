//! Writes blocks durably to the object store.

use std::path::PathBuf;
use std::sync::Arc;

use bonghwa_cluster::seam;
use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};

use crate::IngesterError;

/// Stores blocks durably. The `object_store` crate does not fsync local files, so this type does.
/// That is necessary because the log is trimmed after a block is written.
#[derive(Clone)]
pub struct BlockStore {
    /// The underlying object store.
    pub store: Arc<dyn ObjectStore>,
    /// The directory of a `file://` store. Its creator must have synced the parent directory.
    pub local_root: Option<PathBuf>,
}

impl BlockStore {
    /// Deletes an unused object. If that fails, the object only wastes space.
    pub(crate) async fn delete(&self, path: &str) {
        if let Err(error) = self.store.delete(&Path::from(path)).await {
            tracing::warn!(path, %error, "an object that is not in the catalog stays behind");
        }
    }

    /// Writes an object. When this returns, the object has all its bytes and survives a power cut.
    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> Result<(), IngesterError> {
        let location = Path::from(path);
        let expected = bytes.len() as u64;
        let store_error = |source| IngesterError::Store {
            path: path.to_owned(),
            source,
        };
        self.store
            .put(&location, bytes.into())
            .await
            .map_err(store_error)?;
        let found = self.store.head(&location).await.map_err(store_error)?.size;
        if found != expected {
            let source = format!("{found} of {expected} bytes arrived").into();
            return Err(store_error(object_store::Error::Generic {
                store: "torn upload",
                source,
            }));
        }
        if let Some(root) = &self.local_root {
            let (root, path) = (root.clone(), path.to_owned());
            let stopped = || IngesterError::Sync {
                path: path.clone(),
                source: std::io::Error::other("the process stops"),
            };
            let synced = seam::blocking({
                let path = path.clone();
                move || sync(root, &path)
            });
            synced.await.ok_or_else(stopped)??;
        }
        Ok(())
    }
}

/// Syncs a file and its parent directories up to the store's root. The root was made durable when
/// it was opened.
fn sync(root: PathBuf, path: &str) -> Result<(), IngesterError> {
    let file = root.join(path);
    let mut at: Option<&std::path::Path> = Some(&file);
    while let Some(here) = at {
        std::fs::File::open(here)
            .and_then(|f| f.sync_all())
            .map_err(|source| IngesterError::Sync {
                path: here.display().to_string(),
                source,
            })?;
        if here == root {
            break;
        }
        at = here.parent();
    }
    Ok(())
}
