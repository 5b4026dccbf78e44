//! Connects TraceQL's metrics queries to `range`. Whole traces are loaded only if the query needs
//! them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_model::{Signal, TenantSet};
use bonghwa_timeseries::plan::{Builder, Compile, Compiled, Grid};
use bonghwa_timeseries::{Answer, Error, Labels, Params, Type};
use bonghwa_traceql::{Collector, Exemplar, Expr, Measure, Query, Trace};
use foldhash::HashMap;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::scan::{Sink, Store, Wanted};
use super::spans::Spans;
use super::traces::TraceSink;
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
    /// Evaluates a metrics query of TraceQL. The lookback of `params` is the window of each value.
    /// In a range query, it must equal the step.
    pub fn traceql(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: Arc<Query>,
        params: Params,
    ) -> BoxFuture<'_, Result<(MetricsAnswer<Answer>, SpanNotes), QueryError>> {
        let language = Arc::new(TraceQl {
            query,
            notes: Mutex::default(),
        });
        let answer = self.query(
            tenants,
            language.clone(),
            params,
            Duration::MAX,
            Caching::Off,
        );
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
        let (
            Request {
                engine,
                source,
                view,
                selection,
                lifetime,
                held,
                ..
            },
            query,
        ) = (request, &self.query);
        let store = Store {
            tenants: vec![(source, view)],
            lifetime,
            bounds: engine.bounds(),
            inspected: Arc::default(),
        };
        let time = (selection.min_ms - 1).saturating_mul(1_000_000) + 1
            ..=selection.max_ms.saturating_mul(1_000_000);
        Box::pin(async move {
            let collector = Collector::new(query, selection)
                .ok_or_else(|| QueryError::Internal("a search has no series".into()))?;
            let sink = Arc::new(Mutex::new(Counter {
                query: query.clone(),
                collector,
                charge: store.charge(),
                charged: 0,
            }));
            if query.needs_traces() {
                let is_cut = store.each_trace(query, time, sink.clone()).await?;
                self.notes.lock().is_cut |= is_cut;
            } else {
                let (fields, filter) = (&query.fields[..], query.candidates());
                store
                    .scan(
                        Wanted {
                            fields,
                            filter,
                            time,
                            trace_ids: None,
                        },
                        sink.clone(),
                    )
                    .await?;
            }
            let mut series = Vec::new();
            sink.lock().collector.finish(|labels, samples, exemplars| {
                self.notes
                    .lock()
                    .exemplars
                    .insert(labels.clone(), exemplars);
                let (times, values) = samples.into_iter().unzip();
                let found = Found {
                    times,
                    values,
                    ..Found::default()
                };
                held.check(held.add((1, found.weight())), 0, store.bounds)
                    .map(|_| series.push((labels, found)))
            })?;
            Ok(Selected {
                series,
                divisible: false,
            })
        })
    }

    /// Reports no work, because one querier evaluates the whole query.
    fn probe<'a>(&'a self, _: Request<'a>) -> BoxFuture<'a, Result<Probe, QueryError>> {
        Box::pin(async {
            Ok(Probe {
                series: Vec::new(),
                rows: 0,
            })
        })
    }

    fn reads_slices(&self) -> bool {
        false
    }
}

struct Counter {
    query: Arc<Query>,
    collector: Collector,
    charge: Charge,
    charged: usize,
}

impl Counter {
    /// Charges the query for the memory that the collector has gained.
    fn settle(&mut self) -> Result<(), QueryError> {
        match self.collector.bytes() - std::mem::replace(&mut self.charged, self.collector.bytes())
        {
            0 => Ok(()),
            more => self.charge.add(more),
        }
    }

    /// Adds spans, grouped by some fields. Returns the rows that became exemplars, each with its
    /// number in the collector.
    fn add(
        &mut self,
        spans: &Spans<'_>,
        by: &[usize],
        measure: impl Fn(usize) -> Option<Measure>,
    ) -> Result<Vec<(usize, usize)>, QueryError> {
        let (classes, mut series, mut exemplars) = (
            spans.classes(|field| by.contains(&field)),
            Vec::new(),
            HashMap::default(),
        );
        for row in classes.first_rows {
            series.push(self.collector.series(&|field| spans.value(field, row)));
            self.settle()?;
        }
        // Of equal spans, the newest is the exemplar. It tends to come last, so this order replaces
        // exemplars less often.
        for (row, (time, class)) in spans.times.iter().zip(&classes.of_row).enumerate().rev() {
            if let Some(exemplar) = measure(row)
                .and_then(|own| self.collector.add_to(series[*class as usize], *time, own))
            {
                exemplars.insert(exemplar, row);
            }
        }
        let mut tagged =
            Vec::from_iter(exemplars.into_iter().map(|(exemplar, row)| (row, exemplar)));
        tagged.sort_unstable();
        self.settle().map(|()| tagged)
    }
}

impl Sink for Counter {
    fn reads(&self, field: usize) -> bool {
        self.collector
            .grouping()
            .is_none_or(|(by, value)| by.contains(&field) || value.reads(&|own| own == field))
    }

    fn reads_trace_ids(&self) -> bool {
        false
    }

    fn take(&mut self, spans: &Spans<'_>) -> Result<Vec<(usize, usize)>, QueryError> {
        let Some((by, value)) = self.collector.grouping() else {
            for (row, time) in spans.times.iter().enumerate() {
                self.collector.add(*time, &|field| spans.value(field, row));
                self.settle()?;
            }
            return Ok(Vec::new());
        };
        match (spans.durations(&value), &value) {
            (Some(nanos), _) => self.add(spans, &by, |row| {
                Some(Measure {
                    raw: nanos[row].max(0) as f64,
                    is_duration: true,
                })
            }),
            (_, Expr::Constant(value)) => {
                let measure = Measure::of(value);
                self.add(spans, &by, |_| measure)
            }
            _ => self.add(spans, &by, |row| {
                Measure::of(&value.evaluate(&|field| spans.value(field, row)))
            }),
        }
    }

    fn identify(&mut self, exemplar: usize, time: i64, trace_id: u128) {
        self.collector.identify(exemplar, time, trace_id);
    }
}

impl TraceSink for Counter {
    fn take(&mut self, id: u128, trace: &Trace) -> Result<(), QueryError> {
        for at in self
            .query
            .spansets(trace)
            .into_iter()
            .flat_map(|set| set.spans)
        {
            let time = trace.spans[at].start;
            if let Some(exemplar) = self
                .collector
                .add(time, &|field| trace.value(&self.query.fields, at, field))
            {
                self.collector.identify(exemplar, time, id);
            }
            self.settle()?;
        }
        Ok(())
    }
}
