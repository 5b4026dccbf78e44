//! Pairs the client span and the server span of each request between services: see
//! [`bonghwa_wire::service_graph`]. Spans that wait for their matching span are kept only in
//! memory, and are lost when the process exits.

mod peers;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bonghwa_cluster::seam::Instant;
use bonghwa_cluster::{Catalog, seam};
use bonghwa_model::TenantId;
use bonghwa_protocol::{GraphClient, RpcError, v1};
use bonghwa_wire::service_graph::{Counts, Found, Half, Settled, Waiting};
use parking_lot::Mutex;

use crate::counting::{Counting, CountingOptions, FULL_TENANTS};
use crate::metrics;
use crate::receive::Receiver;

pub use peers::GraphPeers;
use peers::Others;

/// How requests between services are counted.
#[derive(Clone, Debug)]
pub struct ServiceGraphOptions {
    /// Options for counting and for writing samples.
    pub counting: CountingOptions,
    /// How long a client span waits for its matching server span, or the reverse.
    pub wait: Duration,
    /// Maximum number of spans that wait for a matching span, per tenant on each distributor.
    /// Further spans are dropped from the graph and counted.
    pub max_items: usize,
    /// Span attributes that name a called service which sends no spans itself, such as a database.
    /// The first of these attributes that a span has is used.
    pub peer_attributes: Vec<String>,
    /// How spans are forwarded to other distributors for pairing. `None` means that there are no
    /// others.
    pub peers: Option<GraphPeers>,
}

/// The service graph of each tenant. It covers the traces that are assigned to this node.
pub(crate) struct ServiceGraph {
    options: ServiceGraphOptions,
    started: Instant,
    waiting: Mutex<HashMap<TenantId, Waiting>>,
    counting: Arc<Counting<Counts>>,
    others: Option<Others>,
}

impl ServiceGraph {
    pub fn new(options: ServiceGraphOptions) -> Self {
        let counting = Arc::new(Counting::new(options.counting.clone()));
        let others = options
            .peers
            .clone()
            .map(|peers| Others::new(peers, counting.clone()));
        ServiceGraph {
            options,
            started: seam::now(),
            waiting: Mutex::default(),
            counting,
            others,
        }
    }

    pub fn peer_attributes(&self) -> &[String] {
        &self.options.peer_attributes
    }

    pub fn counting(&self) -> &Counting<Counts> {
        &self.counting
    }

    /// Adds the spans of a write request. Forwards a span if its trace is assigned to another node.
    /// Returns the number of requests between services that were not counted because the graph has
    /// too many edges.
    pub fn take(&self, catalog: &Catalog, tenant: &TenantId, found: Found) -> u64 {
        let Found {
            halves,
            mut settled,
        } = found;
        let own = match &self.others {
            Some(others) => others.share(catalog, tenant, halves, &mut settled),
            None => halves,
        };
        self.pair(tenant, own, settled)
    }

    /// Pairs client and server spans of the traces that are assigned to this node.
    fn pair(&self, tenant: &TenantId, halves: Vec<Half>, mut settled: Settled) -> u64 {
        let now = self.started.elapsed();
        let mut tenants = self.waiting.lock();
        let all: usize = tenants.values().map(Waiting::len).sum();
        let room = self
            .options
            .max_items
            .saturating_mul(FULL_TENANTS)
            .saturating_sub(all);
        let own = tenants
            .entry(tenant.clone())
            .or_insert_with(|| Waiting::new(self.options.wait));
        let most = self.options.max_items.min(own.len().saturating_add(room));
        own.expire(now, &mut settled);
        halves
            .into_iter()
            .for_each(|half| own.take(half, now, most, &mut settled));
        drop(tenants);
        if settled.is_empty() {
            0
        } else {
            self.counting.add(tenant, settled)
        }
    }

    /// Removes spans that have waited too long for their matching span. Returns, per tenant, the
    /// number of requests that were not counted because the graph has too many edges.
    pub fn expire(&self) -> Vec<(TenantId, u64)> {
        let now = self.started.elapsed();
        let mut tenants = self.waiting.lock();
        let settle = |(tenant, own): (&TenantId, &mut Waiting)| {
            let mut settled = Settled::default();
            own.expire(now, &mut settled);
            (tenant.clone(), settled)
        };
        let settled: Vec<(TenantId, Settled)> = tenants.iter_mut().map(settle).collect();
        tenants.retain(|_, own| !own.is_empty());
        let waiting: usize = tenants.values().map(Waiting::len).sum();
        drop(tenants);
        metrics::GRAPH_WAITING.set(i64::try_from(waiting).unwrap_or(i64::MAX));
        let counted = settled
            .into_iter()
            .filter(|(_, settled)| !settled.is_empty());
        counted
            .map(|(tenant, settled)| (tenant.clone(), self.counting.add(&tenant, settled)))
            .collect()
    }
}

#[async_trait]
impl GraphClient for Receiver {
    async fn pair(&self, request: v1::PairRequest) -> Result<(), RpcError> {
        let Some(graph) = &self.service_graph else {
            return Err(RpcError::invalid(
                "metrics.service_graph.enabled is false here: set it alike on all distributors",
            ));
        };
        let tenant =
            TenantId::new(&request.tenant).map_err(|error| RpcError::invalid(error.to_string()))?;
        let halves = request
            .halves
            .iter()
            .map(peers::read)
            .collect::<Result<_, _>>()?;
        let passed_over = graph.pair(&tenant, halves, Settled::default());
        self.passed_over_requests(&tenant, passed_over);
        Ok(())
    }
}
