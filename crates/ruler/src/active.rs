//! Tracks one rule's alerts through the states pending, firing and ended, as Prometheus does.

use std::collections::{BTreeMap, HashMap};

use bonghwa_alerting::{Alert, Labels, annotation};

/// The minimum time between writes that only update an alert's value or annotations, in
/// milliseconds. They are limited because each write goes to every node.
const REFRESH: i64 = 15_000;
/// The maximum number of alerts whose value or annotations are updated at once.
const MAX_REFRESHED: usize = 100;

/// What an evaluation found: the value and the annotations of each alert, by its labels.
pub(crate) type Found = BTreeMap<Labels, (String, Labels)>;

/// A rule's `for` and `keep_firing_for` durations, in milliseconds.
#[derive(Clone, Copy, Default)]
pub(crate) struct Timing {
    pub hold: i64,
    pub keep_firing: i64,
}

/// The alerts that have not ended.
#[derive(Default)]
pub(crate) struct Active {
    /// Each alert, with a flag that says whether it differs from its stored copy.
    alerts: BTreeMap<Labels, (Alert, bool)>,
    refreshed: i64,
}

impl Active {
    pub fn restore(stored: impl Iterator<Item = Alert>) -> Self {
        let open = stored.filter(|alert| alert.ends_at.is_none());
        Active {
            alerts: open
                .map(|alert| (alert.labels.clone(), (alert, false)))
                .collect(),
            refreshed: 0,
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Alert> {
        self.alerts.values().map(|(alert, _)| alert)
    }

    /// Forgets alerts without ending them. If their problem goes on, they start anew.
    pub fn retain(&mut self, keeps: impl Fn(&Alert) -> bool) {
        self.alerts.retain(|_, (alert, _)| keeps(alert));
    }

    /// Adds the last annotations, by alert id, to the alerts that an evaluation has not found.
    pub fn annotate_missing(&mut self, found: &Found, endings: &HashMap<String, Labels>) {
        for (labels, (alert, _)) in &mut self.alerts {
            if let Some(ending) = endings
                .get(&alert.id)
                .filter(|_| !found.contains_key(labels))
            {
                alert.annotations.remove(annotation::CLOSED_SUMMARY);
                alert.annotations.extend(ending.clone());
            }
        }
    }

    /// Takes the time since the last evaluation out of `for`, and returns the changed alerts.
    pub fn skip_pause(&mut self, evaluated_at: i64, interval: i64, now: i64) -> Vec<Alert> {
        let mut changed = Vec::new();
        for (alert, _) in self.alerts.values_mut() {
            let pause = now - evaluated_at.max(alert.updated_at) - interval;
            if alert.fired_at.is_none() && pause > 0 {
                alert.unwatched += pause;
                changed.push(stamped(alert, now));
            }
        }
        changed
    }

    /// Applies the result of an evaluation, and returns the alerts that must be stored. A partial
    /// result never resolves an alert.
    pub fn update(&mut self, found: Found, partial: bool, timing: Timing, now: i64) -> Vec<Alert> {
        let mut changed = Vec::new();
        for (_, (alert, _)) in self
            .alerts
            .iter_mut()
            .filter(|(labels, _)| !partial && !found.contains_key(*labels))
        {
            let was_missing = alert.keep_firing_since.is_some();
            let missing_for = now - *alert.keep_firing_since.get_or_insert(now);
            alert.ends_at =
                (alert.fired_at.is_none() || missing_for >= timing.keep_firing).then_some(now);
            if alert.ends_at.is_some() || !was_missing {
                changed.push(stamped(alert, now));
            }
        }
        self.alerts.retain(|_, (alert, _)| alert.ends_at.is_none());
        for (labels, (value, annotations)) in found {
            let is_new = !self.alerts.contains_key(&labels);
            let (alert, differs) = self
                .alerts
                .entry(labels)
                .or_insert_with_key(|l| (Alert::new(l.clone(), now), false));
            *differs |= alert.value != value || alert.annotations != annotations;
            (alert.value, alert.annotations) = (value, annotations);
            let fires =
                alert.fired_at.is_none() && now - alert.active_at - alert.unwatched >= timing.hold;
            alert.fired_at = alert.fired_at.or(fires.then_some(now));
            if alert.keep_firing_since.take().is_some() || is_new || fires {
                *differs = false;
                changed.push(stamped(alert, now));
            }
        }
        self.refresh(&mut changed, now);
        changed
    }

    fn refresh(&mut self, changed: &mut Vec<Alert>, now: i64) {
        if now - self.refreshed < REFRESH {
            return;
        }
        let mut stale: Vec<_> = self
            .alerts
            .values_mut()
            .filter(|(_, differs)| *differs)
            .collect();
        stale.sort_by_key(|(alert, _)| alert.updated_at);
        for (alert, differs) in stale.into_iter().take(MAX_REFRESHED) {
            (*differs, self.refreshed) = (false, now);
            changed.push(stamped(alert, now));
        }
    }
}

fn stamped(alert: &mut Alert, now: i64) -> Alert {
    alert.updated_at = now;
    alert.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_does_not_count_for_a_pending_alert() {
        let timing = Timing {
            hold: 20,
            keep_firing: 0,
        };
        let found = || Found::from([Default::default()]);
        let mut active = Active::default();
        active.update(found(), false, timing, 0);

        let stored = active.skip_pause(5, 1, 26);
        let mut active = Active::restore(stored.into_iter());
        assert!(active.update(found(), false, timing, 39).is_empty());
        assert!(active.update(found(), false, timing, 40)[0].is_firing(40));
    }

    /// `x` is a result, `.` is an empty result, and `?` is a partial one. Each evaluation starts
    /// from the stored state.
    #[test]
    fn stored_state_is_enough_to_go_on() {
        for (hold, keep_firing, results, states) in [
            (2, 0, "xx.xxx.x", "pp.ppF.p"),
            (0, 2, "x..x...", "FFFFFF."),
            (1, 5, "x.", "p."),
            (1, 0, "x?x?.", "ppFF."),
        ] {
            let mut stored = None;
            let evaluate = |(now, result)| {
                let mut active = Active::restore(stored.clone().into_iter());
                let found = (result == 'x').then(Default::default).into_iter().collect();
                stored = active
                    .update(found, result == '?', Timing { hold, keep_firing }, now)
                    .pop()
                    .or(stored.take());
                active
                    .iter()
                    .next()
                    .map_or('.', |alert| if alert.is_firing(now) { 'F' } else { 'p' })
            };
            assert_eq!(
                (0..).zip(results.chars()).map(evaluate).collect::<String>(),
                states,
                "{results}"
            );
        }
    }
}
