//! Finds a node's troubles in its readings over time. Times count from the node's start.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bonghwa_cluster::Trouble;

use super::readings::Readings;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// An upload may take minutes to fail. After this time without a failure, nothing is being flushed.
const FLUSH_PAUSE: Duration = Duration::from_secs(300);
/// Senders pause for up to this long between their retries.
const WRITE_PAUSE: Duration = Duration::from_secs(90);
/// Failures must last this long, so that a restart or an election is no trouble.
const FAILING: Duration = Duration::from_secs(30);
const CLOCK_SKEW_SECONDS: f64 = 10.0;
/// The free space is compared over up to this time.
const DISK_WINDOW: Duration = Duration::from_secs(6 * 3600);
/// Flushes and compactions free space within this time, so only its best reading counts.
const DISK_CYCLE: Duration = Duration::from_secs(1800);
const DISK_WARNING_HOURS: f64 = 24.0;

/// What a node remembers of its earlier readings.
#[derive(Default)]
pub(super) struct History {
    last: Readings,
    failed_flushes: Streak,
    refused_writes: Streak,
    compaction_backlog: Streak,
    /// The free bytes, about once a minute.
    free_bytes: VecDeque<(Duration, u64)>,
}

/// The first and the last time of something that keeps happening.
#[derive(Default)]
struct Streak(Option<(Duration, Duration)>);

impl Streak {
    /// Returns how long the streak has lasted. It ends after a longer pause than `pause`.
    fn add(&mut self, now: Duration, happened: bool, pause: Duration) -> Duration {
        self.0 = self.0.filter(|(_, last)| now - *last <= pause);
        if happened {
            self.0 = Some((self.0.map_or(now, |(first, _)| first), now));
        }
        self.0.map_or(Duration::ZERO, |(first, last)| last - first)
    }
}

impl History {
    /// Adds a reading, and returns the current troubles with their messages.
    pub fn add(&mut self, now: Duration, readings: &Readings) -> BTreeMap<Trouble, String> {
        let troubles = [
            (Trouble::Flushes, self.flushes(now, readings)),
            (Trouble::Writes, self.writes(now, readings)),
            (Trouble::Disk, self.disk(now, readings)),
            (Trouble::Replicas, replicas(readings)),
            (Trouble::Compaction, self.compaction(now, readings)),
            (Trouble::Clock, clock(readings)),
        ];
        self.last = readings.clone();
        let current = troubles
            .into_iter()
            .filter_map(|(kind, message)| Some((kind, message?)));
        current.collect()
    }

    fn flushes(&mut self, now: Duration, readings: &Readings) -> Option<String> {
        if readings.flushes > self.last.flushes {
            self.failed_flushes = Streak::default();
        }
        let failed = readings.failed_flushes > self.last.failed_flushes;
        let message = "No block reaches the object store. The log keeps the records, and writes are refused once \
                       memory is full. The node's log has the error.";
        (self.failed_flushes.add(now, failed, FLUSH_PAUSE) >= FAILING).then(|| message.into())
    }

    fn writes(&mut self, now: Duration, readings: &Readings) -> Option<String> {
        let refused = readings.refused_writes > self.last.refused_writes;
        let message = "Senders are refused, and drop their data when their queues are full. \
                       bonghwa_distributor_requests_total shows the status.";
        (self.refused_writes.add(now, refused, WRITE_PAUSE) >= FAILING).then(|| message.into())
    }

    fn compaction(&mut self, now: Duration, readings: &Readings) -> Option<String> {
        let jobs = readings.planned_jobs;
        if jobs == 0.0 {
            self.compaction_backlog = Streak::default();
        }
        let lasted = self.compaction_backlog.add(now, jobs > 0.0, HOUR);
        (lasted >= HOUR).then(|| {
            format!("Jobs have been waiting for an hour, now {jobs} of them. Queries get slower.")
        })
    }

    fn disk(&mut self, now: Duration, readings: &Readings) -> Option<String> {
        let free = readings.free_bytes?;
        if self
            .free_bytes
            .back()
            .is_none_or(|(time, _)| now - *time >= MINUTE)
        {
            self.free_bytes.push_back((now, free));
            self.free_bytes
                .retain(|(time, _)| now - *time <= DISK_WINDOW);
        }
        if readings.is_disk_full {
            return Some("The disk of data_dir is full, and writes are refused.".into());
        }

        let hours = self
            .hours_until_full(now)
            .filter(|hours| *hours < DISK_WARNING_HOURS)?;
        let mebibytes = free >> 20;
        Some(format!(
            "The disk of data_dir has {mebibytes} MiB left, and will be full in about {hours:.0} hours."
        ))
    }

    /// Compares the best reading of the first cycle with that of the last one.
    fn hours_until_full(&self, now: Duration) -> Option<f64> {
        let (began, _) = *self.free_bytes.front()?;
        let apart = (now - began)
            .checked_sub(DISK_CYCLE)
            .filter(|apart| *apart >= DISK_CYCLE)?;
        let best = |from: Duration| {
            let cycle = self
                .free_bytes
                .iter()
                .filter(|(time, _)| (from..=from + DISK_CYCLE).contains(time));
            cycle.max_by_key(|(_, free)| *free).copied()
        };

        let (earlier, had) = best(began)?;
        let (later, left) = best(began + apart)?;
        let used = had.checked_sub(left).filter(|used| *used > 0)?;
        let took = later.saturating_sub(earlier).max(apart);
        Some(left as f64 / used as f64 * took.as_secs_f64() / HOUR.as_secs_f64())
    }
}

/// A node that sends no heartbeats has an alert of its own.
fn replicas(readings: &Readings) -> Option<String> {
    let (node, partition) = readings.cut_off_replica.as_ref()?;
    Some(format!(
        "Partition {partition} lacks its copy on {node}, which runs but takes no entries."
    ))
}

fn clock(readings: &Readings) -> Option<String> {
    let skew = readings
        .clock_skew
        .filter(|skew| skew.abs() > CLOCK_SKEW_SECONDS)?;
    let side = if skew > 0.0 { "ahead of" } else { "behind" };
    Some(format!(
        "The clock is {:.0} s {side} that of meta's leader.",
        skew.abs()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes a reading every 10 s, and returns the seconds at which the trouble begins and ends.
    fn changes(kind: Trouble, seconds: u64, read: impl Fn(u64) -> Readings) -> Vec<u64> {
        let mut history = History::default();
        let mut changes = Vec::new();
        for second in (0..seconds).step_by(10) {
            let troubles = history.add(Duration::from_secs(second), &read(second));
            if troubles.contains_key(&kind) == changes.len().is_multiple_of(2) {
                changes.push(second);
            }
        }
        changes
    }

    #[test]
    fn flushes_are_a_trouble_until_one_succeeds() {
        let outage = |second: u64| Readings {
            failed_flushes: second.clamp(100, 300) as f64 - 100.0,
            flushes: f64::from(second >= 320),
            ..Default::default()
        };
        assert_eq!(changes(Trouble::Flushes, 1000, outage), [140, 320]);
    }

    #[test]
    fn refusals_during_an_election_are_no_trouble() {
        let refusing_until = |end: u64| {
            move |second: u64| Readings {
                refused_writes: second.clamp(100, end) as f64 - 100.0,
                ..Default::default()
            }
        };
        assert_eq!(changes(Trouble::Writes, 1000, refusing_until(120)), [0; 0]);
        assert_eq!(
            changes(Trouble::Writes, 1000, refusing_until(300)),
            [140, 400]
        );
    }

    #[test]
    fn a_disk_is_a_trouble_a_day_before_it_is_full() {
        const GB: u64 = 1 << 30;
        // The log takes up to 5 GB, and frees them every 10 minutes.
        let losing = |per_hour: u64| {
            move |second: u64| Readings {
                free_bytes: Some(
                    30 * GB - per_hour * second / 3600 - 5 * GB * (second % 600) / 600,
                ),
                ..Default::default()
            }
        };
        assert_eq!(changes(Trouble::Disk, 10 * 3600, losing(0)), [0; 0]);
        let begins = changes(Trouble::Disk, 10 * 3600, losing(GB))[0];
        assert!((5 * 3600..7 * 3600).contains(&begins), "{begins}");
    }

    #[test]
    fn a_compactor_may_be_busy_for_an_hour() {
        let busy_until = |end: u64| {
            move |second: u64| Readings {
                planned_jobs: f64::from(second < end),
                ..Default::default()
            }
        };
        assert_eq!(changes(Trouble::Compaction, 9000, busy_until(3000)), [0; 0]);
        assert_eq!(
            changes(Trouble::Compaction, 9000, busy_until(5000)),
            [3600, 5000]
        );
    }

    #[test]
    fn a_clock_may_differ_by_ten_seconds() {
        let drifting = |second: u64| Readings {
            clock_skew: Some(-(second as f64) / 10.0),
            ..Default::default()
        };
        assert_eq!(changes(Trouble::Clock, 200, drifting), [110]);
    }
}
