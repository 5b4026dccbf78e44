//! `bonghwa block inspect` and `verify`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bonghwa_block::{BlockError, Verified};
use bonghwa_model::Signal;
use futures::TryStreamExt;
use futures::stream::BoxStream;
use object_store::local::LocalFileSystem;
use object_store::{ObjectMeta, ObjectStore};

use crate::config::Config;
use crate::storage;

/// Prints a block's metadata.
pub async fn inspect(file: &Path) -> Result<()> {
    let file = file
        .canonicalize()
        .with_context(|| format!("reading {}", file.display()))?;
    let store: Arc<dyn ObjectStore> = Arc::new(LocalFileSystem::new());
    let path = object_store::path::Path::from_absolute_path(&file)?;
    let inspection = bonghwa_block::inspect(&store, path.as_ref()).await?;
    println!("{}", serde_json::to_string_pretty(&inspection)?);
    Ok(())
}

/// Prints a line for each damaged block, and the counts.
pub async fn verify(paths: &[PathBuf], config: &Config) -> Result<()> {
    let (mut counts, files): (Counts, Arc<dyn ObjectStore>) =
        (Counts::default(), Arc::new(LocalFileSystem::new()));
    for path in paths {
        let object = object_store::path::Path::from_filesystem_path(path)
            .with_context(|| format!("reading {}", path.display()))?;
        match path.is_dir() {
            true => counts.add_all(&files, files.list(Some(&object))).await?,
            false => counts.add(&files, object.as_ref()).await?,
        }
    }
    if paths.is_empty() {
        let store = storage::open(config)?.store;
        for signal in Signal::ALL {
            counts
                .add_all(&store, storage::objects(&*store, signal))
                .await?;
        }
    }
    let Counts {
        whole,
        without_checksums,
        damaged,
    } = counts;
    println!("whole: {whole}, without checksums: {without_checksums}, damaged: {damaged}");
    ensure!(
        whole + without_checksums + damaged > 0,
        "no block was found: name files, --data-dir or --object-store"
    );
    ensure!(
        damaged == 0,
        "restore the damaged blocks from a backup of the object store"
    );
    Ok(())
}

#[derive(Default)]
struct Counts {
    whole: u64,
    without_checksums: u64,
    damaged: u64,
}

impl Counts {
    async fn add_all(
        &mut self,
        store: &Arc<dyn ObjectStore>,
        mut objects: BoxStream<'_, object_store::Result<ObjectMeta>>,
    ) -> Result<()> {
        while let Some(ObjectMeta { location, .. }) = objects.try_next().await? {
            if location.extension() == Some("parquet") {
                self.add(store, location.as_ref()).await?;
            }
        }
        Ok(())
    }

    async fn add(&mut self, store: &Arc<dyn ObjectStore>, path: &str) -> Result<()> {
        match bonghwa_block::verify(store, path).await {
            Ok(Verified::Whole) => self.whole += 1,
            Ok(Verified::WithoutChecksums) => self.without_checksums += 1,
            // A compactor has replaced the block since it was listed.
            Err(BlockError::Store {
                source: object_store::Error::NotFound { .. },
                ..
            }) => {}
            Err(error @ BlockError::Damaged { .. }) => {
                println!("{error}");
                self.damaged += 1;
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}
