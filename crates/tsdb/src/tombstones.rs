//! Reads tombstones. They mark samples that a user has deleted, but that are still in the chunks.

use std::collections::BTreeMap;
use std::io::{Read, Seek};
use std::ops::RangeInclusive;

use crate::bits::Bits;
use crate::file::CheckedFile;
use crate::{Result, TRUNCATED};

const MAGIC: u32 = 0x0130_BA30;

/// The deleted time ranges of a block, by series id.
#[derive(Default)]
pub struct Tombstones(BTreeMap<u64, Vec<RangeInclusive<i64>>>);

impl Tombstones {
    /// Reads the file `tombstones`.
    pub fn read(reader: impl Read + Seek) -> Result<Self> {
        let mut file = CheckedFile::open(reader, MAGIC, 1)?;
        // The entries lie between five bytes of header and four bytes of checksum.
        let entries = file.checked(5, file.length.checked_sub(9).ok_or(TRUNCATED)?)?;
        let (mut entries, mut all) = (Bits::new(&entries), Self::default());
        while entries.left() > 0 {
            all.0
                .entry(entries.uvarint()?)
                .or_default()
                .push(entries.varint()?..=entries.varint()?);
        }
        Ok(all)
    }

    /// Returns the deleted ranges of a series, in Unix milliseconds.
    pub fn of(&self, series: u64) -> &[RangeInclusive<i64>] {
        self.0.get(&series).map_or(&[], Vec::as_slice)
    }
}
