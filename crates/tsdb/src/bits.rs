//! Reads numbers from a stream of bits. The most significant bit comes first.

use crate::{Error, Result, TRUNCATED};

/// The widths of a "varbit" number, by the count of ones in its prefix.
const VARBIT_WIDTHS: [u32; 9] = [0, 3, 6, 9, 12, 18, 25, 56, 64];

pub(crate) struct Bits<'a> {
    bytes: &'a [u8],
    /// The number of bits that were read.
    position: usize,
}

impl<'a> Bits<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Bits { bytes, position: 0 }
    }

    /// Returns the number of unread bits.
    pub fn left(&self) -> usize {
        self.bytes.len() * 8 - self.position
    }

    /// Reads up to 64 bits.
    pub fn take(&mut self, width: u32) -> Result<u64> {
        let end = self.position + width as usize;
        let bytes = self
            .bytes
            .get(self.position / 8..end.div_ceil(8))
            .ok_or(TRUNCATED)?;
        let all = bytes
            .iter()
            .fold(0u128, |all, byte| all << 8 | u128::from(*byte));
        self.position = end;
        Ok((all >> (end.next_multiple_of(8) - end) & ((1 << width) - 1)) as u64)
    }

    /// Counts ones until a zero is read, or until there are `most` of them.
    pub fn prefix(&mut self, most: usize) -> Result<usize> {
        let mut ones = 0;
        while ones < most && self.take(1)? == 1 {
            ones += 1;
        }
        Ok(ones)
    }

    /// Reads a signed number. Unlike in two's complement, a one followed by zeros is positive.
    pub fn signed(&mut self, width: u32) -> Result<i64> {
        let value = self.take(width)? as i64;
        Ok(if (1..64).contains(&width) && value > 1 << (width - 1) {
            value - (1 << width)
        } else {
            value
        })
    }

    pub fn float(&mut self) -> Result<f64> {
        self.take(64).map(f64::from_bits)
    }

    pub fn varbit(&mut self) -> Result<i64> {
        let width = VARBIT_WIDTHS[self.prefix(8)?];
        self.signed(width)
    }

    pub fn uvarbit(&mut self) -> Result<u64> {
        let width = VARBIT_WIDTHS[self.prefix(8)?];
        self.take(width)
    }

    pub fn varint(&mut self) -> Result<i64> {
        self.uvarint()
            .map(|zigzag| (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
    }

    pub fn uvarint(&mut self) -> Result<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(8)?;
            value |= (byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(Error::Damaged("a number is too long"))
    }

    /// Reads a length, and that many bytes. The stream must be at a byte boundary.
    pub fn text(&mut self) -> Result<&'a [u8]> {
        let length = self.uvarint()? as usize;
        let text = self.bytes[self.position / 8..]
            .get(..length)
            .ok_or(TRUNCATED)?;
        self.position += length * 8;
        Ok(text)
    }
}
