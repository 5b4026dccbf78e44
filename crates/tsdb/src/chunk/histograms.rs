//! Decodes chunks of native histograms. All histograms of a chunk have the same bucket layout.

use super::STALE;
use super::deltas::{DoubleDelta, Xor};
use crate::bits::Bits;
use crate::{Error, Histogram, Point, Result, Sample, Span};

/// The schema of histograms that list their own bucket bounds.
const CUSTOM_BUCKETS: i32 = -53;
/// Marks a gauge, both in a chunk's flags and in the reset hint of remote write.
const GAUGE: u64 = 3;
/// The limit for buckets, spans and bounds. One bit can declare a bucket, so the chunk's size is no
/// useful limit.
const MAX_BUCKETS: u64 = 1 << 20;

/// A count of observations, which is an integer or a float.
pub(super) trait Count: Default {
    /// Reads the next count of a bucket.
    fn bucket(&mut self, bits: &mut Bits, first: bool) -> Result<()>;

    /// Reads the next total count, or the next count of the zero bucket.
    fn total(&mut self, bits: &mut Bits, first: bool) -> Result<()> {
        self.bucket(bits, first)
    }

    /// Copies the counts into a histogram.
    fn fill(counts: &Counts<Self>, histogram: &mut Histogram);
}

pub(super) struct Counts<C> {
    all: C,
    zero: C,
    positive: Vec<C>,
    negative: Vec<C>,
}

pub(super) fn decode<C: Count>(bits: &mut Bits, mut emit: impl FnMut(Point)) -> Result<()> {
    let samples = bits.take(16)?;
    if samples == 0 {
        return Ok(());
    }
    let layout = layout(bits)?;
    let (positive, negative) = (
        buckets(&layout.positive_spans)?,
        buckets(&layout.negative_spans)?,
    );
    let mut counts = Counts {
        all: C::default(),
        zero: C::default(),
        positive,
        negative,
    };
    let (mut time, mut sum) = (DoubleDelta::default(), Xor::default());
    for number in 0..samples {
        let first = number == 0;
        read_integer(&mut time, bits, first)?;
        counts.all.total(bits, first)?;
        counts.zero.total(bits, first)?;
        sum.read(bits, first)?;
        if first || sum.bits != STALE {
            for count in counts.positive.iter_mut().chain(&mut counts.negative) {
                count.bucket(bits, first)?;
            }
        }
        if sum.bits == STALE {
            emit(Point::Float(Sample {
                value: sum.value(),
                timestamp: time.value,
                start_timestamp: 0,
            }));
        } else {
            let mut histogram = Histogram {
                timestamp: time.value,
                sum: sum.value(),
                ..layout.clone()
            };
            C::fill(&counts, &mut histogram);
            emit(Point::Histogram(histogram.into()));
        }
    }
    Ok(())
}

/// Reads the fields that all histograms of the chunk share.
fn layout(bits: &mut Bits) -> Result<Histogram> {
    // The other flags say whether a counter was reset since the previous chunk. An overlapping
    // block can make them wrong, so queries find resets from the counts.
    let reset_hint = if bits.take(8)? >> 6 == GAUGE {
        GAUGE as i32
    } else {
        0
    };
    let zero_threshold = match bits.take(8)? {
        0 => 0.0,
        255 => bits.float()?,
        exponent => 2f64.powi(exponent as i32 - 244),
    };
    let schema = bits.varbit()? as i32;
    let span = |bits: &mut Bits| {
        Ok(Span {
            length: bits.uvarbit()? as u32,
            offset: bits.varbit()? as i32,
        })
    };
    let bound = |bits: &mut Bits| match bits.uvarbit()? {
        0 => bits.float(),
        thousandths => Ok((thousandths - 1) as f64 / 1000.0),
    };
    Ok(Histogram {
        reset_hint,
        zero_threshold,
        schema,
        positive_spans: list(bits, span)?,
        negative_spans: list(bits, span)?,
        custom_values: if schema == CUSTOM_BUCKETS {
            list(bits, bound)?
        } else {
            Vec::new()
        },
        ..Histogram::default()
    })
}

fn list<T>(bits: &mut Bits, item: impl Fn(&mut Bits) -> Result<T>) -> Result<Vec<T>> {
    (0..limited(bits.uvarbit()?)?).map(|_| item(bits)).collect()
}

fn buckets<C: Count>(spans: &[Span]) -> Result<Vec<C>> {
    let count = limited(spans.iter().map(|span| u64::from(span.length)).sum())?;
    Ok((0..count).map(|_| C::default()).collect())
}

fn limited(count: u64) -> Result<u64> {
    if count > MAX_BUCKETS {
        Err(Error::Damaged("a histogram has over a million buckets"))
    } else {
        Ok(count)
    }
}

fn read_integer(integer: &mut DoubleDelta, bits: &mut Bits, first: bool) -> Result<()> {
    match bits.varbit()? {
        value if first => integer.value = value,
        change => integer.advance(change),
    }
    Ok(())
}

impl Count for DoubleDelta {
    fn bucket(&mut self, bits: &mut Bits, first: bool) -> Result<()> {
        read_integer(self, bits, first)
    }

    fn total(&mut self, bits: &mut Bits, first: bool) -> Result<()> {
        if first {
            self.value = bits.uvarbit()? as i64;
        } else {
            self.advance(bits.varbit()?);
        }
        Ok(())
    }

    fn fill(counts: &Counts<Self>, histogram: &mut Histogram) {
        histogram.count_int = Some(counts.all.value as u64);
        histogram.zero_count_int = Some(counts.zero.value as u64);
        histogram.positive_deltas = counts.positive.iter().map(|count| count.value).collect();
        histogram.negative_deltas = counts.negative.iter().map(|count| count.value).collect();
    }
}

impl Count for Xor {
    fn bucket(&mut self, bits: &mut Bits, first: bool) -> Result<()> {
        self.read(bits, first)
    }

    fn fill(counts: &Counts<Self>, histogram: &mut Histogram) {
        histogram.count_float = Some(counts.all.value());
        histogram.zero_count_float = Some(counts.zero.value());
        histogram.positive_counts = counts.positive.iter().map(Xor::value).collect();
        histogram.negative_counts = counts.negative.iter().map(Xor::value).collect();
    }
}
