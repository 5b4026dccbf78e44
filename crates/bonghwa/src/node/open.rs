//! Opens the roles of a node, with one function for each. [`crate::roles`] says what each role
//! needs.

use std::sync::Arc;

use anyhow::{Context, Error, Result};
use bonghwa_block::RangeCache;
use bonghwa_cluster::{ClusterDirectory, StoredTenants, connect_ingester, seam};
use bonghwa_compactor::{Compactor, Storage};
use bonghwa_distributor::{GraphPeers, Receiver};
use bonghwa_ingester::{BlockStore, Ingester};
use bonghwa_protocol::{GraphClient, IngesterClient, RemoteGraph, RemoteOptions, RpcError};
use bonghwa_query::{Engine, EngineOptions, Peers};
use bonghwa_ruler::{Data, Ruler, Store};
use bonghwa_scraper::Scraper;

use super::join::{Joined, join};
use super::{Node, PeerServices};
use crate::config::Config;
use crate::membership::Member;
use crate::roles::Need;
use crate::sinks::ToDistributor;
use crate::storage;
use crate::tenancy::{Tenancy, warn_of_split_signals};

impl Node {
    /// Opens the roles. When this returns, the logs that only this node keeps have been replayed.
    pub async fn open(
        config: &Config,
        member: Member,
        doors: &PeerServices,
        remote: RemoteOptions,
    ) -> Result<Node> {
        let mut tasks = Vec::new();
        let node = join(config, &member, doors, &remote, &mut tasks).await?;
        let ingester = node.ingester().await?;
        node.ownership.claim(node.local_meta.as_deref()).await?;
        let local = ingester
            .clone()
            .map(|ingester| (member.identity.id, ingester as Arc<dyn IngesterClient>));
        let directory = Arc::new(ClusterDirectory::new(
            node.view.clone(),
            local,
            connect_ingester(remote.clone()),
        ));
        let writes = node.write_path(&directory);
        let (data, cache) = node.read_path(&directory, &mut tasks).await?;
        Ok(Node {
            ingester,
            receiver: node.distributor(writes.clone(), &mut tasks),
            engine: node.querier(data.as_ref()),
            compactor: node.compactor(&mut tasks)?,
            scraper: node.scraper(writes.clone())?,
            ruler: node.ruler(writes, data.clone())?,
            log: node.log,
            local_meta: node.local_meta,
            ownership: node.ownership,
            disowned: node.disowned,
            meta: node.meta,
            view: node.view,
            member,
            ingesters: directory.leaders(),
            data,
            cache,
            drain_timeout: config
                .drain_on_shutdown
                .then_some(config.cluster.drain_timeout.0),
            was_ready: false.into(),
            _tasks: tasks,
        })
    }
}

impl Joined<'_> {
    fn write_path(&self, directory: &Arc<ClusterDirectory>) -> Option<Arc<Receiver>> {
        if !self.roles.need(Need::WritePath) {
            return None;
        }
        let mut options = self.config.distributor_options();
        if let Some(span_metrics) = &mut options.span_metrics {
            span_metrics.instance.clone_from(&self.member.identity.name);
        }
        if let Some(service_graph) = &mut options.service_graph {
            service_graph
                .counting
                .instance
                .clone_from(&self.member.identity.name);
            service_graph.peers = Some(graph_peers(self.member, self.remote));
        }
        Some(Receiver::new(
            options,
            self.meta.clone(),
            self.view.clone(),
            directory.clone(),
        ))
    }

    async fn read_path(
        &self,
        directory: &Arc<ClusterDirectory>,
        tasks: &mut Vec<seam::Task>,
    ) -> Result<(Option<Data>, Option<RangeCache>)> {
        if !self.roles.need(Need::ReadPath) {
            return Ok((None, None));
        }
        let cache = RangeCache::open(&self.config.cache_options()).await?;
        let options = EngineOptions {
            ranges: cache.clone(),
            ..self.config.engine_options()
        };
        let blocks = storage::patient(self.config, &self.store)?;
        let mut engine = Engine::new(self.view.clone(), directory.clone(), blocks, options);
        // A ruler without the querier role does not distribute queries. Rules must not wait for
        // queriers that dashboards keep busy.
        if self.roles.has("querier") {
            engine = engine.with_peers(peers(self.config, self.member, self.doors, self.remote));
        }
        let (tenants, polling) =
            StoredTenants::follow(self.view.clone(), directory.leaders()).await;
        let single = self.config.tenancy == Tenancy::Single;
        tasks.push(polling);
        tasks.extend((!single).then(|| seam::spawn(warn_of_split_signals(tenants.clone()))));
        Ok((
            Some(Data {
                engine: Arc::new(engine),
                tenants,
                single,
                has_callers: self.config.auth.enabled,
            }),
            cache,
        ))
    }

    async fn ingester(&self) -> Result<Option<Arc<Ingester>>> {
        let Some(log) = self.log.clone().filter(|_| self.roles.has("ingester")) else {
            return Ok(None);
        };
        let (id, options) = (self.member.identity.id, self.config.ingester_options());
        let store = BlockStore {
            store: self.ownership.fenced(self.store.store.clone()),
            ..self.store.clone()
        };
        let opened = Ingester::open(
            id,
            log,
            self.meta.clone(),
            self.view.clone(),
            store,
            options,
        )
        .await?;
        self.doors.ingester.open(opened.clone());
        Ok(Some(opened))
    }

    fn distributor(
        &self,
        writes: Option<Arc<Receiver>>,
        tasks: &mut Vec<seam::Task>,
    ) -> Option<Arc<Receiver>> {
        let receiver = writes.filter(|_| self.roles.has("distributor"))?;
        self.doors.graph.open(receiver.clone());
        tasks.push(seam::spawn(receiver.clone().write_span_metrics()));
        Some(receiver)
    }

    fn querier(&self, data: Option<&Data>) -> Option<Arc<Engine>> {
        let engine = &data.filter(|_| self.roles.has("querier"))?.engine;
        self.doors.worker.open(engine);
        Some(engine.clone())
    }

    fn compactor(&self, tasks: &mut Vec<seam::Task>) -> Result<Option<Arc<Compactor>>> {
        if !self.roles.has("compactor") {
            return Ok(None);
        }
        let (id, options) = (self.member.identity.id, self.config.compactor_options());
        let storage = Storage {
            store: self
                .ownership
                .fenced(storage::patient(self.config, &self.store)?),
            local_root: self.store.local_root.clone(),
        };
        let compactor = Compactor::new(id, self.meta.clone(), self.view.clone(), storage, options)
            .map_err(Error::msg)?;
        tasks.push(seam::spawn(compactor.clone().run()));
        Ok(Some(compactor))
    }

    fn scraper(&self, writes: Option<Arc<Receiver>>) -> Result<Option<Arc<Scraper>>> {
        let Some(writes) = writes.filter(|_| self.roles.has("scraper")) else {
            return Ok(None);
        };
        let options = self.config.scraper_options();
        let (options, sink) = (
            options.map_err(Error::msg).context("scrape.tenant")?,
            Arc::new(ToDistributor(writes)),
        );
        let scraper = Scraper::start(
            options,
            self.member.identity.id,
            self.meta.clone(),
            self.view.clone(),
            sink,
        );
        scraper.map(Some).context("scrape.config")
    }

    fn ruler(&self, writes: Option<Arc<Receiver>>, data: Option<Data>) -> Result<Option<Ruler>> {
        let Some((writes, data)) = writes.zip(data).filter(|_| self.roles.has("ruler")) else {
            return Ok(None);
        };
        let store = Store {
            node: self.member.identity.id,
            meta: self.meta.clone(),
            view: self.view.clone(),
        };
        let sink = Arc::new(ToDistributor(writes));
        Ruler::start(self.config.ruler_options(), store, data, sink)
            .map(Some)
            .map_err(Error::msg)
    }
}

/// How this node's querier works with the others.
fn peers(config: &Config, member: &Member, doors: &PeerServices, remote: &RemoteOptions) -> Peers {
    Peers {
        address: member.address.clone(),
        remote: remote.clone(),
        door: doors.worker.clone(),
        share: config.query.distributed,
        bytes: config.query.distributed_bytes.0,
        samples: config.query.distributed_samples,
    }
}

/// How this node's distributor reaches the others.
fn graph_peers(member: &Member, remote: &RemoteOptions) -> GraphPeers {
    let remote = remote.clone();
    let connect = move |address: &str| -> Result<Arc<dyn GraphClient>, RpcError> {
        Ok(Arc::new(RemoteGraph::connect(address, remote.clone())?))
    };
    GraphPeers {
        node: member.identity.id,
        connect: Arc::new(connect),
    }
}
