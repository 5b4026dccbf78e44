//! The gram index shows which granules may have a log body that contains a needle. It ignores ASCII
//! case.
//!
//! A gram is five consecutive bytes. Each granule has a Bloom filter of all its grams, with only a
//! few bits per gram. One lookup rules out few granules, but a needle of eight bytes already has
//! four grams. This skips more granules than an equally large, precise filter of sampled grams.
//!
//! Every filter is split into 1,024 buckets, called lines. A block stores the same bucket of all
//! its filters side by side. So looking up a gram costs one read, however large the block is.

use std::ops::Range;

use arrow_array::StringArray;
use prost::Message;

const GRAM: usize = 5;
const LINES: usize = 1 << 10;
/// This many low bits of a gram's hash select bits in a Bloom filter bucket. The high bits select
/// the bucket.
const IN_LINE_BITS: u32 = 13;
const WORDS_PER_LINE: usize = 1 << (IN_LINE_BITS - 6);
const BITS_PER_GRAM: usize = 4;
/// The maximum number of grams that are looked up for one needle.
const MAX_LOOKUPS: usize = 24;

/// The directory entry of a block's gram index.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct GramIndex {
    /// The byte offset of the gram index in the block's file.
    #[prost(uint64, tag = "1")]
    pub offset: u64,
    /// Describes the Bloom filter of each granule, in row order.
    #[prost(message, repeated, tag = "2")]
    pub filters: Vec<GramFilter>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct GramFilter {
    /// The size of each bucket of the Bloom filter, in bytes. 0 means that the granule has no
    /// filter.
    #[prost(uint32, tag = "1")]
    width: u32,
    /// Whether each gram sets two bits of the Bloom filter instead of one. A nearly full filter
    /// works better with one.
    #[prost(bool, tag = "2")]
    two_bits: bool,
    /// The total size of the granule's log bodies. Queries use it to report log volume without
    /// reading the bodies.
    #[prost(uint32, tag = "3")]
    pub body_bytes: u32,
}

impl GramFilter {
    /// Returns the byte offset and mask of each bit that a gram's hash sets in its Bloom filter
    /// bucket.
    #[inline(always)]
    fn bits(self, slot: u32) -> [(usize, u8); 2] {
        let hash = xxhash_rust::xxh3::xxh3_64(&slot.to_le_bytes());
        [
            hash >> 32,
            if self.two_bits {
                hash & 0xffff_ffff
            } else {
                hash >> 32
            },
        ]
        .map(|half| {
            (
                ((half * u64::from(self.width)) >> 32) as usize,
                1 << (half % 8),
            )
        })
    }
}

impl GramIndex {
    /// Returns the size of the index in the file, in bytes.
    pub fn size(&self) -> u64 {
        self.filters
            .iter()
            .map(|filter| u64::from(filter.width))
            .sum::<u64>()
            .saturating_mul(LINES as u64)
    }

    /// Returns the byte range of the file that must be read to look up a gram's hash.
    pub fn line_of(&self, slot: u32) -> Range<u64> {
        let length = self.size() / LINES as u64;
        let start = self.offset + u64::from(slot >> IN_LINE_BITS) * length;
        start..start + length
    }

    /// Returns, for each granule, whether it may contain a gram with this hash.
    pub fn candidates(&self, slot: u32, mut line: &[u8]) -> impl Iterator<Item = bool> {
        self.filters.iter().map(move |filter| {
            let own = line.split_off(..filter.width as usize).unwrap_or_default();
            filter
                .bits(slot)
                .iter()
                .all(|(byte, mask)| own.get(*byte).is_none_or(|byte| byte & mask != 0))
        })
    }
}

/// Returns the gram hashes to look up for a needle. A needle shorter than a gram has none.
pub(crate) fn slots_of(text: &str) -> Vec<u32> {
    let (mut folded, mut slots) = (String::new(), Vec::new());
    each_slot(fold(text, &mut folded), |slot| slots.push(slot));
    slots
        .iter()
        .rev()
        .step_by(slots.len().div_ceil(MAX_LOOKUPS).max(1))
        .copied()
        .collect()
}

/// Converts ASCII letters to lowercase. Also converts the Kelvin sign to `k` and the long s to `s`,
/// because case-insensitive regular expressions match them with those letters.
pub(crate) fn fold<'a>(text: &str, buffer: &'a mut String) -> &'a str {
    text.clone_into(buffer);
    if !text.is_ascii() && text.contains(['\u{212a}', 'ſ']) {
        *buffer = text.replace('\u{212a}', "k").replace('ſ', "s");
    }
    buffer.make_ascii_lowercase();
    buffer
}

/// Calls `found` with the hash of each gram. Stored indexes depend on the hash function, so it must
/// never change.
#[inline]
fn each_slot(folded: &str, mut found: impl FnMut(u32)) {
    for &[a, b, c, d, e] in folded.as_bytes().array_windows::<GRAM>() {
        let gram = u64::from(u32::from_le_bytes([a, b, c, d])) | u64::from(e) << 32;
        found(
            (gram.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - LINES.ilog2() - IN_LINE_BITS))
                as u32,
        );
    }
}

/// Builds the gram index of a block.
#[derive(Default)]
pub(crate) struct GramBuilder {
    filters: Vec<(GramFilter, Vec<u8>)>,
    /// A bitmap of the gram hashes that occur in the current granule.
    seen: Vec<u64>,
}

impl GramBuilder {
    /// Indexes a row group. `budget` bytes are divided among its granules, in proportion to the
    /// size of their log bodies.
    pub fn row_group(&mut self, bodies: &StringArray, granule_rows: usize, budget: usize) {
        let offsets = bodies.value_offsets();
        let (rows, size) = (offsets.len() - 1, |rows: &Range<usize>| {
            (offsets[rows.end] - offsets[rows.start]) as usize
        });
        for granule in (0..rows)
            .step_by(granule_rows)
            .map(|start| start..rows.min(start + granule_rows))
        {
            let widest = budget * size(&granule) / size(&(0..rows)).max(1) / LINES;
            let (body_bytes, bodies) =
                (size(&granule) as u32, granule.map(|row| bodies.value(row)));
            let (filter, lines) = if widest > 0 {
                self.granule(bodies, widest)
            } else {
                Default::default()
            };
            self.filters.push((
                GramFilter {
                    body_bytes,
                    ..filter
                },
                lines,
            ));
        }
    }

    fn granule<'a>(
        &mut self,
        bodies: impl Iterator<Item = &'a str>,
        widest: usize,
    ) -> (GramFilter, Vec<u8>) {
        self.seen.resize(LINES * WORDS_PER_LINE, 0);
        let (seen, mut folded) = (&mut self.seen[..LINES * WORDS_PER_LINE], String::new());
        for body in bodies {
            each_slot(fold(body, &mut folded), |slot| {
                seen[slot as usize / 64] |= 1 << (slot % 64)
            });
        }
        let grams: usize = seen.iter().map(|word| word.count_ones() as usize).sum();
        let width = (grams * BITS_PER_GRAM).div_ceil(8 * LINES).clamp(1, widest);
        let filter = GramFilter {
            width: width as u32,
            two_bits: width * 8 * LINES > 2 * grams,
            body_bytes: 0,
        };
        let mut lines = vec![0; width * LINES];
        for (at, word) in seen.iter_mut().enumerate() {
            while *word != 0 {
                for (byte, mask) in filter.bits(at as u32 * 64 + word.trailing_zeros()) {
                    lines[at / WORDS_PER_LINE * width + byte] |= mask;
                }
                *word &= *word - 1;
            }
        }
        (filter, lines)
    }

    /// Returns the size of the index so far, in bytes.
    pub fn bytes(&self) -> usize {
        self.filters.iter().map(|(_, lines)| lines.len()).sum()
    }

    /// Returns the bytes of the index, in the order of the file.
    pub fn parts(&self) -> impl Iterator<Item = &[u8]> {
        (0..LINES).flat_map(move |line| {
            self.filters.iter().map(move |(filter, lines)| {
                &lines[line * filter.width as usize..][..filter.width as usize]
            })
        })
    }

    /// Returns the directory entry for an index at this offset, unless the index is empty.
    pub fn entry(&self, offset: u64) -> Option<GramIndex> {
        (self.bytes() > 0).then(|| GramIndex {
            offset,
            filters: self.filters.iter().map(|(filter, _)| *filter).collect(),
        })
    }
}
