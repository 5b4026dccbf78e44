//! Errors of calls between roles. They are the same for local and remote calls.

use std::error::Error;
use std::time::Duration;

use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, ConnectError, Status, TimeoutExpired};

const KIND: &str = "bonghwa-error";
const RETRY_AFTER: &str = "bonghwa-retry-after-ms";
const LEADER: &str = "bonghwa-leader";
/// The maximum message length. Even if percent-encoding triples it, it stays below HTTP/2's usual
/// 16 KiB header limit.
const MAX_MESSAGE: usize = 4096;

/// A call to another role that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RpcError {
    /// The kind of failure, which determines how the caller can react.
    pub kind: RpcErrorKind,
    /// A human-readable message.
    pub message: String,
}

/// The kinds of failure, by how a caller can react.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RpcErrorKind {
    /// The callee has no memory for more work. The call had no effect.
    Overloaded {
        /// The suggested retry delay, if any.
        retry_after: Option<Duration>,
    },
    /// Only the leader may do this; nothing was done.
    NotLeader {
        /// The leader's HOST:PORT, if known.
        leader: Option<String>,
    },
    /// Connecting to the callee failed. The call had no effect.
    Unreachable,
    /// The callee stopped or the connection broke. The call may have taken effect.
    Unavailable,
    /// The called node does not have the named partition, node or object.
    NotFound,
    /// The partition is sealed and does not have this batch. The call had no effect. A newer ring
    /// routes the batch to another partition.
    Sealed,
    /// The watermark is below the retained entries, or is no longer the partition's. Retry with a
    /// newer catalog.
    StaleWatermark,
    /// The request can never succeed as it is.
    Invalid,
    /// The called node had an internal error.
    Internal,
    /// No response arrived in time. The call may have taken effect.
    Timeout,
}

impl RpcError {
    /// Creates an error of the given kind.
    pub fn new(kind: RpcErrorKind, message: impl Into<String>) -> Self {
        RpcError {
            kind,
            message: message.into(),
        }
    }

    /// Creates an error for a request that can never succeed unchanged.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(RpcErrorKind::Invalid, message)
    }

    /// Creates an error for an internal failure of the called node.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(RpcErrorKind::Internal, message)
    }

    /// Creates an error for a partition, node or object that the called node does not have.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(RpcErrorKind::NotFound, message)
    }

    /// Creates an error for a called node that has stopped.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(RpcErrorKind::Unavailable, message)
    }

    /// Creates an error for a response that did not arrive in time.
    pub fn timeout(message: impl Into<String>) -> Self {
        Self::new(RpcErrorKind::Timeout, message)
    }

    /// Returns whether the same request may succeed later or elsewhere. It may already have taken
    /// effect, so retry a non-idempotent request only if [`had_no_effect`](Self::had_no_effect) is
    /// also true.
    pub fn is_retryable(&self) -> bool {
        match self.kind {
            RpcErrorKind::Overloaded { .. }
            | RpcErrorKind::NotLeader { .. }
            | RpcErrorKind::Unreachable
            | RpcErrorKind::Unavailable
            | RpcErrorKind::Timeout => true,
            // These need a different request, built from a newer catalog.
            RpcErrorKind::StaleWatermark | RpcErrorKind::Sealed => false,
            RpcErrorKind::NotFound | RpcErrorKind::Invalid | RpcErrorKind::Internal => false,
        }
    }

    /// Returns whether the callee surely did nothing.
    pub fn had_no_effect(&self) -> bool {
        match self.kind {
            RpcErrorKind::Overloaded { .. }
            | RpcErrorKind::NotLeader { .. }
            | RpcErrorKind::Unreachable
            | RpcErrorKind::NotFound
            | RpcErrorKind::Sealed
            | RpcErrorKind::StaleWatermark
            | RpcErrorKind::Invalid => true,
            RpcErrorKind::Unavailable | RpcErrorKind::Internal | RpcErrorKind::Timeout => false,
        }
    }
}

impl RpcErrorKind {
    /// Returns the name of the kind: on the wire, in metrics and in logs.
    pub fn as_str(&self) -> &'static str {
        match self {
            RpcErrorKind::Overloaded { .. } => "overloaded",
            RpcErrorKind::NotLeader { .. } => "not_leader",
            RpcErrorKind::Unreachable => "unreachable",
            RpcErrorKind::Unavailable => "unavailable",
            RpcErrorKind::NotFound => "not_found",
            RpcErrorKind::Sealed => "sealed",
            RpcErrorKind::StaleWatermark => "stale_watermark",
            RpcErrorKind::Invalid => "invalid",
            RpcErrorKind::Internal => "internal",
            RpcErrorKind::Timeout => "timeout",
        }
    }

    /// Returns the status code for generic gRPC clients.
    fn code(&self) -> Code {
        match self {
            RpcErrorKind::Overloaded { .. } => Code::ResourceExhausted,
            RpcErrorKind::NotLeader { .. }
            | RpcErrorKind::Unreachable
            | RpcErrorKind::Unavailable => Code::Unavailable,
            RpcErrorKind::NotFound => Code::NotFound,
            RpcErrorKind::StaleWatermark | RpcErrorKind::Sealed => Code::FailedPrecondition,
            RpcErrorKind::Invalid => Code::InvalidArgument,
            RpcErrorKind::Internal => Code::Internal,
            RpcErrorKind::Timeout => Code::DeadlineExceeded,
        }
    }

    fn from_metadata(metadata: &MetadataMap) -> Option<Self> {
        let text = |name| {
            metadata
                .get(name)
                .and_then(|v: &AsciiMetadataValue| v.to_str().ok())
        };
        Some(match text(KIND)? {
            "overloaded" => {
                let millis = text(RETRY_AFTER).and_then(|v| v.parse().ok());
                RpcErrorKind::Overloaded {
                    retry_after: millis.map(Duration::from_millis),
                }
            }
            "not_leader" => RpcErrorKind::NotLeader {
                leader: text(LEADER).map(str::to_owned),
            },
            "unreachable" => RpcErrorKind::Unreachable,
            "unavailable" => RpcErrorKind::Unavailable,
            "not_found" => RpcErrorKind::NotFound,
            "sealed" => RpcErrorKind::Sealed,
            "stale_watermark" => RpcErrorKind::StaleWatermark,
            "invalid" => RpcErrorKind::Invalid,
            "internal" => RpcErrorKind::Internal,
            "timeout" => RpcErrorKind::Timeout,
            _ => return None,
        })
    }

    /// Derives the kind for a status from the transport, or from a newer release with an unknown
    /// kind.
    fn from_status(status: &Status) -> Self {
        if caused_by::<ConnectError>(status) {
            return RpcErrorKind::Unreachable;
        }
        if caused_by::<TimeoutExpired>(status) {
            return RpcErrorKind::Timeout;
        }
        // A status with a source was created locally for a broken connection. A status from the
        // callee has no source.
        if status.source().is_some() {
            return RpcErrorKind::Unavailable;
        }
        match status.code() {
            Code::Unavailable | Code::Cancelled | Code::Aborted | Code::Unknown => {
                RpcErrorKind::Unavailable
            }
            // The transport uses these codes for oversized messages. Our own overload errors carry
            // an explicit kind.
            Code::ResourceExhausted | Code::OutOfRange => RpcErrorKind::Invalid,
            Code::NotFound => RpcErrorKind::NotFound,
            Code::FailedPrecondition => RpcErrorKind::StaleWatermark,
            Code::InvalidArgument => RpcErrorKind::Invalid,
            Code::DeadlineExceeded => RpcErrorKind::Timeout,
            _ => RpcErrorKind::Internal,
        }
    }
}

fn caused_by<E: Error + 'static>(status: &Status) -> bool {
    causes(status).any(|error| error.is::<E>())
}

fn causes(status: &Status) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(status.source(), |error| (**error).source())
}

impl From<RpcError> for Status {
    fn from(error: RpcError) -> Self {
        let mut metadata = MetadataMap::new();
        metadata.insert(KIND, AsciiMetadataValue::from_static(error.kind.as_str()));
        match &error.kind {
            RpcErrorKind::Overloaded {
                retry_after: Some(after),
            } => {
                let millis = u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
                metadata.insert(RETRY_AFTER, AsciiMetadataValue::from(millis));
            }
            RpcErrorKind::NotLeader {
                leader: Some(leader),
            } => {
                // An address that is not a valid header value is unusable anyway, so omit it.
                if let Ok(value) = leader.parse() {
                    metadata.insert(LEADER, value);
                }
            }
            _ => {}
        }
        let mut message = error.message;
        message.truncate(message.floor_char_boundary(MAX_MESSAGE));
        Status::with_metadata(error.kind.code(), message, metadata)
    }
}

impl From<Status> for RpcError {
    fn from(status: Status) -> Self {
        let kind = RpcErrorKind::from_metadata(status.metadata())
            .unwrap_or_else(|| RpcErrorKind::from_status(&status));
        let mut message = match status.message() {
            "" => format!("the call failed with the gRPC status {:?}", status.code()),
            message => message.to_owned(),
        };
        // For a broken connection, the reason is in the status's chain of causes.
        for cause in causes(&status).map(ToString::to_string) {
            if !message.contains(&cause) {
                message = format!("{message}: {cause}");
            }
        }
        RpcError { kind, message }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_survive_a_status() {
        for kind in [
            RpcErrorKind::Overloaded { retry_after: None },
            RpcErrorKind::Overloaded {
                retry_after: Some(Duration::from_millis(1500)),
            },
            RpcErrorKind::NotLeader { leader: None },
            RpcErrorKind::NotLeader {
                leader: Some("10.0.0.7:7801".into()),
            },
            RpcErrorKind::Unreachable,
            RpcErrorKind::Unavailable,
            RpcErrorKind::NotFound,
            RpcErrorKind::StaleWatermark,
            RpcErrorKind::Invalid,
            RpcErrorKind::Internal,
            RpcErrorKind::Timeout,
        ] {
            let error = RpcError::new(kind, "partition is 봉화: choose another");
            assert_eq!(RpcError::from(Status::from(error.clone())), error);
        }
    }

    #[test]
    fn foreign_statuses_have_a_kind() {
        for (status, kind) in [
            (Status::unavailable("gone"), RpcErrorKind::Unavailable),
            (
                Status::resource_exhausted("too large"),
                RpcErrorKind::Invalid,
            ),
            (Status::deadline_exceeded("slow"), RpcErrorKind::Timeout),
            (Status::unimplemented("old"), RpcErrorKind::Internal),
        ] {
            assert_eq!(RpcError::from(status).kind, kind);
        }
    }

    #[test]
    fn long_messages_are_cut_between_characters() {
        let status = Status::from(RpcError::internal("봉".repeat(3000)));
        assert!(status.message().len() <= MAX_MESSAGE && status.message().len() > MAX_MESSAGE - 3);
    }
}
