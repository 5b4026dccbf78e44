//! Meta's leader renews the claim on the bucket, and backs up meta's state with it.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::Catalog;
use bonghwa_cluster::seam::{self, Instant};
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, v1};
use tokio::sync::Mutex;

use super::claim::{self, Claim, Claims};
use super::{Bucket, BucketError, backup};
use crate::Meta;

/// How often the keeper looks for work.
const TICK: Duration = Duration::from_millis(500);
/// The pause after a failure.
const RETRY: Duration = Duration::from_secs(5);
/// How many tokens the catalog keeps. A claim whose write timed out may still arrive.
const TOKENS: usize = 16;
/// A large catalog is backed up less often, so that backups take at most this many bytes a second.
const BACKUP_RATE: u64 = 100 << 10;
/// A backup is too old after this many of its intervals, and at least after [`OVERDUE`].
const OVERDUE_INTERVALS: u32 = 5;
const OVERDUE: Duration = Duration::from_secs(600);
/// The backed-up version of a catalog without a backup. Not 0, so that the record keeps its size.
pub(super) const NO_BACKUP: u64 = 1;

/// Options of the keeper.
#[derive(Clone, Debug)]
pub struct KeeperOptions {
    /// This node's name.
    pub node: String,
    /// The time between two claims. Each comes with a backup if the state has changed.
    pub interval: Duration,
}

/// Keeps the claim and the backups while this node leads meta.
pub struct Keeper {
    meta: Arc<Meta>,
    bucket: Bucket,
    options: KeeperOptions,
    /// Locked during a renewal.
    last_backup: Mutex<Option<LastBackup>>,
}

/// What this node knows of the last backup that it wrote.
struct LastBackup {
    /// The catalog's last version in which only the claim differs from the backup.
    same_until: u64,
    deletes: Vec<u64>,
    newest_garbage: Option<i64>,
    written: Instant,
    /// The pause that its size calls for.
    pause: Duration,
}

/// Why the claim is renewed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// The process starts, and must not wait for a backup.
    Start,
    Routine,
    /// The process ends.
    Stop,
}

impl Keeper {
    /// Creates the keeper of a meta node.
    pub fn new(meta: Arc<Meta>, bucket: Bucket, options: KeeperOptions) -> Arc<Self> {
        Arc::new(Keeper {
            meta,
            bucket,
            options,
            last_backup: Mutex::default(),
        })
    }

    /// Claims the bucket, or renews the claim. Only the leader can.
    pub async fn claim(&self) -> Result<(), BucketError> {
        self.renew(Occasion::Start).await
    }

    /// Runs until the bucket turns out to belong to another catalog.
    pub async fn run(&self) -> BucketError {
        let mut renewed: Option<Instant> = None;
        loop {
            seam::sleep(TICK).await;
            if !self.meta.is_leader() || self.node_without_records().is_some() {
                renewed = None;
                continue;
            }
            let is_due = renewed.is_none_or(|renewed| renewed.elapsed() >= self.options.interval);
            if !is_due && !self.is_urgent().await {
                continue;
            }

            match self.renew(Occasion::Routine).await {
                // The first claim has no backup, so the next one is due at once.
                Ok(()) if self.last_backup.lock().await.is_none() => {}
                Ok(()) => renewed = Some(seam::now()),
                Err(error) if error.is_final() => return error,
                Err(error) => {
                    if self.meta.is_leader() {
                        tracing::warn!(%error, "meta could not back itself up, and tries again");
                    }
                    seam::sleep(RETRY).await;
                }
            }
        }
    }

    /// Writes a last backup, if this node leads.
    pub async fn close(&self) -> Result<(), BucketError> {
        if !self.meta.is_leader() {
            return Ok(());
        }
        self.renew(Occasion::Stop).await
    }

    fn node_without_records(&self) -> Option<String> {
        let kind = Some(Kind::WriteRecords(v1::WriteRecords::default()));
        self.meta.node_below(&v1::Command { kind })
    }

    /// Deleted rows must not come back, and the compactor waits for a backup before it deletes.
    async fn is_urgent(&self) -> bool {
        let catalog = self.meta.catalog();
        self.last_backup.lock().await.as_ref().is_some_and(|last| {
            let has_new_garbage = newest_garbage(&catalog) > last.newest_garbage;
            deletes(&catalog) != last.deletes || has_new_garbage && last.has_paused()
        })
    }

    async fn renew(&self, occasion: Occasion) -> Result<(), BucketError> {
        if let Some(node) = self.node_without_records() {
            let reason = format!("node {node} has not registered, or runs an older release");
            return Err(BucketError::Rejected(reason));
        }
        let mut last_backup = self.last_backup.lock().await;
        let seen = self.bucket.newest_claim().await?;
        let token = claim::draw();
        let mut own = self.own_claim(&seen).await?;
        add_token(&mut own, token, seen.claim.as_ref());
        let version = self.note(&own).await?;

        let mut backups = seen
            .claim
            .clone()
            .map_or_else(Vec::new, |claim| claim.backups);
        let state = self.meta.state()?;
        let catalog = state.catalog().clone();
        let known = last_backup.as_ref().filter(|_| !backups.is_empty());
        let is_unchanged = known.is_some_and(|last| last.same_until + 1 == version)
            && catalog.version() == version;
        let may_write = match occasion {
            Occasion::Start => false,
            Occasion::Routine => {
                known.is_none_or(|last| last.has_paused() || last.deletes != deletes(&catalog))
            }
            Occasion::Stop => true,
        };

        // The first claim has no backup, so that a stranger who loses the race has written nothing.
        let mut written = None;
        if may_write && !is_unchanged && seen.claim.is_some() {
            let path = backup::path(seen.next_number(), token);
            let bytes = self.bucket.write_backup(&path, state).await?;
            written = Some(LastBackup::of(&catalog, bytes));
            backups.insert(0, path);
            backups.truncate(backup::KEPT);
        }

        let claim = Claim {
            cluster: own.cluster,
            generation: own.generation,
            token,
            node: self.options.node.clone(),
            renewed_by: self.next_renewal(occasion),
            backups,
        };
        self.bucket.write_claim(&seen, &claim).await?;

        let is_new = written.is_some();
        let current = match written {
            Some(written) => Some(last_backup.insert(written)),
            None => last_backup.as_mut().filter(|_| is_unchanged),
        };
        if let Some(current) = current {
            self.confirm_backup(own, catalog.version(), current).await?;
        }
        if is_new && let Err(error) = self.bucket.delete_other_backups(&claim.backups).await {
            tracing::debug!(%error, "old backups stay until the next one");
        }
        Ok(())
    }

    /// Returns the catalog's record, or a first one. Fails if the bucket is another catalog's.
    async fn own_claim(&self, seen: &Claims) -> Result<v1::BucketClaim, BucketError> {
        // Only a confirmed leader knows the tokens of all earlier leaders.
        self.meta.confirm_leader().await?;
        let own = self.meta.catalog().bucket_claim();
        match &seen.claim {
            Some(claim) if claim.is_of(own.as_ref()) => {}
            Some(claim) => return Err(claim.refusal(&self.bucket, own.as_ref())),
            None => self.bucket.check_adoption(&self.meta).await?,
        }
        Ok(own.unwrap_or_else(|| first_claim(claim::draw())))
    }

    /// Notes in the catalog that the newest backup has this version.
    async fn confirm_backup(
        &self,
        mut own: v1::BucketClaim,
        version: u64,
        backup: &mut LastBackup,
    ) -> Result<(), BucketError> {
        // Another leader may have claimed meanwhile, and its token must stay.
        self.meta.confirm_leader().await?;
        let noted = self.meta.catalog().bucket_claim();
        if noted.is_none_or(|noted| noted.tokens != own.tokens) {
            return Ok(());
        }

        let interval = self.options.interval.max(backup.pause);
        own.backed_up_version = version;
        own.backed_up_at = seam::unix_nanos();
        own.backup_overdue_at = after(OVERDUE.max(interval * OVERDUE_INTERVALS));
        let noted = self.note(&own).await?;
        if noted == version + 1 {
            backup.same_until = noted;
        }
        Ok(())
    }

    fn next_renewal(&self, occasion: Occasion) -> i64 {
        if occasion == Occasion::Stop && self.meta.members().len() == 1 {
            return 0;
        }
        after(self.options.interval * 3 / 2 + RETRY)
    }

    /// Stores the record, and returns the catalog's new version.
    async fn note(&self, own: &v1::BucketClaim) -> Result<u64, BucketError> {
        let write = v1::WriteRecords {
            records: vec![Catalog::bucket_claim_note(own)],
            ..Default::default()
        };
        let kind = Some(Kind::WriteRecords(write));
        let result = self.meta.execute(v1::Command { kind }).await?;
        match result.outcome {
            Some(Outcome::Rejection(rejection)) => Err(BucketError::Rejected(rejection.message)),
            _ => Ok(result.version),
        }
    }
}

impl LastBackup {
    fn of(catalog: &Catalog, bytes: u64) -> Self {
        LastBackup {
            same_until: catalog.version(),
            deletes: deletes(catalog),
            newest_garbage: newest_garbage(catalog),
            written: seam::now(),
            pause: Duration::from_secs(bytes / BACKUP_RATE),
        }
    }

    fn has_paused(&self) -> bool {
        self.written.elapsed() >= self.pause
    }
}

/// Returns the record of a catalog that begins a new generation now.
pub(super) fn first_claim(cluster: u64) -> v1::BucketClaim {
    v1::BucketClaim {
        cluster,
        generation: claim::draw(),
        tokens: (0..TOKENS).map(|_| claim::draw()).collect(),
        complete_since: seam::unix_nanos(),
        backed_up_version: NO_BACKUP,
        backed_up_at: seam::unix_nanos(),
        backup_overdue_at: after(OVERDUE),
    }
}

/// Adds a token in place of the oldest one. The token that is in the bucket stays.
fn add_token(own: &mut v1::BucketClaim, token: u64, in_bucket: Option<&Claim>) {
    let is_spare = |old: &u64| in_bucket.is_none_or(|claim| claim.token != *old);
    if let Some(oldest) = own.tokens.iter().position(is_spare) {
        own.tokens.remove(oldest);
    }
    own.tokens.push(token);
}

fn deletes(catalog: &Catalog) -> Vec<u64> {
    catalog.deletes().map(|delete| delete.id).collect()
}

fn newest_garbage(catalog: &Catalog) -> Option<i64> {
    catalog.garbage().map(|(_, since)| since).max()
}

/// Returns the time after this duration, in Unix nanoseconds.
fn after(duration: Duration) -> i64 {
    let nanos = i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX);
    seam::unix_nanos().saturating_add(nanos)
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn failed_claims_never_push_out_the_token_in_the_bucket() {
        let mut own = first_claim(1);
        let size = own.encoded_len();
        let in_bucket = Claim {
            cluster: own.cluster,
            generation: own.generation,
            token: own.tokens[3],
            node: "a".into(),
            renewed_by: 0,
            backups: Vec::new(),
        };
        for token in 1..100 {
            add_token(&mut own, token, Some(&in_bucket));
        }
        assert!(in_bucket.is_of(Some(&own)) && own.tokens.contains(&99));
        assert_eq!(own.encoded_len(), size);
    }
}
