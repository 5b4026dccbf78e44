//! The language and the time zone of messages and pages.

use chrono::DateTime;
use chrono_tz::Tz;
use serde::{Deserialize, Serialize};

use crate::error::{AlertingError, Result};

/// A human language. "Language" alone means a query language in this project.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HumanLanguage {
    /// English.
    #[default]
    En,
    /// Korean.
    Ko,
}

/// How texts and times are written for people.
#[derive(Clone, Copy, Debug, Default)]
pub struct Locale {
    tongue: HumanLanguage,
    zone: Tz,
}

impl Locale {
    /// Creates a locale with a zone of the IANA database.
    pub fn new(tongue: HumanLanguage, zone: &str) -> Result<Self> {
        Ok(Locale {
            tongue,
            zone: time_zone(zone)?,
        })
    }

    /// Picks the translation for this locale.
    pub fn pick<T>(&self, english: T, korean: T) -> T {
        match self.tongue {
            HumanLanguage::En => english,
            HumanLanguage::Ko => korean,
        }
    }

    /// Formats a time as `14:02 KST`, with the date unless it is today. Both arguments are Unix
    /// milliseconds.
    pub fn time(&self, time: i64, now: i64) -> String {
        let [time, now] = [time, now].map(|t| {
            DateTime::from_timestamp_millis(t)
                .unwrap_or_default()
                .with_timezone(&self.zone)
        });
        time.format(if time.date_naive() == now.date_naive() {
            "%H:%M %Z"
        } else {
            "%Y-%m-%d %H:%M %Z"
        })
        .to_string()
    }

    /// Formats milliseconds as `60 s`, `12 min` or `2 h 5 min`.
    pub fn duration(&self, millis: i64) -> String {
        let [second, minute, hour] = self.pick([" s", " min", " h"], ["초", "분", "시간"]);
        let seconds = millis.max(0) / 1000;
        match (seconds / 3600, seconds / 60 % 60) {
            _ if seconds < 120 => format!("{seconds}{second}"),
            (0, minutes) => format!("{minutes}{minute}"),
            (hours, 0) => format!("{hours}{hour}"),
            (hours, minutes) => format!("{hours}{hour} {minutes}{minute}"),
        }
    }

    /// Translates the usual values of the label `severity`.
    pub fn severity<'a>(&self, severity: &'a str) -> &'a str {
        let korean = match severity {
            "critical" => "심각",
            "error" => "오류",
            "warning" => "경고",
            "info" => "정보",
            other => other,
        };
        self.pick(severity, korean)
    }

    /// Returns the words that introduce a cause.
    pub fn likely_cause(&self) -> &'static str {
        self.pick("Likely cause:", "추정 원인:")
    }

    /// Formats a period as `since 14:02 KST`, or with its start and end if it is over.
    pub fn period(&self, start: i64, end: Option<i64>, now: i64) -> String {
        let start = self.time(start, now);
        match end.map(|end| self.time(end, now)) {
            Some(end) if end == start => start,
            Some(end) => format!("{start} – {end}"),
            None => self.pick(format!("since {start}"), format!("{start}부터")),
        }
    }
}

pub(crate) fn time_zone(name: &str) -> Result<Tz> {
    name.parse()
        .map_err(|_| AlertingError::TimeZone(name.into()))
}
