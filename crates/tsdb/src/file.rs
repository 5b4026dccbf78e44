//! Reads parts of a file, and verifies their checksums.

use std::io::{BufReader, Read, Seek, SeekFrom};

use crate::bits::Bits;
use crate::{Error, Result, TRUNCATED};

/// The limit for a chunk or a series entry, so that a damaged length cannot use much memory. Real
/// ones have kilobytes.
const MAX_ENTRY_BYTES: u64 = 16 << 20;

pub(crate) struct CheckedFile<R> {
    reader: BufReader<R>,
    /// The position of the reader. It is unknown after an I/O error.
    position: Option<u64>,
    pub length: u64,
}

impl<R: Read + Seek> CheckedFile<R> {
    /// Checks the magic number and the format version at the start of the file.
    pub fn open(mut reader: R, magic: u32, version: u8) -> Result<Self> {
        let length = reader.seek(SeekFrom::End(0))?;
        let mut file = CheckedFile {
            reader: BufReader::new(reader),
            position: None,
            length,
        };
        let header = file.bytes(0, 5)?;
        if header[..4] != magic.to_be_bytes() {
            return Err(Error::Damaged("the magic number is wrong"));
        }
        if header[4] != version {
            return Err(Error::Unsupported("format version", header[4]));
        }
        Ok(file)
    }

    /// Reads bytes that are followed by their CRC-32C.
    #[allow(unexpected_cfgs, reason = "cargo-fuzz sets `fuzzing`")]
    pub fn checked(&mut self, offset: u64, length: u64) -> Result<Vec<u8>> {
        let mut bytes = self.bytes(offset, length + 4)?;
        let (data, checksum) = bytes.split_at(length as usize);
        // A fuzzer cannot guess checksums, so it would never reach the parsers.
        if crc32c::crc32c(data).to_be_bytes() != checksum && !cfg!(fuzzing) {
            return Err(Error::Damaged("a checksum does not match"));
        }
        bytes.truncate(length as usize);
        Ok(bytes)
    }

    /// Reads a table, which starts with its length in four bytes.
    pub fn table(&mut self, offset: u64) -> Result<Vec<u8>> {
        let length = Bits::new(&self.bytes(offset, 4)?).take(32)?;
        self.checked(offset + 4, length)
    }

    /// Reads an entry, which starts with its length as a varint. The length leaves out `uncounted`
    /// bytes.
    pub fn entry(&mut self, offset: u64, uncounted: u64) -> Result<Vec<u8>> {
        let header = self.bytes(offset, 5)?;
        let mut header = Bits::new(&header);
        let length = header.uvarint()?;
        if length > MAX_ENTRY_BYTES {
            return Err(Error::Damaged("an entry is larger than 16 MiB"));
        }
        self.checked(offset + 5 - header.left() as u64 / 8, length + uncounted)
    }

    /// Reads bytes that have no checksum of their own.
    pub fn bytes(&mut self, offset: u64, length: u64) -> Result<Vec<u8>> {
        let end = offset
            .checked_add(length)
            .filter(|end| *end <= self.length)
            .ok_or(TRUNCATED)?;
        match self.position.take() {
            // A relative seek keeps the buffer.
            Some(position) => self.reader.seek_relative(offset as i64 - position as i64)?,
            None => _ = self.reader.seek(SeekFrom::Start(offset))?,
        }
        let mut bytes = vec![0; length as usize];
        self.reader.read_exact(&mut bytes)?;
        self.position = Some(end);
        Ok(bytes)
    }
}
