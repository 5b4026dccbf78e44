//! Cluster membership: registering with meta, sending heartbeats, and leaving.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bonghwa_cluster::{ClusterView, seam};
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, RemoteOptions, RpcError, v1};

use crate::identity::Identity;
use crate::peer::identify;
use crate::waiting::Waiting;

/// How long the copy of the catalog may take to show a registration.
const PATIENCE: Duration = Duration::from_secs(10);
/// A restart of a meta node may take this long, and is no reason for a warning.
const CUT_OFF: Duration = Duration::from_secs(20);

/// Returns the age at which responses report the node's copy of the catalog as stale, for this
/// heartbeat interval.
pub fn stale_after(heartbeat: Duration) -> Duration {
    heartbeat * 3
}

/// The details that a node registers with the cluster.
#[derive(Clone)]
pub struct Member {
    /// The node's name and incarnation.
    pub identity: Identity,
    /// The node's gRPC address, as HOST:PORT.
    pub address: String,
    /// The node's failure domain.
    pub zone: String,
    /// The names of the node's roles.
    pub roles: Vec<String>,
}

impl Member {
    /// Returns the node's response to an identity request.
    pub fn introduction(&self) -> v1::Identity {
        v1::Identity {
            id: self.identity.id,
            name: self.identity.name.clone(),
            zone: self.zone.clone(),
            roles: self.roles.clone(),
            incarnation: self.identity.incarnation,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            meta_group: None,
        }
    }

    /// Takes the node's name from another disk that has it, unless that one is running. The cluster
    /// then replaces the other disk's replicas.
    pub async fn take_name(
        &self,
        meta: &dyn MetaClient,
        view: &ClusterView,
        options: &RemoteOptions,
    ) -> Result<()> {
        let Identity {
            id,
            name,
            incarnation,
            ..
        } = &self.identity;
        let catalog = view.current();
        let is_held = catalog
            .node_named(name)
            .is_some_and(|holder| holder.id != *id);
        let was_retired = catalog
            .node(*id)
            .is_some_and(|node| node.former_name().is_some());
        if *incarnation == 0 || !(is_held || was_retired) {
            return Ok(());
        }
        self.refuse_running_twin(view, options).await?;

        let take = v1::TakeName {
            node: *id,
            name: name.clone(),
        };
        let result = execute(meta, Kind::TakeName(take)).await?;
        if let Some(Outcome::Rejection(rejection)) = result.outcome {
            bail!(
                "node {name} is known with another disk, and this one cannot take its place yet: {}",
                rejection.message
            );
        }
        view.wait_for_version(result.version, PATIENCE).await?;
        tracing::warn!(
            node = name,
            "this data directory takes the place of another, which now counts as lost"
        );
        Ok(())
    }

    /// Registers the node, and retries until meta has a leader. Fails if another process has this
    /// identity.
    pub async fn register(
        &self,
        meta: &dyn MetaClient,
        view: &ClusterView,
        options: &RemoteOptions,
    ) -> Result<()> {
        self.refuse_running_twin(view, options).await?;
        let mut previous = self.identity.previous.clone();
        if previous.is_empty() {
            previous.push(0);
        }
        let mut refused = String::new();
        for previous in previous {
            let outcome = self.try_register(meta, previous).await?;
            match outcome.outcome {
                Some(Outcome::Node(node)) if node.id == self.identity.id => {
                    view.wait_for_version(outcome.version, PATIENCE).await?;
                    return Ok(());
                }
                // Keep the first rejection. It concerns the incarnation on disk, so it is the most
                // informative.
                Some(Outcome::Rejection(rejection)) if refused.is_empty() => {
                    refused = rejection.message
                }
                Some(Outcome::Rejection(_)) => {}
                other => bail!(
                    "meta gave node {:?} another identity: {other:?}",
                    self.identity.name
                ),
            }
        }
        bail!("meta refused this node: {refused}");
    }

    async fn try_register(
        &self,
        meta: &dyn MetaClient,
        previous_incarnation: u64,
    ) -> Result<v1::CommandResult> {
        let node = v1::Node {
            id: self.identity.id,
            name: self.identity.name.clone(),
            address: self.address.clone(),
            zone: self.zone.clone(),
            roles: self
                .roles
                .iter()
                .cloned()
                .chain([bonghwa_protocol::level::as_role()])
                .collect(),
            state: v1::NodeState::Active.into(),
            incarnation: self.identity.incarnation,
            // Meta remembers whether the node is drained.
            drain: false,
        };
        let register = Kind::RegisterNode(v1::RegisterNode {
            node: Some(node),
            previous_incarnation,
        });
        execute(meta, register).await
    }

    /// A copy of a running node's disk has the newest incarnation. Only a call to the running node
    /// can detect the copy.
    async fn refuse_running_twin(&self, view: &ClusterView, options: &RemoteOptions) -> Result<()> {
        let catalog = view.current();
        let Some(known) = catalog
            .node_named(&self.identity.name)
            .filter(|n| n.address != self.address)
        else {
            return Ok(());
        };
        match identify(&known.address, options).await {
            // The old address may be another name of this very process.
            Ok(twin) if twin.incarnation != 0 && twin.incarnation == self.identity.incarnation => {
                Ok(())
            }
            Ok(twin) if twin.id == known.id => bail!(
                "node {:?} is running at {}: this data directory is a copy of its, or the name is taken; use \
                 another --node-name with an empty data directory",
                self.identity.name,
                known.address
            ),
            _ => Ok(()),
        }
    }

    /// Sends heartbeats. Returns the reason if another process takes over the identity.
    pub async fn live(
        &self,
        meta: Arc<dyn MetaClient>,
        view: Arc<ClusterView>,
        options: RemoteOptions,
        every: Duration,
    ) -> anyhow::Error {
        let mut stale = false;
        loop {
            let asked = seam::now();
            match meta
                .heartbeat(self.identity.id, self.identity.incarnation)
                .await
            {
                Ok(v1::HeartbeatResponse {
                    known: true,
                    version,
                    ..
                }) => view.expect(version, asked),
                // Meta removed the node while it was silent, or another process replaced it.
                Ok(v1::HeartbeatResponse { known: false, .. }) => {
                    let again = Member {
                        identity: Identity {
                            previous: vec![self.identity.incarnation],
                            ..self.identity.clone()
                        },
                        ..self.clone()
                    };
                    if let Err(error) = again.register(&*meta, &view, &options).await {
                        return error;
                    }
                }
                Err(error) => tracing::debug!(%error, "a heartbeat was not heard"),
            }
            let age = view.age();
            if stale != (age > stale_after(every).max(CUT_OFF)) {
                stale = !stale;
                match stale {
                    true => tracing::warn!(
                        ?age,
                        "cut off from meta: this node's copy of the catalog may be old"
                    ),
                    false => {
                        tracing::info!("this node's copy of the catalog is as new as meta's again")
                    }
                }
            }
            seam::sleep(every).await;
        }
    }
}

/// Runs a command of the registration, and retries until meta has a leader.
async fn execute(meta: &dyn MetaClient, kind: Kind) -> Result<v1::CommandResult> {
    let command = v1::Command { kind: Some(kind) };
    let mut waiting = Waiting::begin();
    loop {
        match meta.execute(command.clone()).await {
            Ok(result) => return Ok(result),
            Err(error) if error.is_retryable() => {
                waiting.still(format_args!("meta to register this node: {error}"))
            }
            Err(error) => return Err(error).context("registering with meta"),
        }
    }
}

/// Asks meta to take a node off the rings until it restarts. Then waits until the node holds no
/// partition.
pub async fn drain(
    meta: &dyn MetaClient,
    view: &ClusterView,
    node: u64,
    patience: Duration,
) -> Result<(), RpcError> {
    let drain = v1::SetNodeState {
        node,
        state: v1::NodeState::Draining.into(),
        from: 0,
    };
    let result = meta
        .execute(v1::Command {
            kind: Some(Kind::SetNodeState(drain)),
        })
        .await?;
    if let Some(Outcome::Rejection(rejection)) = result.outcome {
        return Err(RpcError::invalid(rejection.message));
    }
    let drained = |catalog: &bonghwa_cluster::Catalog| {
        catalog.version() >= result.version
            && catalog
                .all_partitions()
                .all(|p| !p.replicas.contains(&node))
    };
    match view.wait_for(patience, drained).await {
        Ok(_) => Ok(()),
        Err(error) => Err(RpcError::timeout(error.to_string())),
    }
}
