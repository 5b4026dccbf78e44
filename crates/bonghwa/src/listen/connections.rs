//! The bound on open connections. At the bound, idle connections make room for a new one.

use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use bonghwa_cluster::seam::{self, Instant};
use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

const MAX_CONNECTIONS: u64 = 50_000;
/// The number of file descriptors reserved for logs, blocks and connections to other nodes.
const OWN_FILES: u64 = 64;
/// A connection counts as idle after this time without a request.
const IDLE: Duration = Duration::from_millis(250);

pub(super) struct Connections {
    most: u32,
    places: Arc<Semaphore>,
    open: Mutex<Vec<Weak<Connection>>>,
}

pub(super) struct Connection {
    /// Signals the connection to close.
    pub evicted: Notify,
    activity: Mutex<Activity>,
    _place: Option<OwnedSemaphorePermit>,
}

struct Activity {
    requests: usize,
    used: bool,
    /// Whether the server waits for the client to send a body or to read an answer.
    stalled: bool,
    last: Instant,
}

/// A request under way.
pub(super) struct Busy(Arc<Connection>);

impl Connections {
    /// Raises the limit of open files to its maximum, and uses half of the spare files for
    /// connections.
    pub fn within_open_files() -> Self {
        let maximum = getrlimit(Resource::Nofile).maximum;
        let _stays_otherwise = setrlimit(
            Resource::Nofile,
            Rlimit {
                current: maximum,
                maximum,
            },
        );
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let most = (files.saturating_sub(OWN_FILES) / 2).clamp(8, MAX_CONNECTIONS) as u32;
        Connections {
            most,
            places: Arc::new(Semaphore::new(most as usize)),
            open: Mutex::default(),
        }
    }

    /// Waits for a free connection slot.
    pub async fn admit(&self) -> Arc<Connection> {
        let _place = loop {
            if self.places.available_permits() == 0 {
                self.evict();
            }
            if let Ok(place) = seam::timeout(IDLE / 2, self.places.clone().acquire_owned()).await {
                break place.ok();
            }
        };
        let activity = Mutex::new(Activity {
            requests: 0,
            used: false,
            stalled: false,
            last: seam::now(),
        });
        let connection = Arc::new(Connection {
            evicted: Notify::new(),
            activity,
            _place,
        });
        let mut open = self.open.lock();
        if open.len() > 2 * (self.most as usize - self.places.available_permits()) {
            open.retain(|connection| connection.strong_count() > 0);
        }
        open.push(Arc::downgrade(&connection));
        connection
    }

    /// Closes the half of the idle connections that has been idle for longest.
    fn evict(&self) {
        let open = Vec::from_iter(self.open.lock().iter().filter_map(Weak::upgrade));
        let mut idle = Vec::from_iter(
            open.iter()
                .filter_map(|c| Some((c.idle_for().filter(|time| *time >= IDLE)?, c))),
        );
        idle.sort_by_key(|(time, _)| *time);
        idle[idle.len() / 2..]
            .iter()
            .for_each(|(_, connection)| connection.evicted.notify_one());
    }

    pub async fn closed(&self) {
        let _all = self.places.acquire_many(self.most).await;
    }
}

impl Connection {
    pub fn busy(self: &Arc<Self>) -> Busy {
        let mut activity = self.activity.lock();
        (activity.requests, activity.used) = (activity.requests + 1, true);
        Busy(self.clone())
    }

    /// Records whether a read of a body, or a write, made progress.
    pub fn observe<T>(&self, poll: Poll<T>) -> Poll<T> {
        let mut activity = self.activity.lock();
        if poll.is_ready() || !activity.stalled {
            activity.last = seam::now();
        }
        activity.stalled = poll.is_pending();
        poll
    }

    pub fn was_used(&self) -> bool {
        self.activity.lock().used
    }

    /// Returns how long the connection has been idle, or `None` while it is busy.
    pub fn idle_for(&self) -> Option<Duration> {
        let activity = self.activity.lock();
        (activity.requests == 0 || activity.stalled).then(|| activity.last.elapsed())
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut activity = self.0.activity.lock();
        (activity.requests, activity.last) = (activity.requests - 1, seam::now());
    }
}
