//! Validates Prometheus' millisecond timestamps, and converts them to nanoseconds.

use crate::DecodeOptions;
use crate::decoded::Reason;
use crate::fault::{Fault, Result};

/// Nanoseconds per millisecond.
const MILLI: i64 = 1_000_000;

/// The earliest and latest timestamps that are accepted for a sample.
#[derive(Clone, Copy)]
pub(crate) struct Times {
    now: i64,
    max_future: i64,
    earliest: i64,
    latest: i64,
}

impl Times {
    /// Computes the range of accepted timestamps from the arrival time and the tenant's retention.
    pub fn new(options: &DecodeOptions) -> Self {
        Times {
            now: options.now_ns,
            max_future: options.max_future_ns,
            earliest: options
                .max_age_ns
                .map_or(0, |age| options.now_ns.saturating_sub(age))
                .max(1),
            latest: options.now_ns.saturating_add(options.max_future_ns),
        }
    }

    /// Validates a sample's time, and converts it to nanoseconds.
    #[inline(always)]
    pub fn check(&self, millis: i64, field: &str) -> Result<i64> {
        match millis.checked_mul(MILLI) {
            Some(nanos) if (self.earliest..=self.latest).contains(&nanos) => Ok(nanos),
            _ => Err(self.outside(millis, field)),
        }
    }

    #[cold]
    fn outside(&self, millis: i64, field: &str) -> Box<Fault> {
        let nanos = match any(millis, field) {
            Ok(nanos) => nanos,
            Err(fault) => return fault,
        };
        let seconds = nanos.abs_diff(self.now) / 1_000_000_000;
        let (reason, text) = match nanos {
            0 => (
                Reason::InvalidTimestamp,
                "is 0 or missing: send Unix milliseconds".to_owned(),
            ),
            _ if nanos > self.latest => (
                Reason::TooFarInFuture,
                format!(
                    "is {millis}, {seconds} s ahead of this server's clock where {} s are allowed: \
                     send Unix milliseconds, and check the sender's clock",
                    self.max_future / 1_000_000_000
                ),
            ),
            _ => (
                Reason::TooOld,
                format!(
                    "is {millis}, {seconds} s ago, which is older than the tenant keeps: raise its retention to send it"
                ),
            ),
        };
        Fault::rejected(reason, field, text)
    }
}

/// Converts a start time to nanoseconds. A missing or impossible time gives 0, because the sample
/// is useful without it.
#[inline(always)]
pub(crate) fn start(millis: i64) -> i64 {
    millis.checked_mul(MILLI).unwrap_or(0).max(0)
}

fn any(millis: i64, field: &str) -> Result<i64> {
    match millis.checked_mul(MILLI) {
        Some(nanos) if nanos >= 0 => Ok(nanos),
        _ => Err(impossible(millis, field)),
    }
}

#[cold]
fn impossible(millis: i64, field: &str) -> Box<Fault> {
    let when = if millis < 0 {
        "before 1970"
    } else {
        "beyond the year 2262"
    };
    Fault::rejected(
        Reason::InvalidTimestamp,
        field,
        format!("is {millis}, {when}: send Unix milliseconds"),
    )
}
