//! Two indexes for a block whose spans are sorted by trace id.
//!
//! One Bloom filter covers the whole block. The catalog points to it, so a lookup can rule out the
//! block without loading its footer. The footer has the block's checksums, so each line (256 bits)
//! of this filter needs a checksum of its own. Within the block, the first id of each granule shows
//! where a trace is.

use std::ops::Range;

use arrow_array::FixedSizeBinaryArray;
use bonghwa_protocol::v1;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{LINE, candidates, filter, hash_trace_id, line_of};

/// The size in bytes of one 256-bit line of the Bloom filter, including its checksum.
pub(crate) const CHECKED_LINE: u64 = LINE as u64 + 4;

/// Collects the trace ids of a block.
#[derive(Default)]
pub(crate) struct TraceIndexBuilder {
    hashes: Vec<u64>,
}

impl TraceIndexBuilder {
    /// Adds the sorted ids of a row group. Returns the first id of each granule, followed by the
    /// last id of all.
    pub fn row_group(&mut self, ids: &FixedSizeBinaryArray, granule_rows: usize) -> Vec<u8> {
        let ids = Vec::from_iter(ids.iter().map(|id| id.unwrap_or(&[0; 16])));
        self.hashes.extend(
            ids.chunk_by(|a, b| a == b)
                .map(|same| hash_trace_id(same[0])),
        );
        ids.iter()
            .step_by(granule_rows)
            .chain(ids.last())
            .flat_map(|id| id.iter().copied())
            .collect()
    }

    /// Returns the catalog entry and the bytes of the filter, which will be written at `offset`.
    pub fn finish(self, offset: u64) -> Option<(v1::TraceFilter, Vec<u8>)> {
        let (lines, bits) =
            filter::build(&[Some(self.hashes).filter(|hashes| !hashes.is_empty())?]);
        let mut bytes = Vec::new();
        for line in bits.chunks(LINE) {
            let checksum = checksum(line, offset + bytes.len() as u64);
            bytes.extend(line.iter().chain(&checksum));
        }
        Some((v1::TraceFilter { offset, lines }, bytes))
    }
}

fn checksum(bits: &[u8], offset: u64) -> [u8; 4] {
    (xxh3_64_with_seed(bits, offset) as u32).to_le_bytes()
}

/// Returns the byte range of the filter's line for a trace id.
pub(crate) fn line_range(filter: v1::TraceFilter, id: &[u8; 16]) -> Range<u64> {
    let start = filter.offset + u64::from(line_of(hash_trace_id(id), filter.lines)) * CHECKED_LINE;
    start..start + CHECKED_LINE
}

/// Returns whether the Bloom filter line that was read at `offset` may hold a trace id. Returns
/// true if the line is damaged.
pub(crate) fn may_hold(line: &[u8], offset: u64, id: &[u8; 16]) -> bool {
    let (bits, stored) = line.split_at(LINE);
    stored != checksum(bits, offset) || candidates(hash_trace_id(id), bits).all(|may| may)
}

/// Drops the granules whose range of ids has none of the sorted `ids`. Does nothing if the block
/// records no bounds.
pub(crate) fn keep_granules(bounds: &[u8], ids: &[[u8; 16]], granules: &mut [bool]) {
    for (kept, ends) in granules
        .iter_mut()
        .zip(bounds.as_chunks::<16>().0.windows(2))
    {
        *kept &= ids
            .get(ids.partition_point(|id| *id < ends[0]))
            .is_some_and(|id| *id <= ends[1]);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn no_trace_is_missed_even_if_the_filter_is_damaged() {
        // Each trace has three spans, so some traces cross into the next granule.
        let (id, mut builder) = (|n: u128| n.to_be_bytes(), TraceIndexBuilder::default());
        let ids = FixedSizeBinaryArray::try_from_iter((3..3_003).map(|row| id(row / 3))).unwrap();
        let bounds = builder.row_group(&ids, 1_000);
        for (trace, expected) in [
            (1, [1, 0, 0]),
            (334, [1, 1, 0]),
            (1_000, [0, 0, 1]),
            (1_001, [0, 0, 0]),
        ] {
            let mut granules = [true; 3];
            keep_granules(&bounds, &[id(trace)], &mut granules);
            assert_eq!(granules.map(u8::from), expected, "{trace}");
        }
        let (filter, bytes) = builder.finish(0).unwrap();
        let found = |bytes: &[u8], traces: Range<u128>| {
            let lines = traces.map(|n| (id(n), line_range(filter, &id(n))));
            lines
                .filter(|(id, at)| {
                    may_hold(&bytes[at.start as usize..at.end as usize], at.start, id)
                })
                .count()
        };
        assert_eq!(found(&bytes, 1..1_001), 1_000);
        assert!(found(&bytes, 2_000..3_000) < 30);
        assert_eq!(found(&vec![0; bytes.len()], 1..1_001), 1_000);
    }
}
