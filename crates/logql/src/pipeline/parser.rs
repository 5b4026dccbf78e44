//! The stages that extract labels from a line.

use regex::Regex;

use crate::json::{self, Outcome, Path};
use crate::pattern::Pattern;
use crate::{Category, Line, Wanted, logfmt, push_label_name};

#[derive(Clone, Debug)]
pub(crate) enum Parser {
    Json,
    /// The `json` stage with arguments. It extracts each listed label from the given JSON path.
    JsonPaths(Vec<(String, Path)>),
    /// The `logfmt` stage. It extracts the listed keys as labels, or all keys if the list is empty.
    Logfmt {
        strict: bool,
        keep_empty: bool,
        keys: Vec<(String, String)>,
    },
    Regexp(Regex),
    Pattern(Pattern),
    Unpack,
}

impl Parser {
    pub fn run(&self, line: &mut Line, wanted: &Wanted) {
        if let Err(details) = self.extract(line, wanted) {
            let error = if matches!(self, Parser::Logfmt { .. }) {
                "LogfmtParserErr"
            } else {
                "JSONParserErr"
            };
            line.labels.fail(error, &details);
        }
    }

    fn extract(
        &self,
        Line {
            text,
            labels,
            envelope,
            ..
        }: &mut Line,
        wanted: &Wanted,
    ) -> Outcome {
        let (object, mut name) = (envelope.as_ref().unwrap_or(text), String::new());
        let mut add = |name: &str, value: &str| {
            if wanted.has(name) {
                labels.add(name, value, Category::Parsed);
            }
        };
        match self {
            Parser::Json => json::members(object, &mut |key, raw| {
                json::flatten(&mut name, key, raw, &mut |name, raw| {
                    if wanted.has(name) && !raw.starts_with('[') {
                        add(name, &json::text(raw));
                    }
                });
            })?,
            Parser::JsonPaths(_) if !object.trim_start().starts_with(['{', '[']) => {
                Err("the line is not JSON")?
            }
            Parser::JsonPaths(paths) => {
                paths.iter().for_each(|(name, path)| {
                    add(name, &json::text(path.find(object).unwrap_or_default()))
                });
            }
            Parser::Logfmt {
                strict,
                keep_empty,
                keys,
            } => {
                keys.iter().for_each(|(label, _)| add(label, ""));
                for pair in logfmt::pairs(text).filter(|pair| *strict || pair.is_ok()) {
                    let (key, value) = pair?;
                    name.clear();
                    push_label_name(&mut name, key);
                    if keys.is_empty() && (*keep_empty || !value.is_empty()) {
                        add(&name, &value);
                    }
                    keys.iter()
                        .filter(|(_, own)| own == key || *own == name)
                        .for_each(|(label, _)| add(label, &value));
                }
            }
            Parser::Regexp(regex) => {
                let Some(captures) = regex.captures(text) else {
                    return Ok(());
                };
                for (name, found) in regex.capture_names().zip(captures.iter()) {
                    name.inspect(|name| add(name, found.map_or("", |found| found.as_str())));
                }
            }
            Parser::Pattern(pattern) => pattern.extract(text, add),
            Parser::Unpack => {
                let mut entry = None;
                json::members(text, &mut |key, raw| {
                    entry = entry.or((key == "_entry").then_some(raw))
                })?;
                let Some(entry) = entry.map(|raw| json::text(raw).into_owned()) else {
                    return Ok(());
                };
                json::members(&std::mem::replace(text, entry), &mut |key, raw| {
                    if key != "_entry" && raw.starts_with('"') {
                        json::flatten(&mut name, key, raw, &mut |name, raw| {
                            add(name, &json::text(raw))
                        });
                    }
                })?;
            }
        }
        Ok(())
    }
}
