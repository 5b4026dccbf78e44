//! The lifecycle of a partition on this node, driven by the catalog and by leadership changes:
//! - load the head on becoming leader, and drop it on losing leadership
//! - trim the log to the catalog's watermark
//! - on the leader, move the partition through the states creating, active, sealed and removed

use std::sync::{Arc, Weak};
use std::time::Duration;

use bonghwa_cluster::Catalog;
use bonghwa_cluster::seam::{self, Instant};
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::{self, PartitionState};
use bonghwa_protocol::{MetaClient, RpcError};

use crate::head::Mode;
use crate::partition::{Partition, Shared};

/// How often a partition checks its state and retries failed steps, even if nothing has changed.
const TICK: Duration = Duration::from_millis(500);
/// The minimum time before leadership returns to the partition's preferred node (its home). Without
/// this delay, a node that keeps failing would keep interrupting writes.
const AWAY_FROM_HOME: Duration = Duration::from_secs(5);
/// The maximum number of bytes per read while a head is loaded from the log.
const LOAD_BYTES: usize = 4 << 20;
/// How long loading pauses when memory is short, or when the log's last entry is still being
/// applied.
const LOAD_PAUSE: Duration = Duration::from_millis(5);

/// Reacts to changes of the catalog and of leadership, until the partition is dropped.
pub(crate) async fn live(partition: Weak<Partition>, shared: Shared, meta: Arc<dyn MetaClient>) {
    let mut versions = shared.view.versions();
    let mut flushed_since: Option<Instant> = None;
    let mut led_since: Option<Instant> = None;
    loop {
        versions.borrow_and_update();
        let Some(here) = partition.upgrade() else {
            return;
        };
        if let Some(known) = shared.view.current().partition(&here.name).cloned() {
            here.head.mark_flushed(known.watermark);
            follow_leadership(&here, &shared).await;
            trim(&here, known.watermark).await;
            report_disk(&here, &shared, &*meta).await;
            go_home(&here, &shared, &known, &mut led_since).await;
            if here.group.is_leader()
                && let Err(error) =
                    advance(&here, &shared, &*meta, &known, &mut flushed_since).await
            {
                tracing::debug!(partition = here.name, %error, "a step of the partition's life is tried again");
            }
        }
        let (group, leader) = (here.group.clone(), here.group.leader());
        drop(here);
        tokio::select! {
            changed = versions.changed() => if changed.is_err() { return },
            changed = group.leader_changed(leader) => if changed.is_err() { return },
            () = seam::sleep(TICK) => {}
        }
    }
}

/// Loads or drops the head when leadership changes.
async fn follow_leadership(partition: &Partition, shared: &Shared) {
    if !partition.group.is_leader() {
        if partition.is_leading() {
            partition.head.follow();
            partition.loaded.send_replace(false);
            tracing::info!(partition = partition.name, "no longer leads");
        }
        return;
    }
    if partition.head.mode() == Mode::Leading {
        return;
    }
    let started = seam::now();
    if partition.head.mode() == Mode::Following {
        partition.head.begin_loading();
    }
    while let Some(next) = partition.head.finish_loading() {
        if !partition.group.is_leader() {
            return;
        }
        if shared.memory.used() > shared.options.head_bytes {
            // Flush the entries loaded so far, to free memory.
            partition.flush_wanted.notify_one();
            partition.head.release(None);
            seam::sleep(LOAD_PAUSE).await;
            partition.head.mark_flushed(watermark(partition, shared));
            continue;
        }
        let through = partition.group.applied();
        match partition.group.read_from(next, LOAD_BYTES).await {
            Ok(entries) if entries.is_empty() => {
                partition.head.loaded_through(through);
                if through < next {
                    seam::sleep(LOAD_PAUSE).await;
                }
            }
            Ok(entries) => {
                for (position, bytes) in entries {
                    partition.head.load(position, &bytes);
                }
            }
            Err(error) => {
                // The log was trimmed during loading. Continue from the catalog's watermark.
                tracing::debug!(partition = partition.name, %error, "loading the head goes on");
                seam::sleep(LOAD_PAUSE).await;
                partition.head.mark_flushed(watermark(partition, shared));
            }
        }
    }
    partition.loaded.send_replace(true);
    tracing::info!(partition = partition.name, took = ?started.elapsed(), "leads");
}

/// Returns leadership to the partition's home node when possible, to keep the load balanced. A
/// leader with a full disk hands over to any replica that has space.
async fn go_home(
    partition: &Partition,
    shared: &Shared,
    known: &v1::Partition,
    led_since: &mut Option<Instant>,
) {
    if !partition.group.is_leader() {
        *led_since = None;
        return;
    }
    let since = *led_since.get_or_insert_with(seam::now);
    let (catalog, here) = (shared.view.current(), partition.group.node());
    let can_lead = |node: &u64| {
        catalog
            .node(*node)
            .is_some_and(|n| n.effective_state() == v1::NodeState::Active)
            && !catalog.has_full_disk(*node)
    };
    let candidates = if catalog.has_full_disk(here) {
        known.replicas.len()
    } else {
        1
    };
    if let Some(home) = known
        .replicas
        .iter()
        .copied()
        .take(candidates)
        .find(can_lead)
        .filter(|home| *home != here)
        && known.state() == PartitionState::Active
        && since.elapsed() >= AWAY_FROM_HOME
        && let Err(error) = partition.group.hand_over_to(home).await
    {
        tracing::debug!(partition = partition.name, %error, "its home does not take over");
    }
}

/// Records in the catalog whether this node's disk is full, so that other nodes are preferred as
/// leaders.
async fn report_disk(partition: &Partition, shared: &Shared, meta: &dyn MetaClient) {
    let (node, is_full) = (partition.group.node(), partition.group.disk_is_full());
    if shared.view.current().has_full_disk(node) != is_full {
        let note = v1::WriteRecords {
            records: vec![Catalog::disk_note(node, is_full)],
            ..Default::default()
        };
        // Ignore a failure, because the next periodic check reports the disk's state again.
        let _ = seam::timeout(TICK, execute(meta, Kind::WriteRecords(note))).await;
    }
}

fn watermark(partition: &Partition, shared: &Shared) -> u64 {
    shared
        .view
        .current()
        .partition(&partition.name)
        .map_or(0, |known| known.watermark)
}

/// Trims the log to the catalog's watermark. On the leader, the flush has already done so.
async fn trim(partition: &Partition, watermark: u64) {
    if watermark > partition.group.watermark()
        && partition.group.applied() >= watermark
        && let Err(error) = partition.group.trim(watermark).await
    {
        tracing::warn!(partition = partition.name, %error, "the log could not be trimmed and is longer than it need be");
    }
}

/// Moves a partition to its next state, on the leader. A new partition is activated. A partition
/// that the catalog marks as sealed stops accepting writes, is flushed, and is then removed.
async fn advance(
    partition: &Partition,
    shared: &Shared,
    meta: &dyn MetaClient,
    known: &v1::Partition,
    flushed_since: &mut Option<Instant>,
) -> Result<(), RpcError> {
    let name = &partition.name;
    match known.state() {
        PartitionState::Creating => {
            execute(
                meta,
                Kind::ActivatePartition(v1::ActivatePartition {
                    partition: name.clone(),
                }),
            )
            .await
        }
        PartitionState::Active | PartitionState::Unspecified => Ok(()),
        PartitionState::Sealed => {
            let Some(sealed) = partition.head.sealed() else {
                return partition
                    .seal()
                    .await
                    .map_err(|error| RpcError::unavailable(error.to_string()));
            };
            if known.watermark < sealed {
                partition.flush_wanted.notify_one();
                return Ok(());
            }
            let since = *flushed_since.get_or_insert_with(seam::now);
            if since.elapsed() < shared.options.seal_grace {
                return Ok(());
            }
            let remove = v1::RemovePartition {
                partition: name.clone(),
                last_position: known.watermark,
            };
            execute(meta, Kind::RemovePartition(remove)).await
        }
    }
}

async fn execute(meta: &dyn MetaClient, kind: Kind) -> Result<(), RpcError> {
    let result = meta.execute(v1::Command { kind: Some(kind) }).await?;
    match result.outcome {
        Some(v1::command_result::Outcome::Rejection(rejection)) => {
            Err(RpcError::unavailable(rejection.message))
        }
        _ => Ok(()),
    }
}
