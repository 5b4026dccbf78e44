//! Decodes chunks. A chunk holds consecutive samples of one series.

mod deltas;
mod floats;
mod histograms;

use crate::bits::Bits;
use crate::{Error, Point, Result};

/// The bits of the NaN that marks the end of a series.
const STALE: u64 = 0x7ff0_0000_0000_0002;

/// Calls `emit` with each sample. The first byte of `chunk` names the encoding.
pub fn decode(chunk: &[u8], emit: impl FnMut(Point)) -> Result<()> {
    let bits = &mut Bits::new(chunk);
    match bits.take(8)? as u8 {
        1 => floats::xor(bits, emit),
        2 => histograms::decode::<deltas::DoubleDelta>(bits, emit),
        3 => histograms::decode::<deltas::Xor>(bits, emit),
        4 => floats::xor2(bits, emit),
        // Prometheus may still change these formats without changing their numbers.
        encoding @ (5 | 6) => Err(Error::Unsupported(
            "the experimental histogram encoding",
            encoding,
        )),
        encoding => Err(Error::Unsupported("chunk encoding", encoding)),
    }
}
