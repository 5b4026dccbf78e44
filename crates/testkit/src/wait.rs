//! Waiting for a condition, with a deadline.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// The pause between two looks at a condition doubles from the first to the longest. A look is
/// often a query, and constant polling would take the processor from the tests beside this one.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(160);

/// Polls `condition` until it yields a value. Past the deadline the error names `what`
/// and carries the last reason that the condition gave for not being met.
pub async fn until<T, F, Fut>(what: &str, deadline: Duration, mut condition: F) -> Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    let end = Instant::now() + deadline;
    let mut pause = FIRST_PAUSE;
    loop {
        match condition().await {
            Ok(value) => return Ok(value),
            Err(reason) if Instant::now() >= end => {
                bail!("{what}: not within {deadline:?}; last: {reason}")
            }
            Err(_) => tokio::time::sleep(pause).await,
        }
        pause = LONGEST_PAUSE.min(pause * 2);
    }
}

/// Sleeps for a period of load or silence that a test draws from its seed. To wait for a condition,
/// use [`until`].
pub async fn moment(length: Duration) {
    tokio::time::sleep(length).await;
}
