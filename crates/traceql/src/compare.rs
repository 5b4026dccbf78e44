//! Implements `compare()`. It counts how often each attribute value occurs, separately for the
//! selected spans and for all other spans (the baseline).

use std::collections::BTreeSet;

use foldhash::HashMap;

use crate::series::Series;
use crate::{Field, Scope, Value, typed_labels};

const META: &str = "__meta_type";
/// The number of distinct values that are counted for an attribute. Further values count only in
/// the total.
const MAX_VALUES: usize = 1_000;

/// The counts for one group of spans: either the selection or the baseline.
pub(crate) struct Compared {
    group: &'static str,
    attributes: HashMap<String, Attribute>,
    /// A cache from the JSON of a resource's attributes to the indexes of the series that count
    /// those attributes.
    resources: HashMap<String, Vec<usize>>,
}

struct Attribute {
    /// The series that counts all spans with the attribute.
    total: usize,
    /// The number of distinct values so far.
    values: usize,
}

impl Compared {
    pub fn new(group: &'static str) -> Self {
        Compared {
            group,
            attributes: HashMap::default(),
            resources: HashMap::default(),
        }
    }

    /// Counts the value of one span field, in the step that contains the span's start `time`. If
    /// the field is a JSON object with all attributes of a scope, each attribute is counted
    /// separately.
    pub fn add(
        &mut self,
        series: &mut Series,
        time: i64,
        (name, field): (&str, &Field),
        value: Value<'_>,
    ) {
        let (Field::Attributes(scope), Value::Text(json)) = (field, &value) else {
            return self
                .series_of(series, name, value)
                .into_iter()
                .flatten()
                .for_each(|number| count(series, number, time));
        };
        if let Some(numbers) = self
            .resources
            .get(&**json)
            .filter(|_| *scope == Scope::Resource)
        {
            return numbers
                .iter()
                .for_each(|number| count(series, *number, time));
        }
        let object: serde_json::Map<_, _> = serde_json::from_str(json).unwrap_or_default();
        let numbers = object.iter().flat_map(|(key, value)| {
            self.series_of(series, &[name, ".", key].concat(), Value::from_json(value))
        });
        let numbers = Vec::from_iter(numbers.flatten());
        numbers
            .iter()
            .for_each(|number| count(series, *number, time));
        if *scope == Scope::Resource && self.resources.len() < MAX_VALUES {
            series.bytes += 2 * json.len();
            self.resources.insert(json.to_string(), numbers);
        }
    }

    /// Returns the indexes of two series. The first counts all spans with this attribute, and the
    /// second counts the spans where it has this value.
    fn series_of(
        &mut self,
        series: &mut Series,
        name: &str,
        value: Value<'_>,
    ) -> [Option<usize>; 2] {
        let attribute = match self.attributes.get_mut(name) {
            _ if value == Value::Nil => return [None; 2],
            Some(attribute) => attribute,
            None => {
                let total = series.number(&[
                    (META, Value::Text(format!("{}_total", self.group).into())),
                    (name, Value::Nil),
                ]);
                self.attributes
                    .entry(name.into())
                    .or_insert(Attribute { total, values: 0 })
            }
        };
        let labels = [(META, Value::Keyword(self.group)), (name, value)];
        let own = series.find(&labels).or_else(|| {
            attribute.values += 1;
            (attribute.values <= MAX_VALUES).then(|| series.number(&labels))
        });
        [Some(attribute.total), own]
    }
}

fn count(series: &mut Series, number: usize, time: i64) {
    if let Some(cell) = series.cell(number, time) {
        series.cells[cell].count += 1;
    }
}

/// Keeps only the series for the `top` most frequent values of each attribute. If an attribute has
/// more values than that, adds a series labelled `__meta_error="__too_many_values__"` to report
/// this.
pub(crate) fn keep_most_frequent(series: &mut Series, numbers: &mut Vec<usize>, top: usize) {
    let spans = |number| {
        series
            .cells_of(number)
            .flatten()
            .map(|cell| cell.count as i64)
            .sum::<i64>()
    };
    numbers.sort_by_cached_key(|number| (-spans(*number), &series.labels[*number]));
    let (mut counts, mut cut) = (HashMap::default(), BTreeSet::new());
    numbers.retain(|number| {
        let labels = &series.labels[*number];
        let name = typed_labels(labels)
            .map(|(name, _)| name)
            .find(|name| *name != META)
            .unwrap_or_default();
        let count: &mut usize = counts.entry((labels.get(META), name)).or_default();
        *count += 1;
        cut.extend((*count > top).then(|| name.to_owned()));
        *count <= top
    });
    let error = |name: &String| {
        series.number(&[
            ("__meta_error", Value::Keyword("__too_many_values__")),
            (name, Value::Nil),
        ])
    };
    numbers.extend(cut.iter().map(error));
}
