//! Finds objects that the catalog does not list. One is deleted only on proof that it was never
//! committed and never will be. Any other stays, and raises an alert.

use std::collections::BTreeSet;

use bonghwa_cluster::{Catalog, ObjectName, Trouble, object_hash};
use bonghwa_model::Signal;
use bonghwa_protocol::v1;
use bonghwa_protocol::v1::command::Kind;
use futures::TryStreamExt;

use crate::lease::Commands;
use crate::options::nanos;
use crate::{CompactorError, CompactorOptions, Storage, garbage, metrics};

const LEASE: &str = "compaction/orphans";
/// The maximum number of objects that one search judges.
const MAX_OBJECTS: usize = 100_000;
/// The subject of the note about unexplained objects.
const SUBJECT: &str = "object_store";
/// The record with the hashes of unexplained objects that were written in this catalog's time. A
/// watermark that passes them later proves nothing about their rows.
const SUSPECTS: &str = "bucket/unexplained";

/// What the catalog can say about an old object.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// The catalog lists it or may still commit it, or it is no block.
    Keep,
    /// It was never committed, and never will be.
    Orphan,
    /// It may hold rows that no listed block has.
    Unexplained,
}

/// Deletes the old orphans, and notes unexplained objects. Returns how many were deleted.
pub(crate) async fn search(
    commands: &Commands,
    storage: &Storage,
    options: &CompactorOptions,
    now: i64,
) -> Result<u64, CompactorError> {
    let before = now.saturating_sub(nanos(options.orphan_age));
    let unlisted = old_and_unlisted(storage, &commands.view.current(), before).await?;

    // Read the catalog after the listing, so that it includes blocks committed in between.
    let Some(catalog) = commands.acquire(LEASE).await? else {
        return Ok(0);
    };
    let complete_since = catalog.bucket_claim().map(|claim| claim.complete_since);
    let mut orphans = Vec::new();
    let mut unexplained = Vec::new();
    let mut suspects = suspects(&catalog);
    for (path, written) in unlisted {
        let is_witnessed = complete_since.is_some_and(|since| since <= written);
        let hash = object_hash(&path);
        let verdict = judge(&catalog, &path, is_witnessed && !suspects.contains(&hash));
        if is_witnessed && verdict == Verdict::Unexplained {
            suspects.insert(hash);
        }
        match verdict {
            Verdict::Keep => {}
            Verdict::Orphan => orphans.push(path),
            Verdict::Unexplained => unexplained.push(path),
        }
    }

    let (gone, deleted) = garbage::delete(storage, orphans).await;
    for path in &gone {
        tracing::info!(path, "deleted an upload that was never committed");
    }
    let noted = note(commands, &catalog, &unexplained, &suspects).await;
    commands.release(LEASE).await;
    deleted.and(noted).map(|()| gone.len() as u64)
}

/// Returns paths with their times. Listed blocks take no memory, so the store may be of any size.
async fn old_and_unlisted(
    storage: &Storage,
    catalog: &Catalog,
    before: i64,
) -> Result<Vec<(String, i64)>, CompactorError> {
    let mut found = Vec::new();
    for signal in Signal::ALL {
        let mut objects = storage.list(signal);
        while found.len() < MAX_OBJECTS
            && let Some(object) = objects.try_next().await?
        {
            let written = object.last_modified.timestamp_nanos_opt();
            let written = written.unwrap_or(i64::MAX);
            let path = object.location.as_ref();
            if written <= before && judge(catalog, path, false) != Verdict::Keep {
                found.push((path.to_owned(), written));
            }
        }
    }
    Ok(found)
}

/// Judges an old object. `is_witnessed` says that this catalog owned the store when the object was
/// written, so that it would know of a commit.
fn judge(catalog: &Catalog, path: &str, is_witnessed: bool) -> Verdict {
    if catalog.block(path).is_some() || catalog.is_garbage(path) {
        return Verdict::Keep;
    }
    let is_superseded = match ObjectName::parse(path) {
        None => return Verdict::Keep,
        // A compaction gives up long before its objects are old.
        Some(ObjectName::Compaction) => true,
        Some(ObjectName::Flush {
            partition,
            from,
            to,
        }) => match catalog.partition(partition) {
            // A flush retries its commit without a time limit, while it starts at the watermark.
            Some(known) if known.watermark == from && !known.replicas.is_empty() => {
                return Verdict::Keep;
            }
            Some(known) => known.watermark >= to,
            None => was_removed(catalog, partition),
        },
    };

    if is_superseded && is_witnessed {
        Verdict::Orphan
    } else {
        Verdict::Unexplained
    }
}

/// Meta numbers the partitions of a signal in order, and removes one only after it is flushed.
fn was_removed(catalog: &Catalog, partition: &str) -> bool {
    fn split(name: &str) -> Option<(&str, u64)> {
        let (signal, number) = name.split_once('-')?;
        Some((signal, number.parse().ok()?))
    }
    let Some((signal, number)) = split(partition) else {
        return false;
    };
    let mut known = catalog.all_partitions().filter_map(|p| split(&p.name));
    known.any(|(other, later)| other == signal && later > number)
}

fn suspects(catalog: &Catalog) -> BTreeSet<u64> {
    let Some(record) = catalog.records().get(SUSPECTS) else {
        return BTreeSet::new();
    };
    let (hashes, _) = record.as_chunks();
    hashes.iter().copied().map(u64::from_le_bytes).collect()
}

async fn note(
    commands: &Commands,
    catalog: &Catalog,
    unexplained: &[String],
    suspects: &BTreeSet<u64>,
) -> Result<(), CompactorError> {
    metrics::UNEXPLAINED.set(unexplained.len() as i64);
    let message = unexplained.first().map(|first| {
        format!(
            "The catalog does not list {} of the blocks in the object store, such as {first}. They are kept, \
             and queries do not read them.",
            unexplained.len()
        )
    });
    let noted = catalog.troubles(Trouble::Objects).next();
    let is_noted =
        noted.map(|(_, noted)| noted) == message.as_deref() && *suspects == self::suspects(catalog);
    // Without a claim, the cluster may have nodes that cannot read records.
    if is_noted || catalog.bucket_claim().is_none() {
        return Ok(());
    }

    for path in unexplained {
        tracing::warn!(path, "the catalog does not list this block, and it is kept");
    }
    let hashes = suspects.iter().flat_map(|hash| hash.to_le_bytes());
    let suspects = v1::Record {
        key: SUSPECTS.into(),
        value: hashes.collect(),
    };
    let write = v1::WriteRecords {
        records: vec![Trouble::Objects.note(SUBJECT, message), suspects],
        ..Default::default()
    };
    match commands.run(Kind::WriteRecords(write)).await? {
        Ok(_) => Ok(()),
        Err(rejection) => Err(CompactorError::Refused {
            command: "WriteRecords",
            message: rejection.message,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Keep, Orphan, Unexplained};
    use super::*;

    const FLUSH: &str = "logs/l0/logs-0002/4-9-0a1b2c3d.parquet";
    const COMPACTED: &str = "logs/l1/a/1767225600-00000000deadbeef-0003.parquet";

    fn with_partition(name: &str, watermark: u64, replicas: &[u64]) -> v1::Snapshot {
        let partition = v1::Partition {
            name: name.into(),
            watermark,
            replicas: replicas.to_vec(),
            ..Default::default()
        };
        v1::Snapshot {
            partitions: vec![partition],
            ..Default::default()
        }
    }

    #[test]
    fn a_flush_is_deleted_only_if_other_blocks_have_its_rows() {
        for (name, watermark, replicas, expected) in [
            ("logs-0002", 4, &[1][..], Keep),
            ("logs-0002", 9, &[1], Orphan),
            ("logs-0002", 20, &[1], Orphan),
            ("logs-0003", 0, &[1], Orphan),
            ("logs-0002", 2, &[1], Unexplained),
            ("logs-0002", 4, &[], Unexplained),
            ("logs-0001", 20, &[1], Unexplained),
            ("traces-0007", 20, &[1], Unexplained),
        ] {
            let catalog = Catalog::from_snapshot(&with_partition(name, watermark, replicas));
            assert_eq!(
                judge(&catalog, FLUSH, true),
                expected,
                "{name} at {watermark}"
            );
        }
    }

    #[test]
    fn what_was_written_before_the_catalogs_time_is_never_deleted() {
        let catalog = Catalog::from_snapshot(&with_partition("logs-0002", 20, &[1]));
        for path in [FLUSH, COMPACTED] {
            assert_eq!(judge(&catalog, path, true), Orphan);
            assert_eq!(judge(&catalog, path, false), Unexplained);
        }
    }

    #[test]
    fn listed_and_foreign_objects_stay() {
        let catalog = Catalog::from_snapshot(&v1::Snapshot {
            blocks: vec![v1::Block {
                path: FLUSH.into(),
                ..Default::default()
            }],
            garbage: vec![v1::Garbage {
                path: COMPACTED.into(),
                removed_at: 1,
            }],
            ..with_partition("logs-0002", 20, &[1])
        });
        for path in [FLUSH, COMPACTED, "logs/somebody-elses.parquet"] {
            assert_eq!(judge(&catalog, path, true), Keep, "{path}");
        }
    }
}
