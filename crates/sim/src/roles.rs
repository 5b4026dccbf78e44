//! Opens the real roles of a node inside its process, and holds the services that other nodes call.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Result, anyhow};
use axum::Router;
use bonghwa_cluster::{ClusterDirectory, ClusterView, MetaRouter, node_id};
use bonghwa_compactor::{Compactor, CompactorOptions, Storage};
use bonghwa_distributor::Receiver;
use bonghwa_ingester::{BlockStore, Ingester, IngesterOptions};
use bonghwa_meta::{
    Bucket, ControlOptions, Fence, Keeper, KeeperOptions, Meta, MetaOptions, PlacementOptions,
};
use bonghwa_protocol::{IngesterClient, MetaClient, RpcError};
use bonghwa_query::{Engine, EngineOptions};
use bonghwa_replog::{Host, HostOptions, MemoryDisk, Store, StoreOptions};
use bonghwa_seam as seam;
use object_store::ObjectStore;
use tokio::sync::watch;

use crate::bugs::Bug;
use crate::clients::{LogWire, RemoteIngester, RemoteMeta, Wire};
use crate::member::{Incarnations, Member, wait_for_catalog};
use crate::network::Network;
use crate::objects::SimStore;

/// The timeout of a query. The compactor keeps replaced blocks longer than this, so running queries
/// can read them.
const QUERY_TIMEOUT: Duration = Duration::from_secs(12);

/// The name of the meta node that some runs add.
pub const LATER_META: &str = "meta-4";

/// The role of a simulated node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The node stores the catalog.
    Meta,
    /// The node stores partitions.
    Ingester,
    /// Distributor, querier and compactor: a stateless node.
    Front,
}

/// The simulated environment and the settings that a node needs to start its roles.
#[derive(Clone)]
pub struct Surroundings {
    /// The simulated network.
    pub network: Arc<Network>,
    /// The object store.
    pub objects: Arc<SimStore>,
    /// The names of the meta nodes.
    pub metas: Vec<String>,
    /// The ingester's options, which decide when heads are flushed.
    pub ingester: IngesterOptions,
    /// The time after which a silent node counts as lost.
    pub lost_after: Duration,
    /// Whether blocks are compacted.
    pub compacts: bool,
    /// The bug that the simulation injects into the product.
    pub bug: Bug,
}

/// The services of a process. Each field stays empty until its service has started.
#[derive(Default)]
pub struct Servers {
    host: OnceLock<Arc<Host>>,
    meta: OnceLock<Arc<dyn MetaClient>>,
    meta_node: OnceLock<Arc<Meta>>,
    ingester: OnceLock<Arc<dyn IngesterClient>>,
    ingester_node: OnceLock<Arc<Ingester>>,
    front: OnceLock<Front>,
    /// Set to an error message when meta no longer accepts this process as its node. The process
    /// must then exit.
    disowned: watch::Sender<Option<String>>,
}

/// The parts of a node that survive a restart.
#[derive(Clone)]
pub struct Machine {
    /// The id of the node's disk.
    pub id: u64,
    /// The node's role.
    pub role: Role,
    /// The node's name.
    pub name: String,
    /// The node's failure domain.
    pub zone: String,
    /// The disk that holds the node's log.
    pub disk: Arc<MemoryDisk>,
    /// The incarnations that are stored on the node's disk.
    pub incarnations: Incarnations,
}

/// The write and query APIs that clients use.
#[derive(Clone)]
pub struct Front {
    /// The HTTP API of the distributor.
    pub receive: Router,
    /// The query engine.
    pub engine: Arc<Engine>,
    /// The node's copy of the catalog.
    pub view: Arc<ClusterView>,
}

impl Servers {
    /// Returns the host of the node's replicated logs, if the node has one.
    pub fn host(&self) -> Option<Arc<Host>> {
        self.host.get().cloned()
    }

    /// Returns the meta service that other nodes call.
    pub fn meta(&self) -> Option<Arc<dyn MetaClient>> {
        self.meta.get().cloned()
    }

    /// Returns the meta role, so that the invariant checks can inspect its catalog.
    pub fn meta_node(&self) -> Option<Arc<Meta>> {
        self.meta_node.get().cloned()
    }

    /// Returns the ingester service that other nodes call.
    pub fn ingester(&self) -> Option<Arc<dyn IngesterClient>> {
        self.ingester.get().cloned()
    }

    /// Returns the write and query APIs that clients use.
    pub fn front(&self) -> Option<Front> {
        self.front.get().cloned()
    }

    /// Resolves when a role has failed for good: the process must end.
    pub async fn failed(&self) -> anyhow::Error {
        let role = async {
            match (self.meta_node.get(), self.ingester_node.get()) {
                (Some(meta), _) => meta.failed().await.into(),
                (_, Some(ingester)) => ingester.failed().await.into(),
                _ => std::future::pending::<anyhow::Error>().await,
            }
        };
        let mut disowned = self.disowned.subscribe();
        let disowned = async move {
            match disowned
                .wait_for(Option::is_some)
                .await
                .map(|why| why.clone())
            {
                Ok(Some(why)) => anyhow!(why),
                _ => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            error = role => error,
            error = disowned => error,
        }
    }

    /// Ends the roles as SIGTERM does.
    pub async fn close(&self) {
        if let Some(ingester) = self.ingester_node.get() {
            ingester.shutdown().await;
        }
        if let Some(meta) = self.meta_node.get()
            && let Err(error) = meta.shutdown().await
        {
            tracing::warn!(%error, "closing meta");
        }
    }
}

/// Returns the address of a node.
pub fn address(name: &str) -> String {
    format!("{name}:7801")
}

/// Starts a machine's roles in the same order as the real binary. Each role accepts calls as soon
/// as it has started.
pub async fn open(machine: Machine, around: &Surroundings, servers: &Arc<Servers>) -> Result<()> {
    let Machine {
        id,
        role,
        name,
        zone,
        disk,
        incarnations,
    } = machine;
    let member = Member::start(id, &name, &zone, role, incarnations);
    if role == Role::Meta {
        open_meta(id, &name, &disk, around, servers).await?;
    } else if role == Role::Ingester {
        open_log(id, &name, &disk, around, servers);
    }
    let meta = meta_client(&name, around);
    let view = ClusterView::follow(meta.clone());
    tokio::select! {
        biased;
        error = servers.failed() => return Err(error),
        () = wait_for_catalog(&*meta, &view, member.id()) => {}
    }
    member.take_name(&*meta, &view).await?;
    member.register(&*meta, &view).await?;
    let (living, told) = (
        member.clone().live(meta.clone(), view.clone()),
        servers.clone(),
    );
    seam::spawn(async move {
        let why = living.await;
        told.disowned.send_replace(Some(format!("{why:#}")));
    })
    .detach();

    let bucket = Bucket {
        store: around.objects.clone(),
        local_root: None,
        url: "the simulated store".into(),
    };
    let fence = Fence::new(bucket.clone(), view.clone());
    let store = fence.around(bucket.store.clone());
    keep_bucket(name.clone(), bucket, fence, servers.clone());
    match role {
        Role::Meta => Ok(()),
        Role::Ingester => open_ingester(member.id(), meta, view, store, around, servers).await,
        Role::Front => {
            if around.compacts {
                open_compactor(member.id(), meta.clone(), &view, store)?;
            }
            open_front(&name, meta, view, around, servers);
            Ok(())
        }
    }
}

/// Renews the claim and the backups on a meta node. No run has a second cluster, so any node that
/// loses the bucket is wrong.
fn keep_bucket(node: String, bucket: Bucket, fence: Arc<Fence>, servers: Arc<Servers>) {
    seam::spawn(async move { panic!("the fence has closed: {}", fence.lost().await) }).detach();
    let Some(meta) = servers.meta_node() else {
        return;
    };
    let interval = Duration::from_secs(8);
    let keeper = Keeper::new(meta, bucket, KeeperOptions { node, interval });
    seam::spawn(async move { panic!("the claim is lost: {}", keeper.run().await) }).detach();
}

fn open_log(
    id: u64,
    name: &str,
    disk: &Arc<MemoryDisk>,
    around: &Surroundings,
    servers: &Servers,
) -> Arc<Host> {
    let transport = Arc::new(LogWire {
        network: around.network.clone(),
        from: name.to_owned(),
    });
    let store = Store::memory(disk, StoreOptions::default());
    let host = Host::new(id, store, transport, HostOptions::default());
    servers.host.get_or_init(|| host).clone()
}

/// A node's meta client. It knows the first meta nodes, and the one that may be added.
fn meta_client(name: &str, around: &Surroundings) -> Arc<dyn MetaClient> {
    let client = |meta: &String| -> (String, Arc<dyn MetaClient>) {
        let address = address(meta);
        let wire = Wire::new(&around.network, name, &address);
        (address, Arc::new(RemoteMeta(wire)))
    };
    let later = LATER_META.to_owned();
    let router = MetaRouter::new(around.metas.iter().chain([&later]).map(client).collect());
    around.bug.in_meta_client(Arc::new(router), &around.objects)
}

async fn open_meta(
    id: u64,
    name: &str,
    disk: &Arc<MemoryDisk>,
    around: &Surroundings,
    servers: &Arc<Servers>,
) -> Result<()> {
    let host = open_log(id, name, disk, around, servers);
    // A later node, or a later disk, joins the group of the first ones.
    let mut members: BTreeMap<u64, String> = around
        .metas
        .iter()
        .map(|meta| (node_id(meta), address(meta)))
        .collect();
    let is_founder = members.insert(id, address(name)).is_some();
    let placement = Some(PlacementOptions {
        replication_factor: 3,
        partitions_per_signal: 1,
    });
    let control = ControlOptions {
        lost_after: around.lost_after,
        placement,
        ..ControlOptions::default()
    };
    // Use small limits, so that even a short run makes meta take snapshots and truncate its history
    // of changes.
    let options = MetaOptions {
        trim_every: 40,
        history_changes: 30,
        control,
        ..MetaOptions::new(members, is_founder)
    };
    let meta = Meta::open(&host, options).await?;
    servers.meta_node.get_or_init(|| meta.clone());
    let servers = servers.clone();
    seam::spawn(async move {
        if meta.wait_ready().await.is_ok() {
            servers.meta.get_or_init(|| meta);
        }
    })
    .detach();
    Ok(())
}

async fn open_ingester(
    id: u64,
    meta: Arc<dyn MetaClient>,
    view: Arc<ClusterView>,
    store: Arc<dyn ObjectStore>,
    around: &Surroundings,
    servers: &Servers,
) -> Result<()> {
    let Some(host) = servers.host() else {
        return Ok(());
    };
    let store = BlockStore {
        store,
        local_root: None,
    };
    let ingester = Ingester::open(id, host, meta, view, store, around.ingester.clone()).await?;
    servers.ingester_node.get_or_init(|| ingester.clone());
    servers
        .ingester
        .get_or_init(|| around.bug.in_ingester(ingester));
    Ok(())
}

fn open_front(
    name: &str,
    meta: Arc<dyn MetaClient>,
    view: Arc<ClusterView>,
    around: &Surroundings,
    servers: &Servers,
) {
    let (network, from) = (around.network.clone(), name.to_owned());
    let connect = move |address: &str| -> Result<Arc<dyn IngesterClient>, RpcError> {
        Ok(Arc::new(RemoteIngester(Wire::new(
            &network, &from, address,
        ))))
    };
    let directory = Arc::new(ClusterDirectory::new(view.clone(), None, Box::new(connect)));
    let receiver = Receiver::new(Default::default(), meta, view.clone(), directory.clone());
    let options = EngineOptions {
        target_partitions: 1,
        timeout: QUERY_TIMEOUT,
        ..EngineOptions::default()
    };
    let engine = Arc::new(Engine::new(
        view.clone(),
        directory,
        around.objects.clone(),
        options,
    ));
    servers.front.get_or_init(|| Front {
        receive: bonghwa_distributor::http::router(receiver),
        engine,
        view,
    });
}

/// Runs a compactor until the process ends. Compaction windows are only seconds long, because
/// simulations are short.
fn open_compactor(
    node: u64,
    meta: Arc<dyn MetaClient>,
    view: &Arc<ClusterView>,
    store: Arc<dyn ObjectStore>,
) -> Result<()> {
    let options = CompactorOptions {
        interval: Duration::from_secs(4),
        windows: vec![Duration::from_secs(5), Duration::from_secs(20)],
        settle: Duration::from_secs(1),
        eager_blocks: 4,
        memory_bytes: 32 << 20,
        grace: QUERY_TIMEOUT + Duration::from_secs(3),
        ..CompactorOptions::default()
    };
    let storage = Storage {
        store,
        local_root: None,
    };
    let compactor =
        Compactor::new(node, meta, view.clone(), storage, options).map_err(|e| anyhow!(e))?;
    seam::spawn(compactor.run()).detach();
    Ok(())
}
