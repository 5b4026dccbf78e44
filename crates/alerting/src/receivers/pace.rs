//! Limits the request rate per destination. It combines a token bucket, the delay that the provider
//! asks for, and a backoff after failures.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Failure;

/// Telegram takes about one message a second in a chat, and 20 a minute in a group. A bucket of 5
/// tokens that gets one more every 4 s stays within that in every minute.
const SPACING: i64 = 1000;
const BURST: i64 = 5;
const REFILL: i64 = 4000;
/// The longest pause after failures, in seconds.
const MAX_BACKOFF: u32 = 30;

/// The rate limiter of one destination. The ruler stores it, so that it survives a restart. Times
/// are Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pace {
    paused_until: i64,
    /// When the bucket is full again.
    full_at: i64,
    failures: u32,
    /// The id that Telegram gave the chat when it became a supergroup.
    pub(super) migrated_to: Option<i64>,
}

impl Pace {
    /// Returns the earliest time of the next request.
    pub fn ready_at(&self) -> i64 {
        self.paused_until.max(self.full_at - (BURST - 1) * REFILL)
    }

    /// Returns whether a request would leave tokens for new alarms. Edits wait for that.
    pub fn has_spare(&self, now: i64) -> bool {
        self.full_at - now <= 2 * REFILL
    }

    /// Returns how many requests in a row have failed.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Waits until a request may be sent.
    pub(super) async fn wait(&self) {
        bonghwa_seam::sleep(Duration::from_millis(
            (self.ready_at() - now()).max(0) as u64
        ))
        .await;
    }

    /// Counts a request to a chat.
    pub(super) fn spend(&mut self, is_group: bool) {
        self.paused_until = self.paused_until.max(now() + SPACING);
        if is_group {
            self.full_at = self.full_at.max(now()) + REFILL;
        }
    }

    pub(super) fn pause(&mut self, seconds: u32) {
        self.paused_until = self
            .paused_until
            .max(now() + i64::from(seconds.min(86_400)) * 1000);
    }

    /// Backs off after a temporary failure of the provider.
    pub(super) fn after<T>(&mut self, result: Result<T, Failure>) -> Result<T, Failure> {
        if result.as_ref().is_err_and(|failure| failure.retry) {
            self.pause(2u32.saturating_pow(self.failures).min(MAX_BACKOFF));
            self.failures += 1;
        } else {
            self.failures = 0;
        }
        result
    }
}

fn now() -> i64 {
    bonghwa_seam::unix_nanos() / 1_000_000
}
