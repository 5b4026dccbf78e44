//! The built-in rules, and their runbooks.

use std::time::Duration;

use bonghwa_alerting::{Locale, Site, annotation};
use bonghwa_promconfig::{Span, Text};
use bonghwa_query::PushUp;
use serde::{Deserialize, Serialize};

use super::RuleFile;
use crate::active::Found;
use crate::service::Service;

/// The namespace of the built-in rules. No file has this name, because files end in `.yml`.
pub(crate) const NAMESPACE: &str = "rule-pack";

macro_rules! runbooks {
    ($($name:literal),*) => {
        [$((
            $name,
            include_str!(concat!("../../../../deploy/runbooks/en/", $name, ".md")),
            include_str!(concat!("../../../../deploy/runbooks/ko/", $name, ".md")),
        )),*]
    };
}

const RUNBOOKS: [(&str, &str, &str); 12] = runbooks![
    "ErrorLogs",
    "ServiceDown",
    "InstanceLost",
    "CrashLoop",
    "FailedRequests",
    "RequestsStopped",
    "HighLatency",
    "HighCpu",
    "HighMemory",
    "ProbeFailed",
    "CertificateExpiring",
    "BonghwaUnhealthy"
];

/// The thresholds of the built-in rules.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Pack {
    /// The `ErrorLogs` alert resolves after this time without an error.
    pub error_window: Duration,
    /// The time over which requests are measured.
    pub request_window: Duration,
    /// The alert threshold for the share of an endpoint's requests that fail, from 0 to 1.
    pub failed_requests: f64,
    /// The alert threshold for an endpoint's p95 latency.
    pub latency: Duration,
    /// The alert threshold for CPU use, from 0 to 1.
    pub cpu: f64,
    /// The alert threshold for memory use, from 0 to 1.
    pub memory: f64,
    /// The prefix of metric names: the `namespace` of the Collector's `prometheus` exporter,
    /// followed by an underscore.
    pub metric_prefix: String,
    /// When an instance that pushes metrics counts as down.
    pub push_up: PushUp,
    /// The settings of single services and endpoints. A later one wins.
    pub overrides: Vec<Override>,
}

/// Settings for the services and endpoints that match all given names.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Override {
    service: Option<Text>,
    environment: Option<Text>,
    cluster: Option<Text>,
    service_namespace: Option<Text>,
    /// The name of the endpoint's spans, such as `GET /report`.
    endpoint: Option<Text>,
    /// The names of the alerts that are turned off.
    disable: Vec<String>,
    error_window: Option<Span>,
    failed_requests: Option<f64>,
    latency: Option<Span>,
    cpu: Option<f64>,
    memory: Option<f64>,
}

/// The thresholds of one service or endpoint.
pub(crate) struct Limits {
    /// In milliseconds.
    pub error_window: i64,
    pub failed_requests: f64,
    /// In seconds.
    pub latency: f64,
    cpu: f64,
    memory: f64,
}

impl Override {
    /// Returns the first mistake, and its remedy.
    pub fn mistake(&self) -> Option<String> {
        let is_known = |alert: &&String| runbook(alert, Locale::default()).is_some();
        if let Some(alert) = self.disable.iter().find(|alert| !is_known(alert)) {
            let names = RUNBOOKS.map(|(name, ..)| name).join(", ");
            return Some(format!("`disable` has {alert:?}: write one of {names}"));
        }
        let mut shares = [self.failed_requests, self.cpu, self.memory]
            .into_iter()
            .flatten();
        if let Some(share) = shares.find(|share| !(0.0..=1.0).contains(share)) {
            return Some(format!("a threshold is {share}: give a share from 0 to 1"));
        }
        let is_short = self
            .error_window
            .is_some_and(|window| window.millis() < 1000);
        is_short.then(|| "`error_window` is too short: give 1s or more".into())
    }

    fn matches(&self, service: &Service, endpoint: &str) -> bool {
        let names = [
            (&self.service, &*service.name),
            (&self.environment, &service.environment),
            (&self.cluster, &service.cluster),
            (&self.service_namespace, &service.namespace),
            (&self.endpoint, endpoint),
        ];
        names
            .iter()
            .all(|(wanted, name)| wanted.as_ref().is_none_or(|wanted| wanted.0 == *name))
    }
}

impl Pack {
    /// Returns the time over which requests are measured, in milliseconds.
    pub(crate) fn request_window(&self) -> i64 {
        Span(self.request_window).millis()
    }

    /// Returns the thresholds of an endpoint. An empty name stands for the whole service.
    pub(crate) fn limits(&self, service: &Service, endpoint: &str) -> Limits {
        let mut limits = Limits {
            error_window: Span(self.error_window).millis(),
            failed_requests: self.failed_requests,
            latency: self.latency.as_secs_f64(),
            cpu: self.cpu,
            memory: self.memory,
        };
        for own in self
            .overrides
            .iter()
            .filter(|own| own.matches(service, endpoint))
        {
            limits = Limits {
                error_window: own.error_window.map_or(limits.error_window, Span::millis),
                failed_requests: own.failed_requests.unwrap_or(limits.failed_requests),
                latency: own
                    .latency
                    .map_or(limits.latency, |span| span.0.as_secs_f64()),
                cpu: own.cpu.unwrap_or(limits.cpu),
                memory: own.memory.unwrap_or(limits.memory),
            };
        }
        limits
    }

    /// Applies the overrides to the alerts of a built-in rule.
    pub(crate) fn adjust(&self, found: Found, locale: Locale) -> Found {
        let mut adjusted = Found::new();
        for (labels, (value, mut annotations)) in found {
            let service = Service::of_labels(&labels);
            let rule = labels.get("alertname").cloned().unwrap_or_default();
            let endpoint = labels.get("span_name").map_or("", String::as_str);
            let disables =
                |own: &Override| own.disable.contains(&rule) && own.matches(&service, endpoint);
            if self.overrides.iter().any(disables) {
                continue;
            }

            // The expressions of these two rules have the lowest threshold of any service.
            let limits = self.limits(&service, endpoint);
            let resource = match &*rule {
                "HighCpu" => Some(("CPU", limits.cpu)),
                "HighMemory" => Some((locale.pick("Memory", "메모리"), limits.memory)),
                _ => None,
            };
            if let (Some((name, limit)), Ok(used)) = (resource, value.parse::<f64>()) {
                if used <= limit {
                    continue;
                }
                let [used, limit] = [used, limit].map(|share| (share * 100.0).round());
                let summary = locale.pick(
                    format!("{name} {used} % (limit {limit} %)"),
                    format!("{name} {used}% (기준 {limit}%)"),
                );
                annotations.insert("summary".into(), summary);
            }

            adjusted.insert(labels, (value, annotations));
        }
        adjusted
    }

    /// Returns the built-in rules, with their messages in the configured language.
    pub(crate) fn rules(&self, site: &Site) -> RuleFile {
        let lowest = |own: fn(&Override) -> Option<f64>, common: f64| {
            self.overrides
                .iter()
                .filter_map(own)
                .fold(common, f64::min)
                .to_string()
        };
        let part_of_window = |parts: u32| {
            Span((self.request_window / parts).max(Duration::from_secs(1))).to_string()
        };
        let values = [
            ("@ERROR_SECONDS@", self.error_window.as_secs().to_string()),
            ("@WINDOW@", part_of_window(1)),
            ("@HALF_WINDOW@", part_of_window(2)),
            ("@EIGHTH_WINDOW@", part_of_window(8)),
            ("@LATENCY@", self.latency.as_secs_f64().to_string()),
            ("@CPU@", lowest(|own| own.cpu, self.cpu)),
            ("@MEMORY@", lowest(|own| own.memory, self.memory)),
            // One series for each instance, with the labels that tell its service from others.
            ("@RESOURCES@", "topk by (@INSTANCE@) (1, group by (@INSTANCE@, @IDENTITY@) (target_info or @PREFIX@target_info))".into()),
            ("@INSTANCE@", "job, instance, exported_job, exported_instance".into()),
            ("@IDENTITY@", Service::promql_labels()),
            ("@PREFIX@", self.metric_prefix.clone()),
        ];
        let text = values.iter().fold(
            include_str!("pack.yaml").to_owned(),
            |text, (name, value)| text.replace(name, value),
        );
        let mut file = RuleFile::parse(&text);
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

    fn pack(overrides: &str) -> Pack {
        Pack {
            error_window: Duration::from_secs(300),
            request_window: Duration::from_secs(120),
            failed_requests: 0.05,
            latency: Duration::from_secs(1),
            cpu: 0.9,
            memory: 0.9,
            metric_prefix: "app_".into(),
            push_up: PushUp::default(),
            overrides: serde_yaml_ng::from_str(overrides).unwrap(),
        }
    }

    #[test]
    fn overrides_apply_to_one_service_in_one_environment() {
        let pack = pack("[{ service: a, cpu: 0.5 }, { environment: dev, disable: [HighCpu] }]");
        let summary = |job: &str, environment: &str| {
            let labels = [
                ("alertname", "HighCpu"),
                ("service", job),
                ("deployment_environment_name", environment),
            ];
            let labels = labels.map(|(name, value)| (name.into(), value.into()));
            let found = Found::from([(
                crate::service::with_identity(labels.into()),
                ("0.6".into(), Default::default()),
            )]);
            let (labels, (_, annotations)) = pack.adjust(found, Locale::default()).pop_first()?;
            Some(format!(
                "{}: {}",
                labels["environment"], annotations["summary"]
            ))
        };
        assert_eq!(summary("a", "prod").unwrap(), "prod: CPU 60 % (limit 50 %)");
        assert_eq!(summary("a", "dev"), None);
        assert_eq!(summary("b", "prod"), None);
    }

    #[test]
    fn each_rule_has_a_runbook_and_fires_on_its_series() {
        let file = pack("[]").rules(&Site::default());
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
