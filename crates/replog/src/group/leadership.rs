//! Querying, confirming, awaiting and transferring a group's leadership.

use std::time::Duration;

use bonghwa_seam as seam;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{ReadPolicy, ServerState};

use super::Group;
use crate::{Error, NodeId};

/// How long a leader that shuts down waits for another node to take over.
const HAND_OVER: Duration = Duration::from_secs(1);

/// A member can become leader at once if it is at most this many entries behind.
const CAUGHT_UP: u64 = 16;

impl Group {
    /// Returns the leader, as far as this node knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.raft.server_metrics().borrow_watched().current_leader
    }

    /// Returns whether this node believes that it is the leader. Unlike a successful append, this
    /// is no proof.
    pub fn is_leader(&self) -> bool {
        self.leader() == Some(self.node) && self.log.failure().is_none()
    }

    /// Confirms with a quorum that this node leads, so a replaced leader gets an error. Then waits
    /// until this node has applied every entry that any leader acknowledged before the call.
    pub async fn confirm_leader(&self) -> Result<(), Error> {
        if let Some(error) = self.log.failure() {
            return Err(error);
        }
        if self.leads_alone() {
            return Ok(());
        }
        let confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
        match seam::timeout(self.leader_wait, confirmed).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                let leader = forward.leader_id.filter(|leader| *leader != self.node);
                let addr = forward
                    .leader_node
                    .map(|node| node.addr)
                    .unwrap_or_default();
                Err(Error::NotLeader {
                    group: self.name().to_owned(),
                    leader: leader.map(|id| (id, addr)),
                })
            }
            // Report `NotLeader`, because the unreachable members may have elected another leader.
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) => {
                Err(Error::NotLeader {
                    group: self.name().to_owned(),
                    leader: None,
                })
            }
            Ok(Err(RaftError::Fatal(e))) => Err(self.fatal(e)),
            Err(_) => Err(self.timeout("an answer of the quorum", self.leader_wait)),
        }
    }

    /// Returns whether this node is the leader and the only voter, and has applied all entries of
    /// earlier terms. If so, every acknowledged entry is applied. No other node can lead, because
    /// only this node can commit a new voter.
    fn leads_alone(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let alone = [
            &metrics.membership_config,
            &metrics.committed_membership_config,
        ]
        .into_iter()
        .all(|config| {
            let voters = config.membership().get_joint_config();
            matches!(&voters[..], [voters] if voters.len() == 1 && voters.contains(&self.node))
        });
        let applied = metrics
            .last_applied
            .is_some_and(|id| id.leader_id.term == metrics.current_term);
        alone && applied && metrics.state == ServerState::Leader && metrics.running_state.is_ok()
    }

    /// Waits until the group has a leader.
    pub async fn wait_leader(&self, timeout: Duration) -> Result<NodeId, Error> {
        let metrics = self
            .wait(Some(timeout), "an election", |m| m.current_leader.is_some())
            .await?;
        // The wait ends only when a leader is known, so the fallback value is never used.
        Ok(metrics.current_leader.unwrap_or(self.node))
    }

    /// Waits until the leader differs from `seen`, and returns it. `None` means that there is no
    /// leader.
    pub async fn leader_changed(&self, seen: Option<NodeId>) -> Result<Option<NodeId>, Error> {
        // Watch only the server metrics. The full metrics change with every entry.
        let mut metrics = self.raft.server_metrics();
        loop {
            let leader = metrics.borrow_watched().current_leader;
            if leader != seen {
                return Ok(leader);
            }
            if metrics.changed().await.is_err() {
                return Err(self.ended());
            }
        }
    }

    /// Transfers leadership to a member that is nearly or fully caught up. Does nothing if this
    /// node is not the leader or the member is behind. Writes pause for milliseconds.
    pub async fn hand_over_to(&self, node: NodeId) -> Result<(), Error> {
        let ready = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let has = metrics
                .replication
                .iter()
                .flatten()
                .find(|(id, _)| **id == node)
                .and_then(|(_, id)| *id);
            let last = metrics.last_log_index.unwrap_or(0);
            metrics.state == ServerState::Leader
                && has.is_some_and(|id| id.index + CAUGHT_UP >= last)
        };
        if ready && node != self.node {
            self.raft
                .trigger()
                .transfer_leader(node)
                .await
                .map_err(|e| self.fatal(e))?;
        }
        Ok(())
    }

    /// Transfers leadership to the most up-to-date follower, so that writes pause only for
    /// milliseconds.
    pub(super) async fn hand_over(&self) {
        let target = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let members = metrics.replication.iter().flatten();
            let others = members
                .filter(|(node, _)| **node != self.node && metrics.state == ServerState::Leader);
            others
                .max_by_key(|(_, id)| id.map(|id| id.index))
                .map(|(node, _)| *node)
        };
        let Some(target) = target else { return };
        if self.raft.trigger().transfer_leader(target).await.is_ok()
            && let Err(error) = self
                .wait(Some(HAND_OVER), "a hand-over", |m| {
                    m.state != ServerState::Leader
                })
                .await
        {
            tracing::info!(group = %self.name(), %error, "nobody took over; the others will elect a leader");
        }
    }
}
