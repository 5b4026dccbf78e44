//! What the heartbeats of a service's instances say about them. Times are Unix milliseconds.

use bonghwa_query::PushUp;

use crate::MINUTE;

/// The number of heartbeats that an instance remembers.
const BEATS: usize = 24;
/// A new instance may replace one that ends this much later, as in a rolling restart.
const OVERLAP: i64 = 2 * MINUTE;
/// A process that runs longer is a worker, not a job. This is less than the hour for which a
/// restarted ruler reads heartbeats.
pub(super) const LONGEST_JOB: i64 = 30 * MINUTE;
/// Restarts are counted over this time.
pub(super) const RESTART_WINDOW: i64 = 15 * MINUTE;

/// One process of a service.
#[derive(Clone, Debug, Default)]
pub(super) struct Instance {
    pub name: String,
    pub version: String,
    pub first: i64,
    /// The newest heartbeats, in order.
    beats: Vec<i64>,
}

impl Instance {
    pub fn new(name: String, version: String, first: i64) -> Self {
        Instance {
            name,
            version,
            first,
            beats: Vec::new(),
        }
    }

    /// Adds a heartbeat. They may come in any order, and more than once.
    pub fn beat(&mut self, time: i64) {
        self.first = self.first.min(time);
        if let Err(at) = self.beats.binary_search(&time) {
            self.beats.insert(at, time);
            self.beats.drain(..self.beats.len().saturating_sub(BEATS));
        }
    }

    pub fn last(&self) -> i64 {
        self.beats.last().copied().unwrap_or(self.first)
    }

    /// Returns whether the instance has missed its exports. Time before `since` does not count.
    pub fn is_silent(&self, since: i64, now: i64, push_up: &PushUp) -> bool {
        now - self.last().max(since) >= push_up.allowed_silence(&self.beats)
    }

    /// Returns whether a silent instance stopped in order. An SDK then exports once more, before
    /// the next export is due. A killed process does not.
    pub fn stopped_in_order(&self) -> bool {
        let intervals = Vec::from_iter(self.beats.windows(2).map(|pair| pair[1] - pair[0]));
        let jitter = |interval: i64| (interval / 50).max(250);
        match intervals[..] {
            // The process ended before its first regular export, or never got to a second one.
            [] => true,
            // The rhythm is unknown, but people configure round intervals.
            [only] => {
                let step = if only < 4_000 { 1_000 } else { 5_000 };
                let nearest = ((only + step / 2) / step).max(1) * step;
                (only - nearest).abs() > jitter(only)
            }
            [.., previous, last] => {
                let usual = median(&intervals[..intervals.len() - 1]);
                // After a late export, the next one only seems early.
                let exports = ((previous + last + usual / 2) / usual.max(1)).max(2);
                let is_on_time = (previous + last - exports * usual).abs() <= jitter(usual);
                last < usual - jitter(usual) && !is_on_time
            }
        }
    }

    /// Returns whether a silent instance ran briefly and stopped in order, as a batch job does.
    pub fn ended_like_a_job(&self) -> bool {
        self.stopped_in_order() && self.last() - self.first <= LONGEST_JOB
    }

    /// Returns whether this instance started around the end of another one, or later.
    pub fn started_after(&self, ended: &Instance) -> bool {
        self.first > ended.first && self.first >= ended.last() - OVERLAP
    }

    /// Returns whether this instance ran all through a line of restarts.
    pub fn outlived(&self, line: &[&Instance]) -> bool {
        line.iter()
            .all(|ended| self.first < ended.last() && self.last() > ended.last())
    }

    fn replaces(&self, ended: &Instance) -> bool {
        let is_peer = self.first - ended.first <= (ended.last() - ended.first).min(OVERLAP);
        let is_release = self.version != ended.version;
        self.first > ended.first && (is_release || !is_peer && self.first >= ended.last() - OVERLAP)
    }
}

fn median(intervals: &[i64]) -> i64 {
    let mut sorted = intervals.to_vec();
    sorted.sort_unstable();
    sorted
        .get(sorted.len().saturating_sub(1) / 2)
        .copied()
        .unwrap_or(0)
}

/// Returns the ended instances that were killed, and that no other instance has replaced.
pub(super) fn lost<'a>(ended: &[&'a Instance], all: &[&Instance]) -> Vec<&'a Instance> {
    let mut ended = ended.to_vec();
    ended.sort_by_key(|instance| instance.last());
    let mut spare = all.to_vec();
    spare.sort_by_key(|instance| instance.first);

    let mut lost = Vec::new();
    for instance in ended {
        match spare.iter().position(|new| new.replaces(instance)) {
            Some(at) => drop(spare.remove(at)),
            None => lost.extend((!instance.stopped_in_order()).then_some(instance)),
        }
    }
    lost
}

/// Returns the longest line of recently ended instances in which each was followed by the next one,
/// of the same version. The last one was followed by any instance of that version.
pub(super) fn restarts<'a>(
    ended: &[&'a Instance],
    all: &[&Instance],
    now: i64,
) -> Vec<&'a Instance> {
    let follows =
        |next: &Instance, old: &Instance| next.version == old.version && next.first > old.last();
    let mut recent = ended.to_vec();
    recent.retain(|old| {
        now - old.last() <= RESTART_WINDOW && all.iter().any(|next| follows(next, old))
    });
    recent.sort_by_key(|instance| (&instance.version, instance.last()));

    // Taking the earliest end each time gives the longest line.
    let line_of = |same_version: &[&'a Instance]| {
        let mut line: Vec<&Instance> = Vec::new();
        for instance in same_version {
            if line.last().is_none_or(|old| follows(instance, old)) {
                line.push(instance);
            }
        }
        line
    };
    let lines = recent.chunk_by(|a, b| a.version == b.version).map(line_of);
    lines.max_by_key(Vec::len).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_beats(version: &str, beats: impl IntoIterator<Item = i64>) -> Instance {
        let mut instance = Instance::new(String::new(), version.into(), i64::MAX);
        beats.into_iter().for_each(|time| instance.beat(time));
        instance
    }

    /// An instance that exports every 10 s between two seconds.
    fn running(version: &str, from: i64, to: i64) -> Instance {
        with_beats(version, (from..=to).step_by(10).map(|second| second * 1000))
    }

    #[test]
    fn real_sdks_show_how_they_ended() {
        let recorded = include_str!("../../../../tests/story/team/recordings/endings.txt");
        assert_eq!(recorded.lines().count(), 6);
        for line in recorded.lines() {
            let (program, times) = line.split_once(": ").unwrap();
            let instance = with_beats("", times.split(' ').map(|time| time.parse().unwrap()));
            assert_eq!(
                instance.stopped_in_order(),
                program.ends_with("exit"),
                "{line}"
            );
        }
    }

    #[test]
    fn a_late_export_before_a_kill_is_no_orderly_stop() {
        for beats in [
            &[0, 10_000, 20_000, 33_000, 40_000][..],
            &[0, 10_000, 20_000, 30_000, 44_000],
            &[0, 60_100],
        ] {
            assert!(
                !with_beats("", beats.iter().copied()).stopped_in_order(),
                "{beats:?}"
            );
        }
    }

    #[test]
    fn a_worker_that_shuts_down_after_an_hour_is_no_job() {
        for (seconds, is_job) in [(300, true), (3600, false)] {
            let mut instance = running("1", 0, seconds);
            instance.beat(seconds * 1000 + 3_000);
            assert!(instance.stopped_in_order());
            assert_eq!(instance.ended_like_a_job(), is_job, "{seconds} s");
        }
    }

    #[test]
    fn only_an_instance_that_saw_every_restart_outlives_them() {
        let line = [&running("1", 0, 50), &running("1", 60, 110)];
        assert!(running("1", 0, 500).outlived(&line));
        assert!(!running("1", 120, 500).outlived(&line));
        assert!(!line[0].outlived(&line));
    }

    #[test]
    fn only_an_instance_without_a_replacement_is_lost() {
        let killed = running("1", 0, 600);
        let scaled_down = with_beats("1", [0, 10_000, 20_000, 23_000]);
        let peer = running("1", 5, 900);
        for (what, ended, other, is_lost) in [
            ("killed", &killed, running("1", 20, 900), true),
            ("restarted", &killed, running("1", 640, 900), false),
            ("rolling restart", &killed, running("1", 560, 900), false),
            ("slow release", &killed, running("2", 300, 900), false),
            ("scale-down", &scaled_down, running("1", 0, 900), false),
        ] {
            let found = lost(&[ended], &[ended, &peer, &other]);
            assert_eq!(found.len(), usize::from(is_lost), "{what}");
        }
    }

    #[test]
    fn restarts_follow_each_other_with_one_version() {
        let count = |instances: Vec<Instance>| {
            let all = Vec::from_iter(&instances);
            let ended = Vec::from_iter(instances.iter().filter(|old| old.last() < 400_000));
            restarts(&ended, &all, 500_000).len()
        };
        let lives = |n: i64| (n * 60, if n == 6 { 500 } else { n * 60 + 30 });
        let crashing = (0..7).map(|n| running("1", lives(n).0, lives(n).1));
        let released = (0..7).map(|n| running(&n.to_string(), lives(n).0, lives(n).1));
        let rolling = (1..6).flat_map(|n| [running("1", 0, n * 60), running("1", n * 60 + 5, 500)]);

        assert_eq!(count(crashing.collect()), 6);
        assert_eq!(count(released.collect()), 0);
        assert_eq!(count(rolling.collect()), 1);
    }
}
