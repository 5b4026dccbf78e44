//! Queries that several queriers answer together. Each querier is a worker of the
//! others: `datafusion-distributed` cuts a plan into stages, a [`split`] gives each task
//! its share of the blocks and tails, the [`codec`] carries that share to the worker, and
//! the [`worker`] reads it from its own object store, caches and clients of leaders.
//!
//! A query's limits also apply on workers. All its tasks on one node share a [`visit`], which holds
//! its tenants, memory and deadline. If a worker fails before the first row, the query is retried
//! without workers.
//!
//! Queries of time series are shared by time or by series: see [`crate::range::sharing`].

mod channels;
mod codec;
mod indivisible;
pub(crate) mod metrics;
mod planner;
mod split;
mod visit;
mod wire_error;
mod worker;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_block::FooterCache;
use bonghwa_cluster::seam::{self, Instant};
use bonghwa_cluster::{Catalog, Directory};
use bonghwa_model::TenantSet;
use bonghwa_protocol::RemoteOptions;
use bonghwa_protocol::v1::NodeState;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::SessionStateBuilder;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion_distributed::{DistributedExt, SessionStateBuilderExt};
use object_store::ObjectStore;
use parking_lot::Mutex;
use url::Url;

use crate::admission::lifetime::Lifetime;
use crate::admission::run::Limits;
use channels::{Channels, Workers};
use codec::ScanCodec;
use indivisible::Indivisible;
use visit::Visits;

pub(crate) use planner::is_distributed;
pub(crate) use visit::Visit;
pub(crate) use wire_error::{WireError, read as read_wire_error};
pub use worker::WorkerDoor;

/// How many unread bytes of a worker's response are buffered.
const UNREAD_BYTES: usize = 8 * 1024 * 1024;

/// How long queries run locally after another querier failed one. That querier may be overloaded,
/// or gone but still listed.
const ALONE_FOR: Duration = Duration::from_secs(5);

/// How a querier works with the others.
pub struct Peers {
    /// The `HOST:PORT` at which other queriers reach this one.
    pub address: String,
    /// Options for calls to other queriers.
    pub remote: RemoteOptions,
    /// Receives the calls of other queriers.
    pub door: Arc<WorkerDoor>,
    /// Whether this querier distributes its own queries. It works for other queriers either way.
    pub share: bool,
    /// Block bytes per querier. A table scan uses one querier for each multiple of this size.
    pub bytes: usize,
    /// Samples per querier: the corresponding threshold for time series queries.
    pub samples: u64,
}

/// The engine's state for distributing queries.
pub(crate) struct Distribution {
    pub(crate) peers: Peers,
    codec: Arc<ScanCodec>,
    pub(crate) channels: Channels,
    pub(crate) visits: Visits,
    /// Queries run locally until this time, because another querier failed one.
    alone_until: Mutex<Option<Instant>>,
    /// Queriers that failed a time series share, and until when they get no new share.
    avoided: Mutex<HashMap<String, Instant>>,
    pub(crate) whole: Indivisible,
}

impl Distribution {
    pub(crate) fn new(
        peers: Peers,
        store: Arc<dyn ObjectStore>,
        footers: Arc<FooterCache>,
        directory: Arc<dyn Directory>,
        limits: &Limits,
    ) -> Self {
        metrics::show();
        let channels = Channels::new(peers.remote.clone());
        let codec = Arc::new(ScanCodec {
            store,
            footers,
            directory,
        });
        let visits = Visits::new(limits);
        let (alone_until, avoided, whole) = Default::default();
        Distribution {
            peers,
            codec,
            channels,
            visits,
            alone_until,
            avoided,
            whole,
        }
    }

    /// Returns a session that distributes its plans, if other queriers exist and none has failed
    /// this query or a recent one. With `measured`, workers report operator metrics.
    pub(crate) fn session(
        &self,
        builder: SessionStateBuilder,
        catalog: &Catalog,
        tenants: &TenantSet,
        lifetime: &Arc<Lifetime>,
        runtime: &Arc<RuntimeEnv>,
        measured: bool,
    ) -> Result<SessionStateBuilder> {
        if !self.peers.share || self.alone(lifetime) {
            return Ok(builder);
        }
        let workers = self.workers(catalog)?;
        if workers.len() < 2 {
            return Ok(builder);
        }
        let visit = self.visits.begin(tenants, lifetime, runtime);
        let local = self
            .peers
            .door
            .worker()
            .to_local_worker_context(workers[0].clone());
        let mut builder = builder
            .with_distributed_passthrough_headers(visit.headers())?
            .with_distributed_worker_resolver(Workers(workers))
            .with_distributed_channel_resolver(self.channels.clone())
            .with_distributed_local_worker_context(local)
            .with_distributed_user_codec_arc(self.codec.clone())
            .with_distributed_desired_task_count_handler(split::desired_tasks(self.peers.bytes))
            .with_distributed_scale_up_leaf_node_handler(split::shares())
            .with_distributed_metrics_collection(measured)?
            .with_distributed_worker_connection_buffer_budget_bytes(UNREAD_BYTES)?;
        builder
            .config()
            .get_or_insert_default()
            .set_extension(visit);
        Ok(planner::install(builder.with_distributed_planner()))
    }

    /// Returns whether a query must run on this node only.
    fn alone(&self, lifetime: &Lifetime) -> bool {
        let mut until = self.alone_until.lock();
        if lifetime.stays() {
            if lifetime.shared() {
                metrics::FAILED.inc();
                *until = Some(seam::now() + ALONE_FOR);
            }
            return true;
        }
        until.is_some_and(|until| seam::now() < until)
    }

    /// Returns the currently available queriers, with this node first.
    fn workers(&self, catalog: &Catalog) -> Result<Vec<Url>> {
        let mut workers = vec![url(&self.peers.address)?];
        workers.extend(self.others(catalog).filter_map(|address| url(address).ok()));
        Ok(workers)
    }

    /// Returns the addresses of the other queriers.
    fn others<'a>(&'a self, catalog: &'a Catalog) -> impl Iterator<Item = &'a str> {
        let queriers = catalog.nodes().filter(|node| {
            node.has_role("querier")
                && node.effective_state() == NodeState::Active
                && node.address != self.peers.address
        });
        queriers.map(|node| node.address.as_str())
    }

    /// Returns the queriers that may get a share of a time series query. `None` stands for this
    /// node. Empty if the query must not be shared.
    pub(crate) fn queriers(&self, catalog: &Catalog, lifetime: &Lifetime) -> Vec<Option<String>> {
        if !self.peers.share || self.alone(lifetime) {
            return Vec::new();
        }
        let mut avoided = self.avoided.lock();
        avoided.retain(|_, until| seam::now() < *until);
        let others = self
            .others(catalog)
            .filter(|address| !avoided.contains_key(*address));
        std::iter::once(None)
            .chain(others.map(|address| Some(address.to_owned())))
            .collect()
    }

    /// Stops sending work to this querier for a while.
    pub(crate) fn avoid(&self, address: &str) {
        self.avoided
            .lock()
            .insert(address.to_owned(), seam::now() + ALONE_FOR);
    }
}

/// Counts a query that is distributed to other queriers.
pub(crate) fn count() {
    metrics::SHARED.inc();
}

/// Returns a worker's URL. The scheme does not select TLS: the channels decide that.
fn url(address: &str) -> Result<Url> {
    Url::parse(&format!("http://{address}")).map_err(|error| {
        DataFusionError::Configuration(format!(
            "advertise is {address:?}, which is not HOST:PORT: {error}"
        ))
    })
}
