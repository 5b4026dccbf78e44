//! Marks a partial answer with a header that says which data is missing. If a partition's leader is
//! unreachable, its newest rows are missing. If this querier's catalog copy is stale, newer
//! partitions and blocks are missing. Blocks that the copy lists are never missing.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};

/// The header that lists the data missing from a partial answer, separated by commas. Complete
/// answers omit it.
pub(crate) const PARTIAL: HeaderName = HeaderName::from_static("x-bonghwa-partial");
/// The value of that header if a trace was too large to be read whole.
pub(crate) const CUT_TRACE: HeaderValue = HeaderValue::from_static("a trace with too many spans");

/// The reasons why an answer may be incomplete.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Partial {
    /// Partitions without a leader.
    pub missing: Vec<String>,
    /// The age of the catalog copy, if it is stale.
    pub stale: Option<Duration>,
}

impl Partial {
    /// Returns whether the answer is complete.
    pub(crate) fn is_whole(&self) -> bool {
        self.missing.is_empty() && self.stale.is_none()
    }

    /// Returns the header for a partial answer. Empty if the answer is complete.
    pub(crate) fn header(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let stale = self
            .stale
            .map(|age| format!("catalog of {} s ago", age.as_secs()));
        let names: Vec<String> = self.missing.iter().cloned().chain(stale).collect();
        if !names.is_empty() {
            // Set the header even if a partition's name has characters that HTTP headers do not
            // allow.
            let names = HeaderValue::from_str(&names.join(", "));
            headers.insert(
                PARTIAL,
                names.unwrap_or(HeaderValue::from_static("unnamed")),
            );
        }
        headers
    }

    /// Returns a message that says which data is missing from the answer. Empty if the answer is
    /// complete.
    pub(crate) fn message(&self) -> String {
        let missing = (!self.missing.is_empty()).then(|| {
            format!(
                "the newest rows of {} are missing, because no leader can be reached",
                self.missing.join(", ")
            )
        });
        let stale = self.stale.map(|age| {
            format!(
                "partitions and blocks of the last {} s may be missing, because meta is not heard",
                age.as_secs()
            )
        });
        missing
            .into_iter()
            .chain(stale)
            .collect::<Vec<_>>()
            .join("; ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_partial_answers_say_so() {
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
        let old = Some(Duration::from_millis(12_300));
        for (missing, stale, expected) in [
            (names(&[]), None, None),
            (names(&["logs-0001"]), None, Some("logs-0001")),
            (
                names(&["logs-0001", "logs-0002"]),
                None,
                Some("logs-0001, logs-0002"),
            ),
            (names(&["logs\n"]), None, Some("unnamed")),
            (names(&[]), old, Some("catalog of 12 s ago")),
            (
                names(&["logs-0001"]),
                old,
                Some("logs-0001, catalog of 12 s ago"),
            ),
        ] {
            let partial = Partial { missing, stale };
            let headers = partial.header();
            assert_eq!(
                headers.get(PARTIAL).and_then(|value| value.to_str().ok()),
                expected,
                "{partial:?}"
            );
            assert_eq!(partial.is_whole(), expected.is_none(), "{partial:?}");
            assert_eq!(
                partial.message().is_empty(),
                expected.is_none(),
                "{partial:?}"
            );
        }
        let both = Partial {
            missing: names(&["logs-0001"]),
            stale: old,
        };
        assert_eq!(
            both.message(),
            "the newest rows of logs-0001 are missing, because no leader can be reached; partitions and blocks of the \
             last 12 s may be missing, because meta is not heard"
        );
    }
}
