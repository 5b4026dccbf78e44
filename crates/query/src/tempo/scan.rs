//! Reads the spans that pass a filter from all blocks and tails, starting with the newest block or tail.

use std::cmp::Reverse;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use arrow_array::RecordBatch;
use bonghwa_block::Predicate;
use bonghwa_cluster::seam;
use bonghwa_model::Signal;
use bonghwa_traceql::{Expr, Field};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;

use super::columns::{Columns, Spans};
use crate::admission::charge::Charge;
use crate::admission::held::Bounds;
use crate::admission::lifetime::Lifetime;
use crate::engine::Views;
use crate::range::evaluate::stopped;
use crate::storage::plan::{self, Source, TablePlan, Unit};
use crate::storage::view::{AttributeKinds, View};
use crate::{Engine, QueryError, storage};

/// Takes the spans that passed the filter of a scan.
pub(super) trait Sink: Send + 'static {
    fn take(&mut self, spans: &Spans<'_>, row: usize) -> Result<(), QueryError>;

    /// Returns the oldest start time that is still wanted, in Unix nanoseconds.
    fn oldest(&self) -> i64 {
        i64::MIN
    }
}

/// The spans that one query can see.
pub(super) struct Store<'a> {
    pub tenants: Vec<(&'a Arc<Source>, &'a View)>,
    pub lifetime: &'a Arc<Lifetime>,
    pub bounds: Bounds,
    /// The number of spans that the scans have read.
    pub inspected: Arc<AtomicU64>,
}

/// The spans and fields that one scan reads.
pub(super) struct Wanted<'a> {
    pub fields: &'a [Field],
    /// Whether the sink reads fields. If not, only the fields of the filter are loaded.
    pub reads_fields: bool,
    pub filter: Expr,
    /// The start times of the spans, in Unix nanoseconds.
    pub time: RangeInclusive<i64>,
    /// The scan may skip the spans of all other traces.
    pub trace_ids: Option<Vec<[u8; 16]>>,
}

struct Scan {
    columns: Columns,
    filter: Expr,
    time: RangeInclusive<i64>,
    sink: Arc<Mutex<dyn Sink>>,
    lifetime: Arc<Lifetime>,
    inspected: Arc<AtomicU64>,
}

impl Engine {
    pub(super) fn spans_in<'a>(&self, views: &'a Views, lifetime: &'a Arc<Lifetime>) -> Store<'a> {
        let tenants =
            views.iter().filter_map(|(source, views)| Some((source, &**views.get(&Signal::Traces)?))).collect();
        Store { tenants, lifetime, bounds: self.bounds(), inspected: Arc::default() }
    }
}

impl Store<'_> {
    pub fn charge(&self) -> Charge {
        Charge::new(self.lifetime, self.bounds)
    }

    pub async fn scan(&self, wanted: Wanted<'_>, sink: Arc<Mutex<dyn Sink>>) -> Result<(), QueryError> {
        let Wanted { fields, reads_fields, filter, time, trace_ids } = wanted;
        let kinds =
            self.tenants.iter().fold(AttributeKinds::default(), |all, (_, view)| all.and(view.attribute_kinds()));
        let columns = Columns::new(fields, |at| reads_fields || filter.reads(&|own| own == at), &kinds);
        let mut predicate =
            Predicate { min_time: *time.start(), max_time: *time.end(), trace_ids, ..Default::default() };
        columns.push_down(&filter, &mut predicate);
        let units = self.units(&columns, predicate).await?;
        let (lifetime, inspected) = (self.lifetime.clone(), self.inspected.clone());
        let (scan, mut running) =
            (Arc::new(Scan { columns, filter, time, sink, lifetime, inspected }), FuturesUnordered::new());
        for (plan, unit) in units {
            if running.len() >= self.bounds.tasks.max(2) {
                running.try_next().await?;
            }
            let task = seam::spawn(scan.clone().read(plan, unit));
            running.push(async { task.join().await.ok_or_else(stopped)? });
        }
        running.try_collect().await
    }

    async fn units(
        &self,
        columns: &Columns,
        predicate: Predicate,
    ) -> Result<Vec<(Arc<TablePlan>, Arc<Unit>)>, QueryError> {
        // A leader compares each span with each id, so it gets only short lists.
        let few_ids = predicate.trace_ids.clone().filter(|ids| ids.len() <= Predicate::MANY_TRACE_IDS);
        let (of_tails, mut units) = (Predicate { trace_ids: few_ids, ..predicate.clone() }, Vec::new());
        for (source, view) in &self.tenants {
            let tails = View { tails: view.tails.clone(), ..View::empty(Signal::Traces) };
            let blocks =
                View { blocks: view.blocks.clone(), deletes: view.deletes.clone(), ..View::empty(Signal::Traces) };
            for (view, predicate) in [(tails, of_tails.clone()), (blocks, predicate.clone())] {
                let plan = Arc::new(plan::plan(source, &view, columns.stored.clone(), predicate, true).await?);
                units.extend(plan.units.iter().map(|unit| (plan.clone(), unit.clone())));
            }
        }
        // Tails come first, before their leaders release them.
        units.sort_by_key(|(_, unit)| (matches!(**unit, Unit::Block(_)), Reverse(unit.time().1)));
        Ok(units)
    }
}

impl Scan {
    async fn read(self: Arc<Self>, plan: Arc<TablePlan>, unit: Arc<Unit>) -> Result<(), QueryError> {
        let (is_wanted, failed) =
            (|| unit.time().1 >= self.sink.lock().oldest(), |error| QueryError::of_stream(&error));
        if !is_wanted() {
            return Ok(());
        }
        // The batches of a tail are small, so several go to the other thread together.
        let together = if matches!(*unit, Unit::Tail(_)) { 16 } else { 1 };
        let mut chunks = storage::scan::open(&plan, &unit).await.map_err(failed)?.ready_chunks(together);
        while let Some(batches) = chunks.next().await.filter(|_| is_wanted()) {
            let scan = self.clone();
            let work = move || batches.into_iter().try_for_each(|batch| scan.deliver(&batch.map_err(failed)?));
            seam::blocking(work).await.ok_or_else(stopped)??;
        }
        Ok(())
    }

    fn deliver(&self, batch: &RecordBatch) -> Result<(), QueryError> {
        let spans = Spans::new(&self.columns, batch);
        self.inspected.fetch_add(spans.times.len() as u64, Relaxed);
        for first in (0..spans.times.len()).step_by(256) {
            self.lifetime.check()?;
            let time = self.sink.lock().oldest().max(*self.time.start())..=*self.time.end();
            let passes =
                |row: &usize| time.contains(&spans.times[*row]) && self.filter.holds(&|field| spans.value(field, *row));
            let rows = Vec::from_iter((first..spans.times.len()).take(256).filter(passes));
            let sink = &mut *self.sink.lock();
            rows.into_iter().try_for_each(|row| sink.take(&spans, row))?;
        }
        Ok(())
    }
}
