//! What an alert's page shows of errors: a graph, and each distinct error once, with its stack.

use std::collections::BTreeMap;

use bonghwa_alerting::{annotation, clip, printable};
use maud::{Markup, html};

use super::alert::explore_trace;
use super::telemetry::{STEP, Sections};
use crate::TimeRange;
use crate::error::Result;
use crate::errors::{Duplicates, ErrorGroup, Occurrence, Sample, State, read_period};

/// The number of errors that a page reads from each signal.
const MAX_READ: usize = 10_000;
const MAX_SHOWN: usize = 5;
/// A longer stack loses its middle. Its root cause is at one of the ends.
const MAX_STACK_BYTES: usize = 64 << 10;

impl Sections<'_> {
    /// Shows the errors of a group. Without a group, it shows those of the alert's service.
    pub(super) async fn errors(&self, group: Option<&ErrorGroup>) -> Result<Markup> {
        let own = group.filter(|group| !group.is_overflow);
        let is_own = |error: &Occurrence| own.is_none_or(|group| group.has(&error.id));
        let mut shown: Vec<Occurrence> = Vec::new();
        let mut show = |error: Occurrence| {
            let is_new = shown
                .iter()
                .all(|known| own.is_none() && known.id != error.id);
            if is_new && shown.len() < MAX_SHOWN {
                shown.push(error);
            }
        };

        // The group's sample is the error that the message showed. An old link shows no newer one.
        if let Some(sample) = own
            .map(|group| &group.sample)
            .filter(|s| s.time <= self.period.to)
        {
            let mut note = |error: Occurrence| {
                if is_own(&error) && error.trace_id == sample.trace_id {
                    show(error);
                }
            };
            let moment = TimeRange::at(sample.time);
            read_period(self.reader, &self.service, moment, MAX_READ, &mut note).await?;
        }

        let mut bars: BTreeMap<i64, f64> = BTreeMap::new();
        let mut duplicates = Duplicates::default();
        let mut note = |error: Occurrence| {
            if duplicates.check(&error).is_none() && is_own(&error) {
                *bars
                    .entry(error.time - (error.time - self.period.from) % STEP)
                    .or_default() += 1.0;
                show(error);
            }
        };
        read_period(self.reader, &self.service, self.period, MAX_READ, &mut note).await?;

        let locale = self.locale;
        let bars = Vec::from_iter(bars);
        Ok(html! {
            h2 { (locale.pick(if shown.len() == 1 { "Error" } else { "Errors" }, "오류")) }
            @for error in &shown { (self.error(error)) }
            @if let Some(group) = group { (self.facts(group)) }
            (self.graph(locale.pick("Errors in 30 s", "30초당 오류"), self.period, &bars))
        })
    }

    fn error(&self, error: &Occurrence) -> Markup {
        let sample = Sample::of(error);
        let link = match &*sample.trace_id {
            "" => None,
            id if id == self.alert.annotation(annotation::TRACE_ID) => Some("#trace".to_owned()),
            id => explore_trace(self.site, id, self.period).map(String::from),
        };
        html! {
            small {
                (self.locale.time(sample.time, self.now)) " "
                @if let Some(link) = link { a href=(link) { (sample.trace_id) } } @else { (sample.trace_id) }
            }
            @if !sample.line.is_empty() { pre { (printable(&sample.line)) } }
            @if !sample.kind.is_empty() {
                pre { b { (printable(&sample.exception())) } @if !sample.frame.is_empty() { "\nat " (sample.frame) } }
            }
            @if !error.stack.is_empty() { pre.stack { (printable(&shortened(&error.stack))) } }
        }
    }

    fn facts(&self, group: &ErrorGroup) -> Markup {
        let locale = self.locale;
        let state = match group.state {
            State::Open => locale.pick("Open", "미해결"),
            State::Resolved => locale.pick("Resolved", "해결됨"),
            State::Ignored => locale.pick("Ignored", "무시됨"),
        };
        let facts = [
            (locale.pick("State", "상태"), state.to_owned()),
            (
                locale.pick("First seen", "최초 발생"),
                locale.time(group.first_seen, self.now),
            ),
            (
                locale.pick("Last seen", "마지막 발생"),
                locale.time(group.last_seen, self.now),
            ),
            (locale.pick("Count", "누적 건수"), group.count.to_string()),
            (
                locale.pick("Versions", "버전"),
                clip(&group.versions.join(", "), 300),
            ),
        ];
        html! { table { @for (name, value) in facts { @if !value.is_empty() { tr { th { (name) } td { (value) } } } } } }
    }
}

fn shortened(stack: &str) -> String {
    if stack.len() <= MAX_STACK_BYTES {
        return stack.to_owned();
    }
    let start = &stack[..stack.floor_char_boundary(MAX_STACK_BYTES / 2)];
    let end = &stack[stack.floor_char_boundary(stack.len() - MAX_STACK_BYTES / 2)..];
    format!("{start}\n…\n{end}")
}
