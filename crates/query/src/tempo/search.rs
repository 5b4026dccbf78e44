//! Finds the first traces that match a query, in a chosen order.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bonghwa_model::{Signal, TenantSet};
use bonghwa_traceql::{Query, Span, Spanset, Trace, Value};
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::traces::TraceSink;
use crate::admission::charge::Charge;
use crate::{Engine, MetricsAnswer, QueryError};

/// A search for traces.
#[derive(Clone)]
pub struct TraceSearch {
    /// Selects the traces and their spans.
    pub query: Arc<Query>,
    /// A trace must have a matching span that starts in this range of Unix nanoseconds.
    pub time: RangeInclusive<i64>,
    /// The order of the traces.
    pub order: TraceOrder,
    /// The maximum number of traces.
    pub limit: usize,
    /// The maximum number of spans that are listed for each spanset.
    pub spans_per_set: usize,
}

/// Says which traces come first. Equal traces are ordered by their start, and then by their id.
#[derive(Clone, Copy, PartialEq)]
#[allow(missing_docs)]
pub enum TraceOrder {
    Newest,
    Slowest,
    MostErrors,
}

/// The result of a search.
pub struct FoundTraces {
    /// The traces in the order of the search.
    pub traces: Vec<FoundTrace>,
    /// The number of spans that were read.
    pub inspected_spans: u64,
    /// Whether a trace had too many spans, so that the query saw only some of them.
    pub is_cut: bool,
}

/// A summary of a matching trace.
pub struct FoundTrace {
    /// The id of the trace.
    pub id: u128,
    /// The service and the name of the root span, if it has arrived.
    pub root: Option<(String, String)>,
    /// The start in Unix nanoseconds.
    pub start: i64,
    /// The duration in nanoseconds.
    pub duration: i64,
    /// The numbers of spans and of failed spans, for each service.
    pub services: BTreeMap<String, (usize, usize)>,
    /// Each selected spanset, with its first spans.
    pub spansets: Vec<(Spanset, Vec<Span>)>,
}

struct Best {
    search: TraceSearch,
    /// The best traces so far, worst first, each with its memory in bytes.
    traces: BTreeMap<(i64, i64, u128), (FoundTrace, usize)>,
    charge: Charge,
}

impl Engine {
    /// Searches for traces.
    pub fn search_traces(
        self: &Arc<Self>,
        tenants: &TenantSet,
        search: TraceSearch,
    ) -> BoxFuture<'_, Result<MetricsAnswer<FoundTraces>, QueryError>> {
        self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let search = search.clone();
                Box::pin(async move {
                    let views = engine
                        .views(&tenants, &[Signal::Traces].into(), &lifetime)
                        .await?;
                    missing.note(&views);
                    let store = engine.spans_in(&views, &lifetime);
                    let best = Arc::new(Mutex::new(Best {
                        search: search.clone(),
                        traces: BTreeMap::new(),
                        charge: store.charge(),
                    }));
                    let is_cut = store
                        .each_trace(&search.query, search.time, best.clone())
                        .await?;
                    let traces = std::mem::take(&mut best.lock().traces)
                        .into_values()
                        .rev()
                        .map(|(trace, _)| trace)
                        .collect();
                    Ok(FoundTraces {
                        traces,
                        inspected_spans: store.inspected.load(Relaxed),
                        is_cut,
                    })
                })
            },
        )
    }
}

impl Best {
    /// Returns the sort key that a trace must beat, once the limit is reached.
    fn worst(&self) -> Option<(i64, i64, u128)> {
        self.traces
            .keys()
            .next()
            .copied()
            .filter(|_| self.traces.len() >= self.search.limit)
    }

    fn summary(&self, id: u128, trace: &Trace, sets: Vec<Spanset>) -> FoundTrace {
        let (fields, mut services) = (
            &self.search.query.fields,
            BTreeMap::<String, (usize, usize)>::new(),
        );
        for span in &trace.spans {
            let (spans, errors) = services.entry(span.service.to_string()).or_default();
            (*spans, *errors) = (*spans + 1, *errors + usize::from(span.is_error));
        }
        let shown = |at: &usize| {
            let values = (0..fields.len())
                .map(|field| trace.value(fields, *at, field).owned())
                .collect();
            Span {
                values,
                ..trace.spans[*at].clone()
            }
        };
        let with_spans = |set: Spanset| {
            let spans = set
                .spans
                .iter()
                .take(self.search.spans_per_set)
                .map(shown)
                .collect();
            (set, spans)
        };
        let root = trace
            .root()
            .map(|root| (root.service.to_string(), root.name.to_string()));
        FoundTrace {
            id,
            root,
            start: trace.start,
            duration: trace.duration,
            services,
            spansets: sets.into_iter().map(with_spans).collect(),
        }
    }
}

impl TraceSink for Best {
    fn take(&mut self, id: u128, trace: &Trace) -> Result<(), QueryError> {
        let rank = match self.search.order {
            TraceOrder::Newest => 0,
            TraceOrder::Slowest => trace.duration,
            TraceOrder::MostErrors => {
                trace.spans.iter().filter(|span| span.is_error).count() as i64
            }
        };
        let key = (rank, trace.start, id);
        let sets = if Some(key) > self.worst() {
            self.search.query.spansets(trace)
        } else {
            Vec::new()
        };
        if sets.is_empty() {
            return Ok(());
        }
        let found = self.summary(id, trace, sets);
        // The answer's JSON tree takes far more memory than the spans.
        let spans = found.spansets.iter().flat_map(|(_, spans)| spans);
        let of_sets = found
            .spansets
            .iter()
            .flat_map(|(set, _)| &set.attributes)
            .map(|(key, value)| key.len() + value.bytes());
        let of_spans = spans.flat_map(|span| {
            span.values
                .iter()
                .map(Value::bytes)
                .chain([span.name.len()])
        });
        let bytes = 4_096
            + of_sets
                .chain(of_spans)
                .map(|bytes| 1_024 + 3 * bytes)
                .sum::<usize>();
        if let Some((_, bytes)) = self.worst().and_then(|worst| self.traces.remove(&worst)) {
            self.charge.release(bytes);
        }
        self.traces.insert(key, (found, bytes));
        self.charge.add(bytes)
    }

    fn first_round(&self) -> Option<usize> {
        (self.search.order == TraceOrder::Newest).then_some(2 * self.search.limit + 1)
    }

    fn wants_older(&self, time: i64) -> bool {
        self.worst().is_none_or(|(_, start, _)| start <= time)
    }
}
