//! The checksums of a block. They are stored just before Parquet's footer, where other readers
//! ignore them. So a block with checksums is still version 2, and release dbd358c can read it.
//!
//! | Bytes, little-endian | Content |
//! |---|---|
//! | `covered` | pages, filters, directory and page index |
//! | 4 for each [`CHUNK`] of the covered bytes | the CRC-32 of that chunk |
//! | 8 | `covered` |
//! | 4 | the CRC-32 of all other bytes after `covered` |
//! | 8 | [`MAGIC`] |
//! | the rest | Parquet's footer, its length, and `PAR1` |
//!
//! The block's directory also records that the block has checksums. So a damaged block cannot be
//! mistaken for a block without checksums.

use std::ops::Range;

/// The number of bytes that one checksum covers. Reads are extended to whole chunks, so small
/// chunks keep reads cheap. At this size, the checksums take 0.1 % of a block.
const CHUNK: u64 = 4096;
const MAGIC: &[u8; 8] = b"BONGHWA1";
/// The size of the trailer that ends the checksums: the `covered` field, one CRC-32 and [`MAGIC`].
pub(crate) const LABEL: u64 = 20;
/// The size of the last two fields of a Parquet file: the footer's length and `PAR1`.
const END: u64 = 8;

/// The checksums of one block: all of them, a part, or none yet.
pub(crate) struct Checksums {
    /// The number of bytes that the checksums cover, from the start of the block.
    pub covered: u64,
    /// The number of the chunk that the first checksum in `sums` covers.
    first: u64,
    sums: Vec<u32>,
}

/// Returns the offset of Parquet's footer, given the file's size and its last bytes.
pub(crate) fn footer_start(size: u64, end: &[u8]) -> Option<u64> {
    let length = u32::from_le_bytes(*end.strip_suffix(b"PAR1")?.last_chunk()?);
    size.checked_sub(END + u64::from(length))
}

/// Adds checksums to a Parquet file, and returns their offset.
pub(crate) fn add(file: &mut Vec<u8>) -> Option<u64> {
    let covered = footer_start(file.len() as u64, file)?;
    let footer = file.split_off(covered as usize);
    let mut checksums = Vec::from_iter(
        file.chunks(CHUNK as usize)
            .flat_map(|chunk| crc32fast::hash(chunk).to_le_bytes()),
    );
    checksums.extend(covered.to_le_bytes());
    file.extend(
        [
            &checksums[..],
            &sum(&[&checksums, MAGIC, &footer]),
            MAGIC,
            &footer,
        ]
        .concat(),
    );
    Some(covered)
}

/// Returns the offset of the chunk that holds a byte.
pub(crate) fn chunk_start(offset: u64) -> u64 {
    offset / CHUNK * CHUNK
}

fn decode(table: &[u8]) -> Vec<u32> {
    table
        .as_chunks()
        .0
        .iter()
        .copied()
        .map(u32::from_le_bytes)
        .collect()
}

fn sum(parts: &[&[u8]]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize().to_le_bytes()
}

impl Checksums {
    /// Reads the offset of the checksums from their last [`LABEL`] bytes. Returns `None` if those
    /// bytes are not a valid trailer.
    pub fn start(label: &[u8]) -> Option<u64> {
        Some(u64::from_le_bytes(
            *label.strip_suffix(MAGIC)?.first_chunk()?,
        ))
    }

    /// Returns the offset of the footer, which follows the checksums that begin at `start`.
    pub fn end(start: u64) -> u64 {
        start.saturating_add(start.div_ceil(CHUNK) * 4 + LABEL)
    }

    /// Parses the bytes from offset `covered` to the end. Returns `None` if they do not match their
    /// checksum.
    pub fn read(covered: u64, rest: &[u8]) -> Option<Checksums> {
        let table = covered.div_ceil(CHUNK) as usize * 4;
        let (before, rest) = rest.split_at_checked(table + 8)?;
        let (expected, after) = rest.split_first_chunk()?;
        (sum(&[before, after]) == *expected).then(|| Checksums {
            covered,
            first: 0,
            sums: decode(&before[..table]),
        })
    }

    /// Describes checksums that are not loaded. Each read then fetches the few that it needs.
    pub fn unloaded(covered: u64) -> Checksums {
        Checksums {
            covered,
            first: 0,
            sums: Vec::new(),
        }
    }

    /// Returns the byte range of the checksums that cover some byte ranges, or `None` if they are
    /// loaded.
    pub fn missing(&self, ranges: &[Range<u64>]) -> Option<Range<u64>> {
        if !self.sums.is_empty() {
            return None;
        }
        let first = ranges.iter().map(|range| range.start / CHUNK).min()?;
        let end = ranges.iter().map(|range| range.end.div_ceil(CHUNK)).max()?;
        Some(self.covered + 4 * first..self.covered + 4 * end)
    }

    /// Parses the bytes of a range that [`Self::missing`] returned. They need no check of their
    /// own, because a damaged checksum does not match its chunk.
    pub fn part(&self, range: &Range<u64>, bytes: &[u8]) -> Checksums {
        Checksums {
            covered: self.covered,
            first: (range.start - self.covered) / 4,
            sums: decode(bytes),
        }
    }

    /// Extends a byte range to the boundaries of the checksummed chunks.
    pub fn widen(&self, range: &Range<u64>) -> Range<u64> {
        chunk_start(range.start)..range.end.next_multiple_of(CHUNK).min(self.covered)
    }

    /// Verifies a range of whole chunks against their checksums.
    pub fn check(&self, start: u64, bytes: &[u8]) -> Result<(), String> {
        let mut chunks = (start / CHUNK..).zip(bytes.chunks(CHUNK as usize));
        let sum_of = |chunk: u64| self.sums.get(chunk.checked_sub(self.first)? as usize);
        match chunks.find(|(at, chunk)| sum_of(*at) != Some(&crc32fast::hash(chunk))) {
            Some((at, chunk)) => Err(format!(
                "{} bytes from byte {} on do not match their checksum",
                chunk.len(),
                at * CHUNK
            )),
            None => Ok(()),
        }
    }

    pub fn heap_bytes(&self) -> usize {
        size_of_val(&self.sums[..])
    }
}
