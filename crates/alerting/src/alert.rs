//! One alert, from its first pending evaluation to its end.

use std::collections::BTreeMap;

use chrono::{DateTime, SecondsFormat};
use serde::{Deserialize, Serialize};

use crate::Locale;
use crate::error::{AlertingError, Result};

/// Labels or annotations, by name.
pub type Labels = BTreeMap<String, String>;

/// The annotations that messages and pages know.
pub mod annotation {
    /// A heading that is shown instead of the alert's name.
    pub const TITLE: &str = "title";
    /// The URL of the alert's runbook.
    pub const RUNBOOK: &str = "runbook_url";
    /// `errors`, `failures` or `latency`: asks the ruler for an example and a likely cause.
    pub const INVESTIGATE: &str = "investigate";
    /// An error log line.
    pub const LOG_LINE: &str = "log_line";
    /// The type and the message of that error's root cause.
    pub const EXCEPTION: &str = "exception";
    /// The application's top frame in that error's stack.
    pub const FRAME: &str = "frame";
    /// A sentence that says when that error first appeared.
    pub const LOG_HISTORY: &str = "log_history";
    /// The trace id of that error, or of a failed or slow request.
    pub const TRACE_ID: &str = "trace_id";
    /// When the problem began, in RFC 3339. That may be well before the alert.
    pub const BEGAN_AT: &str = "began_at";
    /// The instance that was heard last.
    pub const INSTANCE: &str = "last_instance";
    /// Replaces the summary once the alert has ended.
    pub const RESOLVED_SUMMARY: &str = "resolved_summary";
    /// The same, for an alert that has ended although its problem may go on.
    pub const CLOSED_SUMMARY: &str = "closed_summary";
    /// If present, `repeat_interval` does not apply to the alert.
    pub const NO_REPEAT: &str = "no_repeat";
    /// The likely causes, one on each line.
    pub const CAUSE: &str = "cause";
}

/// The first of these labels names an alert's service. A Collector's `prometheus` exporter puts it
/// into `exported_job`.
const SERVICE_LABELS: [&str; 4] = ["service", "service_name", "exported_job", "job"];

/// An alert. If the same labels fire again later, that is another alert. Times are Unix
/// milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Alert {
    /// 128 random bits in hex. The id is the only credential for the alert's page.
    pub id: String,
    /// The labels that identify the alert.
    pub labels: Labels,
    /// The annotations, which describe the alert to people.
    pub annotations: Labels,
    /// The newest value of the rule's expression.
    pub value: String,
    /// When the alert's condition became true.
    pub active_at: i64,
    /// When the alert began to fire. It is `None` while the alert is pending.
    pub fired_at: Option<i64>,
    /// When the alert ended. An alert that came over HTTP ends at this time unless it is sent
    /// again.
    pub ends_at: Option<i64>,
    /// The time since which only `keep_firing_for` keeps the alert firing.
    pub keep_firing_since: Option<i64>,
    /// How long no ruler evaluated the alert while it was pending. `for` does not count this time.
    pub unwatched: i64,
    /// When this state was stored.
    pub updated_at: i64,
    /// The link that the alert's sender provided.
    pub generator_url: String,
}

impl Alert {
    /// Creates a pending alert.
    pub fn new(labels: Labels, now: i64) -> Self {
        Alert {
            id: random_id(),
            labels,
            active_at: now,
            updated_at: now,
            ..Alert::default()
        }
    }

    /// Returns the value of a label, or an empty string if it is missing.
    pub fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }

    /// Returns the value of an annotation, or an empty string if it is missing.
    pub fn annotation(&self, name: &str) -> &str {
        self.annotations.get(name).map_or("", String::as_str)
    }

    /// Returns the alert's heading.
    pub fn title(&self) -> &str {
        self.annotations
            .get(annotation::TITLE)
            .map_or(self.label("alertname"), String::as_str)
    }

    /// Returns the sentence that describes the alert.
    pub fn summary(&self) -> &str {
        let mut texts = ["summary", "description", "message"]
            .into_iter()
            .map(|name| self.annotation(name));
        texts.find(|text| !text.is_empty()).unwrap_or_default()
    }

    /// Returns the sentence that describes an alert that has ended.
    pub fn last_summary(&self, locale: Locale) -> String {
        let mut own = [annotation::CLOSED_SUMMARY, annotation::RESOLVED_SUMMARY].into_iter();
        match (
            own.find_map(|name| self.annotations.get(name)),
            self.summary(),
        ) {
            (Some(own), _) => own.clone(),
            (None, "") => String::new(),
            (None, failure) => format!("{}{failure}", locale.pick("Was: ", "발생 당시: ")),
        }
    }

    /// Returns whether the alert has ended although its problem may go on.
    pub fn is_closed(&self) -> bool {
        self.ends_at.is_some() && self.annotations.contains_key(annotation::CLOSED_SUMMARY)
    }

    /// Returns when the problem began, or else when the alert became pending.
    pub fn began_at(&self) -> i64 {
        let given = DateTime::parse_from_rfc3339(self.annotation(annotation::BEGAN_AT));
        given.map_or(self.active_at, |time| time.timestamp_millis())
    }

    /// Returns the alert's `service.name`, or an empty string. A job is `namespace/name` if the
    /// service has a namespace.
    pub fn service(&self) -> &str {
        match SERVICE_LABELS
            .iter()
            .find_map(|name| self.labels.get_key_value(*name))
        {
            Some((name, job)) if name.ends_with("job") => {
                job.split_once('/').map_or(job, |(_, service)| service)
            }
            found => found.map_or("", |(_, service)| service),
        }
    }

    /// Returns the alert's runbook link, if it is a web address.
    pub fn runbook(&self) -> Option<url::Url> {
        url::Url::parse(self.annotation(annotation::RUNBOOK))
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"))
    }

    /// Returns the alert's severity as a rank. 0 is the most urgent.
    pub fn rank(&self) -> u8 {
        match self.label("severity") {
            "critical" | "page" => 0,
            "error" => 1,
            "info" | "none" => 3,
            _ => 2,
        }
    }

    /// Returns when the alert began to fire, or else when it became pending.
    pub fn starts_at(&self) -> i64 {
        self.fired_at.unwrap_or(self.active_at)
    }

    /// Returns whether the alert has ended.
    pub fn is_resolved(&self, now: i64) -> bool {
        self.ends_at.is_some_and(|end| end <= now)
    }

    /// Returns whether the alert is firing.
    pub fn is_firing(&self, now: i64) -> bool {
        self.fired_at.is_some() && !self.is_resolved(now)
    }

    /// Returns the hash of the alert's labels, computed as in Alertmanager.
    pub fn fingerprint(&self) -> u64 {
        hash(
            self.labels
                .iter()
                .flat_map(|(name, value)| [name.as_str(), value]),
        )
    }
}

/// Hashes texts with FNV-1a, each followed by the byte 255. The hash is stored, so never change it.
pub(crate) fn hash<'a>(texts: impl Iterator<Item = &'a str>) -> u64 {
    let bytes = texts.flat_map(|text| text.bytes().chain([0xff]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    })
}

/// Returns 128 bits that nobody can guess, in hex.
pub fn random_id() -> String {
    format!(
        "{:016x}{:016x}",
        bonghwa_seam::random(),
        bonghwa_seam::random()
    )
}

/// Go's zero time in Unix milliseconds. Its APIs use it for "never".
pub(crate) const NEVER: i64 = -62_135_596_800_000;

/// Formats Unix milliseconds as RFC 3339. `None` becomes Go's zero time.
pub fn rfc3339(millis: impl Into<Option<i64>>) -> String {
    let time = DateTime::from_timestamp_millis(millis.into().unwrap_or(NEVER)).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

/// Parses RFC 3339 to Unix milliseconds. An empty string and Go's zero time give `None`.
pub fn parse_time(field: &str, text: &str) -> Result<Option<i64>> {
    match DateTime::parse_from_rfc3339(text) {
        Ok(time) => Ok(Some(time.timestamp_millis()).filter(|millis| *millis > NEVER)),
        Err(_) if text.is_empty() => Ok(None),
        Err(_) => Err(AlertingError::Time {
            field: field.into(),
            text: text.into(),
        }),
    }
}
