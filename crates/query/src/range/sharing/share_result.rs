//! The result of a share: the answer at some steps, or folds of some series.

use bonghwa_timeseries::{Answer, DecodeError, Decoder, FoldDecoder};

use super::ask::Part;
use crate::range::fold::Folded;

pub(super) enum ShareResult {
    Answer(Answer),
    Folded(Folded),
}

impl ShareResult {
    pub(super) fn as_answer(&self) -> Option<&Answer> {
        if let ShareResult::Answer(answer) = self {
            Some(answer)
        } else {
            None
        }
    }

    pub(super) fn answer(self) -> Option<Answer> {
        if let ShareResult::Answer(answer) = self {
            Some(answer)
        } else {
            None
        }
    }

    pub(super) fn folded(self) -> Option<Folded> {
        if let ShareResult::Folded(folded) = self {
            Some(folded)
        } else {
            None
        }
    }
}

/// Decodes a share's result while it arrives from another querier.
pub(super) enum Reading {
    Answer(Decoder),
    Folded {
        decoder: FoldDecoder,
        divisible: bool,
    },
}

impl Reading {
    /// Creates a reader that holds at most `most_bytes` in memory.
    pub(super) fn new(part: Part<'_>, step_ms: i64, most_bytes: u64) -> Self {
        match part {
            Part::Steps(from, to) => Reading::Answer(Decoder::new((from, to), step_ms, most_bytes)),
            Part::Series { evaluation, .. } => Reading::Folded {
                decoder: evaluation.decoder(most_bytes),
                divisible: true,
            },
        }
    }

    /// Returns the approximate memory usage, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Reading::Answer(decoder) => decoder.bytes(),
            Reading::Folded { decoder, .. } => decoder.bytes(),
        }
    }

    /// Decodes the next chunk. `whole` means that the steps are not independent.
    pub(super) fn push(&mut self, part: &[u8], whole: bool) -> Result<(), DecodeError> {
        match self {
            Reading::Answer(decoder) => decoder.push(part),
            Reading::Folded { decoder, divisible } => {
                *divisible &= !whole;
                decoder.push(part)
            }
        }
    }

    pub(super) fn finish(self) -> Result<ShareResult, DecodeError> {
        Ok(match self {
            Reading::Answer(decoder) => ShareResult::Answer(decoder.finish()?),
            Reading::Folded { decoder, divisible } => ShareResult::Folded(Folded {
                folds: decoder.finish()?,
                few: false,
                divisible,
            }),
        })
    }
}
