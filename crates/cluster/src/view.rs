//! The copy of the catalog that one process keeps, fed by meta's watch stream.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bonghwa_protocol::MetaClient;
use futures::StreamExt;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::seam::Instant;
use crate::{Backoff, Catalog, ClusterError, Follower, seam};

/// The process's copy of the catalog. It follows meta until dropped, and keeps its version while
/// meta is unreachable.
pub struct ClusterView {
    shared: Arc<Shared>,
    task: Mutex<Option<seam::Task>>,
}

struct Shared {
    catalog: ArcSwap<Catalog>,
    /// Wakes waiters. Sent after `catalog` is stored, so `catalog` always has at least this
    /// version.
    version: watch::Sender<u64>,
    /// How up to date the local catalog is, compared with meta's leader. `None` if the catalog
    /// never changes.
    standing: Option<Mutex<Freshness>>,
    /// Cancels the watch stream if the local catalog stays behind meta's leader for too long.
    overdue: Notify,
}

/// Compares the local version with the version that meta's leader reports.
struct Freshness {
    /// When the local catalog was last known to be up to date. The node asked meta's leader for its
    /// version at this time, and has reached that version.
    confirmed: Instant,
    behind: Option<Behind>,
}

/// A catalog version that meta's leader has reported, but this node has not received yet.
struct Behind {
    version: u64,
    asked: Instant,
    /// The start of the [`OVERDUE`] timeout.
    since: Instant,
}

impl Freshness {
    fn reach(&mut self, version: u64) {
        if let Some(reached) = self.behind.take_if(|behind| version >= behind.version) {
            self.confirmed = self.confirmed.max(reached.asked);
        }
    }
}

/// If the local catalog stays behind meta's leader for this long, the node switches to another meta
/// node.
const OVERDUE: Duration = Duration::from_secs(2);

impl ClusterView {
    /// Starts following meta, from an empty catalog.
    pub fn follow(meta: Arc<dyn MetaClient>) -> Arc<Self> {
        let standing = Freshness {
            confirmed: seam::now(),
            behind: None,
        };
        let shared = Shared::new(Catalog::default(), Some(standing));
        let task = seam::spawn(follow(meta, shared.clone()));
        Arc::new(ClusterView {
            shared,
            task: Mutex::new(Some(task)),
        })
    }

    /// Wraps a fixed catalog, which is never updated from meta.
    pub fn fixed(catalog: Catalog) -> Arc<Self> {
        Arc::new(ClusterView {
            shared: Shared::new(catalog, None),
            task: Mutex::new(None),
        })
    }

    /// Stops following and waits until the meta client is dropped. The catalog stays available.
    pub async fn stop(&self) {
        let task = self.task.lock().take();
        if let Some(task) = task {
            task.stop().await;
        }
    }

    /// Records the version that meta's leader had at the time `asked`. A watch that stays behind it
    /// is restarted on another meta node, since the current one may be cut off.
    pub fn expect(&self, version: u64, asked: Instant) {
        let Some(standing) = &self.shared.standing else {
            return;
        };
        let mut standing = standing.lock();
        let current = self.current().version();
        standing.reach(current);
        if current >= version {
            *standing = Freshness {
                confirmed: standing.confirmed.max(asked),
                behind: None,
            };
            return;
        }
        let behind = standing.behind.get_or_insert_with(|| Behind {
            version,
            asked,
            since: seam::now(),
        });
        if behind.since.elapsed() >= OVERDUE {
            behind.since = seam::now();
            self.shared.overdue.notify_one();
        }
    }

    /// Returns the time since the local catalog was last known to be current, according to
    /// [`expect`](Self::expect). Later changes may be missing. Returns zero for a fixed catalog.
    pub fn age(&self) -> Duration {
        let Some(standing) = &self.shared.standing else {
            return Duration::ZERO;
        };
        let mut standing = standing.lock();
        standing.reach(self.current().version());
        standing.confirmed.elapsed()
    }

    /// Returns the newest local catalog. Call it once per operation, because the next call may
    /// return another version.
    pub fn current(&self) -> Arc<Catalog> {
        self.shared.catalog.load_full()
    }

    /// Subscribes to new versions. Versions in quick succession may be skipped.
    pub fn versions(&self) -> watch::Receiver<u64> {
        self.shared.version.subscribe()
    }

    /// Waits until the catalog has this version or a later one.
    pub async fn wait_for_version(
        &self,
        version: u64,
        timeout: Duration,
    ) -> Result<Arc<Catalog>, ClusterError> {
        self.wait_for(timeout, |catalog| catalog.version() >= version)
            .await
    }

    /// Waits for a catalog that satisfies the predicate, and returns it.
    pub async fn wait_for(
        &self,
        timeout: Duration,
        mut predicate: impl FnMut(&Catalog) -> bool,
    ) -> Result<Arc<Catalog>, ClusterError> {
        let mut versions = self.versions();
        let found = seam::timeout(timeout, async {
            loop {
                versions.borrow_and_update();
                let catalog = self.current();
                if predicate(&catalog) {
                    return catalog;
                }
                if versions.changed().await.is_err() {
                    // The channel cannot close, because `self.shared` owns the sender.
                    std::future::pending::<()>().await;
                }
            }
        })
        .await;
        found.map_err(|_| ClusterError::Timeout {
            version: self.current().version(),
            after: timeout,
        })
    }
}

impl Shared {
    fn new(catalog: Catalog, standing: Option<Freshness>) -> Arc<Self> {
        let version = watch::Sender::new(catalog.version());
        let (standing, overdue) = (standing.map(Mutex::new), Notify::new());
        Arc::new(Shared {
            catalog: ArcSwap::from_pointee(catalog),
            version,
            standing,
            overdue,
        })
    }

    fn publish(&self, catalog: Arc<Catalog>) {
        let version = catalog.version();
        self.catalog.store(catalog);
        self.version.send_replace(version);
    }
}

async fn follow(meta: Arc<dyn MetaClient>, shared: Arc<Shared>) {
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));
    let mut resume = true;
    loop {
        let current = shared.catalog.load_full();
        let from = if resume { current.version() } else { 0 };
        resume = true;
        match meta.watch(from).await {
            Ok(mut events) => {
                let mut follower = Follower::new(current);
                loop {
                    let event = tokio::select! {
                        event = events.next() => event,
                        () = shared.overdue.notified() => {
                            tracing::warn!("the watch on meta stays behind its leader, and is begun again");
                            None
                        }
                    };
                    let Some(event) = event else { break };
                    let event = match event {
                        Ok(event) => event,
                        Err(error) => {
                            // The node's heartbeats warn if its catalog gets old.
                            tracing::debug!(kind = error.kind.as_str(), %error, "the watch on meta broke");
                            break;
                        }
                    };
                    match follower.take(&event) {
                        Ok(Some(catalog)) => {
                            shared.publish(catalog.clone());
                            backoff.reset();
                        }
                        Ok(None) => {}
                        Err(error) => {
                            tracing::warn!(%error, "taking a new snapshot from meta");
                            resume = false;
                            break;
                        }
                    }
                }
            }
            Err(error) => {
                tracing::debug!(kind = error.kind.as_str(), %error, "meta cannot be watched")
            }
        }
        backoff.wait().await;
    }
}
