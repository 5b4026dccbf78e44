//! Checks a bucket that has no claim, such as one of a release before 0.2.0. Its blocks must fit
//! the catalog that wants to claim it.

use bonghwa_block::BlockError;
use bonghwa_cluster::ObjectName;

use super::{Bucket, BucketError};
use crate::{Meta, State};

impl Bucket {
    /// Fails if the bucket has seen commits that meta has not, or has none of meta's blocks.
    pub(super) async fn check_adoption(&self, meta: &Meta) -> Result<(), BucketError> {
        let before = meta.catalog();
        let objects = self.list_blocks().await?;
        // Read the state after the listing, so that it includes blocks committed in between.
        let state = meta.state()?;
        let catalog = state.catalog();

        let paths = objects.iter().map(|object| object.location.as_ref());
        let is_listed = |path: &&str| catalog.block(path).is_some() || catalog.is_garbage(path);
        let (listed, unlisted): (Vec<&str>, Vec<&str>) = paths.partition(is_listed);
        for path in unlisted {
            if self.shows_later_commit(&state, path).await? {
                return Err(BucketError::Older {
                    url: self.url.clone(),
                    evidence: format!("it holds {path}"),
                });
            }
        }

        if listed.is_empty() && before.block_count() > 0 {
            return Err(BucketError::Elsewhere {
                url: self.url.clone(),
                blocks: before.block_count(),
            });
        }
        Ok(())
    }

    /// A flush starts at a committed position, and a compaction reads only committed positions.
    async fn shows_later_commit(&self, state: &State, path: &str) -> Result<bool, BucketError> {
        match ObjectName::parse(path) {
            None => Ok(false),
            Some(ObjectName::Flush {
                partition, from, ..
            }) => Ok(!state.has_flushed(partition, from)),
            Some(ObjectName::Compaction) => {
                match bonghwa_block::read_footer(&self.store, path).await {
                    Ok(block) => Ok(!state.has_flushed_sources_of(&block)),
                    Err(error) if error.retryable() => Err(error.into()),
                    Err(error @ BlockError::Version { .. }) => Err(error.into()),
                    Err(_) => Ok(false),
                }
            }
        }
    }
}
