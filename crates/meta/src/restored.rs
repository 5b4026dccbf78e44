//! Joins a backup and a list of blocks into the state of a new meta.

use std::collections::{BTreeMap, HashMap};

use bonghwa_cluster::Catalog;
use bonghwa_protocol::v1;

use crate::names::PartitionName;
use crate::state::State;

/// New partitions skip this many numbers. The lost catalog may have given them to partitions that
/// left no block, and whose logs still lie on a disk.
const SKIPPED_NUMBERS: u64 = 100;

impl State {
    /// Returns whether this state has committed the partition's log up to this position.
    pub(crate) fn has_flushed(&self, partition: &str, position: u64) -> bool {
        match self.catalog.partition(partition) {
            Some(known) => known.watermark >= position,
            None => partition.parse().is_ok_and(|name| self.is_removed(name)),
        }
    }

    /// Returns whether this state has committed all rows that went into a compacted block.
    pub(crate) fn has_flushed_sources_of(&self, block: &v1::Block) -> bool {
        let mut sources = block.origin.iter().flat_map(|origin| &origin.positions);
        sources.all(|source| self.has_flushed(&source.partition, source.to))
    }

    /// Returns this state with other blocks, without nodes, and with sealed partitions that have no
    /// logs. `order` lists the paths of new blocks from the oldest to the newest.
    pub(crate) fn restored(&self, found: v1::RestoreCatalog, order: &[String]) -> State {
        let order = order.iter().map(String::as_str);
        let versions: HashMap<&str, u64> = order.zip(self.catalog.version() + 1..).collect();
        let blocks = found.blocks.into_iter().map(|block| {
            let written = versions.get(block.path.as_str()).copied();
            self.entry(block, written.unwrap_or(0))
        });
        let blocks: Vec<v1::Block> = blocks.collect();
        let partitions = self.sealed_partitions(found.partitions);

        let mut last_number = self.last_number;
        for name in partitions
            .iter()
            .filter_map(|p| p.name.parse::<PartitionName>().ok())
        {
            let last = &mut last_number[name.signal as usize];
            *last = name.number.max(*last);
        }
        // A new delete must not reuse an id that blocks record as applied.
        let applied = blocks.iter().map(|block| block.deletes_through).max();

        let mut snapshot = self.catalog.snapshot();
        snapshot.version += versions.len() as u64 + 1;
        snapshot.nodes.clear();
        snapshot.partitions = partitions;
        snapshot.blocks = blocks;
        snapshot
            .records
            .retain(|record| !Catalog::is_about_nodes(&record.key));
        State {
            catalog: Catalog::from_snapshot(&snapshot),
            last_number: last_number.map(|number| number + SKIPPED_NUMBERS),
            last_delete: self.last_delete.max(applied.unwrap_or(0)),
            ..State::default()
        }
    }

    /// Returns this state without the list of blocks that the compactor may delete.
    pub(crate) fn without_garbage(&self) -> State {
        let mut snapshot = self.catalog.snapshot();
        snapshot.garbage.clear();
        State {
            catalog: Catalog::from_snapshot(&snapshot),
            ..self.clone()
        }
    }

    /// Returns this state with one more record.
    pub(crate) fn with_record(&self, record: v1::Record) -> State {
        let mut snapshot = self.catalog.snapshot();
        snapshot.records.push(record);
        snapshot.feature_level = snapshot.feature_level.max(bonghwa_protocol::level::RECORDS);
        State {
            catalog: Catalog::from_snapshot(&snapshot),
            ..self.clone()
        }
    }

    /// Returns the catalog's entry for a footer, with the fields that only the catalog has.
    fn entry(&self, block: v1::Block, written: u64) -> v1::Block {
        if let Some(known) = self.catalog.block(&block.path) {
            return (**known).clone();
        }
        // A later flush has only rows that arrived after all deletes of this state.
        let is_later_flush =
            block.level == 0 && !self.has_flushed(&block.partition, block.from + 1);
        let deletes_through = if is_later_flush {
            self.last_delete
        } else {
            block.deletes_through
        };
        v1::Block {
            deletes_through,
            written,
            ..block
        }
    }

    fn sealed_partitions(&self, found: Vec<v1::Partition>) -> Vec<v1::Partition> {
        let known = self
            .catalog
            .all_partitions()
            .map(|partition| (**partition).clone());
        let mut partitions = BTreeMap::<String, v1::Partition>::new();
        for mut partition in known
            .chain(found)
            .filter(|partition| partition.watermark > 0)
        {
            partition.set_state(v1::PartitionState::Sealed);
            partition.replicas.clear();
            if let Some(other) = partitions.get(&partition.name) {
                partition.watermark = partition.watermark.max(other.watermark);
            }
            partitions.insert(partition.name.clone(), partition);
        }
        partitions.into_values().collect()
    }
}
