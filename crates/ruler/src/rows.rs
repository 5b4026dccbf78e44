//! Typed access to the rows of built-in SQL queries.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_schema::DataType;

use crate::error::{Result, RulerError};

const NANOS_PER_MILLI: i64 = 1_000_000;

/// The columns of one batch, each cast to text, integers, floats or booleans.
pub(crate) struct Columns(Vec<(String, ArrayRef)>);

impl Columns {
    pub fn of(batch: &RecordBatch) -> Result<Self> {
        let mut columns = Vec::new();
        for (field, column) in batch.schema().fields().iter().zip(batch.columns()) {
            let target = match field.data_type() {
                DataType::Boolean => DataType::Boolean,
                kind if kind.is_integer() || kind.is_temporal() => DataType::Int64,
                kind if kind.is_numeric() => DataType::Float64,
                _ => DataType::Utf8,
            };
            let cast = arrow_cast::cast(column, &target);
            let cast = cast.map_err(|_| wrong(field.name(), "plain values"))?;
            columns.push((field.name().clone(), cast));
        }
        Ok(Columns(columns))
    }

    pub fn row(&self, index: usize) -> Row<'_> {
        Row {
            columns: self,
            index,
        }
    }
}

/// One row. Asking for a missing column, or for the wrong type, is an error.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    columns: &'a Columns,
    index: usize,
}

impl<'a> Row<'a> {
    /// Returns a text. NULL is the empty text.
    pub fn text(&self, name: &str) -> Result<&'a str> {
        let column = self.column(name)?.as_string_opt::<i32>();
        let column = column.ok_or_else(|| wrong(name, "text"))?;
        Ok(if column.is_null(self.index) {
            ""
        } else {
            column.value(self.index)
        })
    }

    pub fn flag(&self, name: &str) -> Result<bool> {
        let column = self.column(name)?.as_boolean_opt();
        let column = column.ok_or_else(|| wrong(name, "boolean"))?;
        Ok(column.is_valid(self.index) && column.value(self.index))
    }

    pub fn int(&self, name: &str) -> Result<i64> {
        self.optional_int(name)?.ok_or_else(|| wrong(name, "value"))
    }

    pub fn optional_int(&self, name: &str) -> Result<Option<i64>> {
        let column = self.column(name)?.as_primitive_opt::<Int64Type>();
        let column = column.ok_or_else(|| wrong(name, "integer"))?;
        Ok(column
            .is_valid(self.index)
            .then(|| column.value(self.index)))
    }

    pub fn count(&self, name: &str) -> Result<usize> {
        usize::try_from(self.int(name)?).map_err(|_| wrong(name, "count"))
    }

    pub fn float(&self, name: &str) -> Result<f64> {
        let column = self.column(name)?.as_primitive_opt::<Float64Type>();
        let column = column.filter(|column| column.is_valid(self.index));
        Ok(column
            .ok_or_else(|| wrong(name, "float"))?
            .value(self.index))
    }

    /// Returns a timestamp in Unix milliseconds.
    pub fn time(&self, name: &str) -> Result<i64> {
        Ok(self.int(name)? / NANOS_PER_MILLI)
    }

    pub fn optional_time(&self, name: &str) -> Result<Option<i64>> {
        Ok(self
            .optional_int(name)?
            .map(|nanos| nanos / NANOS_PER_MILLI))
    }

    fn column(&self, name: &str) -> Result<&'a ArrayRef> {
        let found = self.columns.0.iter().find(|(known, _)| known == name);
        Ok(&found.ok_or_else(|| wrong(name, "values"))?.1)
    }
}

fn wrong(column: &str, expected: &'static str) -> RulerError {
    RulerError::Cell {
        column: column.to_owned(),
        expected,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::{Int32Array, StringArray};

    use super::*;

    #[test]
    fn a_bad_number_is_an_error_and_not_zero() {
        let numbers: ArrayRef = Arc::new(Int32Array::from(vec![Some(7), None]));
        let texts: ArrayRef = Arc::new(StringArray::from(vec!["7", "x"]));
        let batch = RecordBatch::try_from_iter([("n", numbers), ("t", texts)]).unwrap();
        let columns = Columns::of(&batch).unwrap();

        assert_eq!(columns.row(0).int("n").unwrap(), 7);
        assert!(columns.row(1).int("n").is_err());
        assert!(columns.row(0).int("t").is_err());
        assert!(columns.row(0).text("other").is_err());
    }
}
