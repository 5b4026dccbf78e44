//! Time intervals, in which a route is muted or active.

use chrono::{DateTime, Datelike, Timelike};
use chrono_tz::Tz;
use serde::Deserialize;
use serde_yaml_ng::Value;

use crate::error::{AlertingError, Result, read};

const WEEKDAYS: &str = "sunday monday tuesday wednesday thursday friday saturday";
const MONTHS: &str =
    "january february march april may june july august september october november december";

/// Inclusive ranges. An empty list holds every number.
type Ranges = Vec<(i32, i32)>;

/// A time interval. It contains the times that meet all its conditions.
#[derive(Clone, Debug)]
pub(crate) struct Interval {
    minutes: Ranges,
    weekdays: Ranges,
    /// A negative day counts from the end of the month.
    days: Ranges,
    months: Ranges,
    years: Ranges,
    zone: Tz,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Written {
    times: Vec<Times>,
    weekdays: Vec<String>,
    days_of_month: Vec<String>,
    months: Vec<String>,
    years: Vec<String>,
    location: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Times {
    start_time: String,
    end_time: String,
}

impl Interval {
    pub fn read(value: Value) -> Result<Self> {
        let written: Written = read(value, "")?;
        let named = |names: &str, text: &str| {
            (0..)
                .zip(names.split(' '))
                .find(|n| n.1.eq_ignore_ascii_case(text))
                .map(|n| n.0)
        };
        let month = |text: &str| {
            named(MONTHS, text)
                .map(|n| n + 1)
                .or(text.parse().ok().filter(|n| (1..=12).contains(n)))
        };
        let day = |text: &str| {
            text.parse()
                .ok()
                .filter(|n: &i32| (1..=31).contains(&n.unsigned_abs()))
        };
        Ok(Interval {
            minutes: written
                .times
                .iter()
                .map(Times::minutes)
                .collect::<Result<_, _>>()?,
            weekdays: ranges("weekdays", "monday:friday", &written.weekdays, &|text| {
                named(WEEKDAYS, text)
            })?,
            days: ranges("days_of_month", "1:5 or -1", &written.days_of_month, &day)?,
            months: ranges("months", "may:august", &written.months, &month)?,
            years: ranges("years", "2026:2027", &written.years, &|text| {
                text.parse().ok()
            })?,
            zone: crate::locale::time_zone(written.location.as_deref().unwrap_or("UTC"))?,
        })
    }

    /// Returns whether the interval contains a time, given in Unix milliseconds.
    pub fn contains(&self, time: i64) -> bool {
        let at = DateTime::from_timestamp_millis(time)
            .unwrap_or_default()
            .with_timezone(&self.zone);
        let from_start = |day: i32| {
            if day < 0 {
                i32::from(at.num_days_in_month()) + 1 + day
            } else {
                day
            }
        };
        let holds = |ranges: &Ranges, number: u32| {
            ranges.is_empty()
                || ranges
                    .iter()
                    .any(|(a, b)| (from_start(*a)..=from_start(*b)).contains(&(number as i32)))
        };
        holds(&self.minutes, at.hour() * 60 + at.minute())
            && holds(&self.weekdays, at.weekday().num_days_from_sunday())
            && holds(&self.days, at.day())
            && holds(&self.months, at.month())
            && holds(&self.years, at.year_ce().1)
    }
}

impl Times {
    fn minutes(&self) -> Result<(i32, i32)> {
        let minute = |text: &str| {
            let (hours, minutes) = text.split_once(':')?;
            let (hours, minutes) = (
                hours.parse::<u8>().ok()?,
                minutes.parse::<u8>().ok().filter(|m| *m < 60)?,
            );
            Some(i32::from(hours) * 60 + i32::from(minutes)).filter(|minute| *minute <= 24 * 60)
        };
        let Times {
            start_time,
            end_time,
        } = self;
        let range = minute(start_time)
            .zip(minute(end_time))
            .filter(|(start, end)| start < end);
        range.map(|(start, end)| (start, end - 1)).ok_or_else(|| {
            AlertingError::key(
                "times",
                format!("has {start_time} to {end_time}"),
                "write HH:MM, and split a range at midnight, which is 24:00",
            )
        })
    }
}

fn ranges(
    key: &str,
    example: &str,
    texts: &[String],
    number: &dyn Fn(&str) -> Option<i32>,
) -> Result<Ranges> {
    let range = |text: &String| {
        let (first, last) = text.split_once(':').unwrap_or((text, text));
        let range = number(first)
            .zip(number(last))
            .filter(|(first, last)| first <= last || (*first > 0 && *last < 0));
        range.ok_or_else(|| {
            let remedy = format!("write for example {example}, the earlier one first");
            AlertingError::key(key, format!("has {text:?}"), remedy)
        })
    };
    texts.iter().map(range).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_in_their_own_zone() {
        // Saturday, 28 February, 00:30 in Seoul.
        let time = crate::parse_time("", "2026-02-27T15:30:00Z")
            .unwrap()
            .unwrap();
        let holds = |text| {
            Interval::read(crate::error::yaml(text)?).map(|interval| interval.contains(time))
        };
        for (text, expected) in [
            (
                "{weekdays: ['monday:friday'], months: [2], years: ['2025:2026']}",
                true,
            ),
            ("{weekdays: ['monday:friday'], location: Asia/Seoul}", false),
            (
                "{days_of_month: ['-1'], months: [February], location: Asia/Seoul}",
                true,
            ),
            ("{days_of_month: ['-1']}", false),
            ("{times: [{start_time: '15:30', end_time: '24:00'}]}", true),
            ("{times: [{start_time: '09:00', end_time: '15:30'}]}", false),
        ] {
            assert_eq!(holds(text).unwrap(), expected, "{text}");
        }
        assert!(
            holds("{times: [{start_time: '22:00', end_time: '06:00'}]}")
                .unwrap_err()
                .to_string()
                .contains("split a range")
        );
    }
}
