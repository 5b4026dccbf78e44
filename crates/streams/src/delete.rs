//! Finds the rows that a LogQL delete request removes.

use std::fmt;
use std::sync::Arc;

use arrow_array::ArrayRef;
use bonghwa_block::{BlockError, Column, RowQuery};
use bonghwa_logql::{Selector, Wanted};

use crate::{Keys, LEVEL, Search, Table};

struct Delete(Search);

/// Compiles the query of a delete. Returns `None` if it is not valid.
pub fn delete_query(text: &str) -> Option<Arc<dyn RowQuery>> {
    Some(Arc::new(Delete(Search::new(
        &Selector::parse(text).ok()?,
        &Wanted::NONE,
        Keys::default(),
        0,
    ))))
}

impl RowQuery for Delete {
    fn columns(&self) -> Vec<Column> {
        self.0.all_columns(self.0.columns(&Wanted::NONE))
    }

    fn selects(&self, columns: Vec<ArrayRef>) -> Result<Vec<bool>, BlockError> {
        let (Delete(search), rows) = (self, columns.first().map_or(0, |column| column.len()));
        let columns = self.columns().into_iter().zip(columns).collect();
        let (mut table, go_on) = (
            Table {
                numbers: (0..rows as u32).collect(),
                columns,
            },
            || Ok::<_, BlockError>(()),
        );
        if search.steps().concat().contains(&LEVEL)
            || search.columns(&Wanted::NONE).contains(&LEVEL)
        {
            table.add_levels(&search.keys);
        }
        (0..search.steps().len()).try_for_each(|step| search.narrow(step, &mut table, &go_on))?;
        let mut selected = vec![false; rows];
        // A numeric label filter lets a line pass if the label is not a number. Do not delete such
        // a line.
        let outcomes = search.run(&table, &Wanted::NONE, &go_on, |line| {
            Ok(!line.labels.is_unconverted())
        })?;
        for (row, is_meant) in outcomes.rows() {
            selected[table.numbers[row] as usize] = *is_meant;
        }
        Ok(selected)
    }
}

impl fmt::Debug for Delete {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Delete").field(&self.0.predicate).finish()
    }
}
