//! A node's membership, as in the real binary: it registers with a new incarnation and sends
//! heartbeats.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use bonghwa_cluster::ClusterView;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, level, v1};
use bonghwa_seam as seam;
use parking_lot::Mutex;

use crate::roles::{Role, address};

/// How often a node sends a heartbeat to meta.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// The incarnations stored on a node's disk, newest first. The simulation makes them durable at
/// once, so a crash never loses one.
pub type Incarnations = Arc<Mutex<Vec<u64>>>;

/// The identity with which a node's process registers with meta.
#[derive(Clone)]
pub struct Member {
    id: u64,
    name: String,
    zone: String,
    role: Role,
    incarnation: u64,
    disk: Incarnations,
}

impl Member {
    /// Creates the identity of a starting process. A node with state gets a new incarnation, which
    /// is added to `disk`.
    pub fn start(id: u64, name: &str, zone: &str, role: Role, disk: Incarnations) -> Self {
        let incarnation = if role == Role::Front {
            0
        } else {
            seam::random() | 1
        };
        if incarnation != 0 {
            disk.lock().insert(0, incarnation);
        }
        Member {
            id,
            name: name.to_owned(),
            zone: zone.to_owned(),
            role,
            incarnation,
            disk,
        }
    }

    /// Returns the node's id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Takes the node's name from the disk that had it before.
    pub async fn take_name(&self, meta: &dyn MetaClient, view: &ClusterView) -> Result<()> {
        if view
            .current()
            .node_named(&self.name)
            .is_none_or(|holder| holder.id == self.id)
        {
            return Ok(());
        }
        let take = v1::TakeName {
            node: self.id,
            name: self.name.clone(),
        };
        match execute(meta, Kind::TakeName(take)).await?.outcome {
            Some(Outcome::Rejection(rejection)) => bail!("{}", rejection.message),
            _ => Ok(()),
        }
    }

    /// Registers the node, and retries until meta has a leader.
    pub async fn register(&self, meta: &dyn MetaClient, view: &ClusterView) -> Result<()> {
        let known = self.disk.lock().clone();
        let mut refused = String::new();
        let earlier = known
            .into_iter()
            .filter(|incarnation| *incarnation != self.incarnation);
        for previous in earlier.chain([0]) {
            let result = self.try_register(meta, previous).await?;
            match result.outcome {
                Some(Outcome::Node(node)) if node.id == self.id() => {
                    *self.disk.lock() = vec![self.incarnation];
                    view.wait_for_version(result.version, Duration::from_secs(10))
                        .await?;
                    return Ok(());
                }
                Some(Outcome::Rejection(rejection)) => refused = rejection.message,
                other => bail!("meta gave node {} another identity: {other:?}", self.name),
            }
        }
        bail!("meta refused this node: {refused}");
    }

    async fn try_register(
        &self,
        meta: &dyn MetaClient,
        previous_incarnation: u64,
    ) -> Result<v1::CommandResult> {
        let roles: &[&str] = match self.role {
            Role::Meta => &["meta"],
            Role::Ingester => &["ingester"],
            Role::Front => &["distributor", "querier"],
        };
        let node = v1::Node {
            id: self.id(),
            name: self.name.clone(),
            address: address(&self.name),
            zone: self.zone.clone(),
            roles: roles
                .iter()
                .map(|role| (*role).to_owned())
                .chain([level::as_role()])
                .collect(),
            state: v1::NodeState::Active.into(),
            incarnation: self.incarnation,
            // Registering does not cancel a drain, because meta keeps the node's existing drain
            // flag.
            drain: false,
        };
        let register = Kind::RegisterNode(v1::RegisterNode {
            node: Some(node),
            previous_incarnation,
        });
        execute(meta, register).await
    }

    /// Sends heartbeats to meta in a loop. Ends with an error if another process takes over this
    /// node's identity.
    pub async fn live(self, meta: Arc<dyn MetaClient>, view: Arc<ClusterView>) -> anyhow::Error {
        loop {
            let asked = seam::now();
            match meta.heartbeat(self.id(), self.incarnation).await {
                Ok(v1::HeartbeatResponse {
                    known: true,
                    version,
                    ..
                }) => view.expect(version, asked),
                Ok(v1::HeartbeatResponse { known: false, .. }) => {
                    if let Err(error) = self.register(&*meta, &view).await {
                        return error;
                    }
                }
                Err(_) => {}
            }
            seam::sleep(HEARTBEAT).await;
        }
    }
}

/// Runs a command, and retries until meta has a leader.
async fn execute(meta: &dyn MetaClient, kind: Kind) -> Result<v1::CommandResult> {
    let command = v1::Command { kind: Some(kind) };
    loop {
        match meta.execute(command.clone()).await {
            Err(error) if error.is_retryable() => {}
            result => return Ok(result?),
        }
    }
}

/// Waits until the local copy of the catalog has caught up with meta's leader.
pub async fn wait_for_catalog(meta: &dyn MetaClient, view: &ClusterView, node: u64) {
    loop {
        let asked = seam::now();
        let Ok(leader) = meta.heartbeat(node, 0).await else {
            continue;
        };
        let caught_up = view
            .wait_for_version(leader.version, Duration::from_secs(3))
            .await;
        view.expect(leader.version, asked);
        if caught_up.is_ok() {
            return;
        }
    }
}
