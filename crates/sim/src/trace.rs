//! Hashes the events of a run. Equal hashes mean identical runs.

use std::collections::VecDeque;
use std::time::Duration;

use bonghwa_seam::{self as seam, Instant};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// How many of the most recent event descriptions are kept, to be reported if an invariant is
/// violated.
const RECENT: usize = 400;

/// The events of a run in their order.
pub struct Trace {
    start: Instant,
    print: bool,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    hash: u64,
    events: u64,
    recent: VecDeque<String>,
}

impl Trace {
    /// Starts a trace. With `print`, each event is also written to standard error.
    pub fn new(print: bool) -> Self {
        Trace {
            start: seam::now(),
            print,
            inner: Mutex::default(),
        }
    }

    /// Returns simulated time since the start.
    pub fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    /// Records an event with a line of text.
    pub fn line(&self, text: String) {
        let at = self.elapsed();
        let line = format!("{:>9.3} {text}", at.as_secs_f64());
        if self.print {
            eprintln!("{line}");
        }
        let mut inner = self.inner.lock();
        inner.hash = xxh3_64_with_seed(line.as_bytes(), inner.hash);
        inner.events += 1;
        inner.recent.push_back(line);
        if inner.recent.len() > RECENT {
            inner.recent.pop_front();
        }
    }

    /// Adds a frequent event, such as a network message or an object store request, to the run's
    /// hash and event count. No text is printed or kept for the event.
    pub fn tick(&self, from: &str, to: &str, detail: u64) {
        let at = self.elapsed().as_nanos() as u64;
        let mut inner = self.inner.lock();
        let mut hash = xxh3_64_with_seed(from.as_bytes(), inner.hash);
        hash = xxh3_64_with_seed(to.as_bytes(), hash);
        hash = xxh3_64_with_seed(&at.to_le_bytes(), hash);
        inner.hash = xxh3_64_with_seed(&detail.to_le_bytes(), hash);
        inner.events += 1;
    }

    /// Returns the hash over all events so far, and their number.
    pub fn hash(&self) -> (u64, u64) {
        let inner = self.inner.lock();
        (inner.hash, inner.events)
    }

    /// Returns the text of the most recent events.
    pub fn recent(&self) -> Vec<String> {
        self.inner.lock().recent.iter().cloned().collect()
    }
}
