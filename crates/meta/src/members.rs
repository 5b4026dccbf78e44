//! Makes meta's group match the nodes that have registered with the role `meta`.
//!
//! A new node first catches up without a vote. A node leaves when it is drained, or when a new disk
//! has taken its name and caught up. A node that is only silent keeps its place, however long.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::{Catalog, node_id, seam};
use bonghwa_protocol::v1::NodeState;
use bonghwa_protocol::{level, v1};
use bonghwa_replog::{Group, Member, Membership, NodeId};

use crate::machine::Machine;

const TICK: Duration = Duration::from_millis(500);
/// A learner gets its vote when it lacks at most this many log positions.
const CAUGHT_UP: u64 = 16;

/// One change of the group.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    AddLearner(NodeId, String),
    RemoveLearner(NodeId),
    SetVoters(BTreeSet<NodeId>),
}

/// Runs until the task is stopped. It acts only while this node is the leader.
pub(crate) async fn keep(group: Arc<Group>, machine: Arc<Machine>) {
    loop {
        seam::sleep(TICK).await;
        if !group.is_leader() {
            continue;
        }
        let plan = || next_step(&machine.feed().catalog(), &group.membership());
        // A new leader's catalog may still lack commits, so plan again once it is confirmed.
        if plan().is_none() || group.confirm_leader().await.is_err() {
            continue;
        }
        let Some(step) = plan() else { continue };

        let done = match &step {
            Step::AddLearner(node, address) => group.add_learner(*node, address).await,
            Step::RemoveLearner(node) => group.remove_learner(*node).await,
            Step::SetVoters(voters) => group.set_voters(voters.clone()).await,
        };
        match done {
            Ok(()) => tracing::info!(?step, "changed meta's members"),
            Err(error) => {
                tracing::debug!(?step, %error, "a change of meta's members is tried again")
            }
        }
    }
}

/// Returns whether a node should have a vote in meta's group.
///
/// An ingester also drains for a restart. That must not shrink the group of a node with all roles.
pub fn belongs_in_group(node: &v1::Node) -> bool {
    let is_leaving =
        node.drain || node.state() == NodeState::Draining && !node.has_role("ingester");
    node.has_role("meta") && !is_leaving && node.former_name().is_none()
}

/// Returns whether all meta nodes run a release that can change the group's members.
pub fn members_can_change(catalog: &Catalog) -> bool {
    let mut metas = catalog.nodes().filter(|node| node.has_role("meta"));
    metas.all(|node| node.state() == NodeState::Lost || node.feature_level() >= level::MEMBERSHIP)
}

fn next_step(catalog: &Catalog, membership: &Membership) -> Option<Step> {
    if !members_can_change(catalog) {
        return None;
    }

    let metas = || catalog.nodes().filter(|node| node.has_role("meta"));
    let members = &membership.members;
    let joins =
        |node: &v1::Node| belongs_in_group(node) && node.effective_state() == NodeState::Active;
    let learners = || members.iter().filter(|member| !member.votes);
    if !membership.is_changing {
        if let Some(node) =
            metas().find(|node| joins(node) && members.iter().all(|m| m.node != node.id))
        {
            return Some(Step::AddLearner(node.id, node.address.clone()));
        }
        if let Some(learner) =
            learners().find(|m| !catalog.node(m.node).is_some_and(|node| joins(node)))
        {
            return Some(Step::RemoveLearner(learner.node));
        }
    }

    let is_ready = |member: &Member| {
        member
            .progress
            .is_some_and(|p| p.is_reached && p.lag <= CAUGHT_UP)
    };
    let able: Vec<&Member> = members
        .iter()
        .filter(|member| member.votes || is_ready(member))
        .collect();
    let wanted: Vec<&Member> = able
        .iter()
        .copied()
        .filter(|m| !leaves(catalog, m, &able))
        .collect();
    let reached = wanted
        .iter()
        .filter(|m| m.progress.is_some_and(|p| p.is_reached));
    let has_quorum = 2 * reached.count() > wanted.len();

    let wanted: BTreeSet<NodeId> = wanted.iter().map(|member| member.node).collect();
    let voters = members
        .iter()
        .filter(|member| member.votes)
        .map(|member| member.node);
    let differs = membership.is_changing || wanted != voters.collect();
    (differs && has_quorum).then_some(Step::SetVoters(wanted))
}

/// Returns whether a member should leave, if the members `able` can vote.
fn leaves(catalog: &Catalog, member: &Member, able: &[&Member]) -> bool {
    let mut others = able.iter().filter_map(|other| catalog.node(other.node));
    match catalog.node(member.node) {
        Some(node) if node.drain => true,
        Some(node) => match node.former_name() {
            Some(name) => others.any(|other| other.name == name),
            None => !belongs_in_group(node),
        },
        // It has not registered yet, or an older release has forgotten it after it lost its disk.
        None => others
            .any(|other| other.address == member.address || node_id(&other.name) == member.node),
    }
}

#[cfg(test)]
mod tests {
    use bonghwa_replog::Progress;

    use super::*;

    fn node(id: u64, name: &str, state: NodeState) -> v1::Node {
        v1::Node {
            id,
            name: name.into(),
            address: format!("{}:7801", &name[..1]),
            roles: vec!["meta".into(), level::as_role()],
            state: state.into(),
            ..Default::default()
        }
    }

    /// A member is its id, whether it votes, and its lag if it is reached.
    fn step(nodes: &[v1::Node], members: &[(u64, bool, Option<u64>)]) -> Option<Step> {
        let member = |&(node, votes, lag): &(u64, bool, Option<u64>)| Member {
            node,
            address: format!("{}:7801", char::from(b'a' - 1 + node as u8)),
            votes,
            progress: Some(Progress {
                is_reached: lag.is_some(),
                lag: lag.unwrap_or(1000),
            }),
        };
        let catalog = Catalog::from_snapshot(&v1::Snapshot {
            nodes: nodes.to_vec(),
            ..Default::default()
        });
        let membership = Membership {
            members: members.iter().map(member).collect(),
            is_changing: false,
        };
        next_step(&catalog, &membership)
    }

    fn voters(ids: &[u64]) -> Option<Step> {
        Some(Step::SetVoters(ids.iter().copied().collect()))
    }

    const A: (u64, bool, Option<u64>) = (1, true, Some(0));
    const B: (u64, bool, Option<u64>) = (2, true, Some(0));
    const C_SILENT: (u64, bool, Option<u64>) = (3, true, None);

    fn a_and_b() -> Vec<v1::Node> {
        vec![
            node(1, "a", NodeState::Active),
            node(2, "b", NodeState::Active),
        ]
    }

    #[test]
    fn a_new_node_votes_only_after_it_has_caught_up() {
        let nodes = a_and_b();
        assert_eq!(
            step(&nodes, &[A]),
            Some(Step::AddLearner(2, "b:7801".into()))
        );
        assert_eq!(step(&nodes, &[A, (2, false, Some(500))]), None);
        assert_eq!(step(&nodes, &[A, (2, false, Some(3))]), voters(&[1, 2]));
        assert_eq!(step(&nodes, &[A, B]), None);

        let silent = [nodes[0].clone(), node(2, "b", NodeState::Unreachable)];
        assert_eq!(
            step(&silent, &[A, (2, false, None)]),
            Some(Step::RemoveLearner(2))
        );
    }

    #[test]
    fn a_lost_disk_keeps_its_place_until_its_successor_has_caught_up() {
        let mut nodes = a_and_b();
        nodes.push(node(3, "c", NodeState::Lost));
        assert_eq!(step(&nodes, &[A, B, C_SILENT]), None);

        nodes[2].name = nodes[2].retired_name();
        nodes.push(node(4, "c", NodeState::Active));
        assert_eq!(step(&nodes, &[A, B, C_SILENT, (4, false, None)]), None);
        let ready = [A, B, C_SILENT, (4, false, Some(0))];
        assert_eq!(step(&nodes, &ready), voters(&[1, 2, 4]));

        // An older release has removed the lost node from the catalog.
        nodes.remove(2);
        assert_eq!(step(&nodes, &ready), voters(&[1, 2, 4]));
    }

    #[test]
    fn a_drained_node_leaves_only_if_a_quorum_stays() {
        let mut nodes = a_and_b();
        nodes[1].set_state(NodeState::Draining);
        assert_eq!(step(&nodes, &[A, B]), voters(&[1]));
        assert_eq!(step(&nodes, &[A, B, C_SILENT]), None);
        assert_eq!(step(&nodes[1..], &[B]), None);

        nodes[1].roles.push("ingester".into());
        assert_eq!(step(&nodes, &[A, B]), None, "it drains for a restart");
    }

    #[test]
    fn nothing_changes_while_a_meta_node_runs_an_older_release() {
        let mut nodes = a_and_b();
        nodes[0].roles = vec!["meta".into(), "level-1".into()];
        assert_eq!(step(&nodes, &[A]), None);
    }
}
