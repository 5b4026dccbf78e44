//! The functions that Loki gives its templates. Most come from the Sprig library. The local time
//! zone is UTC.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use chrono::DateTime;
use chrono_tz::Tz;
use gotmpl::{Value, url_encode};
use serde_json::Value as Json;

use crate::functions::{Arguments, Dialect, Result, count, replace_all};
use crate::{layout, object, run, text, time, units};

/// Go's zero time, the start of the year 1, in Unix milliseconds.
const ZERO_TIME: i64 = -62_135_596_800_000;

pub(crate) const LOKI: Dialect = Dialect(&[
    ("$argument", |a| {
        charged(a.get(0)?).map(|value| time::shown(value).map_or_else(|| value.clone(), text))
    }),
    ("$member", member),
    ("$print", print),
    // A missing JSON field evaluates to an empty string, so `range` must accept an empty string.
    ("$range", |a| {
        charged(a.get(0)?).map(|value| {
            if value.is_truthy() {
                value.clone()
            } else {
                Value::Nil
            }
        })
    }),
    ("Replace", |a| {
        replace(a.text(0)?, a.text(1)?, a.text(2)?, a.integer(3)?)
    }),
    ("ToLower", |a| Ok(text(a.text(0)?.to_lowercase()))),
    ("ToUpper", |a| Ok(text(a.text(0)?.to_uppercase()))),
    ("Trim", |a| {
        Ok(text(a.text(0)?.trim_matches(any_of(a.text(1)?))))
    }),
    ("TrimLeft", |a| {
        Ok(text(a.text(0)?.trim_start_matches(any_of(a.text(1)?))))
    }),
    ("TrimPrefix", |a| {
        Ok(text(
            a.text(0)?.strip_prefix(a.text(1)?).unwrap_or(a.text(0)?),
        ))
    }),
    ("TrimRight", |a| {
        Ok(text(a.text(0)?.trim_end_matches(any_of(a.text(1)?))))
    }),
    ("TrimSpace", |a| Ok(text(a.text(0)?.trim()))),
    ("TrimSuffix", |a| {
        Ok(text(
            a.text(0)?.strip_suffix(a.text(1)?).unwrap_or(a.text(0)?),
        ))
    }),
    ("__line__", |_| run::line(|line| line.text.clone())),
    ("__timestamp__", |_| {
        run::line(|line| time::from_nanos(line.time))
    }),
    ("add", |a| integers(a, |x, y| Some(x.wrapping_add(y)))),
    ("addf", |a| {
        floats(a, |x, y| rounded(x + y, decimals(x).max(decimals(y))))
    }),
    ("alignLeft", |a| align(a, true)),
    ("alignRight", |a| align(a, false)),
    ("b64dec", base64_decode),
    ("b64enc", |a| Ok(text(STANDARD.encode(a.text(0)?)))),
    ("bytes", |a| {
        units::bytes(a.text(0)?)
            .map(Value::Float)
            .ok_or_else(|| "expected a size such as 5kB".into())
    }),
    ("ceil", |a| Ok(Value::Float(float(a, 0)?.ceil()))),
    ("contains", |a| {
        Ok(Value::Bool(a.text(1)?.contains(a.text(0)?)))
    }),
    ("count", count),
    ("date", date),
    ("default", |a| {
        Ok(a.0
            .get(1)
            .filter(|value| value.is_truthy())
            .unwrap_or(a.get(0)?)
            .clone())
    }),
    ("div", |a| {
        integers(a, |x, y| (y != 0).then(|| x.wrapping_div(y)))
    }),
    ("divf", |a| {
        floats(a, |x, y| rounded(x / y, 16).filter(|_| y != 0.0))
    }),
    ("duration", duration),
    ("duration_seconds", duration),
    ("float64", |a| float(a, 0).map(Value::Float)),
    ("floor", |a| Ok(Value::Float(float(a, 0)?.floor()))),
    ("fromJson", from_json),
    ("hasPrefix", |a| {
        Ok(Value::Bool(a.text(1)?.starts_with(a.text(0)?)))
    }),
    ("hasSuffix", |a| {
        Ok(Value::Bool(a.text(1)?.ends_with(a.text(0)?)))
    }),
    ("indent", |a| indent(a).map(|lines| text(&lines[1..]))),
    ("int", |a| integer(a, 0).map(Value::Int)),
    ("lower", |a| Ok(text(a.text(0)?.to_lowercase()))),
    ("max", |a| integers(a, |x, y| Some(x.max(y)))),
    ("maxf", |a| floats(a, |x, y| Some(x.max(y)))),
    ("min", |a| integers(a, |x, y| Some(x.min(y)))),
    ("minf", |a| floats(a, |x, y| Some(x.min(y)))),
    ("mod", |a| {
        integers(a, |x, y| (y != 0).then(|| x.wrapping_rem(y)))
    }),
    ("mul", |a| integers(a, |x, y| Some(x.wrapping_mul(y)))),
    ("mulf", |a| {
        floats(a, |x, y| rounded(x * y, decimals(x) + decimals(y)))
    }),
    ("nindent", |a| indent(a).map(text)),
    ("now", |_| run::line(|line| time::from_nanos(line.now))),
    ("regexReplaceAll", |a| {
        replace_all(a.text(0)?, a.text(1)?, a.text(2)?)
    }),
    ("regexReplaceAllLiteral", |a| {
        replace_all(a.text(0)?, a.text(1)?, &a.text(2)?.replace('$', "$$"))
    }),
    ("repeat", |a| repeat(a.text(1)?, a.integer(0)?).map(text)),
    ("replace", |a| {
        replace(a.text(2)?, a.text(0)?, a.text(1)?, -1)
    }),
    ("round", round),
    ("sub", |a| integers(a, |x, y| Some(x.wrapping_sub(y)))),
    ("subf", |a| {
        floats(a, |x, y| rounded(x - y, decimals(x).max(decimals(y))))
    }),
    ("substr", |a| {
        substring(a.text(2)?, a.integer(0)?, a.integer(1)?)
    }),
    ("toDate", |a| Ok(to_date(a.layout(0)?, a.text(1)?, Tz::UTC))),
    ("toDateInZone", |a| {
        Ok(to_date(a.layout(0)?, a.text(2)?, a.zone(1)?))
    }),
    ("trim", |a| Ok(text(a.text(0)?.trim()))),
    ("trimAll", |a| {
        Ok(text(a.text(1)?.trim_matches(any_of(a.text(0)?))))
    }),
    ("trimPrefix", |a| {
        Ok(text(
            a.text(1)?.strip_prefix(a.text(0)?).unwrap_or(a.text(1)?),
        ))
    }),
    ("trimSuffix", |a| {
        Ok(text(
            a.text(1)?.strip_suffix(a.text(0)?).unwrap_or(a.text(1)?),
        ))
    }),
    ("trunc", truncate),
    ("unixEpoch", |a| {
        Ok(text(a.time(0)?.timestamp().to_string()))
    }),
    ("unixEpochMillis", |a| {
        Ok(text(a.time(0)?.timestamp_millis().to_string()))
    }),
    ("unixEpochNanos", |a| {
        Ok(text(time::nanos(a.time(0)?).to_string()))
    }),
    ("unixToTime", unix_to_time),
    ("upper", |a| Ok(text(a.text(0)?.to_uppercase()))),
    ("urldecode", url_decode),
    ("urlencode", |a| Ok(text(url_encode(a.text(0)?)))),
]);

/// Counts a value and all values nested in it against the template's work limit.
fn charged(value: &Value) -> Result<&Value> {
    fn steps(value: &Value) -> usize {
        1 + match value {
            Value::List(items) => items.iter().map(steps).sum(),
            Value::Map(fields) => fields
                .iter()
                .map(|(name, value)| name.len() / 64 + steps(value))
                .sum(),
            _ => value.len().unwrap_or(0) / 64,
        }
    }
    run::spend(steps(value)).map(|()| value)
}

/// Reads a label or a JSON field, or calls a method of a time.
fn member(a: Arguments<'_>) -> Result {
    let (value, name) = (a.get(0)?, a.text(1)?);
    let found = value
        .field(name)
        .cloned()
        .map(Ok)
        .or_else(|| time::method(value, name, a.from(2)));
    found.unwrap_or_else(|| match value {
        _ if matches!(value, Value::Map(_) | Value::Nil) || value.as_str() == Some("") => {
            Ok(text(""))
        }
        _ => Err(format!(
            "a value of type {} has no member {name}",
            value.type_name()
        )),
    })
}

fn print(a: Arguments<'_>) -> Result {
    Ok(match a.get(0)? {
        Value::Nil => text(""),
        Value::Float(number) if number.is_infinite() => {
            text(if *number > 0.0 { "+Inf" } else { "-Inf" })
        }
        // Go prints a million as `1e+06`.
        Value::Float(number) if number.is_normal() && !(1e-4..1e6).contains(&number.abs()) => {
            let written = format!("{number:e}");
            let (digits, exponent) = written.split_once('e').unwrap_or_default();
            text(format!("{digits}e{:+03}", exponent.parse().unwrap_or(0)))
        }
        value => time::shown(value).map_or_else(|| value.clone(), text),
    })
}

fn any_of(characters: &str) -> impl Fn(char) -> bool {
    let set: BTreeSet<char> = characters.chars().collect();
    move |c| set.contains(&c)
}

fn repeat(part: &str, count: i64) -> Result<String> {
    let count = usize::try_from(count).map_err(|_| "the count is negative")?;
    run::spend_bytes(part.len().saturating_mul(count)).map(|()| part.repeat(count))
}

/// Replaces the first `limit` matches, or all if the limit is negative.
fn replace(subject: &str, old: &str, new: &str, limit: i64) -> Result {
    let count = subject
        .matches(old)
        .take(limit.try_into().unwrap_or(usize::MAX))
        .count();
    run::spend(count / 8)?;
    run::spend_bytes(count * new.len()).map(|()| text(subject.replacen(old, new, count)))
}

/// Puts a line break and the indentation before each line.
fn indent(a: Arguments<'_>) -> Result<String> {
    let (spaces, lines) = (repeat(" ", a.integer(0)?)?, a.text(1)?.split('\n'));
    run::spend_bytes(lines.clone().count() * spaces.len())?;
    Ok(lines.flat_map(|line| ["\n", &spaces, line]).collect())
}

/// Pads or cuts a text to a number of characters.
fn align(a: Arguments<'_>, left: bool) -> Result {
    let subject = a.text(1)?;
    let length = subject.chars().count();
    let width = a.integer(0)?.try_into().unwrap_or(length);
    let spaces = repeat(" ", width.saturating_sub(length) as i64)?;
    let kept: String = subject
        .chars()
        .skip(if left {
            0
        } else {
            length.saturating_sub(width)
        })
        .take(width)
        .collect();
    Ok(text(if left { kept + &spaces } else { spaces + &kept }))
}

/// Returns the substring between two byte positions. A negative position leaves that end of the
/// string uncut.
fn substring(subject: &str, start: i64, end: i64) -> Result {
    let range =
        start.try_into().unwrap_or(0)..subject.len().min(end.try_into().unwrap_or(usize::MAX));
    Ok(text(String::from_utf8_lossy(
        subject
            .as_bytes()
            .get(range)
            .ok_or("the start is after the end")?,
    )))
}

fn truncate(a: Arguments<'_>) -> Result {
    let (count, subject) = (a.integer(0)?, a.text(1)?);
    substring(
        subject,
        if count < 0 {
            subject.len() as i64 + count
        } else {
            0
        },
        count,
    )
}

/// Decodes base64. As in Go's Sprig library, invalid input gives the error message as the result.
fn base64_decode(a: Arguments<'_>) -> Result {
    let decoded =
        STANDARD_NO_PAD.decode(a.text(0)?.replace(['\r', '\n'], "").trim_end_matches('='));
    Ok(text(String::from_utf8_lossy(
        decoded.as_deref().unwrap_or(b"illegal base64 data"),
    )))
}

fn url_decode(a: Arguments<'_>) -> Result {
    let (mut rest, mut decoded) = (a.text(0)?.bytes(), Vec::new());
    while let Some(byte) = rest.next() {
        let mut digit = || {
            rest.next()
                .and_then(|c| char::from(c).to_digit(16))
                .ok_or("a % needs two hex digits")
        };
        decoded.push(match byte {
            b'%' => (digit()? * 16 + digit()?) as u8,
            b'+' => b' ',
            _ => byte,
        });
    }
    Ok(text(String::from_utf8_lossy(&decoded)))
}

fn from_json(a: Arguments<'_>) -> Result {
    fn convert(json: &Json) -> Value {
        match json {
            Json::Null => Value::Nil,
            Json::Bool(value) => Value::Bool(*value),
            Json::Number(number) => number.as_f64().map_or(Value::Nil, Value::Float),
            Json::String(value) => text(value),
            Json::Array(items) => Value::List(items.iter().map(convert).collect()),
            Json::Object(fields) => object(
                fields
                    .iter()
                    .map(|(name, value)| (name.as_str(), convert(value))),
            ),
        }
    }
    let written = a.text(0)?;
    run::spend(written.len() / 2)?;
    Ok(serde_json::from_str(written).map_or_else(|_| text(""), |json| convert(&json)))
}

/// Converts an argument as Sprig does: a value that is not a number becomes 0.
fn float(a: Arguments<'_>, at: usize) -> Result<f64> {
    Ok(match charged(a.get(at)?)? {
        Value::Bool(value) => f64::from(*value),
        Value::String(written) => written.parse().unwrap_or(0.0),
        value => value.as_float().unwrap_or(0.0),
    })
}

/// Converts an argument to an integer. A string becomes 0 unless it holds a whole number, such as
/// `3` or `3.0`.
fn integer(a: Arguments<'_>, at: usize) -> Result<i64> {
    Ok(match charged(a.get(at)?)? {
        Value::Bool(value) => i64::from(*value),
        Value::String(written) => written
            .trim_end_matches('0')
            .strip_suffix('.')
            .unwrap_or(written)
            .parse()
            .unwrap_or(0),
        value => value.as_int().unwrap_or(0),
    })
}

fn integers(a: Arguments<'_>, combine: fn(i64, i64) -> Option<i64>) -> Result {
    fold(a, integer, combine).map(Value::Int)
}

fn floats(a: Arguments<'_>, combine: fn(f64, f64) -> Option<f64>) -> Result {
    // Decimal rounding is slow, so it counts extra against the template's work limit.
    run::spend(4 * a.0.len())?;
    fold(a, float, combine).map(Value::Float)
}

fn fold<T>(
    a: Arguments<'_>,
    read: fn(Arguments<'_>, usize) -> Result<T>,
    combine: fn(T, T) -> Option<T>,
) -> Result<T> {
    (1..a.0.len()).try_fold(read(a, 0)?, |x, at| {
        combine(x, read(a, at)?).ok_or_else(|| "division by zero".into())
    })
}

fn decimals(number: f64) -> usize {
    number
        .to_string()
        .split_once('.')
        .map_or(0, |(_, fraction)| fraction.len())
}

/// Rounds away floating-point error. Go's Sprig library calculates with decimals, so 0.1 + 0.2 must
/// give 0.3.
fn rounded(number: f64, decimals: usize) -> Option<f64> {
    format!("{number:.decimals$}").parse().ok()
}

fn round(a: Arguments<'_>) -> Result {
    let scale = 10_f64.powf(a.integer(1)? as f64);
    let (scaled, threshold) = (
        float(a, 0)? * scale,
        if a.0.len() > 2 { float(a, 2)? } else { 0.5 },
    );
    Ok(Value::Float(
        if scaled.fract() >= threshold {
            scaled.ceil()
        } else {
            scaled.floor()
        } / scale,
    ))
}

fn duration(a: Arguments<'_>) -> Result {
    units::duration_seconds(a.text(0)?)
        .map(Value::Float)
        .ok_or_else(|| "expected a duration such as 1m30s".into())
}

/// Formats a time or Unix seconds in the local zone.
fn date(a: Arguments<'_>) -> Result {
    let at = match a.get(1)?.as_int() {
        Some(seconds) => DateTime::from_timestamp(seconds, 0).ok_or("the time is out of range")?,
        None => a.time(1)?.to_utc(),
    };
    Ok(text(layout::format(
        &at.with_timezone(&Tz::UTC),
        a.layout(0)?,
    )))
}

fn to_date(layout: &str, written: &str, zone: Tz) -> Value {
    layout::parse(layout, written, zone).map_or_else(|| time::time(ZERO_TIME), time::value)
}

/// Converts a Unix timestamp to a time. Its number of digits determines the unit, from days to
/// nanoseconds.
fn unix_to_time(a: Arguments<'_>) -> Result {
    let written = a.text(0)?;
    let nanos = written
        .parse()
        .ok()
        .and_then(|count: i64| match written.len() as u32 {
            5 => count.checked_mul(86_400_000_000_000),
            digits @ (10 | 13 | 16 | 19) => count.checked_mul(10_i64.pow(19 - digits)),
            _ => None,
        });
    nanos
        .map(time::from_nanos)
        .ok_or_else(|| "expected a Unix time with 5, 10, 13, 16 or 19 digits".into())
}
