//! The part of an Alertmanager file that has no secrets: routing tree, inhibition rules and time
//! intervals.

use std::collections::BTreeMap;

use bonghwa_promconfig::Span;

use bonghwa_promconfig::values::flag;
use bonghwa_promql::syntax::quote;
use serde::Deserialize;
use serde_yaml_ng::Value;

use crate::error::{AlertingError, Result, read, yaml};
use crate::intervals::Interval;
use crate::matchers::Older;
use crate::muting::Inhibition;
use crate::{Labels, Matchers};

/// Decides where alerts go.
#[derive(Debug)]
pub struct Routing {
    /// The YAML text that the routing was parsed from.
    pub text: String,
    /// The names of all receivers.
    pub receivers: Vec<String>,
    /// If a client posts an alert without an end time, the alert keeps firing for this many
    /// milliseconds.
    pub resolve_timeout: i64,
    root: Route,
    pub(crate) inhibitions: Vec<Inhibition>,
}

/// A node of the routing tree, including its inherited settings. Durations are milliseconds.
#[derive(Clone, Debug, Default)]
pub struct Route {
    /// The name of the route's receiver.
    pub receiver: String,
    /// How long a new group collects alerts.
    pub group_wait: i64,
    /// How often a group is checked for changes.
    pub group_interval: i64,
    /// How often an unchanged group is sent again.
    pub repeat_interval: i64,
    key: String,
    group_by: Vec<String>,
    matchers: Matchers,
    continues: bool,
    muted_in: Vec<Interval>,
    active_in: Vec<Interval>,
    children: Vec<Route>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    global: BTreeMap<String, Span>,
    route: Value,
    receivers: Vec<Named>,
    inhibit_rules: Vec<Value>,
    time_intervals: Vec<Named>,
    mute_time_intervals: Vec<Named>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Named {
    name: String,
    #[serde(default)]
    time_intervals: Vec<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct WrittenRoute {
    receiver: Option<String>,
    group_by: Option<Vec<String>>,
    group_wait: Option<Span>,
    group_interval: Option<Span>,
    repeat_interval: Option<Span>,
    matchers: Vec<String>,
    r#match: Older,
    match_re: Older,
    #[serde(deserialize_with = "flag")]
    r#continue: bool,
    mute_time_intervals: Vec<String>,
    active_time_intervals: Vec<String>,
    routes: Vec<Value>,
}

impl Routing {
    /// Reads an Alertmanager file in which receivers have only their names.
    pub fn parse(text: String) -> Result<Self> {
        let file: File = read(yaml(&text)?, "")?;
        let defaults = Route {
            group_wait: 30_000,
            group_interval: 300_000,
            repeat_interval: 4 * 3_600_000,
            ..Route::default()
        };
        let root = file.route(file.route.clone(), &defaults, "route")?;
        if !root.matchers.0.is_empty() {
            return Err(AlertingError::key(
                "route",
                "has matchers, but it must take all alerts",
                "move them into `route.routes`",
            ));
        }
        let inhibition = |(at, rule)| Inhibition::read(rule, &format!("inhibit_rules[{at}]"));
        Ok(Routing {
            text,
            root,
            resolve_timeout: file
                .global
                .get("resolve_timeout")
                .map_or(300_000, |timeout| timeout.millis()),
            receivers: file
                .receivers
                .into_iter()
                .map(|receiver| receiver.name)
                .collect(),
            inhibitions: file
                .inhibit_rules
                .into_iter()
                .enumerate()
                .map(inhibition)
                .collect::<Result<_, _>>()?,
        })
    }

    /// Returns the routes that an alert takes.
    pub fn routes(&self, labels: &Labels) -> Vec<&Route> {
        self.root.leaves(labels)
    }
}

impl File {
    fn route(&self, value: Value, parent: &Route, path: &str) -> Result<Route> {
        let written: WrittenRoute = read(value, path)?;
        let at = |error: AlertingError| error.within(format!("`{path}`"));
        let matchers = Matchers::configured(&written.matchers, written.r#match, written.match_re)
            .map_err(at)?;
        let mut route = Route {
            receiver: written.receiver.unwrap_or_else(|| parent.receiver.clone()),
            group_wait: written.group_wait.map_or(parent.group_wait, Span::millis),
            group_interval: written
                .group_interval
                .map_or(parent.group_interval, Span::millis),
            repeat_interval: written
                .repeat_interval
                .map_or(parent.repeat_interval, Span::millis),
            key: if parent.key.is_empty() {
                matchers.to_string()
            } else {
                format!("{}/{matchers}", parent.key)
            },
            group_by: written.group_by.unwrap_or_else(|| parent.group_by.clone()),
            matchers,
            continues: written.r#continue,
            muted_in: self.intervals(&written.mute_time_intervals).map_err(at)?,
            active_in: self.intervals(&written.active_time_intervals).map_err(at)?,
            children: Vec::new(),
        };
        if self
            .receivers
            .iter()
            .all(|receiver| receiver.name != route.receiver)
        {
            return Err(AlertingError::key(
                &format!("{path}.receiver"),
                format!("is {:?}", route.receiver),
                "name one of those in `receivers`",
            ));
        }
        for (key, millis) in [
            ("group_interval", route.group_interval),
            ("repeat_interval", route.repeat_interval),
        ] {
            if millis == 0 {
                return Err(at(AlertingError::key(key, "is 0", "give 1s or more")));
            }
        }
        let child = |(at, child)| self.route(child, &route, &format!("{path}.routes[{at}]"));
        route.children = written
            .routes
            .into_iter()
            .enumerate()
            .map(child)
            .collect::<Result<_, _>>()?;
        Ok(route)
    }

    fn intervals(&self, names: &[String]) -> Result<Vec<Interval>> {
        let mut all = Vec::new();
        for name in names {
            let named = self
                .time_intervals
                .iter()
                .chain(&self.mute_time_intervals)
                .find(|named| named.name == *name);
            let named = named.ok_or_else(|| AlertingError::UnknownInterval(name.clone()))?;
            for value in &named.time_intervals {
                all.push(
                    Interval::read(value.clone())
                        .map_err(|error| error.within(format!("time interval {name:?}")))?,
                );
            }
        }
        Ok(all)
    }
}

impl Route {
    /// Returns the labels that an alert's group has on this route.
    pub fn group_labels(&self, labels: &Labels) -> Labels {
        let grouped = labels
            .iter()
            .filter(|(name, _)| self.group_by.iter().any(|by| by == *name || by == "..."));
        grouped
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect()
    }

    /// Returns the key of a group, as Alertmanager writes it.
    pub fn group_key(&self, group_labels: &Labels) -> String {
        let pairs: Vec<String> = group_labels
            .iter()
            .map(|(name, value)| format!("{name}={}", quote(value)))
            .collect();
        format!("{}:{{{}}}", self.key, pairs.join(", "))
    }

    /// Returns whether the route's time intervals mute it now.
    pub fn is_muted(&self, now: i64) -> bool {
        let within =
            |intervals: &[Interval]| intervals.iter().any(|interval| interval.contains(now));
        within(&self.muted_in) || !(self.active_in.is_empty() || within(&self.active_in))
    }

    fn leaves(&self, labels: &Labels) -> Vec<&Route> {
        let mut found = Vec::new();
        for child in self
            .children
            .iter()
            .filter(|child| child.matchers.matches(labels))
        {
            found.extend(child.leaves(labels));
            if !child.continues {
                break;
            }
        }
        if found.is_empty() { vec![self] } else { found }
    }
}
