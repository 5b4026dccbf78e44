//! The annotations (warnings and info messages) of an answer. Each appears once, with its position
//! in the query.

use std::collections::HashMap;

use super::bytes::{Input, Output, Unreadable};
use crate::number::{format, format_g};
use crate::{Span, quote};

/// The warnings and info messages of an answer, in the same wording as in Prometheus.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Annotations {
    /// The warnings, in the form `PromQL warning: ... (1:8)`.
    pub warnings: Vec<String>,
    /// The info messages, in the form `PromQL info: ... (1:8)`.
    pub infos: Vec<String>,
    /// Info messages that report a number of affected steps. They are merged when parts of an
    /// answer are joined.
    pub(crate) counted: Vec<Counted>,
}

/// An info message that reports how many steps it applies to.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Counted {
    /// The metric's name.
    pub detail: String,
    /// Line and column in the query.
    pub position: (u32, u32),
    pub raised: Raised,
}

impl Counted {
    /// Formats the info message.
    pub(crate) fn text(&self) -> String {
        let text = Note::Monotonicity.text(&self.detail) + &self.raised.describe();
        info(&text, self.position)
    }
}

fn info(text: &str, (line, column): (u32, u32)) -> String {
    format!("PromQL info: {text} ({line}:{column})")
}

/// The kinds of annotations. Their detail, usually a metric name, is stored separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Note {
    InvalidQuantile,
    InvalidRatio,
    InvalidStrategy,
    BadBucket,
    Mixed,
    MixedAggregation,
    MixedClassicNative,
    NotCounter,
    NotGauge,
    MixedBuckets,
    IncompatibleBuckets,
    SortInRange,
    NonCounter,
    Monotonicity,
    IncompatibleTypes,
    IgnoredInAggregation,
    IgnoredInRange,
    NanResult,
    NanSkew,
    NanFraction,
    ResetCollision,
    BucketsReconciled,
}

impl Note {
    /// All kinds, in declaration order.
    pub(super) const ALL: [Self; 22] = [
        Self::InvalidQuantile,
        Self::InvalidRatio,
        Self::InvalidStrategy,
        Self::BadBucket,
        Self::Mixed,
        Self::MixedAggregation,
        Self::MixedClassicNative,
        Self::NotCounter,
        Self::NotGauge,
        Self::MixedBuckets,
        Self::IncompatibleBuckets,
        Self::SortInRange,
        Self::NonCounter,
        Self::Monotonicity,
        Self::IncompatibleTypes,
        Self::IgnoredInAggregation,
        Self::IgnoredInRange,
        Self::NanResult,
        Self::NanSkew,
        Self::NanFraction,
        Self::ResetCollision,
        Self::BucketsReconciled,
    ];

    fn is_info(self) -> bool {
        use Note::{
            BucketsReconciled, IgnoredInAggregation, IgnoredInRange, IncompatibleTypes,
            Monotonicity, NanFraction, NanResult, NanSkew, NonCounter,
        };
        matches!(
            self,
            NonCounter
                | Monotonicity
                | IncompatibleTypes
                | IgnoredInAggregation
                | IgnoredInRange
                | NanResult
                | NanSkew
                | NanFraction
                | BucketsReconciled
        )
    }

    fn text(self, detail: &str) -> String {
        let named = |text: &str| {
            if detail.is_empty() {
                text.into()
            } else {
                format!("{text} for metric name {}", quote(detail))
            }
        };
        let quoted = |text: &str| format!("{text} {}", quote(detail));
        match self {
            Self::InvalidQuantile => {
                format!("quantile value should be between 0 and 1, got {detail}")
            }
            Self::InvalidRatio => format!("ratio value should be between -1 and 1, got {detail}"),
            Self::InvalidStrategy => {
                format!("strategy should be 0, 1, or 2 (default), using 2, got {detail}")
            }
            Self::BadBucket => {
                let (name, label) = detail.split_once('\n').unwrap_or(("", detail));
                let text = format!(
                    "bucket label \"le\" is missing or has a malformed value of {}",
                    quote(label)
                );
                if name.is_empty() {
                    text
                } else {
                    format!("{text} for metric name {}", quote(name))
                }
            }
            Self::Mixed => quoted("encountered a mix of histograms and floats for metric name"),
            Self::MixedAggregation => {
                "encountered a mix of histograms and floats for aggregation".into()
            }
            Self::MixedClassicNative => {
                named("vector contains a mix of classic and native histograms")
            }
            Self::NotCounter => quoted("this native histogram metric is not a counter:"),
            Self::NotGauge => quoted("this native histogram metric is not a gauge:"),
            Self::MixedBuckets => quoted(
                "vector contains a mix of histograms with exponential and custom buckets schemas for metric name",
            ),
            Self::IncompatibleBuckets => {
                format!("incompatible bucket layout encountered for binary operator {detail}")
            }
            Self::SortInRange => {
                "sort is ineffective for range queries since results are always ordered by labels"
                    .into()
            }
            Self::NonCounter => quoted(
                "metric might not be a counter, name does not end in _total/_sum/_count/_bucket:",
            ),
            Self::Monotonicity => named(MONOTONICITY),
            Self::IncompatibleTypes => {
                format!("incompatible sample types encountered for binary operator {detail}")
            }
            Self::IgnoredInAggregation => format!("ignored histogram in {detail} aggregation"),
            Self::IgnoredInRange => quoted(
                "ignored histograms in a range containing both floats and histograms for metric name",
            ),
            Self::NanResult => {
                named("input to histogram_quantile has NaN observations, result is NaN")
            }
            Self::NanSkew => {
                named("input to histogram_quantile has NaN observations, result is skewed higher")
            }
            Self::NanFraction => named(
                "input to histogram_fraction has NaN observations, which are excluded from all fractions",
            ),
            Self::ResetCollision => format!("conflicting counter resets during histogram {detail}"),
            Self::BucketsReconciled => {
                format!("mismatched custom buckets were reconciled during {detail}")
            }
        }
    }
}

/// This message is followed by the number of affected steps, and the first and last of them.
const MONOTONICITY: &str = "input to histogram_quantile needed to be fixed for monotonicity (see \
     https://prometheus.io/docs/prometheus/latest/querying/functions/#histogram_quantile)";

/// Records where the bucket counts of a classic histogram were increased to make them monotonic.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Raised {
    pub from_ms: i64,
    pub to_ms: i64,
    pub min_bucket: f64,
    pub max_bucket: f64,
    pub max_diff: f64,
    pub samples: u64,
}

/// The maximum number of distinct annotations in one query. Each metric name can cause a separate
/// annotation, and nobody reads more than this many.
const MOST_NOTES: usize = 10_000;

/// Collects annotations during evaluation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notes {
    /// The annotations, keyed by kind and position in the query, and then by detail (usually a
    /// metric name).
    entries: HashMap<(Note, Span), HashMap<String, Option<Raised>>>,
    count: usize,
}

impl Notes {
    pub(crate) fn add(&mut self, note: Note, span: Span, detail: &str) {
        self.insert(note, span, detail, None);
    }

    /// Adds an annotation whose message contains a number.
    pub(crate) fn add_number(&mut self, note: Note, span: Span, value: f64) {
        self.insert(note, span, &format_g(value), None);
    }

    /// Adds the annotation that a classic histogram's bucket counts had to be made monotonic.
    pub(crate) fn add_raised(&mut self, span: Span, name: &str, raised: Raised) {
        self.insert(Note::Monotonicity, span, name, Some(raised));
    }

    pub(super) fn insert(&mut self, note: Note, span: Span, detail: &str, raised: Option<Raised>) {
        let said = self.entries.entry((note, span)).or_default();
        match said.get_mut(detail) {
            Some(known) => {
                if let (Some(known), Some(raised)) = (known, raised) {
                    known.merge(&raised);
                }
            }
            None if self.count < MOST_NOTES => {
                self.count += 1;
                said.insert(detail.to_owned(), raised);
            }
            None => {}
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for (note, span, detail, raised) in other.into_entries() {
            self.insert(note, span, &detail, raised);
        }
    }

    /// Returns each annotation's kind, position in the query and detail, and any corrections to
    /// bucket counts.
    pub(super) fn into_entries(self) -> impl Iterator<Item = (Note, Span, String, Option<Raised>)> {
        let of_place = |((note, span), said): ((Note, Span), HashMap<String, Option<Raised>>)| {
            said.into_iter()
                .map(move |(detail, raised)| (note, span, detail, raised))
        };
        self.entries.into_iter().flat_map(of_place)
    }

    /// Returns the annotations as sorted messages, with their positions in `query`.
    pub(crate) fn finish(self, query: &str) -> Annotations {
        let mut annotations = Annotations::default();
        let notes = self.entries.iter().flat_map(|(place, said)| {
            said.iter()
                .map(move |(detail, raised)| (place, detail, raised))
        });
        for ((note, span), detail, raised) in notes {
            let text = note.text(detail);
            let (line, column) = span.position(query);
            let position = (line as u32, column as u32);
            if let Some(raised) = *raised {
                let counted = Counted {
                    detail: detail.clone(),
                    position,
                    raised,
                };
                annotations.infos.push(counted.text());
                annotations.counted.push(counted);
            } else if note.is_info() {
                annotations.infos.push(info(&text, position));
            } else {
                annotations
                    .warnings
                    .push(format!("PromQL warning: {text} ({line}:{column})"));
            }
        }
        for texts in [&mut annotations.warnings, &mut annotations.infos] {
            texts.sort();
            texts.dedup();
        }
        annotations
    }
}

impl Raised {
    pub(super) fn write(&self, out: &mut Output) {
        out.signed(self.from_ms);
        out.signed(self.to_ms);
        for float in [self.min_bucket, self.max_bucket, self.max_diff] {
            out.float(float);
        }
        out.number(self.samples);
    }

    pub(super) fn read(input: &mut Input<'_>) -> Result<Self, Unreadable> {
        Ok(Self {
            from_ms: input.signed()?,
            to_ms: input.signed()?,
            min_bucket: input.float()?,
            max_bucket: input.float()?,
            max_diff: input.float()?,
            samples: input.number()?,
        })
    }

    /// Merges in the annotations of other steps or series.
    pub(crate) fn merge(&mut self, other: &Self) {
        self.from_ms = self.from_ms.min(other.from_ms);
        self.to_ms = self.to_ms.max(other.to_ms);
        self.min_bucket = self.min_bucket.min(other.min_bucket);
        self.max_bucket = self.max_bucket.max(other.max_bucket);
        self.max_diff = self.max_diff.max(other.max_diff);
        self.samples = self.samples.saturating_add(other.samples);
    }

    fn describe(&self) -> String {
        format!(
            ", from buckets {} to {}, with a max diff of {}, over {} samples from {} to {}",
            format_g(self.min_bucket),
            format_g(self.max_bucket),
            two_digits(self.max_diff),
            self.samples,
            super::dates::rfc3339(self.from_ms),
            super::dates::rfc3339(self.to_ms),
        )
    }
}

/// Formats a number like Go's `%.2g`.
fn two_digits(value: f64) -> String {
    let scientific = format!("{value:.1e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let rounded: f64 = scientific.parse().unwrap_or(value);
    if (-4..2).contains(&exponent) {
        return format(rounded);
    }
    let digits = digits.trim_end_matches(".0");
    format!(
        "{digits}e{}{:02}",
        if exponent < 0 { '-' } else { '+' },
        exponent.abs()
    )
}
