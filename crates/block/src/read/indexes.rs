//! Prunes granules by a block's gram index, token index and trace-id filters.

use super::Predicate;
use super::object::ObjectReader;
use super::plan::PlannedRowGroup;
use crate::BlockError;
use crate::index::grams::slots_of;
use crate::index::{
    Directory, FilterKind, LINE, candidates, hash_token, hash_trace_id, line_of, tokens, traces,
};

/// The maximum number of grams that one query looks up in a block. Needles beyond this limit are
/// not used for pruning.
const MAX_GRAMS: usize = 256;

/// Returns the gram hashes to look up for needles of which any one may match, grouped into rounds
/// of reads. A single long needle takes two rounds, because a few of its grams usually rule out the
/// whole block.
fn rounds(any: &[String]) -> Vec<Vec<Vec<u32>>> {
    let texts = Vec::from_iter(any.iter().map(|text| slots_of(text)));
    match &texts[..] {
        [slots] if slots.len() >= 8 => {
            let first = Vec::from_iter(slots.iter().step_by(slots.len() / 4).copied());
            let rest = slots
                .iter()
                .copied()
                .filter(|slot| !first.contains(slot))
                .collect();
            vec![vec![first], vec![rest]]
        }
        _ => vec![texts],
    }
}

/// The indexes of one block. Reading them needs the block's directory, but not its footer.
pub(super) struct Indexes<'a> {
    pub object: &'a ObjectReader,
    pub directory: &'a Directory,
    /// The size of the block in bytes.
    pub size: u64,
}

impl Indexes<'_> {
    /// Keeps the granules that may contain at least one needle from every list. Returns the number
    /// of dropped row groups.
    async fn filter_by_needles(
        &self,
        row_groups: &mut Vec<PlannedRowGroup>,
        needles: &[Vec<String>],
    ) -> Result<usize, BlockError> {
        let (directory, before, mut left) = (self.directory, row_groups.len(), MAX_GRAMS);
        let Some(index) = directory.grams.as_ref().filter(|_| !needles.is_empty()) else {
            return Ok(0);
        };
        if index.filters.len() != directory.first_granule(directory.row_groups.len())
            || index.offset.saturating_add(index.size()) > self.size
        {
            return Err(BlockError::damaged(
                &self.object.path,
                "its gram index does not fit its granules",
            ));
        }
        for texts in needles.iter().flat_map(|any| rounds(any)) {
            let ranges = Vec::from_iter(texts.iter().flatten().map(|slot| index.line_of(*slot)));
            if row_groups.is_empty() || ranges.len() > left || texts.iter().any(Vec::is_empty) {
                continue;
            }
            left -= ranges.len();
            let mut lines = self.object.read_ranges(&ranges).await?.into_iter();
            let mut kept = vec![false; index.filters.len()];
            for slots in &texts {
                let mut holds = vec![true; kept.len()];
                for (slot, line) in slots.iter().zip(lines.by_ref()) {
                    holds
                        .iter_mut()
                        .zip(index.candidates(*slot, &line))
                        .for_each(|(holds, may)| *holds &= may);
                }
                kept.iter_mut()
                    .zip(holds)
                    .for_each(|(kept, holds)| *kept |= holds);
            }
            row_groups.retain_mut(|row_group| {
                let kept = &kept[directory.first_granule(row_group.index)..];
                row_group
                    .granules
                    .iter_mut()
                    .zip(kept)
                    .for_each(|(granule, kept)| *granule &= kept);
                row_group.any()
            });
        }
        Ok(before - row_groups.len())
    }

    /// Keeps only granules that may hold one of the trace ids. Returns the number of dropped row
    /// groups.
    pub async fn filter_by_traces(
        &self,
        row_groups: &mut Vec<PlannedRowGroup>,
        mut ids: Vec<[u8; 16]>,
    ) -> Result<usize, BlockError> {
        let before = row_groups.len();
        ids.sort_unstable();
        row_groups.retain_mut(|row_group| {
            let bounds = &self.directory.row_groups[row_group.index].trace_bounds;
            traces::keep_granules(bounds, &ids, &mut row_group.granules);
            row_group.any()
        });
        if ids.len() <= Predicate::MANY_TRACE_IDS {
            let hashes = Vec::from_iter(ids.iter().map(|id| vec![hash_trace_id(id)]));
            self.filter(row_groups, FilterKind::TraceIds, &hashes)
                .await?;
        }
        Ok(before - row_groups.len())
    }

    /// Keeps only granules that may hold all hashes of at least one list. Returns the number of
    /// dropped row groups.
    pub async fn filter(
        &self,
        row_groups: &mut Vec<PlannedRowGroup>,
        kind: FilterKind,
        any: &[Vec<u64>],
    ) -> Result<usize, BlockError> {
        let before = row_groups.len();
        let mut ranges = Vec::new();
        let entry_of = |row_group: &PlannedRowGroup| {
            let filters = &self.directory.row_groups[row_group.index].filters;
            filters.iter().find(|f| {
                let fits = f.granules as usize == row_group.granules.len() && f.lines > 0;
                f.kind == kind as i32 && fits && f.offset.saturating_add(f.size()) <= self.size
            })
        };
        for entry in row_groups.iter().filter_map(entry_of) {
            let line = u64::from(entry.granules) * LINE as u64;
            ranges.extend(any.iter().flatten().map(|hash| {
                let start = entry.offset + u64::from(line_of(*hash, entry.lines)) * line;
                start..start + line
            }));
        }
        let mut lines = self.object.read_ranges(&ranges).await?.into_iter();
        row_groups.retain_mut(|row_group| {
            if entry_of(row_group).is_none() {
                return true;
            }
            let mut kept = vec![false; row_group.granules.len()];
            for all in any {
                let mut holds = vec![true; kept.len()];
                for (hash, line) in all.iter().zip(lines.by_ref()) {
                    holds
                        .iter_mut()
                        .zip(candidates(*hash, &line))
                        .for_each(|(holds, candidate)| *holds &= candidate);
                }
                kept.iter_mut()
                    .zip(holds)
                    .for_each(|(kept, holds)| *kept |= holds);
            }
            row_group
                .granules
                .iter_mut()
                .zip(kept)
                .for_each(|(granule, kept)| *granule &= kept);
            row_group.any()
        });
        Ok(before - row_groups.len())
    }

    /// Keeps the granules that may hold the needles, and all tokens of the texts. Returns the
    /// number of dropped row groups.
    pub async fn filter_by_texts(
        &self,
        row_groups: &mut Vec<PlannedRowGroup>,
        needles: &[Vec<String>],
        texts: &[&String],
    ) -> Result<usize, BlockError> {
        let mut hashes = Vec::from_iter(
            texts
                .iter()
                .flat_map(|text| tokens(text))
                .map(|t| hash_token(t.as_bytes())),
        );
        hashes.sort_unstable();
        hashes.dedup();
        let by_needles = self.filter_by_needles(row_groups, needles).await?;
        let by_tokens = if hashes.is_empty() {
            0
        } else {
            self.filter(row_groups, FilterKind::Tokens, &[hashes])
                .await?
        };
        Ok(by_needles + by_tokens)
    }
}
