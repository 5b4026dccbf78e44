//! Reading and changing a group's members.
//!
//! A node id must never return with an empty log: it would forget its vote and its entries. So a
//! new disk joins under a new id, first without a vote.

use std::collections::BTreeSet;

use bonghwa_seam as seam;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::RaftError;
use openraft::{ChangeMembers, Instant as _, ServerState};

use super::{Group, Metrics};
use crate::raft_types::Node;
use crate::{Error, NodeId};

/// A member counts as reached for this many election timeouts after its last answer.
const REACHED_FOR: u32 = 3;

/// The members of a group, as far as this node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// The members, sorted by id. There are none while the log is empty.
    pub members: Vec<Member>,
    /// Whether a change of the voters has begun and not ended.
    pub is_changing: bool,
}

/// One member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member's id.
    pub node: NodeId,
    /// The address that it had when it joined.
    pub address: String,
    /// False while it only catches up.
    pub votes: bool,
    /// Only the leader knows this.
    pub progress: Option<Progress>,
}

/// How well a member follows the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Whether it has answered in the last few election timeouts.
    pub is_reached: bool,
    /// How many log positions it lacks.
    pub lag: u64,
}

impl Group {
    /// Returns the group's members.
    pub fn membership(&self) -> Membership {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let stored = &metrics.membership_config;
        let voters: BTreeSet<NodeId> = stored.voter_ids().collect();
        let members = stored.nodes().map(|(node, place)| Member {
            node: *node,
            address: place.addr.clone(),
            votes: voters.contains(node),
            progress: self.progress(&metrics, *node),
        });
        Membership {
            members: members.collect(),
            is_changing: stored.get_joint_config().len() > 1,
        }
    }

    fn progress(&self, metrics: &Metrics, node: NodeId) -> Option<Progress> {
        let matched = metrics.replication.as_ref()?.get(&node)?;
        let answered = metrics.heartbeat.as_ref()?.get(&node).copied().flatten();
        let is_recent = answered.is_some_and(|at| at.elapsed() < self.leader_wait * REACHED_FOR);
        let last = metrics.last_log_index.unwrap_or(0);
        Some(Progress {
            is_reached: node == self.node || is_recent,
            lag: last.saturating_sub(matched.map_or(0, |id| id.index)),
        })
    }

    /// Adds a member without a vote. Only the leader can.
    pub async fn add_learner(&self, node: NodeId, address: &str) -> Result<(), Error> {
        let nodes = [(node, Node::new(address))].into();
        self.change(ChangeMembers::AddNodes(nodes)).await
    }

    /// Removes a member that has no vote. Only the leader can.
    pub async fn remove_learner(&self, node: NodeId) -> Result<(), Error> {
        self.change(ChangeMembers::RemoveNodes([node].into())).await
    }

    /// Gives exactly these members a vote, and removes the other voters. Only the leader can.
    pub async fn set_voters(&self, voters: BTreeSet<NodeId>) -> Result<(), Error> {
        self.change(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    async fn change(&self, change: ChangeMembers<NodeId, Node>) -> Result<(), Error> {
        let changed = self.raft.change_membership(change, false);
        match seam::timeout(self.append_timeout, changed).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::APIError(refusal))) => Err(Error::MembersUnchanged {
                group: self.name().to_owned(),
                message: refusal.to_string(),
            }),
            Ok(Err(RaftError::Fatal(error))) => Err(self.fatal(error)),
            Err(_) => Err(self.timeout("a change of the members", self.append_timeout)),
        }
    }

    /// Returns whether this node leads, or a leader has brought it up to date since it started.
    pub fn has_caught_up(&self) -> bool {
        *self.caught_up.borrow() || leads_with_all_commits(&self.raft.metrics().borrow_watched())
    }

    /// Waits until [`Group::has_caught_up`] holds.
    pub async fn wait_caught_up(&self) -> Result<(), Error> {
        let mut caught_up = self.caught_up.subscribe();
        tokio::select! {
            biased;
            _ = caught_up.wait_for(|caught_up| *caught_up) => Ok(()),
            led = self.wait(None, "a leader", leads_with_all_commits) => led.map(drop),
        }
    }

    pub(crate) fn note_caught_up(&self) {
        self.caught_up
            .send_if_modified(|caught_up| !std::mem::replace(caught_up, true));
    }
}

/// Once a leader has applied an entry of its own term, it has applied all earlier commits too.
fn leads_with_all_commits(metrics: &Metrics) -> bool {
    let applied = metrics.last_applied;
    metrics.state == ServerState::Leader
        && applied.is_some_and(|id| id.leader_id.term == metrics.current_term)
}
