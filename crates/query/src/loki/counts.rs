//! Counts lines and bytes by stream labels or by pattern, for the APIs that explore logs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_block::Column;
use bonghwa_logql::{Category, LabelSet, Selector, Shape, Wanted};
use bonghwa_model::{Signal, TenantSet};
use bonghwa_streams::{BODY, Keys, LEVEL, Outcomes, Search, TIME};
use bonghwa_timeseries::Labels;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::rows::Rows;
use super::scan::{Scanned, Sink, rows_in};
use crate::admission::charge::Charge;
use crate::admission::lifetime::Lifetime;
use crate::engine::Views;
use crate::range::tenants::TENANT_LABEL;
use crate::{Engine, MetricsAnswer, QueryError};

/// If the time range has at most this many log lines, their size is measured. Otherwise block
/// statistics estimate it.
const EXACT_LINES: u64 = 200_000;
/// To find log patterns, about this many lines are sampled from each batch of scanned rows.
const SAMPLED_LINES: usize = 256;
const MAX_PATTERNS: usize = 10_000;

/// A request to count the lines of a selector.
#[derive(Clone)]
pub struct CountsQuery {
    /// Selects the log lines to count.
    pub selector: Arc<Selector>,
    /// The time range to search, in Unix nanoseconds.
    pub time: RangeInclusive<i64>,
    /// The length of a step in nanoseconds. The first step starts with the time range.
    pub step: i64,
    /// How the log lines are grouped for counting.
    pub by: CountBy,
    /// Whether the caller reads [`Count::bytes`].
    pub needs_bytes: bool,
}

/// How lines are grouped.
#[derive(Clone)]
pub enum CountBy {
    /// Groups lines by the named resource labels, or by all stream labels.
    Labels(Wanted),
    /// Groups lines by their pattern and log level, which are returned as the labels `pattern` and
    /// `level`.
    Pattern,
}

/// The number and size of one group's log lines in one query step.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    /// The number of lines.
    pub lines: f64,
    /// The total size of the log lines, in bytes.
    pub bytes: f64,
}

/// The line and byte counts for each label set, keyed by the start time of each query step.
pub type LineCounts = BTreeMap<Labels, BTreeMap<i64, Count>>;

/// The label names and services of logs, taken from the catalog without a scan. A list is `None` if
/// it is incomplete.
pub struct Listed {
    /// The names of the stream labels.
    pub labels: Option<BTreeSet<String>>,
    /// The values of `service_name`.
    pub services: Option<BTreeSet<String>>,
}

struct Counter {
    query: CountsQuery,
    is_exact: bool,
    counts: Mutex<(LineCounts, Charge)>,
}

impl Engine {
    /// Counts the lines of a selector.
    pub fn count_lines(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: CountsQuery,
    ) -> BoxFuture<'_, Result<MetricsAnswer<(LineCounts, Scanned)>, QueryError>> {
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
                    engine.count_in(&views, query, &lifetime).await
                })
            },
        )
    }

    pub(super) async fn count_in(
        &self,
        views: &Views,
        query: CountsQuery,
        lifetime: &Arc<Lifetime>,
    ) -> Result<(LineCounts, Scanned), QueryError> {
        let scans = self.scans(views, &query.selector, &query.time, lifetime);
        let Some((any, _)) = scans.first() else {
            return Ok(Default::default());
        };
        let lines: u64 = scans
            .iter()
            .flat_map(|(_, view)| rows_in(view, &query.time))
            .map(|rows| rows.items)
            .sum();
        let counts = Mutex::new((LineCounts::new(), Charge::new(&any.lifetime, any.bounds)));
        let counter = Arc::new(Counter {
            query,
            is_exact: lines <= EXACT_LINES,
            counts,
        });
        for (scan, view) in &scans {
            scan.run(view, counter.clone()).await?;
        }
        Ok((
            std::mem::take(&mut counter.counts.lock().0),
            *any.scanned.lock(),
        ))
    }

    /// Lists the label names and services of the blocks and tails that overlap a time range.
    pub fn list_logs(
        self: &Arc<Self>,
        tenants: &TenantSet,
        time: RangeInclusive<i64>,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Listed>, QueryError>> {
        self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let time = time.clone();
                Box::pin(async move {
                    let views = engine
                        .views(&tenants, &[Signal::Logs].into(), &lifetime)
                        .await?;
                    missing.note(&views);
                    let all = || views.iter().flat_map(|(_, views)| views.values());
                    let keys = Keys::new(all().flat_map(|view| rows_in(view, &time)));
                    // The catalog's label lists cannot be used during a delete, because they still
                    // include the deleted lines.
                    let is_usable =
                        all().all(|view| view.deletes.is_empty()) && keys.services() != Some(&[]);
                    let keys = if is_usable { keys } else { Keys::default() };
                    let tenant = (views.len() > 1).then_some(TENANT_LABEL);
                    let labels = keys
                        .stream_labels()
                        .map(|names| names.into_iter().chain(tenant).map(String::from).collect());
                    Ok(Listed {
                        labels,
                        services: keys.services().map(|all| all.iter().cloned().collect()),
                    })
                })
            },
        )
    }
}

impl Sink for Counter {
    fn columns(&self, search: &Search) -> Vec<Column> {
        [
            search.columns(&Wanted::NONE),
            self.group_columns(&search.keys),
            Vec::from_iter(self.query.needs_bytes.then_some(BODY)),
        ]
        .concat()
    }

    fn time(&self) -> RangeInclusive<i64> {
        self.query.time.clone()
    }

    fn take(self: Arc<Self>, rows: Rows) -> BoxFuture<'static, Result<Rows, QueryError>> {
        Box::pin(async move {
            let mut rows = rows.filtered().await?;
            let (all, mut columns) = (
                rows.table.rows(),
                self.group_columns(&rows.scan.search.keys),
            );
            if matches!(self.query.by, CountBy::Pattern) && !self.is_exact {
                // Sample rows by multiples of the golden ratio. A fixed stride could miss log lines
                // that repeat periodically.
                let share = SAMPLED_LINES as f64 / all as f64;
                rows.table.retain(
                    (0..all)
                        .map(|row| (row as f64 * 0.618_033_988_75).fract() < share)
                        .collect(),
                )?;
            }
            columns.extend(
                (self.query.needs_bytes && (self.is_exact || mean_bytes(&rows).is_none()))
                    .then_some(BODY),
            );
            columns.extend(
                (self.step_of(*rows.time.start()) != self.step_of(*rows.time.end()))
                    .then_some(TIME),
            );
            rows.then(columns, move |rows| {
                self.count(rows, all as f64 / rows.table.rows() as f64)
            })
            .await
        })
    }
}

impl Counter {
    fn group_columns(&self, keys: &Keys) -> Vec<Column> {
        match &self.query.by {
            CountBy::Labels(Wanted::All) => {
                keys.resource_columns(&keys.stream_labels().map_or(Wanted::All, Wanted::of))
            }
            CountBy::Labels(names) => keys.resource_columns(names),
            CountBy::Pattern => vec![BODY, LEVEL],
        }
    }

    fn step_of(&self, time: i64) -> i64 {
        time - time.saturating_sub(*self.query.time.start()) % self.query.step
    }

    fn groups(&self, Rows { scan, table, .. }: &Rows) -> Result<Outcomes<Labels>, QueryError> {
        let CountBy::Labels(wanted) = &self.query.by else {
            let (body, level, rows) = (table.texts(&BODY), table.texts(&LEVEL), 0..table.rows());
            let pattern = |row| {
                Some(Labels::new([
                    ("level", level(row)),
                    ("pattern", &Shape::logql(body(row))?),
                ]))
            };
            return Ok(Outcomes {
                of_row: (0..rows.end as u32).collect(),
                results: rows.map(pattern).collect(),
            });
        };
        table.by_labels(
            &self.group_columns(&scan.search.keys),
            &|| scan.lifetime.check(),
            |labels: &mut LabelSet| {
                if scan.names_tenant {
                    labels.set(TENANT_LABEL, scan.source.tenant.as_str(), Category::Stream);
                }
                let shown = labels.iter().filter(|(name, _, from)| match wanted {
                    Wanted::All => *from == Category::Stream,
                    names => names.has(name),
                });
                Ok(Some(Labels::new(
                    shown.map(|(name, value, _)| (name, value)),
                )))
            },
        )
    }

    /// Counts a batch of scanned rows. Each row counts as `weight` lines, to make up for sampling.
    fn count(&self, rows: &Rows, weight: f64) -> Result<(), QueryError> {
        let (groups, times, body) = (
            self.groups(rows)?,
            rows.table.times(),
            rows.table.texts(&BODY),
        );
        let mean = mean_bytes(rows).filter(|_| rows.table.get(&BODY).is_none());
        let (mut steps, mut step) = (
            vec![Vec::<(i64, Count)>::new(); groups.results.len()],
            self.step_of(*rows.time.start()),
        );
        for (row, group) in groups.of_row.iter().enumerate() {
            if let Some(time) = times
                .get(row)
                .filter(|time| !(step..step.saturating_add(self.query.step)).contains(time))
            {
                step = self.step_of(*time);
            }
            let line = Count {
                lines: weight,
                bytes: weight * mean.unwrap_or_else(|| body(row).len() as f64),
            };
            match steps[*group as usize]
                .last_mut()
                .filter(|last| last.0 == step)
            {
                Some((_, count)) => *count += line,
                None => steps[*group as usize].push((step, line)),
            }
        }
        let (counts, charge) = &mut *self.counts.lock();
        for (labels, steps) in groups
            .results
            .into_iter()
            .zip(steps)
            .filter_map(|(labels, steps)| Some((labels?, steps)))
        {
            if !counts.contains_key(&labels) {
                if matches!(self.query.by, CountBy::Pattern) && counts.len() >= MAX_PATTERNS {
                    continue;
                }
                charge.add(512 + 2 * labels.bytes())?;
            }
            let all = counts.entry(labels).or_default();
            let before = all.len();
            steps
                .into_iter()
                .for_each(|(step, count)| *all.entry(step).or_default() += count);
            charge.add(64 * (all.len() - before))?;
        }
        Ok(())
    }
}

/// Estimates the mean line length of these rows from block statistics. Returns `None` for rows of
/// several services, because line lengths differ too much between services.
fn mean_bytes(rows: &Rows) -> Option<f64> {
    let reader = rows
        .reader()
        .filter(|reader| reader.service_of(&rows.range).is_some())?;
    Some(reader.body_bytes(&rows.range)? as f64 / rows.range.rows.len() as f64)
}

impl std::ops::AddAssign for Count {
    fn add_assign(&mut self, other: Count) {
        self.lines += other.lines;
        self.bytes += other.bytes;
    }
}
