//! Reads Thrift's binary protocol. It allocates nothing, so a false length in a request costs no
//! memory.

use crate::fault::{Fault, Result};

// The type codes of the protocol.
const STOP: u8 = 0;
pub(super) const BOOL: u8 = 2;
const BYTE: u8 = 3;
pub(super) const DOUBLE: u8 = 4;
const I16: u8 = 6;
pub(super) const I32: u8 = 8;
pub(super) const I64: u8 = 10;
pub(super) const STRING: u8 = 11;
pub(super) const STRUCT: u8 = 12;
const MAP: u8 = 13;
const SET: u8 = 14;
pub(super) const LIST: u8 = 15;
const UUID: u8 = 16;

/// The maximum nesting depth of a skipped value. It protects the stack.
const MAX_DEPTH: usize = 64;

/// The unread bytes of a request.
#[derive(Clone)]
pub(super) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    /// Reads the id and the type of a struct's next field. Returns `None` at the end of the struct.
    pub fn field(&mut self) -> Result<Option<(i16, u8)>> {
        match self.array()? {
            [STOP] => Ok(None),
            [kind] => Ok(Some((i16::from_be_bytes(self.array()?), kind))),
        }
    }

    /// Reads the header of a list of structs, and returns their number.
    pub fn list(&mut self) -> Result<usize> {
        match (self.array()?, self.length()?) {
            ([STRUCT], length) | (_, length @ 0) => Ok(length),
            ([kind], _) => Err(self.malformed(format!(
                "is a list of type {kind}, but must be a list of structs"
            ))),
        }
    }

    /// Calls `read` for each struct of the list `name`.
    pub fn each(
        &mut self,
        name: &str,
        mut read: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.list()
            .and_then(|length| (0..length).try_for_each(|_| read(self)))
            .map_err(|fault| fault.under(name))
    }

    pub fn i32(&mut self) -> Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub fn i64(&mut self) -> Result<i64> {
        self.array().map(i64::from_be_bytes)
    }

    pub fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_be_bytes)
    }

    /// Reads a string or a binary value.
    pub fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.length()?;
        let (bytes, rest) = self.0.split_at(length);
        self.0 = rest;
        Ok(bytes)
    }

    /// Reads `N` bytes.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self
            .0
            .split_first_chunk()
            .ok_or_else(|| self.malformed("is cut short"))?;
        self.0 = rest;
        Ok(*bytes)
    }

    /// Skips a value of this type.
    pub fn skip(&mut self, kind: u8) -> Result<()> {
        self.skip_at(kind, 0)
    }

    /// Builds the error for invalid Thrift at the current position.
    pub fn malformed(&self, text: impl Into<String>) -> Box<Fault> {
        Fault::malformed(self.0, "", text)
    }

    fn skip_at(&mut self, kind: u8, depth: usize) -> Result<()> {
        if depth > MAX_DEPTH {
            return Err(self.malformed(format!("is nested more than {MAX_DEPTH} levels deep")));
        }
        match kind {
            BOOL | BYTE => self.array::<1>().map(drop),
            I16 => self.array::<2>().map(drop),
            I32 => self.array::<4>().map(drop),
            I64 | DOUBLE => self.array::<8>().map(drop),
            UUID => self.array::<16>().map(drop),
            STRING => self.bytes().map(drop),
            LIST | SET => self.skip_items::<1>(depth + 1),
            MAP => self.skip_items::<2>(depth + 1),
            STRUCT => {
                while let Some((_, kind)) = self.field()? {
                    self.skip_at(kind, depth + 1)?;
                }
                Ok(())
            }
            _ => Err(self.malformed(format!("has a value of the unknown type {kind}"))),
        }
    }

    /// Skips a collection in which each item has `N` values.
    fn skip_items<const N: usize>(&mut self, depth: usize) -> Result<()> {
        let kinds = self.array::<N>()?;
        (0..self.length()?)
            .flat_map(|_| kinds)
            .try_for_each(|kind| self.skip_at(kind, depth))
    }

    /// Reads a number of bytes or items. Each item needs at least one byte.
    fn length(&mut self) -> Result<usize> {
        let (length, left) = (self.i32()?, self.0.len());
        let possible = usize::try_from(length)
            .ok()
            .filter(|length| *length <= left);
        possible.ok_or_else(|| {
            self.malformed(format!(
                "announces a length of {length}, but {left} bytes are left"
            ))
        })
    }
}
