//! Caches byte ranges of blocks in memory and optionally on disk. Objects never change and names
//! are never reused, so entries cannot become stale. Entries of a deleted object are read only by
//! queries with an older catalog, and are eventually evicted.
//!
//! Ranges are cached exactly as they were requested. The bytes of a deleted block stay on disk
//! until they are overwritten.

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;

use bytes::Bytes;
use foyer::{
    BlockEngineConfig, DeviceBuilder, FsDeviceBuilder, HybridCache, HybridCacheBuilder,
    HybridCachePolicy, RecoverMode, Source,
};
use object_store::path::Path;

use super::metrics::{HIT_BYTES, HITS, MEMORY_BYTES, MISS_BYTES, MISSES};
use crate::BlockError;

/// The version of the disk format. It is part of every key, so entries of other versions are never
/// found.
const VERSION: u32 = 2;
/// Larger ranges are not cached, because they would evict too many others.
const MAX_RANGE_BYTES: u64 = 8 * 1024 * 1024;
/// The maximum size of a disk block, the unit of writing and eviction.
const DISK_BLOCK_BYTES: usize = 16 * 1024 * 1024;
/// The minimum number of disk blocks.
const DISK_BLOCKS: usize = 8;
/// The approximate memory overhead of an entry, excluding its key and value.
const ENTRY_BYTES: usize = 128;
/// A range of this size or more is cached in the buffer that it was read into. A copy would cost as
/// much as the read.
const LARGE_BYTES: usize = 32 * 1024;
/// How much longer than its range such a buffer may be at each end. Reads are widened to whole
/// checksummed chunks.
const SLACK_BYTES: usize = 4096;

/// The size and location of the range cache.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CacheOptions {
    /// The size of the memory cache in bytes. 0 disables it.
    pub memory_bytes: usize,
    /// The size of the disk cache in bytes. 0 disables it. Any other value must be at least 64 MiB.
    pub disk_bytes: usize,
    /// The directory of the disk cache, which survives restarts. No other process may use it.
    pub directory: PathBuf,
}

impl CacheOptions {
    /// The minimum useful size of the disk cache.
    pub const MIN_DISK_BYTES: usize = 64 * 1024 * 1024;
}

/// A cache of byte ranges. Readers of several stores may share it if their object names differ.
#[derive(Clone)]
pub struct RangeCache {
    kept: HybridCache<String, Bytes>,
    has_disk: bool,
}

impl RangeCache {
    /// Opens the cache, or returns `None` if its size is zero. Needs a Tokio runtime.
    pub async fn open(options: &CacheOptions) -> Result<Option<Self>, BlockError> {
        let CacheOptions {
            memory_bytes,
            disk_bytes,
            directory,
        } = options;
        if *memory_bytes == 0 && *disk_bytes == 0 {
            return Ok(None);
        }
        if (1..CacheOptions::MIN_DISK_BYTES).contains(disk_bytes) {
            let least = CacheOptions::MIN_DISK_BYTES;
            return Err(BlockError::Request(format!(
                "the cache's disk bytes are {disk_bytes}: give 0 for none, or at least {least}"
            )));
        }
        let storage = HybridCacheBuilder::new()
            .with_name("bonghwa_block_cache")
            // If entries were written only on eviction, a crash would lose those still in memory.
            .with_policy(HybridCachePolicy::WriteOnInsertion)
            .memory((*memory_bytes).max(1))
            .with_weighter(|key: &String, value: &Bytes| {
                key.len() + buffer_bytes(value.len()) + ENTRY_BYTES
            })
            .storage();
        let failed = |error: foyer::Error| {
            BlockError::Request(format!(
                "the cache in {} cannot be used: {error}",
                directory.display()
            ))
        };
        let kept = if *disk_bytes == 0 {
            storage.build().await
        } else {
            let device = FsDeviceBuilder::new(directory)
                .with_capacity(*disk_bytes)
                .build()
                .map_err(failed)?;
            let block_bytes = (disk_bytes / DISK_BLOCKS).min(DISK_BLOCK_BYTES);
            storage
                .with_engine_config(BlockEngineConfig::new(device).with_block_size(block_bytes))
                .with_recover_mode(RecoverMode::Quiet)
                .build()
                .await
        };
        Ok(Some(RangeCache {
            kept: kept.map_err(failed)?,
            has_disk: *disk_bytes > 0,
        }))
    }

    /// Flushes pending writes to disk.
    pub async fn close(&self) {
        if let Err(error) = self.kept.close().await {
            tracing::warn!(%error, "closing the cache of blocks: what was read last will be read again");
        }
    }

    /// Returns a cached range. A cache error or damaged entry counts as a miss.
    pub(super) async fn get(&self, path: &Path, range: &Range<u64>) -> Option<Bytes> {
        let (key, bytes) = (&key(path, range), range.end.saturating_sub(range.start));
        // Asking the hybrid cache starts a task for each miss, even if there is no disk.
        let entry = if self.has_disk {
            self.kept.get(key).await
        } else {
            Ok(self.kept.memory().get(key))
        };
        let entry = match entry {
            Ok(entry) => entry?,
            Err(error) => {
                tracing::debug!(key, %error, "the cache of blocks could not be read");
                return None;
            }
        };
        let value = entry.value();
        if value.len() as u64 != bytes {
            return None;
        }
        let tier = if entry.source() == Source::Disk {
            "disk"
        } else {
            "memory"
        };
        HITS.with_label_values(&[tier]).inc();
        HIT_BYTES.with_label_values(&[tier]).inc_by(bytes);
        Some(value.clone())
    }

    /// Caches bytes that have been verified, and returns them.
    pub(super) fn put(&self, path: &Path, range: &Range<u64>, bytes: Bytes) -> Bytes {
        MISSES.inc();
        MISS_BYTES.inc_by(bytes.len() as u64);
        if bytes.len() as u64 > MAX_RANGE_BYTES {
            return bytes;
        }
        let (bytes, has_own_buffer) = match bytes.try_into_mut() {
            Ok(unshared) => {
                let fits = unshared.len() >= LARGE_BYTES
                    && unshared.capacity() - unshared.len() < SLACK_BYTES;
                (unshared.freeze(), fits)
            }
            Err(shared) => (shared, false),
        };
        // Ranges that were read together share a buffer, which a slice would keep alive.
        self.kept.insert(
            key(path, range),
            if has_own_buffer {
                bytes.clone()
            } else {
                Bytes::copy_from_slice(&bytes)
            },
        );
        MEMORY_BYTES.set(i64::try_from(self.kept.memory().usage()).unwrap_or(i64::MAX));
        bytes
    }
}

/// Returns the most memory that the bytes of a cached range take.
fn buffer_bytes(length: usize) -> usize {
    if length >= LARGE_BYTES {
        length + 2 * SLACK_BYTES
    } else {
        length
    }
}

impl fmt::Debug for RangeCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RangeCache")
            .field("memory_bytes", &self.kept.memory().usage())
            .finish_non_exhaustive()
    }
}

fn key(path: &Path, range: &Range<u64>) -> String {
    format!("{VERSION}:{}-{}:{path}", range.start, range.end)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::single_range_in_vec_init)]
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use object_store::{ObjectStore, ObjectStoreExt};

    use super::*;
    use crate::read::object::ObjectReader;

    fn through(cache: &RangeCache, path: &Path, store: Arc<dyn ObjectStore>) -> ObjectReader {
        let mut object = ObjectReader::new(store, path.clone());
        object.cache = Some(cache.clone());
        object
    }

    const SIZE: usize = 300_000;

    fn content() -> Bytes {
        (0..SIZE).map(|at| (at * 31 % 251) as u8).collect()
    }

    /// Returns a store that holds one object, and that object's path.
    async fn store() -> (Arc<dyn ObjectStore>, Path) {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let path = Path::from("logs/l0/x.parquet");
        store.put(&path, content().into()).await.unwrap();
        (store, path)
    }

    fn options(memory_bytes: usize, directory: &std::path::Path) -> CacheOptions {
        let disk_bytes = if memory_bytes > 1 {
            0
        } else {
            CacheOptions::MIN_DISK_BYTES
        };
        CacheOptions {
            memory_bytes,
            disk_bytes,
            directory: directory.to_owned(),
        }
    }

    fn ranges() -> Vec<Range<u64>> {
        vec![10..20, 100_000..200_000, 299_000..300_000]
    }

    fn expected() -> Vec<Bytes> {
        ranges()
            .into_iter()
            .map(|r| content().slice(r.start as usize..r.end as usize))
            .collect()
    }

    #[tokio::test]
    async fn what_was_read_is_not_fetched_again() {
        let dir = tempfile::tempdir().unwrap();
        let cache = RangeCache::open(&options(16 << 20, dir.path()))
            .await
            .unwrap()
            .unwrap();
        let (store, path) = store().await;
        let cached = through(&cache, &path, store.clone());
        assert_eq!(
            cached.read_ranges(&ranges()[1..]).await.unwrap(),
            expected()[1..]
        );
        assert_eq!(cached.read_ranges(&ranges()).await.unwrap(), expected());
        store.delete(&path).await.unwrap();
        assert_eq!(cached.read_ranges(&ranges()).await.unwrap(), expected());
        // Another range of the same object was never read.
        cached.read_ranges(&[0..10]).await.unwrap_err();
    }

    #[tokio::test]
    async fn memory_is_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let cache = RangeCache::open(&options(1 << 20, dir.path()))
            .await
            .unwrap()
            .unwrap();
        let (store, path) = store().await;
        let cached = through(&cache, &path, store);
        for start in 0..200_000 {
            if start % 97 == 0 {
                cached.read_ranges(&[start..start + 50_000]).await.unwrap();
            }
        }
        assert!(
            cache.kept.memory().usage() <= 1 << 20,
            "{}",
            cache.kept.memory().usage()
        );
    }

    #[tokio::test]
    async fn a_range_keeps_no_larger_buffer_alive() {
        let dir = tempfile::tempdir().unwrap();
        let cache = RangeCache::open(&options(16 << 20, dir.path()))
            .await
            .unwrap()
            .unwrap();
        let shared = content();
        let unshared = |range| content().slice(range);
        for (name, bytes, is_copied) in [
            ("all of its buffer", content(), false),
            ("widened to chunks", unshared(100..SIZE - 100), false),
            ("small", unshared(SIZE - 100..SIZE), true),
            ("the start of a buffer", unshared(0..SIZE / 2), true),
            ("read with other ranges", shared.slice(SIZE / 2..), true),
        ] {
            let (path, range, address) = (Path::from(name), 0..bytes.len() as u64, bytes.as_ptr());
            let returned = cache.put(&path, &range, bytes);
            let cached = cache.get(&path, &range).await.unwrap();
            assert_eq!(
                (cached.as_ptr() != address, &cached),
                (is_copied, &returned),
                "{name}"
            );
        }
    }

    #[tokio::test]
    async fn the_disk_survives_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let (store, path) = store().await;
        let cache = RangeCache::open(&options(1, dir.path()))
            .await
            .unwrap()
            .unwrap();
        assert_eq!(
            through(&cache, &path, store.clone())
                .read_ranges(&ranges())
                .await
                .unwrap(),
            expected()
        );
        cache.close().await;
        drop(cache);
        store.delete(&path).await.unwrap();
        let cache = RangeCache::open(&options(1, dir.path()))
            .await
            .unwrap()
            .unwrap();
        assert_eq!(
            through(&cache, &path, store)
                .read_ranges(&ranges())
                .await
                .unwrap(),
            expected()
        );
    }

    /// Corrupts a few scattered bytes in every file.
    fn damage(dir: &std::path::Path) {
        for file in std::fs::read_dir(dir).unwrap() {
            let path = file.unwrap().path();
            let mut bytes = std::fs::read(&path).unwrap();
            let written = bytes
                .iter()
                .rposition(|byte| *byte != 0)
                .map_or(0, |last| last + 1);
            for at in (8192..written).step_by(1000) {
                bytes[at] ^= 0x55;
            }
            std::fs::write(&path, bytes).unwrap();
        }
    }

    #[tokio::test]
    async fn damaged_files_never_give_wrong_bytes() {
        for damaged_while_open in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let (store, path) = store().await;
            let cache = RangeCache::open(&options(1, dir.path()))
                .await
                .unwrap()
                .unwrap();
            through(&cache, &path, store.clone())
                .read_ranges(&ranges())
                .await
                .unwrap();
            cache.close().await;
            drop(cache);
            if !damaged_while_open {
                damage(dir.path());
            }
            let cache = RangeCache::open(&options(1, dir.path()))
                .await
                .unwrap()
                .unwrap();
            if damaged_while_open {
                damage(dir.path());
            }
            let cached = through(&cache, &path, store);
            for _ in 0..2 {
                assert_eq!(
                    cached.read_ranges(&ranges()).await.unwrap(),
                    expected(),
                    "{damaged_while_open}"
                );
            }
        }
    }

    #[tokio::test]
    async fn a_cache_of_nothing_is_none_and_a_tiny_disk_is_refused() {
        assert!(
            RangeCache::open(&CacheOptions::default())
                .await
                .unwrap()
                .is_none()
        );
        let tiny = CacheOptions {
            disk_bytes: 1000,
            ..Default::default()
        };
        let error = RangeCache::open(&tiny).await.unwrap_err().to_string();
        assert!(error.contains("1000"), "{error}");
    }
}
