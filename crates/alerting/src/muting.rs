//! Silences and inhibition.

use std::collections::HashMap;

use bonghwa_timeseries::{MatchOp, Matcher};
use serde::{Deserialize, Serialize};
use serde_yaml_ng::Value;

use crate::error::{AlertingError, Result, read};
use crate::matchers::Older;
use crate::{Alert, Labels, Matchers, Routing};

/// Mutes the alerts that it matches, for a time. Times are Unix milliseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Silence {
    /// The silence's UUID.
    pub id: String,
    /// The matchers that select the muted alerts.
    pub matchers: Vec<SilenceMatcher>,
    /// When the silence starts.
    pub starts_at: i64,
    /// When the silence ends.
    pub ends_at: i64,
    /// When the silence was last changed.
    pub updated_at: i64,
    /// The author of the silence.
    pub created_by: String,
    /// The reason for the silence.
    pub comment: String,
}

/// A matcher in the form of Alertmanager's API.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SilenceMatcher {
    /// The name of the label to match.
    pub name: String,
    /// The value or the regular expression to match.
    pub value: String,
    /// Whether the value is a pattern.
    pub is_regex: bool,
    /// False inverts the matcher.
    pub is_equal: bool,
}

impl Default for SilenceMatcher {
    fn default() -> Self {
        SilenceMatcher {
            name: String::new(),
            value: String::new(),
            is_regex: false,
            is_equal: true,
        }
    }
}

impl From<Matchers> for Vec<SilenceMatcher> {
    fn from(matchers: Matchers) -> Self {
        let convert = |Matcher {
                           name, op, value, ..
                       }| SilenceMatcher {
            name,
            value,
            is_regex: matches!(op, MatchOp::Regex | MatchOp::NotRegex),
            is_equal: matches!(op, MatchOp::Equal | MatchOp::Regex),
        };
        matchers.0.into_iter().map(convert).collect()
    }
}

impl Silence {
    /// Returns the silence's state: `pending`, `active` or `expired`.
    pub fn state(&self, now: i64) -> &'static str {
        match (self.starts_at <= now, self.ends_at <= now) {
            (_, true) => "expired",
            (true, false) => "active",
            (false, false) => "pending",
        }
    }

    /// Compiles the silence's matchers. Fails if they are invalid.
    pub fn compiled(&self) -> Result<Matchers> {
        let compile = |matcher: &SilenceMatcher| {
            let op = match (matcher.is_regex, matcher.is_equal) {
                (false, true) => MatchOp::Equal,
                (false, false) => MatchOp::NotEqual,
                (true, true) => MatchOp::Regex,
                (true, false) => MatchOp::NotRegex,
            };
            Matcher::new(&matcher.name, op, &matcher.value)
                .map_err(|error| AlertingError::Pattern(error).within("matchers"))
        };
        let matchers = Matchers(
            self.matchers
                .iter()
                .map(compile)
                .collect::<Result<_, _>>()?,
        );
        if self.matchers.iter().all(|matcher| matcher.is_equal) && matchers.matches(&Labels::new())
        {
            return Err(AlertingError::MutesEverything);
        }
        Ok(matchers)
    }
}

/// While a source alert fires, it mutes the target alerts that agree with it in some labels.
#[derive(Debug)]
pub(crate) struct Inhibition {
    source: Matchers,
    target: Matchers,
    equal: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Written {
    #[serde(rename = "name")]
    _name: String,
    source_matchers: Vec<String>,
    source_match: Older,
    source_match_re: Older,
    target_matchers: Vec<String>,
    target_match: Older,
    target_match_re: Older,
    equal: Vec<String>,
}

impl Inhibition {
    pub fn read(value: Value, path: &str) -> Result<Self> {
        let rule: Written = read(value, path)?;
        let at = |error: AlertingError| error.within(format!("`{path}`"));
        Ok(Inhibition {
            source: Matchers::configured(
                &rule.source_matchers,
                rule.source_match,
                rule.source_match_re,
            )
            .map_err(at)?,
            target: Matchers::configured(
                &rule.target_matchers,
                rule.target_match,
                rule.target_match_re,
            )
            .map_err(at)?,
            equal: rule.equal,
        })
    }

    fn key<'a>(&self, alert: &'a Alert) -> Vec<&'a str> {
        self.equal.iter().map(|name| alert.label(name)).collect()
    }
}

/// Maps the values of an inhibition rule's `equal` labels to one firing source alert. A source that
/// is not also a target is preferred.
type Sources<'a> = HashMap<Vec<&'a str>, &'a Alert>;

/// What mutes the alerts of one tenant at one time.
pub struct Muting<'a> {
    silences: Vec<(&'a Silence, Matchers)>,
    inhibitions: Vec<(&'a Inhibition, Sources<'a>)>,
}

impl<'a> Muting<'a> {
    /// Collects the active silences, and the alerts that inhibit others.
    pub fn new(
        routing: Option<&'a Routing>,
        silences: &'a [Silence],
        alerts: &[&'a Alert],
        now: i64,
    ) -> Self {
        let active = silences
            .iter()
            .filter(|silence| silence.state(now) == "active");
        let with_sources = |rule: &'a Inhibition| {
            let sources = alerts
                .iter()
                .filter(|alert| alert.is_firing(now) && rule.source.matches(&alert.labels));
            let (both, only): (Vec<&Alert>, _) =
                sources.partition(|alert| rule.target.matches(&alert.labels));
            (
                rule,
                both.into_iter()
                    .chain(only)
                    .map(|alert| (rule.key(alert), alert))
                    .collect(),
            )
        };
        Muting {
            silences: active
                .filter_map(|silence| Some((silence, silence.compiled().ok()?)))
                .collect(),
            inhibitions: routing
                .iter()
                .flat_map(|routing| &routing.inhibitions)
                .map(with_sources)
                .collect(),
        }
    }

    /// Returns the silences that mute an alert.
    pub fn silences(&self, alert: &Alert) -> Vec<&'a Silence> {
        self.silences
            .iter()
            .filter(|(_, matchers)| matchers.matches(&alert.labels))
            .map(|(s, _)| *s)
            .collect()
    }

    /// Returns an alert that inhibits this one. Two alerts that both match both sides of a rule do
    /// not inhibit each other.
    pub fn inhibitor(&self, alert: &'a Alert) -> Option<&'a Alert> {
        self.inhibitions
            .iter()
            .filter(|(rule, _)| rule.target.matches(&alert.labels))
            .find_map(|(rule, sources)| {
                let source = *sources.get(&rule.key(alert))?;
                (!rule.source.matches(&alert.labels) || !rule.target.matches(&source.labels))
                    .then_some(source)
            })
    }

    /// Returns whether an alert is silenced or inhibited.
    pub fn mutes(&self, alert: &'a Alert) -> bool {
        !self.silences(alert).is_empty() || self.inhibitor(alert).is_some()
    }
}
