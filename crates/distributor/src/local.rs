//! Lets the scraper and the ruler write samples in the remote write format, by a function call
//! instead of HTTP.

use std::time::Duration;

use bonghwa_model::{Signal, TenantId};
use bonghwa_wire::compress::Encoding;
use bonghwa_wire::remote_write::Version;
use bytes::Bytes;

use crate::http::describe;
use crate::metrics;
use crate::receive::{Message, Outcome, Receiver, Request};

/// The result of a write that was accepted, although some of its samples may have been rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Taken {
    /// The number of rejected samples. They must not be retried.
    pub lost: u64,
    /// The reason for the rejection.
    pub message: String,
    /// Whether all samples were dropped because another replica is elected.
    pub passed_over: bool,
}

impl From<Outcome> for Taken {
    fn from(outcome: Outcome) -> Self {
        match outcome.passed_over {
            None => Taken {
                lost: outcome.rejected,
                message: outcome.message,
                passed_over: false,
            },
            Some(message) => {
                let lost = outcome.written.samples + outcome.written.histograms;
                Taken {
                    lost,
                    message,
                    passed_over: true,
                }
            }
        }
    }
}

/// Why a write failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct WriteError {
    /// Whether a retry may succeed.
    pub retry: bool,
    /// How long to wait before a retry.
    pub after: Option<Duration>,
    /// The description of the error.
    pub message: String,
}

impl Receiver {
    /// Writes an uncompressed `io.prometheus.write.v2.Request`. On `Ok`, all samples are durable
    /// and readable, except those reported as lost. `key` is an idempotency key: a message that
    /// repeats an earlier key is not stored. `source` becomes the `protocol` label of the request
    /// counter.
    pub async fn write(
        &self,
        source: &str,
        tenant: &TenantId,
        message: Bytes,
        key: Bytes,
    ) -> Result<Taken, WriteError> {
        let request = Request {
            signal: Signal::Metrics,
            tenant: tenant.clone(),
            message: Message::RemoteWrite(Version::V2),
            encoding: Encoding::Identity,
            content_length: Some(message.len() as u64),
            body: message.into(),
            framed: false,
            key: Some(key),
        };
        let received = self
            .receive(request)
            .await
            .map_err(|error| describe(&error));
        let status = received
            .as_ref()
            .map_or_else(|(status, ..)| *status, |_| http::StatusCode::OK);
        metrics::REQUESTS
            .with_label_values(&[Signal::Metrics.as_str(), source, status.as_str()])
            .inc();
        received
            .map(Taken::from)
            .map_err(|(status, after, message)| WriteError {
                retry: status.is_server_error() || matches!(status.as_u16(), 408 | 429),
                after,
                message,
            })
    }
}

#[cfg(test)]
mod tests {
    use bonghwa_wire::remote_write::Written;

    use super::*;

    #[test]
    fn what_another_replica_sends_counts_as_lost() {
        let written = Written {
            samples: 3,
            histograms: 1,
            ..Default::default()
        };
        let outcome = Outcome {
            written,
            rejected: 2,
            message: "too old".into(),
            ..Default::default()
        };
        assert_eq!(
            Taken::from(outcome),
            Taken {
                lost: 2,
                message: "too old".into(),
                passed_over: false
            }
        );
        let outcome = Outcome {
            written,
            passed_over: Some("b is elected".into()),
            ..Default::default()
        };
        assert_eq!(
            Taken::from(outcome),
            Taken {
                lost: 4,
                message: "b is elected".into(),
                passed_over: true
            }
        );
    }
}
