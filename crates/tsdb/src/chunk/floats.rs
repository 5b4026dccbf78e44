//! Decodes the chunk encodings XOR and XOR2.

use super::STALE;
use super::deltas::{DoubleDelta, Xor};
use crate::bits::Bits;
use crate::{Point, Result, Sample};

/// The value prefix by which XOR2 stores a stale marker.
const STALE_PREFIX: usize = 3;

pub(super) fn xor(bits: &mut Bits, mut emit: impl FnMut(Point)) -> Result<()> {
    let (mut time, mut value) = (DoubleDelta::default(), Xor::default());
    for number in 0..bits.take(16)? {
        match number {
            0 => time.value = bits.varint()?,
            1 => time.advance(bits.uvarint()? as i64),
            _ => {
                let width = [0, 14, 17, 20, 64][bits.prefix(4)?];
                time.advance(bits.signed(width)?);
            }
        }
        value.read(bits, number == 0)?;
        emit(Point::Float(Sample {
            value: value.value(),
            timestamp: time.value,
            start_timestamp: 0,
        }));
    }
    Ok(())
}

pub(super) fn xor2(bits: &mut Bits, mut emit: impl FnMut(Point)) -> Result<()> {
    let (count, first_has_start, starts_from) = (bits.take(16)?, bits.take(1)? == 1, bits.take(7)?);
    let (mut time, mut value) = (DoubleDelta::default(), Xor::default());
    let (mut start_timestamp, mut start_distance) = (0, 0i64);
    for number in 0..count {
        // A stale marker leaves `value` unchanged, because the next float is relative to the last
        // real one.
        let stale;
        if number == 0 {
            time.value = bits.varint()?;
            let first = bits.take(64)?;
            stale = first == STALE;
            value.bits = if stale { 0 } else { first };
            if first_has_start {
                start_timestamp = time.value.wrapping_sub(bits.varint()?);
            }
        } else {
            let (change, prefix) = if number == 1 {
                (bits.uvarint()? as i64, bits.prefix(3)?)
            } else {
                control(bits)?
            };
            stale = prefix == STALE_PREFIX;
            if !stale {
                value.advance(bits, prefix)?;
            }
            if (1..=number).contains(&starts_from) {
                // The start is relative to the time of the previous sample.
                start_distance = start_distance.wrapping_add(bits.varbit()?);
                start_timestamp = time.value.wrapping_sub(start_distance);
            }
            time.advance(change);
        }
        let value = if stale {
            f64::from_bits(STALE)
        } else {
            value.value()
        };
        emit(Point::Float(Sample {
            value,
            timestamp: time.value,
            start_timestamp,
        }));
    }
    Ok(())
}

/// Reads the control bits of an XOR2 sample. Returns the change of the interval, and the prefix of
/// the value.
fn control(bits: &mut Bits) -> Result<(i64, usize)> {
    let width = match bits.prefix(5)? {
        0 => return Ok((0, 0)),
        1 => return Ok((0, 1 + bits.prefix(1)?)),
        2 => 13,
        3 => 20,
        4 => 64,
        _ => return Ok((0, STALE_PREFIX)),
    };
    // Unlike the other encodings, XOR2 uses two's complement.
    let change = (bits.take(width)? << (64 - width)) as i64 >> (64 - width);
    Ok((change, bits.prefix(3)?))
}
