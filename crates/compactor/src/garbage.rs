//! Garbage collection in the object store. Deletes replaced objects once no query reads them, and
//! orphans that no catalog lists.
//!
//! An uncommitted flush is an orphan only after the watermark has passed it, because a flush
//! retries its commit without a time limit.

use std::time::Duration;

use bonghwa_cluster::{Catalog, seam};
use bonghwa_model::Signal;
use bonghwa_protocol::v1;
use bonghwa_protocol::v1::command::Kind;
use futures::{StreamExt, TryStreamExt, stream};

use crate::lease::Commands;
use crate::options::nanos;
use crate::{CompactorError, CompactorOptions, Storage};

/// The maximum number of paths in one command to meta.
const AT_ONCE: usize = 1_000;
/// The number of objects that are deleted concurrently.
const CONCURRENT: usize = 8;
/// The maximum number of orphans that one search deletes.
const MAX_ORPHANS: usize = 100_000;
/// If no delete succeeds for this long, the rest waits for the next run.
const PATIENCE: Duration = Duration::from_secs(120);

/// Deletes as many objects as possible. Returns the deleted paths and the first error.
async fn delete(
    storage: &Storage,
    paths: Vec<String>,
) -> (Vec<String>, Result<(), CompactorError>) {
    let (mut gone, mut result, mut progress) = (Vec::new(), Ok(()), seam::now());
    let one = |path: String| async move { storage.delete(&path).await.map(|()| path) };
    let mut deleting = stream::iter(paths).map(one).buffered(CONCURRENT);
    while let Some(deleted) = deleting.next().await {
        match deleted {
            Ok(path) => {
                gone.push(path);
                progress = seam::now();
            }
            Err(error) => result = result.and(Err(error)),
        }
        if progress.elapsed() > PATIENCE {
            break;
        }
    }
    (gone, result)
}

/// Deletes replaced objects whose grace period is over. Returns their count.
pub(crate) async fn collect(
    commands: &Commands,
    storage: &Storage,
    options: &CompactorOptions,
    now: i64,
) -> Result<u64, CompactorError> {
    const LEASE: &str = "compaction/garbage";
    let before = now.saturating_sub(nanos(options.grace));
    if due(&commands.view.current(), before).is_empty() {
        return Ok(0);
    }
    let Some(catalog) = commands.acquire(LEASE).await? else {
        return Ok(0);
    };
    let collected = delete_all(commands, storage, due(&catalog, before)).await;
    commands.release(LEASE).await;
    collected
}

fn due(catalog: &Catalog, before: i64) -> Vec<String> {
    // Never delete a block that is in the catalog, even if it is also listed as garbage.
    let due = catalog
        .garbage()
        .filter(|(path, since)| *since <= before && catalog.block(path).is_none());
    due.map(|(path, _)| path.to_owned()).collect()
}

async fn delete_all(
    commands: &Commands,
    storage: &Storage,
    due: Vec<String>,
) -> Result<u64, CompactorError> {
    let (gone, result) = delete(storage, due).await;
    for paths in gone.chunks(AT_ONCE) {
        // Forget a path only after its object is deleted. Otherwise the object could become an
        // orphan.
        let command = v1::CollectGarbage {
            paths: paths.to_vec(),
        };
        match commands.run(Kind::CollectGarbage(command)).await? {
            Ok(result) => commands.follow(result.version).await?,
            Err(rejection) => {
                return Err(CompactorError::Refused {
                    command: "CollectGarbage",
                    message: rejection.message,
                });
            }
        };
    }
    result.map(|()| gone.len() as u64)
}

/// Deletes old objects that are not in the catalog and can no longer be committed. Returns their
/// count.
pub(crate) async fn orphans(
    commands: &Commands,
    storage: &Storage,
    options: &CompactorOptions,
    now: i64,
) -> Result<u64, CompactorError> {
    const LEASE: &str = "compaction/orphans";
    // Keep only possible orphans in memory, so that the listing may be of any length.
    let (mut old, known) = (Vec::new(), commands.view.current());
    for signal in Signal::ALL {
        let mut objects = storage.list(signal);
        while old.len() < MAX_ORPHANS
            && let Some(object) = objects.try_next().await?
        {
            let written = object
                .last_modified
                .timestamp_nanos_opt()
                .unwrap_or(i64::MAX);
            if written <= now.saturating_sub(nanos(options.orphan_age))
                && is_orphan(&known, object.location.as_ref())
            {
                old.push(object.location.to_string());
            }
        }
    }
    // Read the catalog after the listing, so that it includes blocks committed in between.
    let Some(catalog) = commands.acquire(LEASE).await? else {
        return Ok(0);
    };
    old.retain(|path| is_orphan(&catalog, path));
    let (gone, result) = delete(storage, old).await;
    gone.iter()
        .for_each(|path| tracing::info!(path, "deleted an object that the catalog does not list"));
    commands.release(LEASE).await;
    result.map(|()| gone.len() as u64)
}

/// Returns whether an old object is one of ours that no catalog lists or will list.
///
/// A compaction gives up long before its objects are old, but a flush retries until meta responds.
/// Meta accepts only a flush that starts at the watermark. So a flush that ends at or before the
/// watermark can no longer be committed.
fn is_orphan(catalog: &Catalog, path: &str) -> bool {
    if catalog.block(path).is_some() || catalog.is_garbage(path) {
        return false;
    }
    match ObjectName::parse(path) {
        Some(ObjectName::Flush { partition, to }) => catalog
            .partition(partition)
            .is_none_or(|partition| partition.watermark >= to),
        Some(ObjectName::Compaction) => true,
        // Never delete an object with an unknown name format.
        None => false,
    }
}

/// A parsed object path.
#[derive(Debug, PartialEq, Eq)]
enum ObjectName<'a> {
    /// A flushed block: `SIGNAL/l0/PARTITION/FROM-TO-RANDOM.parquet`.
    Flush { partition: &'a str, to: u64 },
    /// A compacted block: `SIGNAL/lLEVEL/TENANT/SECONDS-COMPACTION-ORDINAL.parquet`.
    Compaction,
}

impl<'a> ObjectName<'a> {
    fn parse(path: &'a str) -> Option<Self> {
        let mut parts = path.split('/');
        let (_signal, level, owner, name) =
            (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
        if parts.next().is_some() {
            return None;
        }
        let name = name.strip_suffix(".parquet")?;
        let level: u32 = level.strip_prefix('l')?.parse().ok()?;
        if level == 0 {
            let mut parts = name.split('-');
            let (_from, to, suffix) = (
                parts.next()?.parse::<u64>().ok()?,
                parts.next()?.parse().ok()?,
                parts.next()?,
            );
            let known = parts.next().is_none() && u64::from_str_radix(suffix, 16).is_ok();
            return known.then_some(ObjectName::Flush {
                partition: owner,
                to,
            });
        }
        let (seconds, rest) = name.rsplit_once('-').and_then(|(rest, ordinal)| {
            ordinal.parse::<u32>().ok()?;
            rest.rsplit_once('-')
        })?;
        let known = seconds.parse::<i64>().is_ok() && u64::from_str_radix(rest, 16).is_ok();
        known.then_some(ObjectName::Compaction)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const FLUSH: &str =
        "logs/l0/logs-0001/00000000000000000000-00000000000000000009-0a1b2c3d.parquet";

    #[test]
    fn names() {
        for (path, expected) in [
            (
                FLUSH,
                Some(ObjectName::Flush {
                    partition: "logs-0001",
                    to: 9,
                }),
            ),
            (
                "logs/l1/a/1767225600-00000000deadbeef-0003.parquet",
                Some(ObjectName::Compaction),
            ),
            (
                "logs/l2/a/-7200-00000000deadbeef-0003.parquet",
                Some(ObjectName::Compaction),
            ),
            ("logs/l1/a/notes.txt", None),
            ("logs/l1/a/notes.parquet", None),
            ("logs/readme/a/1-2-3.parquet", None),
            ("logs/l0/logs-0001/0-9-0a1b2c3d.parquet.tmp", None),
            ("logs/l0/logs-0001/x/0-9-0a.parquet", None),
        ] {
            assert_eq!(ObjectName::parse(path), expected, "{path}");
        }
    }

    #[test]
    fn a_flush_that_may_still_be_committed_is_no_orphan() {
        let partition = |watermark| v1::Partition {
            name: "logs-0001".into(),
            watermark,
            ..Default::default()
        };
        for (partitions, expected) in [
            (vec![partition(8)], false),
            (vec![partition(9)], true),
            (vec![partition(20)], true),
            (vec![], true),
        ] {
            let catalog = Catalog::from_snapshot(&v1::Snapshot {
                version: 1,
                partitions,
                ..Default::default()
            });
            assert_eq!(
                is_orphan(&catalog, FLUSH),
                expected,
                "{:?}",
                catalog.partition("logs-0001")
            );
        }
        let block = v1::Block {
            path: FLUSH.into(),
            ..Default::default()
        };
        let listed = v1::Snapshot {
            version: 1,
            partitions: vec![partition(9)],
            blocks: vec![block],
            ..Default::default()
        };
        assert!(!is_orphan(&Catalog::from_snapshot(&listed), FLUSH));
        let garbage = vec![v1::Garbage {
            path: FLUSH.into(),
            removed_at: 1,
        }];
        let replaced = v1::Snapshot {
            version: 1,
            garbage,
            ..Default::default()
        };
        assert!(!is_orphan(&Catalog::from_snapshot(&replaced), FLUSH));
        assert!(!is_orphan(
            &Catalog::default(),
            "logs/somebody-elses.parquet"
        ));
    }
}
