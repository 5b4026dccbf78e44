//! Computes the label `detected_level`. It tries a log record's attributes first, then its
//! severity, then its body.

use std::sync::Arc;

use arrow_array::{DictionaryArray, Int32Array, StringArray};
use bonghwa_logql::LabelSet;
use bonghwa_wire::loki::level::{self, Level};

use crate::cells::FEW;
use crate::labels::LabelReader;
use crate::{BODY, Keys, LEVEL, Table};

/// The names of the log levels. Each level from `trace` to `fatal` covers four OpenTelemetry
/// severity numbers.
const LEVELS: [&str; 8] = [
    "unknown", "trace", "debug", "info", "warn", "error", "fatal", "critical",
];
const UNKNOWN: i32 = 0;
const CRITICAL: i32 = 7;

/// If a label with this name can hold the log level, returns its priority. The lowest number wins.
pub(crate) fn level_key(label: &str) -> Option<usize> {
    let spelled = label.bytes().map(|byte| byte.to_ascii_lowercase());
    level::KEYS.iter().position(|key| {
        key.bytes()
            .map(|b| if b == b'.' { b'_' } else { b })
            .eq(spelled.clone())
    })
}

fn code(level: Option<Level>) -> i32 {
    match level {
        Some((word, _)) if word.starts_with(['c', 'C']) => CRITICAL,
        Some((_, severity @ 1..=24)) => severity.div_ceil(4).into(),
        _ => UNKNOWN,
    }
}

fn in_labels(labels: &LabelSet) -> Option<Level> {
    let named = labels.iter().filter_map(|(name, value, from)| {
        Some(((from as u8, level_key(name)?), level::named(value)?))
    });
    named
        .min()
        .map(|(_, level)| level)
        .or_else(|| Some((String::new(), labels.get("severity_number").parse().ok()?)))
}

impl Table {
    /// Computes each row's log level, and adds the column [`LEVEL`]. Returns false if the log
    /// bodies must be loaded first.
    pub fn add_levels(&mut self, keys: &Keys) -> bool {
        let (columns, mut labels) = (keys.level_columns(), LabelSet::default());
        let (classes, mut reader) = (self.classes(&columns), LabelReader::new(self, &columns));
        let of_class = Vec::from_iter(classes.first_rows.iter().map(|row| {
            reader.read(*row, &mut labels);
            code(in_labels(&labels))
        }));
        let mut keys = Vec::from_iter(classes.of_row.into_iter().map(|class| class as i32));
        let mut values = Vec::from_iter(of_class.iter().map(|code| LEVELS[*code as usize]));
        if of_class.contains(&UNKNOWN) || of_class.len() > FEW {
            if of_class.contains(&UNKNOWN) && self.get(&BODY).is_none() {
                return false;
            }
            let body = self.texts(&BODY);
            for (row, key) in keys.iter_mut().enumerate() {
                *key = Some(of_class[*key as usize])
                    .filter(|code| *code != UNKNOWN)
                    .unwrap_or_else(|| code(level::in_line(body(row))));
            }
            values = LEVELS.into();
        }
        let levels =
            DictionaryArray::new(Int32Array::from(keys), Arc::new(StringArray::from(values)));
        self.columns.push((LEVEL, Arc::new(levels)));
        true
    }
}
