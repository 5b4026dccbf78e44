//! Reads a block for LogQL and TraceQL: its granule statistics, and single columns of selected
//! rows.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_schema::{DataType, Schema};
use bonghwa_model::{Signal, TenantId};
use futures::TryStreamExt;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::page_index::column_index::ColumnIndexMetaData;

use super::constant::Constant;
use super::plan::RowRange;
use super::scan::BlockReader;
use crate::logical::Arrays;
use crate::{BlockError, Column, time_column};

impl BlockReader {
    /// Returns a time range that covers the given rows, from Parquet's page index.
    pub fn time_of(&self, rows: &RowRange) -> Option<RangeInclusive<i64>> {
        let (ColumnIndexMetaData::INT64(bounds), pages) = self.pages(
            self.footer
                .layout
                .index(time_column(self.footer.layout.signal))?,
            rows,
        )?
        else {
            return None;
        };
        let least = pages
            .clone()
            .filter_map(|page| bounds.min_value(page))
            .min()?;
        Some(*least..=*pages.filter_map(|page| bounds.max_value(page)).max()?)
    }

    /// Returns the service of a range of rows, if the page index shows that they have only one.
    pub fn service_of(&self, rows: &RowRange) -> Option<&str> {
        self.only_text(self.footer.layout.index("service_name")?, rows)
    }

    /// Returns the total size of the log bodies in the granules that hold these rows, if the block
    /// records it.
    pub fn body_bytes(&self, RowRange { row_group, rows }: &RowRange) -> Option<u64> {
        let (directory, size) = (
            &self.footer.directory,
            self.footer.directory.granule_rows as usize,
        );
        let filters = directory
            .grams
            .as_ref()?
            .filters
            .get(directory.first_granule(*row_group)..)?;
        Some(
            filters
                .get(rows.start / size..rows.end.div_ceil(size))?
                .iter()
                .map(|f| u64::from(f.body_bytes))
                .sum(),
        )
    }

    /// Returns the approximate mean length of the bodies in a row group, in bytes.
    pub fn mean_body_bytes(&self, row_group: usize) -> f64 {
        let chunk = self
            .footer
            .layout
            .index("body")
            .and_then(|field| self.chunk(row_group, field));
        chunk.map_or(0.0, |chunk| {
            chunk.uncompressed_size() as f64 / chunk.num_values().max(1) as f64
        })
    }

    /// Estimates the memory that [`Self::read_columns`] needs for one row of a row group, in bytes.
    pub fn row_bytes(
        &self,
        tenant: &TenantId,
        columns: &[Column],
        row_group: usize,
    ) -> Result<usize, BlockError> {
        let mut mapping = self.plan_rows(tenant, columns, &[])?.mapping;
        mapping.keep_ids_binary();
        let copied = mapping.only_copied();
        let bytes = |field: &usize| {
            let chunk = self.chunk(row_group, *field)?;
            // Converting a column may copy a dictionary's text into every row. The footer does not
            // record text lengths, so guess.
            let expanded = if copied.contains(field) { 4 } else { 128 };
            Some((chunk.uncompressed_size() / chunk.num_values().max(1)) as usize + expanded)
        };
        Ok(mapping.needed.iter().filter_map(bytes).sum())
    }

    /// Reads columns for the given rows of one row group. A dictionary-encoded string column is
    /// returned as a dictionary array with 32-bit keys. The ids of spans are returned as bytes, not
    /// as text.
    pub async fn read_columns(
        &self,
        tenant: &TenantId,
        columns: &[Column],
        rows: &[RowRange],
    ) -> Result<Vec<ArrayRef>, BlockError> {
        let mut plan = self.plan_rows(tenant, columns, rows)?;
        plan.is_one_batch = true;
        let of_spans = self.footer.layout.signal == Signal::Traces;
        if of_spans {
            plan.mapping.keep_ids_binary();
        }
        let (first, last) = rows
            .first()
            .zip(rows.last())
            .ok_or_else(|| BlockError::Request("no rows are named".into()))?;
        let (span, count) = (
            RowRange {
                row_group: first.row_group,
                rows: first.rows.start..last.rows.end,
            },
            plan.stats.rows_selected,
        );
        let (schema, copied) = (self.footer.arrow.schema(), plan.mapping.only_copied());
        let mut arrays = Arrays {
            columns: vec![None; schema.fields().len()],
            rows: count,
        };
        let (mut stored, mut fields) = (BTreeSet::new(), None);
        for &at in &plan.mapping.needed {
            let as_dictionary = of_spans || copied.contains(&at);
            if let Some(constant) = self.constant(at, &span) {
                let build = if as_dictionary {
                    Constant::repeated_in_dictionary
                } else {
                    Constant::repeated
                };
                arrays.columns[at] = Some(build(&constant, count));
                continue;
            }
            stored.insert(at);
            let has_dictionary = self
                .chunk(span.row_group, at)
                .is_some_and(|chunk| chunk.dictionary_page_offset().is_some());
            if has_dictionary && as_dictionary && *schema.field(at).data_type() == DataType::Utf8 {
                let dictionary =
                    DataType::Dictionary(DataType::Int32.into(), DataType::Utf8.into());
                Arc::make_mut(&mut fields.get_or_insert_with(|| schema.fields().to_vec())[at])
                    .set_data_type(dictionary);
            }
        }
        if let Some(fields) = fields {
            let options = ArrowReaderOptions::new().with_schema(Schema::new(fields).into());
            let metadata = ArrowReaderMetadata::try_new(self.footer.metadata().clone(), options);
            plan.metadata = Some(metadata.map_err(|error| BlockError::parquet(&self.path, error))?);
        }
        if !stored.is_empty() {
            let read = self
                .arrays(&plan, &stored)?
                .try_next()
                .await?
                .filter(|read| read.rows == count);
            let mut read = read
                .ok_or_else(|| BlockError::damaged(&self.path, "a row group has too few rows"))?;
            stored
                .into_iter()
                .for_each(|at| arrays.columns[at] = read.columns[at].take());
        }
        let columns = if of_spans {
            plan.mapping.shared_columns(&arrays)
        } else {
            plan.mapping.columns(&arrays)
        };
        columns.map_err(|error| error.at(&self.path))
    }

    /// Returns the value of a column, if statistics prove that all the given rows have that value.
    fn constant(&self, field: usize, rows: &RowRange) -> Option<Constant> {
        let data_type = self.footer.arrow.schema().field(field).data_type();
        Constant::of_chunk(self.chunk(rows.row_group, field)?, data_type).or_else(|| {
            let text = self
                .only_text(field, rows)
                .filter(|_| *data_type == DataType::Utf8)?;
            Some(Constant::Text(text.to_owned()))
        })
    }

    /// Returns the value of a string column, if page statistics prove that all the given rows have
    /// that value.
    fn only_text(&self, field: usize, rows: &RowRange) -> Option<&str> {
        let (ColumnIndexMetaData::BYTE_ARRAY(bounds), mut pages) = self.pages(field, rows)? else {
            return None;
        };
        let text = bounds.min_value(*pages.start());
        let is_only = |page| {
            (
                bounds.min_value(page),
                bounds.max_value(page),
                bounds.null_count(page),
            ) == (text, text, Some(0))
        };
        std::str::from_utf8(text.filter(|_| pages.all(is_only))?).ok()
    }

    /// Returns a column's page statistics, and the numbers of the pages that hold a range of rows.
    fn pages(
        &self,
        field: usize,
        RowRange { row_group, rows }: &RowRange,
    ) -> Option<(&ColumnIndexMetaData, RangeInclusive<usize>)> {
        let (metadata, leaf) = (self.footer.metadata(), self.footer.leaf(field)?);
        let bounds = metadata.column_index()?.get(*row_group)?.get(leaf)?;
        let pages = metadata
            .offset_index()?
            .get(*row_group)?
            .get(leaf)?
            .page_locations();
        let page_of = |row: usize| {
            pages
                .partition_point(|page| page.first_row_index <= row as i64)
                .checked_sub(1)
        };
        let fits = !matches!(bounds, ColumnIndexMetaData::NONE)
            && bounds.num_pages() == pages.len() as u64;
        fits.then_some((bounds, page_of(rows.start)?..=page_of(rows.end - 1)?))
    }

    fn chunk(&self, row_group: usize, field: usize) -> Option<&ColumnChunkMetaData> {
        self.footer
            .metadata()
            .row_groups()
            .get(row_group)?
            .columns()
            .get(self.footer.leaf(field)?)
    }
}
