//! The built-in message: a heading, as many whole alerts as fit, and a count of the rest.

use std::collections::BTreeSet;

use crate::{Alert, Notification, annotation};

/// More alerts than this are hard to read on a phone.
const MAX_ALERTS: usize = 10;
/// The labels that the heading or the summary already expresses.
const HIDDEN_LABELS: [&str; 6] = [
    "alertname",
    "severity",
    "tenant",
    "error_group",
    "surge",
    "overflow",
];

/// How a provider marks text up.
#[derive(Clone, Copy)]
pub(crate) struct Markup {
    pub escape: fn(&str) -> String,
    bold: [&'static str; 2],
    code: [&'static str; 2],
}

impl Markup {
    pub const PLAIN: Markup = Markup {
        escape: str::to_owned,
        bold: ["", ""],
        code: ["", ""],
    };
    pub const HTML: Markup = Markup {
        escape: |text| entities(text).replace('"', "&quot;"),
        bold: ["<b>", "</b>"],
        code: ["<code>", "</code>"],
    };
    /// Slack has no escape for `*` and `_`. The entities keep a text from becoming a link or a
    /// mention.
    pub const SLACK: Markup = Markup {
        escape: entities,
        bold: ["*", "*"],
        code: ["> ", ""],
    };
    pub const MARKDOWN: Markup = Markup {
        escape: markdown,
        bold: ["**", "**"],
        code: ["> ", ""],
    };

    fn within(&self, [open, close]: [&str; 2], text: &str) -> String {
        format!("{open}{}{close}", (self.escape)(text))
    }
}

fn entities(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

fn markdown(text: &str) -> String {
    let is_link = text.starts_with("http")
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || ":/?&=%#._-+".contains(c));
    backslashed(text, if is_link { "" } else { "\\*_`~|[]<>#" })
}

/// Puts a backslash before each special character.
pub(crate) fn backslashed(text: &str, special: &str) -> String {
    text.chars()
        .flat_map(|c| special.contains(c).then_some('\\').into_iter().chain([c]))
        .collect()
}

/// Returns the length of a text in UTF-16 units, which is the strictest way in which providers
/// count.
pub(crate) fn length(text: &str) -> usize {
    text.encode_utf16().count()
}

/// Cuts a text to at most `most` UTF-16 units, and marks the cut.
pub fn clip(text: &str, most: usize) -> String {
    if length(text) <= most {
        return text.to_owned();
    }
    let mut used = 0;
    let fits = |c: &char| {
        used += c.len_utf16();
        used < most
    };
    text.chars().take_while(fits).chain(['…']).collect()
}

impl Notification {
    /// Builds the message, with about `budget` visible characters at most. Labels are dropped
    /// first, then whole alerts. The first alert always stays: without its labels it takes less
    /// than about 2,000.
    pub(crate) fn message(&self, markup: Markup, budget: usize) -> String {
        let all = self.alerts.len().min(MAX_ALERTS);
        let mut layouts = [(all, true)]
            .into_iter()
            .chain((1..=all).rev().map(|count| (count, false)));
        let fitting = layouts.find(|(count, labels)| {
            length(&self.lay_out(Markup::PLAIN, *count, *labels)) <= budget
        });
        let (count, labels) = fitting.unwrap_or((1, false));
        self.lay_out(markup, count, labels)
    }

    /// Returns the line that says how many alerts the message omits.
    pub(crate) fn rest(&self, shown: usize) -> Option<String> {
        let rest = self.alerts.get(shown..).filter(|rest| !rest.is_empty())?;
        let mut seen = BTreeSet::new();
        let names = rest.iter().map(|alert| {
            if alert.service().is_empty() {
                alert.title()
            } else {
                alert.service()
            }
        });
        let names: Vec<&str> = names.filter(|name| seen.insert(*name)).take(50).collect();
        Some(format!(
            "+{}{}: {}",
            rest.len(),
            self.site.locale.pick(" more", "건 더"),
            clip(&names.join(", "), 150)
        ))
    }

    fn lay_out(&self, markup: Markup, count: usize, labels: bool) -> String {
        let Some(first) = self.alerts.first() else {
            return String::new();
        };
        let titled = self
            .alerts
            .iter()
            .any(|alert| alert.title() != first.title());
        let mut parts: Vec<String> = self
            .alerts
            .iter()
            .take(count)
            .map(|a| self.alert(a, markup, labels, titled))
            .collect();
        parts.extend(self.rest(count).map(|rest| (markup.escape)(&rest)));
        let title = (!titled).then(|| clip(first.title(), 80));
        format!("{}\n{}", self.heading(markup, title), parts.join("\n\n"))
    }

    fn heading(&self, markup: Markup, title: Option<String>) -> String {
        let locale = self.site.locale;
        let (sign, state) = match self.alerts.iter().find(|alert| alert.ends_at.is_none()) {
            Some(first) => (
                "🔴",
                joined([
                    locale.pick("FIRING", "발생").into(),
                    clip(locale.severity(first.label("severity")), 20),
                ]),
            ),
            None if self.alerts.iter().any(Alert::is_closed) => {
                ("⚪", locale.pick("CLOSED", "종료").into())
            }
            None => ("✅", locale.pick("RESOLVED", "해결").into()),
        };
        let counts = [
            (self.firing(), locale.pick(" firing", "건 발생")),
            (
                self.alerts.len() - self.firing(),
                locale.pick(" resolved", "건 해결"),
            ),
        ];
        let counts = counts
            .iter()
            .filter(|(n, _)| *n > 0 && self.alerts.len() > 1)
            .map(|(n, state)| format!("{n}{state}"));
        let about = joined(
            title
                .into_iter()
                .chain(counts)
                .chain([clip(&self.tenant, 40)]),
        );
        format!(
            "{sign} {} — {}",
            markup.within(markup.bold, &state),
            (markup.escape)(&about)
        )
    }

    fn alert(&self, alert: &Alert, markup: Markup, labels: bool, titled: bool) -> String {
        let escaped = |text: &str, most| (markup.escape)(&clip(text.trim(), most));
        let marked = |marks, text: &str, most| {
            (!text.is_empty()).then(|| markup.within(marks, &clip(text.trim(), most)))
        };
        let locale = self.site.locale;
        let sign = if alert.is_closed() { "⚪" } else { "✅" };
        let ended = (alert.ends_at.is_some() && self.firing() > 0).then(|| sign.to_owned());
        let mut shown = BTreeSet::from([alert.service()]);
        let others = alert.labels.iter().filter(|(name, value)| {
            let is_service =
                name.ends_with("job") && value.rsplit('/').next() == Some(alert.service());
            // Without its environment, a message would not say which service it means.
            (labels || *name == "environment")
                && !HIDDEN_LABELS.contains(&name.as_str())
                && !is_service
                && shown.insert(value)
        });
        let subject = [
            ended,
            marked(markup.bold, alert.service(), 60),
            titled.then(|| escaped(alert.title(), 80)),
            Some(escaped(
                &joined(others.map(|(_, value)| clip(value, 60))),
                200,
            )),
            Some(escaped(
                &self
                    .site
                    .locale
                    .period(alert.starts_at(), alert.ends_at, self.now),
                60,
            )),
        ];
        let summary = match alert.ends_at {
            Some(_) => alert.last_summary(locale),
            None => alert.summary().to_owned(),
        };
        let mut lines = vec![
            joined(subject.into_iter().flatten()),
            escaped(&summary, 300),
        ];

        lines.extend(marked(
            markup.code,
            alert.annotation(annotation::LOG_LINE),
            300,
        ));
        lines.extend(marked(
            markup.code,
            alert.annotation(annotation::EXCEPTION),
            250,
        ));
        let frame = alert.annotations.get(annotation::FRAME);
        lines.extend(frame.map(|frame| format!("at {}", escaped(frame, 120))));
        lines.push(escaped(alert.annotation(annotation::LOG_HISTORY), 60));

        let causes = alert.annotation(annotation::CAUSE).lines().take(3);
        lines.extend(
            causes.map(|cause| format!("🔎 {} {}", locale.likely_cause(), escaped(cause, 170))),
        );
        lines.extend(
            alert
                .annotations
                .get(annotation::TRACE_ID)
                .map(|id| format!("trace {}", escaped(id, 32))),
        );
        lines.retain(|line| !line.is_empty());
        lines.join("\n")
    }
}

fn joined(parts: impl IntoIterator<Item = String>) -> String {
    parts
        .into_iter()
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join(" · ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_messages_are_cut_by_whole_alerts() {
        let long = "<😀>&".repeat(3000);
        let pairs = |names: &[&str]| {
            names
                .iter()
                .map(|name| ((*name).into(), long.clone()))
                .collect()
        };
        let mut alert = Alert::new(pairs(&["alertname", "service", "severity", "pod"]), 0);
        alert.annotations = pairs(&["summary", "log_line", "cause", "trace_id"]);
        let notification = Notification {
            alerts: vec![alert; 50],
            ..Notification::default()
        };
        assert!(length(&notification.message(Markup::PLAIN, 3500)) <= 3500);
        let html = notification.message(Markup::HTML, 3500);
        let shown = html.matches("</code>").count();
        assert!(
            shown > 1
                && html.contains("50 firing")
                && html.contains(&format!("+{} more", 50 - shown)),
            "{html}"
        );
        assert!(!html.contains("<😀"), "{html}");
    }
}
