//! Filters one part of a scan. Each column of a block is loaded only for the spans that met the
//! earlier conditions.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use arrow::compute::concat_batches;
use bonghwa_block::{BlockReader, RowRange};
use bonghwa_cluster::seam;
use bonghwa_streams::Table;
use futures::{StreamExt, TryStreamExt};

use super::columns::{TIME, TRACE_ID};
use super::scan::Scan;
use super::spans::Spans;
use crate::admission::charge::{Charge, bytes_of};
use crate::range::evaluate::stopped;
use crate::storage::plan::{TablePlan, Unit};
use crate::{QueryError, storage};

/// The approximate size of all columns of a part, in bytes. Each part decodes the dictionaries of
/// its row group again.
const PART_BYTES: usize = 8 << 20;
/// Small batches of a tail are joined up to this many bytes.
const BATCH_BYTES: usize = 1 << 19;

/// Some granules of one row group, or a whole block or tail.
pub(super) struct Part {
    scan: Arc<Scan>,
    plan: Arc<TablePlan>,
    unit: Arc<Unit>,
    /// The granules, each with the range of its start times. The list is empty for a tail, and for
    /// a block with deleted spans. Those two deliver all columns at once.
    granules: Vec<(RowRange, RangeInclusive<i64>)>,
    table: Table,
    charge: Charge,
}

fn reader(unit: &Unit) -> Option<&BlockReader> {
    if let Unit::Block(block) = unit {
        block.reader()
    } else {
        None
    }
}

impl Part {
    /// Cuts the blocks and tails of a plan into parts, newest first.
    pub fn all(scan: &Arc<Scan>, plan: &Arc<TablePlan>) -> Result<Vec<Part>, QueryError> {
        let mut parts = Vec::new();
        for unit in &plan.units {
            let mut add = |granules| {
                let (table, charge) = (Table::default(), Charge::new(&scan.lifetime, scan.bounds));
                parts.push(Part {
                    scan: scan.clone(),
                    plan: plan.clone(),
                    unit: unit.clone(),
                    granules,
                    table,
                    charge,
                });
            };
            let (Unit::Block(block), Some(reader), false) =
                (&**unit, reader(unit), unit.may_hold_deleted())
            else {
                add(Vec::new());
                continue;
            };
            let timed = |rows: &RowRange| {
                (
                    rows.clone(),
                    reader
                        .time_of(rows)
                        .unwrap_or(unit.time().0..=unit.time().1),
                )
            };
            for group in block
                .granules()
                .unwrap_or_default()
                .chunk_by(|a, b| a.row_group == b.row_group)
            {
                let bytes = reader.row_bytes(
                    &plan.request.tenant,
                    &plan.request.columns,
                    group[0].row_group,
                )?;
                let together = PART_BYTES.div_ceil(bytes.max(1) * group[0].rows.len());
                group
                    .chunks(together)
                    .for_each(|some| add(some.iter().map(timed).collect()));
            }
        }
        parts.sort_by_cached_key(|part| {
            Reverse(
                part.granules
                    .iter()
                    .map(|(_, time)| *time.end())
                    .max()
                    .unwrap_or(part.unit.time().1),
            )
        });
        Ok(parts)
    }

    pub async fn read(mut self) -> Result<(), QueryError> {
        if self.granules.is_empty() {
            return self.read_batches().await;
        }
        let wanted = self.scan.time();
        self.granules
            .retain(|(_, time)| time.end() >= wanted.start());
        self.granules.iter().for_each(|(range, _)| {
            self.table
                .numbers
                .extend(range.rows.start as u32..range.rows.end as u32)
        });
        let is_inside = self
            .granules
            .iter()
            .all(|(_, time)| wanted.contains(time.start()) && wanted.contains(time.end()));
        self.deliver(is_inside).await
    }

    async fn read_batches(&mut self) -> Result<(), QueryError> {
        let (failed, mut stream) = (|error| QueryError::of_stream(&error), None);
        while self.unit.time().1 >= *self.scan.time().start() {
            let stream = match &mut stream {
                Some(stream) => stream,
                None => stream.insert(
                    storage::scan::open(&self.plan, &self.unit)
                        .await
                        .map_err(failed)?
                        .fuse(),
                ),
            };
            let (mut batches, mut bytes) = (Vec::new(), 0);
            while bytes < BATCH_BYTES
                && let Some(batch) = stream.try_next().await.map_err(failed)?
            {
                bytes += batch.columns().iter().map(bytes_of).sum::<usize>();
                batches.push(batch);
            }
            let Some(first) = batches.first() else { break };
            let batch = concat_batches(&first.schema(), &batches)
                .map_err(|error| QueryError::Internal(error.to_string()))?;
            let columns = self
                .scan
                .columns
                .stored
                .iter()
                .cloned()
                .zip(batch.columns().to_vec())
                .collect();
            self.table = Table {
                numbers: (0..batch.num_rows() as u32).collect(),
                columns,
            };
            self.deliver(false).await?;
        }
        Ok(())
    }

    /// Filters the spans of the table, and gives the rest to the sink. `is_inside` says that all
    /// are in the time range.
    async fn deliver(&mut self, is_inside: bool) -> Result<(), QueryError> {
        let scan = self.scan.clone();
        scan.inspected.fetch_add(self.table.rows() as u64, Relaxed);
        for condition in scan.filter.conditions() {
            let condition = condition.clone();
            let columns = scan
                .columns
                .of(|field| condition.reads(&|own| own == field));
            self.narrow(&columns, move |scan, spans| {
                spans.meet(&condition, &scan.lifetime)
            })
            .await?;
        }
        if let Some(ids) = scan.trace_ids.clone() {
            self.narrow(&[TRACE_ID], move |_, spans| {
                Ok(spans
                    .rows()
                    .map(|row| ids.contains(&spans.trace_id(row)))
                    .collect())
            })
            .await?;
        }
        if !is_inside {
            let time = scan.time();
            self.narrow(&[TIME], move |_, spans| {
                Ok(spans.times.iter().map(|own| time.contains(own)).collect())
            })
            .await?;
        }
        let take = |scan: &Scan, table: &mut Table| {
            let (tagged, mut kept) = (
                scan.sink.lock().take(&Spans::new(&scan.columns, table))?,
                vec![false; table.rows()],
            );
            tagged.iter().for_each(|(row, _)| kept[*row] = true);
            Ok(table.retain(kept).map(|()| tagged)?)
        };
        let tagged = self.then(&scan.of_sink, take).await?;
        let identify = move |scan: &Scan, table: &mut Table| {
            let (spans, mut sink) = (Spans::new(&scan.columns, table), scan.sink.lock());
            spans.rows().zip(tagged).for_each(|(row, (_, tag))| {
                sink.identify(tag, spans.times[row], spans.trace_id(row))
            });
            Ok(())
        };
        self.then(&[TRACE_ID], identify).await
    }

    /// Keeps the spans that pass a test on some columns.
    async fn narrow(
        &mut self,
        columns: &[usize],
        test: impl FnOnce(&Scan, &Spans<'_>) -> Result<Vec<bool>, QueryError> + Send + 'static,
    ) -> Result<(), QueryError> {
        self.then(columns, |scan, table| {
            Ok(table.retain(test(scan, &Spans::new(&scan.columns, table))?)?)
        })
        .await
    }

    /// Loads columns, and then processes the table on another thread. Does nothing if no span is
    /// left.
    async fn then<T: Default + Send + 'static>(
        &mut self,
        columns: &[usize],
        work: impl FnOnce(&Scan, &mut Table) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        if self.table.rows() == 0 {
            return Ok(T::default());
        }
        self.scan.lifetime.check()?;
        let (scan, mut table) = (self.scan.clone(), std::mem::take(&mut self.table));
        let mut missing = Vec::from_iter(
            BTreeSet::from_iter(columns)
                .into_iter()
                .map(|at| scan.columns.stored[*at].clone()),
        );
        missing.retain(|column| table.get(column).is_none());
        if let Some(reader) = reader(&self.unit).filter(|_| !missing.is_empty()) {
            let ranges = table.ranges(self.granules[0].0.row_group);
            let arrays = reader
                .read_columns(&self.plan.request.tenant, &missing, &ranges)
                .await?;
            self.charge.add(
                arrays
                    .iter()
                    .map(|array| array.get_buffer_memory_size())
                    .sum(),
            )?;
            table.columns.extend(missing.into_iter().zip(arrays));
        }
        let (result, table) = seam::blocking(move || (work(&scan, &mut table), table))
            .await
            .ok_or_else(stopped)?;
        self.table = table;
        result
    }
}
