//! The format of segment files. A segment is a sequence of frames. Each frame holds the data of one
//! synced write.
//!
//! | bytes of a frame | content |
//! |---|---|
//! | 0..4 | `BWLF` |
//! | 4 | version, 1 |
//! | 5..8 | zeros |
//! | 8..16 | segment number, which tells this segment's frames from old frames in a reused file |
//! | 16..20 | size of the table in bytes |
//! | 20..24 | size of the records (the encoded entries) in bytes |
//! | 24..28 | crc32c over bytes 0..24 and the table |
//! | 28.. | the table, then the records in table order, then zeros up to a multiple of 4,096 bytes |
//!
//! The table is a list of [`Item`]s. Each item has one byte for its kind, followed by its fields.
//! Numbers are little-endian. Each record has its own checksum (see [`crate::record`]), which is
//! verified when the record is read.

use bytes::{Buf, BufMut, Bytes};

use crate::codec::{Malformed, Reader, Write};
use crate::raft_types::{Entry, LogId};
use crate::record;

/// Frames start at file offsets that are multiples of this many bytes, as direct I/O requires.
pub(crate) const ALIGNMENT: usize = 4096;

const MAGIC: &[u8; 4] = b"BWLF";
const VERSION: u8 = 1;
const HEADER: usize = 28;
const CHECKSUM_AT: usize = 24;

/// An event in a frame's table. Items are in the order in which they happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Item {
    /// An entry. It replaces all entries of the family at or after this position.
    Entry {
        family: u64,
        position: u64,
        length: u32,
    },
    /// An entry copied from an older segment to free that segment. Unlike a new entry, it keeps
    /// later entries in place.
    Moved {
        family: u64,
        position: u64,
        length: u32,
    },
    /// Removes the family's entries at and after this position.
    Truncate { family: u64, from: u64 },
    /// The family's entries are committed at least up to this log id.
    Committed { family: u64, id: LogId },
    /// Records the previous segment and the end offset of its last frame.
    Follows { segment: u64, end: u64 },
    /// The store was closed cleanly, so all earlier frames are complete.
    Closed,
}

impl Item {
    fn put(&self, out: &mut impl BufMut) {
        let mut numbers = |kind: u8, numbers: &[u64]| {
            out.put_u8(kind);
            numbers.iter().for_each(|number| out.put_u64_le(*number));
        };
        match *self {
            Item::Entry {
                family,
                position,
                length,
            } => {
                numbers(1, &[family, position]);
                out.put_u32_le(length);
            }
            Item::Moved {
                family,
                position,
                length,
            } => {
                numbers(2, &[family, position]);
                out.put_u32_le(length);
            }
            Item::Truncate { family, from } => numbers(3, &[family, from]),
            Item::Committed { family, id } => {
                numbers(4, &[family]);
                out.put_log_id(&id);
            }
            Item::Follows { segment, end } => numbers(5, &[segment, end]),
            Item::Closed => numbers(6, &[]),
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        Ok(match reader.u8()? {
            1 => Item::Entry {
                family: reader.u64()?,
                position: reader.u64()?,
                length: reader.u32()?,
            },
            2 => Item::Moved {
                family: reader.u64()?,
                position: reader.u64()?,
                length: reader.u32()?,
            },
            3 => Item::Truncate {
                family: reader.u64()?,
                from: reader.u64()?,
            },
            4 => Item::Committed {
                family: reader.u64()?,
                id: reader.log_id()?,
            },
            5 => Item::Follows {
                segment: reader.u64()?,
                end: reader.u64()?,
            },
            6 => Item::Closed,
            _ => return Err(Malformed::Value("kind of item")),
        })
    }

    /// Returns the size in bytes of the encoded entry that this item describes, or 0 if the item is
    /// not an entry.
    pub fn length(&self) -> u64 {
        match self {
            Item::Entry { length, .. } | Item::Moved { length, .. } => u64::from(*length),
            _ => 0,
        }
    }
}

/// A frame that is being built.
#[derive(Default)]
pub(crate) struct Draft {
    items: Vec<(Item, Source)>,
    /// The approximate size of the frame's records in bytes.
    bytes: usize,
}

/// The data to write for an item of a frame: nothing, an entry to encode, or an entry that is
/// already encoded.
enum Source {
    Nothing,
    Entry(Entry),
    Record(Bytes),
}

impl Draft {
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns an upper bound on the frame's size. Only the membership entries of huge clusters can
    /// exceed it.
    pub fn len(&self) -> usize {
        (HEADER + self.items.len() * 40 + self.bytes).next_multiple_of(ALIGNMENT) + ALIGNMENT
    }

    /// Adds an entry and returns its approximate encoded size in bytes.
    pub fn entry(&mut self, family: u64, entry: &Entry) -> u64 {
        let item = Item::Entry {
            family,
            position: entry.log_id.index,
            length: 0,
        };
        self.items.push((item, Source::Entry(entry.clone())));
        let length = record::stored_len(entry);
        self.bytes += length;
        length as u64
    }

    /// Adds an entry that is already encoded.
    pub fn record(&mut self, family: u64, position: u64, record: Bytes) {
        self.bytes += record.len();
        self.items.push((
            Item::Entry {
                family,
                position,
                length: 0,
            },
            Source::Record(record),
        ));
    }

    /// Adds an entry that is being moved from an older segment.
    pub fn moved(&mut self, family: u64, position: u64, record: Bytes) {
        self.bytes += record.len();
        self.items.push((
            Item::Moved {
                family,
                position,
                length: 0,
            },
            Source::Record(record),
        ));
    }

    /// Adds an item without entry data, such as a truncation, to the end of the frame's table.
    pub fn push(&mut self, item: Item) {
        self.items.push((item, Source::Nothing));
    }

    /// Inserts an item without entry data at the start of the frame's table.
    pub fn push_first(&mut self, item: Item) {
        self.items.insert(0, (item, Source::Nothing));
    }

    /// Returns the position of the family's last entry in this frame, if any.
    pub fn last(&self, family: u64) -> Option<u64> {
        self.items.iter().rev().find_map(|(item, _)| match item {
            Item::Entry {
                family: of,
                position,
                ..
            } if *of == family => Some(*position),
            _ => None,
        })
    }

    /// Encodes the frame into a buffer, at an address that is a multiple of [`ALIGNMENT`]. Returns
    /// the frame's offset in the buffer, and its items with their record offsets in the frame.
    pub fn encode(self, segment: u64, buffer: &mut Vec<u8>) -> (usize, Vec<(Item, u64)>) {
        buffer.clear();
        buffer.reserve(self.len() + 2 * ALIGNMENT);
        let start = misalignment(buffer);
        buffer.resize(start + HEADER, 0);
        let mut table = Vec::with_capacity(self.items.len() * 40);
        self.items.iter().for_each(|(item, _)| item.put(&mut table));
        buffer.put_slice(&table);
        let table_at = start + HEADER;
        let records_at = buffer.len();
        let mut items = Vec::with_capacity(self.items.len());
        for (mut item, source) in self.items {
            let at = buffer.len();
            match source {
                Source::Nothing => {}
                Source::Entry(entry) => record::encode(&entry, buffer),
                Source::Record(record) => buffer.put_slice(&record),
            }
            if let Item::Entry { length, .. } | Item::Moved { length, .. } = &mut item {
                *length = (buffer.len() - at) as u32;
            }
            items.push((item, (at - start) as u64));
        }
        // Encode the frame's table again, now that the lengths of the encoded entries are known.
        table.clear();
        items.iter().for_each(|(item, _)| item.put(&mut table));
        buffer[table_at..records_at].copy_from_slice(&table);
        let records = buffer.len() - records_at;
        let header = &mut buffer[start..table_at];
        header[..4].copy_from_slice(MAGIC);
        header[4] = VERSION;
        header[8..16].copy_from_slice(&segment.to_le_bytes());
        header[16..20].copy_from_slice(&(table.len() as u32).to_le_bytes());
        header[20..24].copy_from_slice(&(records as u32).to_le_bytes());
        let crc = crc32c::crc32c_append(crc32c::crc32c(&header[..CHECKSUM_AT]), &table);
        header[CHECKSUM_AT..].copy_from_slice(&crc.to_le_bytes());
        buffer.resize(
            start + (buffer.len() - start).next_multiple_of(ALIGNMENT),
            0,
        );
        (align(buffer, start), items)
    }
}

/// Returns the offset of the first aligned address in a buffer.
pub(super) fn misalignment(buffer: &[u8]) -> usize {
    buffer.as_ptr().addr().wrapping_neg() % ALIGNMENT
}

/// Moves the data at `start` to an aligned address if a reallocation has misaligned it. Returns the
/// data's new offset.
fn align(buffer: &mut Vec<u8>, start: usize) -> usize {
    if misalignment(buffer) == start {
        return start;
    }
    let mut aligned = Vec::with_capacity(buffer.len() - start + ALIGNMENT);
    let at = misalignment(&aligned);
    aligned.resize(at, 0);
    aligned.extend_from_slice(&buffer[start..]);
    *buffer = aligned;
    at
}

/// The fixed-size header of a frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Header {
    pub segment: u64,
    pub table: usize,
    pub records: u64,
}

impl Header {
    pub const LEN: usize = HEADER;

    /// Reads a frame header, or returns `None` if `bytes` does not start with one. The checksum is
    /// not verified here, because it also covers the frame's table.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes.get(..HEADER)?.strip_prefix(MAGIC)?;
        rest.advance(4);
        let (segment, table, records) = (rest.get_u64_le(), rest.get_u32_le(), rest.get_u32_le());
        Some(Header {
            segment,
            table: table as usize,
            records: u64::from(records),
        })
    }

    /// Returns the offset of the records within the frame.
    pub fn records_at(&self) -> u64 {
        (HEADER + self.table) as u64
    }

    /// Returns the frame's size in bytes, including padding.
    pub fn frame(&self) -> u64 {
        (self.records_at() + self.records).next_multiple_of(ALIGNMENT as u64)
    }
}

/// Verifies a frame's header and returns the items of its table. A `Checksum` error means damage or
/// a partial write.
pub(crate) fn read_table(bytes: &Bytes) -> Result<Vec<Item>, Malformed> {
    let header = Header::read(bytes).ok_or(Malformed::Value("magic"))?;
    let table = bytes
        .get(HEADER..HEADER + header.table)
        .ok_or(Malformed::Short)?;
    let crc = crc32c::crc32c_append(crc32c::crc32c(&bytes[..CHECKSUM_AT]), table);
    if bytes[CHECKSUM_AT..HEADER] != crc.to_le_bytes() {
        return Err(Malformed::Checksum);
    }
    if bytes[4] != VERSION {
        return Err(Malformed::Version(bytes[4], VERSION));
    }
    let mut reader = Reader::new(bytes.slice_ref(table));
    let mut items = Vec::new();
    while !reader.is_empty() {
        items.push(Item::read(&mut reader)?);
    }
    if items.iter().map(Item::length).sum::<u64>() != header.records {
        return Err(Malformed::Value("length of records"));
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::Payload;
    use crate::raft_types::{Content, LeaderId};

    fn draft() -> Draft {
        let id = LogId::new(
            LeaderId {
                term: 3,
                node_id: 2,
            },
            41,
        );
        let mut draft = Draft::default();
        draft.push(Item::Follows {
            segment: 6,
            end: 8192,
        });
        draft.push(Item::Truncate {
            family: 9,
            from: 41,
        });
        draft.entry(
            9,
            &Entry {
                log_id: id,
                payload: Content::Normal(Payload::new("raw batch")),
            },
        );
        draft.push(Item::Committed { family: 9, id });
        draft.moved(4, 7, Bytes::from_static(b"as it was"));
        draft.push(Item::Closed);
        draft
    }

    #[test]
    fn frames_are_read_as_they_were_written() {
        let (draft, mut buffer) = (draft(), Vec::new());
        let most = draft.len();
        let (start, items) = draft.encode(7, &mut buffer);
        assert_eq!(
            (
                buffer[start..].as_ptr().addr() % ALIGNMENT,
                (buffer.len() - start) % ALIGNMENT
            ),
            (0, 0)
        );
        assert!(buffer.len() - start <= most);
        let frame = Bytes::copy_from_slice(&buffer[start..]);
        let header = Header::read(&frame).unwrap();
        assert_eq!((header.segment, header.frame()), (7, frame.len() as u64));
        let read = read_table(&frame).unwrap();
        assert_eq!(
            read,
            items.iter().map(|(item, _)| *item).collect::<Vec<_>>()
        );
        let record = |at: usize| {
            frame.slice(items[at].1 as usize..(items[at].1 + items[at].0.length()) as usize)
        };
        assert_eq!(record(4), "as it was");
        let entry = record::decode(41, record(2)).unwrap();
        assert!(matches!(entry.payload, Content::Normal(payload) if payload.bytes == "raw batch"));
    }

    #[test]
    fn any_flipped_bit_of_header_and_table_is_found() {
        let mut buffer = Vec::new();
        let (start, _) = draft().encode(7, &mut buffer);
        let frame = &buffer[start..];
        let table = Header::read(frame).unwrap().records_at() as usize;
        for bit in 0..table * 8 {
            let mut bad = frame.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(read_table(&bad.into()).is_err(), "bit {bit}");
        }
        for len in 0..table {
            assert!(
                read_table(&Bytes::copy_from_slice(&frame[..len])).is_err(),
                "length {len}"
            );
        }
    }
}
