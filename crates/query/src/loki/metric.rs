//! Connects LogQL's metric queries to `range`. The lines of each range aggregation become series of
//! samples.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_block::Column;
use bonghwa_cluster::seam;
use bonghwa_logql::{Buckets, Measure, Merge, Metric, Range, Samples, Selector};
use bonghwa_model::{Signal, TenantSet};
use bonghwa_streams::{BODY, Keys, Outcomes, Search, TIME};
use bonghwa_timeseries::plan::{Builder, Compile, Compiled, Grid};
use bonghwa_timeseries::{Answer, Error, Labels, Params, ParseError, Type};
use foldhash::HashMap;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::rows::Rows;
use super::scan::{Scan, Scanned, Sink, rows_in};
use crate::admission::charge::Charge;
use crate::admission::held::Held;
use crate::range::language::{Language, Margins, Probe, Request, Selected};
use crate::storage::found::Found;
use crate::storage::plan;
use crate::{Caching, Engine, MetricsAnswer, QueryError};

pub(crate) const NAME: &str = "logql";

/// The memory of a series in one batch of rows, without its labels: its entry in the table, its
/// place in the lists, and its first samples. Lines with trace ids are one series each.
const BATCH_SERIES_BYTES: usize = 256;

/// One evaluation of a metric query.
struct LogQl {
    query: Arc<Metric>,
    scanned: Arc<Mutex<Scanned>>,
}

pub(crate) fn parse(text: &str) -> Result<Box<dyn Language>, ParseError> {
    Ok(Box::new(LogQl {
        query: Metric::parse(text)?.into(),
        scanned: Arc::default(),
    }))
}

impl Engine {
    /// Evaluates a metric query of LogQL.
    pub fn logql(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: Arc<Metric>,
        params: Params,
        caching: Caching,
    ) -> BoxFuture<'_, Result<(MetricsAnswer<Answer>, Scanned), QueryError>> {
        let language = Arc::new(LogQl {
            query,
            scanned: Arc::default(),
        });
        let answer = self.query(tenants, language.clone(), params, Duration::MAX, caching);
        Box::pin(async move { Ok((answer.await?, *language.scanned.lock())) })
    }
}

impl Compile for LogQl {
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

impl Language for LogQl {
    fn name(&self) -> &'static str {
        NAME
    }

    fn signal(&self) -> Signal {
        Signal::Logs
    }

    fn read<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Selected, QueryError>> {
        Box::pin(async move {
            let (scan, range) = self.scan(&request)?;
            let (buckets, series) = (
                Buckets::new(request.selection),
                Mutex::new((HashMap::default(), Charge::new(&scan.lifetime, scan.bounds))),
            );
            let sampler = Arc::new(Sampler {
                range: range.clone(),
                buckets,
                held: request.held.clone(),
                series,
            });
            Arc::new(scan).run(request.view, sampler.clone()).await?;
            let series = std::mem::take(&mut sampler.series.lock().0)
                .into_iter()
                .map(|(labels, samples)| {
                    let (times, values) = samples.finish(range.merge());
                    (
                        labels,
                        Found {
                            times,
                            values,
                            keeps_repeats: true,
                            ..Found::default()
                        },
                    )
                });
            Ok(Selected {
                series: series.collect(),
                divisible: true,
            })
        })
    }

    fn probe<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Probe, QueryError>> {
        Box::pin(async move {
            let predicate = self.scan(&request)?.0.search.predicate;
            let plan =
                plan::plan(request.source, request.view, Vec::new(), predicate, true).await?;
            Ok(Probe {
                series: Vec::new(),
                rows: plan.pruned.inside.rows_selected as u64,
            })
        })
    }

    fn margins(&self, _: &Engine) -> Margins {
        // The time of a line is rounded up to a millisecond.
        Margins {
            cached_ms: 1,
            read_ms: 1,
        }
    }

    fn reads_slices(&self) -> bool {
        false
    }
}

impl LogQl {
    fn scan(&self, request: &Request<'_>) -> Result<(Scan, &Range), QueryError> {
        let Request {
            engine,
            source,
            view,
            selection,
            lifetime,
            ..
        } = *request;
        let range = self
            .query
            .range(selection.span)
            .ok_or_else(|| QueryError::Internal("a selection has no range".into()))?;
        let selector = Selector {
            matchers: selection.matchers.clone(),
            pipeline: range.selector.pipeline.clone(),
        };
        let keys = Keys::new(rows_in(view, &Buckets::new(selection).all()));
        let search = Search::new(&selector, &range.output(), keys, seam::unix_nanos());
        let (source, lifetime, scanned) = (source.clone(), lifetime.clone(), self.scanned.clone());
        Ok((
            Scan {
                search,
                source,
                lifetime,
                bounds: engine.bounds(),
                scanned,
                names_tenant: false,
            },
            range,
        ))
    }
}

/// Turns scanned log lines into the series of one range aggregation.
struct Sampler {
    range: Range,
    buckets: Buckets,
    held: Arc<Held>,
    series: Mutex<(HashMap<Labels, Samples>, Charge)>,
}

/// The index of a log line's series, and the line's value. `None` means that the value is the
/// length of the log body.
type Sample = (usize, Option<f64>);

impl Sink for Sampler {
    fn columns(&self, search: &Search) -> Vec<Column> {
        let body = (self.range.measure == Measure::Bytes).then_some(BODY);
        search
            .columns(&self.range.output())
            .into_iter()
            .chain(body)
            .collect()
    }

    fn time(&self) -> RangeInclusive<i64> {
        self.buckets.all()
    }

    fn take(self: Arc<Self>, rows: Rows) -> BoxFuture<'static, Result<Rows, QueryError>> {
        let mut columns = self.columns(&rows.scan.search);
        let in_one_bucket = self
            .buckets
            .of(*rows.time.start())
            .contains(rows.time.end());
        columns.extend((!in_one_bucket || self.range.merge() == Merge::Never).then_some(TIME));
        Box::pin(rows.then(columns, move |rows| {
            let (labels, outcomes) = self.evaluate(rows)?;
            let samples = self.samples(rows, &outcomes, labels.len());
            self.keep(&rows.scan, labels.into_iter().zip(samples))
        }))
    }
}

impl Sampler {
    /// Runs the pipeline on a batch of scanned rows. Returns their series, and the sample of each
    /// row.
    fn evaluate(
        &self,
        Rows {
            scan,
            table,
            charge,
            ..
        }: &mut Rows,
    ) -> Result<(Vec<Labels>, Outcomes<Sample>), QueryError> {
        let (mut series, mut known, mut key) = (Vec::new(), HashMap::default(), Vec::new());
        let has_text = scan.search.rest().reads_line();
        let outcomes = scan.search.run(
            table,
            &self.range.output(),
            &|| scan.lifetime.check(),
            |line| {
                self.range
                    .to_series(&mut line.labels)
                    .map_err(QueryError::Invalid)?;
                let value = match self.range.measure {
                    Measure::Lines => Some(1.0),
                    Measure::Bytes => has_text.then_some(line.text.len() as f64),
                    Measure::Unwrapped => Some(line.value),
                };
                let pairs = line.labels.iter().map(|(name, value, _)| (name, value));
                key.clear();
                // The byte 0xff is a safe separator between labels, because it never occurs in
                // UTF-8.
                for part in pairs
                    .clone()
                    .flat_map(|(name, value)| [name.as_bytes(), b"=", value.as_bytes(), b"\xff"])
                {
                    key.extend_from_slice(part);
                }
                if let Some(at) = known.get(&key) {
                    return Ok((*at, value));
                }
                known.insert(key.clone(), series.len());
                series.push(Labels::from_sorted(pairs));
                charge
                    .add(BATCH_SERIES_BYTES + 2 * key.len())
                    .map(|()| (series.len() - 1, value))
            },
        )?;
        Ok((series, outcomes))
    }

    /// Turns scanned rows into samples. Consecutive rows in the same time bucket are processed
    /// together.
    fn samples(&self, rows: &Rows, outcomes: &Outcomes<Sample>, series: usize) -> Vec<Samples> {
        let (merge, times, body) = (
            self.range.merge(),
            rows.table.times(),
            rows.table.texts(&BODY),
        );
        let (mut samples, mut run) = (
            Vec::from_iter((0..series).map(|_| Samples::default())),
            0..0,
        );
        while run.end < rows.table.rows() {
            let bucket = self
                .buckets
                .of(*times.get(run.end).unwrap_or(rows.time.start()));
            let length = times
                .iter()
                .skip(run.end)
                .position(|time| !bucket.contains(time));
            run = run.end..length.map_or(rows.table.rows(), |length| run.end + length);
            if !self.buckets.is_in_window(*bucket.end()) {
                continue;
            }
            if self.range.measure == Measure::Lines && outcomes.results.len() < run.len() {
                let counted = outcomes
                    .results
                    .iter()
                    .zip(outcomes.counts(run.clone()))
                    .filter(|(_, count)| *count > 0);
                for ((series, _), count) in
                    counted.filter_map(|(sample, count)| sample.zip(Some(count)))
                {
                    samples[series].add(*bucket.end(), count.into(), merge);
                }
                continue;
            }
            for row in run.clone() {
                let Some((series, value)) = outcomes.results[outcomes.of_row[row] as usize] else {
                    continue;
                };
                let time = if merge == Merge::Never {
                    times[row]
                } else {
                    *bucket.end()
                };
                samples[series].add(time, value.unwrap_or_else(|| body(row).len() as f64), merge);
            }
        }
        samples
    }

    fn keep(
        &self,
        scan: &Scan,
        part: impl Iterator<Item = (Labels, Samples)>,
    ) -> Result<(), QueryError> {
        let (all, charge) = &mut *self.series.lock();
        let (series, mut before, mut after, mut bytes) = (all.len(), 0, 0, 0);
        for (labels, samples) in part.filter(|(_, samples)| samples.count() > 0) {
            let own = all.entry(labels).or_insert_with_key(|labels| {
                bytes += labels.bytes();
                Samples::default()
            });
            before += own.count() as u64;
            own.extend(samples, self.range.merge());
            after += own.count() as u64;
        }
        charge.add(bytes)?;
        self.held.let_go((0, before.saturating_sub(after)));
        self.held.check(
            self.held
                .add(((all.len() - series) as u64, after.saturating_sub(before))),
            0,
            scan.bounds,
        )
    }
}
