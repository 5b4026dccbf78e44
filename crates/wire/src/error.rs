//! Errors that reject a whole request, and their HTTP and gRPC status codes.

/// Why a whole request was refused. Retrying the same bytes cannot succeed.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum WireError {
    /// The body is not a valid protobuf message of the expected type.
    #[error(
        "{path} {detail} (byte {offset} of the request): send the whole message, encoded as protobuf"
    )]
    Malformed {
        /// The path of the invalid field within the request.
        path: String,
        /// The byte offset of the error in the decompressed request.
        offset: usize,
        /// The description of the error.
        detail: String,
    },
    /// The text is not valid JSON, or has the wrong structure.
    #[error(
        "{path}: {detail}: send an OTLP request in the JSON encoding of the OTLP specification"
    )]
    Json {
        /// The path of the invalid field. `$` is the request itself.
        path: String,
        /// The description of the JSON error, with its line and column.
        detail: String,
    },
    /// The text is not a Loki push request.
    #[error(
        r#"{0}: send {{"streams": [{{"stream": {{"name": "value"}}, "values": [["Unix nanoseconds", "line"]]}}]}}"#
    )]
    Push(String),
    /// The body is not a batch of Jaeger's spans.
    #[error("{0}: send one Jaeger batch in Thrift's binary protocol")]
    Thrift(String),
    /// The text is not a list of Zipkin's spans.
    #[error(
        "{0}: send a JSON array of Zipkin v2 spans, or set Content-Type to application/x-protobuf"
    )]
    Zipkin(String),
    /// The request exceeds a size limit.
    #[error("{what} is over the limit of {limit}: send smaller batches, or raise {setting}")]
    TooLarge {
        /// Describes which part of the request is too large.
        what: String,
        /// The value of the exceeded limit.
        limit: usize,
        /// The setting that raises the limit.
        setting: &'static str,
    },
    /// The body does not decompress.
    #[error(
        "the body is not valid {encoding}: {detail}: compress it as Content-Encoding says, or send it as it is"
    )]
    Compression {
        /// The name of the compression, as in the Content-Encoding header.
        encoding: &'static str,
        /// The decompressor's error message.
        detail: String,
    },
    /// The Content-Encoding is not supported.
    #[error("Content-Encoding {0:?} is not supported: use one of {list}", list = crate::compress::ACCEPTED)]
    UnsupportedEncoding(String),
    /// The Content-Type is not supported.
    #[error("Content-Type {0:?} is not supported: use application/x-protobuf or application/json")]
    UnsupportedMediaType(String),
    /// The Content-Type does not match any supported version of remote write.
    #[error(
        "Content-Type {0:?} is not supported: use application/x-protobuf, with proto=prometheus.WriteRequest \
         or proto=io.prometheus.write.v2.Request"
    )]
    UnsupportedMessage(String),
    /// The Content-Type of a request to Jaeger's path is not Thrift.
    #[error(
        "Content-Type {0:?} is not supported: use application/x-thrift, or send OTLP to /v1/traces"
    )]
    NotThrift(String),
}

/// The gRPC status codes for rejected requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum GrpcCode {
    /// The gRPC code `INVALID_ARGUMENT`.
    InvalidArgument = 3,
    /// The gRPC code `RESOURCE_EXHAUSTED`. It is sent without `RetryInfo`, so the client must not
    /// retry.
    ResourceExhausted = 8,
    /// The gRPC code `UNIMPLEMENTED`.
    Unimplemented = 12,
}

impl WireError {
    /// Returns the HTTP status code.
    pub fn status(&self) -> u16 {
        match self {
            WireError::Malformed { .. }
            | WireError::Json { .. }
            | WireError::Push(_)
            | WireError::Thrift(_)
            | WireError::Zipkin(_)
            | WireError::Compression { .. } => 400,
            WireError::TooLarge { .. } => 413,
            WireError::UnsupportedEncoding(_)
            | WireError::UnsupportedMediaType(_)
            | WireError::UnsupportedMessage(_)
            | WireError::NotThrift(_) => 415,
        }
    }

    /// Returns the gRPC status code.
    pub fn grpc_code(&self) -> GrpcCode {
        match self {
            WireError::Malformed { .. }
            | WireError::Json { .. }
            | WireError::Push(_)
            | WireError::Thrift(_)
            | WireError::Zipkin(_)
            | WireError::Compression { .. } => GrpcCode::InvalidArgument,
            WireError::TooLarge { .. } => GrpcCode::ResourceExhausted,
            WireError::UnsupportedEncoding(_)
            | WireError::UnsupportedMediaType(_)
            | WireError::UnsupportedMessage(_)
            | WireError::NotThrift(_) => GrpcCode::Unimplemented,
        }
    }

    /// Returns a short name for metrics that count discarded requests.
    pub fn reason(&self) -> &'static str {
        match self {
            WireError::Malformed { .. } => "malformed_protobuf",
            WireError::Json { .. } | WireError::Push(_) | WireError::Zipkin(_) => "malformed_json",
            WireError::Thrift(_) => "malformed_thrift",
            WireError::TooLarge { .. } => "too_large",
            WireError::Compression { .. } => "malformed_compression",
            WireError::UnsupportedEncoding(_) => "unsupported_encoding",
            WireError::UnsupportedMediaType(_)
            | WireError::UnsupportedMessage(_)
            | WireError::NotThrift(_) => "unsupported_media_type",
        }
    }
}
