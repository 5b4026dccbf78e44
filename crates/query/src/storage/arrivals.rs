//! Reads rows in the order of their arrival. A reader remembers its position in the log of each
//! partition, and asks the leaders for the rows after it. So it sees each row once, whatever the
//! row's time is, and across changes of the leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::seam;
use bonghwa_model::{Signal, TenantId, TenantSet};
use bonghwa_protocol::{RpcError, RpcErrorKind, v1};
use futures::future::{BoxFuture, join_all};

use crate::admission::lifetime::Lifetime;
use crate::engine::Views;
use crate::storage::view::{Tail, View};
use crate::{Engine, QueryError};

/// How long a reader waits for a partition's leader. A slower leader is asked again in the next
/// poll.
const PATIENCE: Duration = Duration::from_secs(1);

/// How far a reader has read the log of each partition, by tenant and partition name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Positions(pub BTreeMap<(TenantId, String), u64>);

/// The rows of one signal that one poll found. [`Engine::sql_over`] reads them.
pub struct Arrivals {
    pub(crate) views: Views,
    /// The position in each partition's log at which the next poll starts.
    pub positions: Positions,
    /// Whether rows may be missing, because a leader had already flushed them and freed their
    /// memory.
    pub has_gap: bool,
    /// Whether a leader could not be reached. A later poll gets its rows.
    pub is_partial: bool,
}

impl Arrivals {
    /// Returns whether there is no row to read.
    pub fn is_empty(&self) -> bool {
        let mut views = self.views.iter().flat_map(|(_, views)| views.values());
        views.all(|view| view.blocks.is_empty() && view.tails.is_empty())
    }
}

impl Engine {
    /// Returns the rows after the given positions. Without positions, it returns all stored rows.
    pub fn arrivals<'a>(
        self: &'a Arc<Self>,
        tenants: &TenantSet,
        signal: Signal,
        after: Option<&'a Positions>,
    ) -> BoxFuture<'a, Result<Arrivals, QueryError>> {
        let tenants = tenants.clone();
        Box::pin(async move {
            if let Some(after) = after {
                return Ok(self.arrivals_after(&tenants, signal, after).await);
            }
            let answer = self.ask(
                tenants,
                Duration::MAX,
                move |engine, tenants, _, lifetime| {
                    Box::pin(async move { engine.all_arrivals(&tenants, signal, &lifetime).await })
                },
            );
            Ok(answer.await?.answer)
        })
    }

    /// Returns all stored rows, and the positions after them.
    pub(crate) async fn all_arrivals(
        &self,
        tenants: &TenantSet,
        signal: Signal,
        lifetime: &Lifetime,
    ) -> Result<Arrivals, QueryError> {
        let watermarks = self.watermarks(signal);
        let views = self.views(tenants, &[signal].into(), lifetime).await?;

        let mut positions = Positions::default();
        for (source, of_signals) in &views {
            // The watermarks are only lower bounds, because the views may be newer.
            let mut ends = watermarks.clone();
            for view in of_signals.values() {
                let blocks = view.blocks.iter().map(|block| block.block());
                for block in blocks {
                    if let Some(end) = ends.get_mut(&block.partition) {
                        *end = block.to.max(*end);
                    }
                }
                for tail in &view.tails {
                    ends.insert(tail.partition.clone(), tail.through);
                }
            }
            for (partition, end) in ends {
                positions.0.insert((source.tenant.clone(), partition), end);
            }
        }

        let mut all = views.iter().flat_map(|(_, views)| views.values());
        Ok(Arrivals {
            is_partial: all.any(|view| !view.missing.is_empty()),
            views,
            positions,
            has_gap: false,
        })
    }

    /// Returns the rows after the given positions, as far as the leaders still have them in memory.
    pub(crate) async fn arrivals_after(
        &self,
        tenants: &TenantSet,
        signal: Signal,
        after: &Positions,
    ) -> Arrivals {
        let watermarks = self.watermarks(signal);
        let mut arrivals = Arrivals {
            views: Views::new(),
            positions: Positions::default(),
            has_gap: false,
            is_partial: false,
        };

        for tenant in tenants.iter() {
            let position = |partition: &String| {
                let key = (tenant.clone(), partition.clone());
                after.0.get(&key).copied().unwrap_or(0)
            };
            let asked = watermarks
                .keys()
                .map(|partition| self.new_tail(tenant, partition, position(partition)));
            let answers = join_all(asked).await;

            let mut view = View::empty(signal);
            for ((partition, flushed), answer) in watermarks.iter().zip(answers) {
                let reached = match answer {
                    Ok((through, tail)) => {
                        view.tails.extend(tail.map(Arc::new));
                        through
                    }
                    Err(error) if error.kind == RpcErrorKind::StaleWatermark => {
                        arrivals.has_gap = true;
                        *flushed
                    }
                    Err(_) => {
                        arrivals.is_partial = true;
                        0
                    }
                };
                let key = (tenant.clone(), partition.clone());
                let reached = reached.max(position(partition));
                arrivals.positions.0.insert(key, reached);
            }
            let views = [(signal, Arc::new(view))].into();
            arrivals.views.push((self.source(tenant), views));
        }
        arrivals
    }

    fn watermarks(&self, signal: Signal) -> BTreeMap<String, u64> {
        let catalog = self.cluster.current();
        let partitions = catalog.partitions(signal);
        partitions.map(|p| (p.name.clone(), p.watermark)).collect()
    }

    /// Asks a partition's leader for the end of its log, and for the tenant's rows after a
    /// position.
    async fn new_tail(
        &self,
        tenant: &TenantId,
        partition: &str,
        position: u64,
    ) -> Result<(u64, Option<Tail>), RpcError> {
        let leader = self.directory.leader_of(partition)?;
        let request = v1::DescribeTailRequest {
            partition: partition.to_owned(),
            tenant: tenant.to_string(),
            watermark: position,
            is_live: true,
        };
        let answer = seam::timeout(PATIENCE, leader.describe_tail(request)).await;
        let v1::DescribeTailResponse { through, rows } =
            answer.map_err(|_| RpcError::timeout(format!("no answer within {PATIENCE:?}")))??;

        let tail = rows.map(|rows| Tail {
            partition: partition.to_owned(),
            watermark: position,
            through,
            rows,
            leader,
        });
        Ok((through, tail))
    }
}
