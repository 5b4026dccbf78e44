//! References into a batch's arena: offset and length in one `u64`.

/// The location of a byte string in an arena. The high 32 bits are the offset, and the low 32 bits
/// the length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, bytemuck::Pod, bytemuck::Zeroable)]
#[repr(transparent)]
pub struct Ref(pub u64);

impl Ref {
    /// The empty string.
    pub const EMPTY: Ref = Ref(0);

    /// Returns whether the referenced string is empty.
    pub fn is_empty(self) -> bool {
        self.0 as u32 == 0
    }

    fn range(self) -> std::ops::Range<usize> {
        let start = (self.0 >> 32) as usize;
        start..start + (self.0 as u32) as usize
    }
}

/// The bytes of all strings of a batch, at most 4 GiB. The limits on request size (see `wire`) and
/// on merged batches keep it far below that.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arena {
    bytes: Vec<u8>,
}

impl Arena {
    /// Creates an arena with room for `capacity` bytes.
    pub fn with_capacity(capacity: usize) -> Self {
        Arena {
            bytes: Vec::with_capacity(capacity),
        }
    }

    /// Wraps bytes that references already point into.
    pub fn from_bytes(bytes: Vec<u8>) -> Self {
        Arena { bytes }
    }

    /// Returns the arena's whole content.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the allocated memory in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.bytes.capacity()
    }

    /// Frees unused capacity.
    pub fn shrink_to_fit(&mut self) {
        self.bytes.shrink_to_fit();
    }

    /// Returns the number of bytes in use.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns whether the arena holds no bytes.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Copies `value` into the arena and returns a reference to it.
    #[inline]
    pub fn push(&mut self, value: &[u8]) -> Ref {
        if value.is_empty() {
            return Ref::EMPTY;
        }
        let start = self.bytes.len();
        self.bytes.extend_from_slice(value);
        Ref(((start as u64) << 32) | value.len() as u64)
    }

    /// Lets `write` append bytes, and returns a reference to them.
    #[inline]
    pub fn push_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Ref {
        let start = self.bytes.len();
        write(&mut self.bytes);
        let len = self.bytes.len() - start;
        if len == 0 {
            Ref::EMPTY
        } else {
            Ref(((start as u64) << 32) | len as u64)
        }
    }

    /// Returns a reference to all bytes from offset `start` on.
    pub fn since(&self, start: usize) -> Ref {
        match self.bytes.len().saturating_sub(start) {
            0 => Ref::EMPTY,
            len => Ref(((start as u64) << 32) | len as u64),
        }
    }

    /// Drops all but the first `len` bytes.
    pub fn truncate(&mut self, len: usize) {
        self.bytes.truncate(len);
    }

    /// Returns the referenced bytes, or an empty slice if they are outside the arena.
    /// `codec::decode` rejects batches with such references.
    #[inline]
    pub fn bytes(&self, r: Ref) -> &[u8] {
        self.bytes.get(r.range()).unwrap_or_default()
    }

    /// Returns the referenced text. Writers push only valid UTF-8 as text. Invalid UTF-8 reads as
    /// the empty string.
    #[inline]
    pub fn str(&self, r: Ref) -> &str {
        std::str::from_utf8(self.bytes(r)).unwrap_or_default()
    }

    /// Returns whether a reference points inside the arena.
    pub fn contains(&self, r: Ref) -> bool {
        r.range().end <= self.bytes.len()
    }
}
