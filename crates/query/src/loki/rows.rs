//! Filters one batch of scanned rows. Each column of a block is loaded only for the rows that
//! passed earlier filters.

use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::compute::cast;
use arrow_array::ArrayRef;
use bonghwa_block::{BlockReader, Column, RowRange};
use bonghwa_cluster::seam;
use bonghwa_logql::Wanted;
use bonghwa_model::Signal;
use bonghwa_streams::{BODY, LEVEL, TIME, Table};

use super::scan::Scan;
use crate::QueryError;
use crate::admission::charge::{Charge, bytes_of};
use crate::range::evaluate::stopped;
use crate::storage::deleted::Deleted;
use crate::storage::plan::Unit;

/// Rows that a scan processes together: adjacent granules of one row group, or consecutive batches
/// of a tail.
pub(super) struct Rows {
    pub scan: Arc<Scan>,
    pub unit: Arc<Unit>,
    /// The range of rows in the block, before filtering. It is empty if the rows come from a tail.
    pub range: RowRange,
    /// A time range that covers all the rows.
    pub time: RangeInclusive<i64>,
    pub table: Table,
    pub charge: Charge,
}

impl Rows {
    pub fn reader(&self) -> Option<&BlockReader> {
        if let Unit::Block(block) = &*self.unit {
            block.reader()
        } else {
            None
        }
    }

    /// Drops the rows that are outside the time range, fail a filter on stored columns, or are
    /// deleted.
    pub async fn narrowed(
        mut self,
        time: RangeInclusive<i64>,
        deleted: &Deleted,
    ) -> Result<Self, QueryError> {
        self.scan.count(&self.unit, |read| {
            (read.parts, read.lines) = (read.parts + 1, read.lines + self.table.rows() as u64)
        });
        if !time.contains(self.time.start()) || !time.contains(self.time.end()) {
            self.load(vec![TIME]).await?;
            self.table.retain(
                self.table
                    .times()
                    .iter()
                    .map(|own| time.contains(own))
                    .collect(),
            )?;
            self.time = *time.start().max(self.time.start())..=*time.end().min(self.time.end());
        }
        for (step, columns) in self.scan.search.steps().into_iter().enumerate() {
            let narrow = move |rows: &mut Rows| {
                rows.scan
                    .search
                    .narrow(step, &mut rows.table, &|| rows.scan.lifetime.check())
            };
            self = self.then(columns, narrow).await?;
        }
        let Some(applied) = self
            .reader()
            .filter(|_| self.unit.may_hold_deleted())
            .map(BlockReader::deletes_through)
        else {
            return Ok(self);
        };
        let removals = deleted.removals.clone();
        self.then(
            removals.columns().to_vec(),
            move |Rows { table, .. }| {
                let plain = |column| {
                    cast(
                        table.get(column)?,
                        bonghwa_block::field(Signal::Logs, column).data_type(),
                    )
                    .ok()
                };
                let columns = Vec::from_iter(removals.columns().iter().map_while(plain));
                Ok(table.retain(
                    removals
                        .stays(&columns, table.rows(), applied)?
                        .values()
                        .iter()
                        .collect(),
                )?)
            },
        )
        .await
    }

    /// Runs the stages that work line by line, and drops the rows that they reject. Only labels
    /// that filters read are parsed.
    pub async fn filtered(self) -> Result<Self, QueryError> {
        if !self.scan.search.rest().filters() {
            return Ok(self);
        }
        let columns = self.scan.search.columns(&Wanted::NONE);
        self.then(columns, |Rows { scan, table, .. }| {
            let outcomes =
                scan.search
                    .run(table, &Wanted::NONE, &|| scan.lifetime.check(), |_| Ok(()))?;
            Ok(table.retain(outcomes.passed())?)
        })
        .await
    }

    /// Loads the given columns, and then processes the rows on another thread. Does nothing if no
    /// row is left.
    pub async fn then(
        mut self,
        columns: Vec<Column>,
        work: impl FnOnce(&mut Rows) -> Result<(), QueryError> + Send + 'static,
    ) -> Result<Self, QueryError> {
        if self.table.rows() == 0 {
            return Ok(self);
        }
        self.load(columns).await?;
        seam::blocking(move || work(&mut self).map(|()| self))
            .await
            .ok_or_else(stopped)?
    }

    /// Loads the columns that the table lacks.
    pub async fn load(&mut self, mut columns: Vec<Column>) -> Result<(), QueryError> {
        columns.retain(|column| self.table.get(column).is_none());
        let needs_level = columns.contains(&LEVEL);
        self.read(self.scan.search.keys.stored(columns)).await?;
        if needs_level && !self.table.add_levels(&self.scan.search.keys) {
            self.read(vec![BODY]).await?;
            self.table.add_levels(&self.scan.search.keys);
        }
        Ok(())
    }

    async fn read(&mut self, mut columns: Vec<Column>) -> Result<(), QueryError> {
        columns.retain(|column| self.table.get(column).is_none());
        if columns.is_empty() || self.table.rows() == 0 {
            return Ok(());
        }
        let reader = self
            .reader()
            .ok_or_else(|| QueryError::Internal(format!("a tail was not asked for {columns:?}")))?;
        let ranges = self.table.ranges(self.range.row_group);
        let arrays = reader
            .read_columns(&self.scan.source.tenant, &columns, &ranges)
            .await?;
        self.add(columns, arrays)
    }

    /// Adds columns to the table.
    pub fn add(&mut self, columns: Vec<Column>, arrays: Vec<ArrayRef>) -> Result<(), QueryError> {
        let bytes = arrays.iter().map(bytes_of).sum();
        self.table.columns.extend(columns.into_iter().zip(arrays));
        self.scan
            .count(&self.unit, |read| read.bytes += bytes as u64);
        self.charge.add(bytes)
    }
}
