//! The result of decoding: the batch, and the counts of rejected and truncated data.

use bonghwa_model::Signal;
use bonghwa_model::batch::Batch;

use crate::fault::{Fault, FaultKind};

/// A decoded request.
#[derive(Clone, Debug)]
pub struct Decoded {
    /// The valid records.
    pub batch: Batch,
    /// The number of rejected log records, metric points or spans.
    pub rejected: u64,
    /// The rejections, grouped by reason. The reasons are in the order in which they first
    /// occurred.
    pub reasons: Vec<Rejection>,
    /// The number of attribute values that were cut to [`crate::AttributeLimits::value_bytes`].
    pub cut_values: u64,
    /// The number of trace and span ids that were removed from log records because of a wrong
    /// length.
    pub dropped_ids: u64,
}

/// Counts the records of a request that were rejected for the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// Why the records were rejected.
    pub reason: Reason,
    /// The number of rejected records.
    pub count: u64,
    /// The error message for the first rejected record. It names the field, its value and a fix.
    pub message: String,
}

/// Why a record was rejected. The set is fixed, so it can be used as a metric label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reason {
    /// A trace or span id has the wrong length, or a required id is missing.
    InvalidId,
    /// A string is not valid UTF-8.
    InvalidUtf8,
    /// A required timestamp is 0, or a timestamp is out of range.
    InvalidTimestamp,
    /// The record is older than the tenant's retention.
    TooOld,
    /// The timestamp is too far ahead of the server's clock.
    TooFarInFuture,
    /// The record has too many attributes.
    TooManyAttributes,
    /// The request has too many distinct attribute keys.
    TooManyKeys,
    /// An attribute key is too long.
    KeyTooLong,
    /// An attribute value is too long, and cannot be truncated.
    ValueTooLong,
    /// A log body is too long.
    LineTooLong,
    /// A value has too many levels of nested arrays or maps.
    TooDeep,
    /// A metric has no name.
    MissingName,
    /// A metric's name becomes empty when it is translated to a Prometheus name.
    InvalidName,
    /// A sum or histogram does not say whether it is delta or cumulative.
    InvalidTemporality,
    /// A metric point has no value.
    MissingValue,
    /// The fields of a histogram, exponential histogram or summary are inconsistent.
    InvalidDistribution,
    /// A label has no name, refers to a missing symbol, or is reserved for Bonghwa's heartbeats.
    InvalidLabel,
    /// Two labels have the same name.
    DuplicateLabel,
    /// A new series would exceed the tenant's series limit.
    TooManySeries,
}

impl Reason {
    /// Returns the reason as a metric label value.
    pub fn as_str(self) -> &'static str {
        match self {
            Reason::InvalidId => "invalid_id",
            Reason::InvalidUtf8 => "invalid_utf8",
            Reason::InvalidTimestamp => "invalid_timestamp",
            Reason::TooOld => "too_old",
            Reason::TooFarInFuture => "too_far_in_future",
            Reason::TooManyAttributes => "too_many_attributes",
            Reason::TooManyKeys => "too_many_keys",
            Reason::KeyTooLong => "key_too_long",
            Reason::ValueTooLong => "value_too_long",
            Reason::LineTooLong => "line_too_long",
            Reason::TooDeep => "too_deep",
            Reason::MissingName => "missing_name",
            Reason::InvalidName => "invalid_name",
            Reason::InvalidTemporality => "invalid_temporality",
            Reason::MissingValue => "missing_value",
            Reason::InvalidDistribution => "invalid_distribution",
            Reason::InvalidLabel => "invalid_label",
            Reason::DuplicateLabel => "duplicate_label",
            Reason::TooManySeries => "too_many_series",
        }
    }
}

impl Decoded {
    /// Counts the records whose timestamp seems to have the wrong unit. A time after 2001 in
    /// seconds, milliseconds or microseconds falls in January 1970 when it is read as nanoseconds.
    pub fn in_1970(&self) -> u64 {
        self.batch
            .times()
            .iter()
            .filter(|time| (1_000_000_000..2_678_400_000_000_000).contains(*time))
            .count() as u64
    }

    /// Returns the text of `partial_success.error_message`. Empty if everything was accepted
    /// unchanged.
    pub fn message(&self) -> String {
        let unit = match self.batch.signal() {
            Signal::Logs => "log records",
            Signal::Metrics => "data points",
            Signal::Traces => "spans",
        };
        let mut text = String::new();
        if self.rejected > 0 {
            let all = self.rejected + self.batch.rows() as u64;
            text = format!("{} of {all} {unit} were rejected. ", self.rejected);
        }
        for rejection in &self.reasons {
            text.push_str(&rejection.message);
            if rejection.count > 1 {
                text.push_str(&format!(" (and {} more like it)", rejection.count - 1));
            }
            text.push_str(". ");
        }
        if self.cut_values > 0 {
            text.push_str(&format!(
                "{} attribute values were cut to the length that is allowed. ",
                self.cut_values
            ));
        }
        if self.dropped_ids > 0 {
            text.push_str(&format!(
                "{} values of trace_id or span_id were left out of log records that are kept: \
                 send 16 bytes and 8 bytes, or none. ",
                self.dropped_ids
            ));
        }
        if let count @ 1.. = self.in_1970() {
            text.push_str(&format!(
                "{count} {unit} are stored with a time in January 1970: send nanoseconds by OTLP, and milliseconds by \
                 remote write. "
            ));
        }
        text.truncate(text.trim_end().len());
        text
    }
}

/// Counts rejections while a request is decoded.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// The total number of rejected records.
    pub rejected: u64,
    /// The rejections, grouped by reason.
    pub reasons: Vec<Rejection>,
}

impl Tally {
    /// Counts `count` records as rejected. If the error affects the whole request, it returns the
    /// error instead.
    #[cold]
    pub fn reject(&mut self, fault: Box<Fault>, count: u64) -> crate::fault::Result<()> {
        let FaultKind::Rejected(reason) = fault.kind else {
            return Err(fault);
        };
        if count == 0 {
            return Ok(());
        }
        self.rejected += count;
        match self.reasons.iter_mut().find(|r| r.reason == reason) {
            Some(known) => known.count += count,
            None => self.reasons.push(Rejection {
                reason,
                count,
                message: format!("{} {}", fault.path, fault.text),
            }),
        }
        Ok(())
    }
}
