//! Finds columns that have one value in all rows of a scan, so that they need not be read. About
//! half of the columns of logs and spans are like that. For a scan of a few rows, starting to read
//! a column costs more than decoding it.

use std::sync::Arc;

use arrow_array::{ArrayRef, DictionaryArray, Int32Array, StringArray, new_null_array};
use arrow_schema::DataType;
use bonghwa_model::Signal;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::statistics::Statistics;

use super::Footer;
use super::plan::PlannedRowGroup;

/// The only value of a column.
#[derive(PartialEq)]
pub(super) enum Constant {
    Null(DataType),
    Text(String),
    Int32(i32),
}

impl Constant {
    /// Returns the value of a field, if statistics prove that it is the same in all rows of these
    /// row groups.
    pub fn of(footer: &Footer, field: usize, row_groups: &[PlannedRowGroup]) -> Option<Self> {
        // In a block without checksums, only decoding can find damage.
        if footer.layout.signal == Signal::Metrics || footer.checksums.is_none() {
            return None;
        }
        let (leaf, data_type) = (
            footer.leaf(field)?,
            footer.arrow.schema().fields().get(field)?.data_type(),
        );
        let of = |planned: &PlannedRowGroup| {
            Self::of_chunk(
                footer
                    .metadata()
                    .row_group(planned.index)
                    .columns()
                    .get(leaf)?,
                data_type,
            )
        };
        let (first, others) = row_groups.split_first()?;
        of(first).filter(|first| others.iter().all(|other| of(other).as_ref() == Some(first)))
    }

    /// Returns the value of a column in one row group, if statistics prove that it is the same in
    /// all rows.
    pub fn of_chunk(chunk: &ColumnChunkMetaData, data_type: &DataType) -> Option<Self> {
        let statistics = chunk.statistics()?;
        let nulls = statistics.null_count_opt()?;
        if nulls == chunk.num_values() as u64 {
            return Some(Constant::Null(data_type.clone()));
        }
        // Truncated bounds always differ, because the truncated maximum is increased.
        let only = statistics
            .min_bytes_opt()
            .filter(|min| nulls == 0 && statistics.max_bytes_opt() == Some(min))?;
        match (statistics, data_type) {
            (Statistics::ByteArray(_), DataType::Utf8) => {
                Some(Constant::Text(str::from_utf8(only).ok()?.to_owned()))
            }
            (Statistics::Int32(bounds), DataType::Int32) => {
                bounds.min_opt().copied().map(Constant::Int32)
            }
            _ => None,
        }
    }

    /// Builds a column that has this value in each row.
    pub fn repeated(&self, rows: usize) -> ArrayRef {
        match self {
            Constant::Null(data_type) => new_null_array(data_type, rows),
            Constant::Text(text) => Arc::new(StringArray::new_repeated(text, rows)),
            Constant::Int32(number) => Arc::new(Int32Array::from_value(*number, rows)),
        }
    }

    /// Like [`Self::repeated`], but a text is stored only once, in a dictionary array.
    pub fn repeated_in_dictionary(&self, rows: usize) -> ArrayRef {
        match self {
            Constant::Text(_) => Arc::new(DictionaryArray::new(
                Int32Array::from_value(0, rows),
                self.repeated(1),
            )),
            Constant::Null(_) | Constant::Int32(_) => self.repeated(rows),
        }
    }
}
