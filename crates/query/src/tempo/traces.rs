//! Loads the whole traces that may match a query, in rounds from the newest to the oldest.
//!
//! Each round scans twice. The first scan finds the newest candidate spans of traces that were not loaded yet. The second
//! gathers all spans of those traces from all blocks and tails. So the result does not depend on where spans are stored.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bonghwa_cluster::seam;
use bonghwa_traceql::{Expr, Field, Intrinsic, Query, Scope, Span, Trace, Value};
use foldhash::{HashMap, HashSet};
use parking_lot::Mutex;

use super::columns::{Spans, id_of};
use super::scan::{Sink, Store, Wanted};
use crate::QueryError;
use crate::admission::charge::Charge;
use crate::range::evaluate::stopped;
use crate::trace::SLACK;

/// The largest number of traces in one round.
pub(super) const ROUND_TRACES: usize = 50_000;
/// A query sees at most this many spans of one trace.
const MAX_SPANS: usize = 200_000;

/// Takes whole traces.
pub(super) trait TraceSink: Send + 'static {
    fn take(&mut self, id: u128, trace: &Trace) -> Result<(), QueryError>;

    /// Returns whether a trace that starts at this time or earlier can still change the result.
    fn wants_older(&self, _time: i64) -> bool {
        true
    }
}

/// Keeps the traces with the newest candidate spans.
struct Newest {
    limit: usize,
    /// Each kept trace with the start of its newest candidate span.
    ordered: BTreeSet<(i64, u128)>,
    times: HashMap<u128, i64>,
    /// The traces of earlier rounds.
    loaded: HashSet<u128>,
}

impl Sink for Newest {
    fn take(&mut self, spans: &Spans<'_>, row: usize) -> Result<(), QueryError> {
        let (time, id) = (spans.times[row], spans.trace_id(row));
        if self.times.get(&id) >= Some(&time) || self.loaded.contains(&id) {
            return Ok(());
        }
        if let Some(older) = self.times.insert(id, time) {
            self.ordered.remove(&(older, id));
        }
        self.ordered.insert((time, id));
        if self.ordered.len() > self.limit
            && let Some((_, oldest)) = self.ordered.pop_first()
        {
            self.times.remove(&oldest);
        }
        Ok(())
    }

    fn oldest(&self) -> i64 {
        self.ordered.first().filter(|_| self.ordered.len() >= self.limit).map_or(i64::MIN, |(time, _)| *time)
    }
}

/// Gathers the spans of some traces.
struct Gather {
    /// The number of the query's fields. The fields that every [`Span`] has come after them.
    fields: usize,
    traces: HashMap<u128, Vec<Span>>,
    is_cut: bool,
    charge: Charge,
}

impl Sink for Gather {
    fn take(&mut self, spans: &Spans<'_>, row: usize) -> Result<(), QueryError> {
        let Some(trace) = self.traces.get_mut(&spans.trace_id(row)) else { return Ok(()) };
        if trace.len() == MAX_SPANS {
            self.is_cut = true;
            return Ok(());
        }
        let [id, parent, name, duration, status, service] =
            std::array::from_fn(|at| spans.value(self.fields + at, row));
        let [id, parent_id] = [id, parent].map(|id| id_of(&id.to_string()) as u64);
        let (name, service, is_error) = (name.to_string(), service.to_string(), status == Value::Keyword("error"));
        let values = Vec::from_iter((0..self.fields).map(|field| spans.value(field, row).owned()));
        // Arranging the spans as a tree copies them once.
        self.charge
            .add(3 * size_of::<Span>() + name.len() + service.len() + values.iter().map(Value::bytes).sum::<usize>())?;
        let (start, duration) = (spans.times[row], duration.integer().unwrap_or(0));
        trace.push(Span { id, parent_id, start, duration, name, service, is_error, values });
        Ok(())
    }
}

impl Store<'_> {
    /// Gives a sink the traces that have a candidate span in a time range. The first round loads `limit` traces. Returns
    /// whether a trace had too many spans, and was cut.
    pub async fn each_trace(
        &self,
        query: &Query,
        mut time: RangeInclusive<i64>,
        mut limit: usize,
        sink: Arc<Mutex<dyn TraceSink>>,
    ) -> Result<bool, QueryError> {
        let (mut loaded, mut charge, mut is_cut, mut at_once) =
            (HashSet::default(), self.charge(), false, ROUND_TRACES);
        loop {
            let newest =
                Arc::new(Mutex::new(Newest { limit, ordered: BTreeSet::new(), times: HashMap::default(), loaded }));
            let (fields, filter) = (&query.fields[..], query.candidates());
            self.scan(
                Wanted { fields, reads_fields: false, filter, time: time.clone(), trace_ids: None },
                newest.clone(),
            )
            .await?;
            let found = Vec::from_iter(newest.lock().ordered.iter().copied());
            let mut rest = &found[..];
            while let Some(some) = rest.chunks(at_once).next() {
                match self.gather(query, some).await {
                    // The traces are larger than expected, so fewer are loaded together.
                    Err(QueryError::Limit { .. }) if some.len() > 1 => at_once = some.len().div_ceil(4),
                    gathered => {
                        is_cut |= self.deliver(gathered?, sink.clone()).await?;
                        rest = &rest[some.len()..];
                    }
                }
            }
            let Some((oldest, _)) =
                found.first().filter(|(oldest, _)| found.len() == limit && sink.lock().wants_older(*oldest))
            else {
                return Ok(is_cut);
            };
            loaded = std::mem::take(&mut newest.lock().loaded);
            loaded.extend(found.iter().map(|(_, id)| id));
            charge.add(32 * found.len())?;
            (time, limit) = (*time.start()..=*oldest, ROUND_TRACES.min(limit * 32));
        }
    }

    /// Loads traces. They are sorted by the start of one of their spans.
    async fn gather(&self, query: &Query, traces: &[(i64, u128)]) -> Result<Arc<Mutex<Gather>>, QueryError> {
        use Intrinsic::{Duration, Name, ParentId, SpanId, Status};
        let (own, service) =
            ([SpanId, ParentId, Name, Duration, Status], Field::Attribute(Scope::Resource, "service.name".into()));
        let fields = &[&query.fields[..], &own.map(Field::Intrinsic), &[service]].concat();
        let time = traces[0].0.saturating_sub(SLACK)..=traces[traces.len() - 1].0.saturating_add(SLACK);
        let trace_ids = Some(traces.iter().map(|(_, id)| id.to_be_bytes()).collect());
        let traces = traces.iter().map(|(_, id)| (*id, Vec::new())).collect();
        let gather =
            Arc::new(Mutex::new(Gather { fields: query.fields.len(), traces, is_cut: false, charge: self.charge() }));
        self.scan(Wanted { fields, reads_fields: true, filter: Expr::TRUE, time, trace_ids }, gather.clone()).await?;
        Ok(gather)
    }

    async fn deliver(&self, gather: Arc<Mutex<Gather>>, sink: Arc<Mutex<dyn TraceSink>>) -> Result<bool, QueryError> {
        let lifetime = self.lifetime.clone();
        let work = move || {
            let gather = &mut *gather.lock();
            for (id, spans) in gather.traces.drain() {
                lifetime.check()?;
                sink.lock().take(id, &Trace::new(spans))?;
            }
            Ok(gather.is_cut)
        };
        seam::blocking(work).await.ok_or_else(stopped)?
    }
}
