//! The roles of one process. They open in dependency order and close in reverse order.

mod join;
mod meta_group;
mod open;
mod ownership;
mod readiness;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;
use bonghwa_block::RangeCache;
use bonghwa_cluster::{ClusterView, seam};
use bonghwa_compactor::Compactor;
use bonghwa_distributor::Receiver;
use bonghwa_ingester::Ingester;
use bonghwa_meta::Meta;
use bonghwa_model::Signal;
use bonghwa_protocol::{GraphClient, IngesterClient, MetaClient, RemoteOptions};
use bonghwa_query::{Engine, WorkerDoor};
use bonghwa_replog::Host;
use bonghwa_ruler::{Data, Ruler};
use bonghwa_scraper::Scraper;
use tokio::sync::watch;

use crate::config::Config;
use crate::deferred_role::DeferredRole;
use crate::identity::Identity;
use crate::membership::{self, Member};
use crate::roles::{Need, Roles};
use crate::waiting::Waiting;
use ownership::Ownership;

pub use join::open_log;

/// The services that other nodes call. Each becomes available when its role opens.
pub struct PeerServices {
    /// The replicated log, which receives messages from other nodes.
    pub host: Arc<OnceLock<Arc<Host>>>,
    /// Whether this meta node has an empty log and an unused object store.
    pub may_found_meta: Arc<AtomicBool>,
    /// The meta service of this node.
    pub meta: Arc<DeferredRole<dyn MetaClient>>,
    /// The ingester.
    pub ingester: Arc<DeferredRole<dyn IngesterClient>>,
    /// The distributor's service that pairs spans forwarded by other distributors.
    pub graph: Arc<DeferredRole<dyn GraphClient>>,
    /// The querier, for parts of other queriers' distributed queries.
    pub worker: Arc<WorkerDoor>,
}

impl PeerServices {
    /// Creates the services with no role open yet.
    pub fn new() -> Self {
        let (meta, ingester, graph) = (
            DeferredRole::new(),
            DeferredRole::new(),
            DeferredRole::new(),
        );
        PeerServices {
            host: Arc::default(),
            may_found_meta: Arc::default(),
            meta,
            ingester,
            graph,
            worker: WorkerDoor::new(),
        }
    }
}

/// The roles of a node.
pub struct Node {
    /// The node's registration in the cluster.
    pub member: Member,
    /// Sends commands to meta's current leader.
    pub meta: Arc<dyn MetaClient>,
    /// The node's copy of the catalog.
    pub view: Arc<ClusterView>,
    /// The client that reaches all ingesters.
    pub ingesters: Arc<dyn IngesterClient>,
    /// The replicated log, if this node has a disk.
    pub log: Option<Arc<Host>>,
    /// The control plane, if it runs here.
    pub local_meta: Option<Arc<Meta>>,
    /// The ingester, if it runs on this node.
    pub ingester: Option<Arc<Ingester>>,
    /// The write path, if it runs on this node.
    pub receiver: Option<Arc<Receiver>>,
    /// The query engine, if it runs on this node.
    pub engine: Option<Arc<Engine>>,
    /// The compactor, if it runs on this node.
    pub compactor: Option<Arc<Compactor>>,
    /// The scraper, if it runs on this node.
    pub scraper: Option<Arc<Scraper>>,
    /// The telemetry for rules and pages, if this node is a querier or a ruler.
    pub data: Option<Data>,
    ruler: Option<Ruler>,
    /// The cache of recently read parts of blocks.
    cache: Option<RangeCache>,
    drain_timeout: Option<Duration>,
    /// Holds the reason once the process has lost its identity and must exit.
    disowned: watch::Receiver<Option<String>>,
    ownership: Ownership,
    was_ready: AtomicBool,
    _tasks: Vec<seam::Task>,
}

impl Node {
    /// Returns the state of rules and alerts.
    pub fn store(&self) -> bonghwa_ruler::Store {
        bonghwa_ruler::Store {
            node: self.member.identity.id,
            meta: self.meta.clone(),
            view: self.view.clone(),
        }
    }

    /// Waits until records can be written, if this node receives or scrapes any.
    pub async fn wait_for_rings(&self) {
        if self.receiver.is_none() && self.scraper.is_none() {
            return;
        }
        let served = |catalog: &bonghwa_cluster::Catalog| {
            Signal::ALL.iter().all(|s| !catalog.ring(*s).is_empty())
        };
        let mut waiting = Waiting::begin();
        while self
            .view
            .wait_for(Duration::from_secs(10), served)
            .await
            .is_err()
        {
            waiting.still(
                "partitions on the rings: they need as many ingesters as replication_factor says",
            );
        }
    }

    /// Waits until the process must exit: a log accepts no more writes, another process took
    /// this node's identity, or another catalog owns the object store. Meta is backed up meanwhile.
    pub async fn failed(&self) -> anyhow::Error {
        let ingester = async {
            match &self.ingester {
                Some(ingester) => ingester.failed().await.into(),
                None => std::future::pending::<anyhow::Error>().await,
            }
        };
        let meta = async {
            match &self.local_meta {
                Some(meta) => meta.failed().await.into(),
                None => std::future::pending::<anyhow::Error>().await,
            }
        };
        tokio::select! {
            error = ingester => error.context("a log failed for good"),
            error = meta => error.context("a log failed for good"),
            error = self.disowned() => error,
            error = self.ownership.keep() => error,
        }
    }

    async fn disowned(&self) -> anyhow::Error {
        let mut disowned = self.disowned.clone();
        match disowned
            .wait_for(Option::is_some)
            .await
            .map(|why| why.clone())
        {
            Ok(Some(why)) => anyhow::anyhow!(why),
            _ => std::future::pending().await,
        }
    }

    /// Stops background writers while writes still work. Another node takes over scraping and
    /// rules, and pending span metrics are written.
    pub async fn stop_writing(&self) {
        if let Some(receiver) = &self.receiver {
            receiver.write_span_metrics_now().await;
        }
        if let Some(scraper) = &self.scraper {
            scraper.stop().await;
        }
        if let Some(ruler) = &self.ruler {
            ruler.stop().await;
        }
    }

    /// Leaves the cluster, if configured. The node's partitions are replaced, sealed and flushed.
    pub async fn drain(&self) {
        let Some(patience) = self.drain_timeout.filter(|_| self.ingester.is_some()) else {
            return;
        };
        tracing::info!(
            ?patience,
            "draining: partitions of this node are replaced and flushed"
        );
        match membership::drain(&*self.meta, &self.view, self.member.identity.id, patience).await {
            Ok(()) => tracing::info!("drained"),
            Err(error) => {
                tracing::warn!(%error, "not drained; what is left stays in the logs of this node and its peers")
            }
        }
    }

    /// Flushes what only this node keeps, as far as time allows, and closes the logs.
    pub async fn close(&self) {
        if let Some(ingester) = &self.ingester {
            ingester.shutdown().await;
        }
        self.ownership.close().await;
        if let Some(meta) = &self.local_meta
            && let Err(error) = meta.shutdown().await
        {
            tracing::warn!(%error, "closing meta");
        }
        if let Some(cache) = &self.cache {
            cache.close().await;
        }
        self.view.stop().await;
    }
}

/// Returns the identity of this process. It is stored on disk if a role uses the disk.
pub fn identity(config: &Config, roles: &Roles) -> Result<Identity> {
    if !roles.need(Need::Log) {
        return Ok(Identity::without_disk(config));
    }
    crate::identity::lock_data_dir(config)?;
    bonghwa_replog::make_room(&config.data_dir.join("log"));
    Identity::of_disk(config)
}

/// Returns the options for calling other nodes.
pub fn remote_options(
    config: &Config,
) -> Result<(RemoteOptions, Option<bonghwa_protocol::ServerTls>)> {
    let Some(files) = config.tls_files() else {
        return Ok((RemoteOptions::default(), None));
    };
    let (server, client) = files.load()?;
    Ok((
        RemoteOptions {
            tls: Some(client),
            ..RemoteOptions::default()
        },
        Some(server),
    ))
}
