//! Where scrapes are written.
//!
//! The sink is a distributor in the same process, so there is one write path, and a retried scrape
//! is stored once. Rate limits therefore apply to each scraper.

use std::time::Duration;

use async_trait::async_trait;
use bonghwa_model::TenantId;
use bytes::Bytes;

/// Takes messages of remote write.
#[async_trait]
pub trait Sink: Send + Sync {
    /// Writes an uncompressed `io.prometheus.write.v2.Request`. On `Ok`, all samples except the
    /// rejected ones are durable and readable. Messages with the same key count as duplicates and
    /// are stored once.
    async fn write(
        &self,
        tenant: &TenantId,
        message: Bytes,
        key: Bytes,
    ) -> Result<Rejected, SinkError>;
}

/// The rejected part of a message. It must not be retried.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rejected {
    /// The number of rejected samples. They must not be retried.
    pub count: u64,
    /// The reason for the rejection.
    pub message: String,
    /// Whether all samples were dropped because another replica is elected.
    pub passed_over: bool,
}

/// Why a write failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct SinkError {
    /// Whether a retry may succeed.
    pub retry: bool,
    /// How long to wait before a retry.
    pub after: Option<Duration>,
    /// The description of the error.
    pub message: String,
}
