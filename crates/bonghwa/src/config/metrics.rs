//! How OpenTelemetry metrics appear in PromQL.

use std::time::Duration;

use bonghwa_distributor::{CountingOptions, OPERATION_SERIES};
use bonghwa_model::prometheus_names::Strategy;
use bonghwa_query::{MetricsOptions, Promoted, PushUp as Options};
use serde::{Deserialize, Serialize};

use super::service_graph::ServiceGraph;
use crate::units::Time;

/// How OpenTelemetry metrics appear in PromQL, like Prometheus' section `otlp`. The translation
/// happens at query time, so a change also applies to older data. `push_up.enabled` and the metrics
/// derived from spans do affect stored data.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Metrics {
    /// How OpenTelemetry names are translated to Prometheus names:
    /// `UnderscoreEscapingWithSuffixes`, `UnderscoreEscapingWithoutSuffixes`,
    /// `NoUTF8EscapingWithSuffixes` or `NoTranslation`.
    pub translation_strategy: String,
    /// Resource attributes that become labels of every series, besides `job` and `instance`.
    pub promote_resource_attributes: Vec<String>,
    /// Whether all resource attributes become labels, except those in `ignore_resource_attributes`.
    /// Queries then need no join with `target_info`, but a series ends whenever one of the
    /// attributes changes.
    pub promote_all_resource_attributes: bool,
    /// Resource attributes that do not become labels when `promote_all_resource_attributes` is
    /// true.
    pub ignore_resource_attributes: Vec<String>,
    /// Whether scope name and version become the labels `otel_scope_name` and `otel_scope_version`.
    pub promote_scope_metadata: bool,
    /// The series `up{bonghwa_source="otlp"}`, which shows whether an instance still pushes
    /// metrics.
    pub push_up: PushUp,
    /// The metrics `traces_spanmetrics_*`, derived from incoming spans.
    pub span_metrics: SpanMetrics,
    /// The metrics `traces_service_graph_*`, derived from incoming spans.
    pub service_graph: ServiceGraph,
}

/// The series `up{bonghwa_source="otlp"}` for each instance that pushes OTLP metrics and names its
/// service. It is 1 after a push, and 0 after three usual push intervals without one. This timeout
/// is capped at five minutes, but is never less than 1.5 intervals. It is three minutes for an
/// instance that has pushed only once.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct PushUp {
    /// Whether instances that push get an `up` series. Distributors record each push, and queriers
    /// detect missing pushes.
    pub enabled: bool,
    /// Minimum time without a push before an instance counts as down. Allowed: `1s` to `5m`.
    pub min_silence: Time,
    /// After this time without a push, an instance's `up` series ends. Until then, a replaced
    /// instance shows as down. Points that are older than this on arrival do not count as a push.
    pub forget_after: Time,
}

impl Default for PushUp {
    fn default() -> Self {
        let Options {
            enabled,
            min_silence,
            forget_after,
        } = Options::default();
        PushUp {
            enabled,
            min_silence: Time(min_silence),
            forget_after: Time(forget_after),
        }
    }
}

impl PushUp {
    /// The shortest and the longest `min_silence`.
    const MIN_SILENCE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(300)];

    /// Validates the section. The error holds the invalid key and the reason.
    pub(super) fn options(&self) -> Options {
        Options {
            enabled: self.enabled,
            min_silence: self.min_silence.0,
            forget_after: self.forget_after.0,
        }
    }

    fn check(&self) -> Result<(), (&'static str, String)> {
        let [least, most] = Self::MIN_SILENCE;
        if !(least..=most).contains(&self.min_silence.0) {
            return Err((
                "metrics.push_up.min_silence",
                format!("{} is not from 1s to 5m", self.min_silence),
            ));
        }
        if self.forget_after.0 <= self.min_silence.0 {
            let message =
                "it must be longer than metrics.push_up.min_silence: nobody would be down before";
            return Err(("metrics.push_up.forget_after", message.into()));
        }
        Ok(())
    }
}

/// Metrics derived from spans, named as in Tempo's metrics generator: calls, durations and sizes by
/// service, name, kind and status. Distributors count what they receive.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct SpanMetrics {
    /// Whether span metrics are generated. Each operation adds 19 series. The built-in rules also
    /// turn them on.
    pub enabled: bool,
    /// Time between two samples of the span metrics.
    pub interval: Time,
    /// Maximum number of span metric series per tenant on each distributor. Spans of further
    /// operations are not counted.
    pub max_series: usize,
    /// An operation's series end after this time without a span.
    pub forget_after: Time,
}

impl Default for SpanMetrics {
    fn default() -> Self {
        SpanMetrics {
            enabled: false,
            interval: Time(Duration::from_secs(15)),
            max_series: 100_000,
            forget_after: Time(Duration::from_secs(15 * 60)),
        }
    }
}

impl SpanMetrics {
    /// Returns the distributor's span metrics options. The node's name is set later. The rule pack
    /// needs these metrics.
    pub(super) fn options(&self, rule_pack: bool) -> Option<CountingOptions> {
        (self.enabled || rule_pack).then(|| CountingOptions {
            interval: self.interval.0,
            max_series: self.max_series,
            forget_after: self.forget_after.0,
            instance: String::new(),
        })
    }

    fn check(&self) -> Result<(), (&'static str, String)> {
        let keys = [
            "metrics.span_metrics.interval",
            "metrics.span_metrics.forget_after",
            "metrics.span_metrics.max_series",
        ];
        let of = ("operation", OPERATION_SERIES);
        check_counting(
            keys,
            (self.interval, self.forget_after, self.max_series),
            of,
        )
    }
}

/// Validates the interval, the expiry and the series limit of metrics that are derived from spans.
pub(super) fn check_counting(
    [interval_key, forget_key, series_key]: [&'static str; 3],
    (interval, forget_after, max_series): (Time, Time, usize),
    (what, series): (&str, usize),
) -> Result<(), (&'static str, String)> {
    if interval.0 < Duration::from_secs(1) {
        return Err((
            interval_key,
            format!("{interval} is too short: give 1s or more"),
        ));
    }
    if forget_after.0 <= interval.0 {
        return Err((
            forget_key,
            format!("it must be longer than {interval_key}: every {what} would end at once"),
        ));
    }
    if max_series < series {
        return Err((
            series_key,
            format!("{max_series} is not enough for one {what}, which has {series}"),
        ));
    }
    Ok(())
}

impl Default for Metrics {
    fn default() -> Self {
        Metrics {
            translation_strategy: "UnderscoreEscapingWithSuffixes".into(),
            promote_resource_attributes: Vec::new(),
            promote_all_resource_attributes: false,
            ignore_resource_attributes: Vec::new(),
            promote_scope_metadata: false,
            push_up: PushUp::default(),
            span_metrics: SpanMetrics::default(),
            service_graph: ServiceGraph::default(),
        }
    }
}

impl Metrics {
    /// Returns the translation strategy, or `None` if its name is unknown.
    pub(super) fn strategy(&self) -> Option<Strategy> {
        Strategy::ALL
            .into_iter()
            .find(|(name, _)| *name == self.translation_strategy)
            .map(|(_, strategy)| strategy)
    }

    /// Validates the section. The error holds the invalid key and the reason.
    pub(super) fn check(&self) -> Result<(), (&'static str, String)> {
        if self.strategy().is_none() {
            let names = Strategy::ALL.map(|(name, _)| name).join(", ");
            let message = format!(
                "{:?} is no strategy: it is one of {names}",
                self.translation_strategy
            );
            return Err(("metrics.translation_strategy", message));
        }
        if self.promote_all_resource_attributes && !self.promote_resource_attributes.is_empty() {
            let message =
                "metrics.promote_all_resource_attributes promotes all: leave one of both out";
            return Err(("metrics.promote_resource_attributes", message.into()));
        }
        if !self.promote_all_resource_attributes && !self.ignore_resource_attributes.is_empty() {
            let message =
                "nothing is ignored unless metrics.promote_all_resource_attributes is true";
            return Err(("metrics.ignore_resource_attributes", message.into()));
        }
        self.push_up.check()?;
        self.span_metrics.check()?;
        self.service_graph.check()
    }

    /// Returns the query engine's options.
    pub(super) fn options(&self) -> MetricsOptions {
        MetricsOptions {
            strategy: self.strategy().unwrap_or_default(),
            promoted: if self.promote_all_resource_attributes {
                Promoted::AllBut(self.ignore_resource_attributes.clone())
            } else {
                Promoted::Named(self.promote_resource_attributes.clone())
            },
            promote_scope: self.promote_scope_metadata,
            push_up: self.push_up.options(),
        }
    }
}
