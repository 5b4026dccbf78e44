//! A backup is meta's whole state in the format of its snapshots, compressed with zstd.

use std::io::Write;

use bonghwa_cluster::seam;
use object_store::{ObjectStoreExt, PutMode};

use super::{Bucket, BucketError, patiently};
use crate::State;

const FOLDER: &str = "meta/backups";
/// How many backups are kept.
pub(super) const KEPT: usize = 3;

/// Returns the path of the backup that is written for a claim. Paths sort by the claim's number.
pub(super) fn path(claim_number: u64, token: u64) -> String {
    format!("{FOLDER}/{claim_number:020}-{token:016x}.zst")
}

fn compress(state: &State) -> std::io::Result<Vec<u8>> {
    let mut encoder = zstd::Encoder::new(Vec::new(), zstd::DEFAULT_COMPRESSION_LEVEL)?;
    encoder.include_checksum(true)?;
    encoder.write_all(&state.encode())?;
    encoder.finish()
}

impl Bucket {
    /// Writes a backup, and returns its size in bytes.
    pub(super) async fn write_backup(&self, path: &str, state: State) -> Result<u64, BucketError> {
        let bytes = seam::blocking(move || compress(&state)).await;
        let bytes = bytes.ok_or(BucketError::Stopped)??;
        let size = bytes.len() as u64;
        self.put(path, bytes.into(), PutMode::Overwrite).await?;

        let found = self.store.head(&path.into()).await;
        let found = found.map_err(|source| self.failed(path, source))?.size;
        if found != size {
            let source = format!("{found} of {size} bytes arrived").into();
            let store = "torn upload";
            return Err(self.failed(path, object_store::Error::Generic { store, source }));
        }
        Ok(size)
    }

    /// Reads a backup.
    pub(super) async fn read_backup(&self, path: &str) -> Result<State, BucketError> {
        let unreadable = |what: String| BucketError::Backup {
            path: path.to_owned(),
            what,
        };
        let bytes = match patiently(|| self.get(path), |error| !is_missing(error)).await {
            Err(error) if is_missing(&error) => return Err(unreadable("it is missing".into())),
            read => read?,
        };
        let bytes = zstd::decode_all(&bytes[..]).map_err(|error| unreadable(error.to_string()))?;
        State::decode(bytes.into()).map_err(|error| unreadable(error.to_string()))
    }

    /// Returns when a backup was written, in Unix nanoseconds.
    pub(super) async fn backup_time(&self, path: &str) -> Result<i64, BucketError> {
        let location = path.into();
        let object = patiently(|| self.store.head(&location), |_| true).await;
        let object = object.map_err(|source| self.failed(path, source))?;
        Ok(object
            .last_modified
            .timestamp_nanos_opt()
            .unwrap_or(i64::MAX))
    }

    /// Deletes the backups that a claim does not list. A later leader's backup stays.
    pub(super) async fn delete_other_backups(&self, kept: &[String]) -> Result<(), BucketError> {
        for object in self.list(FOLDER).await? {
            let path = object.location.to_string();
            if !kept.contains(&path) && kept.first().is_some_and(|newest| path < *newest) {
                let deleted = self.store.delete(&object.location).await;
                deleted.map_err(|source| self.failed(&path, source))?;
            }
        }
        Ok(())
    }
}

fn is_missing(error: &BucketError) -> bool {
    matches!(
        error,
        BucketError::Store {
            source: object_store::Error::NotFound { .. },
            ..
        }
    )
}
