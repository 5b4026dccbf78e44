//! Parses the exposition formats in one pass. Only strings with escapes are copied.

mod created;
mod histogram;
mod message;
mod number;
mod protobuf;
mod series;
mod text;

use std::borrow::Cow;

pub use histogram::{Buckets, Count, NativeHistogram};
pub(crate) use number::go_float;

/// The format of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Prometheus' text format, 0.0.4 or 1.0.0.
    Text,
    /// OpenMetrics' text format.
    OpenMetrics,
    /// Protobuf messages `io.prometheus.client.MetricFamily`, each after its length.
    Protobuf,
}

/// The type of a metric, by remote write's numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub enum Kind {
    #[default]
    Unknown = 0,
    Counter = 1,
    Gauge = 2,
    Histogram = 3,
    GaugeHistogram = 4,
    Summary = 5,
    Info = 6,
    StateSet = 7,
}

impl Kind {
    /// Returns the type's name in the exposition formats and in Prometheus' API.
    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Unknown => "unknown",
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
            Kind::GaugeHistogram => "gaugehistogram",
            Kind::Summary => "summary",
            Kind::Info => "info",
            Kind::StateSet => "stateset",
        }
    }

    fn parse(text: &str) -> Option<Kind> {
        Some(match text {
            "unknown" | "untyped" => Kind::Unknown,
            "counter" => Kind::Counter,
            "gauge" => Kind::Gauge,
            "histogram" => Kind::Histogram,
            "gaugehistogram" => Kind::GaugeHistogram,
            "summary" => Kind::Summary,
            "info" => Kind::Info,
            "stateset" => Kind::StateSet,
            _ => return None,
        })
    }
}

/// Names and values of labels, as they stand in a body.
pub type Pairs<'b> = Vec<(Cow<'b, str>, Cow<'b, str>)>;

/// The metadata of a metric in a body.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Family<'b> {
    /// The metric's name, without the suffixes of its series.
    pub name: Cow<'b, str>,
    /// The metric's type.
    pub kind: Kind,
    /// The help text.
    pub help: Cow<'b, str>,
    /// The metric's unit.
    pub unit: Cow<'b, str>,
}

/// One sample.
#[derive(Debug)]
pub struct Sample<'s, 'b> {
    /// A hash of the series' text in the body. The same text has the same hash in every scrape.
    pub key: u64,
    /// The metric's name.
    pub name: &'s str,
    /// The labels in the order of the body, without the metric name.
    pub labels: &'s [(Cow<'b, str>, Cow<'b, str>)],
    /// The sample's value.
    pub value: Value<'s>,
    /// The sample's explicit timestamp, in Unix milliseconds.
    pub timestamp: Option<i64>,
    /// The start time of counting, in Unix milliseconds.
    pub start: Option<i64>,
    /// The sample's exemplars.
    pub exemplars: &'s [Exemplar<'b>],
}

/// The value of a sample.
#[derive(Clone, Copy, Debug)]
pub enum Value<'s> {
    /// A float value.
    Float(f64),
    /// A native histogram.
    Histogram(&'s NativeHistogram),
}

/// An example observation for a sample.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Exemplar<'b> {
    /// The exemplar's labels, such as `trace_id`.
    pub labels: Pairs<'b>,
    /// The observed value.
    pub value: f64,
    /// The time in Unix milliseconds. `None` means the sample's time.
    pub timestamp: Option<i64>,
}

/// Receives the metadata and samples of a body.
pub trait Receiver<'b> {
    /// Receives a metric's metadata, before its samples.
    fn family(&mut self, family: &Family<'b>);

    /// Receives a sample. An error stops the parser.
    fn sample(&mut self, sample: &Sample<'_, 'b>) -> Result<(), String>;
}

/// A body that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {message}")]
pub struct ParseError {
    /// The line or the metric that has the error.
    pub place: String,
    /// The description of the error.
    pub message: String,
}

/// Which histograms are wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Whether native histograms are kept.
    pub native: bool,
    /// Whether classic buckets are kept if a histogram also has native buckets.
    pub classic: bool,
}

/// Parses a body.
pub fn parse<'b>(
    body: &'b [u8],
    format: Format,
    wanted: Wanted,
    receiver: &mut impl Receiver<'b>,
) -> Result<(), ParseError> {
    match format {
        Format::Protobuf => protobuf::parse(body, wanted, receiver),
        Format::Text | Format::OpenMetrics => {
            text::parse(body, format == Format::OpenMetrics, receiver)
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
