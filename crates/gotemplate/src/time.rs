//! Implements Go's `time.Time` and `time.Duration`. Their values are maps whose keys are hidden
//! from templates.

use chrono::{DateTime, Datelike, TimeDelta, Timelike};
use chrono_tz::Tz;
use gotmpl::Value;

use crate::functions::{Arguments, Result};
use crate::{layout, object, text};

/// Creates a UTC time value from Unix milliseconds.
pub fn time(millis: i64) -> Value {
    from_parts(
        millis.div_euclid(1000),
        millis.rem_euclid(1000) * 1_000_000,
        Tz::UTC,
    )
}

pub(crate) fn from_nanos(nanos: i64) -> Value {
    value(DateTime::from_timestamp_nanos(nanos).with_timezone(&Tz::UTC))
}

pub(crate) fn value(at: DateTime<Tz>) -> Value {
    from_parts(at.timestamp(), at.nanosecond().into(), at.timezone())
}

fn from_parts(seconds: i64, nanos: i64, zone: Tz) -> Value {
    object([
        ("$time", Value::Int(seconds)),
        ("$nanos", Value::Int(nanos)),
        ("$zone", text(zone.name())),
    ])
}

/// Returns Unix nanoseconds. They wrap around outside of the years 1678 to 2262, as in Go.
pub(crate) fn nanos(at: DateTime<Tz>) -> i64 {
    at.timestamp()
        .wrapping_mul(1_000_000_000)
        .wrapping_add(at.nanosecond().into())
}

pub(crate) fn duration(seconds: f64) -> Value {
    let units = [
        ("$seconds", 1.0),
        ("Seconds", 1.0),
        ("Minutes", 60.0),
        ("Hours", 3600.0),
    ];
    object(units.map(|(name, unit)| (name, Value::Float(seconds / unit))))
}

pub(crate) fn as_time(value: &Value) -> Option<DateTime<Tz>> {
    let zone: Tz = value.field("$zone")?.as_str()?.parse().ok()?;
    let (seconds, nanos) = (
        value.field("$time")?.as_int()?,
        value.field("$nanos")?.as_int()?,
    );
    Some(DateTime::from_timestamp(seconds, nanos as u32)?.with_timezone(&zone))
}

/// Returns the seconds of a duration.
pub(crate) fn as_seconds(value: &Value) -> Option<f64> {
    value.field("$seconds")?.as_float()
}

/// Returns a time or a duration as Go prints it.
pub(crate) fn shown(value: &Value) -> Option<String> {
    let Some(seconds) = as_seconds(value) else {
        return Some(layout::format(
            &as_time(value)?,
            "2006-01-02 15:04:05.999999999 -0700 MST",
        ));
    };
    // Above a million seconds, a float is too coarse for nanoseconds.
    let unit = if seconds.abs() < 1e6 { 1 } else { 1000 };
    let nanos = ((seconds.abs() * 1e9 / unit as f64).round() as u64).saturating_mul(unit);
    let sign = if seconds < 0.0 { "-" } else { "" };
    let (minutes, rest) = (nanos / 60_000_000_000, (nanos % 60_000_000_000) as f64);
    Some(match (minutes / 60, minutes % 60, rest / 1e9) {
        _ if (1..1000).contains(&nanos) => format!("{sign}{nanos}ns"),
        _ if (1..1_000_000).contains(&nanos) => format!("{sign}{}µs", rest / 1e3),
        _ if (1..1_000_000_000).contains(&nanos) => format!("{sign}{}ms", rest / 1e6),
        (0, 0, seconds) => format!("{sign}{seconds}s"),
        (0, minutes, seconds) => format!("{sign}{minutes}m{seconds}s"),
        (hours, minutes, seconds) => format!("{sign}{hours}h{minutes}m{seconds}s"),
    })
}

/// Calls a method, if the value is a time.
pub(crate) fn method(value: &Value, name: &str, arguments: Arguments<'_>) -> Option<Result> {
    let at = as_time(value)?;
    Some(match name {
        "Format" => arguments
            .layout(0)
            .map(|layout| text(layout::format(&at, layout))),
        "String" => Ok(text(shown(value)?)),
        "Unix" => Ok(Value::Int(at.timestamp())),
        "UnixMilli" => Ok(Value::Int(at.timestamp_millis())),
        "UnixMicro" => Ok(Value::Int(at.timestamp_micros())),
        "UnixNano" => Ok(Value::Int(nanos(at))),
        "Year" => Ok(Value::Int(at.year().into())),
        "Month" => Ok(text(layout::format(&at, "January"))),
        "Weekday" => Ok(text(layout::format(&at, "Monday"))),
        "Day" => Ok(Value::Int(at.day().into())),
        "Hour" => Ok(Value::Int(at.hour().into())),
        "Minute" => Ok(Value::Int(at.minute().into())),
        "Second" => Ok(Value::Int(at.second().into())),
        "Nanosecond" => Ok(Value::Int(at.nanosecond().into())),
        "UTC" | "Local" => Ok(self::value(at.with_timezone(&Tz::UTC))),
        "Before" => arguments.time(0).map(|other| Value::Bool(at < other)),
        "After" => arguments.time(0).map(|other| Value::Bool(at > other)),
        "Sub" => arguments
            .time(0)
            .map(|other| duration((at - other).as_seconds_f64())),
        "Add" => arguments.get(0).and_then(|length| {
            // A plain number is in nanoseconds.
            let seconds = as_seconds(length)
                .map_or_else(|| arguments.number(0).map(|nanos| nanos / 1e9), Ok)?;
            let sum = at.checked_add_signed(TimeDelta::nanoseconds((seconds * 1e9).round() as i64));
            sum.map(self::value)
                .ok_or_else(|| "the time is out of range".into())
        }),
        _ => Err(format!(
            "a time has no method {name} here: use Format, Unix, UnixMilli, UTC, Add or Sub"
        )),
    })
}
