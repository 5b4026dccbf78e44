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
        let order = paths(&all.blocks);
        let rebuilt = rebuild(all.blocks);
        Ok(Recovered {
            state: base.restored(rebuilt.catalog, &order),
            backup_time,
            source: Source::Footers,
            left_out: rebuilt.orphans,
            damaged: all.damaged,
        })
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
        .extend(others.into_iter().map(|block| Orphan {
            path: block.path,
            reason: "its rows are in other blocks".into(),
        }));
    Recovered {
        state: base.restored(rebuilt.catalog, &order),
        backup_time,
        source: Source::Backup,
        left_out: rebuilt.orphans,
        damaged: new.damaged,
    }
}

fn paths(blocks: &[v1::Block]) -> Vec<String> {
    blocks.iter().map(|block| block.path.clone()).collect()
}
