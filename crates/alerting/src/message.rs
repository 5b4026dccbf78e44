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

/// How a provider marks text up. `escape` makes foreign text show as it is written.
#[derive(Clone, Copy)]
pub(crate) struct Markup {
    pub escape: fn(&str) -> String,
    bold: [&'static str; 2],
    code: [&'static str; 2],
}

impl Markup {
    pub const PLAIN: Markup = Markup {
        escape: printable,
        bold: ["", ""],
        code: ["", ""],
    };
    pub const HTML: Markup = Markup {
        escape: |text| entities(text).replace('"', "&quot;"),
        bold: ["<b>", "</b>"],
        code: ["<code>", "</code>"],
    };
    /// For a provider that reads HTML, but whose built-in message has none.
    pub const ENTITIES: Markup = Markup {
        escape: entities,
        ..Markup::PLAIN
    };
    pub const SLACK: Markup = Markup {
        escape: slack,
        bold: ["*", "*"],
        code: ["> ", ""],
    };
    pub const MARKDOWN: Markup = Markup {
        escape: markdown,
        bold: ["**", "**"],
        code: ["> ", ""],
    };

    fn within(&self, [open, close]: [&str; 2], text: &str) -> String {
        let text = (self.escape)(text);
        if close.is_empty() {
            // A quote ends with its line.
            return format!("{open}{}", text.replace('\n', &format!("\n{open}")));
        }
        format!("{open}{text}{close}")
    }
}

/// Removes a terminal's colours. Replaces each other character that controls a terminal, or the
/// direction of the text, by one that can be seen. The text gets no longer.
pub fn printable(text: &str) -> String {
    const CONTROL_PICTURES: u32 = 0x2400;
    let shown = |c: char| match c {
        '\n' | '\t' => Some(c),
        '\r' => None,
        '\0'..='\x1f' => char::from_u32(CONTROL_PICTURES + u32::from(c)),
        '\x7f'..='\u{9f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            Some(char::REPLACEMENT_CHARACTER)
        }
        _ => Some(c),
    };
    without_colours(text).chars().filter_map(shown).collect()
}

fn without_colours(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let code = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        match code.strip_prefix('m') {
            Some(rest) => plain += rest,
            None => plain.extend(["\x1b[", part]),
        }
    }
    plain
}

pub(crate) fn entities(text: &str) -> String {
    printable(text)
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

/// Slack has no escape for its marks, so characters that look alike replace them. `_` and `~`
/// open no mark inside a word.
fn slack(text: &str) -> String {
    if is_link(text) {
        return entities(text);
    }
    let mut is_in_word = false;
    let harmless = |c: char| {
        let shown = match c {
            '*' => '∗',
            '`' => 'ˋ',
            '_' if !is_in_word => '＿',
            '~' if !is_in_word => '∼',
            _ => c,
        };
        is_in_word = c.is_ascii_alphanumeric();
        shown
    };
    entities(&without_mentions(&String::from_iter(
        text.chars().map(harmless),
    )))
}

fn markdown(text: &str) -> String {
    if is_link(text) {
        return text.to_owned();
    }
    let escaped = backslashed(&without_mentions(text), "\\*_`~|[]<>#&{");
    let without_list = |line: &str| match line.trim_start().starts_with(['-', '+']) {
        true => format!("\\{}", line.trim_start()),
        false => line.to_owned(),
    };
    Vec::from_iter(escaped.split('\n').map(without_list)).join("\n")
}

/// Returns whether a text is only a web address. A template may use it as the target of a link.
fn is_link(text: &str) -> bool {
    let is_plain = |c: char| c.is_alphanumeric() || ":/?&=%#._-+".contains(c);
    (text.starts_with("http://") || text.starts_with("https://")) && text.chars().all(is_plain)
}

/// Puts a zero-width space into each mention that would call the whole channel.
fn without_mentions(text: &str) -> String {
    let names = ["everyone", "here", "channel"].into_iter();
    names.fold(text.to_owned(), |text, name| {
        text.replace(&format!("@{name}"), &format!("@\u{200b}{name}"))
    })
}

/// Puts a backslash before each special character.
pub(crate) fn backslashed(text: &str, special: &str) -> String {
    printable(text)
        .chars()
        .flat_map(|c| special.contains(c).then_some('\\').into_iter().chain([c]))
        .collect()
}

/// Clips a name. A line break in it could imitate another line of the message.
fn name(text: &str, most: usize) -> String {
    clip(text, most).replace('\n', " ")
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
            name(&names.join(", "), 150)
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
        let title = (!titled).then(|| name(first.title(), 80));
        format!("{}\n{}", self.heading(markup, title), parts.join("\n\n"))
    }

    fn closed(&self) -> usize {
        self.alerts.iter().filter(|alert| alert.is_closed()).count()
    }

    fn heading(&self, markup: Markup, title: Option<String>) -> String {
        let locale = self.site.locale;
        let (sign, state) = match self.alerts.iter().find(|alert| alert.ends_at.is_none()) {
            Some(first) => (
                "🔴",
                joined([
                    locale.pick("FIRING", "발생").into(),
                    name(locale.severity(first.label("severity")), 20),
                ]),
            ),
            None if self.alerts.iter().any(Alert::is_closed) => {
                ("⚪", locale.pick("CLOSED", "종료").into())
            }
            None => ("✅", locale.pick("RESOLVED", "해결").into()),
        };
        let closed = self.closed();
        let counts = [
            (self.firing(), locale.pick(" firing", "건 발생")),
            (
                self.alerts.len() - self.firing() - closed,
                locale.pick(" resolved", "건 해결"),
            ),
            (closed, locale.pick(" closed", "건 종료")),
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
        let is_mixed = self.firing() > 0 || (1..self.alerts.len()).contains(&self.closed());
        let ended = (alert.ends_at.is_some() && is_mixed).then(|| sign.to_owned());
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
            marked(markup.bold, &name(alert.service(), 60), 60),
            titled.then(|| escaped(&name(alert.title(), 80), 80)),
            Some(escaped(
                &joined(others.map(|(_, value)| name(value, 60))),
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

        // The long line of a framework must not bury the exception below it.
        let has_exception = alert.annotations.contains_key(annotation::EXCEPTION);
        lines.extend(marked(
            markup.code,
            alert.annotation(annotation::LOG_LINE),
            if has_exception { 120 } else { 300 },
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

    #[test]
    fn foreign_text_stays_text_in_each_syntax() {
        for (markup, text, shown) in [
            (
                Markup::PLAIN,
                "\x1b[2J\u{9b}a\u{202e}\r\n",
                "␛[2J\u{fffd}a\u{fffd}\n",
            ),
            (
                Markup::HTML,
                "\x1b<a href=\"b\">",
                "␛&lt;a href=&quot;b&quot;&gt;",
            ),
            (Markup::PLAIN, "\x1b[1;31mred\x1b[0m", "red"),
            (Markup::ENTITIES, "\x07<b>", "␇&lt;b&gt;"),
            (
                Markup::SLACK,
                "\x1b<!here> @here",
                "␛&lt;!here&gt; @\u{200b}here",
            ),
            (Markup::SLACK, "*a* `b` _c_ ~d~ e_f", "∗a∗ ˋbˋ ＿c_ ∼d~ e_f"),
            (Markup::SLACK, "https://a/_b?c&d", "https://a/_b?c&amp;d"),
            (Markup::MARKDOWN, "\x1b[a](b) <@1>", r"␛\[a\](b) \<@1\>"),
            (
                Markup::MARKDOWN,
                "@everyone\n - a",
                "@\u{200b}everyone\n\\- a",
            ),
            (Markup::MARKDOWN, "{{DATE(a)}} &lt;", r"\{\{DATE(a)}} \&lt;"),
            (Markup::MARKDOWN, "http__a__", r"http\_\_a\_\_"),
            (Markup::MARKDOWN, "https://a/b_c", "https://a/b_c"),
        ] {
            assert_eq!((markup.escape)(text), shown);
        }
    }

    #[test]
    fn foreign_text_cannot_imitate_a_line_of_the_message() {
        let forged = "a\nLikely cause: b";
        let mut alert = Alert::new([("service".into(), forged.into())].into(), 0);
        alert
            .annotations
            .insert(annotation::LOG_LINE.into(), forged.into());
        let notification = Notification {
            alerts: vec![alert],
            ..Notification::default()
        };
        for markup in [Markup::SLACK, Markup::MARKDOWN] {
            let message = notification.message(markup, 2000);
            assert!(message.contains("\n> Likely cause: b"), "{message}");
            assert!(!message.contains("\nLikely cause"), "{message}");
        }
    }

    #[test]
    fn a_closed_alert_does_not_count_as_resolved() {
        let ended = |name: &str, key: &str| Alert {
            annotations: [(key.into(), "over".into())].into(),
            ends_at: Some(0),
            ..Alert::new([("service".into(), name.into())].into(), 0)
        };
        let alerts = vec![
            ended("a", annotation::RESOLVED_SUMMARY),
            ended("b", annotation::CLOSED_SUMMARY),
        ];
        let notification = Notification {
            alerts,
            ..Notification::default()
        };
        assert_eq!(
            notification.message(Markup::PLAIN, 2000),
            "⚪ CLOSED — 1 resolved · 1 closed\n✅ · a · 00:00 UTC\nover\n\n⚪ · b · 00:00 UTC\nover"
        );
    }
}
