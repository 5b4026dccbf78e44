//! `compare()` counts the values of all attributes, separately for the selected spans and for the others.

use std::collections::BTreeSet;

use foldhash::HashMap;

use crate::series::Series;
use crate::{Value, typed_labels};

const META: &str = "__meta_type";
/// The number of distinct values that are counted for an attribute. Further values count only in the total.
const MAX_VALUES: usize = 1_000;

/// The attributes by name, first for the other spans and then for the selected spans.
#[derive(Default)]
pub(crate) struct Compared([HashMap<String, Attribute>; 2]);

struct Attribute {
    /// The series that counts all spans with the attribute.
    total: usize,
    /// The number of distinct values so far.
    values: usize,
}

impl Compared {
    /// Counts one attribute of a span that starts at a time.
    pub fn add(&mut self, series: &mut Series, time: i64, is_selected: bool, name: &str, value: Value<'_>) {
        let [group, total] =
            if is_selected { ["selection", "selection_total"] } else { ["baseline", "baseline_total"] };
        let known = &mut self.0[usize::from(is_selected)];
        let attribute = match known.get_mut(name) {
            _ if value == Value::Nil => return,
            Some(attribute) => attribute,
            None => {
                let total = series.number(&[(META, Value::Keyword(total)), (name, Value::Nil)]);
                known.entry(name.into()).or_insert(Attribute { total, values: 0 })
            }
        };
        let labels = [(META, Value::Keyword(group)), (name, value)];
        let own = series.find(&labels).or_else(|| {
            attribute.values += 1;
            (attribute.values <= MAX_VALUES).then(|| series.number(&labels))
        });
        for number in own.into_iter().chain([attribute.total]) {
            series.cell(number, time).into_iter().for_each(|cell| series.cells[cell].count += 1.0);
        }
    }
}

/// Keeps the series of the most frequent values of each attribute. An attribute that had more gets an error series.
pub(crate) fn keep_most_frequent(series: &mut Series, numbers: &mut Vec<usize>, top: usize) {
    let spans = |number| series.cells_of(number).flatten().map(|cell| cell.count as i64).sum::<i64>();
    numbers.sort_by_cached_key(|number| (-spans(*number), &series.labels[*number]));
    let (mut counts, mut cut) = (HashMap::default(), BTreeSet::new());
    numbers.retain(|number| {
        let labels = &series.labels[*number];
        let name = typed_labels(labels).map(|(name, _)| name).find(|name| *name != META).unwrap_or_default();
        let count: &mut usize = counts.entry((labels.get(META), name)).or_default();
        *count += 1;
        cut.extend((*count > top).then(|| name.to_owned()));
        *count <= top
    });
    let error =
        |name: &String| series.number(&[("__meta_error", Value::Keyword("__too_many_values__")), (name, Value::Nil)]);
    numbers.extend(cut.iter().map(error));
}
