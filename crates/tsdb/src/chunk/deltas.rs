//! The two ways in which a chunk stores a number relative to the previous one.

use crate::bits::Bits;
use crate::{Error, Result};

/// An integer that is stored as the change of its difference to the previous integer.
#[derive(Default)]
pub(super) struct DoubleDelta {
    pub value: i64,
    delta: i64,
}

impl DoubleDelta {
    pub fn advance(&mut self, change: i64) {
        self.delta = self.delta.wrapping_add(change);
        self.value = self.value.wrapping_add(self.delta);
    }
}

/// A float that is stored as a window of the bits that differ from the previous float.
#[derive(Default)]
pub(super) struct Xor {
    pub bits: u64,
    /// The number of bits before the window.
    leading: u32,
    /// The number of bits after the window.
    trailing: u32,
}

impl Xor {
    pub fn value(&self) -> f64 {
        f64::from_bits(self.bits)
    }

    /// Reads the next float. The first float of a chunk is stored in full.
    pub fn read(&mut self, bits: &mut Bits, first: bool) -> Result<()> {
        if first {
            self.bits = bits.take(64)?;
            return Ok(());
        }
        let prefix = bits.prefix(2)?;
        self.advance(bits, prefix)
    }

    /// Reads a change. The prefix is 0 for no change, 1 for the previous window, and 2 for a new
    /// window.
    pub fn advance(&mut self, bits: &mut Bits, prefix: usize) -> Result<()> {
        if prefix == 2 {
            self.leading = bits.take(5)? as u32;
            let width = match bits.take(6)? {
                0 => 64,
                width => width as u32,
            };
            self.trailing = (64 - self.leading)
                .checked_sub(width)
                .ok_or(Error::Damaged("a float has over 64 bits"))?;
        }
        if prefix > 0 {
            self.bits ^= bits.take(64 - self.leading - self.trailing)? << self.trailing;
        }
        Ok(())
    }
}
