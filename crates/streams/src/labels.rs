//! Turns the columns of a record into labels, as Loki does for OTLP.

use bonghwa_block::{AttributeScope, Column};
use bonghwa_logql::{Category, LabelSet, json, push_label_name};
use bonghwa_wire::loki::is_stream_label;
use serde_json::{Value, json};

use crate::cells::Cells;
use crate::{BODY, RESOURCE, Table};

/// The fields of a log record that become structured metadata, as pairs of label name and column
/// name.
pub(crate) const FIELDS: [(&str, &str); 10] = [
    ("trace_id", "trace_id"),
    ("span_id", "span_id"),
    ("severity_text", "severity_text"),
    ("severity_number", "severity_number"),
    ("observed_timestamp", "observed_time"),
    ("event_name", "event_name"),
    ("flags", "flags"),
    ("scope_name", "scope_name"),
    ("scope_version", "scope_version"),
    ("detected_level", "detected_level"),
];

/// The fields that show that a log record came through OTLP. Records from Loki's push API have
/// neither.
pub(crate) const OTLP_FIELDS: [&str; 2] = ["observed_timestamp", "scope_name"];

/// Returns the label name of an attribute.
pub(crate) fn name_of(key: &str) -> String {
    let mut name = String::new();
    push_label_name(&mut name, key);
    name
}

enum Source {
    Attribute(String, Category),
    /// A JSON object of attributes.
    Object {
        of_resource: bool,
    },
    /// A field of the log record, such as its trace id. It is ignored if an attribute has the same
    /// name.
    Field(&'static str),
}

/// Reads the labels of log records from the given columns.
pub(crate) struct LabelReader<'a> {
    sources: Vec<(Source, Cells<'a>)>,
    name: String,
}

fn category(of_resource: bool, key: &str) -> Category {
    if of_resource && is_stream_label(key) {
        Category::Stream
    } else {
        Category::Metadata
    }
}

impl<'a> LabelReader<'a> {
    pub fn new(table: &'a Table, columns: &[Column]) -> Self {
        let source = |column: &Column| match column {
            Column::Attribute { scope, key, .. } => Source::Attribute(
                name_of(key),
                category(*scope == AttributeScope::Resource, key),
            ),
            Column::Base(name @ "service_name") => {
                Source::Attribute((*name).into(), Category::Stream)
            }
            _ => match FIELDS.iter().find(|(_, own)| Column::Base(own) == *column) {
                Some((name, _)) => Source::Field(name),
                None => Source::Object {
                    of_resource: *column == RESOURCE,
                },
            },
        };
        LabelReader {
            sources: columns
                .iter()
                .map(|c| (source(c), table.cells(c)))
                .collect(),
            name: String::new(),
        }
    }

    /// Clears `labels`, and fills it with the labels of a row.
    pub fn read(&mut self, row: usize, labels: &mut LabelSet) {
        let mut digits = itoa::Buffer::new();
        labels.clear();
        for (source, cells) in &self.sources {
            match (source, cells.get(row, &mut digits)) {
                (_, "") => {}
                (Source::Attribute(name, category), value) => labels.add(name, value, *category),
                (Source::Field(name), _) if labels.find(name).is_some() => {}
                (Source::Field(name), value) => {
                    let is_hidden = name.starts_with("severity_") && self.looks_pushed(row);
                    labels.add(
                        name,
                        value,
                        if is_hidden {
                            Category::Hidden
                        } else {
                            Category::Metadata
                        },
                    );
                }
                (Source::Object { of_resource }, object) => {
                    let _written_by_us = json::members(object, &mut |key, raw| {
                        let mut add = |name: &str, raw: &str| {
                            if !(*of_resource && name == "service_name") && raw != "\"\"" {
                                labels.add(name, &json::text(raw), category(*of_resource, key));
                            }
                        };
                        match ["{\"bytesValue\":", "{\"doubleValue\":"]
                            .iter()
                            .any(|marker| raw.starts_with(marker))
                        {
                            true => add(&name_of(key), raw),
                            false => json::flatten(&mut self.name, key, raw, &mut add),
                        }
                    });
                }
            }
        }
    }

    /// Returns whether a row seems to come from Loki's push API, because it has no observed time
    /// and no scope name. The severity of such a row was inferred by Bonghwa, not set by the
    /// sender.
    fn looks_pushed(&self, row: usize) -> bool {
        let mut signs = self
            .sources
            .iter()
            .filter(|(s, _)| matches!(s, Source::Field(name) if OTLP_FIELDS.contains(name)));
        signs.all(|(_, cells)| cells.get(row, &mut itoa::Buffer::new()).is_empty())
    }
}

/// Rebuilds the JSON line in which the Collector's `loki` exporter sent a record.
pub(crate) fn envelope(table: &Table, row: usize) -> String {
    let text =
        |name| Some(table.cells(&Column::Base(name)).text(row)).filter(|text| !text.is_empty());
    let object = |name| {
        serde_json::from_str::<Value>(text(name)?)
            .ok()
            .filter(Value::is_object)
    };
    let body = object("body").filter(|_| text("body_type") != Some("string"));
    let envelope = json!({
        "body": body.unwrap_or_else(|| table.cells(&BODY).text(row).into()),
        "traceid": text("trace_id"),
        "spanid": text("span_id"),
        "severity": text("severity_text"),
        "attributes": object("attributes"),
        "resources": object("resource"),
        "instrumentation_scope": { "name": text("scope_name"), "version": text("scope_version") },
    });
    envelope.to_string()
}
