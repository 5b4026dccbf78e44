//! Conditions on labels, as Alertmanager writes them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use bonghwa_promconfig::Text;
use bonghwa_timeseries::{MatchOp, Matcher};
use regex::Regex;

use crate::Labels;
use crate::error::{AlertingError, Result};

/// One matcher and the comma after it. Names and values may stand in double quotes, or without any.
static ONE: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let quoted = r#""(?:[^"\\]|\\.)*""#;
    Regex::new(&format!(
        r#"^({quoted}|[^\s=!~,"{{}}]+)\s*(=~|!~|!=|=)\s*({quoted}|[^,"]*?)\s*(?:,\s*|$)"#
    ))
    .ok()
});

/// Conditions that must all hold.
#[derive(Clone, Debug, Default)]
pub struct Matchers(pub(crate) Vec<Matcher>);

impl Matchers {
    /// Reads texts such as `severity=critical` and `{team=~"a|b", env!="dev"}`.
    pub fn parse(texts: &[String]) -> Result<Self> {
        let mut all = Vec::new();
        for text in texts.iter().map(|text| text.trim()) {
            let mut rest = text
                .strip_prefix('{')
                .and_then(|inner| inner.strip_suffix('}'))
                .unwrap_or(text)
                .trim();
            while !rest.is_empty() {
                let found = ONE.as_ref().and_then(|one| one.captures(rest));
                let found = found.ok_or_else(|| AlertingError::Matcher(text.into()))?;
                let others = [MatchOp::NotEqual, MatchOp::Regex, MatchOp::NotRegex];
                let op = others
                    .into_iter()
                    .find(|op| op.as_str() == &found[2])
                    .unwrap_or(MatchOp::Equal);
                let matcher = Matcher::new(unquoted(&found[1]), op, unquoted(&found[3]));
                all.push(matcher.map_err(AlertingError::Pattern)?);
                rest = &rest[found[0].len()..];
            }
        }
        Ok(Matchers(all))
    }

    /// Joins a list of matchers with the older keys `match` and `match_re`.
    pub(crate) fn configured(texts: &[String], equal: Older, regex: Older) -> Result<Self> {
        let Matchers(mut all) = Self::parse(texts)?;
        all.extend(
            equal
                .into_iter()
                .map(|(name, value)| Matcher::equal(name, value.0)),
        );
        for (name, Text(pattern)) in regex {
            // Alertmanager shows the anchors in group keys, and receivers match incidents by those
            // keys.
            let matcher = Matcher::new(name, MatchOp::Regex, format!("^(?:{pattern})$"));
            all.push(matcher.map_err(AlertingError::Pattern)?);
        }
        all.sort_by(|a, b| (&a.name, &a.value).cmp(&(&b.name, &b.value)));
        Ok(Matchers(all))
    }

    /// Returns whether the labels meet all conditions. A missing label is empty.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.0
            .iter()
            .all(|matcher| matcher.matches(labels.get(&matcher.name).map_or("", String::as_str)))
    }
}

/// The value of `match` or `match_re`.
pub(crate) type Older = BTreeMap<String, Text>;

impl fmt::Display for Matchers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{{{}}}",
            self.0
                .iter()
                .map(Matcher::to_string)
                .collect::<Vec<_>>()
                .join(",")
        )
    }
}

/// Unescapes `\\`, `\"` and `\n`. Other backslashes stay, so that `\d` works in a pattern.
fn unquoted(text: &str) -> String {
    let inner = text
        .strip_prefix('"')
        .and_then(|inner| inner.strip_suffix('"'))
        .unwrap_or(text);
    inner
        .split(r"\\")
        .map(|part| part.replace("\\\"", "\"").replace(r"\n", "\n"))
        .collect::<Vec<_>>()
        .join("\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_braces_are_optional() {
        let parse =
            |text: &str| Matchers::parse(&[text.into()]).map(|matchers| matchers.to_string());
        assert_eq!(parse("a = b c").unwrap(), r#"{a="b c"}"#);
        assert_eq!(
            parse(r#"{ a=~"\d,\"", b!=, c!~x|y }"#).unwrap(),
            r#"{a=~"\\d,\"",b!="",c!~"x|y"}"#
        );
        for wrong in ["a", "=b", "a=\"b", "a=~(", "{a=b"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
