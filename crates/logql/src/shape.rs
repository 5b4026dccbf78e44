//! The shape of a log line: its text without numbers, ids, addresses and quoted text.

use std::sync::LazyLock;

use regex::Regex;

/// Matches ids and addresses: words with a digit or `@`, including words attached by punctuation.
/// Also matches words such as `<init>`, which a LogQL pattern would mistake for a capture.
const ID: &str =
    "<[A-Za-z0-9_]+>|(?:[A-Za-z0-9_]+[-.:/])*[A-Za-z0-9_]*[0-9@](?:[-.:/+~]?[A-Za-z0-9_@])*";
/// A LogQL pattern describes only this many leading bytes of a line.
const PATTERN_BYTES: usize = 1_000;

static IDS: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(ID).ok());
static VARIABLE: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(&format!(r#""[^"]*"|\B'[^']*'|{ID}"#)).ok());

/// The constant parts of a log line. The variable text between them is left out.
pub struct Shape<'a>(Vec<&'a str>);

impl<'a> Shape<'a> {
    /// Extracts the constant parts from the start of a text's first line.
    pub fn of(text: &'a str) -> Self {
        let start = &text[..text.floor_char_boundary(PATTERN_BYTES)];
        let first = start.trim_start().lines().next().unwrap_or_default();
        match VARIABLE.as_ref() {
            Some(variable) => Shape(variable.split(first).collect()),
            None => Shape(vec![first]),
        }
    }

    /// Returns the words of the constant parts. Lists of different lengths have the same words.
    pub fn words(&self) -> impl Iterator<Item = &'a str> {
        let words = self
            .0
            .iter()
            .flat_map(|part| part.split(|c: char| !c.is_alphabetic()));
        words.filter(|word| !word.is_empty())
    }

    /// Returns a pattern for LogQL's `|>` filter: the line with `<_>` in place of variable text,
    /// such as numbers and ids.
    pub fn logql(text: &str) -> Option<String> {
        let first = text[..text.floor_char_boundary(PATTERN_BYTES)]
            .lines()
            .next()?;
        // In JSON and logfmt, quoted text is often constant, so it stays in the pattern.
        let variable = if first.contains("\":") || first.contains("=\"") {
            &IDS
        } else {
            &VARIABLE
        };
        let parts = variable.as_ref()?.split(first);
        let mut parts = parts.chain((first.len() < text.len()).then_some(""));
        let mut pattern = parts.next()?.to_owned();
        for part in parts {
            pattern.extend([if pattern.ends_with("<_>") { "" } else { "<_>" }, part]);
        }
        pattern.contains(char::is_alphabetic).then_some(pattern)
    }

    /// Formats the constant parts of the log line for display.
    pub fn shown(&self) -> String {
        self.0.join("<id>")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_parts_are_masked() {
        let shape =
            Shape::of("can't bill 'Kim' a@b.c at 10.0.0.1:80, 5% of abcd-12ef: no_rate\n at x");
        assert_eq!(
            shape.shown(),
            "can't bill <id> <id> at <id>, <id>% of <id>: no_rate"
        );
        assert_eq!(
            Vec::from_iter(Shape::of("ids [1, 2] failed").words()),
            ["ids", "failed"]
        );
    }
}
