//! The object store that the configuration names.

mod s3;
mod time_limits;

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use bonghwa_ingester::BlockStore;
use bonghwa_meta::Bucket;
use bonghwa_model::Signal;
use futures::stream::BoxStream;
use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;
use object_store::path::Path as ObjectPath;
use object_store::prefix::PrefixStore;
use object_store::{ObjectMeta, ObjectStore};
use url::Url;

use crate::config::Config;

/// Whether an object store's URL can be understood.
pub fn check_url(text: &str) -> Result<(), String> {
    let url = Url::parse(text).map_err(|e| format!("{text:?} is no URL: {e}"))?;
    match url.scheme() {
        "file" | "memory" => Ok(()),
        "s3" if url.host_str().is_some() => Ok(()),
        "s3" => Err(format!(
            "{text:?} names no bucket: write s3://bucket/prefix"
        )),
        other => Err(format!(
            "{text:?} has the scheme {other:?}: this build writes to file://, s3:// and memory://"
        )),
    }
}

/// Opens the store; a local directory is created.
pub fn open(config: &Config) -> Result<BlockStore> {
    let url = Url::parse(&config.object_store_url())?;
    match url.scheme() {
        "memory" => Ok(BlockStore {
            store: Arc::new(InMemory::new()),
            local_root: None,
        }),
        "file" => {
            let Ok(root) = url.to_file_path() else {
                bail!("object_store: {url} is no path on this machine")
            };
            create_directory(&root)
                .with_context(|| format!("object_store: creating {}", root.display()))?;
            let store = LocalFileSystem::new_with_prefix(&root)?;
            Ok(BlockStore {
                store: Arc::new(store),
                local_root: Some(root),
            })
        }
        _ => Ok(BlockStore {
            store: bucket(config, &url, Retries::Few)?,
            local_root: None,
        }),
    }
}

/// Returns an open store as meta uses it.
pub fn bucket_of(config: &Config, open: &BlockStore) -> Bucket {
    Bucket {
        store: open.store.clone(),
        local_root: open.local_root.clone(),
        url: config.object_store_url(),
    }
}

/// How long a failing request is repeated.
#[derive(Clone, Copy, PartialEq)]
enum Retries {
    /// Retry a few times. Startup should fail quickly, and flushes have their own retry loop.
    Few,
    /// Retry for more than a minute.
    Patient,
}

/// Returns the store for queries and compactions. Its retries outlast a minute of throttling.
pub fn patient(config: &Config, open: &BlockStore) -> Result<Arc<dyn ObjectStore>> {
    let url = Url::parse(&config.object_store_url())?;
    if url.scheme() == "s3" {
        bucket(config, &url, Retries::Patient)
    } else {
        Ok(open.store.clone())
    }
}

fn bucket(config: &Config, url: &Url, retries: Retries) -> Result<Arc<dyn ObjectStore>> {
    let store = s3::S3::open(&config.s3, url.host_str().unwrap_or_default(), retries)
        .context("object_store")?;
    Ok(match url.path().trim_matches('/') {
        "" => Arc::new(store),
        prefix => Arc::new(PrefixStore::new(store, prefix)),
    })
}

/// Returns the objects of a signal.
pub fn objects(
    store: &dyn ObjectStore,
    signal: Signal,
) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
    store.list(Some(&ObjectPath::from(signal.as_str())))
}

/// Creates a directory, and those above it that are missing, so that they survive a power cut.
pub fn create_directory(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing: Vec<&Path> = path
        .ancestors()
        .take_while(|directory| !directory.exists())
        .collect();
    std::fs::create_dir_all(&path)?;
    // A new directory is an entry in its parent, so the parent must be synced.
    missing
        .into_iter()
        .filter_map(Path::parent)
        .try_for_each(sync)
}

/// Syncs the entries of a directory.
pub fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt;

    use super::*;

    #[tokio::test]
    async fn a_store_says_whether_it_is_empty() {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("file://{}/a/b", dir.path().display());
        for object_store in [url, "memory://".into()] {
            let config = Config {
                object_store,
                ..Config::default()
            };
            let bucket = bucket_of(&config, &open(&config).unwrap());
            bucket.check_unused().await.unwrap();
            bucket
                .store
                .put(&"other/x".into(), "x".into())
                .await
                .unwrap();
            bucket.check_unused().await.unwrap();

            let block = "traces/l0/x.parquet";
            bucket.store.put(&block.into(), "x".into()).await.unwrap();
            let refusal = bucket.check_unused().await.unwrap_err();
            assert!(refusal.to_string().contains(block), "{refusal}");
        }
    }

    #[test]
    fn directories_are_created_where_they_are_missing() {
        let dir = tempfile::tempdir().unwrap();
        let deep = dir.path().join("a/b/c");
        for _ in 0..2 {
            create_directory(&deep).unwrap();
            assert!(deep.is_dir());
        }
        let file = dir.path().join("file");
        std::fs::write(&file, "").unwrap();
        create_directory(&file.join("below")).unwrap_err();
    }
}
