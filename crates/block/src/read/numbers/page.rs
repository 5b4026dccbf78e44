//! Reads Parquet pages. Their headers use Thrift's compact protocol.

use std::cell::RefCell;

use parquet::basic::{Compression, Encoding};
use zstd::bulk::Decompressor;

/// The maximum page size in bytes. A page that claims more is damaged.
const MOST_BYTES: usize = 1 << 30;
/// The maximum number of values in a page. It needs its own limit, because a few bytes can claim
/// any count.
const MOST_VALUES: usize = 1 << 24;
/// The maximum nesting depth of Thrift structures.
const MOST_DEPTH: u32 = 16;

/// Types of fields in Thrift's compact protocol.
const TRUE: u8 = 1;
const FALSE: u8 = 2;
const BYTE: u8 = 3;
const I64: u8 = 6;
const DOUBLE: u8 = 7;
const BINARY: u8 = 8;
const LIST: u8 = 9;
const SET: u8 = 10;
const STRUCT: u8 = 12;

thread_local! {
    /// Each thread reuses one decompressor, because creating one takes longer than decompressing a
    /// page.
    static DECOMPRESSOR: RefCell<Option<Decompressor<'static>>> = const { RefCell::new(None) };
}

/// A page whose levels and values are not decoded yet.
pub(super) struct Page {
    pub encoding: Encoding,
    /// The number of values, including nulls, in a data page, or the number of entries in a
    /// dictionary page.
    pub count: usize,
    pub bytes: Vec<u8>,
}

#[derive(Debug, Default, PartialEq)]
struct Header {
    kind: i64,
    uncompressed: i64,
    compressed: i64,
    count: i64,
    encoding: i64,
}

/// The page type of a Parquet version 1 data page.
const DATA: i64 = 0;
const DICTIONARY: i64 = 2;

impl Page {
    /// Reads a page's header and body. Returns `None` if the page is damaged or of an unsupported
    /// type.
    pub fn read(bytes: &[u8], compression: Compression) -> Option<Page> {
        let mut thrift = Thrift { bytes };
        let header = Header::read(&mut thrift)?;
        let body = thrift
            .bytes
            .get(..usize::try_from(header.compressed).ok()?)?;
        let size = usize::try_from(header.uncompressed)
            .ok()
            .filter(|size| *size <= MOST_BYTES)?;
        let bytes = match compression {
            Compression::UNCOMPRESSED => body.to_vec(),
            Compression::ZSTD(_) => decompress(body, size)?,
            _ => return None,
        };
        let encoding = match header.encoding {
            0 => Encoding::PLAIN,
            2 | 8 => Encoding::RLE_DICTIONARY,
            5 => Encoding::DELTA_BINARY_PACKED,
            9 => Encoding::BYTE_STREAM_SPLIT,
            _ => return None,
        };
        // A dictionary page is always plain-encoded, whichever encoding its header names.
        let encoding = if header.kind == DICTIONARY {
            Encoding::PLAIN
        } else {
            encoding
        };
        let count = usize::try_from(header.count)
            .ok()
            .filter(|count| *count <= MOST_VALUES)?;
        Some(Page {
            encoding,
            count,
            bytes,
        })
    }
}

fn decompress(body: &[u8], size: usize) -> Option<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|kept| {
        if kept.is_none() {
            *kept = Some(Decompressor::new().ok()?);
        }
        kept.as_mut()?
            .decompress(body, size)
            .ok()
            .filter(|bytes| bytes.len() == size)
    })
}

impl Header {
    fn read(thrift: &mut Thrift<'_>) -> Option<Header> {
        let mut header = Header::default();
        let mut field = 0;
        while let Some(kind) = thrift.field(&mut field)? {
            match field {
                1 => header.kind = thrift.int()?,
                2 => header.uncompressed = thrift.int()?,
                3 => header.compressed = thrift.int()?,
                // Data and dictionary page headers both start with the value count and the
                // encoding.
                5 | 7 if kind == STRUCT => header.values(thrift)?,
                _ => thrift.skip(kind, 0)?,
            }
        }
        matches!(header.kind, DATA | DICTIONARY).then_some(header)
    }

    fn values(&mut self, thrift: &mut Thrift<'_>) -> Option<()> {
        let mut field = 0;
        while let Some(kind) = thrift.field(&mut field)? {
            match field {
                1 => self.count = thrift.int()?,
                2 => self.encoding = thrift.int()?,
                _ => thrift.skip(kind, 0)?,
            }
        }
        Some(())
    }
}

struct Thrift<'a> {
    bytes: &'a [u8],
}

impl Thrift<'_> {
    fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.bytes.split_first()?;
        self.bytes = rest;
        Some(*first)
    }

    /// Reads a Thrift integer of any size.
    fn int(&mut self) -> Option<i64> {
        let value = varint(&mut self.bytes)?;
        Some((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    /// Returns the next field's type and advances the field number. The inner `None` marks the end
    /// of a structure.
    #[allow(clippy::option_option)]
    fn field(&mut self, number: &mut i64) -> Option<Option<u8>> {
        let head = self.byte()?;
        if head == 0 {
            return Some(None);
        }
        *number = match head >> 4 {
            0 => self.int()?,
            delta => number.checked_add(i64::from(delta))?,
        };
        Some(Some(head & 0xf))
    }

    /// Skips a value.
    fn skip(&mut self, kind: u8, depth: u32) -> Option<()> {
        if depth > MOST_DEPTH {
            return None;
        }
        match kind {
            TRUE | FALSE => {}
            BYTE => {
                self.byte()?;
            }
            4..=I64 => {
                self.int()?;
            }
            DOUBLE => self.pass(8)?,
            BINARY => {
                let length = varint(&mut self.bytes)?;
                self.pass(length)?;
            }
            LIST | SET => {
                let head = self.byte()?;
                let count = match head >> 4 {
                    15 => varint(&mut self.bytes)?,
                    count => u64::from(count),
                };
                for _ in 0..count {
                    match head & 0xf {
                        TRUE | FALSE => self.pass(1)?,
                        kind => self.skip(kind, depth + 1)?,
                    }
                }
            }
            STRUCT => {
                let mut field = 0;
                while let Some(kind) = self.field(&mut field)? {
                    self.skip(kind, depth + 1)?;
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn pass(&mut self, length: u64) -> Option<()> {
        self.bytes = self.bytes.get(usize::try_from(length).ok()?..)?;
        Some(())
    }
}

/// Reads an unsigned varint.
pub(super) fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (first, rest) = bytes.split_first()?;
        *bytes = rest;
        value |= u64::from(first & 0x7f) << shift;
        if first & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_read_past_what_is_unknown() {
        // The header of a data page (type 0) with 77 delta-encoded values, a CRC and statistics.
        // The page has 300 bytes, or 200 when compressed.
        let header = [
            0x15, 0, 0x15, 0xd8, 4, 0x15, 0x90, 3, 0x15, 9, 0x1c, 0x15, 0x9a, 1, 0x15, 10, 0x15, 6,
            0x15, 6, 0x1c, 0x18, 2, b'a', b'b', 0x19, 0x25, 2, 4, 0x11, 0, 0, 0,
        ];
        let mut thrift = Thrift { bytes: &header };
        let read = Header::read(&mut thrift);
        let expected = Header {
            kind: DATA,
            uncompressed: 300,
            compressed: 200,
            count: 77,
            encoding: 5,
        };
        assert_eq!((read, thrift.bytes.len()), (Some(expected), 0));
        for length in 0..header.len() {
            assert_eq!(
                Header::read(&mut Thrift {
                    bytes: &header[..length]
                }),
                None
            );
        }
    }
}
