//! Runs log queries: finds the newest or the oldest selected lines in a time range.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_block::Column;
use bonghwa_logql::{Category, Line, Selector, Wanted};
use bonghwa_model::{Signal, TenantSet};
use bonghwa_streams::{BODY, SERVICE, Search, TIME};
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::rows::Rows;
use super::scan::{Scanned, Sink};
use crate::admission::charge::Charge;
use crate::admission::lifetime::Lifetime;
use crate::engine::Views;
use crate::range::tenants::TENANT_LABEL;
use crate::storage::plan::Unit;
use crate::{Engine, MetricsAnswer, QueryError};

/// The order of lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// The oldest line comes first.
    Forward,
    /// The newest line comes first.
    Backward,
}

impl Direction {
    /// Converts a timestamp to a sort key. Lines with smaller keys come first in the result.
    pub(super) fn rank(self, time: i64) -> i64 {
        if self == Direction::Forward {
            time
        } else {
            !time
        }
    }
}

/// A log query, with its time range, direction and limit.
#[derive(Clone)]
pub struct LinesQuery {
    /// Selects and formats the lines.
    pub selector: Arc<Selector>,
    /// The time range to search, in Unix nanoseconds.
    pub time: RangeInclusive<i64>,
    /// Whether the result starts with the oldest or the newest line.
    pub direction: Direction,
    /// The maximum number of lines.
    pub limit: usize,
}

/// The lines that a log query found, and statistics on how much it read.
type Lines = (Vec<Line>, Scanned);

/// The sort key of a log line. Lines with the same timestamp and service keep their order of
/// arrival.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    time: i64,
    /// The tenant and the service.
    owner: (String, String),
    /// Orders the lines of different blocks and tails: first by write order, then by block or
    /// partition name.
    unit: (u64, Arc<str>),
    row: (usize, u32),
}

/// Collects the newest or oldest lines of a scan, up to the query's limit.
struct First {
    query: LinesQuery,
    kept: Mutex<(BTreeMap<Position, Line>, Charge)>,
}

impl Engine {
    /// Runs a log query. Returns the newest or the oldest lines, depending on the query's
    /// direction.
    pub fn lines(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: LinesQuery,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Lines>, QueryError>> {
        self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let query = query.clone();
                Box::pin(async move {
                    let views = engine
                        .views(&tenants, &[Signal::Logs].into(), &lifetime)
                        .await?;
                    missing.note(&views);
                    engine.lines_in(&views, query, &lifetime).await
                })
            },
        )
    }

    pub(super) async fn lines_in(
        &self,
        views: &Views,
        query: LinesQuery,
        lifetime: &Arc<Lifetime>,
    ) -> Result<Lines, QueryError> {
        let scans = self.scans(views, &query.selector, &query.time, lifetime);
        let Some((any, _)) = scans.first().filter(|_| query.limit > 0) else {
            return Ok(Default::default());
        };
        let first = Arc::new(First {
            query,
            kept: Mutex::new((BTreeMap::new(), Charge::new(&any.lifetime, any.bounds))),
        });
        for (scan, view) in &scans {
            scan.run(view, first.clone()).await?;
        }
        let mut lines = Vec::from_iter(std::mem::take(&mut first.kept.lock().0).into_values());
        if first.query.direction == Direction::Backward {
            lines.reverse();
        }
        Ok((lines, *any.scanned.lock()))
    }
}

impl Sink for First {
    fn columns(&self, search: &Search) -> Vec<Column> {
        [
            search.columns(&Wanted::NONE),
            search.columns(&Wanted::All),
            vec![BODY],
        ]
        .concat()
    }

    fn time(&self) -> RangeInclusive<i64> {
        let (
            LinesQuery {
                time,
                direction,
                limit,
                ..
            },
            (lines, _),
        ) = (&self.query, &*self.kept.lock());
        let mut times = lines.keys().map(|position| position.time);
        match direction {
            _ if lines.len() < *limit => time.clone(),
            Direction::Forward => *time.start()..=times.next_back().unwrap_or(*time.end()),
            Direction::Backward => times.next().unwrap_or(*time.start())..=*time.end(),
        }
    }

    fn direction(&self) -> Option<Direction> {
        Some(self.query.direction)
    }

    fn take(self: Arc<Self>, rows: Rows) -> BoxFuture<'static, Result<Rows, QueryError>> {
        Box::pin(async move {
            let (scan, mut rows) = (rows.scan.clone(), rows.filtered().await?);
            rows.load(vec![TIME]).await?;
            rows.table.retain(self.candidates(rows.table.times()))?;
            rows.then(
                [scan.search.columns(&Wanted::All), vec![BODY]].concat(),
                move |rows| self.keep(rows),
            )
            .await
        })
    }
}

impl First {
    /// Marks the rows that may still be within the query's line limit, judging only by their
    /// timestamps.
    fn candidates(&self, times: &[i64]) -> Vec<bool> {
        let (
            LinesQuery {
                direction, limit, ..
            },
            wanted,
        ) = (&self.query, self.time());
        let mut ranks = Vec::from_iter(times.iter().map(|time| direction.rank(*time)));
        let last = if ranks.len() > *limit {
            *ranks.select_nth_unstable(limit - 1).1
        } else {
            i64::MAX
        };
        times
            .iter()
            .map(|time| direction.rank(*time) <= last && wanted.contains(time))
            .collect()
    }

    fn keep(
        &self,
        Rows {
            scan,
            table,
            unit,
            range,
            charge,
            ..
        }: &mut Rows,
    ) -> Result<(), QueryError> {
        let tenant = scan.source.tenant.as_str();
        let outcomes = scan
            .search
            .run(table, &Wanted::All, &|| scan.lifetime.check(), |line| {
                if scan.names_tenant {
                    line.labels.set(TENANT_LABEL, tenant, Category::Stream);
                }
                line.labels.sort();
                line.envelope = None;
                charge.add(bytes_of(line)).map(|()| line.clone())
            })?;
        let name: Arc<str> = match &**unit {
            Unit::Block(block) => block.object().0.into(),
            Unit::Tail(tail) => tail.partition.as_str().into(),
        };
        let (body, service, has_text) = (
            table.texts(&BODY),
            table.texts(&SERVICE),
            scan.search.rest().reads_line(),
        );
        for (row, line) in outcomes.rows() {
            let (time, text) = (
                table.times()[row],
                if has_text { &line.text } else { body(row) },
            );
            let line = Line {
                time,
                text: text.to_owned(),
                labels: line.labels.clone(),
                ..Line::default()
            };
            let (owner, unit) = (
                (tenant.to_owned(), service(row).to_owned()),
                (unit.written(), name.clone()),
            );
            let (lines, charge) = &mut *self.kept.lock();
            charge.add(bytes_of(&line))?;
            lines.insert(
                Position {
                    time,
                    owner,
                    unit,
                    row: (range.row_group, table.numbers[row]),
                },
                line,
            );
            if lines.len() > self.query.limit {
                let last = if self.query.direction == Direction::Forward {
                    lines.pop_last()
                } else {
                    lines.pop_first()
                };
                charge.release(last.map_or(0, |(_, line)| bytes_of(&line)));
            }
        }
        Ok(())
    }
}

/// Returns the memory to reserve for a log line. The line counts twice, because the response holds
/// a copy.
fn bytes_of(line: &Line) -> usize {
    2 * (size_of::<Line>() + line.text.len() + line.labels.bytes())
}
