//! Decodes Jaeger's spans. `docs/jaeger-zipkin.md` lists how their fields become OTLP.
//!
//! Spans that are invalid or exceed a limit are dropped and counted.

mod protobuf;
mod span;
mod thrift;
mod thrift_reader;

use crate::translate::Request;
use crate::{DecodeOptions, Decoded, WireError};

/// Decodes a `jaeger.api_v2.PostSpansRequest`.
pub fn decode_protobuf(body: &[u8], options: &DecodeOptions) -> Result<Decoded, WireError> {
    let mut request = Request::new(&protobuf::TERMS, options);
    protobuf::read(body, &mut request).map_err(|fault| fault.into_error(body))?;
    request.decode()
}

/// Decodes a `Batch` of `jaeger.thrift`, in Thrift's binary protocol.
pub fn decode_thrift(body: &[u8], options: &DecodeOptions) -> Result<Decoded, WireError> {
    let mut request = Request::new(&thrift::TERMS, options);
    thrift::read(body, &mut request).map_err(|fault| match fault.into_error(body) {
        WireError::Malformed {
            path,
            offset,
            detail,
        } => WireError::Thrift(format!("{path} {detail} (byte {offset} of the request)")),
        other => other,
    })?;
    request.decode()
}

/// Returns whether a Content-Type header names Thrift's binary protocol.
pub fn is_thrift(content_type: &str) -> bool {
    let name = content_type
        .split(';')
        .next()
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase();
    matches!(
        &*name,
        "application/x-thrift" | "application/vnd.apache.thrift.binary"
    )
}
