//! Placeholders for roles that are not open yet. The gRPC listener starts before the roles, because
//! meta needs it. Until a role opens, its callers get a retryable error.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bonghwa_model::TenantId;
use bonghwa_protocol::{EncodedBatch, GraphClient, IngesterClient, MetaClient, RpcError, v1};
use futures::stream::BoxStream;

/// A role that opens later, or never on this node.
pub struct DeferredRole<T: ?Sized>(OnceLock<Arc<T>>);

impl<T: ?Sized> DeferredRole<T> {
    /// Creates a placeholder for a role that is not open yet.
    pub fn new() -> Arc<Self> {
        Arc::new(DeferredRole(OnceLock::new()))
    }

    /// Sets the role. Only the first call has an effect.
    pub fn open(&self, role: Arc<T>) {
        // Each role is opened in one place.
        let _ = self.0.set(role);
    }

    fn get(&self) -> Result<&Arc<T>, RpcError> {
        self.0.get().ok_or_else(|| {
            // Unreachable: nothing was done, and another node may be asked.
            RpcError::new(
                bonghwa_protocol::RpcErrorKind::Unreachable,
                "this node is starting, or does not run this role",
            )
        })
    }
}

#[async_trait]
impl MetaClient for DeferredRole<dyn MetaClient> {
    async fn execute(&self, command: v1::Command) -> Result<v1::CommandResult, RpcError> {
        self.get()?.execute(command).await
    }

    async fn heartbeat(
        &self,
        node: u64,
        incarnation: u64,
    ) -> Result<v1::HeartbeatResponse, RpcError> {
        self.get()?.heartbeat(node, incarnation).await
    }

    async fn watch(
        &self,
        from_version: u64,
    ) -> Result<BoxStream<'static, Result<v1::Event, RpcError>>, RpcError> {
        self.get()?.watch(from_version).await
    }
}

#[async_trait]
impl IngesterClient for DeferredRole<dyn IngesterClient> {
    async fn append(
        &self,
        partition: &str,
        tenant: &TenantId,
        batch: EncodedBatch,
    ) -> Result<u64, RpcError> {
        self.get()?.append(partition, tenant, batch).await
    }

    async fn describe_tail(
        &self,
        request: v1::DescribeTailRequest,
    ) -> Result<v1::DescribeTailResponse, RpcError> {
        self.get()?.describe_tail(request).await
    }

    async fn tail(
        &self,
        request: v1::TailRequest,
    ) -> Result<BoxStream<'static, Result<arrow_array::RecordBatch, RpcError>>, RpcError> {
        self.get()?.tail(request).await
    }

    async fn flush(&self) -> Result<Vec<String>, RpcError> {
        self.get()?.flush().await
    }

    async fn status(&self) -> Result<Vec<v1::PartitionStatus>, RpcError> {
        self.get()?.status().await
    }
}

#[async_trait]
impl GraphClient for DeferredRole<dyn GraphClient> {
    async fn pair(&self, request: v1::PairRequest) -> Result<(), RpcError> {
        self.get()?.pair(request).await
    }
}
