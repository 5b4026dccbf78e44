//! The built-in rules, and their runbooks.

use std::time::Duration;

use bonghwa_alerting::{Locale, Site, annotation};
use bonghwa_promconfig::{Span, Text};

use super::RuleFile;

macro_rules! runbooks {
    ($($name:literal),*) => {
        [$((
            $name,
            include_str!(concat!("../../../../deploy/runbooks/en/", $name, ".md")),
            include_str!(concat!("../../../../deploy/runbooks/ko/", $name, ".md")),
        )),*]
    };
}

const RUNBOOKS: [(&str, &str, &str); 8] = runbooks![
    "ErrorLogs",
    "ServiceDown",
    "HighLatency",
    "HighCpu",
    "HighMemory",
    "ProbeFailed",
    "CertificateExpiring",
    "BonghwaUnhealthy"
];

/// The thresholds of the built-in rules.
#[derive(Clone, Debug)]
pub struct Pack {
    /// The `ErrorLogs` alert resolves after this time without an error.
    pub error_window: Duration,
    /// The alert threshold for an endpoint's p95 latency.
    pub latency: Duration,
    /// The alert threshold for CPU use, from 0 to 1.
    pub cpu: f64,
    /// The alert threshold for memory use, from 0 to 1.
    pub memory: f64,
    /// The prefix of metric names: the `namespace` of the Collector's `prometheus` exporter,
    /// followed by an underscore.
    pub metric_prefix: String,
}

impl Pack {
    /// Returns the built-in rules, with their messages in the configured language.
    pub(crate) fn rules(&self, site: &Site) -> RuleFile {
        let values = [
            ("@ERROR_SECONDS@", self.error_window.as_secs().to_string()),
            ("@ERROR_WINDOW@", Span(self.error_window).to_string()),
            ("@LATENCY@", self.latency.as_secs_f64().to_string()),
            ("@CPU@", self.cpu.to_string()),
            ("@MEMORY@", self.memory.to_string()),
            ("@PREFIX@", self.metric_prefix.clone()),
        ];
        let text = values.iter().fold(
            include_str!("pack.yaml").to_owned(),
            |text, (name, value)| text.replace(name, value),
        );
        let mut file = RuleFile::parse(Ok(text));
        for rule in file.groups.iter_mut().flat_map(|group| &mut group.rules) {
            for name in [annotation::TITLE, "summary"] {
                let korean = rule.annotations.remove(&format!("{name}_ko"));
                rule.annotations.extend(
                    site.locale
                        .pick(None, korean)
                        .map(|text| (name.into(), text)),
                );
            }
            rule.annotations
                .extend(link_runbook(&rule.alert, site).map(|(name, url)| (name, Text(url))));
        }
        file
    }
}

/// Returns the annotation that links a built-in runbook.
pub(crate) fn link_runbook(alert: &str, site: &Site) -> Option<(String, String)> {
    (!site.external_url.is_empty()).then(|| {
        (
            annotation::RUNBOOK.into(),
            format!("{}/runbooks/{alert}", site.external_url),
        )
    })
}

/// Returns the built-in runbook of an alert, in Markdown.
pub(crate) fn runbook(alert: &str, locale: Locale) -> Option<&'static str> {
    RUNBOOKS
        .iter()
        .find(|(name, ..)| *name == alert)
        .map(|(_, english, korean)| locale.pick(*english, *korean))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_has_a_runbook_and_fires_on_its_series() {
        let [error_window, latency] = [300, 1].map(Duration::from_secs);
        let file = Pack {
            error_window,
            latency,
            cpu: 0.9,
            memory: 0.9,
            metric_prefix: "app_".into(),
        }
        .rules(&Site::default());
        assert_eq!(file.problems, [""; 0]);
        assert!(
            file.groups
                .iter()
                .flat_map(|g| &g.rules)
                .all(|rule| runbook(&rule.alert, Locale::default()).is_some())
        );
        let directory = tempfile::tempdir().unwrap();
        let promql: Vec<_> = file
            .groups
            .iter()
            .filter(|group| group.language.is_none())
            .collect();
        std::fs::write(
            directory.path().join("pack.yaml"),
            serde_json::json!({ "groups": promql }).to_string(),
        )
        .unwrap();
        std::fs::write(
            directory.path().join("test.yaml"),
            include_str!("pack_test.yaml"),
        )
        .unwrap();
        let failures =
            futures::executor::block_on(crate::unit_test(&directory.path().join("test.yaml")))
                .unwrap();
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }
}
