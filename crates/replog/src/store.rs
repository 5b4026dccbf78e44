//! The store for all logs of a node: opening it, listing and dropping groups, and statistics.

use std::collections::HashSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread::JoinHandle;

use bonghwa_seam as seam;
use parking_lot::Mutex;

use crate::disk::{Disk, DiskError};
use crate::group_log::{GroupLog, StateKey};
use crate::memory_disk::MemoryDisk;
use crate::memory_writer::MemoryWriter;
use crate::migrate::migrate;
use crate::request::{Progress, Request};
use crate::segments::{SegmentDisk, Writer};
use crate::space::Space;
use crate::{Error, StoreOptions, states};

/// Stores the logs of one node. All groups share its segment files and its single writer thread.
///
/// Dropping the store stops the writer after the queued requests. Groups that are still open then
/// fail.
pub struct Store {
    /// The store's location, for error messages.
    place: String,
    core: Arc<StoreCore>,
    /// Tracks the free disk space. `None` on a simulated disk.
    pub(crate) space: Option<Arc<Space>>,
    open: Mutex<HashSet<String>>,
    /// The thread that writes segments. `None` for a simulated disk, whose writer is a task that
    /// ends by itself.
    writer: Mutex<Option<JoinHandle<()>>>,
}

/// The part of the store that groups share.
pub(crate) struct StoreCore {
    pub disk: Arc<dyn Disk>,
    pub progress: Arc<Progress>,
    pub tail_total: Arc<AtomicUsize>,
    pub tail_budget: usize,
    /// Sends a request to the writer. Returns false if the writer has stopped.
    requests: Box<dyn Fn(Request) -> bool + Send + Sync>,
}

/// Counters since the store was opened, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreStats {
    /// The number of synced writes.
    pub syncs: u64,
    /// The number of append requests written. Many requests can share one sync.
    pub appends: u64,
    /// The number of entries written.
    pub entries: u64,
    /// Bytes of entries written.
    pub bytes: u64,
    /// Bytes of entries held in memory.
    pub tail_bytes: u64,
}

impl Store {
    /// Opens the store in a directory, which is made if it does not exist.
    pub fn open(path: impl AsRef<Path>, options: StoreOptions) -> Result<Arc<Self>, Error> {
        let path = path.as_ref().to_owned();
        let place = path.display().to_string();
        let (disk, segments) = SegmentDisk::open(&path, Arc::new(states::open(&path)?), &options)?;
        let progress = Arc::new(Progress::default());
        let mut writer = Writer::new(&disk, segments, progress.clone(), &options);
        migrate(&path, &disk, &mut writer)?;
        let (requests, queue) = mpsc::channel();
        let writer = std::thread::Builder::new()
            .name("log-writer".to_owned())
            .spawn(move || writer.run(queue))
            .map_err(|e| Error::storage(&place, e))?;
        let send = Box::new(move |request| requests.send(request).is_ok());
        let space = disk.db.space.clone();
        Ok(Self::on(
            place,
            Arc::new(disk),
            progress,
            &options,
            send,
            Some((writer, space)),
        ))
    }

    /// Opens the store on a simulated disk, with a writer that is a task of the current Tokio
    /// runtime.
    pub fn memory(disk: &Arc<MemoryDisk>, options: StoreOptions) -> Arc<Self> {
        let disk = disk.attach();
        let progress = Arc::new(Progress::default());
        let (requests, queue) = tokio::sync::mpsc::unbounded_channel();
        seam::spawn(MemoryWriter::new(disk.clone(), progress.clone(), &options).run(queue))
            .detach();
        let send = Box::new(move |request| requests.send(request).is_ok());
        Self::on(
            "the simulated disk".to_owned(),
            Arc::new(disk),
            progress,
            &options,
            send,
            None,
        )
    }

    fn on(
        place: String,
        disk: Arc<dyn Disk>,
        progress: Arc<Progress>,
        options: &StoreOptions,
        requests: Box<dyn Fn(Request) -> bool + Send + Sync>,
        real: Option<(JoinHandle<()>, Arc<Space>)>,
    ) -> Arc<Self> {
        let (writer, space) = real.unzip();
        let (tail_total, tail_budget) = (Arc::default(), options.tail_cache_bytes);
        let core = StoreCore {
            disk,
            progress,
            tail_total,
            tail_budget,
            requests,
        };
        Arc::new(Self {
            place,
            space,
            core: Arc::new(core),
            open: Mutex::default(),
            writer: Mutex::new(writer),
        })
    }

    /// Returns the groups that are stored here, open or not, sorted by name.
    pub fn group_names(&self) -> Result<Vec<String>, Error> {
        self.core.disk.families().map_err(|e| self.failed(e))
    }

    /// Deletes a group with all its entries. It must not be open.
    pub fn drop_group(&self, name: &str) -> Result<(), Error> {
        let open = self.open.lock();
        if open.contains(name) {
            return Err(Error::AlreadyOpen {
                group: name.to_owned(),
            });
        }
        self.core
            .disk
            .drop_family(name)
            .map_err(|e| self.failed(e))?;
        self.forget_state(name)
    }

    /// Returns the free bytes of the disk, or `None` if its size is unknown.
    pub fn free_bytes(&self) -> Option<u64> {
        let space = self.space.as_ref().filter(|space| space.total > 0)?;
        Some(space.free())
    }

    /// Returns statistics about the writes since the store was opened.
    pub fn stats(&self) -> StoreStats {
        let progress = &self.core.progress;
        StoreStats {
            syncs: progress.syncs.load(Ordering::Relaxed),
            appends: progress.appends.load(Ordering::Relaxed),
            entries: progress.entries.load(Ordering::Relaxed),
            bytes: progress.bytes.load(Ordering::Relaxed),
            tail_bytes: self.core.tail_total.load(Ordering::Relaxed) as u64,
        }
    }

    /// Opens or creates a group's log. With `keep_tail`, recent entries stay cached in memory after
    /// they are applied.
    pub(crate) fn open_log(&self, name: &str, keep_tail: bool) -> Result<Arc<GroupLog>, Error> {
        let mut open = self.open.lock();
        if open.contains(name) {
            return Err(Error::AlreadyOpen {
                group: name.to_owned(),
            });
        }
        if !self.core.disk.has_family(name) {
            // Delete any old state under this name. It is left behind if a crash interrupts the
            // deletion of a group.
            self.forget_state(name)?;
            self.core
                .disk
                .create_family(name)
                .map_err(|e| self.failed(e))?;
        }
        let log = Arc::new(GroupLog::load(name, self.core.clone(), keep_tail)?);
        open.insert(name.to_owned());
        Ok(log)
    }

    pub(crate) fn close_log(&self, name: &str) {
        self.open.lock().remove(name);
    }

    fn forget_state(&self, name: &str) -> Result<(), Error> {
        let keys = StateKey::ALL.map(|key| key.of(name));
        self.core
            .disk
            .delete_states(&keys)
            .map_err(|e| self.failed(e))
    }

    fn failed(&self, error: DiskError) -> Error {
        Error::storage(&self.place, error)
    }

    pub(crate) fn core(&self) -> &StoreCore {
        &self.core
    }
}

impl StoreCore {
    pub fn send(&self, request: Request) -> io::Result<()> {
        if (self.requests)(request) {
            Ok(())
        } else {
            Err(io::Error::other("the store is shut down"))
        }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // Ignore the error: sending fails only if the writer has already stopped.
        let _ = self.core.send(Request::Stop);
        if let Some(writer) = self.writer.lock().take()
            && writer.join().is_err()
        {
            tracing::error!("the log writer panicked");
        }
    }
}
