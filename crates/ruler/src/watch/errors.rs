//! `ErrorLogs`: reads errors as they arrive, and raises an alert for each group with an incident.

use std::collections::HashMap;

use async_trait::async_trait;
use bonghwa_alerting::{Alert, Labels, Locale, annotation, rfc3339};
use bonghwa_logql::errors::METHOD;
use bonghwa_model::{Signal, TenantId};
use bonghwa_query::Positions;
use serde::{Deserialize, Serialize};

use super::{Check, Finding, Findings, Watcher};
use crate::error::Result;
use crate::errors::{
    DeletedSamples, ErrorGroup, GROUP_LABEL, Groups, OVERFLOW, Occurrence, Pass, Reason, Sample,
    State, read_signal,
};
use crate::service::Service;
use crate::store::CURSORS;
use crate::{DAY, MINUTE};

const RULE: &str = "ErrorLogs";
/// The label of the second alert that a group gets while its rate is far above the usual one.
const SURGE: &str = "surge";

/// The first pass learns from at most this many errors of the last day.
const MAX_LEARNED: usize = 200_000;
/// If rows were flushed before they were read, they are sought by time, this far back.
const CATCH_UP: i64 = 15 * MINUTE;
/// After a failed read, only the errors of this time are sought. Otherwise one damaged block, or
/// more data than a query can read, would stop all alarms.
const AFTER_FAILURE: i64 = 5 * MINUTE;
/// After a restart, at most this many counted errors of each signal are recalled, from this time.
const MAX_RECALLED: usize = 5_000;
const RECALLED: i64 = 5 * MINUTE;
/// An SDK may give up on an export this long after Bonghwa is back.
const EXPORT_TIMEOUT: i64 = 30_000;
/// A message says that an error arrived late if it took longer than this.
const LATE: i64 = 2 * MINUTE;
/// Counts are stored this often, or once a minute if more than `FEW_CHANGES` groups changed.
const STORE_EVERY: i64 = 5_000;
const FEW_CHANGES: usize = 50;

/// How far a tenant's errors are counted in the stored groups.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Cursor {
    /// The version of the grouping. With another version, the errors are learned anew.
    method: u32,
    /// When the rows were read, in Unix milliseconds.
    at: i64,
    /// Tenant, partition and position, for logs and for spans.
    positions: [Vec<(String, String, u64)>; 2],
}

const SIGNALS: [(Signal, &str); 2] = [(Signal::Logs, "time"), (Signal::Traces, "start_time")];

pub(super) struct Errors {
    /// Whether another rule has already reported the errors that are stored.
    has_run: bool,
    /// `None` until the stored groups are loaded.
    groups: Option<Groups>,
    /// When errors were last read. `None` until old errors are learned.
    read_at: Option<i64>,
    /// `None` while the rows of a signal must be sought by time.
    positions: [Option<Positions>; 2],
    stored_at: i64,
    /// Whether the last read of each signal failed.
    has_failed: [bool; 2],
    deleted: DeletedSamples,
}

#[async_trait]
impl Watcher for Errors {
    async fn check(&mut self, check: &Check<'_>) -> Result<Findings> {
        let mut groups = match self.groups.take() {
            Some(groups) => groups,
            None => {
                let mut groups = self.load(check);
                if self.read_at.is_some() {
                    recall(&mut groups, check).await;
                }
                groups
            }
        };
        let findings = self.follow(&mut groups, check).await;
        self.groups = Some(groups);
        findings
    }
}

impl Errors {
    pub fn new(has_run: bool) -> Self {
        Errors {
            has_run,
            groups: None,
            read_at: None,
            positions: [None, None],
            stored_at: 0,
            has_failed: [false; 2],
            deleted: DeletedSamples::default(),
        }
    }

    fn load(&mut self, check: &Check<'_>) -> Groups {
        let cursor = CURSORS.get(check.catalog, check.tenant.as_str());
        let away = cursor.as_ref().map_or(0, |cursor| check.now - cursor.at);
        if let Some(cursor) = cursor.filter(|cursor| cursor.method == METHOD) {
            self.read_at = Some(cursor.at);
            self.positions = cursor.positions.map(|positions| {
                let known = positions
                    .into_iter()
                    .filter_map(|(tenant, partition, position)| {
                        Some(((TenantId::new(&tenant).ok()?, partition), position))
                    });
                Some(Positions(known.collect()))
            });
        }
        Groups::load(check.catalog, check.tenant, away.max(0), check.now)
    }

    async fn follow(&mut self, groups: &mut Groups, check: &Check<'_>) -> Result<Findings> {
        let mut findings = Findings::default();
        for (index, (signal, _)) in SIGNALS.into_iter().enumerate() {
            let read = self.read(index, groups, check).await;
            let had_failed = std::mem::replace(&mut self.has_failed[index], read.is_err());
            findings.is_partial |= match read {
                Ok(is_partial) => is_partial,
                // The errors in logs are still told.
                Err(error) if signal == Signal::Traces => {
                    if !had_failed {
                        tracing::warn!(%error, "the ruler cannot read the exceptions in spans");
                    }
                    true
                }
                Err(error) => return Err(error),
            };
        }

        let is_learning = self.read_at.replace(check.now).is_none();
        let pass_of = |service: &Service| Pass {
            known_before: is_learning.then(|| self.known_before(service, check)),
            is_partial: findings.is_partial,
            ..pass(service, check)
        };
        groups.advance(check.catalog, check.tenant, pass_of);
        self.deleted
            .erase(groups, check.reader, check.catalog, check.now)
            .await;

        for group in groups.iter() {
            findings.alerts.extend(alerts(group, check));
        }
        for alert in check.active {
            account_for(alert, groups, check, &mut findings);
        }

        let few = (1..=FEW_CHANGES).contains(&groups.changes());
        let pause = if few { STORE_EVERY } else { MINUTE };
        if groups.is_urgent || check.now - self.stored_at >= pause {
            findings.records = groups.take_records(check.tenant);
            findings
                .records
                .push(CURSORS.put(check.tenant.as_str(), &self.cursor(check.now)));
            groups.check_room(check.catalog);
            self.stored_at = check.now;
        }
        Ok(findings)
    }

    /// Counts the new errors of a signal. Returns whether some rows could not be reached.
    async fn read(&mut self, index: usize, groups: &mut Groups, check: &Check<'_>) -> Result<bool> {
        let (signal, time) = SIGNALS[index];
        // If the read fails halfway, the positions stay unknown, and the next one seeks by time.
        let positions = self.positions[index].take();
        let mut rows = check.reader.arrivals(signal, positions.as_ref()).await?;
        if rows.has_gap {
            rows = check.reader.arrivals(signal, None).await?;
            rows.has_gap = true;
        }

        let mut condition = "true".to_owned();
        let mut counted_until = HashMap::new();
        if positions.is_none() || rows.has_gap {
            let reach = if self.has_failed[index] {
                AFTER_FAILURE
            } else {
                DAY
            };
            let since = self
                .read_at
                .map_or(0, |at| at - CATCH_UP)
                .max(check.now - reach);
            condition = format!("{time} >= '{}'", rfc3339(since));
            counted_until.extend(
                groups
                    .iter()
                    .map(|group| (group.id.clone(), group.last_seen)),
            );
        }
        let counted_until_any = self.read_at.filter(|_| !counted_until.is_empty());

        if !rows.is_empty() {
            let limit = self.read_at.is_none().then_some(MAX_LEARNED);
            let mut count = |error: Occurrence| {
                // Bonghwa's own absence is no error of the service.
                if error.is_export_failure && error.time < check.awake_since + EXPORT_TIMEOUT {
                    return;
                }
                let until = match groups.get(&error.id) {
                    Some(group) => counted_until.get(&group.id).copied(),
                    // Without a group of its own, the error may be counted in an overflow.
                    None => counted_until_any.filter(|_| groups.overflows(&error.service)),
                };
                if until.is_some_and(|until| error.time <= until) {
                    groups.remember(&error);
                } else {
                    groups.count(&error, pass(&error.service, check));
                }
            };
            read_signal(
                check.reader,
                signal,
                Some(&rows),
                &condition,
                limit,
                &mut count,
            )
            .await?;
        }
        self.positions[index] = Some(rows.positions);
        Ok(rows.is_partial)
    }

    /// Returns the time before which the stored errors of a service need no message.
    fn known_before(&self, service: &Service, check: &Check<'_>) -> i64 {
        let window = pass(service, check).window;
        let is_told = |alert: &Alert| alert.service() == service.name;
        match self.has_run {
            true if check.active.iter().any(is_told) => i64::MAX,
            true => check.now - window,
            false => check.now - window.max(CATCH_UP),
        }
    }

    fn cursor(&self, now: i64) -> Cursor {
        let stored = |positions: &Option<Positions>| {
            let all = positions.iter().flat_map(|positions| &positions.0);
            all.map(|((tenant, partition), at)| (tenant.to_string(), partition.clone(), *at))
                .collect()
        };
        Cursor {
            method: METHOD,
            at: now,
            positions: self.positions.each_ref().map(stored),
        }
    }
}

/// Recalls the failures that the last ruler counted, so that their further reports do not count.
/// Spans come first, because a line that is recalled before it is read would look like a loop.
async fn recall(groups: &mut Groups, check: &Check<'_>) {
    for (signal, time) in SIGNALS.into_iter().rev() {
        let condition = format!("{time} >= '{}'", rfc3339(check.now - RECALLED));
        let mut note = |error: Occurrence| {
            if groups
                .get(&error.id)
                .is_some_and(|group| error.time <= group.last_seen)
            {
                groups.remember(&error);
            }
        };
        // Without these rows, a few failures count twice. That must not hold back new errors.
        let _ = read_signal(
            check.reader,
            signal,
            None,
            &condition,
            Some(MAX_RECALLED),
            &mut note,
        )
        .await;
    }
}

fn pass(service: &Service, check: &Check<'_>) -> Pass {
    Pass {
        now: check.now,
        window: check.pack.limits(service, "").error_window,
        known_before: None,
        is_partial: false,
    }
}

/// Returns the annotations that show an error in a message.
pub(crate) fn describe(sample: &Sample) -> Labels {
    let texts = [
        (annotation::LOG_LINE, sample.line.clone()),
        (annotation::EXCEPTION, sample.exception()),
        (annotation::FRAME, sample.frame.clone()),
        (annotation::TRACE_ID, sample.trace_id.clone()),
    ];
    let given = texts.into_iter().filter(|(_, text)| !text.is_empty());
    given.map(|(name, text)| (name.to_owned(), text)).collect()
}

fn errors(count: u64, locale: Locale) -> String {
    let plural = if count == 1 { "" } else { "s" };
    locale.pick(format!("{count} error{plural}"), format!("오류 {count}건"))
}

/// Returns the alerts of a group's incident and of its surge.
fn alerts(group: &ErrorGroup, check: &Check<'_>) -> Vec<Finding> {
    let locale = check.locale;
    let mut alerts = Vec::new();
    for (incident, is_surge) in [(group.firing(), false), (group.surging(), true)] {
        let Some(incident) = incident else { continue };
        let mut labels = group.service.labels();
        labels.insert(GROUP_LABEL.into(), group.id.clone());
        labels.extend(is_surge.then(|| (SURGE.into(), "true".into())));
        labels.extend(group.is_overflow.then(|| (OVERFLOW.into(), "true".into())));

        let news = match incident.reason {
            _ if group.is_overflow => locale.pick(
                "Too many kinds of errors. All further kinds are counted here",
                "오류 종류가 너무 많아 나머지는 여기에 함께 집계합니다",
            ),
            _ if is_surge => locale.pick(
                "A known error is over 10 times as frequent as usual",
                "기존 오류가 평소의 10배 이상 발생합니다",
            ),
            Reason::New => locale.pick("New error", "새 오류"),
            Reason::Returned => locale.pick("The error is back", "오류 재발"),
            Reason::Reopened => locale.pick("The incident is open again", "같은 장애 재발"),
        };
        let mut summary = format!("{news} · {}", errors(incident.count, locale));
        let delay = incident.opened_at - group.sample.time;
        if delay > LATE && !is_surge {
            let time = locale.time(group.sample.time, check.now);
            let delay = locale.duration(delay);
            summary += &locale.pick(
                format!(" · happened at {time}, arrived {delay} late"),
                format!(" · {time} 발생, {delay} 늦게 도착"),
            );
        }

        let mut finding = Finding::new(RULE, labels, incident.count, incident.began, summary);
        finding.annotations.extend(describe(&group.sample));
        if incident.reason != Reason::New || is_surge {
            let first = locale.time(group.first_seen, check.now);
            let history = locale.pick(format!("First seen {first}"), format!("최초 발생 {first}"));
            finding
                .annotations
                .insert(annotation::LOG_HISTORY.into(), history);
        }
        // Less than an error a second is a drip, which `repeat_interval` should not repeat.
        if !is_surge && (incident.count as i64) * 1000 < check.now - incident.opened_at {
            finding
                .annotations
                .insert(annotation::NO_REPEAT.into(), "true".into());
        }
        alerts.push(finding);
    }
    alerts
}

/// Says how an active alert ends, if it does.
fn account_for(alert: &Alert, groups: &Groups, check: &Check<'_>, findings: &mut Findings) {
    let locale = check.locale;
    let Some(id) = alert.labels.get(GROUP_LABEL) else {
        // An older ruler raised the alert for a whole service. It covers the errors of that time.
        let goes_on = |group: &ErrorGroup| {
            group.service.name == alert.service()
                && group.incident.is_none()
                && check.now - group.last_seen < pass(&group.service, check).window
        };
        findings
            .alerts
            .extend(groups.iter().any(goes_on).then(|| Finding::keep(alert)));
        return;
    };
    let Some(group) = groups.get(id) else {
        let summary = locale.pick("Dropped to make room", "공간이 부족해 집계를 중단했습니다");
        return findings.close(alert, summary.into());
    };

    let incident = if alert.labels.contains_key(SURGE) {
        &group.surge
    } else {
        &group.incident
    };
    let Some(incident) = incident.as_ref().filter(|incident| incident.is_over) else {
        return;
    };
    let errors = errors(incident.count, locale);
    let lasted = locale.duration((group.last_seen - incident.began).max(1000));
    let total = match incident.count {
        1 => errors,
        _ => locale.pick(
            format!("{errors} in {lasted}"),
            format!("{lasted}간 {errors}"),
        ),
    };
    match group.state {
        State::Open => findings.end(alert, total),
        State::Resolved => {
            let decided = locale.pick("Marked as resolved", "해결됨으로 표시");
            findings.end(alert, format!("{decided} · {total}"));
        }
        State::Ignored => {
            let decided = locale.pick("Ignored from now on", "앞으로 무시");
            findings.close(alert, format!("{decided} · {total}"));
        }
    }
}
