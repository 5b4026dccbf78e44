//! The control loop of meta's leader. It tracks node heartbeats and places partitions
//! ([`crate::placement`]). Only its decisions are replicated, so a new leader restarts every node's
//! timeout.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::Catalog;
use bonghwa_cluster::seam::{self, Instant};
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::{self, NodeState};
use bonghwa_replog::Group;
use parking_lot::Mutex;
use prost::Message;

use crate::machine::{Machine, entry};
use crate::placement::{self, PlacementOptions};

/// How often the loop runs if nothing changes.
const TICK: Duration = Duration::from_millis(500);
/// A short delay, so that a burst of changes is handled at once.
const SETTLE: Duration = Duration::from_millis(20);

/// Options for failure detection and placement.
#[derive(Clone, Copy, Debug)]
pub struct ControlOptions {
    /// After this long without a heartbeat, a node gets no new replicas.
    pub unreachable_after: Duration,
    /// After this long without a heartbeat, a node's replicas count as lost.
    pub lost_after: Duration,
    /// The desired number of partitions. `None` turns automatic placement off.
    pub placement: Option<PlacementOptions>,
}

impl Default for ControlOptions {
    fn default() -> Self {
        ControlOptions {
            unreachable_after: Duration::from_secs(5),
            lost_after: Duration::from_secs(600),
            placement: None,
        }
    }
}

/// The time of each node's last heartbeat.
#[derive(Default)]
pub(crate) struct Liveness(Mutex<HashMap<u64, Instant>>);

impl Liveness {
    pub(crate) fn hear(&self, node: u64) {
        self.0.lock().insert(node, seam::now());
    }

    fn forget_all(&self) {
        self.0.lock().clear();
    }

    /// Returns the time since the node's last heartbeat. For a node without one, counting starts
    /// now.
    fn silence(&self, node: u64) -> Duration {
        self.0
            .lock()
            .entry(node)
            .or_insert_with(seam::now)
            .elapsed()
    }
}

/// Runs the control loop until the task is stopped. It acts only while this node is the leader.
pub(crate) async fn control(
    group: Arc<Group>,
    machine: Arc<Machine>,
    liveness: Arc<Liveness>,
    options: ControlOptions,
) {
    let mut positions = machine.positions();
    let mut leads = false;
    loop {
        positions.borrow_and_update();
        if !group.is_leader() {
            leads = false;
        } else if !leads && group.confirm_leader().await.is_ok() {
            // Everything that an earlier leader has decided is in the catalog now.
            liveness.forget_all();
            leads = true;
        }
        if leads {
            let catalog = machine.feed().catalog();
            let mut commands = judge(&catalog, &liveness, options);
            if let Some(placement) = options.placement
                && commands.is_empty()
            {
                commands = placement::plan(&catalog, placement);
            }
            // A lost member stays in the catalog, so that the ring and the alert show it.
            let members = group.membership().members;
            let is_member = |node: u64| members.iter().any(|member| member.node == node);
            commands.retain(|kind| !matches!(kind, Kind::RemoveNode(lost) if is_member(lost.node)));
            for kind in commands {
                if !execute(&group, kind).await {
                    break;
                }
            }
        }
        tokio::select! {
            changed = positions.changed() => if changed.is_err() { return },
            () = seam::sleep(TICK) => {}
        }
        seam::sleep(SETTLE).await;
    }
}

/// Derives changes of node state from the heartbeats.
fn judge(catalog: &Catalog, liveness: &Liveness, options: ControlOptions) -> Vec<Kind> {
    let judge_one = |node: &v1::Node| {
        let (state, silence) = (node.effective_state(), liveness.silence(node.id));
        let to = match state {
            // Another disk has taken its name. Its last heartbeat may be recent all the same.
            _ if node.former_name().is_some() => return None,
            NodeState::Active if silence >= options.unreachable_after => NodeState::Unreachable,
            NodeState::Lost if silence < options.unreachable_after && node.drain => {
                NodeState::Draining
            }
            NodeState::Unreachable | NodeState::Lost if silence < options.unreachable_after => {
                NodeState::Active
            }
            NodeState::Unreachable | NodeState::Draining if silence >= options.lost_after => {
                NodeState::Lost
            }
            _ => return None,
        };
        tracing::info!(
            node = node.name,
            from = state.as_str_name(),
            to = to.as_str_name(),
            ?silence,
            "a node's state"
        );
        Some(Kind::SetNodeState(v1::SetNodeState {
            node: node.id,
            state: to.into(),
            from: state.into(),
        }))
    };
    catalog.nodes().filter_map(|node| judge_one(node)).collect()
}

/// Runs a command and returns whether it succeeded.
async fn execute(group: &Group, kind: Kind) -> bool {
    let what = format!("{kind:?}");
    let appended = match group.append(entry(v1::Command { kind: Some(kind) })).await {
        Ok(appended) => appended,
        Err(error) => {
            tracing::debug!(%error, what, "a decision of meta is taken again");
            return false;
        }
    };
    let result = v1::CommandResult::decode(appended.response);
    if let Ok(v1::CommandResult {
        outcome: Some(v1::command_result::Outcome::Rejection(rejection)),
        ..
    }) = result
    {
        tracing::debug!(what, rejection.message, "a decision of meta came too late");
        return false;
    }
    tracing::info!(what, "meta decided");
    true
}
