//! Why a configuration, a matcher or a silence is refused.

use crate::secrets::without_values;

/// A mistake in what a user wrote. Its message names the remedy, and has no secret.
#[derive(Debug, thiserror::Error)]
pub enum AlertingError {
    /// The text is no YAML, or has an unknown key or a value of the wrong type.
    #[error("{0}")]
    Syntax(String),
    /// A file cannot be read.
    #[error("{0}")]
    File(String),
    /// A required key has no value.
    #[error("`{0}` is missing: add it")]
    Missing(String),
    /// A key has a value that cannot be used.
    #[error("`{key}` {problem}: {remedy}")]
    Key {
        /// The key, with its section.
        key: String,
        /// What is wrong, as the rest of a sentence about the key.
        problem: String,
        /// What the user should do.
        remedy: String,
    },
    /// The file is no mapping.
    #[error("it has no sections: write `route` and `receivers`")]
    NoSections,
    /// Two receivers have this name.
    #[error("two receivers are named {0:?}: rename one")]
    DuplicateReceiver(String),
    /// The only receiver of the configuration has this problem.
    #[error("{0}")]
    NoReceiver(String),
    /// A route names a time interval that does not exist.
    #[error("there is no time interval {0:?}: add it to `time_intervals`")]
    UnknownInterval(String),
    /// A text is no matcher.
    #[error("`{0:.200}` is no matcher: write it as name=\"value\"")]
    Matcher(String),
    /// A matcher's regular expression is invalid.
    #[error("{0}")]
    Pattern(String),
    /// A silence would match every alert.
    #[error("matchers would mute an alert without labels: add a matcher that needs a value")]
    MutesEverything,
    /// The IANA database has no such zone.
    #[error("{0:?} is no time zone: write for example UTC or Asia/Seoul")]
    TimeZone(String),
    /// A time is not in the format of RFC 3339.
    #[error("{field} is `{text:.40}`: write it as 2026-01-31T14:02:00Z")]
    Time {
        /// The name of the field.
        field: String,
        /// The field's value.
        text: String,
    },
    /// A template is invalid.
    #[error(transparent)]
    Template(#[from] bonghwa_gotemplate::Error),
    /// A mail cannot be built from its keys.
    #[error("`headers`: {0}")]
    Mail(#[from] lettre::error::Error),
    /// Another mistake, with the file or the section that has it.
    #[error("{place}: {mistake}")]
    Within {
        /// The file or the section.
        place: String,
        /// The mistake.
        mistake: Box<AlertingError>,
    },
}

pub(crate) type Result<T, E = AlertingError> = std::result::Result<T, E>;

impl AlertingError {
    /// Wraps a parser's message. It may quote a misplaced secret.
    pub(crate) fn syntax(message: String) -> Self {
        AlertingError::Syntax(without_values(&message))
    }

    pub(crate) fn key(key: &str, problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        AlertingError::Key {
            key: key.into(),
            problem: problem.into(),
            remedy: remedy.into(),
        }
    }

    pub(crate) fn within(self, place: impl Into<String>) -> Self {
        AlertingError::Within {
            place: place.into(),
            mistake: Box::new(self),
        }
    }
}

/// Parses a YAML text.
pub(crate) fn yaml(text: &str) -> Result<serde_yaml_ng::Value> {
    bonghwa_promconfig::yaml(text).map_err(AlertingError::syntax)
}

/// Deserializes the section at a key path.
pub(crate) fn read<T: serde::de::DeserializeOwned>(
    section: serde_yaml_ng::Value,
    path: &str,
) -> Result<T> {
    bonghwa_promconfig::read::read(section, path).map_err(AlertingError::syntax)
}
