//! Decides when to stop waiting for a querier that is much slower than the others.

use std::time::Duration;

use bonghwa_cluster::seam::{self, Instant};
use tokio::sync::watch;

/// A querier may take this multiple of the median time, plus a short margin.
const TIMES: u32 = 2;
const MOMENT: Duration = Duration::from_secs(1);

/// Tracks how long the queriers of one query take to finish.
pub(super) struct Pace {
    began: Instant,
    count: usize,
    most: Duration,
    ready: watch::Sender<usize>,
}

impl Pace {
    /// Tracks `count` queriers, and waits at most `most` for each.
    pub(super) fn new(count: usize, most: Duration) -> Self {
        Pace {
            began: seam::now(),
            count,
            most,
            ready: watch::Sender::new(0),
        }
    }

    /// Records that a querier has finished.
    pub(super) fn done(&self) {
        self.ready.send_modify(|ready| *ready += 1);
    }

    /// Waits until the unfinished queriers count as too slow.
    pub(super) async fn too_slow(&self) {
        let mut ready = self.ready.subscribe();
        let half = self.count.div_ceil(2);
        let left = || self.most.saturating_sub(self.began.elapsed());
        let known = matches!(
            seam::timeout(left(), ready.wait_for(|ready| *ready >= half)).await,
            Ok(Ok(_))
        );
        if known {
            seam::sleep((self.began.elapsed() * TIMES + MOMENT).min(left())).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn half_of_them_tell_how_long_the_others_may_take() {
        for (count, done, waited) in [(2, 1, 7), (3, 1, 60), (3, 2, 7), (1, 0, 60)] {
            let pace = Pace::new(count, Duration::from_secs(60));
            seam::sleep(Duration::from_secs(2)).await;
            (0..done).for_each(|_| pace.done());
            pace.too_slow().await;
            assert_eq!(pace.began.elapsed().as_secs(), waited, "{done} of {count}");
        }
    }
}
