//! A notification, and the data that templates and webhooks get of it.

use std::sync::Arc;

use bonghwa_gotemplate::{Value, labels, object, text, time};
use serde_json::json;

use crate::alert::{NEVER, hash};
use crate::{Alert, Labels, Locale, annotation, rfc3339};

/// The locale, URLs and labels that messages and pages use.
#[derive(Clone, Debug, Default)]
pub struct Site {
    /// Language and time zone.
    pub locale: Locale,
    /// Where browsers reach the pages, without a slash at the end. Empty: messages have no links.
    pub external_url: String,
    /// The base URL of Grafana, without a slash at the end.
    pub grafana_url: String,
    /// Labels that each notified alert gets, unless it has them.
    pub external_labels: Labels,
}

impl Site {
    /// Returns the labels that routes, silences and receivers see of an alert.
    pub fn labels(&self, alert: &Alert) -> Labels {
        self.external_labels
            .clone()
            .into_iter()
            .chain(alert.labels.clone())
            .collect()
    }

    /// Returns the address of an alert's page.
    pub fn page(&self, alert: &Alert) -> Option<String> {
        (!self.external_url.is_empty())
            .then(|| format!("{}/alerts/{}", self.external_url, alert.id))
    }

    /// Returns the link that the alert's sender gave, or else its page.
    pub fn source(&self, alert: &Alert) -> String {
        self.page(alert)
            .filter(|_| alert.generator_url.is_empty())
            .unwrap_or_else(|| alert.generator_url.clone())
    }
}

/// The content of one notification to a receiver.
#[derive(Clone, Default)]
pub struct Notification {
    /// The name of the receiver.
    pub receiver: String,
    /// The tenant of the alerts. It is empty for the default tenant.
    pub tenant: String,
    /// Identifies the group.
    pub group_key: String,
    /// The labels of the group.
    pub group_labels: Labels,
    /// The alerts, the most important first. Only resolved alerts have an end time.
    pub alerts: Vec<Alert>,
    /// The language and the link URLs for messages and pages.
    pub site: Arc<Site>,
    /// The time of the notification, in Unix milliseconds.
    pub now: i64,
}

impl Notification {
    /// Creates a notification that shows whether a receiver works.
    pub fn sample(receiver: &str, site: Site, now: i64) -> Self {
        let pairs = |pairs: &[(&str, &str)]| {
            pairs
                .iter()
                .map(|(name, value)| ((*name).into(), (*value).into()))
                .collect()
        };
        let summary = site.locale.pick(
            "This is a test. Nothing is wrong.",
            "테스트입니다. 문제는 없습니다.",
        );
        let mut alert = Alert::new(
            pairs(&[
                ("alertname", "Test"),
                ("service", "bonghwa"),
                ("severity", "info"),
            ]),
            now,
        );
        alert.annotations = pairs(&[("summary", summary)]);
        // The test alert has no page.
        let site = Arc::new(Site {
            external_url: String::new(),
            ..site
        });
        let (receiver, group_key, group_labels) = (
            receiver.into(),
            alert.id.clone(),
            pairs(&[("alertname", "Test")]),
        );
        Notification {
            receiver,
            tenant: String::new(),
            group_key,
            group_labels,
            alerts: vec![alert],
            site,
            now,
        }
    }

    /// Returns the number of firing alerts in the notification.
    pub fn firing(&self) -> usize {
        self.alerts
            .iter()
            .filter(|alert| alert.ends_at.is_none())
            .count()
    }

    /// Returns a number that changes when the ruler finds out more about some alerts. It is 0 while
    /// it knows nothing.
    pub fn evidence<'a>(alerts: impl Iterator<Item = &'a Alert>) -> u64 {
        let names = [
            annotation::LOG_LINE,
            annotation::LOG_HISTORY,
            annotation::TRACE_ID,
            annotation::CAUSE,
        ];
        let investigated =
            alerts.filter(|alert| alert.annotations.contains_key(annotation::INVESTIGATE));
        let texts = investigated.flat_map(|alert| {
            names
                .into_iter()
                .filter_map(|name| alert.annotations.get(name))
        });
        texts.fold(0, |sum: u64, text| {
            sum.wrapping_add(hash([text.as_str()].into_iter()))
        })
    }

    /// Returns the data of Alertmanager's templates, with the first alerts. `Text` is the built-in
    /// message.
    pub(crate) fn data(&self, alerts: usize, message: &str) -> Value {
        let alert = |alert: &Alert| {
            object([
                ("Status", text(status(alert.ends_at.is_none()))),
                ("Labels", labels(&alert.labels)),
                ("Annotations", labels(&alert.annotations)),
                ("StartsAt", time(alert.starts_at())),
                ("EndsAt", time(alert.ends_at.unwrap_or(NEVER))),
                ("GeneratorURL", text(self.site.source(alert))),
                ("Fingerprint", text(format!("{:016x}", alert.fingerprint()))),
            ])
        };
        object([
            ("Receiver", text(&self.receiver)),
            ("Status", text(status(self.firing() > 0))),
            (
                "Alerts",
                Value::List(self.alerts.iter().take(alerts).map(alert).collect()),
            ),
            ("GroupLabels", labels(&self.group_labels)),
            ("CommonLabels", labels(&self.common(|alert| &alert.labels))),
            (
                "CommonAnnotations",
                labels(&self.common(|alert| &alert.annotations)),
            ),
            ("ExternalURL", text(&self.site.external_url)),
            ("Subject", text(self.subject())),
            ("Text", text(message)),
            (
                "Link",
                text(
                    self.alerts
                        .first()
                        .and_then(|alert| self.site.page(alert))
                        .unwrap_or_default(),
                ),
            ),
        ])
    }

    /// Returns the body of Alertmanager's webhook, with at most `max_alerts` alerts.
    pub(crate) fn webhook(&self, max_alerts: usize) -> serde_json::Value {
        let alert = |alert: &Alert| {
            json!({
                "status": status(alert.ends_at.is_none()),
                "labels": alert.labels,
                "annotations": alert.annotations,
                "startsAt": rfc3339(alert.starts_at()),
                "endsAt": rfc3339(alert.ends_at),
                "generatorURL": self.site.source(alert),
                "fingerprint": format!("{:016x}", alert.fingerprint()),
            })
        };
        json!({
            "version": "4",
            "receiver": self.receiver,
            "status": status(self.firing() > 0),
            "alerts": self.alerts.iter().take(max_alerts).map(alert).collect::<Vec<_>>(),
            "truncatedAlerts": self.alerts.len().saturating_sub(max_alerts),
            "groupKey": self.group_key,
            "groupLabels": self.group_labels,
            "commonLabels": self.common(|alert| &alert.labels),
            "commonAnnotations": self.common(|alert| &alert.annotations),
            "externalURL": self.site.external_url,
        })
    }

    /// Returns the labels or annotations that all alerts share.
    pub(crate) fn common(&self, part: fn(&Alert) -> &Labels) -> Labels {
        let mut common = self.alerts.first().map(part).cloned().unwrap_or_default();
        common.retain(|name, value| {
            self.alerts
                .iter()
                .all(|alert| part(alert).get(name) == Some(value))
        });
        common
    }

    /// Builds a subject such as `[FIRING:2] Down (critical)`. Mail filters rely on this format from
    /// Alertmanager.
    fn subject(&self) -> String {
        let values = |mut labels: Labels| {
            labels
                .remove("alertname")
                .into_iter()
                .chain(labels.into_values())
                .collect::<Vec<_>>()
                .join(" ")
        };
        let mut others = self.common(|alert| &alert.labels);
        others.retain(|name, _| !self.group_labels.contains_key(name));
        let others = if others.is_empty() {
            String::new()
        } else {
            format!("({})", values(others))
        };
        match self.firing() {
            0 => format!("[RESOLVED] {} {others}", values(self.group_labels.clone())),
            count => format!(
                "[FIRING:{count}] {} {others}",
                values(self.group_labels.clone())
            ),
        }
    }
}

fn status(fires: bool) -> &'static str {
    if fires { "firing" } else { "resolved" }
}
