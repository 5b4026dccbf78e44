//! One kind of error in one service, and when it is worth a message. Times are Unix milliseconds.

use bonghwa_alerting::clip;
use serde::{Deserialize, Serialize};

use super::Occurrence;
use crate::service::Service;
use crate::{DAY, HOUR, MINUTE};

const MAX_VERSIONS: usize = 5;

/// Errors are counted in slots. The window has this many.
const SLOTS_PER_WINDOW: i64 = 5;
/// The usual rate is the average of about this many slots.
const SLOTS_REMEMBERED: i64 = 60;
/// A surge has this many times the usual errors in a slot, and at least this many errors.
const SURGE_FACTOR: f64 = 10.0;
/// An error that returns within this many windows reopens its incident.
pub(super) const REOPEN_WINDOWS: i64 = 12;
/// A longer pause between errors is never taken as usual.
const MAX_USUAL_PAUSE: i64 = 6 * HOUR;
/// After a usual pause, this many errors in a row are still worth a message.
const MAX_UNTOLD: u64 = 5;

/// What people have decided about a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    #[default]
    Open,
    /// The next error opens the group again, and sends a message.
    Resolved,
    /// The errors are counted, but send no message.
    Ignored,
}

/// A change of the state by a user. It is stored apart from the group, which only the ruler writes.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Decision {
    pub state: State,
    pub at: i64,
}

/// One error of a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Sample {
    pub time: i64,
    pub line: String,
    pub kind: String,
    pub message: String,
    pub frame: String,
    pub trace_id: String,
}

/// Why an incident began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) enum Reason {
    #[default]
    New,
    Returned,
    Reopened,
}

/// A period in which a group has an alert.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Incident {
    pub reason: Reason,
    /// The time of the first error.
    pub began: i64,
    /// When the ruler read the first error.
    pub opened_at: i64,
    pub count: u64,
    pub is_over: bool,
    /// When the last error that kept the incident going arrived.
    renewed_at: i64,
    /// The incident lasts at least this long after that error.
    hold: i64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rate {
    slot_start: i64,
    in_slot: u64,
    /// The average errors in a slot, and the number of slots that it covers.
    pub usual: f64,
    slots: i64,
    /// The most errors in a finished slot.
    peak: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ErrorGroup {
    pub id: String,
    /// Other ids of this error. A handler further down sees fewer frames, for example.
    pub aliases: Vec<String>,
    pub service: Service,
    /// Whether the group stands for all errors that found no room.
    pub is_overflow: bool,
    pub state: State,
    decided_at: i64,
    pub first_seen: i64,
    pub last_seen: i64,
    pub count: u64,
    /// The newest versions of the service that had the error.
    pub versions: Vec<String>,
    pub sample: Sample,
    /// The current incident, or else the last one.
    pub incident: Option<Incident>,
    /// The current surge, or else the last one.
    pub surge: Option<Incident>,
    pub rate: Rate,
    /// The most errors in a slot before the current incident or surge.
    pub earlier_peak: u64,
    /// When the last error arrived. It is `None` until the group's first pass.
    arrived_at: Option<i64>,
    usual_pause: i64,
    /// The errors since the last usual pause. They have not sent a message.
    untold: u64,
    #[serde(skip)]
    fresh: Option<Fresh>,
}

/// The errors of a group that arrived since the last pass.
#[derive(Clone, Debug)]
struct Fresh {
    count: u64,
    /// The errors that are not late. Only they count for the rate.
    punctual: u64,
    first: i64,
    last: i64,
    sample: Sample,
}

/// The circumstances of one pass over the groups.
#[derive(Clone, Copy)]
pub(crate) struct Pass {
    pub now: i64,
    /// An incident ends after this time without an error.
    pub window: i64,
    /// Set while old rows are read for the first time. Errors that began before it send no message.
    pub known_before: Option<i64>,
    /// Whether errors may be out of reach, so that silence proves nothing.
    pub is_partial: bool,
}

impl Pass {
    pub fn slot(&self) -> i64 {
        (self.window / SLOTS_PER_WINDOW).max(1)
    }
}

impl Sample {
    pub fn of(error: &Occurrence) -> Self {
        let signature = &error.signature;
        let line = signature.line.trim();
        let line = if signature.has_stack {
            line.lines().next().unwrap_or(line)
        } else {
            line
        };
        let frame = signature.frame.as_ref().map(ToString::to_string);
        Sample {
            time: error.time,
            line: clip(line, 400),
            kind: clip(&signature.kind, 120),
            message: clip(&signature.message, 300),
            frame: clip(&frame.unwrap_or_default(), 200),
            trace_id: error.trace_id.clone(),
        }
    }

    /// Removes everything but the time.
    pub fn erase(&mut self) {
        *self = Sample {
            time: self.time,
            ..Sample::default()
        };
    }

    pub fn is_erased(&self) -> bool {
        [
            &self.line,
            &self.kind,
            &self.message,
            &self.frame,
            &self.trace_id,
        ]
        .iter()
        .all(|text| text.is_empty())
    }

    /// Returns the exception's type and message, or an empty text.
    pub fn exception(&self) -> String {
        match (&*self.kind, &*self.message) {
            ("", only) | (only, "") => only.to_owned(),
            (kind, message) => format!("{kind}: {message}"),
        }
    }
}

impl ErrorGroup {
    pub fn new(id: String, service: Service, error: &Occurrence) -> Self {
        ErrorGroup {
            id,
            service,
            first_seen: error.time,
            last_seen: error.time,
            sample: Sample::of(error),
            ..ErrorGroup::default()
        }
    }

    /// Returns whether an error with this id belongs to the group.
    pub fn has(&self, id: &str) -> bool {
        self.id == id || self.aliases.iter().any(|alias| alias == id)
    }

    pub fn firing(&self) -> Option<&Incident> {
        self.incident.as_ref().filter(|incident| !incident.is_over)
    }

    pub fn surging(&self) -> Option<&Incident> {
        self.surge.as_ref().filter(|surge| !surge.is_over)
    }

    /// Counts an error. [`ErrorGroup::advance`] then decides what it means.
    pub(super) fn count(&mut self, error: &Occurrence, pass: Pass) {
        // A sender's clock may be far ahead.
        let time = error.time.min(pass.now + MINUTE);
        self.count += 1;
        self.first_seen = self.first_seen.min(time);
        self.last_seen = self.last_seen.min(pass.now + MINUTE).max(time);

        let version = clip(error.version(), 60);
        if !version.is_empty() && !self.versions.contains(&version) {
            self.versions.push(version);
            self.versions
                .drain(..self.versions.len().saturating_sub(MAX_VERSIONS));
        }

        // An import of old logs is no news.
        if time < pass.now - DAY {
            return;
        }
        let fresh = self.fresh.get_or_insert_with(|| Fresh {
            count: 0,
            punctual: 0,
            first: time,
            last: time,
            sample: Sample::of(error),
        });
        fresh.count += 1;
        fresh.punctual += u64::from(time >= pass.now - pass.slot().max(10_000));
        fresh.first = fresh.first.min(time);
        fresh.last = fresh.last.max(time);
    }

    /// Applies a user's decision, unless it is already applied. Returns whether it was new.
    pub fn decide(&mut self, decision: Decision) -> bool {
        if decision.at <= self.decided_at {
            return false;
        }
        self.state = decision.state;
        self.decided_at = decision.at;
        if decision.state != State::Open {
            for incident in [&mut self.incident, &mut self.surge].into_iter().flatten() {
                incident.is_over = true;
            }
        }
        true
    }

    /// Moves the group's clocks past a time in which no error could be read.
    pub(super) fn skip(&mut self, away: i64, now: i64) {
        let incidents = [&mut self.incident, &mut self.surge].into_iter().flatten();
        let renewals = incidents.map(|incident| &mut incident.renewed_at);
        for time in renewals
            .chain(&mut self.arrived_at)
            .chain([&mut self.rate.slot_start])
        {
            *time = (*time + away).min(now);
        }
    }

    /// Opens and ends incidents, after the errors of a pass have been counted.
    pub(super) fn advance(&mut self, pass: Pass) {
        let is_surging = self.surging().is_some();
        self.rate.advance(pass, is_surging);

        if let Some(fresh) = self.fresh.take() {
            if self.sample.is_erased() {
                self.sample = fresh.sample.clone();
            }
            if pass.known_before.is_some_and(|before| fresh.first < before) {
                self.learn(&fresh, pass);
            } else {
                self.take_in(&fresh, pass);
                self.check_rate(&fresh, pass);
                self.arrived_at = Some(pass.now);
            }
        }
        self.arrived_at.get_or_insert(self.last_seen);

        for incident in [&mut self.incident, &mut self.surge].into_iter().flatten() {
            let quiet = pass.now - incident.renewed_at;
            incident.is_over |= !pass.is_partial && quiet >= incident.hold.max(pass.window);
        }
    }

    /// Takes old errors as the group's usual behaviour.
    fn learn(&mut self, old: &Fresh, pass: Pass) {
        let pauses = (old.count as i64 - 1).max(1);
        self.usual_pause = ((old.last - old.first) / pauses).min(MAX_USUAL_PAUSE);
        self.arrived_at = Some(old.last);
        self.rate.usual =
            old.count as f64 * pass.slot() as f64 / (pass.now - old.first).max(1) as f64;
    }

    fn take_in(&mut self, fresh: &Fresh, pass: Pass) {
        match self.state {
            State::Ignored => return,
            State::Resolved if fresh.last <= self.decided_at => return,
            State::Resolved => {
                self.state = State::Open;
                return self.open(Reason::Returned, fresh, pass);
            }
            State::Open => {}
        }
        let Some(arrived_at) = self.arrived_at else {
            let is_new = self.count == fresh.count;
            return self.open(
                if is_new {
                    Reason::New
                } else {
                    Reason::Returned
                },
                fresh,
                pass,
            );
        };
        if let Some(incident) = self.incident.as_mut().filter(|incident| !incident.is_over) {
            incident.count += fresh.count;
            incident.renewed_at = pass.now;
            return;
        }

        let pause = pass.now - arrived_at;
        if pause < pass.window {
            self.untold += if self.untold > 0 { fresh.count } else { 0 };
        } else if pause <= 2 * self.usual_pause {
            self.untold = fresh.count;
        } else {
            self.usual_pause = pause.min(MAX_USUAL_PAUSE);
            return self.come_back(pause, fresh, pass);
        }
        if self.untold >= MAX_UNTOLD {
            self.come_back(pause.max(self.usual_pause), fresh, pass);
        }
    }

    fn come_back(&mut self, pause: i64, fresh: &Fresh, pass: Pass) {
        let is_recent =
            |last: &Incident| pass.now - last.renewed_at <= REOPEN_WINDOWS * pass.window;
        let last = self.incident.take().filter(is_recent);
        self.open(Reason::Returned, fresh, pass);

        if let (Some(last), Some(incident)) = (last, &mut self.incident) {
            incident.reason = Reason::Reopened;
            incident.began = last.began;
            incident.count += last.count;
            // The error has shown that it pauses, so the next pause must not end the incident.
            incident.hold = 2 * pause.min(REOPEN_WINDOWS * pass.window);
        }
    }

    fn open(&mut self, reason: Reason, fresh: &Fresh, pass: Pass) {
        self.incident = Some(Incident::new(reason, fresh, pass));
        self.sample = fresh.sample.clone();
        self.earlier_peak = self.rate.peak;
        self.untold = 0;
        // The message covers the rate at which the incident begins, whatever it is.
        self.rate = Rate {
            slot_start: pass.now,
            peak: self.rate.peak,
            ..Rate::default()
        };
    }

    fn check_rate(&mut self, fresh: &Fresh, pass: Pass) {
        let rate = &mut self.rate;
        rate.in_slot += fresh.punctual;
        let is_high = rate.slots >= SLOTS_PER_WINDOW
            && rate.in_slot as f64 >= SURGE_FACTOR * rate.usual.max(1.0);

        if let Some(surge) = self.surge.as_mut().filter(|surge| !surge.is_over) {
            surge.count += fresh.count;
            if is_high {
                surge.renewed_at = pass.now;
            }
        } else if is_high && self.state == State::Open {
            self.surge = Some(Incident {
                count: rate.in_slot,
                ..Incident::new(Reason::New, fresh, pass)
            });
            self.earlier_peak = rate.peak;
        }
    }
}

impl Incident {
    fn new(reason: Reason, fresh: &Fresh, pass: Pass) -> Self {
        Incident {
            reason,
            began: fresh.first,
            opened_at: pass.now,
            count: fresh.count,
            renewed_at: pass.now,
            ..Incident::default()
        }
    }
}

impl Rate {
    /// Finishes the slots that have passed. A surge does not become the usual rate.
    fn advance(&mut self, pass: Pass, is_surging: bool) {
        if self.slot_start == 0 {
            self.slot_start = pass.now;
        }
        let passed = (pass.now - self.slot_start).max(0) / pass.slot();
        self.slot_start += passed * pass.slot();

        for _ in 0..passed.min(10 * SLOTS_REMEMBERED) {
            let errors = std::mem::take(&mut self.in_slot);
            self.peak = self.peak.max(errors);
            if !is_surging {
                self.slots = SLOTS_REMEMBERED.min(self.slots + 1);
                self.usual += (errors as f64 - self.usual) / self.slots as f64;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays a character a minute: `.` is no error, `x` one, `X` a thousand, `r` resolves, and `i`
    /// ignores. Each minute starts from the stored group. Returns the alerts of each minute: `N`ew,
    /// `B`ack, re`O`pened, or `S`urge.
    fn play(minutes: &str) -> (String, ErrorGroup) {
        let error = |time| Occurrence::line("shop", "no rate", time);
        let mut group = ErrorGroup::new("id".into(), Service::default(), &error(DAY));
        let mut alerts = String::new();
        for (minute, event) in (0..).zip(minutes.chars()) {
            let pass = Pass {
                now: DAY + minute * MINUTE,
                window: 5 * MINUTE,
                known_before: None,
                is_partial: false,
            };
            let decision = |state| Decision {
                state,
                at: pass.now,
            };
            match event {
                'x' => group.count(&error(pass.now), pass),
                'X' => (0..1000).for_each(|_| group.count(&error(pass.now), pass)),
                'r' => assert!(group.decide(decision(State::Resolved))),
                'i' => assert!(group.decide(decision(State::Ignored))),
                _ => {}
            }
            group.advance(pass);
            group = serde_json::from_value(serde_json::to_value(group).unwrap()).unwrap();

            alerts.push(match group.firing().map(|incident| incident.reason) {
                _ if group.surging().is_some() => 'S',
                Some(Reason::New) => 'N',
                Some(Reason::Returned) => 'B',
                Some(Reason::Reopened) => 'O',
                None => '.',
            });
        }
        (alerts, group)
    }

    #[test]
    fn alerts_follow_the_errors() {
        for (minutes, alerts) in [
            ("x.x......", "NNNNNNN.."),
            ("XXXXXXXXXX", "NNNNNNNNNN"),
            ("xxxxxxXxxxxxx", "NNNNNNSSSSSNN"),
            ("xr.x", "N..B"),
            ("xixxxxxxX", "N........"),
        ] {
            assert_eq!(play(minutes).0, alerts, "{minutes}");
        }
    }

    #[test]
    fn an_error_that_flaps_is_one_incident() {
        let (alerts, group) = play("x.....x.....x.....x............");
        assert_eq!(alerts, "NNNNN.OOOOOOOOOOOOOOOOOOOOOOOO.");
        assert_eq!(group.incident.unwrap().count, 4);
    }

    #[test]
    fn an_error_that_drips_slowly_rings_again_only_when_it_keeps_coming() {
        let pause = ".".repeat(119);
        let (alerts, _) = play(&format!("x{pause}x{pause}x{pause}xxxxx"));
        assert_eq!(
            [0, 120, 240, 363, 364].map(|at| &alerts[at..=at]),
            ["N", "B", ".", ".", "B"]
        );
    }

    #[test]
    fn an_incident_does_not_end_while_errors_may_be_out_of_reach() {
        let (_, mut group) = play("x");
        for is_partial in [true, false] {
            group.advance(Pass {
                now: DAY + HOUR,
                window: 5 * MINUTE,
                known_before: None,
                is_partial,
            });
            assert_eq!(group.firing().is_some(), is_partial);
        }
    }
}
