//! Rules and notifications.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bonghwa_alerting::{HumanLanguage, Locale, Site};
use bonghwa_promconfig::Text;
use bonghwa_ruler::{Override, Pack, Receivers, RulerOptions};
use serde::{Deserialize, Serialize};
use url::{Host, Url};

use super::Config;
use crate::units::Time;

/// The ruler. Give all nodes the same section: each serves the pages, and distributors count spans
/// for the rule pack.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Ruler {
    /// The directory of the rule files. They are read again when they change.
    pub rules: PathBuf,
    /// The evaluation interval of rule groups that do not set their own.
    pub interval: Time,
    /// Whether the built-in rules run: `auto` (once a receiver is configured), `default` (always)
    /// or `none`.
    pub rule_pack: RulePack,
    /// The thresholds of the built-in rules.
    pub pack: Thresholds,
    /// File with alert routes and receivers in Alertmanager's format. Reloaded when it changes.
    pub alertmanager_config: PathBuf,
    /// A Telegram chat that receives all alerts. Use it instead of `alertmanager_config`.
    pub telegram: Telegram,
    /// URLs of external Alertmanagers that receive all alerts. Hidden when the configuration is
    /// shown.
    pub alertmanager_urls: Vec<String>,
    /// Whether tenants may set their own receivers over HTTP. The ruler then calls any address that
    /// they name.
    pub tenant_receivers: bool,
    /// Labels that are added to every alert in a notification, unless the alert already has them.
    pub external_labels: BTreeMap<String, Text>,
    /// A URL that the ruler calls twice a minute while alerting works. Hidden when the
    /// configuration is shown.
    pub heartbeat_url: String,
    /// The language of messages, pages and runbooks: `en` or `ko`.
    pub language: HumanLanguage,
    /// The time zone of messages and pages, for example `Asia/Seoul`.
    pub time_zone: String,
}

/// Whether the built-in rules run.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RulePack {
    /// The built-in rules run as soon as a receiver is configured.
    Auto,
    /// The built-in rules always run.
    Default,
    /// The built-in rules never run.
    None,
}

/// The thresholds of the built-in rules.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Thresholds {
    /// The alert `ErrorLogs` resolves after this time without an error.
    pub error_window: Time,
    /// The time over which failed, slow and missing requests are measured.
    pub request_window: Time,
    /// Alert threshold for the share of an endpoint's requests that fail, from 0 to 1.
    pub failed_requests: f64,
    /// Alert threshold for the 95th percentile of an endpoint's latency.
    pub latency: Time,
    /// Alert threshold for CPU use, from 0 to 1.
    pub cpu: f64,
    /// Alert threshold for memory use, from 0 to 1.
    pub memory: f64,
    /// Prefix of the metric names in the built-in rules: the `namespace` of a Collector's
    /// `prometheus` exporter, followed by an underscore.
    pub metric_prefix: String,
    /// Other thresholds, or disabled alerts, for single services and endpoints.
    pub overrides: Vec<Override>,
}

/// One Telegram chat.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Telegram {
    /// A file with the Telegram bot's token from @BotFather.
    pub bot_token_file: PathBuf,
    /// The id of the Telegram chat that receives all alerts.
    pub chat_id: Text,
    /// Base URL of the Telegram Bot API.
    pub api_url: String,
}

impl Default for Ruler {
    fn default() -> Self {
        let [interval, error_window, latency] =
            [60, 300, 1].map(|seconds| Time(Duration::from_secs(seconds)));
        Ruler {
            rules: PathBuf::new(),
            interval,
            rule_pack: RulePack::Auto,
            pack: Thresholds {
                error_window,
                request_window: Time(Duration::from_secs(120)),
                failed_requests: 0.05,
                latency,
                cpu: 0.9,
                memory: 0.9,
                metric_prefix: "app_".into(),
                overrides: Vec::new(),
            },
            alertmanager_config: PathBuf::new(),
            telegram: Telegram {
                bot_token_file: PathBuf::new(),
                chat_id: Text::default(),
                api_url: "https://api.telegram.org".into(),
            },
            alertmanager_urls: Vec::new(),
            tenant_receivers: false,
            external_labels: BTreeMap::new(),
            heartbeat_url: String::new(),
            language: HumanLanguage::En,
            time_zone: "UTC".into(),
        }
    }
}

impl Config {
    /// Returns the ruler's options.
    pub fn ruler_options(&self) -> RulerOptions {
        let ruler = self.ruler.clone();
        let Telegram {
            bot_token_file,
            chat_id: Text(chat_id),
            api_url,
        } = ruler.telegram;
        let telegram = given(&bot_token_file).map(|token_file| Receivers::Telegram {
            token_file,
            chat_id,
            api_url,
        });
        let receivers = given(&ruler.alertmanager_config)
            .map(Receivers::File)
            .or(telegram);
        let notifies = receivers.is_some() || !ruler.alertmanager_urls.is_empty();
        let runs_pack =
            ruler.rule_pack == RulePack::Default || ruler.rule_pack == RulePack::Auto && notifies;
        let pack = Pack {
            error_window: ruler.pack.error_window.0,
            request_window: ruler.pack.request_window.0,
            failed_requests: ruler.pack.failed_requests,
            latency: ruler.pack.latency.0,
            cpu: ruler.pack.cpu,
            memory: ruler.pack.memory,
            metric_prefix: ruler.pack.metric_prefix,
            push_up: self.metrics.push_up.options(),
            overrides: ruler.pack.overrides,
        };
        let [external_url, grafana_url] =
            [&self.external_url, &self.grafana_url].map(|url| url.trim_end_matches('/').into());
        let locale = Locale::new(ruler.language, &ruler.time_zone).unwrap_or_default();
        let external_labels = ruler
            .external_labels
            .into_iter()
            .map(|(name, value)| (name, value.0))
            .collect();
        RulerOptions {
            rules: given(&ruler.rules),
            pack: runs_pack.then_some(pack),
            receivers,
            alertmanager_urls: ruler.alertmanager_urls,
            tenant_receivers: ruler.tenant_receivers,
            heartbeat_url: Some(ruler.heartbeat_url).filter(|url| !url.is_empty()),
            probes: self.probes.clone(),
            interval: ruler.interval.0,
            site: Arc::new(Site {
                locale,
                external_url,
                grafana_url,
                external_labels,
            }),
            patience: self.cluster.unreachable_after.0,
        }
    }

    /// Validates the section. The error holds the invalid key and the reason.
    pub(super) fn check_ruler(&self) -> Result<(), (&'static str, String)> {
        let Ruler { pack, telegram, .. } = &self.ruler;
        Locale::new(self.ruler.language, &self.ruler.time_zone)
            .map_err(|error| ("ruler.time_zone", error.to_string()))?;
        if let Some(mistake) = pack.overrides.iter().find_map(Override::mistake) {
            return Err(("ruler.pack.overrides", mistake));
        }
        let (has_token, has_chat) = (
            given(&telegram.bot_token_file).is_some(),
            !telegram.chat_id.0.is_empty(),
        );
        let no_url = |text: &String| {
            !text.is_empty()
                && !Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
        };
        let has_password =
            |text: &String| Url::parse(text).is_ok_and(|url| url.password().is_some());
        let (url, share, short) = (
            "write a URL that begins with http:// or https://",
            "give a share from 0 to 1",
            "give 1s or more",
        );
        let mistakes = [
            (
                has_token && !has_chat,
                "ruler.telegram.chat_id",
                "it is missing: give --telegram-chat-id too",
            ),
            (
                has_chat && !has_token,
                "ruler.telegram.bot_token_file",
                "it is missing: give --telegram-bot-token-file too",
            ),
            (
                has_token && given(&self.ruler.alertmanager_config).is_some(),
                "ruler.telegram",
                "ruler.alertmanager_config is set too: put the chat into that file",
            ),
            (no_url(&self.external_url), "external_url", url),
            (
                is_local(&self.external_url),
                "external_url",
                "a phone cannot open localhost: give an address that others reach",
            ),
            (no_url(&self.grafana_url), "grafana_url", url),
            (
                no_url(&self.ruler.heartbeat_url),
                "ruler.heartbeat_url",
                url,
            ),
            (
                self.ruler.alertmanager_urls.iter().any(no_url),
                "ruler.alertmanager_urls",
                url,
            ),
            (self.probes.iter().any(no_url), "probes", url),
            (
                self.probes.iter().any(has_password),
                "probes",
                "each URL becomes a label: leave the password out",
            ),
            (
                self.ruler.interval.0.as_secs() == 0,
                "ruler.interval",
                short,
            ),
            (
                pack.error_window.0.as_secs() == 0,
                "ruler.pack.error_window",
                short,
            ),
            (
                pack.request_window.0.as_secs() == 0,
                "ruler.pack.request_window",
                short,
            ),
            (
                !(0.0..=1.0).contains(&pack.failed_requests),
                "ruler.pack.failed_requests",
                share,
            ),
            (!(0.0..=1.0).contains(&pack.cpu), "ruler.pack.cpu", share),
            (
                !(0.0..=1.0).contains(&pack.memory),
                "ruler.pack.memory",
                share,
            ),
            (
                pack.metric_prefix
                    .contains(|c: char| !c.is_ascii_alphanumeric() && c != '_'),
                "ruler.pack.metric_prefix",
                "use letters, digits and _",
            ),
        ];
        mistakes
            .into_iter()
            .find(|(is_made, ..)| *is_made)
            .map_or(Ok(()), |(_, key, remedy)| Err((key, remedy.into())))
    }
}

fn given(path: &Path) -> Option<PathBuf> {
    (!path.as_os_str().is_empty()).then(|| path.into())
}

fn is_local(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback() || address.is_unspecified(),
        Some(Host::Ipv6(address)) => address.is_loopback() || address.is_unspecified(),
        host => host == Some(Host::Domain("localhost")),
    })
}
