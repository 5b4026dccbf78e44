//! Segment files. Writes bypass the page cache and are durable when they return. Reads use the page
//! cache.
//!
//! Writes go to disk blocks that are already allocated, so that a sync changes no file system
//! metadata. To have such blocks, the writer fills a file with zeros in advance, and reuses files
//! whose entries are no longer needed.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::frame::{ALIGNMENT, Draft, Item, misalignment};
use crate::space::Space;

/// How many bytes of a segment file are allocated in advance, by writing zeros.
const AHEAD: usize = 4 << 20;
/// The writer allocates file space by writing zeros. It writes them in chunks of at most this many
/// bytes.
const ZEROS: usize = 1 << 20;
/// The maximum number of spare files: old segment files that are kept for reuse as new segments.
const MAX_SPARES: usize = 4;
/// The name prefix of spare files.
const SPARE: &str = "spare-";

/// A segment opened for reading.
#[derive(Debug)]
pub(crate) struct Segment {
    pub number: u64,
    pub path: PathBuf,
    pub file: File,
}

impl Segment {
    pub fn open(path: PathBuf, number: u64) -> io::Result<Self> {
        let file = File::open(&path)?;
        Ok(Self { number, path, file })
    }

    /// Reads a byte range, which must exist.
    pub fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }
}

/// A frame that was written.
pub(crate) struct Written {
    pub segment: u64,
    /// The items of the frame's table, each with the offset of its encoded entry in the segment
    /// file.
    pub items: Vec<(Item, u64)>,
    /// The offset of the frame's end in the segment.
    pub end: u64,
}

/// Writes frames to the current segment, and starts a new segment when needed.
pub(crate) struct SegmentWriter {
    directory: PathBuf,
    segment_bytes: u64,
    direct: bool,
    current: Option<Current>,
    next: u64,
    /// The number of the last non-empty segment, and the offset at which its data ends.
    before: Option<(u64, u64)>,
    spares: Vec<PathBuf>,
    buffer: Vec<u8>,
    zeros: Vec<u8>,
    space: Arc<Space>,
}

struct Current {
    number: u64,
    /// The file handle for writing frames. With direct I/O, its writes are durable when they
    /// return.
    file: File,
    /// A second handle to the same file, for writing the zeros that allocate space. Its writes are
    /// not synced.
    filler: File,
    offset: u64,
    /// The end of the file's allocated blocks.
    filled: u64,
    capacity: u64,
}

impl SegmentWriter {
    /// Creates a writer. A segment exceeds `segment_bytes` only if a single frame is larger than
    /// that. `direct`, if set, says whether to bypass the page cache.
    pub fn new(
        directory: PathBuf,
        segment_bytes: u64,
        direct: Option<bool>,
        space: Arc<Space>,
    ) -> io::Result<Self> {
        // Disk space is freed in whole segments, so a small disk needs small segments.
        let segment_bytes = if space.total == 0 {
            segment_bytes
        } else {
            segment_bytes.min((space.total / 64).next_power_of_two())
        };
        let direct = direct.unwrap_or_else(|| can_direct_io(&directory));
        let mut spares = Vec::new();
        for entry in std::fs::read_dir(&directory)? {
            let entry = entry?;
            if entry
                .file_name()
                .to_str()
                .is_some_and(|name| name.starts_with(SPARE))
            {
                spares.push(entry.path());
            }
        }
        let (current, next, before, buffer, zeros) = (None, 0, None, Vec::new(), Vec::new());
        Ok(Self {
            directory,
            segment_bytes,
            direct,
            current,
            next,
            before,
            spares,
            buffer,
            zeros,
            space,
        })
    }

    /// Makes the writer continue after the segments found at startup. `last` is the highest segment
    /// number in use. `before` has the number of the last non-empty segment, and the offset at
    /// which its data ends.
    pub fn follow(&mut self, last: Option<u64>, before: Option<(u64, u64)>) {
        self.next = last.map_or(0, |last| last + 1);
        self.before = before;
    }

    /// Returns the number of the open segment, or of the next one if none is open.
    pub fn current(&self) -> u64 {
        self.current
            .as_ref()
            .map_or(self.next, |current| current.number)
    }

    /// Returns whether this process has opened a segment for writing.
    pub fn is_open(&self) -> bool {
        self.current.is_some()
    }

    /// Writes a frame durably. Also returns the new segment, if one was started.
    pub fn append(&mut self, mut draft: Draft) -> io::Result<(Written, Option<Arc<Segment>>)> {
        let most = draft.len() as u64;
        let full = self
            .current
            .as_ref()
            .is_none_or(|current| current.offset + most > current.capacity);
        let mut begun = None;
        if full {
            begun = Some(self.begin(most)?);
            if let Some((segment, end)) = self.before {
                draft.push_first(Item::Follows { segment, end });
            }
        }
        let Some(current) = &mut self.current else {
            return Err(io::Error::other("no segment was begun"));
        };
        if current.offset + most > current.filled {
            let ahead = || if self.space.is_full() { 0 } else { AHEAD };
            self.space
                .retry_while_full(|| current.fill(most, ahead(), &mut self.zeros))?;
        }
        let (start, mut items) = draft.encode(current.number, &mut self.buffer);
        let frame = &self.buffer[start..];
        // The space is already allocated, but the write can still fail on a full disk: a
        // copy-on-write file system needs free space to overwrite blocks.
        self.space
            .retry_while_full(|| current.file.write_all_at(frame, current.offset))?;
        if !self.direct {
            current.file.sync_data()?;
        }
        items
            .iter_mut()
            .for_each(|(_, offset)| *offset += current.offset);
        current.offset += frame.len() as u64;
        let written = Written {
            segment: current.number,
            items,
            end: current.offset,
        };
        self.before = Some((written.segment, written.end));
        // Do not keep the buffer of a large frame forever.
        if self.buffer.capacity() > 4 << 20 {
            self.buffer = Vec::new();
        }
        Ok((written, begun))
    }

    /// Begins a segment with room for a frame.
    fn begin(&mut self, frame: u64) -> io::Result<Arc<Segment>> {
        let number = self.next;
        let path = self.directory.join(file_name(number));
        match self.spares.pop() {
            Some(spare) => std::fs::rename(spare, &path)?,
            None => drop(self.space.retry_while_full(|| File::create_new(&path))?),
        }
        let open = |flags: i32| {
            let mut options = OpenOptions::new();
            options
                .write(true)
                .custom_flags(if self.direct { flags } else { 0 })
                .open(&path)
        };
        let (file, filler) = (open(flags::DIRECT | flags::DSYNC)?, open(flags::DIRECT)?);
        let capacity = self.segment_bytes.max(frame + ALIGNMENT as u64);
        // A reused file already has allocated blocks. They start at offset 0, so their count shows
        // where they end.
        let metadata = file.metadata()?;
        let filled =
            metadata.len().min(metadata.blocks() * 512) / ALIGNMENT as u64 * ALIGNMENT as u64;
        // Sync the directory first. Otherwise a crash could lose the file together with its synced
        // frames.
        sync_directory(&self.directory)?;
        self.next = number + 1;
        self.current = Some(Current {
            number,
            file,
            filler,
            offset: 0,
            filled,
            capacity,
        });
        Ok(Arc::new(Segment::open(path, number)?))
    }

    /// Deletes the spare files.
    pub fn drop_spares(&mut self) -> io::Result<()> {
        self.spares.drain(..).try_for_each(std::fs::remove_file)
    }

    /// Keeps the files of released segments for reuse, unless they are still being read.
    pub fn recycle(&mut self, segments: Vec<Arc<Segment>>) -> io::Result<()> {
        for segment in segments {
            match Arc::try_unwrap(segment) {
                Ok(segment) if self.spares.len() < MAX_SPARES => {
                    let spare = self
                        .directory
                        .join(format!("{SPARE}{:016x}", segment.number));
                    std::fs::rename(segment.path, &spare)?;
                    self.spares.push(spare);
                }
                Ok(segment) => std::fs::remove_file(segment.path)?,
                // The segment is still being read, so delete its file instead of reusing it. Open
                // handles stay valid.
                Err(segment) => std::fs::remove_file(&segment.path)?,
            }
        }
        // Sync the directory. Otherwise a crash could undo the removal of an older segment but not
        // that of a newer one.
        sync_directory(&self.directory)
    }
}

impl Current {
    /// Writes zeros to allocate space for the next `bytes` bytes, and up to `ahead` bytes more. The
    /// allocation becomes durable when the next frame is synced, which is early enough.
    fn fill(&mut self, bytes: u64, ahead: usize, zeros: &mut Vec<u8>) -> io::Result<()> {
        let end = (self.offset + bytes).max(self.capacity.min(self.filled + ahead as u64));
        let start = aligned_zeros(zeros);
        while self.filled < end {
            let length = ((end - self.filled) as usize)
                .min(ZEROS)
                .next_multiple_of(ALIGNMENT);
            self.filler
                .write_all_at(&zeros[start..start + length], self.filled)?;
            self.filled += length as u64;
        }
        Ok(())
    }
}

fn file_name(number: u64) -> String {
    format!("{number:016x}.log")
}

/// Fills the buffer with zeros. Returns the offset of a run of [`ZEROS`] bytes that is aligned for
/// direct I/O.
fn aligned_zeros(zeros: &mut Vec<u8>) -> usize {
    zeros.resize(ZEROS + ALIGNMENT, 0);
    misalignment(zeros)
}

/// Returns the segments' files in a directory, sorted by number.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        let number = path
            .file_name()
            .and_then(|name| name.to_str())
            .and_then(|name| name.strip_suffix(".log"));
        if let Some(number) = number.and_then(|digits| u64::from_str_radix(digits, 16).ok()) {
            found.push((number, path));
        }
    }
    found.sort();
    Ok(found)
}

pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// The flags of `open(2)` for known platforms. On other platforms, writes go through the page
/// cache.
mod flags {
    const KNOWN: bool = cfg!(all(
        target_os = "linux",
        any(
            target_arch = "x86_64",
            target_arch = "aarch64",
            target_arch = "riscv64"
        )
    ));
    pub const DIRECT: i32 = match KNOWN {
        true if cfg!(target_arch = "aarch64") => 0x1_0000,
        true => 0x4000,
        false => 0,
    };
    pub const DSYNC: i32 = if KNOWN { 0x1000 } else { 0 };
}

/// Returns whether the directory supports direct I/O. A memory file system does not.
fn can_direct_io(directory: &Path) -> bool {
    if flags::DIRECT == 0 {
        return false;
    }
    let probe = directory.join("direct-io-probe");
    let mut options = OpenOptions::new();
    let can = options
        .write(true)
        .create(true)
        .truncate(true)
        .custom_flags(flags::DIRECT)
        .open(&probe)
        .is_ok();
    // Ignore the error: the removal fails only if the probe file was never created.
    let _ = std::fs::remove_file(probe);
    can
}
