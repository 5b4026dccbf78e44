//! Plans a read of series by matchers and time, and runs it in several tasks.

use std::sync::Arc;

use bonghwa_block::{Column, Predicate, RowRange, tokens_of_part};
use bonghwa_cluster::seam;
use bonghwa_model::{Value, heartbeat, json};
use bonghwa_timeseries::{Labels, METRIC_NAME, MatchOp, Matcher, ValuePart, Windows};
use futures::TryStreamExt;
use futures::future::try_join_all;

use super::block::Block;
use super::cache::SeriesCache;
use super::columns;
use super::gather::Gather;
use super::heartbeat::Heartbeats;
use super::labels::{MetricsOptions, TARGET_INFO, UNKNOWN_SERVICE};
use super::replaced::{Ends, Reports};
use super::sink::TenantSink;
use super::tail::TailSeries;
use crate::admission::held::{Bounds, Held};
use crate::admission::lifetime::Lifetime;
use crate::range::slice::Slice;
use crate::storage::found::{DAY_MS, Found};
use crate::storage::plan::{self, Source, TablePlan, Unit};
use crate::storage::scan;
use crate::storage::view::View;
use crate::{Engine, QueryError};

/// The labels whose values may come from a source other than attributes.
const FROM_ELSEWHERE: [&str; 5] = [
    METRIC_NAME,
    "le",
    "quantile",
    "otel_scope_name",
    "otel_scope_version",
];
/// The maximum number of regex alternatives that are checked against label filters.
const MOST_VALUES: usize = 16;

/// The number of rows between two limit checks.
pub(super) const ROWS: usize = 1024;

/// The series and time range to read.
#[derive(Clone)]
pub(crate) struct Wanted {
    pub(crate) matchers: Arc<[Matcher]>,
    /// The time range to read, in Unix milliseconds. Both ends are inclusive.
    pub(crate) range: (i64, i64),
    /// The time windows that are needed, if not the whole range. Samples outside them may still be
    /// returned.
    pub(crate) windows: Option<Windows>,
    /// Which sample data is needed.
    pub(crate) samples: Taken,
    /// Series outside this slice are left out.
    pub(crate) slice: Slice,
    /// Whether the start times of counters are wanted.
    pub(crate) starts: bool,
    /// Whether the series of replaced instances get staleness markers.
    pub(crate) ends: bool,
}

/// Which sample data is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    /// No samples, only labels.
    Nothing,
    /// Only changes matter. Deltas are summed from the first sample that is read.
    Changes,
    /// Absolute values matter. Deltas are summed from midnight (UTC), so values do not depend on
    /// the requested range. This also reads the day's samples before the range.
    Values,
}

impl Wanted {
    /// Creates a request that covers all slices.
    pub(crate) fn new(matchers: Arc<[Matcher]>, range: (i64, i64), samples: Taken) -> Self {
        Wanted {
            matchers,
            range,
            windows: None,
            samples,
            slice: Slice::WHOLE,
            starts: false,
            ends: false,
        }
    }

    pub(super) fn wants_samples(&self) -> bool {
        self.samples != Taken::Nothing
    }

    /// Extends the range back to the start of its first day.
    fn of_whole_days(&self) -> Self {
        let from = self.range.0.div_euclid(DAY_MS).saturating_mul(DAY_MS);
        Wanted {
            range: (from, self.range.1),
            ..self.clone()
        }
    }
}

impl Wanted {
    pub(super) fn predicate(&self) -> Predicate {
        self.predicate_of(self.range)
    }

    /// Returns the storage predicate for these matchers and the given range.
    fn predicate_of(&self, range: (i64, i64)) -> Predicate {
        let nanos = |millis: i64| millis.saturating_mul(1_000_000);
        Predicate {
            min_time: nanos(range.0),
            max_time: nanos(range.1).saturating_add(999_999),
            metric_names: self.metric_names(),
            services: self.services(),
            ..Default::default()
        }
    }

    fn equal(&self, label: &str) -> Option<&str> {
        let equal = self
            .matchers
            .iter()
            .find(|m| m.name == label && m.op == MatchOp::Equal && !m.value.is_empty());
        equal.map(|m| m.value.as_str())
    }

    /// Returns the metric name that the matchers require. `None` for `target_info`, which is
    /// derived from all metrics.
    pub(super) fn metric_names(&self) -> Option<Vec<String>> {
        self.equal(METRIC_NAME)
            .filter(|name| *name != TARGET_INFO)
            .map(|name| vec![name.to_owned()])
    }

    /// Returns alternative token lists for each matcher. A matching series has all tokens of one
    /// list in its attributes or resource.
    pub(super) fn tokens(&self) -> Vec<Vec<Vec<String>>> {
        let told = self
            .matchers
            .iter()
            .filter(|matcher| !FROM_ELSEWHERE.contains(&matcher.name.as_str()));
        let tokens = told.filter_map(|matcher| {
            let mut any: Vec<Vec<String>> = Vec::new();
            for parts in matcher.parts()? {
                let tokens = parts
                    .iter()
                    .flat_map(|part| tokens_of_part(part.text, part.starts, part.ends));
                let tokens: Vec<String> = tokens.map(str::to_owned).collect();
                let of_number = tokens_of_number(&parts)?;
                any.extend(
                    of_number.filter(|other| !tokens.iter().all(|token| other.contains(token))),
                );
                any.push(tokens);
            }
            (any.len() <= MOST_VALUES && any.iter().all(|all| !all.is_empty())).then_some(any)
        });
        tokens.collect()
    }

    /// Returns the services that can match the requested `job`. The job `namespace/name` belongs to
    /// the service `name`. Points without a service may have their own `job` label.
    fn services(&self) -> Option<Vec<String>> {
        let job = self.equal("job")?;
        let suffixes = job
            .match_indices('/')
            .map(|(at, _)| job[at + 1..].to_owned());
        Some(
            suffixes
                .chain([job.to_owned(), UNKNOWN_SERVICE.to_owned()])
                .collect(),
        )
    }
}

/// Returns the stored tokens of a label value that may be a number. Blocks store numbers as JSON,
/// but `labels::label_value` formats very large and small ones differently. Returns `None` if many
/// numbers could match.
fn tokens_of_number(parts: &[ValuePart<'_>]) -> Option<Option<Vec<String>>> {
    if let [
        ValuePart {
            text,
            starts: true,
            ends: true,
        },
    ] = parts
    {
        let Ok(number) = text.parse() else {
            return Some(None);
        };
        let mut json = Vec::new();
        json::write_value(&mut json, &Value::Double(number));
        let json = String::from_utf8_lossy(&json);
        return Some(Some(
            tokens_of_part(&json, true, true)
                .map(str::to_owned)
                .collect(),
        ));
    }
    let differs = |part: &ValuePart<'_>| {
        part.text.contains("e+")
            || part.starts && part.text.trim_start_matches('-').starts_with("0.")
    };
    (!parts.iter().any(differs)).then_some(None)
}

/// The limits of a read.
#[derive(Clone, Copy)]
pub(super) struct Within<'a> {
    bounds: Bounds,
    lifetime: &'a Lifetime,
    held: &'a Held,
    sink: Option<&'a TenantSink>,
}

/// The state that the reads of an engine share.
#[derive(Clone)]
pub(crate) struct Reading {
    pub(crate) options: Arc<MetricsOptions>,
    pub(crate) cache: Arc<SeriesCache>,
    pub(crate) bounds: Bounds,
    pub(crate) lifetime: Arc<Lifetime>,
    pub(crate) held: Arc<Held>,
    /// Receives the series in a labels-only read.
    pub(crate) sink: Option<TenantSink>,
}

impl Reading {
    pub(crate) fn new(engine: &Engine, held: &Arc<Held>, lifetime: &Arc<Lifetime>) -> Self {
        let (options, cache) = (engine.metrics_options.clone(), engine.series_cache.clone());
        Reading {
            options,
            cache,
            bounds: engine.bounds(),
            lifetime: lifetime.clone(),
            held: held.clone(),
            sink: None,
        }
    }

    fn gather<'a>(&'a self, source: &Source, wanted: &'a Wanted) -> Gather<'a> {
        let sink = self.sink.as_ref();
        Gather::new(wanted, &source.tenant, &self.cache, &self.options, sink)
    }

    fn within(&self) -> Within<'_> {
        Within {
            bounds: self.bounds,
            lifetime: &self.lifetime,
            held: &self.held,
            sink: self.sink.as_ref(),
        }
    }

    /// Reads the series of these parts, one part after another.
    async fn parts(
        &self,
        source: &Source,
        plan: &Arc<TablePlan>,
        parts: &[Part],
        wanted: &Wanted,
    ) -> Result<Vec<(Labels, Found)>, QueryError> {
        let latest = parts
            .iter()
            .map(|part| part.unit.time().1)
            .max()
            .unwrap_or(i64::MAX);
        let mut gather = self.gather(source, wanted).until(latest);
        for Part { unit, granules } in parts {
            if self.within().has_enough() {
                break;
            }
            gather.begin(unit.time().1);
            if let (Unit::Block(block), Some(granules)) = (&**unit, granules)
                && let Some(reader) = block.reader()
            {
                let block = Block {
                    reader,
                    tenant: &source.tenant,
                    wanted,
                    within: self.within(),
                };
                block.read(granules, &mut gather).await?;
                continue;
            }
            if let Unit::Tail(tail) = &**unit {
                let series = TailSeries {
                    tail,
                    plan,
                    wanted,
                    within: self.within(),
                };
                series.read(&mut gather).await?;
                continue;
            }
            let batches = scan::open(plan, unit)
                .await
                .map_err(|error| QueryError::of_stream(&error))?;
            let mut batches = batches.map_err(|error| QueryError::of_stream(&error));
            while let Some(batch) = batches.try_next().await? {
                // A tail's batches are as large as the requests that brought them.
                for first in (0..batch.num_rows()).step_by(ROWS) {
                    gather.add(&batch.slice(first, ROWS.min(batch.num_rows() - first)))?;
                    self.within().check(&mut gather)?;
                    tokio::task::yield_now().await;
                }
            }
        }
        self.within().check(&mut gather)?;
        Ok(gather.finish())
    }
}

/// Reads the series of one tenant, and adds zeros for silent push clients.
pub(crate) async fn read(
    source: &Arc<Source>,
    view: &View,
    wanted: &Wanted,
    reading: &Reading,
) -> Result<Vec<(Labels, Found)>, QueryError> {
    let heartbeats = Heartbeats::of(&wanted.matchers, wanted.range, &reading.options.push_up)
        .filter(|_| wanted.wants_samples());
    let mut found = gathered(source, view, wanted, heartbeats, reading).await?;
    if wanted.samples == Taken::Values && found.iter().any(|(_, found)| found.delta) {
        let days = wanted.of_whole_days();
        if days.range != wanted.range {
            reading.held.let_go((
                found.len() as u64,
                found.iter().map(|(_, found)| found.weight()).sum(),
            ));
            drop(found);
            found = gathered(source, view, &days, heartbeats, reading).await?;
        }
        found
            .iter_mut()
            .for_each(|(_, found)| found.daily = found.delta);
    }
    if let Some(heartbeats) = heartbeats {
        let as_of = view.missing.is_empty().then_some(view.as_of / 1_000_000);
        for (_, found) in found.iter_mut().filter(|(_, found)| found.heartbeats) {
            let before = found.weight();
            heartbeats.complete(found, as_of);
            reading.held.let_go((0, before));
            reading
                .within()
                .check_held(reading.held.add((0, found.weight())))?;
        }
    }
    if wanted.ends && view.missing.is_empty() {
        end_replaced(&mut found, source, view, wanted, reading).await?;
    }
    Ok(found)
}

/// Marks the series of replaced instances as stale. Their `up` series continues, and reports them
/// as down.
async fn end_replaced(
    found: &mut [(Labels, Found)],
    source: &Arc<Source>,
    view: &View,
    wanted: &Wanted,
    reading: &Reading,
) -> Result<(), QueryError> {
    let (selected, mut ends) = (Reports::of(found), Ends::default());
    let periods = selected.silences(wanted.range.1.min(view.as_of / 1_000_000), wanted.windows);
    if periods.is_empty() {
        return Ok(());
    }
    let up = [
        Matcher::equal(METRIC_NAME, heartbeat::METRIC),
        Matcher::equal(heartbeat::SOURCE_LABEL, heartbeat::SOURCE),
    ];
    let up: Arc<[Matcher]> = wanted
        .matchers
        .iter()
        .filter(|matcher| matcher.name == "job")
        .cloned()
        .chain(up)
        .collect();
    for period in periods {
        let reading = Reading {
            held: Held::new(&reading.lifetime),
            ..reading.clone()
        };
        let beats = match gathered(
            source,
            view,
            &Wanted::new(up.clone(), period, Taken::Changes),
            None,
            &reading,
        )
        .await
        {
            // The query did not ask for these heartbeats, so their number must not fail it.
            Err(QueryError::Limit { .. }) => Vec::new(),
            beats => beats?,
        };
        ends.find(&selected, &Reports::of(&beats), period);
    }
    found
        .iter_mut()
        .filter(|(_, found)| !found.heartbeats)
        .for_each(|(labels, found)| ends.mark(labels, found));
    Ok(())
}

/// Reads the stored samples of one tenant, without generated ones.
async fn gathered(
    source: &Arc<Source>,
    view: &View,
    wanted: &Wanted,
    heartbeats: Option<Heartbeats>,
    reading: &Reading,
) -> Result<Vec<(Labels, Found)>, QueryError> {
    let columns = columns::of_series(wanted.wants_samples());
    let (first, last) = heartbeats.map_or(wanted.range, |heartbeats| heartbeats.range());
    let time = (first.min(wanted.range.0), last.max(wanted.range.1));
    let plan = Arc::new(plan(source, view, columns, wanted.predicate_of(time)).await?);
    let mut shares = by_time(&plan, reading.bounds.tasks);
    if shares.len() == 1 {
        let parts = shares.pop().unwrap_or_default();
        return reading.parts(source, &plan, &parts, wanted).await;
    }
    let shared = shares.into_iter().map(|parts| {
        let (source, plan, wanted, reading) = (
            source.clone(),
            plan.clone(),
            wanted.clone(),
            reading.clone(),
        );
        // A separate task lets decoding use more than one core. It ends with the query.
        let task = seam::spawn(async move { reading.parts(&source, &plan, &parts, &wanted).await });
        async move {
            task.join()
                .await
                .unwrap_or_else(|| Err(QueryError::Internal("a read was stopped".into())))
        }
    });
    let mut shares = try_join_all(shared).await?.into_iter();
    let first = shares.next().unwrap_or_default();
    if shares.len() == 0 {
        return Ok(first);
    }
    let mut all = reading.gather(source, wanted);
    for found in std::iter::once(first).chain(shares) {
        let held = (
            found.len() as u64,
            found.iter().map(|(_, found)| found.weight()).sum(),
        );
        all.merge(found);
        reading.held.let_go(held);
        reading.within().check(&mut all)?;
    }
    Ok(all.finish())
}

/// Plans the read. If a block may hold deleted samples, its samples are read one by one.
pub(super) async fn plan(
    source: &Source,
    view: &View,
    columns: Vec<Column>,
    predicate: Predicate,
) -> Result<TablePlan, QueryError> {
    plan::plan_with(
        source,
        view,
        columns,
        columns::of_samples(),
        predicate,
        true,
    )
    .await
}

/// A unit to read, or some granules of a block that can be read by rows.
struct Part {
    unit: Arc<Unit>,
    granules: Option<Vec<RowRange>>,
}

impl Part {
    /// Splits a unit into parts of about `rows` rows or more.
    fn of(unit: Arc<Unit>, rows: u64) -> Vec<Part> {
        let granules = match &*unit {
            Unit::Block(block) if !unit.may_hold_deleted() => block.granules(),
            _ => None,
        };
        let Some(granules) = granules else {
            return vec![Part {
                unit,
                granules: None,
            }];
        };
        let mut parts: Vec<Part> = Vec::new();
        for granule in granules {
            match parts
                .last_mut()
                .filter(|last| last.rows() < rows)
                .and_then(|last| last.granules.as_mut())
            {
                Some(last) => last.push(granule),
                None => parts.push(Part {
                    unit: unit.clone(),
                    granules: Some(vec![granule]),
                }),
            }
        }
        parts
    }

    fn rows(&self) -> u64 {
        let of_granules = |granules: &Vec<RowRange>| {
            granules
                .iter()
                .map(|granule| granule.rows.len() as u64)
                .sum()
        };
        self.granules
            .as_ref()
            .map_or_else(|| self.unit.rows(), of_granules)
    }
}

/// Distributes the units over `tasks` tasks in time order, so that samples arrive nearly sorted
/// within and across tasks. Overlapping units are in write order.
fn by_time(plan: &TablePlan, tasks: usize) -> Vec<Vec<Part>> {
    let mut units = plan.units.clone();
    units.sort_by_key(|unit| unit.time());
    later_last(&mut units);
    let total: u64 = units.iter().map(|unit| unit.rows()).sum();
    let each = (total / tasks.max(1) as u64).max(1);
    let mut shares: Vec<Vec<Part>> = vec![Vec::new()];
    let mut rows = 0;
    for part in units.into_iter().flat_map(|unit| Part::of(unit, each)) {
        if rows >= each && shares.len() < tasks {
            shares.push(Vec::new());
            rows = 0;
        }
        rows += part.rows();
        if let Some(share) = shares.last_mut() {
            share.push(part);
        }
    }
    shares
}

/// Puts overlapping units of a time-sorted list into write order. If two samples have the same
/// time, the one read last wins.
fn later_last(units: &mut [Arc<Unit>]) {
    let (mut first, mut end) = (0, i64::MIN);
    for at in 0..units.len() {
        let (min, max) = units[at].time();
        if min > end {
            units[first..at].sort_by_key(|unit| unit.written());
            first = at;
        }
        end = end.max(max);
    }
    units[first..].sort_by_key(|unit| unit.written());
}

impl Within<'_> {
    /// Returns whether the read can stop early.
    pub(super) fn has_enough(&self) -> bool {
        self.sink.is_some_and(|to| to.sink.is_full())
    }

    /// Fails if the query's reads together exceed a limit, or the query was canceled.
    pub(super) fn check(&self, gather: &mut Gather<'_>) -> Result<(), QueryError> {
        let held = self.held.add(gather.grown());
        let (reached, limit) = (gather.count(), self.bounds.limits.series);
        // The limit applies per selector. Tasks are not summed, because they hold the same series
        // for different times.
        if reached > limit {
            return Err(QueryError::Limit {
                what: "series",
                reached,
                limit,
                key: "query.max_series",
            });
        }
        self.check_held(held)
    }

    /// Checks the held series and samples against the limits.
    fn check_held(&self, held: (u64, u64)) -> Result<(), QueryError> {
        self.held
            .check(held, self.sink.map_or(0, |to| to.sink.bytes()), self.bounds)?;
        self.lifetime.check()
    }
}
