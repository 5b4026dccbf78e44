//! The notification log. It records what each integration was sent for a group, and decides whether
//! to notify again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Alert, Posted, Route, annotation};

/// How long a group waits after its receiver refused it, in milliseconds.
const AFTER_REFUSAL: i64 = 60_000;

/// An alert of a group that is not muted.
#[derive(Clone, Copy)]
pub struct Member<'a> {
    /// The alert.
    pub alert: &'a Alert,
    /// The alert's [`Alert::fingerprint`].
    pub fingerprint: u64,
    /// Whether the alert has ended.
    pub resolved: bool,
}

/// One entry of the notification log. Alerts are named by their fingerprints, and times are Unix
/// milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Log {
    /// The group is not flushed before this time.
    pub not_before: i64,
    /// Since when a notification waits to be sent.
    pub due: Option<i64>,
    /// The group's first message, if the provider supports edits and replies.
    pub posted: Option<Posted>,
    /// Alerts that a flush found firing, and that the receiver does not know yet. They are sent as
    /// firing even if they end meanwhile, so that an outage of the receiver hides none.
    owed: BTreeSet<u64>,
    /// Alerts that the receiver knows as firing.
    announced: BTreeSet<u64>,
    sent_at: i64,
}

impl Log {
    /// Creates the log of a new group. The group waits for `group_wait`, unless one of its alerts
    /// is older than that.
    pub fn new(members: &[Member<'_>], route: &Route, now: i64) -> Self {
        let waited = members
            .iter()
            .any(|member| member.alert.starts_at() + route.group_wait <= now);
        Log {
            not_before: if waited { now } else { now + route.group_wait },
            ..Log::default()
        }
    }

    /// Notes the alerts that began and ended while no ruler was sending.
    pub fn catch_up(&mut self, members: &[Member<'_>], route: &Route) {
        let missed = members.iter().filter(
            |Member {
                 alert,
                 resolved,
                 fingerprint,
             }| {
                let lasted = alert.ends_at > Some(alert.starts_at() + route.group_wait);
                *resolved
                    && lasted
                    && alert.starts_at() > self.sent_at
                    && !self.announced.contains(fingerprint)
            },
        );
        self.owed.extend(missed.map(|member| member.fingerprint));
    }

    /// Decides whether a notification is due. `muted` has the group's firing alerts that are muted.
    pub fn flush(
        &mut self,
        members: &[Member<'_>],
        muted: &[u64],
        route: &Route,
        send_resolved: bool,
        now: i64,
    ) {
        let fingerprints = |resolved| {
            members
                .iter()
                .filter(|m| m.resolved == resolved)
                .map(|m| m.fingerprint)
                .collect()
        };
        let (firing, resolved): (BTreeSet<u64>, BTreeSet<u64>) =
            (fingerprints(false), fingerprints(true));
        let kept = firing
            .iter()
            .chain(muted)
            .chain(resolved.iter().filter(|_| send_resolved));
        self.announced = kept
            .filter(|alert| self.announced.contains(alert))
            .copied()
            .collect();
        self.owed = &(&self.owed & &resolved) | &(&firing - &self.announced);
        let may_repeat = |member: &Member<'_>| {
            !member.resolved && !member.alert.annotations.contains_key(annotation::NO_REPEAT)
        };
        let repeats = members.iter().any(may_repeat) && now - self.sent_at >= route.repeat_interval;
        let due = repeats || !self.owed.is_empty() || !self.announced.is_disjoint(&resolved);
        self.due = due.then(|| self.due.unwrap_or(now));
    }

    /// Returns the alerts for the next notification. Only those reported as resolved have an end
    /// time. They are sorted by urgency. At equal urgency, those that are new to the receiver come
    /// first.
    pub fn content(&self, members: &[Member<'_>], send_resolved: bool) -> Vec<Alert> {
        let report = |member: &Member<'_>| {
            let known = self.announced.contains(&member.fingerprint);
            let fires = !member.resolved || self.owed.contains(&member.fingerprint);
            let ends_at = member.alert.ends_at.filter(|_| !fires);
            (fires || known && send_resolved).then(|| {
                (
                    fires && known,
                    Alert {
                        ends_at,
                        ..member.alert.clone()
                    },
                )
            })
        };
        let mut alerts: Vec<_> = members.iter().filter_map(report).collect();
        alerts.sort_by(|(a_old, a), (b_old, b)| {
            (a.rank(), a_old, &a.labels).cmp(&(b.rank(), b_old, &b.labels))
        });
        alerts.into_iter().map(|(_, alert)| alert).collect()
    }

    /// Records that the receiver accepted a notification with these alerts.
    pub fn sent(&mut self, alerts: &[Alert], posted: Option<Posted>, now: i64) {
        let announced: BTreeSet<u64> = alerts
            .iter()
            .filter(|a| a.ends_at.is_none())
            .map(Alert::fingerprint)
            .collect();
        let posted = posted.filter(|_| !announced.is_empty());
        *self = Log {
            not_before: self.not_before,
            announced,
            posted,
            sent_at: now,
            ..Log::default()
        };
    }

    /// Records that the receiver permanently refused a notification. Only alerts that still fire
    /// later are retried.
    pub fn refused(&mut self, alerts: &[Alert], now: i64) {
        for ended in alerts.iter().filter(|alert| alert.ends_at.is_some()) {
            self.announced.remove(&ended.fingerprint());
        }
        (self.due, self.owed, self.not_before) = (None, BTreeSet::new(), now + AFTER_REFUSAL);
    }

    /// Returns whether a later notification may report this alert.
    pub fn needs(&self, fingerprint: u64) -> bool {
        self.owed.contains(&fingerprint) || self.announced.contains(&fingerprint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays one alert through flushes, 10 ms apart: `f` firing, `r` resolved, `m` muted. In
    /// capitals the receiver is down. Returns what each flush sent.
    fn play(states: &str, send_resolved: bool, catch_up: bool) -> String {
        let mut route = Route::default();
        route.repeat_interval = 40;
        let mut log = Log::default();
        let flush = |(now, state): (i64, char)| {
            let resolved = state.eq_ignore_ascii_case(&'r');
            let alert = Alert {
                fired_at: Some(1),
                ends_at: resolved.then_some(now),
                ..Alert::default()
            };
            let member = Member {
                alert: &alert,
                fingerprint: alert.fingerprint(),
                resolved,
            };
            let (members, muted) = if state == 'm' {
                (vec![], vec![member.fingerprint])
            } else {
                (vec![member], vec![])
            };
            if catch_up {
                log.catch_up(&members, &route);
            }
            log.flush(&members, &muted, &route, send_resolved, now);
            if log.due.is_none() || state.is_uppercase() {
                return '-';
            }
            let content = log.content(&members, send_resolved);
            log.sent(&content, None, now);
            if content[0].ends_at.is_some() {
                'r'
            } else {
                'f'
            }
        };
        (10..).step_by(10).zip(states.chars()).map(flush).collect()
    }

    #[test]
    fn a_dripping_error_is_not_repeated() {
        let mut alert = Alert::default();
        alert
            .annotations
            .insert(annotation::NO_REPEAT.into(), "true".into());
        let members = [Member {
            alert: &alert,
            fingerprint: alert.fingerprint(),
            resolved: false,
        }];
        let mut log = Log::default();
        log.sent(std::slice::from_ref(&alert), None, 0);

        log.flush(&members, &[], &Route::default(), true, i64::MAX);
        assert_eq!(log.due, None);
    }

    #[test]
    fn each_change_is_sent_once() {
        for (states, sent) in [
            ("ffffffrrf", "f---f-r-f"),
            ("rr", "--"),
            ("mmfmfr", "--f--r"),
            ("FRrrr", "--fr-"),
            ("fRRr", "f--r"),
        ] {
            assert_eq!(play(states, true, false), sent, "{states}");
        }
        assert_eq!(play("frf", false, false), "f-f");
        assert_eq!(
            play("rrrr", true, true),
            "fr--",
            "a new ruler sends what ended unseen, and only once"
        );
    }
}
