//! Splits a scan into tasks, and decides what each task reads.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::physical_plan::ExecutionPlan;
use datafusion_distributed::{
    DesiredTaskCountEvent, DesiredTaskCountEventResponse, DesiredTaskCountHandler,
    DistributedLeafExec, ScaleUpLeafNodeEvent, ScaleUpLeafNodeEventResponse,
    ScaleUpLeafNodeHandler,
};

use crate::storage::plan::{Unit, share_out};
use crate::storage::scan::BlockScanExec;

/// Uses one task per `bytes` to read, and at least one task.
pub(super) fn desired_tasks(bytes: usize) -> impl DesiredTaskCountHandler {
    move |event: DesiredTaskCountEvent<'_>| -> Option<Result<DesiredTaskCountEventResponse>> {
        let scan = event.plan.downcast_ref::<BlockScanExec>()?;
        let units = &scan.plan().units;
        let read = units
            .iter()
            .map(|unit| unit.bytes())
            .fold(0, u64::saturating_add);
        let wanted = usize::try_from(read / (bytes as u64).max(1)).unwrap_or(usize::MAX);
        Some(Ok(DesiredTaskCountEventResponse::desired(
            wanted.min(units.len()).max(1),
        )))
    }
}

/// Gives each task about the same number of rows. All tasks get as many partitions as the largest
/// one needs.
pub(super) fn shares() -> impl ScaleUpLeafNodeHandler {
    move |event: ScaleUpLeafNodeEvent<'_>| -> Option<Result<ScaleUpLeafNodeEventResponse>> {
        let scan = event.plan.downcast_ref::<BlockScanExec>()?;
        if event.task_count < 2 {
            return None;
        }
        let shares = share_out(&scan.plan().units, event.task_count);
        let greatest = shares.iter().map(Vec::len).max().unwrap_or(0);
        let partitions = event
            .session_config
            .target_partitions()
            .min(greatest)
            .max(1);
        let shares = padded(shares, event.task_count);
        let variants = shares.into_iter().map(|units| {
            let units = padded(share_out(&units, partitions), partitions);
            Arc::new(scan.share(units)) as Arc<dyn ExecutionPlan>
        });
        let leaf = DistributedLeafExec::try_new(event.plan.clone(), variants);
        Some(leaf.map(|leaf| ScaleUpLeafNodeEventResponse::new(Arc::new(leaf))))
    }
}

/// Pads the list with empty entries up to `count`.
fn padded(mut shares: Vec<Vec<Arc<Unit>>>, count: usize) -> Vec<Vec<Arc<Unit>>> {
    shares.resize_with(count.max(shares.len()), Vec::new);
    shares
}
