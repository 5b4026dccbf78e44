//! The rules of the pack that need more than one query's result: memory, or the order of arrival.
//!
//! Such a rule has the annotation `watcher`. It is scheduled, stored and shown like any rule, but
//! the watcher of its group finds its alerts. Its `expr` is only for older rulers in the cluster.

mod errors;
mod exported;
mod instance;
mod requests;
mod services;
mod serving;
mod traffic;

use std::collections::HashMap;

use async_trait::async_trait;
use bonghwa_alerting::{Alert, Labels, Locale, annotation, rfc3339};
use bonghwa_cluster::Catalog;
use bonghwa_model::TenantId;
use bonghwa_protocol::v1;

use crate::Pack;
use crate::data::Reader;
use crate::error::Result;
pub(crate) use errors::{Cursor, describe};

/// The annotation of a rule that names its watcher.
pub(crate) const WATCHER: &str = "watcher";

/// Finds the alerts of one or more rules, for one tenant.
#[async_trait]
pub(crate) trait Watcher: Send {
    async fn check(&mut self, check: &Check<'_>) -> Result<Findings>;
}

/// Creates the watcher with this name. `has_run` says whether a ruler has evaluated its group.
pub(crate) fn named(name: &str, has_run: bool) -> Option<Box<dyn Watcher>> {
    match name {
        "errors" => Some(Box::new(errors::Errors::new(has_run))),
        "services" => Some(Box::<services::Services>::default()),
        "requests" => Some(Box::<requests::Requests>::default()),
        _ => None,
    }
}

/// What a watcher gets for one check. Times are Unix milliseconds.
pub(crate) struct Check<'a> {
    pub reader: &'a Reader,
    pub catalog: &'a Catalog,
    pub tenant: &'a TenantId,
    pub pack: &'a Pack,
    pub locale: Locale,
    pub now: i64,
    /// Since when Bonghwa has been able to receive and read data without a break.
    pub awake_since: i64,
    /// The pending and firing alerts of the watcher's rules.
    pub active: &'a [Alert],
}

impl Check<'_> {
    fn active_of<'a>(&'a self, rule: &'a str) -> impl Iterator<Item = &'a Alert> {
        self.active
            .iter()
            .filter(move |alert| alert.label("alertname") == rule)
    }
}

/// The result of one check.
#[derive(Default)]
pub(crate) struct Findings {
    pub alerts: Vec<Finding>,
    /// The last annotations of alerts that end, by the alert's id.
    pub endings: HashMap<String, Labels>,
    /// The watcher's own state.
    pub records: Vec<v1::Record>,
    /// Whether some data could not be reached. No alert ends then.
    pub is_partial: bool,
}

impl Findings {
    fn partial() -> Self {
        Findings {
            is_partial: true,
            ..Findings::default()
        }
    }

    /// Says how an alert ended.
    fn end(&mut self, alert: &Alert, summary: String) {
        let annotations = [(annotation::RESOLVED_SUMMARY.into(), summary)];
        self.endings.insert(alert.id.clone(), annotations.into());
    }

    /// Says why an alert ends although its problem may go on.
    fn close(&mut self, alert: &Alert, summary: String) {
        let annotations = [(annotation::CLOSED_SUMMARY.into(), summary)];
        self.endings.insert(alert.id.clone(), annotations.into());
    }
}

/// An alert that should be active. Its rule adds its own constant labels and annotations.
pub(crate) struct Finding {
    pub rule: String,
    pub labels: Labels,
    pub value: String,
    pub annotations: Labels,
}

impl Finding {
    fn new(rule: &str, labels: Labels, value: impl ToString, began: i64, summary: String) -> Self {
        let annotations = [
            (annotation::BEGAN_AT.into(), rfc3339(began)),
            ("summary".into(), summary),
        ];
        Finding {
            rule: rule.into(),
            labels,
            value: value.to_string(),
            annotations: annotations.into(),
        }
    }

    /// Keeps an alert as it is.
    fn keep(alert: &Alert) -> Self {
        Finding {
            rule: alert.label("alertname").into(),
            labels: alert.labels.clone(),
            value: alert.value.clone(),
            annotations: alert.annotations.clone(),
        }
    }
}
