//! The code that the segment writer and the simulated disk's writer share. A writer collects the
//! waiting requests of all groups into a round, writes the round as one batch, and reports the
//! result. The two writers differ only in how they wait and sync.
//!
//! Requests are written in the order in which they were sent, so an append never overtakes an
//! earlier truncation. After a failed write, no request is acknowledged again. The request queue
//! needs no size limit, because each group limits its bytes in flight and waits when it reaches
//! that limit.

use std::io;
#[cfg(test)]
use std::sync::atomic::AtomicBool;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use openraft::storage::IOFlushed;
use tokio::sync::{Notify, oneshot};

use crate::codec::Write;
use crate::disk::Batch;
use crate::group_log::{GroupLog, StateKey};
use crate::raft_types::{Entry, LogId, TypeConfig};
use crate::record;

/// A request from a group to the writer.
pub(crate) enum Request {
    /// Write entries, and notify `done` once they are synced.
    Append {
        log: Arc<GroupLog>,
        /// How often the log had been truncated before this append. It is used to detect a later
        /// truncation.
        epoch: u64,
        entries: Vec<Entry>,
        done: IOFlushed<TypeConfig>,
    },
    /// Delete entries in `from..to`, which were never acknowledged.
    Truncate {
        log: Arc<GroupLog>,
        from: u64,
        to: u64,
    },
    /// Delete entries in `from..=upto`, which a durable snapshot covers.
    Purge {
        log: Arc<GroupLog>,
        from: u64,
        upto: LogId,
    },
    /// Write one state value, such as a vote, and sync it.
    Put {
        log: Arc<GroupLog>,
        key: StateKey,
        value: Vec<u8>,
        done: oneshot::Sender<io::Result<()>>,
    },
    /// End the writer.
    Stop,
}

/// The writer's counters and failure state.
#[derive(Default)]
pub(crate) struct Progress {
    pub syncs: AtomicU64,
    pub appends: AtomicU64,
    pub entries: AtomicU64,
    pub bytes: AtomicU64,
    pub failure: OnceLock<String>,
    /// Wakes waiters when a write fails.
    pub failed: Notify,
    /// If set, all writes fail. This simulates a broken disk.
    #[cfg(test)]
    pub break_disk: AtomicBool,
}

impl Progress {
    /// Adds a round of requests to a batch. Returns true if the batch must be synced before the
    /// groups are notified.
    pub fn fill(&self, round: &[Request], batch: &mut impl Batch) -> Result<bool, String> {
        if let Some(message) = self.failure.get() {
            return Err(message.clone());
        }
        #[cfg(test)]
        if self.break_disk.load(Ordering::Relaxed) {
            return Err("the disk is broken by a test".to_owned());
        }
        for request in round {
            self.add(request, batch);
        }
        Ok(round
            .iter()
            .any(|r| matches!(r, Request::Append { .. } | Request::Put { .. })))
    }

    fn add(&self, request: &Request, batch: &mut impl Batch) {
        // A missing family means that the group was dropped while the request was queued.
        let Some(log) = request.log().filter(|log| batch.has_family(&log.name)) else {
            return;
        };
        match request {
            Request::Append { entries, .. } => {
                let bytes = batch.put_entries(&log.name, entries);
                self.bytes.fetch_add(bytes, Ordering::Relaxed);
                self.appends.fetch_add(1, Ordering::Relaxed);
                self.entries
                    .fetch_add(entries.len() as u64, Ordering::Relaxed);
                // Also write the commit position. It is only a hint for the next start.
                if let Some(committed) = log.take_unsaved_committed() {
                    batch.put_committed(&log.name, &committed);
                }
            }
            Request::Truncate { from, to, .. } => batch.delete_entries(&log.name, *from, *to),
            Request::Purge { from, upto, .. } => {
                batch.trim(&log.name, *from, upto.index);
                let mut value = Vec::new();
                value.put_log_id(upto);
                batch.put_state(log.state_key(StateKey::Purged), value);
            }
            Request::Put { key, value, .. } => batch.put_state(log.state_key(*key), value.clone()),
            Request::Stop => {}
        }
    }

    /// Reports the result of a write to every group that had a request in it.
    pub fn conclude(&self, round: Vec<Request>, result: &Result<(), String>) {
        if let Err(message) = result {
            tracing::error!(%message, "the log cannot be written; no more appends are taken");
            // Keep only the first failure, which causes the later ones.
            let _ = self.failure.set(message.clone());
            self.failed.notify_waiters();
        }
        for request in round {
            request.complete(result);
        }
    }
}

impl Request {
    fn log(&self) -> Option<&Arc<GroupLog>> {
        match self {
            Self::Append { log, .. }
            | Self::Truncate { log, .. }
            | Self::Purge { log, .. }
            | Self::Put { log, .. } => Some(log),
            Self::Stop => None,
        }
    }

    /// Returns the approximate number of bytes that the request writes.
    pub fn len(&self) -> usize {
        match self {
            Self::Append { entries, .. } => entries.iter().map(record::stored_len).sum(),
            Self::Put { value, .. } => value.len(),
            Self::Truncate { .. } | Self::Purge { .. } | Self::Stop => 0,
        }
    }

    /// Reports the write's result to the group. Requests complete in order, because openraft takes
    /// a completed append to mean that all earlier entries are on disk too.
    fn complete(self, result: &Result<(), String>) {
        let result = result
            .as_ref()
            .map(|_| ())
            .map_err(|e| io::Error::other(e.clone()));
        match self {
            Self::Append {
                log,
                epoch,
                entries,
                done,
            } => {
                if let (Ok(()), Some(last)) = (&result, entries.last()) {
                    log.flushed(epoch, last.log_id.index);
                }
                done.io_completed(result);
            }
            // Ignore a failure to notify the caller, whose runtime may have stopped. The write is
            // not affected.
            Self::Put { done, .. } => drop(done.send(result)),
            Self::Truncate { .. } | Self::Purge { .. } | Self::Stop => {}
        }
    }
}
