//! Reads every block once in a period, and notes the damaged ones in the catalog. Compaction leaves
//! those alone, and the ruler raises an alarm.
//!
//! The hash of a block's path determines when in the period it is checked, and by which compactor.
//! So the scrub needs no state.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_block::BlockError;
use bonghwa_cluster::{Catalog, object_hash, seam};
use bonghwa_protocol::v1;
use bonghwa_protocol::v1::command::Kind;

use crate::lease::Commands;
use crate::options::nanos;
use crate::{CompactorError, CompactorOptions, Storage, metrics};

/// A damaged block is read again after this time, because somebody may have restored it.
const AGAIN: Duration = Duration::from_secs(600);
/// The maximum number of damaged blocks recorded in the catalog. Further ones are only logged.
const MAX_NOTED: usize = 1000;

pub(crate) struct Scrub<'a> {
    pub commands: &'a Commands,
    pub storage: &'a Storage,
    pub options: &'a CompactorOptions,
}

impl Scrub<'_> {
    /// Verifies blocks as they become due, until the future is dropped.
    pub async fn run(&self) {
        let mut last = seam::unix_nanos();
        loop {
            seam::sleep(self.options.interval).await;
            let now = seam::unix_nanos();
            for path in self.due(self.commands.view.current(), last, now) {
                self.check(&path).await;
            }
            metrics::DAMAGED.set(self.commands.view.current().damaged_blocks().count() as i64);
            last = now;
        }
    }

    /// Returns the blocks that this node must check between two times.
    fn due(&self, catalog: Arc<Catalog>, from: i64, to: i64) -> Vec<String> {
        let nodes = Vec::from_iter(catalog.active_nodes("compactor").map(|node| node.id));
        let is_due = |path: &str, period: Duration| {
            let hash = object_hash(path);
            let round =
                |time: i64| (i128::from(time) + i128::from(hash)).checked_div(nanos(period).into());
            round(from) < round(to)
                && nodes.get(hash as usize % nodes.len().max(1)) == Some(&self.commands.node)
        };
        let blocks = catalog
            .blocks()
            .map(|block| &*block.path)
            .filter(|path| is_due(path, self.options.scrub_period));
        let damaged = catalog
            .damaged_blocks()
            .map(|(path, _)| path)
            .filter(|path| is_due(path, AGAIN));
        blocks.chain(damaged).map(str::to_owned).collect()
    }

    /// Verifies one block and updates its damage note.
    pub async fn check(&self, path: &str) {
        if let Err(error) = self.try_check(path).await {
            tracing::warn!(path, %error, "a block could not be verified");
        }
    }

    async fn try_check(&self, path: &str) -> Result<(), CompactorError> {
        let damage = match bonghwa_block::verify(&self.storage.store, path).await {
            Ok(_) => None,
            Err(BlockError::Damaged { what, .. }) => Some(what),
            Err(BlockError::Store {
                source: object_store::Error::NotFound { .. },
                ..
            }) => Some("it is missing".into()),
            Err(error) => return Err(error.into()),
        };
        metrics::SCRUBBED.inc();
        let catalog = self.commands.view.current();
        let damage = damage.filter(|_| catalog.block(path).is_some());
        if let Some(what) = &damage {
            tracing::error!(
                path,
                what,
                "a block is damaged: restore it from a backup of the object store"
            );
        }
        let is_noted = catalog.damaged_blocks().any(|(noted, _)| noted == path);
        if is_noted != damage.is_some()
            && (is_noted || catalog.damaged_blocks().count() < MAX_NOTED)
        {
            let note = v1::WriteRecords {
                records: vec![Catalog::damage_note(path, damage)],
                ..Default::default()
            };
            let noted = self.commands.run(Kind::WriteRecords(note)).await?;
            let noted = noted.map_err(|why| CompactorError::Refused {
                command: "WriteRecords",
                message: why.message,
            })?;
            self.commands.follow(noted.version).await?;
        }
        Ok(())
    }
}
