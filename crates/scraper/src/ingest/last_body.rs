//! The body of a target's last scrape, kept small.

use std::io::Read as _;

/// A body, compressed; `size` is its bytes uncompressed.
pub(super) enum Kept {
    /// The gzip bytes that the target sent.
    Gzip { packed: Vec<u8>, size: usize },
    /// The body, compressed with LZ4.
    Lz4 { packed: Vec<u8>, size: usize },
}

impl Kept {
    /// Stores a body. `gzip` holds the original bytes, if the target compressed them.
    pub fn new(body: &[u8], gzip: Option<Vec<u8>>) -> Self {
        match gzip {
            Some(mut packed) => {
                packed.shrink_to_fit();
                Kept::Gzip {
                    packed,
                    size: body.len(),
                }
            }
            None => Kept::Lz4 {
                packed: lz4_flex::compress(body),
                size: body.len(),
            },
        }
    }

    /// Returns the uncompressed size of the body, in bytes.
    pub fn size(&self) -> usize {
        match self {
            Kept::Gzip { size, .. } | Kept::Lz4 { size, .. } => *size,
        }
    }

    /// Decompresses the body. It is empty on failure, which should not happen.
    pub fn body(&self) -> Vec<u8> {
        match self {
            Kept::Lz4 { packed, size } => lz4_flex::decompress(packed, *size).unwrap_or_default(),
            Kept::Gzip { packed, size } => {
                let mut body = Vec::with_capacity(*size);
                let read = flate2::read::MultiGzDecoder::new(&packed[..])
                    .take(*size as u64)
                    .read_to_end(&mut body);
                if read.is_ok() { body } else { Vec::new() }
            }
        }
    }
}
