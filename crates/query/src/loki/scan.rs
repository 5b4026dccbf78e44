//! Reads one tenant's blocks and tails in concurrent tasks, and passes the selected log records to
//! a [`Sink`].
//!
//! A query for the newest lines reads the newest rows first. Once it has enough lines, its time
//! range shrinks. Older granules are then skipped, and older blocks are never opened.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use arrow::compute::concat_batches;
use arrow_array::RecordBatch;
use bonghwa_block::{BlockReader, Column, Predicate, RowRange};
use bonghwa_cluster::seam;
use bonghwa_logql::{Selector, Wanted};
use bonghwa_model::Signal;
use bonghwa_protocol::v1;
use bonghwa_streams::{BODY, Keys, Search, Table};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;

use super::lines::Direction;
use super::rows::Rows;
use crate::admission::charge::{Charge, bytes_of};
use crate::admission::held::Bounds;
use crate::admission::lifetime::Lifetime;
use crate::engine::Views;
use crate::range::evaluate::stopped;
use crate::storage::plan::{self, Source, TablePlan, Unit};
use crate::storage::view::{Tail, View};
use crate::{Engine, QueryError, of_tenant};

/// The number of blocks that are open at once.
const OPEN_BLOCKS: usize = 16;
/// The approximate size of the column data that a scan processes as one batch, in bytes.
const PART_BYTES: usize = 2 << 20;
/// The approximate maximum number of a tail's rows that a scan processes as one batch.
const TAIL_ROWS: usize = 8_192;

/// How much a query read on this node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scanned {
    /// How much the query read from blocks.
    pub blocks: Read,
    /// How much the query read from tails.
    pub tails: Read,
    /// The total number of granules in the blocks that the query opened.
    pub granules: u64,
    /// The granules that statistics and indexes did not rule out.
    pub granules_kept: u64,
}

/// How much a query read, either from blocks or from tails.
#[derive(Clone, Copy, Debug, Default)]
pub struct Read {
    /// The number of scanned batches of rows.
    pub parts: u64,
    /// The number of scanned rows, before filtering.
    pub lines: u64,
    /// The rows that passed the filters on stored columns.
    pub lines_kept: u64,
    /// The bytes of the decoded columns.
    pub bytes: u64,
}

/// Receives the scanned rows that passed the filters on stored columns.
pub(super) trait Sink: Send + Sync {
    /// Returns all columns that [`Sink::take`] may load.
    fn columns(&self, search: &Search) -> Vec<Column>;

    /// Returns the time range from which the query still needs rows, in Unix nanoseconds.
    fn time(&self) -> RangeInclusive<i64>;

    /// Returns whether to scan the newest or the oldest rows first. `None` if the query needs all
    /// rows.
    fn direction(&self) -> Option<Direction> {
        None
    }

    fn take(self: Arc<Self>, rows: Rows) -> BoxFuture<'static, Result<Rows, QueryError>>;
}

/// A search in the logs of one tenant.
pub(super) struct Scan {
    pub search: Search,
    pub source: Arc<Source>,
    pub lifetime: Arc<Lifetime>,
    pub bounds: Bounds,
    pub scanned: Arc<Mutex<Scanned>>,
    /// Whether results get a label with their tenant, because the query reads several tenants.
    pub names_tenant: bool,
}

struct Part {
    unit: Arc<Unit>,
    time: RangeInclusive<i64>,
    /// The range of rows to read from a block. It is unused for a tail, which is read by time
    /// range.
    rows: RowRange,
}

fn overlap(a: &RangeInclusive<i64>, b: &RangeInclusive<i64>) -> Option<RangeInclusive<i64>> {
    Some(*a.start().max(b.start())..=*a.end().min(b.end())).filter(|both| !both.is_empty())
}

/// Returns the metadata of the blocks and tails that overlap a time range.
pub(super) fn rows_in<'a>(
    view: &'a View,
    time: &RangeInclusive<i64>,
) -> impl Iterator<Item = &'a v1::TenantRows> {
    view.rows()
        .filter(|rows| overlap(time, &(rows.min_time..=rows.max_time)).is_some())
}

impl Engine {
    /// Plans a selector for each tenant that it selects. The scans share their statistics.
    pub(super) fn scans<'a>(
        &self,
        views: &'a Views,
        selector: &Selector,
        time: &RangeInclusive<i64>,
        lifetime: &Arc<Lifetime>,
    ) -> Vec<(Arc<Scan>, &'a View)> {
        let (scanned, bounds, names_tenant) = (
            Arc::<Mutex<Scanned>>::default(),
            self.bounds(),
            views.len() > 1,
        );
        let scans = views.iter().filter_map(|(source, of_signals)| {
            let view = &**of_signals.get(&Signal::Logs)?;
            let matchers = of_tenant(&selector.matchers, &source.tenant, views.len())?.to_vec();
            let selector = Selector {
                matchers,
                pipeline: selector.pipeline.clone(),
            };
            let search = Search::new(
                &selector,
                &Wanted::All,
                Keys::new(rows_in(view, time)),
                seam::unix_nanos(),
            );
            let (source, lifetime, scanned) = (source.clone(), lifetime.clone(), scanned.clone());
            Some((
                Arc::new(Scan {
                    search,
                    source,
                    lifetime,
                    bounds,
                    scanned,
                    names_tenant,
                }),
                view,
            ))
        });
        scans.collect()
    }
}

impl Scan {
    pub fn count(&self, unit: &Unit, change: impl FnOnce(&mut Read)) {
        let scanned = &mut *self.scanned.lock();
        change(if matches!(unit, Unit::Tail(_)) {
            &mut scanned.tails
        } else {
            &mut scanned.blocks
        });
    }

    pub async fn run(self: &Arc<Self>, view: &View, sink: Arc<dyn Sink>) -> Result<(), QueryError> {
        let (columns, direction) = (
            self.search.all_columns(sink.columns(&self.search)),
            sink.direction(),
        );
        let rank = |time: &RangeInclusive<i64>| {
            direction.map(|d| d.rank(*time.start()).min(d.rank(*time.end())))
        };
        let (mut blocks, mut tails) = (view.blocks.clone(), view.tails.clone());
        blocks.sort_by_key(|block| rank(&(block.rows().min_time..=block.rows().max_time)));
        let mut blocks = blocks.into_iter();
        // Raise concurrency gradually, so that a query which needs few lines ends before many reads
        // have started.
        let mut started = 0;
        for wave in 0.. {
            let time = sink.time();
            let in_time = blocks
                .by_ref()
                .filter(|b| overlap(&time, &(b.rows().min_time..=b.rows().max_time)).is_some());
            let blocks = Vec::from_iter(in_time.take(if wave == 0 {
                OPEN_BLOCKS / 4
            } else {
                OPEN_BLOCKS
            }));
            if blocks.is_empty() && tails.is_empty() {
                break;
            }
            let (tails, deletes) = (std::mem::take(&mut tails), view.deletes.clone());
            let some = View {
                blocks,
                tails,
                deletes,
                ..View::empty(Signal::Logs)
            };
            let plan = Arc::new(
                plan::plan(
                    &self.source,
                    &some,
                    columns.clone(),
                    self.predicate(&time),
                    true,
                )
                .await?,
            );
            let mut parts = self.parts(&plan, &*sink);
            // If times do not decide the order, read tails before blocks, because leaders keep
            // tails only for a short time.
            parts.sort_by_key(|part| (rank(&part.time), matches!(*part.unit, Unit::Block(_))));
            let mut running = FuturesUnordered::new();
            for part in parts {
                if running.len()
                    >= (1 + started / 8)
                        .max(self.bounds.tasks.min(2))
                        .min(self.bounds.tasks * 4)
                        .min(16)
                {
                    running.try_next().await?;
                }
                if overlap(&part.time, &sink.time()).is_some() {
                    let task = seam::spawn(self.clone().read(plan.clone(), part, sink.clone()));
                    running.push(async { task.join().await.ok_or_else(stopped)? });
                    started += if direction.is_some() { 1 } else { 16 };
                }
            }
            running.try_collect::<()>().await?;
        }
        Ok(())
    }

    fn predicate(&self, time: &RangeInclusive<i64>) -> Predicate {
        Predicate {
            min_time: *time.start(),
            max_time: *time.end(),
            ..self.search.predicate.clone()
        }
    }

    fn parts(&self, plan: &TablePlan, sink: &dyn Sink) -> Vec<Part> {
        let (mut parts, mut scanned) = (Vec::new(), self.scanned.lock());
        scanned.granules += plan.pruned.inside.granules_total as u64;
        scanned.granules_kept += plan.pruned.inside.granules_kept as u64;
        for unit in &plan.units {
            let whole = unit.time().0..=unit.time().1;
            let part = |time, rows| Part {
                unit: unit.clone(),
                time,
                rows,
            };
            match &**unit {
                Unit::Tail(tail) => {
                    let direction = sink
                        .direction()
                        .filter(|_| tail.rows.items > TAIL_ROWS as u64);
                    let slices = overlap(&whole, &sink.time())
                        .into_iter()
                        .flat_map(|time| slices(time, direction));
                    parts.extend(slices.map(|time| {
                        part(
                            time,
                            RowRange {
                                row_group: 0,
                                rows: 0..0,
                            },
                        )
                    }));
                }
                Unit::Block(block) => {
                    let Some((reader, mut granules)) = block.reader().zip(block.granules()) else {
                        continue;
                    };
                    join_neighbours(&mut granules, reader, &plan.request.columns);
                    parts.extend(
                        granules
                            .into_iter()
                            .map(|rows| part(reader.time_of(&rows).unwrap_or(whole.clone()), rows)),
                    );
                }
            }
        }
        parts
    }

    async fn read(
        self: Arc<Self>,
        plan: Arc<TablePlan>,
        part: Part,
        sink: Arc<dyn Sink>,
    ) -> Result<(), QueryError> {
        match &*part.unit {
            Unit::Block(_) => {
                self.deliver(self.rows(&part, part.rows.rows.clone()), &plan, sink)
                    .await
            }
            Unit::Tail(tail) => self.read_tail(tail, &plan, &part, sink).await,
        }
    }

    async fn read_tail(
        self: &Arc<Self>,
        tail: &Tail,
        plan: &TablePlan,
        part: &Part,
        sink: Arc<dyn Sink>,
    ) -> Result<(), QueryError> {
        let Some(time) = overlap(&part.time, &sink.time()) else {
            return Ok(());
        };
        let columns = &plan.request.columns;
        let stream = tail
            .leader
            .tail(tail.request(&self.source.tenant, columns, &self.predicate(&time)))
            .await?;
        let (mut stream, mut numbers) = (futures::StreamExt::fuse(stream), 0..0);
        loop {
            let (mut batches, mut bytes) = (Vec::<RecordBatch>::new(), 0);
            numbers.start = numbers.end;
            while numbers.len() < TAIL_ROWS
                && bytes < PART_BYTES
                && let Some(batch) = stream.try_next().await?
            {
                numbers.end += batch.num_rows();
                bytes += batch.columns().iter().map(bytes_of).sum::<usize>();
                batches.push(batch);
            }
            let Some(first) = batches.first() else {
                return Ok(());
            };
            let batch = concat_batches(&first.schema(), &batches)
                .map_err(|e| QueryError::Internal(e.to_string()))?;
            let mut rows = self.rows(part, numbers.clone());
            rows.add(columns.clone(), batch.columns().to_vec())?;
            // Filter by time again, because a leader that runs release dbd358c also sends
            // rows outside the range.
            rows.table.retain(
                rows.table
                    .times()
                    .iter()
                    .map(|own| time.contains(own))
                    .collect(),
            )?;
            self.deliver(rows, plan, sink.clone()).await?;
        }
    }

    fn rows(self: &Arc<Self>, part: &Part, numbers: Range<usize>) -> Rows {
        let table = Table {
            numbers: (numbers.start as u32..numbers.end as u32).collect(),
            columns: Vec::new(),
        };
        let (scan, unit, time) = (self.clone(), part.unit.clone(), part.time.clone());
        Rows {
            scan,
            unit,
            range: part.rows.clone(),
            time,
            table,
            charge: Charge::new(&self.lifetime, self.bounds),
        }
    }

    async fn deliver(
        &self,
        rows: Rows,
        plan: &TablePlan,
        sink: Arc<dyn Sink>,
    ) -> Result<(), QueryError> {
        let rows = rows.narrowed(sink.time(), &plan.deleted).await?;
        self.count(&rows.unit, |read| {
            read.lines_kept += rows.table.rows() as u64
        });
        sink.take(rows).await.map(drop)
    }
}

/// Joins adjacent granules of one service into one read, up to a size limit, because each read has
/// a fixed cost.
fn join_neighbours(granules: &mut Vec<RowRange>, reader: &BlockReader, columns: &[Column]) {
    granules.dedup_by(|next, part| {
        let width = |column: &Column| match column {
            Column::Base("resource" | "attributes") => 256,
            _ if *column == BODY => reader.mean_body_bytes(part.row_group) as usize / 2,
            Column::Base("time" | "service_name") => 1,
            _ => 4,
        };
        let follows = part.row_group == next.row_group && part.rows.end == next.rows.start;
        let joins = follows
            && reader.service_of(part) == reader.service_of(next)
            && part.rows.len() * columns.iter().map(width).sum::<usize>() < PART_BYTES;
        if joins {
            part.rows.end = next.rows.end;
        }
        joins
    });
}

/// Splits a tail's time range into intervals of growing length, in scan order, so that a log query
/// can stop early. Without a direction, returns the whole range.
fn slices(time: RangeInclusive<i64>, direction: Option<Direction>) -> Vec<RangeInclusive<i64>> {
    let (mut rest, mut slices) = (time, Vec::new());
    for (direction, share) in direction.iter().cycle().zip([256, 64, 16, 4]) {
        let (start, end) = rest.into_inner();
        let length = end.saturating_sub(start) / share;
        let (slice, left) = match direction {
            Direction::Forward => (start..=start + length - 1, start + length..=end),
            Direction::Backward => (end - length + 1..=end, start..=end - length),
        };
        slices.push(slice);
        rest = left;
    }
    slices.push(rest);
    slices
}
