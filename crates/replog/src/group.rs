//! The log API of one group on one node.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bonghwa_seam as seam;
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardToLeader, InitializeError, RaftError};
use openraft::metrics::WaitError;
use openraft::{RaftMetrics, ServerState};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};

use crate::group_log::GroupLog;
use crate::host::Registry;
use crate::log_storage;
use crate::machine::{Applier, Machine};
use crate::raft_types::{Content, Fatal, Node, TypeConfig};
use crate::snapshot_pieces::IncomingSnapshot;
use crate::{Error, HostOptions, NodeId, Payload, Store};

mod leadership;
mod members;

pub use members::{Member, Membership, Progress};

pub(crate) type Raft = openraft::Raft<TypeConfig, Machine>;
type Metrics = RaftMetrics<TypeConfig>;

/// The first and the maximum delay before retrying an append that openraft's core rejected.
const FIRST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(50);

/// The result of a successful append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The entry's position.
    pub position: u64,
    /// The value that [`StateMachine::apply`](crate::StateMachine::apply) returned for the entry.
    pub response: Bytes,
}

/// A group's status, for metrics and operator pages.
#[derive(Clone, Debug)]
pub struct GroupStatus {
    /// The group's name.
    pub name: String,
    /// The position of the log's first entry. For an empty log, the position that the next entry
    /// will get.
    pub first_position: u64,
    /// The position of the log's last entry, or 0 if the log never had an entry.
    pub last_position: u64,
    /// The position of the last entry that this node has applied to its state machine.
    pub applied: u64,
    /// The last log position that is included in the durable snapshot.
    pub watermark: u64,
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// The Raft term, which grows with every election.
    pub term: u64,
    /// Bytes of entries on disk. Right after a start, only replayed entries are counted.
    pub log_bytes: u64,
    /// Bytes of entries held in memory.
    pub tail_bytes: u64,
    /// The last log position that each member is known to have. Only the leader fills this in.
    pub members: BTreeMap<NodeId, u64>,
    /// The failure that stopped writes on this node, if any.
    pub failure: Option<Error>,
}

/// This node's replica of one Raft group.
pub struct Group {
    raft: Raft,
    log: Arc<GroupLog>,
    applier: Arc<Applier>,
    store: Arc<Store>,
    registry: Weak<Registry>,
    node: NodeId,
    /// The last position that was on disk when the group was opened.
    last_at_open: Option<u64>,
    /// Limits appends in flight, with one permit per KiB.
    room: Semaphore,
    room_total: u32,
    append_timeout: Duration,
    leader_wait: Duration,
    trimming: tokio::sync::Mutex<()>,
    /// Set once a leader has reached this node, and found all committed entries here.
    caught_up: watch::Sender<bool>,
    pub(crate) incoming_snapshot: Mutex<IncomingSnapshot>,
}

impl Group {
    /// Returns the id of this node.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Claims disk space for an append of this size. Appends without a claim may use the disk's
    /// reserve.
    pub fn claim_disk(&self, bytes: usize) -> Option<crate::Claim> {
        self.store
            .space
            .as_ref()
            .map_or(Some(crate::Claim::UNBOUNDED), |space| {
                space.claim(bytes as u64)
            })
    }

    /// Returns whether the disk is so full that logs should be trimmed now.
    pub fn disk_is_full(&self) -> bool {
        self.store
            .space
            .as_ref()
            .is_some_and(|space| space.is_full())
    }

    #[allow(clippy::too_many_arguments)] // Only `Host::start` calls this, and it has all these values at hand.
    pub(crate) fn new(
        raft: Raft,
        log: Arc<GroupLog>,
        applier: Arc<Applier>,
        store: Arc<Store>,
        registry: Weak<Registry>,
        options: &HostOptions,
        node: NodeId,
        last_at_open: Option<u64>,
    ) -> Self {
        let room_total = u32::try_from(options.max_inflight_bytes / 1024).unwrap_or(u32::MAX >> 3);
        Self {
            raft,
            log,
            applier,
            store,
            registry,
            node,
            last_at_open,
            room: Semaphore::new(room_total as usize),
            room_total,
            append_timeout: options.append_timeout,
            leader_wait: options.election_max,
            trimming: tokio::sync::Mutex::default(),
            caught_up: watch::Sender::new(false),
            incoming_snapshot: Mutex::default(),
        }
    }

    /// Returns the group's name.
    pub fn name(&self) -> &str {
        &self.log.name
    }

    /// Appends an entry. Resolves when it is synced on a quorum of the members and applied here.
    ///
    /// Only the leader can append. Around an election, the call waits briefly instead of reporting
    /// that there is no leader. Dropping the future does not cancel the append.
    pub async fn append(&self, payload: Payload) -> Result<Appended, Error> {
        if let Some(error) = self.log.failure() {
            return Err(error);
        }
        let kib = (payload.bytes.len() / 1024 + 1).min(self.room_total as usize) as u32;
        let append = async {
            // Acquiring cannot fail, because the semaphore is never closed. After a shutdown, the
            // write itself fails.
            let _room = self.room.acquire_many(kib).await;
            self.write(payload).await
        };
        match seam::timeout(self.append_timeout, append).await {
            Ok(result) => result,
            Err(_) => Err(self.timeout("an append", self.append_timeout)),
        }
    }

    /// Reads applied entries from a position on, up to `max_bytes`. Returns at least one entry,
    /// except at the end of the log. Raft's internal entries are left out, so positions may have
    /// gaps. Position 0 means the oldest untrimmed entry. Works on every node.
    pub async fn read_from(
        &self,
        position: u64,
        max_bytes: usize,
    ) -> Result<Vec<(u64, Bytes)>, Error> {
        let end = self.log.applied_end();
        let mut next = position;
        loop {
            let first = self.log.ends().0.map_or(0, |id| id.index + 1);
            if next < first && position > 0 {
                return Err(Error::Trimmed {
                    group: self.name().to_owned(),
                    position,
                    first,
                });
            }
            next = next.max(first);
            let entries = log_storage::read(&self.log, next, end, max_bytes).await?;
            let Some(last) = entries.last() else {
                return Ok(Vec::new());
            };
            next = last.log_id.index + 1;
            let payloads: Vec<(u64, Bytes)> = entries
                .into_iter()
                .filter_map(|entry| match entry.payload {
                    Content::Normal(payload) => Some((entry.log_id.index, payload.bytes)),
                    Content::Blank | Content::Membership(_) => None,
                })
                .collect();
            if !payloads.is_empty() {
                return Ok(payloads);
            }
        }
    }

    /// Takes a snapshot of the state machine and makes it durable. Then deletes the log entries up
    /// to `watermark`, but only those that the snapshot covers.
    ///
    /// A partition's snapshot must cover only entries whose flush is committed to the catalog,
    /// because a follower that returns after the trim gets the snapshot instead of those entries.
    /// The call trims only this node's log.
    pub async fn trim(&self, watermark: u64) -> Result<(), Error> {
        if let Some(error) = self.log.failure() {
            return Err(error);
        }
        let _one = self.trimming.lock().await;
        let Some(covered) = self.applier.prepare_snapshot().await? else {
            return Ok(());
        };
        self.raft
            .trigger()
            .snapshot()
            .await
            .map_err(|e| self.fatal(e))?;
        self.wait(Some(self.append_timeout), "a snapshot", |m| {
            m.snapshot.is_some_and(|id| id.index >= covered.index)
        })
        .await?;
        let upto = watermark.min(covered.index);
        self.raft
            .trigger()
            .purge_log(upto)
            .await
            .map_err(|e| self.fatal(e))
    }

    /// Returns the last position applied on this node, including Raft's internal entries, or 0 if
    /// there is none.
    pub fn applied(&self) -> u64 {
        self.log.applied_end().saturating_sub(1)
    }

    /// Returns the last position the durable snapshot covers; 0 if there is none.
    pub fn watermark(&self) -> u64 {
        self.applier.watermark()
    }

    /// Waits until all entries committed before this node started are applied. A follower waits
    /// only for those that were in its own log at startup.
    pub async fn wait_replayed(&self) -> Result<(), Error> {
        let at_open = self.last_at_open;
        self.wait(None, "the replay", move |m| {
            // Once an entry of the current term is applied, all earlier commits are too. Do not
            // wait for entries that a new leader truncated.
            let current = m
                .last_applied
                .filter(|id| id.leader_id.term == m.current_term);
            let target = at_open.min(m.last_log_index);
            m.current_leader.is_some() && current.is_some_and(|id| Some(id.index) >= target)
        })
        .await?;
        Ok(())
    }

    /// Waits until a position is applied on this node.
    pub async fn wait_applied(&self, position: u64, timeout: Duration) -> Result<(), Error> {
        self.wait(Some(timeout), "applying", |m| {
            m.last_applied.is_some_and(|id| id.index >= position)
        })
        .await?;
        Ok(())
    }

    /// Resolves when the group fails permanently or is shut down.
    pub async fn failed(&self) -> Error {
        let stored = self.store.core().progress.failed.notified();
        tokio::pin!(stored);
        // Subscribe to failure notifications before checking for a failure, so that a failure in
        // between is not missed.
        stored.as_mut().enable();
        if let Some(known) = self.log.failure() {
            return known;
        }
        let mut metrics = self.raft.server_metrics();
        let core = async { while metrics.changed().await.is_ok() {} };
        tokio::select! {
            () = stored => self.fatal(Fatal::Stopped),
            () = core => self.ended(),
        }
    }

    /// Returns the reason why openraft's core stopped.
    fn ended(&self) -> Error {
        let state = self.raft.metrics().borrow_watched().running_state.clone();
        self.fatal(state.err().unwrap_or(Fatal::Stopped))
    }

    /// Returns the group's status.
    pub fn status(&self) -> GroupStatus {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (purged, last) = self.log.ends();
        let members = metrics.replication.iter().flatten();
        GroupStatus {
            name: self.name().to_owned(),
            first_position: purged.map_or(0, |id| id.index + 1),
            last_position: last.map_or(0, |id| id.index),
            applied: self.applied(),
            watermark: self.watermark(),
            leader: metrics.current_leader,
            term: metrics.current_term,
            log_bytes: self.log.bytes(),
            tail_bytes: self.log.tail_bytes() as u64,
            members: members
                .map(|(node, id)| (*node, id.map_or(0, |id| id.index)))
                .collect(),
            failure: self.log.failure(),
        }
    }

    /// Transfers leadership if this node leads, then stops the group on this node. The log stays on
    /// disk.
    pub async fn shutdown(&self) -> Result<(), Error> {
        if let Some(registry) = self.registry.upgrade() {
            self.hand_over().await;
            registry.remove(self.name());
        }
        let stopped = self.raft.shutdown().await;
        // Ignore a failure to save the commit position, which is only a hint for the next start.
        // The store has already reported the error.
        let _ = self.log.flush_committed().await;
        self.store.close_log(self.name());
        stopped.map_err(|_| Error::Panicked {
            group: self.name().to_owned(),
        })
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Initializes a new group if this node is its founder, the member with the lowest id. If this
    /// node is the only member, it also takes leadership.
    pub(crate) async fn join(
        self: &Arc<Self>,
        members: &BTreeMap<NodeId, String>,
        bootstrap: bool,
    ) -> Result<(), Error> {
        let found = bootstrap && members.keys().next() == Some(&self.node);
        if found && self.last_at_open.is_none() {
            self.found(members).await?;
        } else if bootstrap && self.last_at_open.is_none() {
            self.found_in_the_founders_stead(members.clone());
        }

        let voters = self.raft.with_raft_state(|state| {
            Vec::from_iter(state.membership_state.effective().voter_ids())
        });
        if voters.await.map_err(|e| self.fatal(e))? == [self.node] {
            self.raft
                .trigger()
                .elect(false)
                .await
                .map_err(|e| self.fatal(e))?;
        }
        Ok(())
    }

    async fn found(&self, members: &BTreeMap<NodeId, String>) -> Result<(), Error> {
        let nodes: BTreeMap<NodeId, Node> = members
            .iter()
            .map(|(id, addr)| (*id, Node::new(addr)))
            .collect();
        match self.raft.initialize(nodes).await {
            // Ignore `NotAllowed`: another member has already initialized the group and sent
            // entries to this node.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotInMembers(e))) => {
                Err(Error::InvalidOption {
                    option: "members",
                    message: e.to_string(),
                })
            }
            Err(RaftError::Fatal(e)) => Err(self.fatal(e)),
        }
    }

    /// Initializes the group after a delay, in case the founder (the member with the lowest id) is
    /// down. Each member uses a different delay. Two members can safely both initialize the group,
    /// since they use the same member list.
    fn found_in_the_founders_stead(self: &Arc<Self>, members: BTreeMap<NodeId, String>) {
        let rank = members.keys().position(|id| *id == self.node).unwrap_or(0) as u32;
        let patience = self.leader_wait * 3 * rank.max(1);
        let group = Arc::downgrade(self);
        seam::spawn(async move {
            seam::sleep(patience).await;
            let Some(group) = group.upgrade() else { return };
            if group.leader().is_none()
                && group.log.ends().1.is_none()
                && let Err(error) = group.found(&members).await
            {
                tracing::warn!(group = group.name(), %error, "the group could not be founded here");
            }
        })
        .detach();
    }

    /// Converts a fatal openraft error to this crate's error type.
    pub(crate) fn fatal(&self, error: Fatal) -> Error {
        explain(&self.log, error)
    }

    async fn write(&self, payload: Payload) -> Result<Appended, Error> {
        let started = seam::now();
        let mut pause = FIRST_PAUSE;
        loop {
            let error = match self.raft.client_write(payload.clone()).await {
                Ok(written) => {
                    return Ok(Appended {
                        position: written.log_id.index,
                        response: written.data,
                    });
                }
                Err(error) => error,
            };
            match error {
                RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                    self.wait_to_lead(forward).await?;
                    // openraft rejected the entry although its metrics name this node as leader.
                    // Either the metrics are ahead of its internal state, or this node has lost
                    // contact with a quorum. Retry with pauses until the leader is clear.
                    if started.elapsed() >= self.leader_wait {
                        return Err(Error::NotLeader {
                            group: self.name().to_owned(),
                            leader: None,
                        });
                    }
                    seam::sleep(pause).await;
                    pause = (pause * 2).min(LONGEST_PAUSE);
                }
                RaftError::APIError(_) => {
                    return Err(Error::Uncertain {
                        group: self.name().to_owned(),
                    });
                }
                RaftError::Fatal(e) => return Err(self.fatal(e)),
            }
        }
    }

    /// Waits for the result of a current or recent election. Returns `Ok` if this node wins, so
    /// that the caller can retry its append. Otherwise returns an error that names the leader, if
    /// one is known.
    async fn wait_to_lead(&self, forward: ForwardToLeader<TypeConfig>) -> Result<(), Error> {
        let not_leader = |leader| Error::NotLeader {
            group: self.name().to_owned(),
            leader,
        };
        if let Some(leader) = forward.leader_id.filter(|leader| *leader != self.node) {
            let addr = forward
                .leader_node
                .map(|node| node.addr)
                .unwrap_or_default();
            return Err(not_leader(Some((leader, addr))));
        }
        let known = |m: &Metrics| {
            m.current_leader.is_some_and(|l| l != self.node) || m.state == ServerState::Leader
        };
        let metrics = match self
            .wait(Some(self.leader_wait), "an election", known)
            .await
        {
            Err(Error::Timeout { .. }) => return Err(not_leader(None)),
            other => other?,
        };
        match metrics.current_leader.filter(|leader| *leader != self.node) {
            None => Ok(()),
            Some(leader) => {
                let addr = metrics
                    .membership_config
                    .get_node(&leader)
                    .map(|node| node.addr.clone());
                Err(not_leader(Some((leader, addr.unwrap_or_default()))))
            }
        }
    }

    async fn wait(
        &self,
        timeout: Option<Duration>,
        waiting_for: &'static str,
        condition: impl Fn(&Metrics) -> bool + Send + Sync,
    ) -> Result<Metrics, Error> {
        // A failed group's metrics no longer change, so stop waiting.
        let met_or_failed = |m: &Metrics| condition(m) || m.running_state.is_err();
        let waited = self
            .raft
            .wait(timeout)
            .metrics(met_or_failed, waiting_for)
            .await;
        match waited {
            Ok(metrics) => match metrics.running_state.clone() {
                Ok(()) => Ok(metrics),
                Err(e) => Err(self.fatal(e)),
            },
            Err(WaitError::Timeout(after, _)) => Err(self.timeout(waiting_for, after)),
            Err(WaitError::ShuttingDown) => Err(self.fatal(Fatal::Stopped)),
        }
    }

    fn timeout(&self, waiting_for: &'static str, after: Duration) -> Error {
        Error::Timeout {
            group: self.name().to_owned(),
            waiting_for,
            after,
        }
    }
}

/// Converts a fatal openraft error. Prefers the log's own failure, which is more precise.
pub(crate) fn explain(log: &GroupLog, error: Fatal) -> Error {
    if let Some(known) = log.failure() {
        return known;
    }
    let group = log.name.to_string();
    match error {
        Fatal::StorageError(e) => Error::storage(&group, e),
        Fatal::Panicked => Error::Panicked { group },
        Fatal::Stopped => Error::ShutDown { group },
    }
}
