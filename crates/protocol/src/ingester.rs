//! The interface that an ingester offers to distributors and queriers.

use std::num::NonZeroU128;
use std::sync::Arc;

use arrow_array::RecordBatch;
use async_trait::async_trait;
use bonghwa_model::TenantId;
use bonghwa_model::batch::Batch;
use bonghwa_model::codec::{self, CodecError};
use bytes::Bytes;
use futures::stream::BoxStream;

use crate::{RpcError, v1};

/// An encoded batch to append to a log. Within one process it also carries the decoded batch, to
/// avoid decoding it again.
#[derive(Clone, Debug)]
pub struct EncodedBatch {
    /// The batch, encoded by `model::codec`.
    pub bytes: Bytes,
    /// The decoded form of `bytes`. Not sent over the network.
    pub decoded: Option<Arc<Batch>>,
    /// Identifies the batch, so that a partition stores it once however often it is sent.
    pub id: Option<BatchId>,
}

/// The id of a batch. A retry must use the same id. Never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BatchId(NonZeroU128);

impl BatchId {
    /// Creates an id from a hash that identifies the batch.
    pub fn new(hash: u128) -> Self {
        BatchId(NonZeroU128::new(hash).unwrap_or(NonZeroU128::MAX))
    }

    /// Returns the id as it is stored and sent.
    pub fn to_bytes(self) -> [u8; 16] {
        self.0.get().to_le_bytes()
    }

    /// Reads a 16-byte id. Returns `None` for any other length, and for all zeros, which mean no
    /// id.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let bytes: [u8; 16] = bytes.try_into().ok()?;
        NonZeroU128::new(u128::from_le_bytes(bytes)).map(BatchId)
    }
}

impl EncodedBatch {
    /// Encodes a batch and keeps it beside its bytes.
    pub fn new(batch: Arc<Batch>) -> Self {
        EncodedBatch {
            bytes: codec::encode(&batch).into(),
            decoded: Some(batch),
            id: None,
        }
    }

    /// Wraps an encoded batch that came from the network or from a log.
    pub fn from_bytes(bytes: Bytes) -> Self {
        EncodedBatch {
            bytes,
            decoded: None,
            id: None,
        }
    }

    /// Sets the batch's id.
    pub fn named(self, id: BatchId) -> Self {
        EncodedBatch {
            id: Some(id),
            ..self
        }
    }

    /// Returns the batch, and decodes it first if necessary.
    pub fn batch(&self) -> Result<Arc<Batch>, CodecError> {
        match &self.decoded {
            Some(batch) => Ok(batch.clone()),
            None => codec::decode(&self.bytes).map(Arc::new),
        }
    }
}

/// An ingester: the local one, a gRPC client, or a client that first finds the partition's leader.
#[async_trait]
pub trait IngesterClient: Send + Sync {
    /// Appends a batch to a partition's log and returns its position, once the batch is fsynced on
    /// a quorum and visible to [`tail`](Self::tail). If the partition already has the batch's
    /// [id](BatchId), it returns the existing position. Without an id, a retry after an error that
    /// may have [had an effect](RpcError::had_no_effect) can store the batch twice.
    async fn append(
        &self,
        partition: &str,
        tenant: &TenantId,
        batch: EncodedBatch,
    ) -> Result<u64, RpcError>;

    /// Describes a tenant's rows after a watermark, and returns the last position that the
    /// description covers.
    async fn describe_tail(
        &self,
        request: v1::DescribeTailRequest,
    ) -> Result<v1::DescribeTailResponse, RpcError>;

    /// Streams the rows of a described tail. Every batch has the same schema, with columns in the
    /// requested order.
    async fn tail(
        &self,
        request: v1::TailRequest,
    ) -> Result<BoxStream<'static, Result<RecordBatch, RpcError>>, RpcError>;

    /// Flushes every partition that the ingester leads. Returns the paths of the new blocks, which
    /// are already in the catalog.
    async fn flush(&self) -> Result<Vec<String>, RpcError>;

    /// Returns the partitions that are open on the ingester.
    async fn status(&self) -> Result<Vec<v1::PartitionStatus>, RpcError>;
}
