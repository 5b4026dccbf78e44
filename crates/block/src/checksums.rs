//! The checksums of a block. They are stored just before Parquet's footer, where other readers ignore
//! them. So a block with checksums is still version 2, and the first release can read it.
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
//! The block's directory also records that the block has checksums. So a damaged block cannot be mistaken for a block
//! without checksums.

use std::ops::Range;

/// The number of bytes that one checksum covers. Reads are extended to whole chunks, so small chunks keep reads cheap.
/// At this size, the checksums take 0.1 % of a block.
const CHUNK: u64 = 4096;
const MAGIC: &[u8; 8] = b"BONGHWA1";
/// The size of the trailer that ends the checksums: the `covered` field, one CRC-32 and [`MAGIC`].
pub(crate) const LABEL: u64 = 20;
/// The size of the last two fields of a Parquet file: the footer's length and `PAR1`.
const END: u64 = 8;

/// The checksums of one block.
pub(crate) struct Checksums {
    /// The number of bytes that the checksums cover, from the start of the block.
    pub covered: u64,
    sums: Vec<u32>,
}

/// Returns the offset of Parquet's footer, given the file's size and its last bytes.
pub(crate) fn footer_start(size: u64, end: &[u8]) -> Option<u64> {
    let length = u32::from_le_bytes(*end.strip_suffix(b"PAR1")?.last_chunk()?);
    size.checked_sub(END + u64::from(length))
}

/// Adds checksums to a Parquet file.
pub(crate) fn add(file: &mut Vec<u8>) -> Option<()> {
    let covered = footer_start(file.len() as u64, file)?;
    let footer = file.split_off(covered as usize);
    let mut checksums =
        Vec::from_iter(file.chunks(CHUNK as usize).flat_map(|chunk| crc32fast::hash(chunk).to_le_bytes()));
    checksums.extend(covered.to_le_bytes());
    file.extend([&checksums[..], &sum(&[&checksums, MAGIC, &footer]), MAGIC, &footer].concat());
    Some(())
}

fn sum(parts: &[&[u8]]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize().to_le_bytes()
}

impl Checksums {
    /// Reads the offset of the checksums from their last [`LABEL`] bytes. Returns `None` if those bytes are not a valid
    /// trailer.
    pub fn start(label: &[u8]) -> Option<u64> {
        Some(u64::from_le_bytes(*label.strip_suffix(MAGIC)?.first_chunk()?))
    }

    /// Returns the offset of the footer, which follows the checksums that begin at `start`.
    pub fn end(start: u64) -> u64 {
        start.saturating_add(start.div_ceil(CHUNK) * 4 + LABEL)
    }

    /// Parses the bytes from offset `covered` to the end. Returns `None` if they do not match their checksum.
    pub fn read(covered: u64, rest: &[u8]) -> Option<Checksums> {
        let table = covered.div_ceil(CHUNK) as usize * 4;
        let (before, rest) = rest.split_at_checked(table + 8)?;
        let (expected, after) = rest.split_first_chunk()?;
        let sums = before[..table].as_chunks().0.iter().copied().map(u32::from_le_bytes);
        (sum(&[before, after]) == *expected).then(|| Checksums { covered, sums: sums.collect() })
    }

    /// Extends a byte range to the boundaries of the checksummed chunks.
    pub fn widen(&self, range: &Range<u64>) -> Range<u64> {
        range.start / CHUNK * CHUNK..range.end.next_multiple_of(CHUNK).min(self.covered)
    }

    /// Verifies a range of whole chunks against their checksums.
    pub fn check(&self, start: u64, bytes: &[u8]) -> Result<(), String> {
        let mut chunks = (start / CHUNK..).zip(bytes.chunks(CHUNK as usize));
        match chunks.find(|(at, chunk)| self.sums.get(*at as usize) != Some(&crc32fast::hash(chunk))) {
            Some((at, chunk)) => {
                Err(format!("{} bytes from byte {} on do not match their checksum", chunk.len(), at * CHUNK))
            }
            None => Ok(()),
        }
    }

    pub fn heap_bytes(&self) -> usize {
        size_of_val(&self.sums[..])
    }
}
