//! The free space of the log's disk, and a file that keeps some of it in reserve.
//!
//! Freeing space needs some space, because committing a flush and trimming a log both write to
//! disk. So new telemetry is refused while there is still room. If something else fills the disk,
//! half of the reserve is given up each time a write fails.

use std::fs::{File, OpenOptions};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, fallocate, fstatvfs};

/// The maximum size of the reserved disk space. On a small disk, a quarter of the disk is reserved.
const MAX_RESERVE: u64 = 64 << 20;
/// Once the reserve file has shrunk to this many bytes, it shrinks further only to let a process
/// start.
const LAST_RESERVE: u64 = 4 << 20;
const FILE: &str = "reserve";

pub(crate) struct Space {
    file: File,
    /// The size of the disk in bytes, or 0 if unknown.
    pub total: u64,
    state: Mutex<State>,
}

struct State {
    full: bool,
    /// The bytes of disk space that appends have claimed but not yet written.
    claimed: u64,
}

/// Disk space reserved for an append. Hold it until the append has ended.
pub struct Claim(Option<(Arc<Space>, u64)>);

/// Frees some of the reserve in a log's directory if its disk is full, so that a starting process
/// can write.
pub fn make_room(directory: &Path) {
    if let Ok(file) = OpenOptions::new().write(true).open(directory.join(FILE))
        && free(&file) < LAST_RESERVE / 4
    {
        halve(&file);
    }
}

fn free(file: &File) -> u64 {
    let disk = fstatvfs(file).ok().filter(|disk| disk.f_blocks > 0);
    disk.map_or(u64::MAX / 2, |disk| {
        disk.f_bavail.saturating_mul(disk.f_frsize)
    })
}

fn size(file: &File) -> u64 {
    file.metadata().map_or(0, |metadata| metadata.len())
}

fn halve(file: &File) -> bool {
    file.set_len(size(file) / 2).is_ok()
}

impl Space {
    pub fn open(directory: &Path) -> io::Result<Arc<Self>> {
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(directory.join(FILE))?;
        let total = fstatvfs(&file).map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
        let space = Space {
            file,
            total,
            state: Mutex::new(State {
                full: false,
                claimed: 0,
            }),
        };
        space.state.lock().full = !space.refill();
        Ok(Arc::new(space))
    }

    /// Returns the free bytes of the disk.
    pub fn free(&self) -> u64 {
        free(&self.file)
    }

    fn reserve(&self) -> u64 {
        MAX_RESERVE.min(self.total / 4)
    }

    /// Returns the number of free bytes below which the disk counts as full.
    fn low(&self) -> u64 {
        self.reserve() / 4
    }

    /// Grows the reserve file back to its full size. Returns false instead if that would leave too
    /// little free space.
    fn refill(&self) -> bool {
        let is_enough = free(&self.file) + size(&self.file) >= self.reserve() + 2 * self.low();
        if is_enough
            && let Err(error) = fallocate(&self.file, FallocateFlags::empty(), 0, self.reserve())
        {
            tracing::warn!(%error, "the log keeps no reserve for a full disk");
        }
        is_enough
    }

    fn release(&self) -> bool {
        size(&self.file) > LAST_RESERVE && halve(&self.file)
    }

    /// Returns whether the disk has so little free space that it counts as full.
    pub fn is_full(&self) -> bool {
        let mut state = self.state.lock();
        if !state.full && free(&self.file) < self.low() {
            tracing::error!(
                "the disk of data_dir is full: writes are refused until flushes or you free some space"
            );
            state.full = true;
            self.release();
        } else if state.full && self.refill() {
            tracing::info!("the disk of data_dir has room again");
            state.full = false;
        }
        state.full
    }

    /// Claims disk space for a leader's new entries. Returns `None` if too little is free.
    pub fn claim(self: &Arc<Self>, bytes: u64) -> Option<Claim> {
        if self.is_full() {
            None
        } else {
            self.claim_last(bytes)
        }
    }

    /// Claims space for a follower's entries. A follower may fill its disk further than a leader,
    /// because accepted entries must reach a quorum.
    pub fn claim_last(self: &Arc<Self>, bytes: u64) -> Option<Claim> {
        let mut state = self.state.lock();
        (free(&self.file) > state.claimed + bytes + self.low() / 2).then(|| {
            state.claimed += bytes;
            Claim(Some((self.clone(), bytes)))
        })
    }

    /// Retries a write while the disk is full. A failed attempt must leave nothing half done.
    pub fn retry_while_full<T>(&self, mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        loop {
            match write() {
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
                    ) =>
                {
                    self.state.lock().full = true;
                    if free(&self.file) > self.low() || !self.release() {
                        tracing::error!(%error, "the log waits for space on the disk of data_dir");
                        std::thread::park_timeout(Duration::from_secs(1));
                    }
                }
                done => return done,
            }
        }
    }
}

impl Claim {
    /// The claim for a simulated disk, which has no limit.
    pub(crate) const UNBOUNDED: Claim = Claim(None);
}

impl Drop for Claim {
    fn drop(&mut self) {
        if let Some((space, bytes)) = &self.0 {
            space.state.lock().claimed -= bytes;
        }
    }
}
