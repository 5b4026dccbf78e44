//! Holds the log records or spans that a query is filtering, with the columns that were loaded so
//! far.

use arrow_array::cast::AsArray;
use arrow_array::types::TimestampNanosecondType;
use arrow_array::{ArrayRef, BooleanArray};
use arrow_select::filter::FilterBuilder;
use bonghwa_block::{BlockError, Column, RowRange};

use crate::TIME;
use crate::cells::{Cells, Classes};

/// Log records or spans in columns. Each filter of a query removes rows from the table.
#[derive(Default)]
pub struct Table {
    /// The number of each remaining row in its row group or tail.
    pub numbers: Vec<u32>,
    /// The loaded columns, with one value for each remaining row.
    pub columns: Vec<(Column, ArrayRef)>,
}

impl Table {
    /// Returns the number of remaining rows.
    pub fn rows(&self) -> usize {
        self.numbers.len()
    }

    /// Returns the remaining rows as ranges of their row group. The table must not be empty.
    pub fn ranges(&self, row_group: usize) -> Vec<RowRange> {
        let range = |run: &[u32]| RowRange {
            row_group,
            rows: run[0] as usize..run[run.len() - 1] as usize + 1,
        };
        match range(&self.numbers) {
            all if all.rows.len() == self.rows() => vec![all],
            _ => self
                .numbers
                .chunk_by(|a, b| a + 1 == *b)
                .map(range)
                .collect(),
        }
    }

    /// Returns a column, if it is loaded.
    pub fn get(&self, column: &Column) -> Option<&ArrayRef> {
        self.columns
            .iter()
            .find(|(own, _)| own == column)
            .map(|(_, array)| array)
    }

    /// Returns the times of the rows. The list is empty if they are not loaded.
    pub fn times(&self) -> &[i64] {
        self.get(&TIME)
            .and_then(|times| times.as_primitive_opt::<TimestampNanosecondType>())
            .map_or(&[], |t| t.values())
    }

    /// Returns a function that gives a row's value in a text column.
    pub fn texts<'a>(&'a self, column: &Column) -> impl Fn(usize) -> &'a str + use<'a> {
        let cells = self.cells(column);
        move |row| cells.text(row)
    }

    /// Keeps only the rows for which `kept` is true.
    pub fn retain(&mut self, kept: Vec<bool>) -> Result<(), BlockError> {
        if !kept.contains(&true) {
            *self = Table::default();
        } else if kept.contains(&false) {
            // Pack eight booleans into one byte. The multiplication moves the lowest bit of each
            // byte into the highest byte.
            let pack = |eight: &[bool; 8]| {
                (u64::from_le_bytes(eight.map(u8::from)).wrapping_mul(0x0102_0408_1020_4080) >> 56)
                    as u8
            };
            let (eights, rest) = kept.as_chunks();
            let last = std::array::from_fn(|at| rest.get(at) == Some(&true));
            let kept = BooleanArray::new_from_packed(
                Vec::from_iter(eights.iter().chain([&last]).map(pack)),
                0,
                kept.len(),
            );
            self.numbers = kept
                .values()
                .set_indices()
                .map(|row| self.numbers[row])
                .collect();
            let filter = FilterBuilder::new(&kept).build();
            for (_, array) in &mut self.columns {
                *array = filter
                    .filter(array)
                    .map_err(|error| BlockError::Request(error.to_string()))?;
            }
        }
        Ok(())
    }

    pub(crate) fn cells(&self, column: &Column) -> Cells<'_> {
        self.get(column)
            .map_or(Cells::Empty, |array| Cells::new(array))
    }

    /// Groups the rows that have equal values in these columns.
    pub fn classes(&self, columns: &[Column]) -> Classes {
        Classes::new(self.rows(), columns.iter().map(|column| self.cells(column)))
    }
}
