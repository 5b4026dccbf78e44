//! Writes blocks durably to the object store.

use std::path::PathBuf;
use std::sync::Arc;

use bonghwa_cluster::{ObjectName, seam, sync_object};
use bonghwa_model::Signal;
use bytes::Bytes;
use futures::TryStreamExt;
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
                move || sync_object(&root, &path)
            });
            let synced = synced.await.ok_or_else(stopped)?;
            synced.map_err(|source| IngesterError::Sync { path, source })?;
        }
        Ok(())
    }

    /// Returns an uploaded flush that starts at or after `watermark`, and ends after `position`.
    pub(crate) async fn flush_beyond(
        &self,
        signal: Signal,
        partition: &str,
        watermark: u64,
        position: u64,
    ) -> object_store::Result<Option<String>> {
        let folder = Path::from(format!("{signal}/l0/{partition}"));
        let offset = Path::from(format!("{folder}/{watermark:020}"));
        let mut objects = self.store.list_with_offset(Some(&folder), &offset);
        while let Some(object) = objects.try_next().await? {
            let path = object.location.to_string();
            if matches!(ObjectName::parse(&path), Some(ObjectName::Flush { to, .. }) if to > position)
            {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }
}
