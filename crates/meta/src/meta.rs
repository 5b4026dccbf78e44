//! A meta node: the replicated group, its commands and its watches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bonghwa_cluster::{Catalog, seam};
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::{MetaClient, RpcError, RpcErrorKind, v1};
use bonghwa_replog::{Group, GroupOptions, GroupStatus, Host, Member, NodeId};
use futures::stream::BoxStream;
use parking_lot::Mutex;
use prost::Message;

use crate::control::{ControlOptions, Liveness, control};
use crate::feed::HistoryLimits;
use crate::machine::{Machine, entry};
use crate::{MetaError, State, members};

/// The name of meta's group, and of its column family.
pub const GROUP: &str = "meta";

/// How a meta node is run.
#[derive(Clone, Debug)]
pub struct MetaOptions {
    /// The HOST:PORT of the nodes that found the group, including this one. A node that joins a
    /// group, or has its log already, needs to name only itself.
    pub members: BTreeMap<NodeId, String>,
    /// Initialize the group if it does not exist yet.
    pub bootstrap: bool,
    /// The number of changes kept for reconnecting watchers. A watcher that needs older ones gets a
    /// snapshot.
    pub history_changes: usize,
    /// The maximum encoded size of the kept changes, in bytes.
    pub history_bytes: usize,
    /// The number of commands between snapshots, which also trim the log. A snapshot stores the
    /// whole state, so a low value causes write amplification. A high value slows the start.
    pub trim_every: u64,
    /// Options of the leader's control loop.
    pub control: ControlOptions,
}

impl MetaOptions {
    /// Creates the default options for a group with these members.
    pub fn new(members: BTreeMap<NodeId, String>, bootstrap: bool) -> Self {
        MetaOptions {
            members,
            bootstrap,
            history_changes: 10_000,
            history_bytes: 32 * 1024 * 1024,
            trim_every: 5_000,
            control: ControlOptions::default(),
        }
    }
}

/// A meta node.
pub struct Meta {
    group: Arc<Group>,
    machine: Arc<Machine>,
    liveness: Arc<Liveness>,
    tasks: Mutex<Vec<seam::Task>>,
}

impl Meta {
    /// Opens the group on this host. Returns once the locally stored state is restored. The
    /// remaining entries are applied once there is a leader.
    pub async fn open(host: &Host, options: MetaOptions) -> Result<Arc<Self>, MetaError> {
        let limits = HistoryLimits {
            changes: options.history_changes,
            bytes: options.history_bytes,
        };
        let machine = Machine::new(limits);
        let group = GroupOptions {
            name: GROUP.into(),
            members: options.members,
            fixed_members: false,
            bootstrap: options.bootstrap,
            prompt_commits: true,
            vital: true,
        };
        let group = host.open_group(group, machine.clone()).await?;
        let liveness = Arc::new(Liveness::default());
        let tasks = vec![
            seam::spawn(trim(
                group.clone(),
                machine.clone(),
                options.trim_every.max(1),
            )),
            seam::spawn(members::keep(group.clone(), machine.clone())),
            seam::spawn(control(
                group.clone(),
                machine.clone(),
                liveness.clone(),
                options.control,
            )),
        ];
        Ok(Arc::new(Meta {
            group,
            machine,
            liveness,
            tasks: Mutex::new(tasks),
        }))
    }

    /// Waits until this node leads or a leader has reached it, and it has applied all that was
    /// committed before it started.
    pub async fn wait_ready(&self) -> Result<(), MetaError> {
        self.group.wait_caught_up().await?;
        Ok(self.group.wait_replayed().await?)
    }

    /// Returns whether this node leads, or a leader has brought it up to date since it started.
    pub fn has_caught_up(&self) -> bool {
        self.group.has_caught_up()
    }

    /// Waits until a meta node leads.
    pub async fn wait_leader(&self, timeout: Duration) -> Result<NodeId, MetaError> {
        Ok(self.group.wait_leader(timeout).await?)
    }

    /// Returns whether this node leads, as far as it knows.
    pub fn is_leader(&self) -> bool {
        self.group.is_leader()
    }

    /// Returns this node's current catalog.
    pub fn catalog(&self) -> Catalog {
        self.machine.feed().catalog()
    }

    /// Returns the members of meta's group, as far as this node knows.
    pub fn members(&self) -> Vec<Member> {
        self.group.membership().members
    }

    /// Replaces the empty state of a new group of one.
    pub async fn restore(&self, state: &State) -> Result<v1::CommandResult, RpcError> {
        let restore = v1::RestoreState {
            state: state.encode(),
        };
        let kind = Some(Kind::RestoreState(restore));
        let result = self.execute(v1::Command { kind }).await?;
        // The entry may be too large for a message. Later members get a snapshot instead.
        self.group
            .trim(self.group.applied())
            .await
            .map_err(MetaError::from)?;
        Ok(result)
    }

    pub(crate) fn state(&self) -> Result<State, RpcError> {
        Ok(self.machine.state()?)
    }

    /// Confirms with a quorum that this node leads, and has applied every commit.
    pub(crate) async fn confirm_leader(&self) -> Result<(), RpcError> {
        self.group
            .confirm_leader()
            .await
            .map_err(|error| self.failure(error))
    }

    /// Converts an error of the log. The log knows only the addresses with which members joined.
    fn failure(&self, error: bonghwa_replog::Error) -> RpcError {
        let mut error = RpcError::from(MetaError::from(error));
        if let RpcErrorKind::NotLeader {
            leader: Some(address),
        } = &mut error.kind
            && let Some(current) = self.leader_address()
        {
            *address = current;
        }
        error
    }

    fn leader_address(&self) -> Option<String> {
        let leader = self.group.leader()?;
        let registered = self.catalog().node(leader).map(|node| node.address.clone());
        let member = || {
            self.members()
                .into_iter()
                .find(|member| member.node == leader)
        };
        registered.or_else(|| Some(member()?.address))
    }

    /// Names a node that keeps the cluster from using a feature level. A command of that level must
    /// not enter the log, because an older meta node applies nothing after a command that it does
    /// not know.
    pub(crate) fn node_below(&self, command: &v1::Command) -> Option<String> {
        let level = command.feature_level();
        let catalog = self.catalog();
        if level <= catalog.feature_level() {
            return None;
        }
        let mut nodes = catalog.nodes().filter(|node| must_read(node, command));
        let older = nodes.find(|node| node.feature_level() < level);
        let mut members = self.members().into_iter();
        let unknown = members.find(|member| catalog.node(member.node).is_none());
        let older = older.map(|node| node.name.clone());
        older.or(unknown.map(|member| member.address))
    }

    /// Returns the group's status.
    pub fn status(&self) -> GroupStatus {
        self.group.status()
    }

    /// Resolves when the log fails permanently. The process must then exit.
    pub async fn failed(&self) -> MetaError {
        self.group.failed().await.into()
    }

    /// Ends all watches, hands over leadership and closes the group.
    pub async fn shutdown(&self) -> Result<(), MetaError> {
        self.machine.feed().close();
        let tasks = std::mem::take(&mut *self.tasks.lock());
        for task in tasks {
            task.stop().await;
        }
        Ok(self.group.shutdown().await?)
    }
}

#[async_trait]
impl MetaClient for Meta {
    async fn execute(&self, command: v1::Command) -> Result<v1::CommandResult, RpcError> {
        if command.kind.is_none() {
            return Err(RpcError::invalid(
                "kind is missing, or a command of a newer release: name one, or upgrade the meta nodes first",
            ));
        }
        self.machine.check()?;
        if let Some(node) = self.node_below(&command) {
            let lacks = match command.kind {
                Some(Kind::TakeName(_)) => "replace a lost disk",
                _ => "read alerts, rules and LogQL deletes",
            };
            let message =
                format!("node {node} runs an older release, which cannot {lacks}: upgrade it");
            let outcome = Some(v1::command_result::Outcome::Rejection(
                crate::reject::invalid(message),
            ));
            return Ok(v1::CommandResult {
                version: self.machine.feed().version(),
                outcome,
            });
        }
        let appended = self
            .group
            .append(entry(command))
            .await
            .map_err(|error| self.failure(error))?;
        v1::CommandResult::decode(appended.response).map_err(|error| {
            RpcError::internal(format!("meta's own answer cannot be read: {error}"))
        })
    }

    async fn heartbeat(
        &self,
        node: u64,
        incarnation: u64,
    ) -> Result<v1::HeartbeatResponse, RpcError> {
        if !self.group.is_leader() {
            return Err(RpcError::new(
                RpcErrorKind::NotLeader {
                    leader: self.leader_address(),
                },
                "this meta node does not lead",
            ));
        }
        let catalog = self.machine.feed().catalog();
        let known = catalog
            .node(node)
            .is_some_and(|n| n.incarnation == incarnation && n.former_name().is_none());
        if known {
            self.liveness.hear(node);
        }
        // A stale leader would confirm outdated catalog copies as current.
        self.confirm_leader().await?;

        let replica = |member: Member| v1::Replica {
            node: member.node,
            votes: member.votes,
            reached: member.progress.is_some_and(|progress| progress.is_reached),
            lag: member.progress.map_or(0, |progress| progress.lag),
        };
        Ok(v1::HeartbeatResponse {
            known,
            version: self.machine.feed().version(),
            leader: self.group.node(),
            members: self.members().into_iter().map(replica).collect(),
            time: seam::unix_nanos(),
        })
    }

    async fn watch(
        &self,
        from_version: u64,
    ) -> Result<BoxStream<'static, Result<v1::Event, RpcError>>, RpcError> {
        self.machine.check()?;
        let version = self.machine.feed().version();
        if from_version > version && !self.group.is_leader() {
            // This node is behind the caller and must not send it an older catalog. Only the leader
            // knows whether the caller's version exists.
            return Err(RpcError::new(
                RpcErrorKind::Unavailable,
                format!(
                    "this meta node is at version {version}, behind {from_version}: watch another, or come back"
                ),
            ));
        }
        Ok(self.machine.feed().watch(from_version))
    }
}

/// Returns whether a command has to wait until this node can read it.
fn must_read(node: &v1::Node, command: &v1::Command) -> bool {
    if node.former_name().is_some() {
        return false;
    }
    let Some(Kind::TakeName(take)) = &command.kind else {
        return true;
    };
    // A lost disk can never be upgraded, so it must not block its own replacement. Nor must the
    // stateless nodes that an upgrade leaves behind, because their pods get new names.
    let has_disk = node.has_role("meta") || node.has_role("ingester");
    node.name != take.name && (has_disk || node.effective_state() == v1::NodeState::Active)
}

/// Takes a snapshot and trims the log at intervals of `every` positions.
async fn trim(group: Arc<Group>, machine: Arc<Machine>, every: u64) {
    let mut positions = machine.positions();
    let mut trimmed = group.watermark();
    loop {
        let position = match positions
            .wait_for(|position| position.saturating_sub(trimmed) >= every)
            .await
        {
            Ok(position) => *position,
            Err(_) => return,
        };
        match group.trim(position).await {
            Ok(()) => tracing::debug!(position, "stored meta's state and trimmed its log"),
            // The log grows until the next attempt.
            Err(error) => tracing::warn!(%error, position, "meta's log could not be trimmed"),
        }
        trimmed = position;
    }
}
