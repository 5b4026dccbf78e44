//! The interface that meta offers to all other roles.

use async_trait::async_trait;
use futures::stream::BoxStream;

use crate::{RpcError, v1};

/// Meta: the local node, a gRPC client of one node, or a client that first finds the leader.
#[async_trait]
pub trait MetaClient: Send + Sync {
    /// Runs a command and returns once it is durable on a quorum. A disallowed command is not an
    /// error: its result carries a rejection.
    async fn execute(&self, command: v1::Command) -> Result<v1::CommandResult, RpcError>;

    /// Reports to the leader that a node is alive.
    async fn heartbeat(
        &self,
        node: u64,
        incarnation: u64,
    ) -> Result<v1::HeartbeatResponse, RpcError>;

    /// Streams the changes after `from_version` in order. If meta no longer has them, the stream
    /// starts with a snapshot, in one or more pieces. A watcher that falls too far behind gets a
    /// new snapshot.
    async fn watch(
        &self,
        from_version: u64,
    ) -> Result<BoxStream<'static, Result<v1::Event, RpcError>>, RpcError>;
}
