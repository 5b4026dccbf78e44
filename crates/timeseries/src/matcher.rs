//! Label matchers, and the compilation of their regular expressions.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use regex::{Regex, RegexBuilder};

use crate::plain::Plain;
use crate::re2;

/// The operator of a label matcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MatchOp {
    /// `=`: the label equals the value.
    Equal,
    /// `!=`: the label differs from the value.
    NotEqual,
    /// `=~`: the whole value matches, and `.` matches a newline too.
    Regex,
    /// `!~`: the label does not match the regular expression.
    NotRegex,
}

impl MatchOp {
    /// Returns the operator as written in a query.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Regex => "=~",
            Self::NotRegex => "!~",
        }
    }
}

/// A condition on one label. A label that is not there has an empty value.
#[derive(Clone, Debug)]
pub struct Matcher {
    /// The name of the label to test.
    pub name: String,
    /// The operator that compares the label with the value.
    pub op: MatchOp,
    /// The value or pattern as it was written.
    pub value: String,
    pattern: Option<Arc<Pattern>>,
}

/// A regular expression that must match a whole label value.
#[derive(Debug)]
pub(crate) enum Pattern {
    /// The pattern has only literals and wildcards, so it needs no automaton.
    Plain(Plain),
    Regex(Regex),
}

impl Matcher {
    /// Creates a matcher. Fails if the regular expression is invalid.
    pub fn new(
        name: impl Into<String>,
        op: MatchOp,
        value: impl Into<String>,
    ) -> Result<Self, String> {
        let value = value.into();
        let pattern = match op {
            MatchOp::Equal | MatchOp::NotEqual => None,
            MatchOp::Regex | MatchOp::NotRegex => Some(anchored(&value)?),
        };
        Ok(Self {
            name: name.into(),
            op,
            value,
            pattern,
        })
    }

    /// Creates the matcher `name="value"`.
    pub fn equal(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            op: MatchOp::Equal,
            value: value.into(),
            pattern: None,
        }
    }

    /// Returns whether a label value matches.
    pub fn matches(&self, value: &str) -> bool {
        let regex = || {
            self.pattern
                .as_ref()
                .is_some_and(|pattern| pattern.matches(value))
        };
        match self.op {
            MatchOp::Equal => self.value == value,
            MatchOp::NotEqual => self.value != value,
            MatchOp::Regex => regex(),
            MatchOp::NotRegex => !regex(),
        }
    }

    /// Returns alternative lists of substrings. Every matching value contains all parts of one
    /// list. Returns `None` if no substring is required.
    pub fn parts(&self) -> Option<Vec<Vec<ValuePart<'_>>>> {
        let whole = |text| {
            vec![ValuePart {
                text,
                starts: true,
                ends: true,
            }]
        };
        match self.op {
            MatchOp::Equal => Some(vec![whole(self.value.as_str())]),
            MatchOp::Regex => match self.plain()? {
                Plain::OneOf(values) => {
                    Some(values.iter().map(|value| whole(value.as_str())).collect())
                }
                Plain::Around { prefix, suffix, .. } => Some(vec![vec![
                    ValuePart {
                        text: prefix,
                        starts: true,
                        ends: false,
                    },
                    ValuePart {
                        text: suffix,
                        starts: false,
                        ends: true,
                    },
                ]]),
                Plain::Within { text, .. } => Some(vec![vec![ValuePart {
                    text,
                    starts: false,
                    ends: false,
                }]]),
            },
            MatchOp::NotEqual | MatchOp::NotRegex => None,
        }
    }

    /// Returns whether matching is slower than looking up a cached result.
    pub fn is_costly(&self) -> bool {
        self.pattern.is_some() && self.plain().is_none()
    }

    fn plain(&self) -> Option<&Plain> {
        if let Pattern::Plain(plain) = self.pattern.as_deref()? {
            Some(plain)
        } else {
            None
        }
    }
}

/// A substring that a matching label value must contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValuePart<'a> {
    /// The text of the substring.
    pub text: &'a str,
    /// Whether the value starts with the substring.
    pub starts: bool,
    /// Whether the value ends with the substring.
    pub ends: bool,
}

impl Pattern {
    /// Returns whether the pattern matches the whole value.
    pub fn matches(&self, value: &str) -> bool {
        match self {
            Pattern::Plain(plain) => plain.matches(value),
            Pattern::Regex(regex) => regex.is_match(value),
        }
    }

    fn compile(translated: &str) -> Result<Compiled<Self>, String> {
        Ok(match Plain::of(translated) {
            // Each value of an alternation is a string of its own.
            Some(plain) => Compiled {
                is_small: translated.len() <= SMALL_BYTES / 16,
                made: Pattern::Plain(plain),
            },
            None => {
                let Compiled { made, is_small } = compile_regex(translated)?;
                Compiled {
                    made: Pattern::Regex(made),
                    is_small,
                }
            }
        })
    }
}

/// Compiles a regular expression that must match a whole value. As in Prometheus 3, `.` matches a
/// newline.
pub(crate) fn anchored(pattern: &str) -> Result<Arc<Pattern>, String> {
    static PATTERNS: LazyLock<Patterns<Pattern>> = LazyLock::new(Patterns::new);
    PATTERNS.get(pattern, Pattern::compile)
}

/// Compiles an anchored Prometheus regex for other uses, such as relabelling.
pub fn anchored_regex(pattern: &str) -> Result<Regex, String> {
    static PATTERNS: LazyLock<Patterns<Regex>> = LazyLock::new(Patterns::new);
    PATTERNS
        .get(pattern, compile_regex)
        .map(Arc::unwrap_or_clone)
}

fn compile_regex(translated: &str) -> Result<Compiled<Regex>, String> {
    // Validate the pattern before anchoring it, because the added parentheses would make `a)(b`
    // valid.
    Regex::new(translated).map_err(|error| error.to_string())?;
    let whole = format!("^(?s:{translated})$");
    Ok(
        match RegexBuilder::new(&whole)
            .size_limit(SMALL_BYTES)
            .dfa_size_limit(SMALL_BYTES)
            .build()
        {
            Ok(made) => Compiled {
                made,
                is_small: true,
            },
            Err(_) => Compiled {
                made: Regex::new(&whole).map_err(|error| error.to_string())?,
                is_small: false,
            },
        },
    )
}

/// Compiles an RE2 pattern that may match anywhere in a text. Its program may take up to 2 MiB.
pub fn unanchored_regex(pattern: &str) -> Result<Regex, String> {
    let translated = re2::translated(pattern);
    if re2::repeats_twice(&translated) {
        return Err(format!("invalid nested repetition operator in {pattern:?}"));
    }
    RegexBuilder::new(&translated)
        .size_limit(2 << 20)
        .build()
        .map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => {
                "the regular expression is too large: use fewer repetitions".to_owned()
            }
            error => error.to_string(),
        })
}

/// The size limit in bytes of a cached, compiled pattern, and of the state that it builds while
/// matching.
const SMALL_BYTES: usize = 128 * 1024;

struct Compiled<T> {
    made: T,
    /// Whether the compiled pattern is small enough to be cached.
    is_small: bool,
}

/// A cache of compiled patterns. Dashboards repeat their patterns, and compiling one takes longer
/// than a small query.
struct Patterns<T>(Mutex<HashMap<String, Arc<T>>>);

impl<T> Patterns<T> {
    /// The maximum number of cached patterns.
    const MOST: usize = 64;
    /// The maximum pattern length in bytes. Parsing takes about 200 times as much memory.
    const LONGEST: usize = 512 * 1024;

    fn new() -> Self {
        Patterns(Mutex::default())
    }

    /// Returns a cached pattern, or translates it from RE2's syntax and compiles it.
    fn get(
        &self,
        pattern: &str,
        compile: fn(&str) -> Result<Compiled<T>, String>,
    ) -> Result<Arc<T>, String> {
        let kept = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = kept().get(pattern) {
            return Ok(known.clone());
        }
        if pattern.len() > Self::LONGEST {
            let (found, most) = (pattern.len(), Self::LONGEST);
            return Err(format!(
                "a regular expression of {found} bytes is too long: it may have {most}"
            ));
        }
        let translated = re2::translated(pattern);
        if re2::repeats_twice(&translated) {
            return Err(format!("invalid nested repetition operator in {pattern:?}"));
        }
        let Compiled { made, is_small } = compile(&translated)?;
        let made = Arc::new(made);
        if !is_small {
            return Ok(made);
        }
        let mut kept = kept();
        if kept.len() >= Self::MOST {
            kept.clear();
        }
        kept.insert(pattern.to_owned(), made.clone());
        Ok(made)
    }
}

impl PartialEq for Matcher {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, self.op, &self.value) == (&other.name, other.op, &other.value)
    }
}

impl Eq for Matcher {}

impl fmt::Display for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let name = crate::quoted_label(&self.name);
        write!(f, "{name}{}{}", self.op.as_str(), crate::quote(&self.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_compiled_once() -> Result<(), String> {
        let patterns = Patterns::new();
        let get = |pattern: &str| patterns.get(pattern, Pattern::compile);
        let same = |pattern: &str| Ok::<_, String>(Arc::ptr_eq(&get(pattern)?, &get(pattern)?));
        assert!(same("once.*")?);
        // Large patterns are not cached, and the number of small ones is limited.
        assert!(!same(r"([0-9a-z]{1,63}\.){1,50}")?);
        assert!(!same(&"long|".repeat(2_000))?);
        (0..1000).try_for_each(|n| get(&format!("many{n}|x")).map(drop))?;
        assert!(
            patterns
                .0
                .lock()
                .is_ok_and(|kept| kept.len() <= Patterns::<Pattern>::MOST)
        );
        assert!(same("once.*")?);
        Ok(())
    }

    #[test]
    fn regular_expressions_are_anchored_and_dots_match_newlines() -> Result<(), String> {
        let cases = [
            ("a.c", "a\nc", true),
            ("a", "ab", false),
            ("a|b", "b", true),
            ("", "", true),
            ("a$", "a", true),
        ];
        for (pattern, value, expected) in cases {
            assert_eq!(
                Matcher::new("x", MatchOp::Regex, pattern)?.matches(value),
                expected,
                "{pattern}"
            );
            assert_eq!(
                Matcher::new("x", MatchOp::NotRegex, pattern)?.matches(value),
                !expected,
                "{pattern}"
            );
        }
        for wrong in ["a)(b", "a**", "a+*", "["] {
            assert!(Matcher::new("x", MatchOp::Regex, wrong).is_err(), "{wrong}");
        }
        for right in ["a*?", "a??", "(?:a*)*", "[*+]", r"\*\*", "(?i)a"] {
            assert!(Matcher::new("x", MatchOp::Regex, right).is_ok(), "{right}");
        }
        Ok(())
    }
}
