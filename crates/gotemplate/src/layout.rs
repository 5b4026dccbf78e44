//! Go's time layouts, which are written as the reference time `Mon Jan 2 15:04:05 MST 2006`.

use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{DateTime, FixedOffset, NaiveDate, Offset, TimeZone, Timelike};
use chrono_tz::Tz;

/// Maps the elements of a Go time layout to `strftime` specifiers. If two share a prefix, the
/// longer comes first.
#[rustfmt::skip]
const FIELDS: &[(&str, &str)] = &[
    ("2006", "%Y"), ("_2006", "_%Y"), ("January", "%B"), ("Jan", "%b"), ("Monday", "%A"), ("Mon", "%a"), ("MST", "%Z"),
    ("Z07:00", "%:z"), ("Z0700", "%z"), ("Z07", "%:::z"), ("-07:00", "%:z"), ("-0700", "%z"), ("-07", "%:::z"),
    ("002", "%j"), ("01", "%m"), ("02", "%d"), ("03", "%I"), ("04", "%M"), ("05", "%S"), ("06", "%y"), ("15", "%H"),
    ("_2", "%e"), ("PM", "%p"), ("pm", "%P"), ("1", "%-m"), ("2", "%-d"), ("3", "%-I"), ("4", "%-M"), ("5", "%-S"),
];

enum Kind {
    Text,
    /// A fraction of a second, such as `.000` or `,999`.
    Fraction,
    /// A date or time field, such as the month, with its `strftime` specifier.
    Field(&'static str),
}

/// Splits a Go time layout into fields and literal text.
fn parts(mut layout: &str) -> impl Iterator<Item = (&str, Kind)> {
    std::iter::from_fn(move || {
        let first = layout.chars().next()?;
        let digits = fraction(layout).filter(|digits| {
            ['0', '9']
                .iter()
                .any(|c| digits.trim_matches(*c).is_empty())
        });
        let (length, kind) = match (
            digits,
            FIELDS.iter().find(|(part, _)| layout.starts_with(part)),
        ) {
            (Some(digits), _) => (1 + digits.len(), Kind::Fraction),
            (None, Some((part, code))) => (part.len(), Kind::Field(code)),
            (None, None) => (first.len_utf8(), Kind::Text),
        };
        let (part, rest) = layout.split_at(length);
        layout = rest;
        Some((part, kind))
    })
}

/// Returns the digits after a leading point or comma.
fn fraction(text: &str) -> Option<&str> {
    text.strip_prefix(['.', ','])?
        .split(|c: char| !c.is_ascii_digit())
        .next()
        .filter(|digits| !digits.is_empty())
}

pub(crate) fn format(at: &DateTime<Tz>, layout: &str) -> String {
    let mut out = String::new();
    for (part, kind) in parts(layout) {
        match kind {
            Kind::Text => out += part,
            Kind::Fraction => {
                let all = &format!("{}{:09}", &part[..1], at.nanosecond())[..part.len().min(10)];
                out += if part.ends_with('9') {
                    all.trim_end_matches(['0', '.', ','])
                } else {
                    all
                };
            }
            Kind::Field(_) if part.starts_with('Z') && at.offset().fix().local_minus_utc() == 0 => {
                out += "Z"
            }
            Kind::Field(code) => out += &at.format(code).to_string(),
        }
    }
    out
}

/// Parses a time and returns it in `zone`. A time without a UTC offset is read as local time in
/// that zone.
pub(crate) fn parse(layout: &str, mut text: &str, zone: Tz) -> Option<DateTime<Tz>> {
    let (mut found, mut nanos, mut is_utc) = (Parsed::new(), 0, false);
    for (part, kind) in parts(layout) {
        text = match kind {
            Kind::Text => text.strip_prefix(part)?,
            Kind::Fraction => text,
            Kind::Field("%Z") => {
                is_utc = text.starts_with("UTC") || text.starts_with("GMT");
                text.trim_start_matches(|c: char| c.is_ascii_uppercase())
            }
            Kind::Field(code) => {
                let code = if code.ends_with('z') { "%#z" } else { code };
                parse_and_remainder(&mut found, text, StrftimeItems::new(code)).ok()?
            }
        };
        // Go accepts a fraction after the seconds even if the layout has none.
        if let ("05" | "5", Some(digits)) = (part, fraction(text)) {
            nanos = format!("{digits:0<9.9}").parse().ok()?;
            text = &text[1 + digits.len()..];
        }
    }
    let year = found.year().or(found
        .year_mod_100()
        .map(|year| year + if year < 69 { 2000 } else { 1900 }));
    let date = match found.ordinal() {
        Some(day) => NaiveDate::from_yo_opt(year.unwrap_or(0), day),
        None => NaiveDate::from_ymd_opt(
            year.unwrap_or(0),
            found.month().unwrap_or(1),
            found.day().unwrap_or(1),
        ),
    };
    let hour = found.hour_div_12().unwrap_or(0) * 12 + found.hour_mod_12().unwrap_or(0);
    let local = date?.and_hms_nano_opt(
        hour,
        found.minute().unwrap_or(0),
        found.second().unwrap_or(0),
        nanos,
    )?;
    let offset = match found.offset().or(is_utc.then_some(0)) {
        Some(seconds) => FixedOffset::east_opt(seconds)?,
        // A local time in the hour that daylight saving time skips has no UTC offset of its own.
        None => zone
            .offset_from_local_datetime(&local)
            .earliest()
            .unwrap_or(zone.offset_from_utc_datetime(&local))
            .fix(),
    };
    text.is_empty()
        .then_some(zone.from_utc_datetime(&local.checked_sub_offset(offset)?))
}
