//! Counts answers in the memory pool, from the end of their query until the caller has read them.

use std::sync::Arc;

use bonghwa_cluster::seam;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::sync::mpsc;

use super::memory_pool::Lease;
use crate::{Engine, QueryError};

/// An answer is sent in chunks of this size.
const CHUNK_BYTES: usize = 256 << 10;

/// The memory of a query that has ended. It stays reserved until all clones are dropped.
#[derive(Clone, Debug)]
pub struct AnswerMemory(Arc<Lease>);

impl AnswerMemory {
    pub(crate) fn new(lease: &Arc<Lease>) -> Self {
        AnswerMemory(lease.clone())
    }

    /// Reserves memory for the response, before it is written.
    pub fn reserve(&self, bytes: usize) -> Result<(), QueryError> {
        self.0.hold(bytes as u64)
    }
}

impl Engine {
    /// Holds a response in the pool while its caller reads it. The stream fails if queries need
    /// the memory, or if the caller reads nothing for as long as a query may take.
    pub fn deliver(
        &self,
        response: Bytes,
    ) -> Result<BoxStream<'static, Result<Bytes, QueryError>>, QueryError> {
        let lease = Lease::new(&self.limits.pool);
        lease.hold(response.len() as u64)?;
        let patience = self.limits.timeout;

        // A task owns the response, because nothing polls the stream while the caller stalls.
        let (sender, chunks) = mpsc::channel(1);
        let send = async move {
            for chunk in response.chunks(CHUNK_BYTES) {
                // A slice would keep the whole response in memory.
                let sent =
                    seam::timeout(patience, sender.send(Bytes::copy_from_slice(chunk))).await;
                sent.map_err(|_| QueryError::Timeout(patience))?
                    .map_err(|_| QueryError::Canceled)?;
            }
            Ok::<(), QueryError>(())
        };
        let task = seam::spawn(async move { lease.unless_displaced(send).await? });

        let next = |state: Option<(mpsc::Receiver<Bytes>, seam::Task<_>)>| async move {
            let (mut chunks, task) = state?;
            if let Some(chunk) = chunks.recv().await {
                return Some((Ok(chunk), Some((chunks, task))));
            }
            let ended: Result<(), _> = task.join().await.unwrap_or(Err(QueryError::Canceled));
            ended.err().map(|error| (Err(error), None))
        };
        Ok(stream::unfold(Some((chunks, task)), next).boxed())
    }

    /// Returns the memory that all queries and their answers may hold together, in bytes.
    pub fn total_memory_bytes(&self) -> usize {
        self.limits.pool.limit() as usize
    }

    /// Ends the largest query, because the process is near its budget of `limit` bytes. Queries of
    /// up to `spared` bytes go on. Returns whether a query was ended.
    pub fn shed(&self, spared: u64, limit: u64) -> bool {
        let error = QueryError::ShortOfMemory(limit);
        self.limits.pool.shed(spared, error)
    }
}
