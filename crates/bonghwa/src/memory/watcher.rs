//! Measures the memory of the process, and gives up work before the kernel ends the process.
//!
//! The shares of the budget rest on estimates, and they can all be full at once. The watcher is a
//! thread of its own, because the runtime's threads are busiest when memory runs short.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result};
use bonghwa_distributor::Receiver;
use bonghwa_query::Engine;
use bonghwa_ruler::Data;
use prometheus::{IntCounter, register_int_counter, register_int_gauge};
use tikv_jemalloc_ctl::{Access, AsName, arenas};

use crate::config::Config;

// The thresholds, in percent of the budget. The rest is for the program's code and the kernel.
/// Below this, the allocator may keep freed memory again.
const RELAXED: usize = 40;
/// From here on, the allocator returns freed memory to the system at once.
const TIGHT: usize = 50;
/// No large request may take the process beyond this. From here on, large queries are ended.
const SHORT: usize = 75;
/// From here on, all queries that hold memory are ended.
const CRITICAL: usize = 85;

/// A query of up to this size goes on while memory is only short.
const SMALL_QUERY_BYTES: u64 = 2 << 20;
/// The process is assumed to grow by at most this many bytes in a millisecond.
const BYTES_PER_MILLISECOND: usize = 4 << 20;
/// The shortest pause between two measurements. An ended query frees its memory in about this time.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// How long jemalloc keeps freed memory by default, in milliseconds.
const DECAY_MS: isize = 10_000;

/// The watcher runs until this is dropped.
pub struct Watching {
    stop: mpsc::Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Watching {
    /// Waits for the thread. It could otherwise hold the last reference to the log, and close
    /// RocksDB while the process exits, which aborts the process.
    fn drop(&mut self) {
        let _has_ended = self.stop.send(());
        let _has_panicked = self.thread.take().map(JoinHandle::join);
    }
}

struct Watcher {
    limit: usize,
    engine: Option<Arc<Engine>>,
    receiver: Option<Arc<Receiver>>,
    /// Whether the allocator returns freed memory at once.
    is_tight: bool,
    ended_queries: IntCounter,
}

/// Starts the watcher for the queries and the requests of this process.
pub fn watch(
    config: &Config,
    data: Option<&Data>,
    receiver: Option<Arc<Receiver>>,
) -> Result<Watching> {
    let limit = config.budget().limit;
    register_int_gauge!("bonghwa_memory_limit_bytes", "The memory budget")?.set(limit as i64);
    let mut watcher = Watcher {
        limit,
        engine: data.map(|data| data.engine.clone()),
        receiver,
        is_tight: false,
        ended_queries: register_int_counter!(
            "bonghwa_memory_ended_queries_total",
            "Queries that were ended because the process was near its memory budget"
        )?,
    };
    let (stop, stopped) = mpsc::channel();
    let run = move || {
        while stopped.recv_timeout(watcher.check()) == Err(RecvTimeoutError::Timeout) {}
    };
    let thread = std::thread::Builder::new().name("memory".into());
    let thread = Some(thread.spawn(run).context("starting the memory watcher")?);
    Ok(Watching { stop, thread })
}

impl Watcher {
    /// Acts on one measurement. Returns the pause until the next.
    fn check(&mut self) -> Duration {
        let percent = self.limit / 100;
        let Some(mut used) = resident_bytes() else {
            return MAX_PAUSE;
        };
        let is_tight = used >= percent * if self.is_tight { RELAXED } else { TIGHT };
        if is_tight != self.is_tight {
            self.is_tight = is_tight;
            keep_freed_memory(if is_tight { 0 } else { DECAY_MS });
            used = resident_bytes().unwrap_or(used);
        }

        let room = (percent * SHORT).saturating_sub(used);
        if let Some(receiver) = &self.receiver {
            receiver.set_memory_room(room);
        }
        if used >= percent * CRITICAL {
            while self.end_query(0) {}
        } else if room == 0 {
            self.end_query(SMALL_QUERY_BYTES);
        }

        let pause = Duration::from_millis((room / BYTES_PER_MILLISECOND) as u64);
        pause.clamp(MIN_PAUSE, MAX_PAUSE)
    }

    fn end_query(&self, spared: u64) -> bool {
        let shed = |engine: &Arc<Engine>| engine.shed(spared, self.limit as u64);
        let has_ended = self.engine.as_ref().is_some_and(shed);
        self.ended_queries.inc_by(has_ended.into());
        has_ended
    }
}

/// Returns the resident memory without the pages of files, which the kernel can drop. `None` on a
/// system without `/proc`.
fn resident_bytes() -> Option<usize> {
    super::available::size_in(Path::new("/proc/self/status"), "RssAnon:")
}

/// Sets how long jemalloc keeps freed memory for reuse. With 0, it also returns what it has kept.
fn keep_freed_memory(milliseconds: isize) {
    let existing = (0..arenas::narenas::read().unwrap_or(0)).map(|arena| format!("arena.{arena}"));
    for owner in existing.chain(["arenas".to_owned()]) {
        let key = format!("{owner}.dirty_decay_ms\0");
        // This fails for an arena that is not in use yet. It gets the value of `arenas` later.
        let _unused = key.as_bytes().name().write(milliseconds);
    }
}
