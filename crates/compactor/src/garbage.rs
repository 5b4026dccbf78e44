//! Deletes replaced objects once no query reads them and no backup of the catalog needs them.

use std::collections::BTreeMap;
use std::time::Duration;

use bonghwa_cluster::{Catalog, seam};
use bonghwa_protocol::v1;
use bonghwa_protocol::v1::command::Kind;
use futures::{StreamExt, stream};

use crate::lease::Commands;
use crate::options::nanos;
use crate::{CompactorError, CompactorOptions, Storage};

/// The maximum number of paths in one command to meta.
const AT_ONCE: usize = 1_000;
/// The number of objects that are deleted concurrently.
const CONCURRENT: usize = 8;
/// How long a run waits for a backup that lets it delete.
const BACKUP: Duration = Duration::from_secs(3);
/// If no delete succeeds for this long, the rest waits for the next run.
const PATIENCE: Duration = Duration::from_secs(120);

/// Deletes as many objects as possible. Returns the deleted paths and the first error.
pub(crate) async fn delete(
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

/// The replaced objects, each with a version of the catalog in which it was replaced already.
#[derive(Default)]
pub(crate) struct Garbage(BTreeMap<String, u64>);

impl Garbage {
    /// Deletes replaced objects whose grace period is over. Returns their count.
    pub async fn collect(
        &mut self,
        commands: &Commands,
        storage: &Storage,
        options: &CompactorOptions,
        now: i64,
    ) -> Result<u64, CompactorError> {
        const LEASE: &str = "compaction/garbage";
        let before = now.saturating_sub(nanos(options.grace));
        let catalog = commands.view.current();
        self.follow(&catalog);
        if !catalog.garbage().any(|(_, since)| since <= before) {
            return Ok(0);
        }

        let has_work = |catalog: &Catalog| !self.due(catalog, before, now).is_empty();
        if commands.view.wait_for(BACKUP, has_work).await.is_err() {
            return Ok(0);
        }
        let Some(catalog) = commands.acquire(LEASE).await? else {
            return Ok(0);
        };
        let collected = delete_all(commands, storage, self.due(&catalog, before, now)).await;
        commands.release(LEASE).await;
        collected
    }

    fn follow(&mut self, catalog: &Catalog) {
        self.0.retain(|path, _| catalog.is_garbage(path));
        for (path, _) in catalog.garbage() {
            self.0.entry(path.to_owned()).or_insert(catalog.version());
        }
    }

    /// Returns the objects that were replaced before this time, and before the newest backup. So a
    /// restore finds every block that the backup lists, and every flush since.
    fn due(&self, catalog: &Catalog, before: i64, now: i64) -> Vec<String> {
        // Backups may fail for lack of the very space that this frees. A restore then reads footers.
        let claim = catalog
            .bucket_claim()
            .filter(|claim| now < claim.backup_overdue_at);
        let backed_up = claim.map_or(u64::MAX, |claim| claim.backed_up_version);
        let due = catalog.garbage().filter(|(path, since)| {
            let is_backed_up = self.0.get(*path).is_some_and(|seen| *seen <= backed_up);
            // Never delete a block that is in the catalog, even if it is also listed as garbage.
            *since <= before && is_backed_up && catalog.block(path).is_none()
        });
        due.map(|(path, _)| path.to_owned()).collect()
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn catalog(version: u64, backed_up_version: u64, garbage: &[&str]) -> Catalog {
        let claim = v1::BucketClaim {
            cluster: 1,
            backed_up_version,
            backup_overdue_at: 100,
            ..Default::default()
        };
        let garbage = garbage.iter().map(|path| v1::Garbage {
            path: (*path).into(),
            removed_at: 1,
        });
        Catalog::from_snapshot(&v1::Snapshot {
            version,
            garbage: garbage.collect(),
            records: vec![Catalog::bucket_claim_note(&claim)],
            ..Default::default()
        })
    }

    #[test]
    fn an_object_stays_while_the_newest_backup_may_list_it() {
        let mut garbage = Garbage::default();
        garbage.follow(&catalog(10, 5, &["a"]));
        garbage.follow(&catalog(20, 5, &["a", "b"]));

        for (backed_up, expected) in [(9, &[][..]), (10, &["a"]), (20, &["a", "b"])] {
            let later = catalog(30, backed_up, &["a", "b", "c"]);
            assert_eq!(garbage.due(&later, 1, 99), expected, "{backed_up}");
        }
        let overdue = catalog(30, 9, &["a"]);
        assert_eq!(garbage.due(&overdue, 1, 100), ["a"]);
    }
}
