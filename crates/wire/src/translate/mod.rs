//! Builds an OTLP request from the spans of Jaeger or Zipkin. The OTLP decoder then applies its
//! rules and limits.
//!
//! Only one span at a time exists as a struct. [`Budget`] and [`Tags`] limit the lists whose empty
//! items cost far more memory than the bytes that were sent.

mod request;
mod span;
mod tags;

pub(crate) use request::{Budget, Request, Terms};
pub(crate) use span::{Span, SpanKind, Status};
pub(crate) use tags::{Tags, Value};

use crate::Reason;
use crate::cursor::{Cursor, shown_hex};
use crate::fault::{Fault, Result};

/// Validates UTF-8, but drops an incomplete last character. Some clients cut long values at any
/// byte.
pub(crate) fn text(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).or_else(|error| {
        let (valid, rest) = bytes.split_at(error.valid_up_to());
        if error.error_len().is_none() {
            return text(valid);
        }
        let problem = format!(
            "is not UTF-8 from its byte {} on ({}): send valid text",
            valid.len(),
            shown_hex(rest)
        );
        Err(Fault::rejected(Reason::InvalidUtf8, "", problem))
    })
}

/// Reads a trace id of 64 or 128 bits. A short id gets leading zeros.
pub(crate) fn trace_id(bytes: &[u8]) -> Result<u128> {
    if !matches!(bytes.len(), 0 | 8 | 16) {
        let problem = format!(
            "has {} bytes ({}): send 8 or 16",
            bytes.len(),
            shown_hex(bytes)
        );
        return Err(Fault::rejected(Reason::InvalidId, "", problem));
    }
    Ok(bytes.iter().fold(0, |id, byte| id << 8 | u128::from(*byte)))
}

/// Converts microseconds to nanoseconds.
pub(crate) fn nanos(micros: i64) -> Result<i64> {
    micros.checked_mul(1000).ok_or_else(|| {
        Fault::rejected(
            Reason::InvalidTimestamp,
            "",
            format!("is {micros}, which is out of range: send microseconds"),
        )
    })
}

/// Passes the current length-delimited protobuf field to `read`, and names the field in an error.
pub(crate) fn within<'a, T>(
    c: &mut Cursor<'a>,
    read: impl FnOnce(&'a [u8]) -> Result<T>,
) -> Result<T> {
    read(c.bytes()?).map_err(|fault| fault.under(c.name()))
}
