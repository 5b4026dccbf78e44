//! The claim: a small object that names the one catalog that may change the bucket.
//!
//! Claims are numbered, and only the newest counts. Each has a random token, which the catalog
//! stores before the claim is written. So a stranger never knows the newest token, and an old copy
//! of the catalog does not know it for long. A claim is created only if its number is free. It is
//! also read back, for stores that ignore this condition.

use bonghwa_cluster::{object_hash, seam};
use bonghwa_protocol::v1;
use object_store::{ObjectStoreExt, PutMode};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{Bucket, BucketError};

const FOLDER: &str = "meta/claims";
/// The format of a claim. A later one may add fields.
const VERSION: u32 = 1;

/// The content of a claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    pub cluster: u64,
    pub generation: u64,
    pub token: u64,
    /// The name of the node that wrote it.
    pub node: String,
    /// A running owner writes the next claim before this time, in Unix nanoseconds. It is 0 if the
    /// owner has stopped.
    pub renewed_by: i64,
    /// The paths of the backups, newest first.
    pub backups: Vec<String>,
}

/// A claim as it is stored, in JSON.
#[derive(Serialize, Deserialize)]
struct Stored {
    version: u32,
    /// The xxh3 hash of the text of `claim`.
    checksum: u64,
    claim: Box<RawValue>,
}

/// The state of a bucket's claims.
#[derive(Debug, Default)]
pub(super) struct Claims {
    /// The newest claim that can be read. A crash may leave a newer one that is torn.
    pub claim: Option<Claim>,
    /// The numbers of all claims, in order.
    numbers: Vec<u64>,
}

impl Claims {
    /// Returns the number that the next claim gets.
    pub fn next_number(&self) -> u64 {
        self.numbers.last().map_or(1, |last| last + 1)
    }
}

/// Draws an id or a token. It is never 0, so its field in the catalog's record keeps its size.
pub(super) fn draw() -> u64 {
    seam::random() | 1
}

impl Claim {
    /// Returns whether the catalog with this record wrote the claim.
    pub fn is_of(&self, own: Option<&v1::BucketClaim>) -> bool {
        own.is_some_and(|own| own.tokens.contains(&self.token))
    }

    /// Explains the claim to a catalog that did not write it.
    pub fn refusal(&self, bucket: &Bucket, own: Option<&v1::BucketClaim>) -> BucketError {
        let url = bucket.url.clone();
        let node = self.node.clone();
        match own {
            Some(own) if (own.cluster, own.generation) == (self.cluster, self.generation) => {
                let evidence = format!("node {node} has claimed it since");
                BucketError::Older { url, evidence }
            }
            Some(own) if own.cluster == self.cluster => BucketError::Replaced { url, node },
            _ => BucketError::Stranger { url, node },
        }
    }

    fn encode(&self) -> std::io::Result<Vec<u8>> {
        let claim = serde_json::value::to_raw_value(self)?;
        let stored = Stored {
            version: VERSION,
            checksum: object_hash(claim.get()),
            claim,
        };
        Ok(serde_json::to_vec(&stored)?)
    }

    /// Returns `None` if the bytes are damaged.
    fn decode(path: &str, bytes: &[u8]) -> Result<Option<Claim>, BucketError> {
        let Ok(stored) = serde_json::from_slice::<Stored>(bytes) else {
            return Ok(None);
        };
        if stored.checksum != object_hash(stored.claim.get()) {
            return Ok(None);
        }
        match serde_json::from_str(stored.claim.get()) {
            Ok(claim) => Ok(Some(claim)),
            Err(_) => Err(BucketError::Version {
                path: path.to_owned(),
                version: stored.version,
            }),
        }
    }
}

fn path(number: u64) -> String {
    format!("{FOLDER}/{number:020}.json")
}

impl Bucket {
    /// Reads the newest claim.
    pub(super) async fn newest_claim(&self) -> Result<Claims, BucketError> {
        let objects = self.list(FOLDER).await?;
        let names = objects
            .iter()
            .filter_map(|object| object.location.filename());
        let numbers = names.filter_map(|name| name.strip_suffix(".json")?.parse().ok());
        let mut numbers: Vec<u64> = numbers.collect();
        numbers.sort_unstable();

        for number in numbers.clone().into_iter().rev() {
            // Read twice, because the bytes may have been damaged on their way.
            for _ in 0..2 {
                let path = path(number);
                let claim = Claim::decode(&path, &self.get(&path).await?)?;
                if claim.is_some() {
                    return Ok(Claims { claim, numbers });
                }
            }
        }
        Ok(Claims {
            claim: None,
            numbers,
        })
    }

    /// Writes the claim that follows `seen`. Fails if somebody else was first.
    pub(super) async fn write_claim(
        &self,
        seen: &Claims,
        claim: &Claim,
    ) -> Result<(), BucketError> {
        let bytes = claim.encode()?.into();
        match self
            .put(&path(seen.next_number()), bytes, PutMode::Create)
            .await
        {
            // The client retries by itself, so the object that exists may be this very claim.
            Ok(())
            | Err(BucketError::Store {
                source: object_store::Error::AlreadyExists { .. },
                ..
            }) => {}
            Err(error) => return Err(error),
        }
        if self.newest_claim().await?.claim.as_ref() != Some(claim) {
            let url = self.url.clone();
            return Err(BucketError::Contested { url });
        }

        // The previous claim stays, because a reader may have just listed it.
        for number in seen.numbers.iter().rev().skip(1) {
            // The next claim deletes what is left.
            let _ = self.store.delete(&path(*number).into()).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;

    use super::*;

    fn bucket() -> Bucket {
        Bucket {
            store: Arc::new(InMemory::new()),
            local_root: None,
            url: "memory://".into(),
        }
    }

    fn claim(token: u64) -> Claim {
        Claim {
            cluster: 1,
            generation: 2,
            token,
            node: "a".into(),
            renewed_by: 0,
            backups: Vec::new(),
        }
    }

    #[tokio::test]
    async fn of_two_claims_at_once_the_first_wins() {
        let bucket = bucket();
        let seen = bucket.newest_claim().await.unwrap();
        bucket.write_claim(&seen, &claim(1)).await.unwrap();
        let second = bucket.write_claim(&seen, &claim(2)).await;
        assert!(matches!(second, Err(BucketError::Contested { .. })));

        // The number is free again after its claim was deleted, but it is not the newest.
        for token in 3..6 {
            let now = bucket.newest_claim().await.unwrap();
            bucket.write_claim(&now, &claim(token)).await.unwrap();
        }
        assert_eq!(bucket.newest_claim().await.unwrap().numbers, [3, 4]);
        let late = bucket.write_claim(&seen, &claim(9)).await;
        assert!(matches!(late, Err(BucketError::Contested { .. })));
        assert_eq!(bucket.newest_claim().await.unwrap().claim, Some(claim(5)));
    }

    #[tokio::test]
    async fn a_torn_or_damaged_claim_is_passed_over() {
        let whole = claim(77).encode().unwrap();
        let flipped = String::from_utf8_lossy(&whole).replace(":77,", ":76,");
        for bytes in [Vec::new(), whole[..40].to_vec(), flipped.into_bytes()] {
            let bucket = bucket();
            bucket
                .write_claim(&Claims::default(), &claim(1))
                .await
                .unwrap();
            bucket
                .put(&path(2), bytes.into(), PutMode::Create)
                .await
                .unwrap();

            let seen = bucket.newest_claim().await.unwrap();
            assert_eq!((seen.next_number(), seen.claim), (3, Some(claim(1))));
        }
    }

    #[test]
    fn a_refusal_names_its_cause() {
        let own = |cluster, generation| v1::BucketClaim {
            cluster,
            generation,
            ..Default::default()
        };
        for (own, words) in [
            (None, "belongs to another catalog"),
            (Some(own(9, 2)), "belongs to another catalog"),
            (Some(own(1, 9)), "taken over by a restore"),
            (Some(own(1, 2)), "is an old copy"),
        ] {
            let refusal = claim(5).refusal(&bucket(), own.as_ref());
            assert!(
                refusal.is_final() && refusal.to_string().contains(words),
                "{refusal}"
            );
        }
    }
}
