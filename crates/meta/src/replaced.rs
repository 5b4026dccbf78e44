//! Infers from the objects in the store which compactions were committed.
//!
//! A compaction uploads its blocks and commits them. Its sources are deleted some time later. So
//! the store can hold both uncommitted and replaced objects. These rules distinguish them:
//!
//! - If an output block was compacted again, the compaction was committed, because compactions read
//!   only blocks in the catalog.
//! - If a source is missing, the compaction was committed, unless another one replaced the same
//!   sources.
//! - If all sources exist, they hold all rows, whether or not the compaction was committed.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use bonghwa_cluster::object_hash as hash;
use bonghwa_protocol::v1;

use crate::rebuild::Orphan;

/// The decision about the compacted blocks.
#[derive(Debug, Default)]
pub(crate) struct Chosen {
    /// Blocks that belong in the catalog.
    pub blocks: Vec<v1::Block>,
    /// Blocks that do not belong in the catalog.
    pub left_out: Vec<Orphan>,
    /// The log positions whose records were compacted into `blocks`, even if retention has removed
    /// them since.
    pub covered: Covered,
}

/// Ranges of log positions, by partition.
#[derive(Debug, Default)]
pub(crate) struct Covered(BTreeMap<String, Vec<(u64, u64)>>);

impl Covered {
    fn add(&mut self, positions: &[v1::Positions]) {
        for v1::Positions {
            partition,
            from,
            to,
        } in positions
        {
            self.0
                .entry(partition.clone())
                .or_default()
                .push((*from, *to));
        }
    }

    /// Returns whether any position of this range is covered.
    pub fn holds(&self, partition: &str, from: u64, to: u64) -> bool {
        self.0
            .get(partition)
            .is_some_and(|ranges| ranges.iter().any(|range| range.0 < to && from < range.1))
    }

    /// Returns the last covered position of a partition, or 0 if nothing is covered.
    pub fn reach(&self, partition: &str) -> u64 {
        self.0
            .get(partition)
            .into_iter()
            .flatten()
            .map(|range| range.1)
            .max()
            .unwrap_or(0)
    }

    pub fn partitions(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

/// The blocks of one compaction that exist in the store.
#[derive(Default)]
struct Compaction {
    blocks: Vec<v1::Block>,
    replaces: BTreeSet<u64>,
    positions: Vec<v1::Positions>,
    /// The number of blocks that the compaction wrote. It is known only if the last block exists.
    wrote: Option<u32>,
}

impl Compaction {
    fn items(&self) -> u64 {
        self.blocks
            .iter()
            .flat_map(|block| &block.tenants)
            .map(|rows| rows.items)
            .sum()
    }

    fn is_complete(&self) -> bool {
        let ordinals: BTreeSet<u32> = self
            .blocks
            .iter()
            .filter_map(|b| Some(b.origin.as_ref()?.ordinal))
            .collect();
        self.wrote
            .is_some_and(|wrote| ordinals.into_iter().eq(0..wrote))
    }
}

/// Chooses the compacted blocks that belong in the catalog. `flushed` lists the level-0 blocks in
/// the store.
pub(crate) fn choose(flushed: &[v1::Block], compacted: Vec<v1::Block>) -> Chosen {
    let mut chosen = Chosen::default();
    let there: HashSet<u64> = flushed
        .iter()
        .chain(&compacted)
        .map(|block| hash(&block.path))
        .collect();
    let compactions = by_compaction(compacted, &mut chosen.left_out);
    let replaced: HashSet<u64> = compactions
        .values()
        .flat_map(|c| c.replaces.iter().copied())
        .collect();
    let proven = |c: &Compaction| {
        c.blocks
            .iter()
            .any(|block| replaced.contains(&hash(&block.path)))
    };
    let mut candidates = Vec::new();
    for compaction in compactions.into_values() {
        let proven = proven(&compaction);
        if proven
            || !compaction
                .replaces
                .iter()
                .all(|source| there.contains(source))
        {
            candidates.push((
                proven,
                compaction.is_complete(),
                compaction.items(),
                compaction,
            ));
        } else {
            leave_out(
                &mut chosen.left_out,
                compaction,
                "the blocks that it was made from are still there",
            );
        }
    }
    candidates.sort_by_key(|(proven, complete, items, _)| {
        std::cmp::Reverse((*proven, *complete, *items))
    });
    let mut claimed: HashSet<u64> = HashSet::new();
    for (_, _, _, compaction) in candidates {
        if compaction
            .replaces
            .iter()
            .any(|source| claimed.contains(source))
        {
            leave_out(
                &mut chosen.left_out,
                compaction,
                "another compaction replaced the same blocks",
            );
            continue;
        }
        claimed.extend(&compaction.replaces);
        chosen.covered.add(&compaction.positions);
        chosen.blocks.extend(compaction.blocks);
    }
    let (gone, blocks) = chosen
        .blocks
        .into_iter()
        .partition(|block| claimed.contains(&hash(&block.path)));
    chosen.blocks = blocks;
    chosen
        .blocks
        .iter_mut()
        .for_each(|block| block.origin = None);
    chosen.blocks.sort_by(|a, b| a.path.cmp(&b.path));
    let gone = Compaction {
        blocks: gone,
        ..Default::default()
    };
    leave_out(&mut chosen.left_out, gone, "it was compacted further");
    chosen
}

fn by_compaction(blocks: Vec<v1::Block>, left_out: &mut Vec<Orphan>) -> BTreeMap<u64, Compaction> {
    let mut compactions: BTreeMap<u64, Compaction> = BTreeMap::new();
    for block in blocks {
        let Some(origin) = block
            .origin
            .clone()
            .filter(|_| block.model_signal().is_ok() && !block.path.is_empty())
        else {
            let reason = format!(
                "it has the level {} and does not say what it replaced",
                block.level
            );
            left_out.push(Orphan {
                path: block.path,
                reason,
            });
            continue;
        };
        let compaction = compactions.entry(origin.compaction).or_default();
        compaction.wrote = compaction
            .wrote
            .max((origin.blocks > 0).then_some(origin.blocks));
        compaction.replaces.extend(origin.replaces);
        compaction.positions.extend(origin.positions);
        compaction.blocks.push(block);
    }
    compactions
}

fn leave_out(left_out: &mut Vec<Orphan>, compaction: Compaction, reason: &str) {
    let paths = compaction.blocks.into_iter().map(|block| block.path);
    left_out.extend(paths.map(|path| Orphan {
        path,
        reason: reason.to_owned(),
    }));
}
