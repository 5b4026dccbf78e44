//! Reads a block's index, which has the labels of each series and the positions of its chunks.

use std::io::{Read, Seek};

use crate::bits::Bits;
use crate::file::CheckedFile;
use crate::{Error, Result, TRUNCATED};

const MAGIC: u32 = 0xBAAA_D700;
/// The table of contents has six offsets. With its checksum, it ends the file.
const CONTENTS_BYTES: u64 = 48;
/// The offset of a series entry is its id times this number.
const SERIES_ALIGNMENT: u64 = 16;

/// An open index of format version 2.
pub struct Index<R> {
    file: CheckedFile<R>,
    /// All label names and values.
    symbols: Vec<Box<[u8]>>,
    ids: Vec<u32>,
}

/// The entry of a series in the index.
pub struct Series {
    /// The id by which tombstones refer to the series.
    pub id: u64,
    /// The chunks, oldest first.
    pub chunks: Vec<ChunkRef>,
    labels: Vec<[usize; 2]>,
}

/// The position and time range of a chunk.
#[derive(Clone, Copy, Default)]
pub struct ChunkRef {
    /// The time of the first sample, in Unix milliseconds.
    pub min_time: i64,
    /// The time of the last sample, in Unix milliseconds.
    pub max_time: i64,
    /// The upper half counts chunk files from 0. The lower half is the offset in the file.
    pub(crate) position: u64,
}

impl<R: Read + Seek> Index<R> {
    /// Reads the label texts and the list of all series.
    pub fn open(reader: R) -> Result<Self> {
        let mut file = CheckedFile::open(reader, MAGIC, 2)?;
        let contents = file.checked(
            file.length
                .checked_sub(CONTENTS_BYTES + 4)
                .ok_or(TRUNCATED)?,
            CONTENTS_BYTES,
        )?;
        let offset = |section: usize| Bits::new(&contents[section * 8..]).take(64);

        let table = file.table(offset(0)?)?;
        let mut table = Bits::new(&table);
        let symbols = (0..table.take(32)?)
            .map(|_| table.text().map(Box::from))
            .collect::<Result<_>>()?;

        // The postings offset table starts with its length and count. Its first entry has two empty
        // texts as its key, and points to the list of all series.
        let first = file.bytes(offset(5)?.saturating_add(8), 13)?;
        let first = first
            .strip_prefix(&[2, 0, 0])
            .ok_or(Error::Damaged("the list of all series is missing"))?;
        let table = file.table(Bits::new(first).uvarint()?)?;
        let mut table = Bits::new(&table);
        let ids = (0..table.take(32)?)
            .map(|_| Ok(table.take(32)? as u32))
            .collect::<Result<_>>()?;
        Ok(Index { file, symbols, ids })
    }

    /// Returns the number of series.
    pub fn series_count(&self) -> usize {
        self.ids.len()
    }

    /// Reads a series. `number` must be below [`Self::series_count`]. A damaged entry does not
    /// affect other entries.
    pub fn series(&mut self, number: usize) -> Result<Series> {
        let id = u64::from(self.ids[number]);
        let entry = self.file.entry(id * SERIES_ALIGNMENT, 0)?;
        let mut entry = Bits::new(&entry);
        let labels: Vec<_> = (0..entry.uvarint()?)
            .map(|_| Ok([entry.uvarint()? as usize, entry.uvarint()? as usize]))
            .collect::<Result<_>>()?;
        if labels
            .as_flattened()
            .iter()
            .any(|symbol| *symbol >= self.symbols.len())
        {
            return Err(Error::Damaged("a label is not in the symbol table"));
        }
        let (mut chunks, mut chunk) = (Vec::new(), ChunkRef::default());
        for number in 0..entry.uvarint()? {
            let gap = if number == 0 {
                entry.varint()?
            } else {
                entry.uvarint()? as i64
            };
            chunk.min_time = chunk.max_time.wrapping_add(gap);
            chunk.max_time = chunk.min_time.wrapping_add_unsigned(entry.uvarint()?);
            let distance = if number == 0 {
                entry.uvarint()?
            } else {
                entry.varint()? as u64
            };
            chunk.position = chunk.position.wrapping_add(distance);
            chunks.push(chunk);
        }
        Ok(Series { id, chunks, labels })
    }

    /// Returns the label names and values of a series from this index. They may be invalid UTF-8.
    pub fn labels(&self, series: &Series) -> impl Iterator<Item = (&[u8], &[u8])> {
        series
            .labels
            .iter()
            .map(|[name, value]| (&*self.symbols[*name], &*self.symbols[*value]))
    }
}
