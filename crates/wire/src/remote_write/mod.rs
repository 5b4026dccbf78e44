//! Decodes Prometheus' remote write 1.0 and 2.0 into a batch. [`bonghwa_model::prometheus`] defines
//! how series are stored.
//!
//! [`Version::parse`] finds the message type, and [`decode`] decodes the body. An invalid series is
//! dropped, with a message that names the series and the field. The other series are kept. Labels
//! are sorted if necessary, and empty ones are ignored.

mod exemplars;
mod histograms;
mod labels;
mod metadata;
mod schema;
mod sink;
mod times;
mod v1;
mod v2;

pub use metadata::metadata_batch;

use bonghwa_model::prometheus::Metadata;

use crate::{DecodeOptions, Decoded, WireError};
use sink::Sink;

/// The version of the remote write protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// Version 1, with the message `prometheus.WriteRequest`.
    V1,
    /// Version 2, with the message `io.prometheus.write.v2.Request`.
    V2,
}

impl Version {
    /// Reads a Content-Type header. A missing header or message name means version 1, because old
    /// clients send neither.
    pub fn parse(header: &str) -> Result<Version, WireError> {
        let unknown = || {
            Err(WireError::UnsupportedMessage(
                header.chars().take(100).collect(),
            ))
        };
        let mut parts = header.split(';').map(str::trim);
        let name = parts.next().unwrap_or_default();
        if !["", "application/x-protobuf"]
            .iter()
            .any(|known| name.eq_ignore_ascii_case(known))
        {
            return unknown();
        }
        for part in parts {
            let Some((key, value)) = part.split_once('=') else {
                continue;
            };
            if !key.trim().eq_ignore_ascii_case("proto") {
                continue;
            }
            return match value.trim().trim_matches('"') {
                "prometheus.WriteRequest" => Ok(Version::V1),
                "io.prometheus.write.v2.Request" => Ok(Version::V2),
                _ => unknown(),
            };
        }
        Ok(Version::V1)
    }
}

/// Counts the accepted samples, histograms and exemplars. Remote write 2.0 reports these counts in
/// its response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// The number of accepted float samples.
    pub samples: u64,
    /// The number of accepted native histograms.
    pub histograms: u64,
    /// The number of accepted exemplars.
    pub exemplars: u64,
}

/// A decoded request.
#[derive(Clone, Debug)]
pub struct Received {
    /// The batch of accepted samples and histograms, and the counts of rejected ones.
    pub decoded: Decoded,
    /// The numbers of accepted samples, histograms and exemplars.
    pub written: Written,
    /// The request's metric metadata. It is not part of the batch, because senders repeat it.
    /// [`metadata_batch`] builds rows for the entries that should be stored.
    pub metadata: Vec<Metadata>,
    /// The Prometheus server that sent the request, if the labels identify it. See
    /// [`crate::DecodeOptions::replicas`].
    pub replica: Option<Replica>,
}

/// One Prometheus server of a high-availability group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    /// The name of the group.
    pub cluster: String,
    /// The name of the Prometheus server.
    pub name: String,
}

/// Decodes a request.
pub fn decode(
    version: Version,
    bytes: &[u8],
    options: &DecodeOptions,
) -> Result<Received, WireError> {
    let mut sink = Sink::new(options);
    sink.reserve(bytes.len());
    let walked = match version {
        Version::V1 => v1::walk(bytes, &mut sink),
        Version::V2 => v2::walk(bytes, &mut sink),
    };
    walked
        .and_then(|()| sink.finish())
        .map_err(|fault| fault.into_error(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_types() {
        for (header, expected) in [
            ("application/x-protobuf", Some(Version::V1)),
            ("", Some(Version::V1)),
            (
                "application/x-protobuf;proto=prometheus.WriteRequest",
                Some(Version::V1),
            ),
            (
                "application/x-protobuf;proto=io.prometheus.write.v2.Request",
                Some(Version::V2),
            ),
            (
                "Application/X-Protobuf; charset=x; Proto=\"io.prometheus.write.v2.Request\"",
                Some(Version::V2),
            ),
            (
                "application/x-protobuf;proto=io.prometheus.write.v3.Request",
                None,
            ),
            ("application/x-protobuf;proto=", None),
            ("application/json", None),
            ("text/plain", None),
        ] {
            let found = Version::parse(header);
            assert_eq!(found.as_ref().ok(), expected.as_ref(), "{header}");
            if let Err(error) = found {
                assert_eq!(error.status(), 415);
                assert!(
                    error.to_string().contains("prometheus.WriteRequest"),
                    "{error}"
                );
            }
        }
    }
}
