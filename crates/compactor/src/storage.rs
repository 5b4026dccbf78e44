//! The object store as the compactor uses it: durable uploads, whole objects in memory,
//! listings.

use std::path::PathBuf;
use std::sync::Arc;

use bonghwa_cluster::{seam, sync_object};
use bonghwa_model::Signal;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, TryStreamExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt};

use crate::CompactorError;

/// An object store, with its path if it is a local directory. `object_store` does not sync local
/// files. This type does, because source blocks are deleted after a successful upload.
#[derive(Clone)]
pub struct Storage {
    /// The underlying object store.
    pub store: Arc<dyn ObjectStore>,
    /// The directory of a `file://` store.
    pub local_root: Option<PathBuf>,
}

impl Storage {
    /// Writes an object. When this returns, it has all its bytes and survives a power cut.
    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> Result<(), CompactorError> {
        let location = Path::from(path);
        let expected = bytes.len() as u64;
        on(path, self.store.put(&location, bytes.into())).await?;
        let found = on(path, self.store.head(&location)).await?.size;
        if found != expected {
            let source = format!("{found} of {expected} bytes arrived").into();
            let source = object_store::Error::Generic {
                store: "torn upload",
                source,
            };
            return Err(CompactorError::Store {
                path: path.to_owned(),
                source,
            });
        }
        let Some(root) = self.local_root.clone() else {
            return Ok(());
        };
        let object = path.to_owned();
        match seam::blocking(move || sync_object(&root, &object)).await {
            Some(synced) => synced.map_err(|source| CompactorError::Sync {
                path: path.to_owned(),
                source,
            }),
            None => Err(CompactorError::Stopped {
                path: path.to_owned(),
            }),
        }
    }

    /// Deletes an object. A missing object counts as success.
    pub(crate) async fn delete(&self, path: &str) -> Result<(), CompactorError> {
        match on(path, self.store.delete(&Path::from(path))).await {
            Err(CompactorError::Store {
                source: object_store::Error::NotFound { .. },
                ..
            }) => Ok(()),
            done => done,
        }
    }

    /// Returns a store in memory with copies of these objects.
    pub(crate) async fn fetch(
        &self,
        paths: impl Iterator<Item = &str>,
    ) -> Result<Arc<dyn ObjectStore>, CompactorError> {
        let memory = InMemory::new();
        for path in paths {
            let location = Path::from(path);
            let bytes = on(path, async {
                self.store.get(&location).await?.bytes().await
            })
            .await?;
            on(path, memory.put(&location, bytes.into())).await?;
        }
        Ok(Arc::new(memory))
    }

    /// Returns all objects that may be blocks of a signal. The store does not retry a page that is
    /// cut off, so this does.
    pub(crate) fn list(
        &self,
        signal: Signal,
    ) -> impl Stream<Item = Result<ObjectMeta, CompactorError>> {
        let prefix = move || Path::from(signal.as_str());
        let next = move |(mut objects, last): (
            BoxStream<'static, object_store::Result<ObjectMeta>>,
            Path,
        )| async move {
            let mut failures = 0;
            loop {
                match on(signal.as_str(), objects.try_next()).await {
                    Ok(object) => {
                        return Ok(
                            object.map(|object| (object.clone(), (objects, object.location)))
                        );
                    }
                    Err(error) if failures == 3 => return Err(error),
                    Err(_) => {
                        (objects, failures) = (
                            self.store.list_with_offset(Some(&prefix()), &last),
                            failures + 1,
                        )
                    }
                }
            }
        };
        Box::pin(stream::try_unfold(
            (self.store.list(Some(&prefix())), prefix()),
            next,
        ))
    }
}

/// Adds the object's path to an error. The store itself enforces timeouts.
async fn on<T>(
    path: &str,
    work: impl Future<Output = object_store::Result<T>>,
) -> Result<T, CompactorError> {
    work.await.map_err(|source| CompactorError::Store {
        path: path.to_owned(),
        source,
    })
}
