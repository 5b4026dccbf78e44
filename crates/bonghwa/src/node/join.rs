//! The steps before a node opens its roles: find or open meta, and register with it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bonghwa_cluster::{ClusterView, MetaRouter, seam};
use bonghwa_ingester::BlockStore;
use bonghwa_meta::{Meta, MetaOptions};
use bonghwa_protocol::{MetaClient, RemoteOptions};
use bonghwa_replog::{Host, Store};
use tokio::sync::watch;

use super::PeerServices;
use crate::config::Config;
use crate::identity::remember;
use crate::membership::{self, Member};
use crate::peer::PeerTransport;
use crate::roles::{Need, Roles};
use crate::storage;

/// The file that remembers which nodes meta's group has.
const META_MEMBERS: &str = "meta-members";

/// A registered node. Its roles are opened from this.
pub(super) struct Joined<'a> {
    pub config: &'a Config,
    pub member: &'a Member,
    pub doors: &'a PeerServices,
    pub remote: &'a RemoteOptions,
    pub roles: Roles,
    pub store: BlockStore,
    pub log: Option<Arc<Host>>,
    pub local_meta: Option<Arc<Meta>>,
    pub meta: Arc<dyn MetaClient>,
    pub view: Arc<ClusterView>,
}

pub(super) async fn join<'a>(
    config: &'a Config,
    member: &'a Member,
    doors: &'a PeerServices,
    remote: &'a RemoteOptions,
) -> Result<Joined<'a>> {
    let roles = config.roles()?;
    let store = storage::open(config)?;
    let log = if roles.need(Need::Log) {
        Some(open_log(config, member.identity.id, remote)?)
    } else {
        None
    };
    if let Some((host, _)) = &log {
        let _ = doors.host.set(host.clone());
    }
    let local_meta = match &log {
        Some((host, _)) if roles.has("meta") => {
            let members = meta_members(config, member, remote).await?;
            Some((
                open_meta(host, config.meta_options(members.clone())).await?,
                members,
            ))
        }
        _ => None,
    };
    let meta: Arc<dyn MetaClient> = match &local_meta {
        Some((local, members)) => {
            doors.meta.open(local.clone());
            let others: Vec<String> = members
                .values()
                .filter(|a| **a != member.address)
                .cloned()
                .collect();
            Arc::new(
                MetaRouter::connect(&others, remote.clone())?
                    .with_local(&member.address, local.clone()),
            )
        }
        None => Arc::new(MetaRouter::connect(
            &config.join_addresses(),
            remote.clone(),
        )?),
    };
    let view = ClusterView::follow(meta.clone());
    let local_failed = async {
        match &local_meta {
            Some((local, _)) => local.failed().await,
            None => std::future::pending().await,
        }
    };
    // The catalog copy follows the log. If the log failed now, the wait would never end.
    tokio::select! {
        error = local_failed => return Err(error).context("a log failed for good"),
        () = wait_for_catalog(&*meta, &view, member.identity.id) => {}
    }
    if local_meta.is_some() {
        refuse_strange_blocks(&view, &store, config).await?;
    }
    if let Some((_, transport)) = &log {
        transport.follow(view.clone());
    }
    member.register(&*meta, &view, remote).await?;
    member.identity.registered(config)?;
    let (log, local_meta) = (log.map(|(host, _)| host), local_meta.map(|(meta, _)| meta));
    Ok(Joined {
        config,
        member,
        doors,
        remote,
        roles,
        store,
        log,
        local_meta,
        meta,
        view,
    })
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
    Ok((
        Host::new(id, store, transport.clone(), config.host_options()),
        transport,
    ))
}

/// Opens the control plane, and waits until it takes commands.
pub async fn open_meta(host: &Host, options: MetaOptions) -> Result<Arc<Meta>> {
    let meta = Meta::open(host, options).await?;
    meta.wait_ready().await?;
    Ok(meta)
}

/// Waits until the local copy of the catalog has caught up with meta's leader.
async fn wait_for_catalog(meta: &dyn MetaClient, view: &ClusterView, node: u64) {
    loop {
        let asked = seam::now();
        match meta.heartbeat(node, 0).await {
            Ok(leader) => match view
                .wait_for_version(leader.version, Duration::from_secs(5))
                .await
            {
                Ok(_) => return view.expect(leader.version, asked),
                Err(error) => tracing::warn!(%error, "waiting for the catalog"),
            },
            Err(error) => tracing::warn!(%error, "waiting for meta"),
        }
    }
}

/// Starts the heartbeats. The returned channel reports the reason if the node loses its identity.
pub(super) fn live(
    member: &Member,
    meta: &Arc<dyn MetaClient>,
    view: &Arc<ClusterView>,
    remote: &RemoteOptions,
    every: Duration,
) -> (seam::Task, watch::Receiver<Option<String>>) {
    let (disown, disowned) = watch::channel(None);
    let (member, meta, view, remote) = (member.clone(), meta.clone(), view.clone(), remote.clone());
    let task = seam::spawn(async move {
        let error = member.live(meta, view, remote, every).await;
        disown.send_replace(Some(format!("{error:#}")));
        // Keep the channel open, so that later readers also see the reason.
        std::future::pending::<()>().await;
    });
    (task, disowned)
}

/// Returns the meta nodes and their addresses. The first start asks the nodes, and later starts use
/// the stored list.
async fn meta_members(
    config: &Config,
    member: &Member,
    remote: &RemoteOptions,
) -> Result<BTreeMap<u64, String>> {
    let peers = config.meta_peer_addresses();
    if peers.is_empty() {
        return Ok(BTreeMap::from([(
            member.identity.id,
            member.address.clone(),
        )]));
    }
    let path = config.data_dir.join(META_MEMBERS);
    let known: BTreeMap<String, u64> = std::fs::read_to_string(&path)
        .ok()
        .and_then(|text| serde_json::from_str(&text).ok())
        .unwrap_or_default();
    let known: Option<BTreeMap<u64, String>> = peers
        .iter()
        .map(|peer| known.get(peer).map(|id| (*id, peer.clone())))
        .collect();
    let members = match known {
        Some(members) => members,
        None => {
            let asked = membership::identify_peers(&peers, remote).await;
            let members: BTreeMap<u64, String> = asked.into_iter().collect();
            let text: BTreeMap<&String, u64> =
                members.iter().map(|(id, address)| (address, *id)).collect();
            remember(&serde_json::to_string(&text)?, &path)
                .with_context(|| format!("writing {}", path.display()))?;
            members
        }
    };
    if members.len() != peers.len() {
        bail!(
            "meta_peers: two of {} are one node: list each once",
            config.meta_peers
        );
    }
    if !members.contains_key(&member.identity.id) {
        bail!(
            "meta_peers: this node, {}, is none of {}: list the address that it advertises, {}, on all meta nodes",
            member.identity.name,
            config.meta_peers,
            member.address
        );
    }
    Ok(members)
}

/// Refuses an empty catalog if the store has blocks, because the real catalog was lost. New
/// partitions would reuse the old names and restart their positions at 0. The old blocks would be
/// invisible, and a later rebuild could not separate old from new.
async fn refuse_strange_blocks(
    view: &ClusterView,
    store: &BlockStore,
    config: &Config,
) -> Result<()> {
    let catalog = view.current();
    if catalog.block_count() > 0 || catalog.all_partitions().next().is_some() {
        return Ok(());
    }
    let url = config.object_store_url();
    let found = storage::any_object(store.store.as_ref()).await;
    let found = found.with_context(|| {
        format!(
            "object_store: {url} cannot be listed, and a new data directory must not start beside blocks of \
             another: check the URL, its endpoint and its credentials"
        )
    })?;
    if let Some(object) = found {
        bail!(
            "object_store: {url} holds blocks ({object}), but the catalog in {} is empty, as after a lost disk: \
             run `bonghwa meta rebuild` with the same flags to bring it back from the blocks, or start on an \
             empty prefix",
            config.data_dir.display()
        );
    }
    Ok(())
}
