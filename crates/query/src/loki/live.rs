//! A live tail. It remembers its position in the log of each partition, and asks the leaders for
//! the rows after it. So it sees each line once, whatever the line's time is, and across changes of
//! the leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::seam;
use bonghwa_logql::{Line, Wanted};
use bonghwa_model::{Signal, TenantId, TenantSet};
use bonghwa_protocol::{RpcError, RpcErrorKind, v1};
use futures::future::{BoxFuture, join_all};

use super::counts::{CountBy, CountsQuery};
use super::lines::LinesQuery;
use crate::engine::Views;
use crate::storage::view::{Tail, View};
use crate::{Engine, QueryError};

/// How long a live tail waits for a partition's leader. A slower leader is asked again in the next
/// poll.
const PATIENCE: Duration = Duration::from_secs(1);

/// How far a live tail has read the log of each partition, for each tenant.
#[derive(Clone, Default)]
pub struct Positions(BTreeMap<(TenantId, String), u64>);

/// The result of one poll of a live tail.
#[derive(Default)]
pub struct Round {
    /// The new lines, in the direction of the query.
    pub lines: Vec<Line>,
    /// The number of new lines beyond the limit of the query.
    pub left_out: usize,
    /// Whether the live tail missed rows, because a leader had already flushed them and freed their
    /// memory.
    pub has_gap: bool,
    /// The position in each partition's log at which the next poll starts.
    pub positions: Positions,
}

impl Engine {
    /// Returns the lines after the given position in each partition's log. Without positions, it
    /// searches all stored lines.
    pub fn follow(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: LinesQuery,
        after: Option<Positions>,
    ) -> BoxFuture<'_, Result<Round, QueryError>> {
        let round = self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, _, lifetime| {
                let (query, after, mut round) = (query.clone(), after.clone(), Round::default());
                Box::pin(async move {
                    let catalog = engine.cluster.current();
                    let partitions = Vec::from_iter(
                        catalog
                            .partitions(Signal::Logs)
                            .map(|p| (p.name.clone(), p.watermark)),
                    );
                    let mut views = Views::new();
                    if let Some(after) = &after {
                        for tenant in tenants.iter() {
                            let view = engine
                                .new_rows(tenant, &partitions, after, &mut round)
                                .await;
                            views.push((
                                engine.source(tenant),
                                [(Signal::Logs, Arc::new(view))].into(),
                            ));
                        }
                    } else {
                        views = engine
                            .views(&tenants, &[Signal::Logs].into(), &lifetime)
                            .await?;
                        round.positions = Positions::after(&views, &partitions);
                    }
                    round.lines = engine.lines_in(&views, query.clone(), &lifetime).await?.0;
                    if after.is_some() && round.lines.len() == query.limit {
                        let (
                            LinesQuery {
                                selector,
                                time,
                                limit,
                                ..
                            },
                            by,
                        ) = (query, CountBy::Labels(Wanted::NONE));
                        let all = CountsQuery {
                            selector,
                            time,
                            step: i64::MAX,
                            by,
                            needs_bytes: false,
                        };
                        let (all, _) = engine.count_in(&views, all, &lifetime).await?;
                        round.left_out = (all
                            .values()
                            .flatten()
                            .map(|(_, count)| count.lines)
                            .sum::<f64>()
                            - limit as f64) as usize;
                    }
                    Ok(round)
                })
            },
        );
        Box::pin(async { Ok(round.await?.answer) })
    }

    /// Returns a view of a tenant's rows after the given log positions. `partitions` lists
    /// partition names and watermarks.
    async fn new_rows(
        &self,
        tenant: &TenantId,
        partitions: &[(String, u64)],
        after: &Positions,
        round: &mut Round,
    ) -> View {
        let asked = partitions.iter().map(|(partition, _)| async move {
            let watermark = after
                .0
                .get(&(tenant.clone(), partition.clone()))
                .copied()
                .unwrap_or(0);
            let (partition, tenant) = (partition.clone(), tenant.to_string());
            let asking = async {
                let leader = self.directory.leader_of(&partition)?;
                let request = v1::DescribeTailRequest {
                    partition,
                    tenant,
                    watermark,
                    is_live: true,
                };
                Ok::<_, RpcError>((leader.describe_tail(request).await?, leader))
            };
            (watermark, seam::timeout(PATIENCE, asking).await)
        });
        let mut view = View::empty(Signal::Logs);
        for ((partition, flushed), (watermark, answer)) in
            partitions.iter().zip(join_all(asked).await)
        {
            let reached = match answer {
                Ok(Ok((v1::DescribeTailResponse { through, rows }, leader))) => {
                    let partition = partition.clone();
                    view.tails.extend(rows.map(|rows| {
                        Arc::new(Tail {
                            partition,
                            watermark,
                            through,
                            rows,
                            leader,
                        })
                    }));
                    through
                }
                Ok(Err(error)) if error.kind == RpcErrorKind::StaleWatermark => {
                    round.has_gap = true;
                    *flushed
                }
                _ => watermark,
            };
            round
                .positions
                .0
                .insert((tenant.clone(), partition.clone()), reached.max(watermark));
        }
        view
    }
}

impl Positions {
    /// Returns how far the views reach in each partition's log. The given watermarks are only lower
    /// bounds.
    fn after(views: &Views, watermarks: &[(String, u64)]) -> Self {
        let mut positions = Positions::default();
        for (source, view) in views
            .iter()
            .filter_map(|(source, views)| Some((source, views.get(&Signal::Logs)?)))
        {
            let blocks = view
                .blocks
                .iter()
                .map(|block| (block.block().partition.clone(), block.block().to));
            let tails = view
                .tails
                .iter()
                .map(|tail| (tail.partition.clone(), tail.through));
            for (partition, end) in watermarks.iter().cloned().chain(blocks).chain(tails) {
                let position = positions
                    .0
                    .entry((source.tenant.clone(), partition))
                    .or_default();
                *position = end.max(*position);
            }
        }
        positions
    }
}
