//! Detects the fields of log lines: their structured metadata, and the keys in JSON or logfmt
//! bodies.

use std::collections::{BTreeMap, BTreeSet};

use crate::filter::Unit;
use crate::{Category, EXTRACTED, Line, json, logfmt, push_label_name};

const MAX_FIELDS: usize = 5_000;
const MAX_NAME_BYTES: usize = 1_024;

/// The fields that were detected in log lines, by label name.
#[derive(Default)]
pub struct Fields(pub BTreeMap<String, Field>);

/// A field that a query can filter by.
#[derive(Default)]
pub struct Field {
    /// The distinct values of the field.
    pub values: BTreeSet<String>,
    /// The parser stages that extract the field. Structured metadata needs no parser.
    pub parsers: BTreeSet<&'static str>,
    /// The keys that lead to the field in JSON.
    pub path: Vec<String>,
}

impl Fields {
    /// Adds the fields of a line.
    pub fn add(&mut self, line: &Line) {
        for (name, value) in line.labels.of(&[Category::Metadata]) {
            self.add_value(name, value);
        }
        if self.add_json(line, &line.text, &mut Vec::new()).is_err() {
            // Accept only keys that start like a name, because `=` also occurs in lines that are
            // not logfmt.
            let is_name = |key: &str| key.starts_with(|c: char| c.is_alphabetic() || c == '_');
            for (key, value) in logfmt::pairs(&line.text)
                .flatten()
                .filter(|(key, _)| is_name(key))
            {
                self.add_parsed(line, "logfmt", &[key.to_owned()], &value);
            }
        }
        for (name, value) in line
            .labels
            .of(&[Category::Parsed])
            .filter(|(name, _)| !name.starts_with("__"))
        {
            self.add_value(name, value);
        }
    }

    fn add_json(&mut self, line: &Line, object: &str, path: &mut Vec<String>) -> json::Outcome {
        json::members(object, &mut |key, raw| {
            path.push(key.to_owned());
            let fits = path.len() <= json::MAX_DEPTH
                && path.iter().map(String::len).sum::<usize>() <= MAX_NAME_BYTES;
            if fits
                && !raw.starts_with('[')
                && self.add_json(line, raw, path).is_err()
                && let Some(field) = self.add_parsed(line, "json", path, &json::text(raw))
            {
                field.path.clone_from(path);
            }
            path.pop();
        })
    }

    fn add_parsed(
        &mut self,
        line: &Line,
        parser: &'static str,
        keys: &[String],
        value: &str,
    ) -> Option<&mut Field> {
        let mut name = String::new();
        keys.iter().for_each(|key| push_label_name(&mut name, key));
        if line
            .labels
            .iter()
            .any(|(stored, _, category)| category != Category::Parsed && stored == name)
        {
            name.push_str(EXTRACTED);
        }
        let field = self.add_value(&name, value)?;
        field.parsers.insert(parser);
        Some(field)
    }

    fn add_value(&mut self, name: &str, value: &str) -> Option<&mut Field> {
        if name.is_empty()
            || value.is_empty()
            || self.0.len() >= MAX_FIELDS && !self.0.contains_key(name)
        {
            return None;
        }
        let field = self.0.entry(name.to_owned()).or_default();
        field.values.insert(value.to_owned());
        Some(field)
    }
}

impl Field {
    /// Returns Loki's name for the narrowest type that fits all values.
    pub fn type_name(&self) -> &'static str {
        let all = |fits: fn(&str) -> bool| self.values.iter().all(|value| fits(value));
        match () {
            () if all(|value| value.parse::<i64>().is_ok()) => "int",
            () if all(|value| value.parse().is_ok_and(f64::is_finite)) => "float",
            () if all(|value| value.to_lowercase().parse::<bool>().is_ok()) => "boolean",
            () if all(|value| Unit::Duration.read(value).is_ok()) => "duration",
            () if all(|value| Unit::Bytes.read(value).is_ok()) => "bytes",
            () => "string",
        }
    }
}
