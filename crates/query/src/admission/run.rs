//! Runs a query with a permit and a timeout, and cancels it when the caller stops reading.

use std::sync::Arc;
use std::time::Duration;

use arrow_array::RecordBatch;
use arrow_schema::SchemaRef;
use bonghwa_cluster::seam;
use bonghwa_model::TenantId;
use datafusion::common::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tokio::sync::{mpsc, oneshot};

use crate::QueryError;
use crate::admission::delivery::AnswerMemory;
use crate::admission::lifetime::{Lifetime, Waiting};
use crate::admission::memory_pool::Pool;
use crate::admission::permits::{Permit, Permits};
use crate::engine::EngineOptions;

/// The number of result batches that are buffered for a slow client.
const BUFFERED: usize = 2;
/// How long after the deadline to wait for a query that does not yield.
const GRACE: Duration = Duration::from_millis(500);
/// The maximum number of attempts for a query whose data moves before it returns its first row.
const ATTEMPTS: usize = 5;

/// The limits and permits of queries.
pub(crate) struct Limits {
    pub(crate) timeout: Duration,
    pub(crate) memory_bytes: usize,
    pub(crate) pool: Arc<Pool>,
    permits: Arc<Permits>,
}

type Rows = Result<RecordBatch, QueryError>;

/// Plans and starts a query. A retry calls it again.
pub(crate) type Plan = Box<
    dyn Fn(Arc<Lifetime>) -> BoxFuture<'static, Result<SendableRecordBatchStream, QueryError>>
        + Send
        + Sync,
>;

impl Limits {
    pub(crate) fn new(options: &EngineOptions) -> Self {
        let EngineOptions {
            timeout,
            memory_bytes,
            total_memory_bytes,
            concurrent,
            ..
        } = *options;
        // The per-query limit cannot exceed the total limit.
        let memory_bytes = memory_bytes.min(total_memory_bytes);
        Limits {
            timeout,
            memory_bytes,
            pool: Pool::new(total_memory_bytes),
            permits: Permits::new(concurrent),
        }
    }

    /// Returns the maximum number of concurrent queries, across all tenants.
    pub(crate) fn concurrent(&self) -> usize {
        self.permits.most()
    }

    /// Plans and runs a tenant's query in its own task. Returns the stream once the first rows are
    /// ready. The task ends with the stream.
    pub(crate) async fn run(
        self: Arc<Self>,
        tenant: &TenantId,
        plan: Plan,
    ) -> Result<SendableRecordBatchStream, QueryError> {
        let lifetime = Lifetime::new(self.timeout, &self.pool);
        let waiting = Waiting(lifetime.clone());
        let permit = seam::timeout(self.timeout, self.permits.take(tenant)).await;
        let permit = permit.unwrap_or_else(|_| Err(QueryError::Busy(self.permits.most())))?;
        let (planned, schema) = oneshot::channel();
        let (rows, answer) = mpsc::channel::<Rows>(BUFFERED);
        let limits = self.clone();
        let task = seam::spawn(async move {
            let _permit = permit;
            let delivering = lifetime
                .memory
                .unless_displaced(limits.deliver(plan, &lifetime, planned, &rows));
            seam::timeout(lifetime.left(), delivering)
                .await
                .map_err(|_| QueryError::Timeout(limits.timeout))?
        });
        let schema = match seam::timeout(waiting.0.left() + GRACE, schema).await {
            Ok(Ok(schema)) => schema?,
            Ok(Err(_)) => {
                return Err(task
                    .join()
                    .await
                    .and_then(Result::err)
                    .unwrap_or_else(stopped));
            }
            Err(_) => return Err(QueryError::Timeout(self.timeout)),
        };
        let timeout = self.timeout;
        let batches = stream::unfold(Some((answer, task, waiting)), move |state| async move {
            let (mut answer, task, waiting) = state?;
            match seam::timeout(waiting.0.left() + GRACE, answer.recv()).await {
                Ok(Some(Ok(batch))) => Some((Ok(batch), Some((answer, task, waiting)))),
                Ok(Some(Err(error))) => Some((Err(error), None)),
                Ok(None) => match task.join().await {
                    Some(Ok(())) => None,
                    Some(Err(error)) => Some((Err(error), None)),
                    None => Some((Err(stopped()), None)),
                },
                Err(_) => Some((Err(QueryError::Timeout(timeout)), None)),
            }
        });
        let batches = batches.map(|batch| batch.map_err(DataFusionError::from));
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            schema,
            batches.boxed(),
        )))
    }

    /// Runs a query that has a single result, and returns the result with its permit and memory.
    /// The permit counts against the given tenant. Dropping the future cancels the query. Retries
    /// work as in [`Limits::run`].
    pub(crate) async fn answer<T>(
        &self,
        tenant: &TenantId,
        timeout: Duration,
        ask: impl Fn(Arc<Lifetime>) -> BoxFuture<'static, Result<T, QueryError>>,
    ) -> Result<(T, Permit, AnswerMemory), QueryError> {
        let timeout = timeout.min(self.timeout);
        let lifetime = Lifetime::new(timeout, &self.pool);
        let _waiting = Waiting(lifetime.clone());
        let permit = seam::timeout(timeout, self.permits.take(tenant)).await;
        let permit = permit.unwrap_or_else(|_| Err(QueryError::Busy(self.permits.most())))?;
        let asking = async {
            let mut attempt = 1;
            loop {
                match lifetime
                    .memory
                    .unless_displaced(ask(lifetime.clone()))
                    .await?
                {
                    Err(QueryError::Moved(_)) if attempt < ATTEMPTS => attempt += 1,
                    Err(error) if lifetime.may_stay(&error) => {
                        tracing::debug!(%error, "a query is begun again")
                    }
                    answer => return answer,
                }
            }
        };
        let answer = seam::timeout(lifetime.left(), asking)
            .await
            .unwrap_or(Err(QueryError::Timeout(timeout)))?;
        Ok((answer, permit, AnswerMemory::new(&lifetime.memory)))
    }

    async fn deliver(
        &self,
        plan: Plan,
        lifetime: &Arc<Lifetime>,
        planned: oneshot::Sender<Result<SchemaRef, QueryError>>,
        rows: &mpsc::Sender<Rows>,
    ) {
        let (mut stream, mut next) = match self.begin(plan, lifetime).await {
            Ok(begun) => begun,
            Err(error) => {
                let _ = planned.send(Err(error));
                return;
            }
        };
        let _ = planned.send(Ok(stream.schema()));
        while let Some(batch) = next {
            let failed = batch.is_err();
            if rows.send(batch).await.is_err() || failed {
                return;
            }
            next = self.next(&mut stream, lifetime).await;
        }
    }

    /// Starts a query, and returns its stream and first batch. Until the first batch, the query can
    /// be retried transparently: with a newer catalog, or once after a node went away.
    async fn begin(
        &self,
        plan: Plan,
        lifetime: &Arc<Lifetime>,
    ) -> Result<(SendableRecordBatchStream, Option<Rows>), QueryError> {
        let mut attempt = 1;
        loop {
            let mut stream = plan(lifetime.clone()).await?;
            match self.next(&mut stream, lifetime).await {
                Some(Err(QueryError::Moved(_))) if attempt < ATTEMPTS => attempt += 1,
                Some(Err(error)) if lifetime.may_stay(&error) => {
                    tracing::debug!(%error, "a query is begun again")
                }
                Some(Err(error)) => return Err(error),
                first => return Ok((stream, first)),
            }
        }
    }

    async fn next(
        &self,
        stream: &mut SendableRecordBatchStream,
        lifetime: &Lifetime,
    ) -> Option<Rows> {
        let batch = stream.next().await?;
        Some(batch.map_err(|error| {
            lifetime
                .memory
                .explain(QueryError::execution(&error, self.memory_bytes))
        }))
    }
}

fn stopped() -> QueryError {
    QueryError::Internal("the query stopped on a fault of Bonghwa, which its log tells of".into())
}
