//! A restore takes the bucket from its previous catalog, which can then change nothing there.

use std::time::Duration;

use bonghwa_cluster::{Catalog, seam};
use bonghwa_protocol::v1;

use super::claim::Claim;
use super::{Bucket, BucketError, Recovered, Source, fence, keeper, patiently};
use crate::State;

/// How often a waiting restore looks at the claim.
const POLL: Duration = Duration::from_secs(1);

/// The claim of a catalog that is being restored.
pub struct Takeover(v1::BucketClaim);

impl Bucket {
    /// Waits until the owner's claim has run out. Fails if the owner renews it. `waiting` is told
    /// how long that may take.
    pub async fn wait_until_abandoned(
        &self,
        waiting: impl FnOnce(&str, Duration),
    ) -> Result<(), BucketError> {
        let read = || patiently(|| self.newest_claim(), |error| !error.is_final());
        let Some(first) = read().await?.claim else {
            return Ok(());
        };
        let Ok(left) = u64::try_from(first.renewed_by - seam::unix_nanos()) else {
            return Ok(());
        };

        let left = Duration::from_nanos(left);
        waiting(&first.node, left);
        let began = seam::now();
        while began.elapsed() < left {
            seam::sleep(POLL).await;
            match read().await?.claim {
                Some(claim) if claim.renewed_by == 0 => break,
                Some(claim) if claim != first => {
                    let url = self.url.clone();
                    return Err(BucketError::InUse {
                        url,
                        node: claim.node,
                    });
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Claims the bucket for a new generation of the catalog. When this returns, the previous one
    /// begins no further write or delete.
    pub async fn take_over(&self, node: &str) -> Result<Takeover, BucketError> {
        let attempt = || async {
            let seen = self.newest_claim().await?;
            let previous = seen.claim.as_ref();
            let cluster = previous.map_or_else(super::claim::draw, |claim| claim.cluster);
            let own = keeper::first_claim(cluster);
            let claim = Claim {
                cluster,
                generation: own.generation,
                token: own.tokens[0],
                node: node.to_owned(),
                renewed_by: 0,
                backups: previous.map_or_else(Vec::new, |claim| claim.backups.clone()),
            };
            self.write_claim(&seen, &claim).await.map(|()| own)
        };
        let own = patiently(attempt, |error: &BucketError| !error.is_final()).await?;
        seam::sleep(fence::TRUSTED_FOR).await;
        Ok(Takeover(own))
    }
}

impl Takeover {
    /// Returns the recovered state with this claim.
    pub fn sign(self, recovered: &Recovered) -> State {
        let Takeover(mut own) = self;
        // A backup knows every commit before it, and the recovery has judged every later object.
        // Blocks that were chosen by their footers give no such proof.
        if recovered.source == Source::Backup
            && recovered.damaged.is_empty()
            && let Some(previous) = recovered.state.catalog().bucket_claim()
        {
            own.complete_since = previous.complete_since;
        }
        recovered
            .state
            .with_record(Catalog::bucket_claim_note(&own))
    }
}
