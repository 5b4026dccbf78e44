//! Builds a logical column only once for rows that have equal inputs. A resource's JSON, for
//! example, can have many kilobytes, and is the same in thousands of rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int32Type, Int64Type};
use arrow_array::{Array, ArrayRef, DictionaryArray, Int32Array};
use arrow_schema::DataType;
use arrow_select::take::take;
use hashbrown::HashMap;

use super::{Arrays, Mapping, Output};
use crate::BlockError;

impl Mapping {
    /// Like [`Self::columns`], but any text column may be a dictionary, both in `arrays` and in the
    /// result.
    pub fn shared_columns(&self, arrays: &Arrays) -> Result<Vec<ArrayRef>, BlockError> {
        self.outputs
            .iter()
            .map(|output| {
                if output.is_copy() {
                    output.build(arrays)
                } else {
                    build(output, arrays)
                }
            })
            .collect()
    }
}

fn build(output: &Output, arrays: &Arrays) -> Result<ArrayRef, BlockError> {
    let (mut inputs, mut groups, mut first_rows) = (BTreeSet::new(), vec![0; arrays.rows], vec![0]);
    output.needs(&mut inputs);
    for at in &inputs {
        let (array, mut known) = (arrays.get(*at)?, HashMap::new());
        if array.null_count() == arrays.rows || first_rows.len() == arrays.rows {
            continue;
        }
        let (key, nulls) = (keys(array), array.nulls());
        first_rows.clear();
        for (row, group) in groups.iter_mut().enumerate() {
            let key = nulls
                .is_none_or(|nulls| nulls.is_valid(row))
                .then(|| key(row));
            *group = *known.entry((*group, key)).or_insert_with(|| {
                first_rows.push(row as i32);
                first_rows.len() as i32 - 1
            });
        }
    }
    let pick = |array: &dyn Array, rows: &Int32Array| {
        take(array, rows, None).map_err(|error| BlockError::damaged("", error))
    };
    let (mut few, first_rows) = (
        Arrays {
            columns: vec![None; arrays.columns.len()],
            rows: first_rows.len(),
        },
        first_rows.into(),
    );
    for at in inputs {
        let picked = pick(arrays.get(at)?, &first_rows)?;
        let plain = picked
            .as_dictionary_opt()
            .map(|all| pick(all.values(), all.keys()))
            .transpose()?;
        few.columns[at] = plain.or(Some(picked));
    }
    let values = output.build(&few)?;
    let nulls = values.nulls().map(|nulls| {
        groups
            .iter()
            .map(|group| nulls.is_valid(*group as usize))
            .collect()
    });
    let groups = Int32Array::new(groups.into(), nulls);
    if *values.data_type() == DataType::Utf8 {
        Ok(Arc::new(DictionaryArray::new(groups, values)))
    } else {
        pick(&values, &groups)
    }
}

/// Returns a function that gives two rows the same key only if they have the same value.
fn keys<'a>(array: &'a ArrayRef) -> impl Fn(usize) -> (u64, &'a str) {
    let (codes, texts) = (
        array.as_dictionary_opt::<Int32Type>(),
        array.as_string_opt::<i32>(),
    );
    let (ints, floats, bools) = (
        array.as_primitive_opt::<Int64Type>(),
        array.as_primitive_opt::<Float64Type>(),
        array.as_boolean_opt(),
    );
    move |row| {
        let number = codes
            .map(|all| all.keys().value(row) as u64)
            .or_else(|| Some(ints?.value(row) as u64))
            .or_else(|| Some(floats?.value(row).to_bits()))
            .or_else(|| Some(bools?.value(row).into()));
        texts.map_or((number.unwrap_or(row as u64), ""), |texts| {
            (0, texts.value(row))
        })
    }
}
