//! Decodes the spans of Zipkin's API v2. `docs/jaeger-zipkin.md` lists how their fields become
//! OTLP.

mod embedded;
mod json;
mod protobuf;
mod shared;
mod span;

use bonghwa_model::batch::Batch;

use crate::translate::Request;
use crate::{DecodeOptions, Decoded, Format, WireError};

/// Decodes a list of spans. Spans that are invalid or exceed a limit are dropped and counted.
pub fn decode(format: Format, body: &[u8], options: &DecodeOptions) -> Result<Decoded, WireError> {
    let mut request = Request::new(
        if format == Format::Json {
            &json::TERMS
        } else {
            &protobuf::TERMS
        },
        options,
    );
    match format {
        Format::Protobuf => {
            protobuf::read(body, &mut request).map_err(|fault| fault.into_error(body))?
        }
        Format::Json => json::read(body, &mut request)?,
    }
    let mut decoded = request.decode()?;
    if let Batch::Traces(spans) = &mut decoded.batch {
        shared::move_children(spans);
    }
    Ok(decoded)
}
