//! Finds out what a pipeline reads, and which of its filters can run on stored columns.

use bonghwa_gotemplate::LineTemplate;
use bonghwa_timeseries::{MatchOp, Matcher};

use super::{NewValue, Parser, Pipeline, Stage};
use crate::filter::LabelFilter;
use crate::line::{ERROR, ERROR_DETAILS};
use crate::{LineFilter, Wanted};

/// A pipeline, split into filters that can run directly on stored columns, and stages that must run
/// line by line.
#[derive(Default)]
pub struct Pushdown {
    /// Filters on stored labels.
    pub matchers: Vec<Matcher>,
    /// Line filters that can run directly on the stored log body.
    pub filters: Vec<LineFilter>,
    /// Copies of the `name="value"` filters that run line by line, before any stage reformats the
    /// line or its labels.
    pub parsed: Vec<Matcher>,
    /// The stages that must run line by line.
    pub rest: Pipeline,
}

impl Pipeline {
    /// Separates the filters that can run on stored columns from the other stages. `output` names
    /// the labels that the caller reads after the last stage.
    pub fn split(&self, output: &Wanted) -> Pushdown {
        let (mut split, needs_labels) = (Pushdown::default(), self.wanted(output) != Wanted::NONE);
        for stage in &self.0 {
            let before = |test: fn(&Stage) -> bool| split.rest.0.iter().any(test);
            match stage {
                // Grafana's query builder adds an empty filter to every query.
                Stage::Line(filter)
                    if filter.texts().is_some_and(|any| any[0].needle().is_empty()) =>
                {
                    continue;
                }
                Stage::Parse(_) if !needs_labels && !stage.changes_text() => continue,
                Stage::Line(filter) if !before(Stage::changes_text) => {
                    split.filters.push(filter.clone());
                    continue;
                }
                Stage::Label(LabelFilter::Text(matcher))
                    if !matches!(&*matcher.name, ERROR | ERROR_DETAILS) =>
                {
                    if !before(|stage| !matches!(stage, Stage::Label(_))) {
                        split.matchers.push(matcher.clone());
                        continue;
                    }
                    let is_formatted = before(|stage| {
                        stage.changes_text() || matches!(stage, Stage::LabelFormat(_))
                    });
                    if matcher.op == MatchOp::Equal && !matcher.value.is_empty() && !is_formatted {
                        split.parsed.push(matcher.clone());
                    }
                }
                _ => {}
            }
            split.rest.0.push(stage.clone());
        }
        split
    }

    /// Returns the labels that the stages or the caller read.
    pub fn wanted(&self, output: &Wanted) -> Wanted {
        let mut wanted = output.clone();
        for stage in &self.0 {
            match stage {
                Stage::Label(filter) => filter.add_names(&mut wanted),
                Stage::Unwrap(name, _) => wanted.add(name),
                Stage::LabelFormat(assignments) => {
                    assignments.iter().for_each(|(_, new)| match new {
                        NewValue::Renamed(old) => wanted.add(old),
                        NewValue::Template(_) => {}
                    })
                }
                _ => {}
            }
        }
        for template in self.templates() {
            let Some(names) = template.labels() else {
                return Wanted::All;
            };
            names.iter().for_each(|name| wanted.add(name));
        }
        wanted
    }

    /// Returns whether a stage uses or changes a line's text or time. If none does, the result
    /// depends only on the labels.
    pub fn reads_line(&self) -> bool {
        self.0
            .iter()
            .any(|stage| stage.changes_text() || matches!(stage, Stage::Line(_) | Stage::Parse(_)))
            || self
                .templates()
                .any(|template| template.reads_line() || template.reads_time())
    }

    /// Returns whether a stage can drop a line.
    pub fn filters(&self) -> bool {
        self.0
            .iter()
            .any(|stage| matches!(stage, Stage::Line(_) | Stage::Label(_) | Stage::Unwrap(..)))
    }

    /// Returns whether the pipeline has the stage `json`.
    pub fn parses_json(&self) -> bool {
        self.0
            .iter()
            .any(|stage| matches!(stage, Stage::Parse(Parser::Json | Parser::JsonPaths(_))))
    }

    /// Returns the templates of all stages.
    pub fn templates(&self) -> impl Iterator<Item = &LineTemplate> {
        self.0.iter().flat_map(|stage| match stage {
            Stage::LineFormat(template) => vec![&**template],
            Stage::LabelFormat(assignments) => {
                Vec::from_iter(assignments.iter().filter_map(|(_, new)| match new {
                    NewValue::Template(template) => Some(&**template),
                    NewValue::Renamed(_) => None,
                }))
            }
            _ => Vec::new(),
        })
    }
}

impl Stage {
    fn changes_text(&self) -> bool {
        matches!(
            self,
            Stage::LineFormat(_) | Stage::Decolorize | Stage::Parse(Parser::Unpack)
        )
    }
}
