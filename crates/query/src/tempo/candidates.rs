//! Finds the ids of the traces that have a span which passes a filter.

use std::collections::BTreeSet;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use parking_lot::Mutex;

use super::scan::{Sink, Store, Wanted};
use super::spans::Spans;
use crate::QueryError;
use crate::admission::charge::Charge;

/// The approximate memory of an id in a set and a list, in bytes.
const ID_BYTES: usize = 52;

/// Keeps the traces with the newest spans.
#[derive(Default)]
struct Newest {
    limit: usize,
    /// Each kept trace with the start of its newest span.
    ordered: BTreeSet<(i64, u128)>,
    times: HashMap<u128, i64>,
}

impl Sink for Newest {
    fn take(&mut self, spans: &Spans<'_>) -> Result<Vec<(usize, usize)>, QueryError> {
        let mut oldest = self.oldest();
        // Tails and flushed blocks have the newest spans last.
        for (row, &time) in spans.times.iter().enumerate().rev() {
            let Some(id) = (time >= oldest)
                .then(|| spans.trace_id(row))
                .filter(|id| self.times.get(id) < Some(&time))
            else {
                continue;
            };
            if let Some(older) = self.times.insert(id, time) {
                self.ordered.remove(&(older, id));
            }
            self.ordered.insert((time, id));
            if self.ordered.len() > self.limit
                && let Some((_, dropped)) = self.ordered.pop_first()
            {
                self.times.remove(&dropped);
            }
            oldest = self.oldest();
        }
        Ok(Vec::new())
    }

    fn oldest(&self) -> i64 {
        self.ordered
            .first()
            .filter(|_| self.ordered.len() >= self.limit)
            .map_or(i64::MIN, |(time, _)| *time)
    }
}

/// Keeps all traces, and stops the scan when there are too many.
struct All {
    limit: usize,
    known: HashSet<u128>,
    ids: Vec<u128>,
    charge: Charge,
}

impl Sink for All {
    fn take(&mut self, spans: &Spans<'_>) -> Result<Vec<(usize, usize)>, QueryError> {
        let before = self.ids.len();
        let new = spans
            .rows()
            .map(|row| spans.trace_id(row))
            .filter(|id| self.known.insert(*id));
        self.ids
            .extend(new.take(self.limit.saturating_add(1) - before));
        self.charge
            .add(ID_BYTES * (self.ids.len() - before))
            .map(|()| Vec::new())
    }

    fn oldest(&self) -> i64 {
        if self.ids.len() > self.limit {
            i64::MAX
        } else {
            i64::MIN
        }
    }
}

impl Store<'_> {
    /// Returns the `limit` traces with the newest wanted spans, each after the start of that span,
    /// oldest first.
    pub async fn newest_traces(
        &self,
        wanted: Wanted<'_>,
        limit: usize,
    ) -> Result<Vec<(i64, u128)>, QueryError> {
        let newest = Arc::new(Mutex::new(Newest {
            limit,
            ..Newest::default()
        }));
        self.scan(wanted, newest.clone()).await?;
        Ok(newest.lock().ordered.iter().copied().collect())
    }

    /// Returns all traces with a wanted span in the order of storage, or `None` if there are more
    /// than `limit`.
    pub async fn all_traces(
        &self,
        wanted: Wanted<'_>,
        limit: usize,
    ) -> Result<Option<Vec<u128>>, QueryError> {
        let all = Arc::new(Mutex::new(All {
            limit,
            known: HashSet::default(),
            ids: Vec::new(),
            charge: self.charge(),
        }));
        self.scan(wanted, all.clone()).await?;
        Ok(Some(std::mem::take(&mut all.lock().ids)).filter(|ids| ids.len() <= limit))
    }
}
