//! A live tail: it searches the lines that [arrived](crate::storage::arrivals) since its last poll.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_logql::{Line, Wanted};
use bonghwa_model::{Signal, TenantSet};
use futures::future::BoxFuture;

use super::counts::{CountBy, CountsQuery};
use super::lines::LinesQuery;
use crate::{Engine, Positions, QueryError};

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
                    let arrivals = match &after {
                        Some(after) => engine.arrivals_after(&tenants, Signal::Logs, after).await,
                        None => {
                            engine
                                .all_arrivals(&tenants, Signal::Logs, &lifetime)
                                .await?
                        }
                    };
                    let views = arrivals.views;
                    round.positions = arrivals.positions;
                    round.has_gap = arrivals.has_gap;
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
}
