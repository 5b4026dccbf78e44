//! The protobuf messages of remote read, from Prometheus' `remote.proto` and `types.proto`.

use prost::Message;

use crate::error::ApiError;

#[derive(Clone, PartialEq, Message)]
pub(super) struct ReadRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) queries: Vec<Query>,
    /// The [`ResponseType`] values that the client accepts, in order of preference.
    #[prost(int32, repeated, tag = "2")]
    pub(super) accepted_response_types: Vec<i32>,
}

/// Requests the samples of one selector in a time range.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Query {
    /// The start of the range in Unix milliseconds, inclusive.
    #[prost(int64, tag = "1")]
    pub(super) start_timestamp_ms: i64,
    /// The end of the range in Unix milliseconds, inclusive.
    #[prost(int64, tag = "2")]
    pub(super) end_timestamp_ms: i64,
    #[prost(message, repeated, tag = "3")]
    pub(super) matchers: Vec<LabelMatcher>,
}

/// A condition on a label.
#[derive(Clone, PartialEq, Message)]
pub(super) struct LabelMatcher {
    /// The operator: 0 is `=`, 1 is `!=`, 2 is `=~`, and 3 is `!~`.
    #[prost(int32, tag = "1")]
    pub(super) kind: i32,
    #[prost(string, tag = "2")]
    pub(super) name: String,
    #[prost(string, tag = "3")]
    pub(super) value: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResponseType {
    /// One message with all samples.
    Samples = 0,
    /// A stream of messages with chunks.
    StreamedXorChunks = 1,
}

impl ReadRequest {
    /// Returns the client's most preferred response type that we support.
    pub(super) fn response_type(&self) -> Result<ResponseType, ApiError> {
        let known = [ResponseType::Samples, ResponseType::StreamedXorChunks];
        match &self.accepted_response_types[..] {
            // Old clients list no accepted response types, and expect plain samples.
            [] => Ok(ResponseType::Samples),
            accepted => {
                let found = accepted
                    .iter()
                    .find_map(|number| known.into_iter().find(|kind| *kind as i32 == *number));
                found.ok_or_else(|| {
                    ApiError::bad(format!(
                        "accepted_response_types is {accepted:?}: it must have SAMPLES (0) or STREAMED_XOR_CHUNKS (1)"
                    ))
                })
            }
        }
    }

    /// Returns whether the client accepts this response type.
    pub(super) fn accepts(&self, kind: ResponseType) -> bool {
        self.accepted_response_types.contains(&(kind as i32))
    }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Label {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) value: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    pub(super) labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub(super) samples: Vec<Sample>,
    #[prost(message, repeated, tag = "4")]
    pub(super) histograms: Vec<Histogram>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Sample {
    #[prost(double, tag = "1")]
    pub(super) value: f64,
    /// The time of the sample, in Unix milliseconds.
    #[prost(int64, tag = "2")]
    pub(super) timestamp: i64,
}

/// A native histogram. Its counts are integers, unless a float field is set.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Histogram {
    #[prost(uint64, optional, tag = "1")]
    pub(super) count_int: Option<u64>,
    #[prost(double, optional, tag = "2")]
    pub(super) count_float: Option<f64>,
    #[prost(double, tag = "3")]
    pub(super) sum: f64,
    #[prost(sint32, tag = "4")]
    pub(super) schema: i32,
    #[prost(double, tag = "5")]
    pub(super) zero_threshold: f64,
    #[prost(uint64, optional, tag = "6")]
    pub(super) zero_count_int: Option<u64>,
    #[prost(double, optional, tag = "7")]
    pub(super) zero_count_float: Option<f64>,
    #[prost(message, repeated, tag = "8")]
    pub(super) negative_spans: Vec<Span>,
    #[prost(sint64, repeated, tag = "9")]
    pub(super) negative_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "10")]
    pub(super) negative_counts: Vec<f64>,
    #[prost(message, repeated, tag = "11")]
    pub(super) positive_spans: Vec<Span>,
    #[prost(sint64, repeated, tag = "12")]
    pub(super) positive_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "13")]
    pub(super) positive_counts: Vec<f64>,
    /// Whether the counter was reset: 0 is unknown, 1 is yes, 2 is no, and 3 means a gauge.
    #[prost(int32, tag = "14")]
    pub(super) reset_hint: i32,
    /// The time of the sample, in Unix milliseconds.
    #[prost(int64, tag = "15")]
    pub(super) timestamp: i64,
    #[prost(double, repeated, tag = "16")]
    pub(super) custom_values: Vec<f64>,
}

/// A range of consecutive histogram buckets.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct Span {
    /// The gap after the previous range of histogram buckets. For the first range, it is the first
    /// bucket's index.
    #[prost(sint32, tag = "1")]
    pub(super) offset: i32,
    #[prost(uint32, tag = "2")]
    pub(super) length: u32,
}

/// A message of a streamed answer.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ChunkedReadResponse {
    #[prost(message, repeated, tag = "1")]
    pub(super) chunked_series: Vec<ChunkedSeries>,
    #[prost(int64, tag = "2")]
    pub(super) query_index: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ChunkedSeries {
    #[prost(message, repeated, tag = "1")]
    pub(super) labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub(super) chunks: Vec<Chunk>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Chunk {
    /// The time of the first sample, in Unix milliseconds.
    #[prost(int64, tag = "1")]
    pub(super) min_time_ms: i64,
    /// The time of the last sample, in Unix milliseconds.
    #[prost(int64, tag = "2")]
    pub(super) max_time_ms: i64,
    /// The encoding is always [`Chunk::XOR`].
    #[prost(int32, tag = "3")]
    pub(super) encoding: i32,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) data: Vec<u8>,
}

impl Chunk {
    /// The encoding of float chunks.
    pub(super) const XOR: i32 = 1;
}

/// Returns a series' labels as messages, sorted by name.
pub(super) fn labels(labels: &bonghwa_timeseries::Labels) -> Vec<Label> {
    labels
        .iter()
        .map(|(name, value)| Label {
            name: name.to_owned(),
            value: value.to_owned(),
        })
        .collect()
}
