//! Creates deletes. A delete affects only rows that are in blocks when it is created. Rows that
//! arrive later stay visible, whatever their timestamps.

use std::collections::BTreeMap;
use std::time::Duration;

use bonghwa_model::Signal;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::{IngesterClient, MetaClient, RpcError, RpcErrorKind, v1};
use futures::future::try_join_all;

use crate::{ClusterView, seam};

/// The time limit for flushing the tails.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long to wait for a newer catalog before retrying with the current one.
const NEWER_WITHIN: Duration = Duration::from_secs(1);

/// Creates a delete: the `ingesters` flush the tenant's rows, then the command goes to meta. After
/// an error, nothing is deleted, unless the error came from meta. The result may carry a rejection.
pub async fn create_delete(
    view: &ClusterView,
    ingesters: &dyn IngesterClient,
    meta: &dyn MetaClient,
    delete: v1::Delete,
) -> Result<v1::CommandResult, RpcError> {
    if let Ok(signal) = delete.model_signal() {
        let flushed = flush(view, ingesters, &delete.tenant, signal).await;
        flushed.map_err(|error| {
            RpcError::new(
                error.kind,
                format!("nothing was deleted: {}", error.message),
            )
        })?;
    }
    let kind = Kind::CreateDelete(v1::CreateDelete {
        delete: Some(delete),
    });
    meta.execute(v1::Command { kind: Some(kind) }).await
}

/// Flushes the rows that are currently in the tenant's tails.
async fn flush(
    view: &ClusterView,
    ingesters: &dyn IngesterClient,
    tenant: &str,
    signal: Signal,
) -> Result<(), RpcError> {
    let started = seam::now();
    let tails = loop {
        let version = view.current().version();
        match tails(view, ingesters, tenant, signal).await {
            // The leader has flushed past the watermark in the local catalog. Wait for a newer
            // catalog, then retry.
            Err(RpcError {
                kind: RpcErrorKind::StaleWatermark | RpcErrorKind::NotFound,
                ..
            }) if started.elapsed() < PATIENCE => {
                let _ = view.wait_for_version(version + 1, NEWER_WITHIN).await;
            }
            tails => break tails?,
        }
    };
    if tails.is_empty() {
        return Ok(());
    }
    let flushed = seam::timeout(PATIENCE, ingesters.flush()).await;
    flushed.unwrap_or_else(|_| {
        Err(RpcError::timeout(format!(
            "a flush takes longer than {PATIENCE:?}"
        )))
    })?;
    let in_blocks = view.wait_for(PATIENCE, |catalog| {
        let is_flushed = |name: &str, through| {
            catalog
                .partition(name)
                .is_none_or(|p| p.watermark >= through)
        };
        tails
            .iter()
            .all(|(name, through)| is_flushed(name, *through))
    });
    let in_blocks = in_blocks.await.map(drop);
    in_blocks.map_err(|error| {
        RpcError::unavailable(format!(
            "what is in no block yet cannot be flushed ({error})"
        ))
    })
}

/// Returns the partitions that have unflushed rows of the tenant, each with the end position of its
/// tail.
async fn tails(
    view: &ClusterView,
    ingesters: &dyn IngesterClient,
    tenant: &str,
    signal: Signal,
) -> Result<BTreeMap<String, u64>, RpcError> {
    let catalog = view.current();
    let described = catalog.partitions(signal).map(|partition| async {
        let (name, watermark) = (partition.name.clone(), partition.watermark);
        let request = v1::DescribeTailRequest {
            partition: name.clone(),
            tenant: tenant.to_owned(),
            watermark,
            is_live: false,
        };
        let tail = ingesters.describe_tail(request).await?;
        Ok::<_, RpcError>(
            tail.rows
                .is_some_and(|rows| rows.items > 0)
                .then_some((name, tail.through)),
        )
    });
    Ok(try_join_all(described)
        .await?
        .into_iter()
        .flatten()
        .collect())
}
