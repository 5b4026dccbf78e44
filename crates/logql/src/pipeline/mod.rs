//! Runs the stages of a pipeline on a line.

mod needs;
mod parser;

use std::sync::LazyLock;

use bonghwa_gotemplate::LineTemplate;
use bonghwa_timeseries::Matcher;
use regex::Regex;

use crate::filter::{LabelFilter, Unit};
use crate::line::{ERROR, ERROR_DETAILS};
use crate::{Category, Line, LineFilter, Wanted};

pub use needs::Pushdown;
pub(crate) use parser::Parser;

static COLOURS: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new("(?:\x1b\\[|\u{9b})[0-?]*[ -/]*[@-~]").ok());

/// The stages that follow a stream selector.
#[derive(Clone, Default)]
pub struct Pipeline(pub(crate) Vec<Stage>);

#[derive(Clone)]
pub(crate) enum Stage {
    Line(LineFilter),
    Label(LabelFilter),
    Parse(Parser),
    LineFormat(Box<LineTemplate>),
    LabelFormat(Vec<(String, NewValue)>),
    Decolorize,
    Drop(Vec<Matcher>),
    Keep(Vec<Matcher>),
    Unwrap(String, Unit),
}

/// The right side of an assignment in `label_format`.
#[derive(Clone)]
pub(crate) enum NewValue {
    Renamed(String),
    Template(Box<LineTemplate>),
}

impl Pipeline {
    /// Returns the pipeline `| json` for a line that looks like JSON, and otherwise `| logfmt`.
    pub fn parser_for(text: &str) -> &'static Pipeline {
        static PARSERS: LazyLock<[Pipeline; 2]> = LazyLock::new(|| {
            let logfmt = Parser::Logfmt {
                strict: false,
                keep_empty: false,
                keys: Vec::new(),
            };
            [logfmt, Parser::Json].map(|parser| Pipeline(vec![Stage::Parse(parser)]))
        });
        &PARSERS[usize::from(text.trim_start().starts_with('{'))]
    }

    /// Runs all stages, and returns whether the line passes. `now` is the current time for
    /// templates, in Unix nanoseconds.
    pub fn run(&self, line: &mut Line, wanted: &Wanted, now: i64) -> bool {
        self.0.iter().all(|stage| stage.run(line, wanted, now))
    }
}

impl Stage {
    fn run(&self, line: &mut Line, wanted: &Wanted, now: i64) -> bool {
        let listed = |list: &[Matcher], name: &str, value: &str| {
            list.iter().any(|m| m.name == name && m.matches(value))
        };
        match self {
            Stage::Line(filter) => return filter.matches(&line.text),
            Stage::Label(filter) => return filter.matches(&mut line.labels),
            Stage::Parse(parser) => parser.run(line, wanted),
            Stage::LineFormat(template) => {
                if let Some(text) = render(template, line, now) {
                    (line.text, line.envelope) = (text, None);
                }
            }
            Stage::LabelFormat(assignments) => assign(assignments, line, now),
            Stage::Decolorize => COLOURS
                .iter()
                .for_each(|codes| line.text = codes.replace_all(&line.text, "").into()),
            Stage::Drop(list) => line
                .labels
                .retain(|name, value, _| !listed(list, name, value)),
            Stage::Keep(list) => {
                line.labels.retain(|name, value, _| {
                    matches!(name, ERROR | ERROR_DETAILS) || listed(list, name, value)
                });
            }
            Stage::Unwrap(name, _) if line.labels.get(name).is_empty() => return false,
            Stage::Unwrap(name, unit) => match unit.read(line.labels.get(name)) {
                Ok(value) => line.value = value,
                Err(details) => line.labels.fail("SampleExtractionErr", &details),
            },
        }
        true
    }
}

fn assign(assignments: &[(String, NewValue)], line: &mut Line, now: i64) {
    for (name, new) in assignments {
        let value = match new {
            NewValue::Template(template) => render(template, line, now),
            NewValue::Renamed(old) => {
                let value = line.labels.find(old).map(str::to_owned);
                line.labels.retain(|name, _, _| name != old);
                value
            }
        };
        if let Some(value) = value {
            line.labels.set(name, &value, Category::Parsed);
        }
    }
}

fn render(template: &LineTemplate, line: &mut Line, now: i64) -> Option<String> {
    let labels = Vec::from_iter(line.labels.iter().map(|(name, value, _)| (name, value)));
    let rendered = template.render(&line.text, line.time, now, &labels);
    rendered
        .map_err(|error| line.labels.fail("TemplateFormatErr", &error.to_string()))
        .ok()
}
