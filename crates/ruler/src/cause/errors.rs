//! Reads the occurrences of the one error that a case is about.

use std::collections::{HashMap, HashSet};

use bonghwa_alerting::{Alert, annotation};

use super::changes::Version;
use super::{Case, FindGroup};
use crate::error::Result;
use crate::errors::{Duplicates, ErrorGroup, GROUP_LABEL, Occurrence, Sample, read_period};
use crate::watch::describe;
use crate::{HOUR, MINUTE, TimeRange};

/// The number of a service's errors that are read from each signal for one period.
const MAX_READ: usize = 50_000;
/// The number of occurrences that are kept with their attributes.
const MAX_KEPT: usize = 300;
/// An old error is clearly worse if its busiest minute has this many times the errors.
const WORSE: u64 = 5;
const MIN_WORSE: u64 = 10;

/// One error in the time of the problem.
#[derive(Default)]
pub(super) struct Errors {
    group: ErrorGroup,
    pub during: Occurrences,
}

/// The occurrences of one error in one period.
#[derive(Default)]
pub(super) struct Occurrences {
    /// The first occurrences, without their stacks.
    pub kept: Vec<Occurrence>,
    /// The traces of all occurrences.
    pub traces: HashSet<String>,
    pub times: Vec<i64>,
}

impl Errors {
    /// Returns what the error said each time.
    pub fn messages(&self) -> Vec<String> {
        let signatures = self.during.kept.iter().map(|error| &error.signature);
        signatures
            .map(|signature| format!("{} {}", signature.line, signature.message))
            .collect()
    }
}

impl Case<'_> {
    /// Chooses the error of the case: the alert's group, or else the service's newest error.
    /// Returns false if there is none.
    pub(super) async fn read_errors(
        &mut self,
        alert: &Alert,
        groups: FindGroup<'_>,
    ) -> Result<bool> {
        if let Some(id) = alert.labels.get(GROUP_LABEL) {
            self.errors.group = groups(id).unwrap_or_default();
            self.errors.during = self.occurrences(self.with_clock_skew()).await?;
            return Ok(true);
        }

        let mut newest: Option<Occurrence> = None;
        let mut note = |error: Occurrence| {
            if newest
                .as_ref()
                .is_none_or(|newest| newest.time < error.time)
            {
                newest = Some(error);
            }
        };
        let period = TimeRange::new(alert.active_at - 5 * MINUTE, self.now + MINUTE);
        read_period(self.reader, &self.service, period, MAX_READ, &mut note).await?;
        let Some(newest) = newest else {
            return Ok(false);
        };

        self.example = describe(&Sample::of(&newest));
        let stored = groups(&newest.id);
        if let Some(group) = &stored {
            let first = self.locale.time(group.first_seen, self.now);
            let history = self
                .locale
                .pick(format!("First seen {first}"), format!("최초 발생 {first}"));
            self.example.insert(annotation::LOG_HISTORY.into(), history);
        }
        self.errors.group = stored
            .unwrap_or_else(|| ErrorGroup::new(newest.id.clone(), newest.service.clone(), &newest));
        self.errors.during = self.occurrences(period).await?;
        let first = self
            .errors
            .during
            .times
            .iter()
            .min()
            .unwrap_or(&newest.time);
        self.began = first - 1000;
        Ok(true)
    }

    /// Returns the time of the problem, for a sender whose clock may be ahead.
    fn with_clock_skew(&self) -> TimeRange {
        let TimeRange { from, to } = self.problem();
        TimeRange::new(from, to + MINUTE)
    }

    pub(super) async fn occurrences(&self, period: TimeRange) -> Result<Occurrences> {
        let mut found = Occurrences::default();
        let mut duplicates = Duplicates::default();
        let mut note = |mut error: Occurrence| {
            if duplicates.check(&error).is_some() || !self.errors.group.has(&error.id) {
                return;
            }
            found.times.push(error.time);
            found
                .traces
                .extend((!error.trace_id.is_empty()).then(|| error.trace_id.clone()));
            if found.kept.len() < MAX_KEPT {
                error.stack = String::new();
                error.signature.line = bonghwa_alerting::clip(&error.signature.line, 1000);
                found.kept.push(error);
            }
        };
        read_period(self.reader, &self.service, period, MAX_READ, &mut note).await?;
        Ok(found)
    }

    /// Returns whether the error is new with a version, or clearly more frequent than ever before.
    pub(super) async fn is_error_new_or_worse(&self, new: &Version) -> Result<bool> {
        let before = self.occurrences(TimeRange::before(new.first, HOUR)).await?;
        let group = &self.errors.group;
        if before.times.is_empty() && group.first_seen >= new.first {
            return Ok(true);
        }

        let earlier = busiest_minute(&before.times).max(group.earlier_peak);
        let now = busiest_minute(&self.errors.during.times);
        Ok(now >= MIN_WORSE.max(WORSE * earlier))
    }
}

fn busiest_minute(times: &[i64]) -> u64 {
    let mut minutes: HashMap<i64, u64> = HashMap::new();
    let first = times.iter().copied().min().unwrap_or(0);
    for time in times {
        *minutes.entry((time - first) / MINUTE).or_default() += 1;
    }
    minutes.into_values().max().unwrap_or(0)
}
