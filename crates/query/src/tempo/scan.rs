//! Reads the spans that pass a filter from all blocks and tails, starting with the newest.

use std::cmp::Reverse;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bonghwa_block::Predicate;
use bonghwa_cluster::seam;
use bonghwa_model::Signal;
use bonghwa_traceql::{Expr, Field};
use foldhash::HashSet;
use futures::TryStreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;

use super::columns::{Columns, TIME, TRACE_ID};
use super::part::Part;
use super::spans::Spans;
use crate::admission::charge::Charge;
use crate::admission::held::Bounds;
use crate::admission::lifetime::Lifetime;
use crate::engine::Views;
use crate::range::evaluate::stopped;
use crate::storage::plan::{self, Source};
use crate::storage::view::{AttributeKinds, View};
use crate::{Engine, QueryError};

/// The largest number of blocks that are open at once.
const OPEN_BLOCKS: usize = 16;
/// A longer list of trace ids is not used to skip blocks and granules.
const MAX_PRUNING_IDS: usize = 50_000;

/// Takes the spans that passed the filter of a scan.
pub(super) trait Sink: Send + 'static {
    /// Returns whether [`Sink::take`] reads a field.
    fn reads(&self, _field: usize) -> bool {
        false
    }

    /// Returns whether [`Sink::take`] reads trace ids.
    fn reads_trace_ids(&self) -> bool {
        true
    }

    /// Returns the filter that orders the events and links of a span, if it differs from the filter
    /// of the scan.
    fn preferred(&self) -> Option<Expr> {
        None
    }

    /// Takes spans. A sink that needs only a few trace ids returns their rows, sorted, each with a
    /// tag of its choice.
    fn take(&mut self, spans: &Spans<'_>) -> Result<Vec<(usize, usize)>, QueryError>;

    /// Takes the start and the trace id of a span that [`Sink::take`] has tagged.
    fn identify(&mut self, _tag: usize, _time: i64, _trace_id: u128) {}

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

/// The spans that one scan reads.
#[derive(Clone)]
pub(super) struct Wanted<'a> {
    pub fields: &'a [Field],
    pub filter: Expr,
    /// The start times of the spans, in Unix nanoseconds.
    pub time: RangeInclusive<i64>,
    /// If set, the spans must belong to these traces.
    pub trace_ids: Option<Arc<HashSet<u128>>>,
}

/// The state that all parts of a scan share.
pub(super) struct Scan {
    pub columns: Columns,
    /// The positions of the columns that the sink reads.
    pub of_sink: Vec<usize>,
    pub filter: Expr,
    time: RangeInclusive<i64>,
    pub trace_ids: Option<Arc<HashSet<u128>>>,
    pub sink: Arc<Mutex<dyn Sink>>,
    pub lifetime: Arc<Lifetime>,
    pub bounds: Bounds,
    pub inspected: Arc<AtomicU64>,
}

impl Engine {
    pub(super) fn spans_in<'a>(&self, views: &'a Views, lifetime: &'a Arc<Lifetime>) -> Store<'a> {
        let tenants = views
            .iter()
            .filter_map(|(source, views)| Some((source, &**views.get(&Signal::Traces)?)))
            .collect();
        Store {
            tenants,
            lifetime,
            bounds: self.bounds(),
            inspected: Arc::default(),
        }
    }
}

impl Store<'_> {
    pub fn charge(&self) -> Charge {
        Charge::new(self.lifetime, self.bounds)
    }

    pub async fn scan(
        &self,
        wanted: Wanted<'_>,
        sink: Arc<Mutex<dyn Sink>>,
    ) -> Result<(), QueryError> {
        let Wanted {
            fields,
            filter,
            time,
            trace_ids,
        } = wanted;
        let kinds = self
            .tenants
            .iter()
            .fold(AttributeKinds::default(), |all, (_, view)| {
                all.and(view.attribute_kinds())
            });
        let mut columns = Columns::new(
            fields,
            |at| sink.lock().reads(at) || filter.reads(&|own| own == at),
            &kinds,
        );
        columns.preferred = sink.lock().preferred().unwrap_or_else(|| filter.clone());
        let mut of_sink = columns.of(|at| sink.lock().reads(at));
        of_sink.extend(
            sink.lock()
                .reads_trace_ids()
                .then_some(TRACE_ID)
                .into_iter()
                .chain([TIME]),
        );
        let mut ids = trace_ids
            .as_ref()
            .filter(|ids| ids.len() <= MAX_PRUNING_IDS)
            .map(|ids| Vec::from_iter(ids.iter().map(|id| id.to_be_bytes())));
        ids.iter_mut()
            .for_each(|ids| ids.sort_unstable_by_key(|id| u128::from_be_bytes(*id)));
        let mut predicate = Predicate {
            trace_ids: ids,
            ..Default::default()
        };
        columns.push_down(&filter, &mut predicate);
        let (lifetime, bounds, inspected) =
            (self.lifetime.clone(), self.bounds, self.inspected.clone());
        let scan = Arc::new(Scan {
            columns,
            of_sink,
            filter,
            time,
            trace_ids,
            sink,
            lifetime,
            bounds,
            inspected,
        });
        // Tails come first, before their leaders release them. A leader compares each span with
        // each id, so it gets only short lists.
        let mut of_tails = predicate.clone();
        of_tails
            .trace_ids
            .take_if(|ids| ids.len() > Predicate::MANY_TRACE_IDS);
        for (source, view) in &self.tenants {
            scan.read(
                source,
                View {
                    tails: view.tails.clone(),
                    ..View::empty(Signal::Traces)
                },
                &of_tails,
            )
            .await?;
        }
        for (source, view) in &self.tenants {
            let mut blocks = view.blocks.clone();
            blocks.retain(|block| {
                block.rows().min_time <= *scan.time.end()
                    && block.rows().max_time >= *scan.time.start()
            });
            blocks.sort_by_key(|block| Reverse(block.rows().max_time));
            // The newest blocks are often enough for a search.
            let (first, rest) = blocks.split_at(blocks.len().min(2));
            for some in [first].into_iter().chain(rest.chunks(OPEN_BLOCKS)) {
                let some = View {
                    blocks: some.to_vec(),
                    deletes: view.deletes.clone(),
                    ..View::empty(Signal::Traces)
                };
                scan.read(source, some, &predicate).await?;
            }
        }
        Ok(())
    }
}

impl Scan {
    /// Returns the start times that are still wanted.
    pub fn time(&self) -> RangeInclusive<i64> {
        self.sink.lock().oldest().max(*self.time.start())..=*self.time.end()
    }

    async fn read(
        self: &Arc<Self>,
        source: &Source,
        view: View,
        predicate: &Predicate,
    ) -> Result<(), QueryError> {
        let (min_time, max_time) = self.time().into_inner();
        let predicate = Predicate {
            min_time,
            max_time,
            ..predicate.clone()
        };
        let plan = Arc::new(
            plan::plan(source, &view, self.columns.stored.clone(), predicate, true).await?,
        );
        let mut running = FuturesUnordered::new();
        for part in Part::all(self, &plan)? {
            if running.len() >= (2 * self.bounds.tasks).min(8) {
                running.try_next().await?;
            }
            let task = seam::spawn(part.read());
            running.push(async { task.join().await.ok_or_else(stopped)? });
        }
        running.try_collect().await
    }
}
