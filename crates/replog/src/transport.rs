//! Carries messages between the nodes of a group as opaque bytes.

use async_trait::async_trait;
use bytes::Bytes;

use crate::NodeId;

/// The kind of a request. Each variant's number is sent over the network, so it is part of the
/// protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum RpcKind {
    /// Sends entries or a heartbeat to a follower.
    Append = 1,
    /// Requests a vote in an election.
    Vote = 2,
    /// Asks whether the node would grant a vote.
    PreVote = 3,
    /// Sends a snapshot instead of entries.
    Snapshot = 4,
    /// Asks the node to become the leader.
    TransferLeader = 5,
    /// Sends a piece of a large [`RpcKind::Snapshot`] message.
    SnapshotPiece = 6,
}

impl RpcKind {
    /// Returns the number that stands for the kind in a message.
    pub fn as_u8(self) -> u8 {
        self as u8
    }

    /// Returns the kind with this number, or `None` if this build does not know it.
    pub fn from_u8(number: u8) -> Option<Self> {
        [
            Self::Append,
            Self::Vote,
            Self::PreVote,
            Self::Snapshot,
            Self::TransferLeader,
            Self::SnapshotPiece,
        ]
        .into_iter()
        .find(|kind| kind.as_u8() == number)
    }
}

/// Why a call to another node failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TransportError {
    /// The node could not be reached. The sender waits briefly before the next attempt.
    #[error("node {target} at {addr} cannot be reached: {message}")]
    Unreachable {
        /// The id of the target node.
        target: NodeId,
        /// The address that was tried.
        addr: String,
        /// The network error.
        message: String,
    },
    /// The node was reached and answered with an error, such as that it does not have the group.
    #[error("node {target} refused: {message}")]
    Refused {
        /// The id of the target node.
        target: NodeId,
        /// The node's error message.
        message: String,
    },
}

/// Sends a message to a node and returns the result of its
/// [`Host::handle_rpc`](crate::Host::handle_rpc). The caller enforces timeouts by dropping the
/// future.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends `body` to the group on the node and waits for the answer.
    async fn call(
        &self,
        target: NodeId,
        addr: &str,
        group: &str,
        kind: RpcKind,
        body: Bytes,
    ) -> Result<Bytes, TransportError>;
}
