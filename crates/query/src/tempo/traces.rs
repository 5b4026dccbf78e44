//! Loads the whole traces that may match a query.
//!
//! One scan finds the ids of traces with a candidate span. Another gathers all spans of those
//! traces from all blocks and tails. So the result does not depend on where spans are stored, or on
//! when they arrived.
//!
//! A search for the newest traces tries a few candidates first, and then more in each round. Other
//! queries take all candidates in the order of storage, so that the traces of one scan lie close
//! together.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bonghwa_cluster::seam;
use bonghwa_traceql::{Expr, Field, Intrinsic, Query, Scope, Span, Trace, Value};
use foldhash::{HashMap, HashSet};
use parking_lot::Mutex;

use super::scan::{Sink, Store, Wanted};
use super::spans::Spans;
use crate::QueryError;
use crate::admission::charge::Charge;
use crate::range::evaluate::stopped;
use crate::trace::SLACK;

/// A query sees at most this many spans of one trace.
const MAX_SPANS: usize = 200_000;
/// The largest number of traces that are loaded together.
const TOGETHER: usize = 50_000;
/// In `{a} >> {b}`, the traces that pass `{a}` are listed first, unless there are more than this.
const MAX_LISTED: usize = 800_000;
/// The same limit for a search, which must stay quick if most traces pass.
const MAX_LISTED_IN_SEARCH: usize = 5_000;

/// Takes whole traces.
pub(super) trait TraceSink: Send + 'static {
    fn take(&mut self, id: u128, trace: &Trace) -> Result<(), QueryError>;

    /// Returns how many of the newest traces may be enough. `None` means that all traces are
    /// needed.
    fn first_round(&self) -> Option<usize> {
        None
    }

    /// Returns whether a trace that starts at this time or earlier can still change the result.
    fn wants_older(&self, _time: i64) -> bool {
        true
    }
}

/// Gathers spans by trace.
struct Gather {
    /// The number of the query's fields. The fields that every [`Span`] has come after them.
    fields: usize,
    candidates: Expr,
    traces: HashMap<u128, Vec<Span>>,
    is_cut: bool,
    charge: Charge,
}

impl Sink for Gather {
    fn preferred(&self) -> Option<Expr> {
        Some(self.candidates.clone())
    }

    fn reads(&self, _: usize) -> bool {
        true
    }

    fn take(&mut self, spans: &Spans<'_>) -> Result<Vec<(usize, usize)>, QueryError> {
        let [id, parent, name, duration, status, service] =
            std::array::from_fn(|at| self.fields + at);
        let classes = spans.classes(|field| [name, status, service].contains(&field));
        let text = |field, row| Arc::<str>::from(spans.value(field, row).to_string());
        let shared = |&row: &usize| {
            (
                text(name, row),
                text(service, row),
                spans.value(status, row) == Value::Keyword("error"),
            )
        };
        let shared = Vec::from_iter(classes.first_rows.iter().map(shared));
        let mut bytes = shared
            .iter()
            .map(|(name, service, _)| 32 + name.len() + service.len())
            .sum();
        for (row, &start) in spans.times.iter().enumerate() {
            let trace = self.traces.entry(spans.trace_id(row)).or_default();
            if trace.len() == MAX_SPANS {
                self.is_cut = true;
                continue;
            }
            let (name, service, is_error) = shared[classes.of_row[row] as usize].clone();
            let values =
                Vec::from_iter((0..self.fields).map(|field| spans.value(field, row).owned()));
            // Arranging the spans as a tree copies them once.
            bytes += 3 * size_of::<Span>() + values.iter().map(Value::bytes).sum::<usize>();
            if bytes > 1 << 20 {
                self.charge.add(std::mem::take(&mut bytes))?;
            }
            let (id, parent_id) = (spans.span_id(id, row), spans.span_id(parent, row));
            let duration = spans.value(duration, row).integer().unwrap_or(0);
            trace.push(Span {
                id,
                parent_id,
                start,
                duration,
                name,
                service,
                is_error,
                values,
            });
        }
        self.charge.add(bytes).map(|()| Vec::new())
    }
}

/// Widens the start times of candidate spans to those of all spans of their traces.
fn around(time: &RangeInclusive<i64>) -> RangeInclusive<i64> {
    time.start().saturating_sub(SLACK)..=time.end().saturating_add(SLACK)
}

impl Store<'_> {
    /// Gives a sink the traces that have a candidate span in a time range. Returns whether a trace
    /// had too many spans, and was cut.
    pub async fn each_trace(
        &self,
        query: &Query,
        time: RangeInclusive<i64>,
        sink: Arc<Mutex<dyn TraceSink>>,
    ) -> Result<bool, QueryError> {
        let mut wanted = Wanted {
            fields: &query.fields,
            filter: query.candidates(),
            time,
            trace_ids: None,
        };
        let limit = if sink.lock().first_round().is_some() {
            MAX_LISTED_IN_SEARCH
        } else {
            MAX_LISTED
        };
        for filter in query.companions() {
            let rare = self
                .all_traces(
                    Wanted {
                        filter,
                        time: around(&wanted.time),
                        ..wanted.clone()
                    },
                    limit,
                )
                .await?;
            wanted.trace_ids = rare
                .map(|ids| Arc::new(ids.into_iter().collect()))
                .or(wanted.trace_ids);
        }
        let (mut loaded, mut is_cut, mut round) =
            (HashSet::default(), false, sink.lock().first_round());
        while let Some(limit) = round.filter(|limit| *limit <= 2 * TOGETHER) {
            let found = self.newest_traces(wanted.clone(), limit).await?;
            let Some(((oldest, _), (newest, _))) = found.first().zip(found.last()) else {
                return Ok(is_cut);
            };
            let ids = found
                .iter()
                .map(|(_, id)| *id)
                .filter(|id| loaded.insert(*id))
                .collect();
            is_cut |= self.load(query, ids, *oldest..=*newest, &sink).await?;
            if found.len() < limit || !sink.lock().wants_older(*oldest) {
                return Ok(is_cut);
            }
            (wanted.time, round) = (*wanted.time.start()..=*oldest, Some(limit * 8));
        }
        let (all, mut charge) = (
            self.all_traces(wanted.clone(), usize::MAX).await?,
            self.charge(),
        );
        let ids = Vec::from_iter(all.into_iter().flatten().filter(|id| !loaded.contains(id)));
        charge.add(size_of_val(&ids[..]))?;
        Ok(self.load(query, ids, wanted.time, &sink).await? || is_cut)
    }

    /// Gives a sink some traces, whose candidate spans start in a time range. Returns whether one
    /// was cut.
    async fn load(
        &self,
        query: &Query,
        ids: Vec<u128>,
        time: RangeInclusive<i64>,
        sink: &Arc<Mutex<dyn TraceSink>>,
    ) -> Result<bool, QueryError> {
        use Intrinsic::{Duration, Name, ParentId, SpanId, Status};
        let (own, service) = (
            [SpanId, ParentId, Name, Duration, Status],
            Field::Attribute(Scope::Resource, "service.name".into()),
        );
        let fields = &[&query.fields[..], &own.map(Field::Intrinsic), &[service]].concat();
        let (mut rest, mut together, mut is_cut) = (&ids[..], TOGETHER, false);
        while let Some(some) = rest.chunks(together).next() {
            let gather = Gather {
                fields: query.fields.len(),
                candidates: query.candidates(),
                traces: HashMap::default(),
                is_cut: false,
                charge: self.charge(),
            };
            let (gather, trace_ids) = (
                Arc::new(Mutex::new(gather)),
                Some(Arc::new(some.iter().copied().collect())),
            );
            match self
                .scan(
                    Wanted {
                        fields,
                        filter: Expr::TRUE,
                        time: around(&time),
                        trace_ids,
                    },
                    gather.clone(),
                )
                .await
            {
                // The traces are larger than expected, so fewer are loaded together.
                Err(QueryError::Limit { .. }) if some.len() > 1 => {
                    together = some.len().div_ceil(4)
                }
                Err(error) => return Err(error),
                Ok(()) => {
                    is_cut |= self.deliver(gather, sink.clone()).await?;
                    rest = &rest[some.len()..];
                }
            }
        }
        Ok(is_cut)
    }

    async fn deliver(
        &self,
        gather: Arc<Mutex<Gather>>,
        sink: Arc<Mutex<dyn TraceSink>>,
    ) -> Result<bool, QueryError> {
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
