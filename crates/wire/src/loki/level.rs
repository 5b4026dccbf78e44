//! Finds the log level of a log line, and its OpenTelemetry severity number.

use serde_json::Value;

use super::Pairs;

/// The keys that hold a log level. Upper and lower case are treated alike.
pub const KEYS: [&str; 6] = [
    "detected_level",
    "level",
    "log.level",
    "severity",
    "lvl",
    "severity_text",
];
/// In free text, only this many leading words are searched for a log level.
const FIRST_WORDS: usize = 16;

/// A log level as the sender spelled it, and its OpenTelemetry severity number.
pub type Level = (String, u8);

/// Parses a word as a log level. Also accepts OpenTelemetry's numbered levels, such as `ERROR2`.
pub fn named(word: &str) -> Option<Level> {
    let (name, finer) = match word.as_bytes() {
        [name @ .., digit @ b'2'..=b'4'] => (name, digit - b'1'),
        name => (name, 0),
    };
    let number = match &name.to_ascii_lowercase()[..] {
        b"trace" | b"trc" => 1,
        b"debug" | b"dbg" => 5,
        b"info" | b"inf" | b"information" | b"notice" => 9,
        b"warn" | b"wrn" | b"warning" => 13,
        b"error" | b"err" | b"severe" => 17,
        b"fatal" | b"critical" | b"crit" | b"panic" | b"emerg" => 21,
        _ => return None,
    };
    Some((word.to_owned(), number + finer))
}

/// Finds the log level in labels or structured metadata.
pub(super) fn in_pairs(pairs: &Pairs) -> Option<Level> {
    KEYS.iter().find_map(|key| {
        named(
            &pairs
                .iter()
                .find(|(name, _)| name.eq_ignore_ascii_case(key))?
                .1,
        )
    })
}

/// Finds the log level in a line of JSON, logfmt or free text.
pub fn in_line(line: &str) -> Option<Level> {
    if line.starts_with('{')
        && let Ok(json) = serde_json::from_str::<Value>(line)
    {
        return in_object(&json).or_else(|| json.as_object()?.values().find_map(in_object));
    }
    let mut pairs = line
        .split_ascii_whitespace()
        .filter_map(|word| word.split_once('='));
    pairs
        .find(|(key, _)| is_key(key))
        .and_then(|(_, value)| named(value.trim_matches('"')))
        .or_else(|| in_text(line))
}

fn is_key(name: &str) -> bool {
    KEYS.iter().any(|key| name.eq_ignore_ascii_case(key))
}

fn in_object(json: &Value) -> Option<Level> {
    json.as_object()?
        .iter()
        .filter(|(key, _)| is_key(key))
        .find_map(|(_, value)| named(value.as_str()?))
}

/// Finds a log level written as `ERROR`, `[error]` or `error:`. A plain "error" in a sentence does
/// not count, because it would raise an alarm.
fn in_text(line: &str) -> Option<Level> {
    line.split([' ', '\t', '|'])
        .filter(|word| !word.is_empty())
        .take(FIRST_WORDS)
        .find_map(|word| {
            let bare = word.trim_start_matches('[').split([']', ':']).next()?;
            let stands_out = bare.len() < word.len() || !bare.contains(char::is_lowercase);
            named(bare).filter(|_| stands_out)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_of_lines() {
        for (line, number) in [
            (r#"{"Level":"warn","msg":"ERROR"}"#, 13),
            (r#"{"log":{"level":"error"}}"#, 17),
            (r#"{"msg":"an ERROR here"}"#, 0),
            (r#"ts=1 msg="an ERROR here" level="info""#, 9),
            ("2026-01-01 10:00:00  INFO 7 --- [main] no ERROR", 9),
            ("2026/01/01 [error] 7#7: open() failed", 17),
            ("CRITICAL:root:no disk", 21),
            ("ERROR3 x", 19),
            ("finished without error", 0),
            ("GET /error 200", 0),
        ] {
            assert_eq!(
                in_line(line).map_or(0, |(_, number)| number),
                number,
                "{line}"
            );
        }
    }
}
