//! Decodes requests to Loki's push API. Each is converted to an OTLP request, and passed to the
//! OTLP decoder.
//!
//! Stream labels become resource attributes, and structured metadata becomes record attributes. A
//! line that the Collector's `loki` exporter wrapped in JSON is unwrapped.

mod labels;
pub mod level;
mod read;
mod record;
mod request;

pub use labels::is_stream_label;

use crate::{DecodeOptions, Decoded, Format, WireError};

/// The name-value pairs of labels or structured metadata.
type Pairs = Vec<(String, String)>;

/// Decodes an uncompressed Loki push request. Entries that are invalid or exceed a limit are
/// dropped and counted.
pub fn decode(format: Format, body: &[u8], options: &DecodeOptions) -> Result<Decoded, WireError> {
    let mut request = request::Request::new(options);
    match format {
        Format::Protobuf => {
            read::protobuf(body, &mut request).map_err(|fault| fault.into_error(body))?
        }
        Format::Json => read::json(body, &mut request)?,
    }
    request.decode()
}
