//! Makes meta's state from a bucket alone: the newest backup, and the blocks that came after it.
//!
//! The compactor deletes a replaced block only after a backup has recorded the replacement. So the
//! bucket still has every block of the newest backup, and every later flush. These hold each row
//! once, and later compactions can be ignored. If that does not hold, as with compactors of older
//! releases, the blocks are chosen from the footers of all of them.

use std::collections::{HashMap, HashSet};

use bonghwa_block::BlockError;
use bonghwa_cluster::object_hash;
use bonghwa_protocol::v1;
use futures::{StreamExt, stream};
use object_store::ObjectMeta;

use super::{Bucket, BucketError, patiently};
use crate::{Orphan, State, rebuild};

/// How many footers are read at once.
const CONCURRENT: usize = 16;

/// Where the list of blocks comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// From the backup, if the bucket still fits it.
    Backup,
    /// From the footers of all blocks. Everything else comes from a backup, if one can be read.
    Footers,
}

/// A state that was made from a bucket.
#[derive(Debug)]
pub struct Recovered {
    /// The state. It has no nodes, and its partitions are sealed and have no replicas.
    pub state: State,
    /// When the backup was written, in Unix nanoseconds. `None` if there was none.
    pub backup_time: Option<i64>,
    /// Where the list of blocks really came from.
    pub source: Source,
    /// The blocks whose rows other blocks hold.
    pub left_out: Vec<Orphan>,
    /// The objects that are no readable blocks.
    pub damaged: Vec<BlockError>,
    /// The paths of the backup's blocks that the bucket no longer has, or has damaged.
    pub missing: Vec<String>,
}

/// Recovers the state of one bucket. It keeps the footers, so that a second run is quick.
pub struct Recovery {
    bucket: Bucket,
    footers: HashMap<String, v1::Block>,
}

/// The footers of some objects, oldest object first.
#[derive(Default)]
struct Footers {
    blocks: Vec<v1::Block>,
    damaged: Vec<BlockError>,
}

impl Recovery {
    /// Prepares to read this bucket.
    pub fn new(bucket: Bucket) -> Self {
        let footers = HashMap::new();
        Recovery { bucket, footers }
    }

    /// Reads the bucket. It changes nothing there.
    pub async fn run(&mut self, source: Source) -> Result<Recovered, BucketError> {
        let backup = match self.newest_backup().await {
            Err(BucketError::Backup { .. }) if source == Source::Footers => None,
            backup => backup?,
        };
        let backup_time = backup.as_ref().map(|(_, time)| *time);
        let base = backup.map_or_else(State::default, |(state, _)| state);

        let mut objects = self.bucket.list_blocks().await?;
        objects.retain(|object| !base.catalog().is_garbage(object.location.as_ref()));
        objects.sort_by_key(|object| object.last_modified);
        let present: HashSet<u64> = objects
            .iter()
            .map(|o| object_hash(o.location.as_ref()))
            .collect();
        self.footers
            .retain(|path, _| present.contains(&object_hash(path)));

        if source == Source::Backup && backup_time.is_some() {
            let is_new =
                |object: &&ObjectMeta| base.catalog().block(object.location.as_ref()).is_none();
            let new = self.read(objects.iter().filter(is_new).collect()).await?;
            if fits(&base, &present, &new.blocks) {
                return Ok(catch_up(&base, new, backup_time));
            }
        }

        let all = self.read(objects.iter().collect()).await?;
        Ok(choose_by_footers(&base, all, backup_time))
    }

    /// Returns the newest backup that can be read, and its time.
    async fn newest_backup(&self) -> Result<Option<(State, i64)>, BucketError> {
        let claims = patiently(|| self.bucket.newest_claim(), |error| !error.is_final()).await?;
        let mut first_error = None;
        for path in claims.claim.map_or_else(Vec::new, |claim| claim.backups) {
            match self.bucket.read_backup(&path).await {
                Ok(state) => {
                    let time = self.bucket.backup_time(&path).await?;
                    return Ok(Some((state, time)));
                }
                Err(error @ BucketError::Backup { .. }) => drop(first_error.get_or_insert(error)),
                Err(error) => return Err(error),
            }
        }
        first_error.map_or(Ok(None), Err)
    }

    /// A block that a restore misses stays missing. So an object is skipped only if neither a retry
    /// nor another version could read it.
    async fn read(&mut self, objects: Vec<&ObjectMeta>) -> Result<Footers, BucketError> {
        let paths: Vec<String> = objects
            .iter()
            .map(|object| object.location.to_string())
            .collect();
        let unread = paths
            .iter()
            .filter(|path| !self.footers.contains_key(*path));
        let unread: Vec<String> = unread.cloned().collect();
        let store = self.bucket.store.clone();
        let read_one = move |path: String| {
            let store = store.clone();
            async move {
                let read = || bonghwa_block::read_footer(&store, &path);
                let footer = patiently(read, BlockError::retryable).await;
                (path, footer)
            }
        };

        let mut found = Footers::default();
        let mut reading = stream::iter(unread).map(read_one).buffered(CONCURRENT);
        while let Some((path, footer)) = reading.next().await {
            match footer {
                Ok(block) => drop(self.footers.insert(path, block)),
                Err(error @ BlockError::Damaged { .. }) => found.damaged.push(error),
                Err(error) => return Err(error.into()),
            }
        }
        let blocks = paths.iter().filter_map(|path| self.footers.get(path));
        found.blocks = blocks.cloned().collect();
        Ok(found)
    }
}

/// Returns whether the bucket has all blocks of the backup, and all flushes since.
fn fits(base: &State, present: &HashSet<u64>, new: &[v1::Block]) -> bool {
    let mut listed = base.catalog().blocks();
    let mut with_new_rows = new
        .iter()
        .filter(|block| !base.has_flushed_sources_of(block));
    let has_sources = |block: &v1::Block| {
        let mut sources = block.origin.iter().flat_map(|origin| &origin.replaces);
        sources.all(|source| present.contains(source))
    };
    listed.all(|block| present.contains(&object_hash(&block.path)))
        && with_new_rows.all(has_sources)
}

/// Adds the later flushes to the backup's blocks.
fn catch_up(base: &State, new: Footers, backup_time: Option<i64>) -> Recovered {
    let is_later_flush =
        |block: &v1::Block| block.level == 0 && !base.has_flushed(&block.partition, block.from + 1);
    let (flushes, others): (Vec<_>, Vec<_>) = new.blocks.into_iter().partition(is_later_flush);
    let order = paths(&flushes);
    let mut rebuilt = rebuild(flushes);

    let listed = base.catalog().blocks().map(|block| (**block).clone());
    rebuilt.catalog.blocks.extend(listed);
    rebuilt
        .orphans
        .extend(others.into_iter().map(held_by_others));
    Recovered {
        state: base.restored(rebuilt.catalog, &order),
        backup_time,
        source: Source::Backup,
        left_out: rebuilt.orphans,
        damaged: new.damaged,
        missing: Vec::new(),
    }
}

/// Chooses among all blocks of the bucket.
fn choose_by_footers(base: &State, all: Footers, backup_time: Option<i64>) -> Recovered {
    let order = paths(&all.blocks);
    let readable: HashSet<&String> = order.iter().collect();
    let listed = base.catalog().blocks().map(|block| block.path.clone());
    let missing: Vec<String> = listed.filter(|path| !readable.contains(path)).collect();

    // If the backup is whole, a compaction of its rows that it does not list adds nothing, and may
    // never have been committed. It stays only as the source of a later one.
    let is_whole = backup_time.is_some() && missing.is_empty();
    let is_unlisted = |block: &v1::Block| base.catalog().block(&block.path).is_none();
    let unlisted = all.blocks.iter().filter(|block| is_unlisted(block));
    let origins = unlisted.flat_map(|block| &block.origin);
    let sources: HashSet<u64> = origins.flat_map(|origin| origin.replaces.clone()).collect();
    let adds_nothing = |block: &v1::Block| {
        is_whole
            && block.level > 0
            && is_unlisted(block)
            && base.has_flushed_sources_of(block)
            && !sources.contains(&object_hash(&block.path))
    };
    let (spare, blocks): (Vec<_>, Vec<_>) = all.blocks.into_iter().partition(adds_nothing);
    let mut rebuilt = rebuild(blocks);
    rebuilt
        .orphans
        .extend(spare.into_iter().map(held_by_others));

    let mut state = base.restored(rebuilt.catalog, &order);
    if !missing.is_empty() {
        // Replaced blocks may be the only copy of the missing rows.
        state = state.without_garbage();
    }
    Recovered {
        state,
        backup_time,
        source: Source::Footers,
        left_out: rebuilt.orphans,
        damaged: all.damaged,
        missing,
    }
}

fn held_by_others(block: v1::Block) -> Orphan {
    Orphan {
        path: block.path,
        reason: "its rows are in other blocks".into(),
    }
}

fn paths(blocks: &[v1::Block]) -> Vec<String> {
    blocks.iter().map(|block| block.path.clone()).collect()
}

#[cfg(test)]
mod tests {
    use bonghwa_cluster::Catalog;

    use super::*;

    /// Returns a block with the first nine positions of a log.
    fn compacted(path: &str, compaction: u64, source: &str) -> v1::Block {
        let origin = v1::Origin {
            compaction,
            ordinal: 0,
            blocks: 1,
            replaces: vec![object_hash(source)],
            positions: vec![v1::Positions {
                partition: "logs-0001".into(),
                from: 0,
                to: 9,
            }],
        };
        v1::Block {
            path: path.into(),
            signal: v1::Signal::Logs.into(),
            level: 1,
            origin: Some(origin),
            ..Default::default()
        }
    }

    /// Recovers a bucket whose backup lists the block `listed`, which has replaced `source`.
    fn recover(in_bucket: Vec<v1::Block>) -> Recovered {
        let catalog = Catalog::from_snapshot(&v1::Snapshot {
            partitions: vec![v1::Partition {
                name: "logs-0001".into(),
                signal: v1::Signal::Logs.into(),
                watermark: 9,
                ..Default::default()
            }],
            blocks: vec![compacted("listed", 1, "source")],
            garbage: vec![v1::Garbage {
                path: "source".into(),
                removed_at: 1,
            }],
            ..Default::default()
        });
        let backup = State {
            catalog,
            ..State::default()
        };
        let footers = Footers {
            blocks: in_bucket,
            damaged: Vec::new(),
        };
        choose_by_footers(&backup, footers, Some(1))
    }

    #[test]
    fn an_upload_that_was_never_committed_does_not_double_the_rows_of_a_backup() {
        let uncommitted = compacted("uncommitted", 2, "a block that is long gone");
        let recovered = recover(vec![uncommitted, compacted("listed", 1, "source")]);
        let catalog = recovered.state.catalog();
        let blocks: Vec<_> = catalog.blocks().map(|block| block.path.as_str()).collect();
        assert_eq!(blocks, ["listed"]);
        assert!(catalog.is_garbage("source"));
    }

    #[test]
    fn the_source_of_a_missing_block_is_not_deleted() {
        let recovered = recover(Vec::new());
        assert_eq!(recovered.missing, ["listed"]);
        assert!(!recovered.state.catalog().is_garbage("source"));
    }
}
