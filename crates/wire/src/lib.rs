//! OTLP and Prometheus' remote write on the wire: from bytes to columnar batches, and back to
//! responses.
//!
//! Pure: no I/O, no clock, no async. A request goes through [`compress::decompress`], then
//! [`decode`] (protobuf) or [`decode_json`], and ends as a [`Decoded`]: the batch of valid records,
//! with a count and a message for the rejected ones. A request that is invalid as a whole is a
//! [`WireError`]. Remote write has [`remote_write::decode`]. [`loki`], [`jaeger`] and [`zipkin`]
//! translate their requests to OTLP first.
//!
//! Protobuf is decoded directly into the columns, because message structs would cost four times as
//! much. Unknown fields are skipped. If a non-repeated field appears twice, the last value wins.

mod any;
mod content;
mod cursor;
mod decoded;
mod distributions;
mod encode;
mod envelope;
mod error;
mod exemplars;
mod fault;
mod json;
mod logs;
mod metrics;
mod options;
mod raw_json;
mod resource;
mod rows;
mod schema;
mod series;
mod surrogates;
mod traces;
mod translate;

pub mod compress;
pub mod derived;
pub mod heartbeat;
pub mod jaeger;
pub mod loki;
pub mod remote_write;
pub mod response;
pub mod service_graph;
pub mod span_metrics;
pub mod zipkin;

pub use content::Format;
pub use decoded::{Decoded, Reason, Rejection};
pub use error::{GrpcCode, WireError};
pub use options::{AttributeLimits, DecodeOptions, ReplicaLabels};

use bonghwa_model::Signal;
use bonghwa_model::batch::Batch;
use bonghwa_model::logs::LogBatch;
use bonghwa_model::refs::Arena;
use bonghwa_model::spans::SpanBatch;

use envelope::{Sink, Walk};
use metrics::MetricSink;

/// Decodes an OTLP protobuf request of logs, metrics or traces.
///
/// Records that break a rule or a limit are dropped and counted. The whole request fails if it is
/// invalid protobuf, or if it exceeds a per-request limit.
pub fn decode(signal: Signal, bytes: &[u8], options: &DecodeOptions) -> Result<Decoded, WireError> {
    match signal {
        Signal::Logs => walk::<LogBatch>(bytes, options, Batch::Logs),
        Signal::Metrics => {
            walk::<MetricSink<'_>>(bytes, options, |sink| Batch::Metrics(sink.batch))
        }
        Signal::Traces => walk::<SpanBatch>(bytes, options, Batch::Traces),
    }
}

/// Decodes an OTLP request in JSON.
///
/// Invalid JSON, or JSON without OTLP's structure, is an error that names the position. Otherwise
/// it behaves like [`decode`], which it calls.
pub fn decode_json(
    signal: Signal,
    text: &[u8],
    options: &DecodeOptions,
) -> Result<Decoded, WireError> {
    let bytes = json::to_protobuf(
        envelope::Envelope::of(signal).request(),
        &surrogates::mended(text),
        options.max_depth,
    )?;
    decode(signal, &bytes, options)
}

/// Decodes an OTLP request as protobuf or JSON, according to its Content-Type.
pub fn decode_as(
    format: Format,
    signal: Signal,
    body: &[u8],
    options: &DecodeOptions,
) -> Result<Decoded, WireError> {
    match format {
        Format::Protobuf => decode(signal, body, options),
        Format::Json => decode_json(signal, body, options),
    }
}

fn walk<'a, S: Sink<'a> + Default>(
    bytes: &'a [u8],
    options: &'a DecodeOptions,
    batch: impl FnOnce(S) -> Batch,
) -> Result<Decoded, WireError> {
    let pass = |strict| {
        let mut sink = S::default();
        // Reserve half of the request's size for text, which is usually enough.
        sink.parts().1.arena = Arena::with_capacity((bytes.len() / 2).min(options.max_text_bytes));
        let mut walk = Walk::new(S::SIGNAL, options, strict);
        walk.request(bytes, &mut sink)
            .map_err(|f| f.into_error(bytes))?;
        Ok((sink, walk))
    };
    let (mut sink, mut done) = pass(false)?;
    if done.rows.recheck || simdutf8::basic::from_utf8(sink.parts().1.arena.as_bytes()).is_err() {
        // Some text may be invalid UTF-8. Decode again and check each string, to find the affected
        // records. See `Rows::text`.
        drop((sink, done));
        (sink, done) = pass(true)?;
    }
    Ok(Decoded {
        batch: batch(sink),
        rejected: done.tally.rejected,
        reasons: done.tally.reasons,
        cut_values: done.rows.cut_values,
        dropped_ids: done.rows.dropped_ids,
    })
}
