//! Describes how a stored row appears in Prometheus: as one series, or as the series of a histogram
//! or summary.

use std::sync::Arc;

use bonghwa_model::metrics::{Metric, MetricType};
use bonghwa_model::prometheus_names::metric_name;
use bonghwa_model::{heartbeat, prometheus};
use bonghwa_timeseries::number;
use bonghwa_timeseries::{Labels, METRIC_NAME};

use super::columns::Columns;
use super::labels::{Labeller, MetricsOptions, Pairs, Promoted, Target, verbatim};
use crate::range::slice;

/// The approximate size of an identity and its reference counts, without labels, in bytes.
const FIXED_BYTES: usize = 160;
/// The overhead of a label, in bytes.
const LABEL_BYTES: usize = 8;

/// The labels and type that all rows with the same series id have in common.
#[derive(Debug)]
pub(crate) struct Identity {
    /// A hash of all fields that identify the series.
    pub id: u128,
    pub kind: MetricType,
    /// Whether the series arrived with Prometheus labels, which need no translation.
    pub verbatim: bool,
    /// Whether each value is the change since the previous sample (delta temporality).
    pub delta: bool,
    /// The labels, including the metric name. The series of a distribution add a suffix and a
    /// bound.
    pub labels: Labels,
    /// The hash that assigns the series to a slice.
    pub place: u64,
    /// The `target_info` series of its resource.
    pub target: Option<Arc<Target>>,
    /// The approximate memory usage, in bytes.
    pub bytes: usize,
}

impl Identity {
    /// Returns the labels of one series of a histogram or summary, such as a bucket.
    pub fn part(&self, suffix: &str, bound: Option<(&str, f64)>) -> Labels {
        if suffix.is_empty() && bound.is_none() {
            return self.labels.clone();
        }
        let name = format!("{}{suffix}", self.labels.metric_name());
        let bound = bound.map(|(label, value)| (label, number::format(value)));
        let bound = bound
            .as_ref()
            .map(|(label, value)| (*label, value.as_str()));
        Labels::new(
            self.labels
                .iter()
                .chain(bound)
                .chain([(METRIC_NAME, name.as_str())]),
        )
    }

    /// Returns whether its series depend on bounds that are stored in the samples.
    pub fn has_bounds(&self) -> bool {
        matches!(self.kind, MetricType::Histogram | MetricType::Summary) && !self.verbatim
    }

    /// Returns whether each of its samples is one number.
    pub fn is_number(&self) -> bool {
        matches!(self.kind, MetricType::Gauge | MetricType::Sum)
    }
}

/// Reads the labels and type of each row's series.
pub(super) struct IdentityReader<'a> {
    labeller: Labeller<'a>,
    options: &'a MetricsOptions,
    /// The previous row's metric and its name. Rows of one metric are adjacent.
    last: Option<(Metric, String)>,
}

impl<'a> IdentityReader<'a> {
    pub fn new(options: &'a MetricsOptions) -> Self {
        IdentityReader {
            labeller: Labeller::new(options),
            options,
            last: None,
        }
    }

    /// Returns the labels and type of a row's series, or `None` for a metadata row.
    pub fn read(&mut self, columns: &Columns<'_>, row: usize) -> Option<Identity> {
        let scope = columns.scope_name.value(row);
        if scope == prometheus::METADATA_SCOPE {
            return None;
        }
        let kind = kind(columns.metric_type.value(row));
        let is_verbatim = scope == prometheus::SCOPE;
        let (labels, target) = if is_verbatim {
            (
                named(
                    &verbatim(columns.attributes.value(row)),
                    columns.name.value(row),
                ),
                None,
            )
        } else {
            let (pairs, target) = self.pairs(columns, row);
            (named(&pairs, self.name(columns, row, kind)), target)
        };
        // A shared resource counts toward the size of the first identity that uses it.
        let first = target
            .as_ref()
            .filter(|target| Arc::strong_count(target) == 2);
        Some(Identity {
            id: columns.id(row),
            kind,
            verbatim: is_verbatim,
            delta: columns.temporality.value(row) == "delta",
            place: slice::place(&labels),
            bytes: FIXED_BYTES
                + bytes(&labels)
                + first.map_or(0, |target| FIXED_BYTES + target.bytes),
            labels,
            target,
        })
    }

    /// Converts attributes, given as JSON, to labels.
    pub fn attributes(&self, text: &str) -> Pairs {
        self.labeller.attributes(text)
    }

    /// Returns a row's labels without the metric name, and the `target_info` series of its
    /// resource.
    fn pairs(&mut self, columns: &Columns<'_>, row: usize) -> (Pairs, Option<Arc<Target>>) {
        let scope = columns.scope_name.value(row);
        // The resource did not send its heartbeats, so they get no scope labels and add no
        // `target_info` samples.
        let is_heartbeat = scope == heartbeat::SCOPE;
        let mut pairs = self.labeller.attributes(columns.attributes.value(row));
        if !is_heartbeat {
            pairs.extend(self.labeller.scope(scope, columns.scope_version.value(row)));
        }
        let resource = self
            .labeller
            .resource(columns.resource.value(row), columns.service_name.value(row));
        let alone = is_heartbeat && matches!(self.options.promoted, Promoted::AllBut(_));
        for (name, value) in &resource.labels {
            // `job` and `instance` override point attributes, which override promoted resource
            // attributes.
            let identifies = matches!(name.as_str(), "job" | "instance");
            if identifies || !alone && !pairs.iter().any(|(known, _)| known == name) {
                pairs.push((name.clone(), value.clone()));
            }
        }
        (pairs, resource.target.clone().filter(|_| !is_heartbeat))
    }

    /// Returns the name of a row's metric in Prometheus, without suffix.
    fn name(&mut self, columns: &Columns<'_>, row: usize, kind: MetricType) -> &str {
        let (name, unit, monotonic) = (
            columns.name.value(row),
            columns.unit.value(row),
            columns.monotonic.value(row),
        );
        let is_last = self.last.as_ref().is_some_and(|(last, _)| {
            (
                last.name.as_str(),
                last.unit.as_str(),
                last.metric_type,
                last.monotonic,
            ) == (name, unit, kind, monotonic)
        });
        if !is_last {
            let (name, unit) = (name.to_owned(), unit.to_owned());
            let metric = Metric {
                name,
                unit,
                metric_type: kind,
                monotonic,
                ..Default::default()
            };
            let shown = metric_name(&metric, self.options.strategy);
            self.last = Some((metric, shown));
        }
        self.last.as_ref().map_or("", |(_, shown)| shown.as_str())
    }
}

/// Returns the approximate memory size of the labels, in bytes.
pub(super) fn bytes(labels: &Labels) -> usize {
    labels
        .iter()
        .map(|(name, value)| name.len() + value.len() + LABEL_BYTES)
        .sum()
}

/// Builds a label set from the pairs and a metric name.
pub(super) fn named(pairs: &Pairs, name: &str) -> Labels {
    let all = pairs
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    Labels::new(all.chain([(METRIC_NAME, name)]))
}

/// Parses the name of a metric type.
pub(super) fn kind(name: &str) -> MetricType {
    let all = [
        MetricType::Sum,
        MetricType::Histogram,
        MetricType::ExponentialHistogram,
        MetricType::Summary,
    ];
    all.into_iter()
        .find(|kind| kind.as_str() == name)
        .unwrap_or(MetricType::Gauge)
}
