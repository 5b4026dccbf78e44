//! The exposition formats of targets, and the rules for metric and label names.

use serde::Deserialize;

/// An exposition format, named as in Prometheus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum Protocol {
    /// Protobuf: the only one with native histograms.
    PrometheusProto,
    /// The text format.
    #[serde(rename = "PrometheusText0.0.4")]
    PrometheusText0_0_4,
    /// The text format with names in UTF-8.
    #[serde(rename = "PrometheusText1.0.0")]
    PrometheusText1_0_0,
    /// OpenMetrics before it was standardized.
    #[serde(rename = "OpenMetricsText0.0.1")]
    OpenMetricsText0_0_1,
    /// The OpenMetrics 1.0.0 text format.
    #[serde(rename = "OpenMetricsText1.0.0")]
    OpenMetricsText1_0_0,
}

impl Protocol {
    /// The formats that are requested by default.
    pub const DEFAULT: [Protocol; 4] = [
        Protocol::OpenMetricsText1_0_0,
        Protocol::OpenMetricsText0_0_1,
        Protocol::PrometheusText1_0_0,
        Protocol::PrometheusText0_0_4,
    ];

    /// The formats that are requested if native histograms are on.
    pub const WITH_NATIVE_HISTOGRAMS: [Protocol; 5] = [
        Protocol::PrometheusProto,
        Protocol::OpenMetricsText1_0_0,
        Protocol::OpenMetricsText0_0_1,
        Protocol::PrometheusText1_0_0,
        Protocol::PrometheusText0_0_4,
    ];

    fn media(self) -> (&'static str, bool) {
        match self {
            Protocol::PrometheusProto => {
                let media = "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited";
                (media, false)
            }
            Protocol::PrometheusText0_0_4 => ("text/plain;version=0.0.4", false),
            Protocol::PrometheusText1_0_0 => ("text/plain;version=1.0.0", true),
            Protocol::OpenMetricsText0_0_1 => ("application/openmetrics-text;version=0.0.1", false),
            Protocol::OpenMetricsText1_0_0 => ("application/openmetrics-text;version=1.0.0", true),
        }
    }
}

/// Builds the `Accept` header from formats in order of preference.
pub fn accept(protocols: &[Protocol], escaping: Escaping) -> String {
    let weight = protocols.len() + 1;
    let mut entries: Vec<String> = protocols
        .iter()
        .enumerate()
        .map(|(at, protocol)| {
            let (media, escapes) = protocol.media();
            let escaping = if escapes {
                format!(";escaping={}", escaping.name())
            } else {
                String::new()
            };
            format!("{media}{escaping};q=0.{}", weight - at)
        })
        .collect();
    entries.push("*/*;q=0.1".into());
    entries.join(",")
}

/// How targets are asked to escape names outside the legacy character set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum Escaping {
    /// No escaping.
    #[default]
    #[serde(rename = "allow-utf-8")]
    AllowUtf8,
    /// Each character outside the legacy set becomes `_`.
    #[serde(rename = "underscores")]
    Underscores,
    /// A dot becomes `_dot_`.
    #[serde(rename = "dots")]
    Dots,
    /// Each character outside the legacy set is written as its code point.
    #[serde(rename = "values")]
    Values,
}

impl Escaping {
    fn name(self) -> &'static str {
        match self {
            Escaping::AllowUtf8 => "allow-utf-8",
            Escaping::Underscores => "underscores",
            Escaping::Dots => "dots",
            Escaping::Values => "values",
        }
    }
}

/// Which metric and label names are valid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NameScheme {
    /// A name may be any UTF-8 text.
    #[default]
    Utf8,
    /// ASCII letters, digits, `_`, and for metrics `:`.
    Legacy,
}

impl NameScheme {
    /// Returns the default escaping for this scheme.
    pub(super) fn escaping(self) -> Escaping {
        match self {
            NameScheme::Utf8 => Escaping::AllowUtf8,
            NameScheme::Legacy => Escaping::Underscores,
        }
    }

    /// Returns whether a metric may have this name.
    pub fn is_metric(self, name: &str) -> bool {
        match self {
            NameScheme::Utf8 => !name.is_empty(),
            NameScheme::Legacy => is_legacy(name, true),
        }
    }

    /// Returns whether a label may have this name.
    pub fn is_label(self, name: &str) -> bool {
        match self {
            NameScheme::Utf8 => !name.is_empty(),
            NameScheme::Legacy => is_legacy(name, false),
        }
    }
}

fn is_legacy(name: &str, colon: bool) -> bool {
    let start = |byte: u8| byte.is_ascii_alphabetic() || byte == b'_' || (colon && byte == b':');
    let mut bytes = name.bytes();
    bytes.next().is_some_and(start) && bytes.all(|byte| start(byte) || byte.is_ascii_digit())
}
