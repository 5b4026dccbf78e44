//! The steps before a node opens its roles: find or open meta, register with it, and make sure that
//! the object store is this cluster's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result};
use bonghwa_cluster::{ClusterView, MetaRouter, seam};
use bonghwa_ingester::BlockStore;
use bonghwa_meta::{Bucket, GROUP, Meta, MetaOptions, Mirror};
use bonghwa_protocol::{MetaClient, RemoteOptions};
use bonghwa_replog::{Host, Store};
use tokio::sync::watch;

use super::PeerServices;
use super::meta_group::{self, Entry};
use super::ownership::Ownership;
use crate::config::Config;
use crate::membership::Member;
use crate::peer::PeerTransport;
use crate::roles::{Need, Roles};
use crate::storage;
use crate::waiting::Waiting;

/// A registered node. Its roles are opened from this.
pub(super) struct Joined<'a> {
    pub config: &'a Config,
    pub member: &'a Member,
    pub doors: &'a PeerServices,
    pub remote: &'a RemoteOptions,
    pub roles: Roles,
    /// The object store. Writers must put it behind the fence of `ownership`.
    pub store: BlockStore,
    pub ownership: Ownership,
    pub log: Option<Arc<Host>>,
    pub local_meta: Option<Arc<Meta>>,
    pub meta: Arc<dyn MetaClient>,
    pub view: Arc<ClusterView>,
    /// Holds the reason once the process has lost its identity.
    pub disowned: watch::Receiver<Option<String>>,
}

/// A node on its way into the cluster.
struct Joining<'a> {
    config: &'a Config,
    member: &'a Member,
    doors: &'a PeerServices,
    remote: &'a RemoteOptions,
    log: Option<(Arc<Host>, Arc<PeerTransport>)>,
    local_meta: Option<Arc<Meta>>,
    tasks: &'a mut Vec<seam::Task>,
}

/// Joins the cluster. The tasks that it adds must run as long as the node.
pub(super) async fn join<'a>(
    config: &'a Config,
    member: &'a Member,
    doors: &'a PeerServices,
    remote: &'a RemoteOptions,
    tasks: &mut Vec<seam::Task>,
) -> Result<Joined<'a>> {
    let roles = config.roles()?;
    let store = storage::open(config)?;
    let bucket = storage::bucket_of(config, &store);
    let log = roles
        .need(Need::Log)
        .then(|| open_log(config, member.identity.id, remote));
    let mut node = Joining {
        config,
        member,
        doors,
        remote,
        log: log.transpose()?,
        local_meta: None,
        tasks,
    };

    let (meta, view) = if config.read_only {
        node.mirror(&bucket).await?
    } else {
        node.register(&roles, &bucket).await?
    };
    let disowned = node.start_heartbeats(&meta, &view);
    let ownership =
        Ownership::establish(config, member, bucket, &view, node.local_meta.clone()).await?;
    Ok(Joined {
        config,
        member,
        doors,
        remote,
        roles,
        store,
        ownership,
        log: node.log.map(|(host, _)| host),
        local_meta: node.local_meta,
        meta,
        view,
        disowned,
    })
}

/// A client of meta, and the copy of its catalog.
type Followed = (Arc<dyn MetaClient>, Arc<ClusterView>);

impl Joining<'_> {
    async fn mirror(&self, bucket: &Bucket) -> Result<Followed> {
        let interval = self.config.cluster.backup_interval.0;
        let meta: Arc<dyn MetaClient> = Mirror::open(bucket.clone(), interval).await?;
        let view = self.follow(&meta).await;
        let blocks = view.current().block_count();
        tracing::info!(blocks, "read-only: this server only answers queries");
        Ok((meta, view))
    }

    async fn register(&mut self, roles: &Roles, bucket: &Bucket) -> Result<Followed> {
        if let Some((host, _)) = &self.log {
            let _ = self.doors.host.set(host.clone());
        }
        let entry = if roles.has("meta") {
            Some(self.entry(bucket).await?)
        } else {
            None
        };
        match &entry {
            Some(Entry::Return) => self.open_meta(None).await?,
            Some(Entry::Found(founders)) => self.open_meta(Some(founders.clone())).await?,
            Some(Entry::Join) | None => {}
        }

        let router = Arc::new(self.router(roles)?);
        let meta: Arc<dyn MetaClient> = router.clone();
        let local_failed = async {
            match &self.local_meta {
                Some(local) => local.failed().await,
                None => std::future::pending().await,
            }
        };
        // The catalog copy follows the log. If the log failed now, the wait would never end.
        let view = tokio::select! {
            error = local_failed => return Err(error).context("a log failed for good"),
            view = self.follow(&meta) => view,
        };
        router.follow(&view);
        if let Some((_, transport)) = &self.log {
            transport.follow(view.clone());
        }
        self.member.take_name(&*meta, &view, self.remote).await?;
        self.member.register(&*meta, &view, self.remote).await?;
        self.member.identity.registered(self.config)?;

        // Until now, a leader of an older release could have taken this node for the lost one.
        if entry == Some(Entry::Join) {
            tracing::info!("joining meta's group with an empty log");
            self.open_meta(None).await?;
        }
        Ok((meta, view))
    }

    async fn entry(&self, bucket: &Bucket) -> Result<Entry> {
        let (host, _) = self.log.as_ref().context("meta has no log")?;
        if host.has_entries(GROUP)? {
            return Ok(Entry::Return);
        }

        // Look before the peers can found the group with this node, and claim the store.
        let refusal = match bucket.check_unused().await {
            Err(refusal) if self.config.meta_peer_addresses().len() < 2 => {
                return Err(refusal.into());
            }
            // The store may be in use by the very group that this node is about to join.
            Err(refusal) => Some(refusal),
            Ok(()) => None,
        };
        self.doors
            .may_found_meta
            .store(refusal.is_none(), Ordering::Release);
        meta_group::entry_with_empty_log(self.config, self.member, self.remote, refusal).await
    }

    /// Opens the local part of meta's group. It serves callers once it has caught up.
    async fn open_meta(&mut self, founders: Option<BTreeMap<u64, String>>) -> Result<()> {
        let (host, transport) = self.log.clone().context("meta has no log")?;
        let alone = || [(self.member.identity.id, self.member.address.clone())].into();
        let options = MetaOptions {
            bootstrap: founders.is_some(),
            ..self.config.meta_options(founders.unwrap_or_else(alone))
        };
        let meta = Meta::open(&host, options).await?;
        for node in meta.catalog().nodes() {
            transport.learn(node.id, &node.address);
        }

        let peers = self.config.meta_peer_addresses();
        let remote = self.remote.clone();
        self.tasks.push(seam::spawn(async move {
            meta_group::introduce_peers(peers, &transport, &remote).await;
        }));
        let door = self.doors.meta.clone();
        self.local_meta = Some(meta.clone());
        self.tasks.push(seam::spawn(async move {
            // A failure of the log ends the process elsewhere.
            if meta.wait_ready().await.is_ok() {
                door.open(meta);
            }
        }));
        Ok(())
    }

    fn router(&self, roles: &Roles) -> Result<MetaRouter> {
        let remote = self.remote.clone();
        if !roles.has("meta") {
            return Ok(MetaRouter::connect(&self.config.join_addresses(), remote)?);
        }
        let address = &self.member.address;
        let mut others = self.config.meta_peer_addresses();
        others.retain(|peer| peer != address);
        let router = MetaRouter::connect(&others, remote)?;
        Ok(router.with_local(address, self.doors.meta.clone()))
    }

    /// Returns a copy of the catalog that has caught up with meta's leader.
    async fn follow(&self, meta: &Arc<dyn MetaClient>) -> Arc<ClusterView> {
        let hosts = [&self.config.meta_peers, &self.config.join];
        let hosts = hosts.into_iter().find(|hosts| !hosts.is_empty());
        let hosts = hosts.unwrap_or(&self.member.address);
        let mut waiting = Waiting::begin();
        let mut view = None;
        loop {
            let asked = seam::now();
            let leader = match meta.heartbeat(self.member.identity.id, 0).await {
                Ok(leader) => leader,
                Err(error) => {
                    waiting.still(format_args!(
                        "a leader of meta at {hosts}: {error}. It needs most of its nodes; if their disks are \
                         lost, see `bonghwa meta restore`"
                    ));
                    continue;
                }
            };

            let view = view.get_or_insert_with(|| ClusterView::follow(meta.clone()));
            let caught_up = view
                .wait_for_version(leader.version, Duration::from_secs(3))
                .await;
            view.expect(leader.version, asked);
            match caught_up {
                Ok(_) => return view.clone(),
                Err(error) => waiting.still(format_args!("the catalog from {hosts}: {error}")),
            }
        }
    }

    /// The returned channel reports the reason if the node loses its identity.
    fn start_heartbeats(
        &mut self,
        meta: &Arc<dyn MetaClient>,
        view: &Arc<ClusterView>,
    ) -> watch::Receiver<Option<String>> {
        let (disown, disowned) = watch::channel(None);
        let member = self.member.clone();
        let meta = meta.clone();
        let view = view.clone();
        let remote = self.remote.clone();
        let every = self.config.cluster.heartbeat.0;
        self.tasks.push(seam::spawn(async move {
            let error = member.live(meta, view, remote, every).await;
            disown.send_replace(Some(format!("{error:#}")));
            // Keep the channel open, so that later readers also see the reason.
            std::future::pending::<()>().await;
        }));
        disowned
    }
}

/// Opens the log of a data directory.
pub fn open_log(
    config: &Config,
    id: u64,
    remote: &RemoteOptions,
) -> Result<(Arc<Host>, Arc<PeerTransport>)> {
    let path = config.data_dir.join("log");
    storage::create_directory(&path)
        .with_context(|| format!("data_dir: creating {}", path.display()))?;
    let store = Store::open(&path, config.store_options())
        .with_context(|| format!("opening the log in {}", path.display()))?;
    let transport = PeerTransport::new(remote.clone());
    let host = Host::new(id, store, transport.clone(), config.host_options());
    Ok((host, transport))
}
