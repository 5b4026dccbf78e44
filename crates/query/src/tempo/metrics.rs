//! Connects TraceQL's metrics queries to `range`. Whole traces are loaded only if the query needs them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_model::{Signal, TenantSet};
use bonghwa_timeseries::plan::{Builder, Compile, Compiled, Grid};
use bonghwa_timeseries::{Answer, Error, Labels, Params, Type};
use bonghwa_traceql::{Collector, Exemplar, Query, Trace, Values};
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::columns::Spans;
use super::scan::{Sink, Store, Wanted};
use super::traces::{ROUND_TRACES, TraceSink};
use crate::admission::charge::Charge;
use crate::range::language::{Language, Probe, Request, Selected};
use crate::storage::found::Found;
use crate::{Caching, Engine, MetricsAnswer, QueryError};

/// The findings of a metrics query besides its series.
#[derive(Default)]
pub struct SpanNotes {
    /// One exemplar for each step of each series.
    pub exemplars: BTreeMap<Labels, Vec<Exemplar>>,
    /// Whether a trace had too many spans, so that the query saw only some of them.
    pub is_cut: bool,
}

struct TraceQl {
    query: Arc<Query>,
    notes: Mutex<SpanNotes>,
}

impl Engine {
    /// Evaluates a metrics query of TraceQL. The lookback of `params` is the window of each value. In a range query, it
    /// must equal the step.
    pub fn traceql(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: Arc<Query>,
        params: Params,
    ) -> BoxFuture<'_, Result<(MetricsAnswer<Answer>, SpanNotes), QueryError>> {
        let language = Arc::new(TraceQl { query, notes: Mutex::default() });
        let answer = self.query(tenants, language.clone(), params, Duration::MAX, Caching::Off);
        Box::pin(async move { Ok((answer.await?, std::mem::take(&mut *language.notes.lock()))) })
    }
}

impl Compile for TraceQl {
    fn text(&self) -> &str {
        self.query.text()
    }

    fn value_type(&self) -> Type {
        self.query.value_type()
    }

    fn is_divisible(&self) -> bool {
        self.query.is_divisible()
    }

    fn compile(&self, builder: &mut Builder, grid: Grid) -> Result<Compiled, Error> {
        self.query.compile(builder, grid)
    }
}

impl Language for TraceQl {
    fn name(&self) -> &'static str {
        "traceql"
    }

    fn signal(&self) -> Signal {
        Signal::Traces
    }

    fn read<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Selected, QueryError>> {
        let (Request { engine, source, view, selection, lifetime, held, .. }, query) = (request, &self.query);
        let store =
            Store { tenants: vec![(source, view)], lifetime, bounds: engine.bounds(), inspected: Arc::default() };
        let time = (selection.min_ms - 1).saturating_mul(1_000_000) + 1..=selection.max_ms.saturating_mul(1_000_000);
        Box::pin(async move {
            let collector = Collector::new(query, selection)
                .ok_or_else(|| QueryError::Internal("a search has no series".into()))?;
            let sink = Arc::new(Mutex::new(Counter { query: query.clone(), collector, charge: store.charge() }));
            if query.needs_traces() {
                let is_cut = store.each_trace(query, time, ROUND_TRACES, sink.clone()).await?;
                self.notes.lock().is_cut |= is_cut;
            } else {
                let (fields, filter) = (&query.fields[..], query.candidates());
                store.scan(Wanted { fields, reads_fields: true, filter, time, trace_ids: None }, sink.clone()).await?;
            }
            let mut series = Vec::new();
            sink.lock().collector.finish(|labels, samples, exemplars| {
                self.notes.lock().exemplars.insert(labels.clone(), exemplars);
                let (times, values) = samples.into_iter().unzip();
                series.push((labels, Found { times, values, ..Found::default() }));
            });
            let samples = series.iter().map(|(_, found)| found.weight()).sum();
            held.check(held.add((series.len() as u64, samples)), 0, store.bounds)?;
            Ok(Selected { series, divisible: false })
        })
    }

    /// Reports no work, because one querier evaluates the whole query.
    fn probe<'a>(&'a self, _: Request<'a>) -> BoxFuture<'a, Result<Probe, QueryError>> {
        Box::pin(async { Ok(Probe { series: Vec::new(), rows: 0 }) })
    }

    fn reads_slices(&self) -> bool {
        false
    }
}

struct Counter {
    query: Arc<Query>,
    collector: Collector,
    charge: Charge,
}

impl Counter {
    fn add(&mut self, time: i64, trace_id: &dyn Fn() -> u128, span: Values<'_, '_>) -> Result<(), QueryError> {
        let before = self.collector.bytes();
        self.collector.add(time, trace_id, span);
        if self.collector.bytes() > before { self.charge.add(self.collector.bytes() - before) } else { Ok(()) }
    }
}

impl Sink for Counter {
    fn take(&mut self, spans: &Spans<'_>, row: usize) -> Result<(), QueryError> {
        self.add(spans.times[row], &|| spans.trace_id(row), &|field| spans.value(field, row))
    }
}

impl TraceSink for Counter {
    fn take(&mut self, id: u128, trace: &Trace) -> Result<(), QueryError> {
        let query = self.query.clone();
        let mut spans = query.spansets(trace).into_iter().flat_map(|set| set.spans);
        spans.try_for_each(|at| self.add(trace.spans[at].start, &|| id, &|field| trace.value(&query.fields, at, field)))
    }
}
