//! Evaluates a [`Predicate`] on rows in memory, so that leaders send only the matching rows of a
//! tail.

use std::cmp::Ordering;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int32Type, Int64Type, TimestampNanosecondType};
use arrow_array::{Array, ArrayRef};
use bonghwa_model::Value;
use bonghwa_model::attributes::ValueRef;
use bonghwa_model::batch::{Batch, Resource};
use memchr::memmem::Finder;

use crate::index::grams::fold;
use crate::{Column, Comparison, Op, Predicate, Scalar};

impl Predicate {
    /// Returns the logs or spans that match by time, service, severity, trace and texts. This
    /// builds no columns.
    pub(crate) fn candidates(&self, batch: &Batch) -> Vec<u32> {
        let (common, times) = (batch.common(), batch.times());
        let mut rows = Vec::new();
        for (group, range) in common.group_ranges() {
            let resource = &common.resources[group.resource as usize];
            if self
                .services
                .as_ref()
                .is_some_and(|services| !services.contains(&resource.service_name))
            {
                continue;
            }
            let words = Vec::from_iter(
                self.tokens
                    .iter()
                    .filter(|word| !names(resource, word))
                    .map(Finder::new),
            );
            let in_time =
                range.filter(|row| (self.min_time..=self.max_time).contains(&times[*row]));
            rows.extend(
                in_time
                    .filter(|row| self.admits(batch, *row, &words))
                    .map(|row| row as u32),
            );
        }
        if let (Batch::Logs(logs), false) = (batch, self.needles.is_empty()) {
            let mut buffer = String::new();
            let mut finder = |text: &String| Finder::new(fold(text, &mut buffer)).into_owned();
            let needles = Vec::from_iter(
                self.needles
                    .iter()
                    .map(|any| Vec::from_iter(any.iter().map(&mut finder))),
            );
            rows.retain(|row| {
                let Ok(body) = std::str::from_utf8(common.arena.bytes(logs.body[*row as usize]))
                else {
                    return true;
                };
                let body = fold(body, &mut buffer).as_bytes();
                needles
                    .iter()
                    .all(|any| any.iter().any(|text| text.find(body).is_some()))
            });
        }
        rows
    }

    fn admits(&self, batch: &Batch, row: usize, words: &[Finder<'_>]) -> bool {
        let (trace, texts) = match batch {
            Batch::Logs(b) if !self.admits_severity(b.severity_number[row].into()) => return false,
            Batch::Logs(b) => (
                &b.trace_id[row],
                [b.body[row], b.severity_text[row], b.event_name[row]],
            ),
            Batch::Traces(b) => (
                &b.trace_id[row],
                [b.name[row], b.status_message[row], b.events[row]],
            ),
            Batch::Metrics(_) => return true,
        };
        let arena = &batch.common().arena;
        let has = |word: &Finder<'_>| {
            let in_value = |(_, value)| matches!(value, ValueRef::Str(text) if word.find(text.as_ref()).is_some());
            texts
                .iter()
                .any(|text| word.find(arena.bytes(*text)).is_some())
                || batch.attributes().row(row, arena).any(in_value)
        };
        self.trace_ids
            .as_ref()
            .is_none_or(|ids| ids.contains(trace))
            && words.iter().all(has)
    }

    fn admits_severity(&self, severity: i64) -> bool {
        self.comparisons.iter().all(|comparison| match comparison {
            Comparison {
                column: Column::Base("severity_number"),
                op,
                value: Scalar::Int64(bound),
            } => op.holds(severity.cmp(bound)),
            _ => true,
        })
    }
}

fn names(resource: &Resource, word: &str) -> bool {
    resource.service_name.contains(word)
        || resource
            .attributes
            .iter()
            .any(|(_, value)| matches!(value, Value::Str(text) if text.contains(word)))
}

impl Comparison {
    /// Returns whether a row of the column may satisfy the comparison.
    pub(crate) fn admits(&self, column: &ArrayRef, row: usize) -> bool {
        let order = || match &self.value {
            Scalar::String(text) => Some(column.as_string_opt::<i32>()?.value(row).cmp(text)),
            Scalar::Boolean(truth) => Some(column.as_boolean_opt()?.value(row).cmp(truth)),
            Scalar::Int64(bound) => {
                let short = || Some(column.as_primitive_opt::<Int32Type>()?.value(row).into());
                let time = || {
                    Some(
                        column
                            .as_primitive_opt::<TimestampNanosecondType>()?
                            .value(row),
                    )
                };
                let long = column
                    .as_primitive_opt::<Int64Type>()
                    .map(|values| values.value(row));
                Some(long.or_else(short).or_else(time)?.cmp(bound))
            }
            Scalar::Float64(bound) => {
                // Keep the row if the comparison involves NaN or zeros of different signs. The
                // query engine decides those cases.
                let value = column.as_primitive_opt::<Float64Type>()?.value(row);
                value
                    .partial_cmp(bound)
                    .filter(|order| *order == value.total_cmp(bound))
            }
        };
        column.is_valid(row) && order().is_none_or(|order| self.op.holds(order))
    }
}

impl Op {
    fn holds(self, order: Ordering) -> bool {
        match self {
            Op::Eq => order.is_eq(),
            Op::NotEq => order.is_ne(),
            Op::Lt => order.is_lt(),
            Op::Le => order.is_le(),
            Op::Gt => order.is_gt(),
            Op::Ge => order.is_ge(),
        }
    }
}
