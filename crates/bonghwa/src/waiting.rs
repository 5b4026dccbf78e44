//! Logs what a starting node waits for. Nodes start in any order, so a short wait is no warning.

use std::fmt::Display;
use std::time::Duration;

use bonghwa_cluster::seam::{self, Instant};

/// The time between two lines.
const EVERY: Duration = Duration::from_secs(10);
/// After this time, the lines are warnings.
const USUAL: Duration = Duration::from_secs(120);

/// One wait.
pub struct Waiting {
    began: Instant,
    logged: Instant,
}

impl Waiting {
    /// Begins a wait.
    pub fn begin() -> Self {
        let now = seam::now();
        Waiting {
            began: now,
            logged: now,
        }
    }

    /// Says that the wait goes on.
    pub fn still(&mut self, what: impl Display) {
        if self.logged.elapsed() < EVERY {
            return;
        }
        self.logged = seam::now();
        if self.began.elapsed() < USUAL {
            tracing::info!("waiting for {what}");
        } else {
            tracing::warn!("waiting for {what}");
        }
    }
}
