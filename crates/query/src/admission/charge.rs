//! Counts the memory of log lines and spans against the limits of a query.

use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;

use super::held::Bounds;
use super::lifetime::Lifetime;
use super::memory_pool::Lease;
use crate::QueryError;

/// Memory that is charged to a query until this value is dropped.
pub(crate) struct Charge {
    memory: Arc<Lease>,
    bytes: u64,
    limit: u64,
}

impl Charge {
    pub fn new(lifetime: &Lifetime, bounds: Bounds) -> Self {
        Charge {
            memory: lifetime.memory.clone(),
            bytes: 0,
            limit: bounds.memory_bytes as u64,
        }
    }

    pub fn add(&mut self, bytes: usize) -> Result<(), QueryError> {
        self.bytes += bytes as u64;
        self.memory.hold(bytes as u64)?;
        let (what, key) = ("bytes of records and labels", "query.memory_bytes");
        if self.bytes > self.limit {
            Err(QueryError::Limit {
                what,
                reached: self.bytes,
                limit: self.limit,
                key,
            })
        } else {
            Ok(())
        }
    }

    pub fn release(&mut self, bytes: usize) {
        self.bytes -= bytes as u64;
        self.memory.let_go(bytes as u64);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.memory.let_go(self.bytes);
    }
}

/// Returns the approximate size of a column's values.
pub(crate) fn bytes_of(array: &ArrayRef) -> usize {
    let texts = array
        .as_string_opt::<i32>()
        .map_or(0, |texts| texts.value_data().len());
    texts + array.len() * array.data_type().primitive_width().unwrap_or(4)
}
