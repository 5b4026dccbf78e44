//! The groups of one node: opening and closing them, and answering the other nodes.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::{Config, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::group::{Group, Raft};
use crate::group_log::GroupLog;
use crate::log_storage::LogStorage;
use crate::machine::{Applier, Machine};
use crate::network::Network;
use crate::raft_types::Content;
use crate::rpc::{self, Message};
use crate::{Error, GroupOptions, HostOptions, NodeId, RpcKind, StateMachine, Store, Transport};

/// Runs the groups of one node on its store.
pub struct Host {
    node: NodeId,
    store: Arc<Store>,
    transport: Arc<dyn Transport>,
    options: HostOptions,
    groups: Arc<Registry>,
    /// Allows only one group to replay its log at a time. A replay reads up to 64 entries at once,
    /// and must leave CPU time for other work on a two-core node.
    replay: Semaphore,
    /// The groups that accept entries even when the disk is full.
    vital: Mutex<HashSet<String>>,
}

/// The open groups by name.
#[derive(Default)]
pub(crate) struct Registry(Mutex<HashMap<String, Arc<Group>>>);

impl Registry {
    pub fn remove(&self, name: &str) -> Option<Arc<Group>> {
        self.0.lock().remove(name)
    }
}

impl Host {
    /// Creates a host with no open groups.
    pub fn new(
        node_id: NodeId,
        store: Arc<Store>,
        transport: Arc<dyn Transport>,
        options: HostOptions,
    ) -> Arc<Self> {
        Arc::new(Self {
            node: node_id,
            store,
            transport,
            options,
            groups: Arc::default(),
            vital: Mutex::default(),
            replay: Semaphore::new(1),
        })
    }

    /// Returns this node's id.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the store that holds the logs of this node's groups.
    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// Returns the group with this name, if it is open.
    pub fn group(&self, name: &str) -> Option<Arc<Group>> {
        self.groups.0.lock().get(name).cloned()
    }

    /// Returns whether the group's log on this node has ever had an entry. It must not be open.
    pub fn has_entries(&self, name: &str) -> Result<bool, Error> {
        if !self.store.group_names()?.iter().any(|known| known == name) {
            return Ok(false);
        }
        let (purged, last) = self.store.open_log(name, false)?.ends();
        self.store.close_log(name);
        Ok(purged.or(last).is_some())
    }

    /// Returns all open groups, sorted by name.
    pub fn groups(&self) -> Vec<Arc<Group>> {
        let mut groups: Vec<_> = self.groups.0.lock().values().cloned().collect();
        groups.sort_by(|a, b| a.name().cmp(b.name()));
        groups
    }

    /// Opens a group: restores its state machine from the last snapshot, applies later entries
    /// known to be committed, and joins replication. The remaining entries are applied once there
    /// is a leader: see [`Group::wait_replayed`]. A sole member becomes leader at once.
    pub async fn open_group(
        &self,
        options: GroupOptions,
        state_machine: Arc<dyn StateMachine>,
    ) -> Result<Arc<Group>, Error> {
        self.options.check()?;
        options.check(self.node)?;
        self.vital
            .lock()
            .extend(options.vital.then(|| options.name.clone()));
        let log = self.store.open_log(&options.name, !options.stays_alone())?;
        match self.start(&options, log, state_machine).await {
            Ok(group) => {
                self.groups.0.lock().insert(options.name, group.clone());
                if let Err(error) = group.join(&options.members, options.bootstrap).await {
                    // Ignore a shutdown error. It would only be a consequence of the join error,
                    // which is more useful.
                    let _ = group.shutdown().await;
                    return Err(error);
                }
                Ok(group)
            }
            Err(error) => {
                self.store.close_log(&options.name);
                Err(error)
            }
        }
    }

    /// Shuts a group down, if it is open, and deletes it with all its entries.
    pub async fn drop_group(&self, name: &str) -> Result<(), Error> {
        if let Some(group) = self.group(name) {
            group.shutdown().await?;
        }
        self.store.drop_group(name)
    }

    /// Shuts all groups down. Each group that this node leads first transfers leadership to another
    /// member.
    pub async fn shutdown(&self) -> Result<(), Error> {
        let groups = self.groups();
        let ends = futures::future::join_all(groups.iter().map(|group| group.shutdown())).await;
        ends.into_iter().collect()
    }

    /// Answers a message that a [`Transport`] brought from another node.
    pub async fn handle_rpc(
        &self,
        group: &str,
        kind: RpcKind,
        body: Bytes,
    ) -> Result<Bytes, Error> {
        let Some(group) = self.group(group) else {
            return Err(Error::UnknownGroup {
                group: group.to_owned(),
            });
        };
        let unreadable = |e: crate::codec::Malformed| Error::Message {
            group: group.name().to_owned(),
            message: e.to_string(),
        };
        let raft = group.raft();
        let install = async |body: Bytes| {
            let request = rpc::SnapshotRequest::decode(body).map_err(unreadable)?;
            let answer = raft
                .install_full_snapshot(request.vote, request.snapshot)
                .await;
            Ok::<_, Error>(answer.map_err(|e| group.fatal(e))?.encode())
        };
        Ok(match kind {
            RpcKind::Append => {
                let (bytes, request) = (
                    body.len() as u64,
                    rpc::AppendRequest::decode(body).map_err(unreadable)?,
                );
                // Accept Raft's internal entries even on a full disk. A new leader cannot serve
                // reads until its first, blank entry is committed.
                let needs_room = request
                    .entries
                    .iter()
                    .any(|entry| matches!(entry.payload, Content::Normal(_)))
                    && !self.vital.lock().contains(group.name());
                let claim = self
                    .store
                    .space
                    .as_ref()
                    .filter(|_| needs_room)
                    .map(|space| space.claim_last(bytes));
                if matches!(claim, Some(None)) {
                    return Err(Error::DiskFull {
                        group: group.name().to_owned(),
                    });
                }
                let last = request.entries.last().map(|entry| entry.log_id);
                let has_all_commits = last.or(request.prev_log_id) >= request.leader_commit;
                let has_commits = request.leader_commit.is_some();

                let answer = raft.append_entries(request).await;
                let answer = answer.map_err(|e| group.fatal(e.unwrap_fatal()))?;
                if answer == rpc::AppendResponse::Success && has_commits && has_all_commits {
                    group.note_caught_up();
                }
                answer.encode()
            }
            RpcKind::Vote => {
                let request = rpc::VoteRequest::decode(body).map_err(unreadable)?;
                let answer = raft.vote(request).await;
                answer.map_err(|e| group.fatal(e.unwrap_fatal()))?.encode()
            }
            RpcKind::PreVote => {
                let request = rpc::VoteRequest::decode(body).map_err(unreadable)?;
                let answer = raft.pre_vote(request).await;
                answer.map_err(|e| group.fatal(e.unwrap_fatal()))?.encode()
            }
            RpcKind::Snapshot => install(body).await?,
            RpcKind::SnapshotPiece => {
                let piece = rpc::SnapshotPiece::decode(body).map_err(unreadable)?;
                let whole = group.incoming_snapshot.lock().add(piece);
                match whole.map_err(unreadable)? {
                    Some(request) => install(request).await?,
                    None => Bytes::new(),
                }
            }
            RpcKind::TransferLeader => {
                let request = rpc::TransferRequest::decode(body).map_err(unreadable)?;
                let answer = raft.handle_transfer_leader(request).await;
                answer.map_err(|e| group.fatal(e))?.encode()
            }
        })
    }

    async fn start(
        &self,
        options: &GroupOptions,
        log: Arc<GroupLog>,
        state_machine: Arc<dyn StateMachine>,
    ) -> Result<Arc<Group>, Error> {
        let config = raft_config(&options.name, &self.options, options.stays_alone())?;
        let network = Network {
            node: self.node,
            group: log.name.clone(),
            transport: self.transport.clone(),
            addrs: options.members.clone(),
            options: self.options.clone(),
            commit_linger: if options.prompt_commits {
                Duration::ZERO
            } else {
                self.options.heartbeat
            },
        };
        let (_, last) = log.ends();
        let storage = LogStorage::new(log.clone(), self.options.max_message_bytes);
        let applier = Arc::new(Applier::new(log.clone(), state_machine));
        let machine = Machine(applier.clone());
        let raft = {
            let _turn = self.replay.acquire().await;
            Raft::new(self.node, Arc::new(config), network, storage, machine).await
        };
        let raft = raft.map_err(|e| crate::group::explain(&log, e))?;
        Ok(Arc::new(Group::new(
            raft,
            log,
            applier,
            self.store.clone(),
            Arc::downgrade(&self.groups),
            &self.options,
            self.node,
            last.map(|id| id.index),
        )))
    }
}

fn raft_config(group: &str, options: &HostOptions, alone: bool) -> Result<Config, Error> {
    // A sole member sends no heartbeats, so it can tick more slowly. The ticks of many groups are
    // the main CPU cost of an idle node.
    let slower = if alone { 4 } else { 1 };
    let millis = |duration: Duration| duration.as_millis() as u64 * slower;
    let config = Config {
        cluster_name: group.to_owned(),
        heartbeat_interval: millis(options.heartbeat),
        // Skip the heartbeat after a recent append, which already shows that the leader is alive.
        heartbeat_min_interval: Some(millis(options.heartbeat)),
        election_timeout_min: millis(options.election_min),
        election_timeout_max: millis(options.election_max),
        install_snapshot_timeout: options.snapshot_timeout.as_millis() as u64,
        // These options limit the number of entries. `LogStorage` also limits each message's size
        // in bytes.
        max_payload_entries: 256,
        max_append_entries: Some(256),
        api_channel_size: Some(4096),
        notification_channel_size: Some(4096),
        state_machine_channel_size: Some(256),
        // Turn off automatic snapshots and purges, because `Group::trim` decides when they happen.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        enable_pre_vote: Some(true),
        // A restarted leader must be elected again. It does not know its commit position until a
        // new term begins.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    config.validate().map_err(|e| Error::InvalidOption {
        option: "heartbeat, election_min, election_max",
        message: e.to_string(),
    })
}
