//! The size-limited store of the results cache. It evicts the least recently used entries.

use std::fmt;
use std::sync::Arc;

use bonghwa_timeseries::Part;
use foyer::{Cache, CacheBuilder};

use super::fingerprint::Fingerprint;
use super::metrics;

/// The approximate overhead of a cache entry, in bytes.
const ENTRY_BYTES: usize = 256;
/// One entry may use at most the capacity divided by this number.
const LARGEST_SHARE: usize = 4;

/// Caches query results by query and time bucket. All queries of an engine share it.
pub(crate) struct ResultsCache {
    /// `None` if the cache is disabled.
    kept: Option<Cache<Key, Arc<Entry>>>,
}

/// Identifies one time bucket of one query in the results cache.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key {
    /// The tenants, the query text, and all other parameters that affect the values.
    pub query: Arc<str>,
    /// The first step that may lie in the bucket, in Unix milliseconds.
    pub start_ms: i64,
}

/// The cached values of a bucket.
#[derive(Debug)]
pub(crate) struct Entry {
    pub part: Part,
    /// The time range of the samples behind the values, in Unix milliseconds, both inclusive.
    pub window_ms: (i64, i64),
    /// The fingerprint of the blocks and deletes in that range.
    pub fingerprint: Fingerprint,
}

impl ResultsCache {
    /// Creates a cache of about `capacity` bytes.
    pub(crate) fn new(capacity: usize) -> Self {
        metrics::show();
        let weigh =
            |key: &Key, entry: &Arc<Entry>| key.query.len() + entry.part.bytes() + ENTRY_BYTES;
        // Entries are few and large, so a single shard gets the whole capacity.
        let build = || {
            CacheBuilder::new(capacity)
                .with_shards(1)
                .with_weighter(weigh)
                .build()
        };
        ResultsCache {
            kept: (capacity > 0).then(build),
        }
    }

    /// Returns whether the cache is enabled.
    pub(crate) fn is_open(&self) -> bool {
        self.kept.is_some()
    }

    pub(super) fn get(&self, key: &Key) -> Option<Arc<Entry>> {
        self.kept
            .as_ref()?
            .get(key)
            .map(|entry| entry.value().clone())
    }

    pub(super) fn insert(&self, key: Key, entry: Arc<Entry>) {
        let Some(kept) = &self.kept else { return };
        if entry.part.bytes() > kept.capacity() / LARGEST_SHARE {
            kept.remove(&key);
        } else {
            kept.insert(key, entry);
        }
        metrics::BYTES.set(i64::try_from(kept.usage()).unwrap_or(i64::MAX));
    }

    /// Returns whether an answer of this size may be cached. A larger one would leave no room for
    /// others.
    pub(super) fn holds(&self, bytes: usize) -> bool {
        self.kept
            .as_ref()
            .is_some_and(|kept| bytes <= kept.capacity() / 2)
    }

    /// Returns the current size of the cache, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.kept.as_ref().map_or(0, Cache::usage)
    }
}

impl fmt::Debug for ResultsCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PastCache")
            .field("bytes", &self.bytes())
            .finish_non_exhaustive()
    }
}
