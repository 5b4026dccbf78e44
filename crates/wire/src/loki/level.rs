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
/// More keys that logging libraries use inside a line: Python, OpenTelemetry's JSON, .NET, Monolog,
/// Serilog, hclog and zap.
const KEYS_IN_LINES: [&str; 8] = [
    "levelname",
    "severitytext",
    "loglevel",
    "log_level",
    "level_name",
    "@l",
    "@level",
    "l",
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
        b"trace" | b"trc" | b"trce" | b"vrb" => 1,
        b"debug" | b"dbg" | b"dbug" => 5,
        b"info" | b"inf" | b"information" | b"notice" => 9,
        b"warn" | b"wrn" | b"warning" => 13,
        b"error" | b"err" | b"severe" | b"dpanic" => 17,
        b"fatal" | b"ftl" | b"critical" | b"crit" | b"panic" | b"emerg" => 21,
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
    let mut keys = KEYS.iter().chain(&KEYS_IN_LINES);
    keys.any(|key| name.eq_ignore_ascii_case(key))
}

fn in_object(json: &Value) -> Option<Level> {
    let fields = json.as_object()?;
    let mut levels = fields.iter().filter(|(key, _)| is_key(key));
    let by_name = levels.find_map(|(_, value)| named(value.as_str()?));

    // pino and bunyan write a number beside `msg`. Elsewhere a numeric `level` means anything.
    by_name.or_else(
        || match fields.get("msg").and(fields.get("level"))?.as_u64()? {
            10 => named("trace"),
            20 => named("debug"),
            30 => named("info"),
            40 => named("warn"),
            50 => named("error"),
            60 => named("fatal"),
            _ => None,
        },
    )
}

/// Finds a log level that stands out: `ERROR`, `[error]`, `error:`, `app.ERROR:`, a column of its
/// own, or `Error` right after the time. A plain "error" in a sentence does not count, because it
/// would raise an alarm.
fn in_text(line: &str) -> Option<Level> {
    if let Some(level) = in_prefix(line) {
        return Some(level);
    }

    let mut words_left = FIRST_WORDS;
    let mut seen_words = 0;
    let mut only_times = true;
    for column in line.split(['\t', '|']) {
        let is_column = column.len() < line.len();
        for word in column.split(' ').filter(|word| !word.is_empty()) {
            words_left = words_left.checked_sub(1)?;
            let plain = without_colour(word);
            let bare = plain.trim_start_matches('[').split([']', ':']).next()?;
            let stands_out = bare.len() < word.len()
                || !bare.contains(char::is_lowercase)
                || is_column && column.trim() == word
                || seen_words > 0 && only_times && bare.starts_with(char::is_uppercase);
            let after_channel = || {
                let (_, name) = plain.strip_suffix(':')?.rsplit_once('.')?;
                named(name).filter(|_| !name.contains(char::is_lowercase))
            };
            if let Some(level) = named(bare).filter(|_| stands_out).or_else(after_channel) {
                return Some(level);
            }
            seen_words += 1;
            only_times &= word.contains(|c: char| c.is_ascii_digit());
        }
    }
    None
}

/// Reads the start of a line of klog (`E0102 03:04:05`), or of .NET's console logger (`fail: `).
fn in_prefix(line: &str) -> Option<Level> {
    match line.as_bytes() {
        [b'f', b'a', b'i', b'l', b':', b' ', ..] => named("error"),
        [letter, a, b, c, d, b' ', _, _, b':', ..]
            if [a, b, c, d].into_iter().all(u8::is_ascii_digit) =>
        {
            match letter {
                b'I' => named("info"),
                b'W' => named("warn"),
                b'E' => named("error"),
                b'F' => named("fatal"),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Removes the terminal's colour codes around a word.
fn without_colour(mut word: &str) -> &str {
    while let Some((_, rest)) = word
        .strip_prefix('\x1b')
        .and_then(|code| code.split_once('m'))
    {
        word = rest;
    }
    word.split('\x1b').next().unwrap_or(word)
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
            ("2026-01-02T03:04:05Z\terror\tfailed", 17),
            ("2026-01-02T03:04:05Z\tinfo\tan error was retried", 9),
            ("2026-01-02 03:04:05 Info no ERROR", 9),
            ("2026-01-02 03:04:05 sent the Error report", 0),
            (r#"{"levelname":"ERROR"}"#, 17),
            (r#"{"SeverityText":"Error"}"#, 17),
            (r#"{"@l":"Warning"}"#, 13),
            (r#"{"level":50,"msg":"failed"}"#, 17),
            (r#"{"level":50,"player":"kim"}"#, 0),
            ("E0102 03:04:05.000001 1 main.go:7] failed", 17),
            ("fail: Shop.Orders[0]", 17),
            ("[03:04:05 FTL] stopped", 21),
            ("[2026-01-02T03:04:05] app.ERROR: failed", 17),
            ("\x1b[31merror\x1b[39m: failed", 17),
        ] {
            assert_eq!(
                in_line(line).map_or(0, |(_, number)| number),
                number,
                "{line}"
            );
        }
    }
}
