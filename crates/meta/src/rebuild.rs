//! Rebuilds the list of blocks from their footers, when meta's disks are lost.
//!
//! Every block names a range of its partition's log and holds all records in that range. The store
//! may also hold orphans: a node crashed between upload and commit, and the next leader flushed the
//! same positions with different boundaries. So the rebuild chooses a chain of non-overlapping
//! blocks per partition, which holds each record once.
//!
//! Compacted blocks name their sources, which stay in the store for a while. [`crate::replaced`]
//! first chooses between the two.

use std::collections::{BTreeMap, BTreeSet};

use bonghwa_protocol::v1;

use crate::names::PartitionName;
use crate::replaced::{self, Chosen};

/// The result of [`rebuild`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rebuilt {
    /// The blocks and their partitions. The partitions are sealed and have no replicas, because
    /// only the ingesters know which logs are left.
    pub catalog: v1::RestoreCatalog,
    /// The blocks that are not part of the rebuilt catalog.
    pub orphans: Vec<Orphan>,
}

/// An object that is not part of the rebuilt catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Orphan {
    /// The object's path in the store.
    pub path: String,
    /// The reason why the object was left out of the catalog.
    pub reason: String,
}

/// Recreates the catalog from the footers of all blocks in the store, in any order.
///
/// Keeps the blocks of committed compactions and leaves out their sources. From the remaining
/// level-0 blocks, chooses one non-overlapping chain per partition. It prefers the furthest end
/// position, then the most records, then the most positions covered. Gaps are allowed: a flush
/// without records has no block, and retention deletes blocks.
pub fn rebuild(footers: Vec<v1::Block>) -> Rebuilt {
    let mut rebuilt = Rebuilt::default();
    let (flushed, compacted): (Vec<_>, Vec<_>) =
        footers.into_iter().partition(|block| block.level == 0);
    let Chosen {
        blocks,
        left_out,
        covered,
    } = replaced::choose(&flushed, compacted);
    rebuilt.catalog.blocks = blocks;
    rebuilt.orphans = left_out;
    let mut partitions: BTreeMap<PartitionName, BTreeMap<String, v1::Block>> = BTreeMap::new();
    for block in flushed {
        match check(&block) {
            Ok(name) if covered.holds(&block.partition, block.from, block.to) => {
                let (from, to) = (block.from, block.to);
                let reason =
                    format!("its positions ({from}, {to}] of {name} are in compacted blocks");
                rebuilt.orphans.push(Orphan {
                    path: block.path,
                    reason,
                });
            }
            Ok(name) => {
                partitions
                    .entry(name)
                    .or_default()
                    .insert(block.path.clone(), block);
            }
            Err(reason) => rebuilt.orphans.push(Orphan {
                path: block.path,
                reason,
            }),
        }
    }
    let names: BTreeSet<PartitionName> = covered
        .partitions()
        .filter_map(|name| name.parse().ok())
        .chain(partitions.keys().copied())
        .collect();
    for name in names {
        let mut blocks: Vec<v1::Block> = partitions
            .remove(&name)
            .unwrap_or_default()
            .into_values()
            .collect();
        let watermark = blocks
            .iter()
            .map(|b| b.to)
            .max()
            .unwrap_or(0)
            .max(covered.reach(&name.to_string()));
        let chosen = choose(&mut blocks);
        for (block, chosen) in blocks.into_iter().zip(chosen) {
            if chosen {
                rebuilt.catalog.blocks.push(block);
            } else {
                let (from, to) = (block.from, block.to);
                let reason = format!("its positions ({from}, {to}] of {name} are in other blocks");
                rebuilt.orphans.push(Orphan {
                    path: block.path,
                    reason,
                });
            }
        }
        rebuilt.catalog.partitions.push(v1::Partition {
            name: name.to_string(),
            signal: v1::Signal::from(name.signal).into(),
            state: v1::PartitionState::Sealed.into(),
            replicas: Vec::new(),
            watermark,
        });
    }
    rebuilt
}

/// Validates a flushed block for the rebuild. Returns its partition, or the reason why it is
/// unusable.
fn check(block: &v1::Block) -> Result<PartitionName, String> {
    if block.path.is_empty() {
        return Err("it has no path".into());
    }
    let name: PartitionName = block
        .partition
        .parse()
        .map_err(|error| format!("its partition is wrong: {error}"))?;
    if block.model_signal() != Ok(name.signal) {
        return Err(format!(
            "its signal is {:?}, its partition is {name}",
            block.signal()
        ));
    }
    if block.from >= block.to {
        return Err(format!(
            "its positions ({}, {}] are none",
            block.from, block.to
        ));
    }
    Ok(name)
}

/// Ranks a chain of blocks by its record count, then by the number of log positions that it covers.
type ChainScore = (u64, u64);

/// Sorts the blocks by end position and marks those in the best chain. This is weighted interval
/// scheduling: each block extends the best chain that ends at or before its start.
fn choose(blocks: &mut [v1::Block]) -> Vec<bool> {
    blocks.sort_by(|a, b| (a.to, a.from, &a.path).cmp(&(b.to, b.from, &b.path)));
    let ends: Vec<u64> = blocks.iter().map(|b| b.to).collect();
    let mut worths: Vec<ChainScore> = Vec::with_capacity(blocks.len());
    let mut before: Vec<Option<usize>> = Vec::with_capacity(blocks.len());
    // The last block of the best chain among the first n blocks.
    let mut best: Vec<usize> = Vec::with_capacity(blocks.len());
    for (at, block) in blocks.iter().enumerate() {
        let earlier = ends[..at].partition_point(|end| *end <= block.from);
        let link = earlier.checked_sub(1).map(|last| best[last]);
        let (records, positions) = link.map_or((0, 0), |link| worths[link]);
        let items: u64 = block.tenants.iter().map(|t| t.items).sum();
        worths.push((records + items, positions + (block.to - block.from)));
        before.push(link);
        best.push(match best.last() {
            Some(&other) if worths[other] >= worths[at] => other,
            _ => at,
        });
    }
    let mut chosen = vec![false; blocks.len()];
    let furthest = ends.last().copied();
    let mut next = (0..blocks.len())
        .filter(|at| Some(ends[*at]) == furthest)
        .max_by_key(|at| worths[*at]);
    while let Some(at) = next {
        chosen[at] = true;
        next = before[at];
    }
    chosen
}
