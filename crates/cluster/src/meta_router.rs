//! A client for a group of meta nodes. Commands go to the leader, and watches to any live node.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::{MetaClient, RemoteMeta, RemoteOptions, RpcError, RpcErrorKind, v1};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use parking_lot::Mutex;

use crate::{Backoff, ClusterView, seam};

/// A meta node and its HOST:PORT.
type MetaNode = (String, Arc<dyn MetaClient>);

/// Routes calls to the meta nodes. Commands go to the leader. A command with an unknown outcome is
/// retried only if it is idempotent.
pub struct MetaRouter {
    /// The known meta nodes. The one that answered most recently is tried first.
    nodes: Mutex<Vec<MetaNode>>,
    /// The address of the meta node in this process.
    local: Option<String>,
    remotes: Option<Remotes>,
    /// Weak, because the view follows meta through this router.
    view: OnceLock<Weak<ClusterView>>,
    patience: Duration,
}

/// Settings for discovering further meta nodes.
struct Remotes {
    seeds: Vec<String>,
    options: RemoteOptions,
}

impl MetaRouter {
    /// Creates a router from each meta node's HOST:PORT and client. One may be the local node.
    pub fn new(nodes: Vec<(String, Arc<dyn MetaClient>)>) -> Self {
        MetaRouter {
            nodes: Mutex::new(nodes),
            local: None,
            remotes: None,
            view: OnceLock::new(),
            patience: Duration::from_secs(10),
        }
    }

    /// Connects to these HOST:PORT seeds over gRPC. Each address that a name resolves to counts as
    /// a node. Names are resolved again when no node responds, and redirects to a leader are
    /// followed. Needs a Tokio runtime.
    pub fn connect(seeds: &[String], options: RemoteOptions) -> Result<Self, RpcError> {
        let router = MetaRouter {
            remotes: Some(Remotes {
                seeds: seeds.to_vec(),
                options,
            }),
            ..MetaRouter::new(Vec::new())
        };
        for seed in seeds {
            router.learn(seed)?;
        }
        Ok(router)
    }

    /// Sets how long a command looks for a leader before it fails. The default is 10 s.
    pub fn with_patience(mut self, patience: Duration) -> Self {
        self.patience = patience;
        self
    }

    /// Adds the meta node of this process, which is called directly.
    pub fn with_local(mut self, address: &str, node: Arc<dyn MetaClient>) -> Self {
        let nodes = self.nodes.get_mut();
        nodes.retain(|(known, _)| known != address);
        nodes.insert(0, (address.to_owned(), node));
        self.local = Some(address.to_owned());
        self
    }

    /// Also takes the addresses of meta nodes from this catalog. After a rolling restart, a DNS
    /// cache may hold only dead addresses.
    pub fn follow(&self, view: &Arc<ClusterView>) {
        // The view is set only once, when the node opens.
        let _ = self.view.set(Arc::downgrade(view));
    }

    /// Returns the addresses that the meta nodes have registered.
    fn registered(&self) -> Vec<String> {
        let Some(view) = self.view.get().and_then(Weak::upgrade) else {
            return Vec::new();
        };
        let catalog = view.current();
        let metas = catalog.nodes().filter(|node| node.has_role("meta"));
        metas.map(|node| node.address.clone()).collect()
    }

    /// Returns the nodes to try: the one that answered last, the registered ones, and the rest.
    fn candidates(&self) -> Vec<MetaNode> {
        let registered = self.registered();
        for address in &registered {
            // An address that is not HOST:PORT leaves the others to try.
            let _ = self.learn(address);
        }
        let mut nodes = self.nodes.lock().clone();
        if let Some(later) = nodes.get_mut(1..) {
            later.sort_by_key(|(address, _)| !registered.contains(address));
        }
        nodes
    }

    /// Adds a new node, if this router can open connections.
    fn learn(&self, address: &str) -> Result<(), RpcError> {
        let Some(remotes) = &self.remotes else {
            return Ok(());
        };
        let mut nodes = self.nodes.lock();
        if nodes.iter().all(|(known, _)| known != address) {
            let client = RemoteMeta::connect(address, remotes.options.clone())?;
            nodes.push((address.to_owned(), Arc::new(client)));
        }
        Ok(())
    }

    /// Resolves the seeds again, since the nodes behind a name can change.
    async fn look_up(&self) {
        let Some(remotes) = &self.remotes else { return };
        let mut found = self.registered();
        for seed in &remotes.seeds {
            match tokio::net::lookup_host(seed.as_str())
                .await
                .map(Iterator::collect::<Vec<_>>)
            {
                Ok(addresses) if addresses.len() > 1 => {
                    found.extend(addresses.iter().map(ToString::to_string))
                }
                // With a single address, keep the host name, because the certificate may be issued
                // for it.
                Ok(_) | Err(_) => found.push(seed.clone()),
            }
        }
        self.nodes
            .lock()
            .retain(|(known, _)| found.contains(known) || self.local.as_ref() == Some(known));
        for address in &found {
            if let Err(error) = self.learn(address) {
                tracing::warn!(address, %error, "a meta node cannot be reached");
            }
        }
    }

    fn prefer(&self, address: &str) {
        let mut nodes = self.nodes.lock();
        if let Some(at) = nodes.iter().position(|(known, _)| known == address) {
            nodes.swap(0, at);
        }
    }

    /// Calls the nodes until one answers as the leader.
    async fn route<T>(
        &self,
        repeatable: bool,
        call: impl Fn(Arc<dyn MetaClient>) -> BoxFuture<'static, Result<T, RpcError>>,
    ) -> Result<T, RpcError> {
        let deadline = seam::now() + self.patience;
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(500));
        let mut last = no_nodes();
        loop {
            let mut queue = self.candidates();
            queue.reverse();
            let mut left = 2 * queue.len().max(1);
            while let Some((address, node)) = queue.pop().filter(|_| left > 0) {
                left -= 1;
                match call(node).await {
                    Ok(answer) => {
                        self.prefer(&address);
                        return Ok(answer);
                    }
                    Err(error) if error.is_retryable() && (repeatable || error.had_no_effect()) => {
                        if let RpcErrorKind::NotLeader {
                            leader: Some(leader),
                        } = &error.kind
                            && *leader != address
                            && self.learn(leader).is_ok()
                            && let Some(next) =
                                self.nodes.lock().iter().find(|(known, _)| known == leader)
                        {
                            queue.retain(|(other, _)| other != leader);
                            queue.push(next.clone());
                        }
                        last = error;
                    }
                    Err(error) => return Err(error),
                }
            }
            let delay = backoff.next_delay();
            if seam::now() + delay >= deadline {
                return Err(last);
            }
            seam::sleep(delay).await;
            self.look_up().await;
        }
    }
}

fn no_nodes() -> RpcError {
    RpcError::unavailable("no meta node is known: name at least one with --join")
}

/// Returns whether the command is idempotent.
fn is_repeatable(command: &v1::Command) -> bool {
    match &command.kind {
        Some(
            Kind::RegisterNode(_)
            | Kind::ActivatePartition(_)
            | Kind::SealPartition(_)
            | Kind::RemovePartition(_)
            | Kind::CommitFlush(_)
            | Kind::SetNodeState(_)
            | Kind::SetNodeDrain(_)
            | Kind::RemoveNode(_)
            | Kind::AcquireLease(_)
            | Kind::ReleaseLease(_)
            | Kind::CommitCompaction(_)
            | Kind::CreateDelete(_)
            | Kind::RemoveDelete(_)
            | Kind::CollectGarbage(_)
            | Kind::SetTenantLimits(_)
            | Kind::ElectReplica(_)
            | Kind::TakeName(_)
            | Kind::WriteRecords(_),
        ) => true,
        Some(Kind::CreatePartition(_) | Kind::RestoreCatalog(_) | Kind::RestoreState(_)) | None => {
            false
        }
    }
}

#[async_trait]
impl MetaClient for MetaRouter {
    async fn execute(&self, command: v1::Command) -> Result<v1::CommandResult, RpcError> {
        let repeatable = is_repeatable(&command);
        self.route(repeatable, |node| {
            let command = command.clone();
            Box::pin(async move { node.execute(command).await })
        })
        .await
    }

    async fn heartbeat(
        &self,
        node: u64,
        incarnation: u64,
    ) -> Result<v1::HeartbeatResponse, RpcError> {
        self.route(true, |meta| {
            Box::pin(async move { meta.heartbeat(node, incarnation).await })
        })
        .await
    }

    async fn watch(
        &self,
        from_version: u64,
    ) -> Result<BoxStream<'static, Result<v1::Event, RpcError>>, RpcError> {
        let mut last = no_nodes();
        for (_, node) in self.candidates() {
            match node.watch(from_version).await {
                Ok(events) => return Ok(events),
                Err(error) => last = error,
            }
        }
        self.look_up().await;
        Err(last)
    }
}
