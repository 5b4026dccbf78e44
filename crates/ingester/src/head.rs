//! The head of a partition, which is the state machine of its log. Every replica keeps the
//! watermark and the [`Window`] of batch ids. The leader also keeps the decoded entries after the
//! watermark, for queries.
//!
//! A follower keeps only bytes. When a node becomes leader, [`begin_loading`](Head::begin_loading)
//! and [`load`](Head::load) fill the head from the local log while new entries are applied.
//! [`finish_loading`](Head::finish_loading) ends this once loading has caught up.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bonghwa_cluster::seam::{self, Instant};
use bonghwa_model::TenantId;
use bonghwa_model::batch::Batch;
use bonghwa_model::codec::{self, CodecError};
use bonghwa_model::thin::Piece;
use bonghwa_protocol::BatchId;
use bonghwa_replog::{Payload, Snapshot, StateMachine};
use bytes::{BufMut, Bytes};
use parking_lot::Mutex;

use crate::dedup_window::{BatchOutcome, Window};
use crate::frame::{Frame, Framed};
use crate::memory::{HeadMemory, Reservation};
use crate::{frame, metrics};

mod derived;
mod known;

use derived::Derived;
pub(crate) use derived::SeriesError;
pub(crate) use known::Kept;
use known::{Generation, Known};

/// A batch and its tenant.
pub(crate) type Rows = (TenantId, Arc<Batch>);

/// Holds the decoded batches of a log entry, and the memory reserved for them. Only the node that
/// appends the entry has this data.
pub(crate) struct Staged {
    names: Vec<Option<BatchId>>,
    rows: Vec<Rows>,
    reserved: Mutex<Vec<Reservation>>,
}

impl Staged {
    pub(crate) fn new(
        names: Vec<Option<BatchId>>,
        rows: Vec<Rows>,
        reserved: Vec<Reservation>,
    ) -> Self {
        Staged {
            names,
            rows,
            reserved: Mutex::new(reserved),
        }
    }
}

/// Says whether the head holds none, some or all of the unflushed log entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// The head is empty, because another node leads.
    Following,
    /// The head holds the entries before `next`. The rest is being read from the log.
    Loading { next: u64 },
    /// The head holds all applied entries.
    Leading,
}

/// The error for a query that cannot read the unflushed rows of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TailError {
    /// The query needs rows that were flushed and removed from memory. It must retry with a newer
    /// catalog.
    Stale,
    /// The head is not fully loaded. Wait, or ask the leader.
    NotLoaded,
}

struct Entry {
    position: u64,
    arrived: Instant,
    kept: Vec<Kept>,
    bytes: usize,
    /// The position of the oldest log entry that may hold labels for this entry's samples.
    needs: u64,
}

struct State {
    mode: Mode,
    /// Counts how often a change of leadership has emptied the head. Rows decoded before such a
    /// change are discarded.
    epoch: u64,
    /// The entries in log order. Flushed entries stay for a while, for queries that use an older
    /// catalog.
    entries: VecDeque<Entry>,
    /// A loaded head holds all entries after this log position. A query with an older watermark
    /// cannot be answered.
    kept_from: u64,
    /// Entries up to this position are flushed and committed to the catalog.
    watermark: u64,
    /// The position of the last applied entry.
    applied: u64,
    /// New samples may reuse the labels stored at this log position or later.
    told_since: u64,
    /// On the leader, all entries up to this position are in `entries`.
    visible: u64,
    /// The log may be trimmed up to here. This can be past the last flushed record, if only Raft's
    /// internal entries follow it.
    covered: u64,
    /// The memory that the entries after the watermark use, in bytes.
    unflushed_bytes: usize,
    /// The time and log position of each recent flush. The times decide when flushed entries are
    /// removed from memory.
    flushed: VecDeque<(Instant, u64)>,
    window: Window,
    /// The error for an entry that a newer release wrote and this build cannot read.
    newer: Option<String>,
}

/// The input of a flush: the entries with positions in `from < p <= to`.
pub(crate) struct FlushRange {
    pub from: u64,
    pub to: u64,
    pub kept: Vec<Kept>,
}

pub(crate) struct Head {
    partition: String,
    memory: Arc<HeadMemory>,
    state: Mutex<State>,
    derived: Mutex<Derived>,
    /// The series whose labels are already stored. To avoid a deadlock, lock `state` before
    /// `known`.
    known: Mutex<Known>,
}

/// The rows that one tenant wrote within a range of log positions.
struct TailRows {
    /// Rows up to this log position are no longer in memory.
    after: u64,
    /// The last log position whose rows are included.
    through: u64,
    pieces: Vec<(u64, Piece)>,
}

impl State {
    fn generation(&self) -> Generation {
        Generation {
            epoch: self.epoch,
            since: self.told_since,
        }
    }
}

impl Head {
    /// Creates a head for a partition that is flushed up to `watermark`.
    pub(crate) fn new(partition: String, watermark: u64, memory: Arc<HeadMemory>) -> Self {
        let state = State {
            mode: Mode::Following,
            epoch: 0,
            entries: VecDeque::new(),
            kept_from: watermark,
            watermark,
            applied: 0,
            told_since: watermark + 1,
            visible: 0,
            covered: 0,
            unflushed_bytes: 0,
            flushed: VecDeque::new(),
            window: Window::default(),
            newer: None,
        };
        Head {
            partition,
            memory,
            state: Mutex::new(state),
            derived: Mutex::default(),
            known: Mutex::default(),
        }
    }

    pub(crate) fn mode(&self) -> Mode {
        self.state.lock().mode
    }

    pub(crate) fn watermark(&self) -> u64 {
        self.state.lock().watermark
    }

    pub(crate) fn applied(&self) -> u64 {
        self.state.lock().applied
    }

    /// Returns the position of the entry that sealed the partition, if any.
    pub(crate) fn sealed(&self) -> Option<u64> {
        self.state.lock().window.sealed()
    }

    /// Returns the unflushed bytes, and the arrival time of the oldest unflushed entry.
    pub(crate) fn unflushed(&self) -> (usize, Option<Instant>) {
        let state = self.state.lock();
        let first = state
            .entries
            .partition_point(|e| e.position <= state.watermark);
        (
            state.unflushed_bytes,
            state.entries.get(first).map(|e| e.arrived),
        )
    }

    /// Returns the names of the tenants that have rows here.
    pub(crate) fn tenants(&self) -> Vec<String> {
        let state = self.state.lock();
        let mut tenants = BTreeSet::new();
        tenants.extend(
            state
                .entries
                .iter()
                .flat_map(|entry| &entry.kept)
                .map(|(tenant, _)| tenant),
        );
        tenants.into_iter().map(TenantId::to_string).collect()
    }

    /// Switches to follower mode and drops all entries.
    pub(crate) fn follow(&self) {
        let mut state = self.state.lock();
        if state.mode != Mode::Following {
            self.empty(&mut state, Mode::Following);
        }
    }

    /// Starts filling the head from the log, because this node is now the leader.
    pub(crate) fn begin_loading(&self) {
        let mut state = self.state.lock();
        let next = state.watermark.max(state.covered) + 1;
        self.empty(&mut state, Mode::Loading { next });
    }

    fn empty(&self, state: &mut State, mode: Mode) {
        let bytes = state.entries.drain(..).map(|e| e.bytes).sum();
        state.mode = mode;
        state.epoch += 1;
        state.kept_from = state.watermark;
        state.unflushed_bytes = 0;
        state.flushed.clear();
        self.forget_series(state);
        self.derived.lock().begin(state.epoch);
        self.memory.sub(bytes);
    }

    /// Forgets which series have labels in the head, so that new entries store their labels again.
    fn forget_series(&self, state: &mut State) {
        state.told_since = state
            .entries
            .back()
            .map_or(0, |last| last.position)
            .max(state.watermark)
            + 1;
        self.forget_known();
    }

    /// Inserts an entry read from the log, unless it is already loaded or flushed.
    pub(crate) fn load(&self, position: u64, bytes: &Bytes) {
        let generation = {
            let state = self.state.lock();
            let wanted = matches!(state.mode, Mode::Loading { next } if position >= next);
            if !wanted {
                return;
            }
            state.generation()
        };
        let rows = match self.read(position, bytes) {
            Some(Frame::Batches(batches)) => {
                let skipped = self.state.lock().window.skipped(position).to_vec();
                self.decode(position, batches, |at| !skipped.contains(&at))
            }
            Some(Frame::Seal) | None => Vec::new(),
        };
        let kept = self.thin(generation, &rows);
        let mut state = self.state.lock();
        if state.epoch != generation.epoch {
            return;
        }
        if let Mode::Loading { next } = &mut state.mode
            && position >= *next
        {
            *next = position + 1;
            self.insert(&mut state, position, rows, (generation, kept));
        }
    }

    /// Ends loading if all applied entries are loaded. Otherwise returns the next position to load.
    pub(crate) fn finish_loading(&self) -> Option<u64> {
        let mut state = self.state.lock();
        match state.mode {
            Mode::Loading { next } if state.applied >= next => Some(next),
            Mode::Loading { .. } => {
                state.mode = Mode::Leading;
                None
            }
            Mode::Following | Mode::Leading => None,
        }
    }

    /// Records that all batches up to this position have been read from the log.
    pub(crate) fn loaded_through(&self, position: u64) {
        if let Mode::Loading { next } = &mut self.state.lock().mode {
            *next = (*next).max(position + 1);
        }
    }

    /// Selects the oldest unflushed entries for a flush, up to roughly `about` bytes. Returns
    /// `None` if there is nothing to flush. A seal marker is flushed even if there are no rows.
    /// After this call, new entries store their series labels again.
    pub(crate) fn flush_range(&self, about: usize) -> Option<FlushRange> {
        let mut state = self.state.lock();
        let range = self.range(&state, about)?;
        self.forget_series(&mut state);
        Some(range)
    }

    fn range(&self, state: &State, about: usize) -> Option<FlushRange> {
        let first = state
            .entries
            .partition_point(|e| e.position <= state.watermark);
        let mut kept: Vec<Kept> = Vec::new();
        let (mut bytes, mut last) = (0, state.watermark);
        for entry in state.entries.range(first..) {
            if bytes >= about {
                return Some(FlushRange {
                    from: state.watermark,
                    to: last,
                    kept,
                });
            }
            kept.extend(entry.kept.iter().cloned());
            bytes += entry.bytes;
            last = entry.position;
        }
        let to = match state.mode {
            Mode::Following => return None,
            Mode::Loading { .. } => last,
            // The last applied entry may not be in `entries` yet, so leave it out.
            Mode::Leading => state.visible.max(last),
        };
        let sealed = state
            .window
            .sealed()
            .filter(|_| state.mode == Mode::Leading);
        let seals = sealed.is_some_and(|sealed| sealed > state.watermark && sealed <= to);
        (!kept.is_empty() || seals).then_some(FlushRange {
            from: state.watermark,
            to,
            kept,
        })
    }

    /// Returns the error for an unreadable entry from a newer release, if any. Such a head must not
    /// be used: a flush would skip the entry, and trimming would then lose it.
    pub(crate) fn newer(&self) -> Option<String> {
        self.state.lock().newer.clone()
    }

    /// Records that the catalog now holds all entries up to position `to`.
    pub(crate) fn mark_flushed(&self, to: u64) {
        let mut state = self.state.lock();
        if to <= state.watermark {
            return;
        }
        let first = state
            .entries
            .partition_point(|e| e.position <= state.watermark);
        let end = state.entries.partition_point(|e| e.position <= to);
        let bytes: usize = state.entries.range(first..end).map(|e| e.bytes).sum();
        state.unflushed_bytes -= bytes;
        state.watermark = to;
        state.window.trim(to);
        match &mut state.mode {
            Mode::Leading => state.flushed.push_back((seam::now(), to)),
            // Do not load entries that another leader has flushed.
            Mode::Loading { next } => {
                let skipped = *next <= to;
                *next = (*next).max(to + 1);
                if skipped {
                    let released = state.entries.drain(..end).map(|e| e.bytes).sum();
                    state.kept_from = to;
                    self.memory.sub(released);
                } else {
                    state.flushed.push_back((seam::now(), to));
                }
            }
            Mode::Following => state.kept_from = to,
        }
        // Another leader flushed entries that hold series labels. These entries will leave memory,
        // so new samples must not refer to them.
        if to >= state.told_since {
            self.forget_series(&mut state);
        }
    }

    /// Frees the entries that were flushed before the given time. With `None`, it frees flushed
    /// entries of any age.
    pub(crate) fn release(&self, before: Option<Instant>) {
        let mut state = self.state.lock();
        let upto = match before {
            None => {
                state.flushed.clear();
                state.watermark
            }
            Some(before) => {
                let mut upto = state.kept_from;
                while let Some(&(at, to)) = state.flushed.front() {
                    if at > before {
                        break;
                    }
                    upto = to;
                    state.flushed.pop_front();
                }
                upto
            }
        };
        let mut end = state.entries.partition_point(|e| e.position <= upto);
        if end > 0 {
            // Later entries may refer to labels in a flushed entry. Do not release such an entry
            // yet.
            let needed = state
                .entries
                .range(end..)
                .map(|e| e.needs)
                .min()
                .unwrap_or(u64::MAX);
            end = end.min(state.entries.partition_point(|e| e.position < needed));
        }
        let released: Vec<Entry> = state.entries.drain(..end).collect();
        state.kept_from = state.kept_from.max(upto);
        let kept_from = state.kept_from;
        drop(state);
        self.memory.sub(released.iter().map(|e| e.bytes).sum());
        if !released.is_empty() {
            self.forget_derived(kept_from);
        }
    }

    /// Returns the tenant's rows with positions in `watermark < p <= through`.
    pub(crate) fn tail(
        &self,
        tenant: &TenantId,
        watermark: u64,
        through: u64,
    ) -> Result<Vec<Piece>, TailError> {
        let state = self.state.lock();
        if state.mode != Mode::Leading {
            return Err(TailError::NotLoaded);
        }
        if watermark < state.kept_from {
            return Err(TailError::Stale);
        }
        let first = state.entries.partition_point(|e| e.position <= watermark);
        let end = state.entries.partition_point(|e| e.position <= through);
        let kept = state
            .entries
            .range(first..end.max(first))
            .flat_map(|e| &e.kept);
        Ok(kept
            .filter(|(t, _)| t == tenant)
            .map(|(_, piece)| piece.clone())
            .collect())
    }

    /// Returns the tenant's rows after a position. Fails if the head has been emptied since
    /// `epoch`.
    fn beyond(&self, tenant: &TenantId, epoch: u64, from: u64) -> Result<TailRows, TailError> {
        let state = self.state.lock();
        if state.mode != Mode::Leading || state.epoch != epoch {
            return Err(TailError::NotLoaded);
        }
        let first = state.entries.partition_point(|e| e.position <= from);
        let end = state
            .entries
            .partition_point(|e| e.position <= state.visible);
        let of_entry = |entry: &Entry| {
            let kept = entry.kept.iter().filter(|(t, _)| t == tenant);
            kept.map(|(_, piece)| (entry.position, piece.clone()))
                .collect::<Vec<_>>()
        };
        let pieces = state
            .entries
            .range(first..end.max(first))
            .flat_map(of_entry)
            .collect();
        Ok(TailRows {
            after: state.kept_from,
            through: state.visible,
            pieces,
        })
    }

    /// Adds the rows of a log entry to the head. Samples are stored without labels if they can
    /// still reuse the labels of an earlier entry.
    fn insert(
        &self,
        state: &mut State,
        position: u64,
        rows: Vec<Rows>,
        (generation, thin): (Generation, Vec<Kept>),
    ) {
        let kept: Vec<Kept> = match generation == state.generation() {
            true => thin,
            // After a flush, the labels of earlier entries cannot be reused. So store these batches
            // with their own labels.
            false => rows
                .into_iter()
                .map(|(tenant, batch)| (tenant, batch.into()))
                .collect(),
        };
        let needs = match kept
            .iter()
            .any(|(_, piece)| matches!(piece, Piece::Thin(_)))
        {
            true => generation.since,
            false => position,
        };
        let bytes = kept.iter().map(|(_, piece)| piece.heap_bytes()).sum();
        self.memory.add(bytes);
        state.unflushed_bytes += bytes;
        state.entries.push_back(Entry {
            position,
            arrived: seam::now(),
            kept,
            bytes,
            needs,
        });
    }

    /// Parses a log entry. If that fails, it logs the error and returns `None`.
    fn read(&self, position: u64, bytes: &Bytes) -> Option<Frame> {
        frame::decode(bytes)
            .map_err(|error| self.unreadable(position, &error, error.is_newer()))
            .ok()
    }

    /// Decodes the batches that `wanted` selects by their index in the entry.
    fn decode(
        &self,
        position: u64,
        batches: Vec<Framed>,
        wanted: impl Fn(u32) -> bool,
    ) -> Vec<Rows> {
        let mut rows = Vec::with_capacity(batches.len());
        for (_, framed) in (0u32..).zip(batches).filter(|(at, _)| wanted(*at)) {
            match codec::decode(&framed.batch) {
                Ok(batch) => rows.push((framed.tenant, Arc::new(batch))),
                Err(error) => {
                    self.unreadable(position, &error, matches!(error, CodecError::Version(_)))
                }
            }
        }
        rows
    }

    fn unreadable(&self, position: u64, error: &dyn std::fmt::Display, newer: bool) {
        metrics::UNREADABLE.inc();
        tracing::error!(partition = self.partition, position, %error, "a log entry cannot be decoded; its records are not visible");
        if newer {
            self.state
                .lock()
                .newer
                .get_or_insert_with(|| format!("position {position}: {error}"));
        }
    }
}

/// Decodes the response to an append: the position of each batch, or 0 if it was rejected.
pub(crate) fn positions(answer: &Bytes) -> impl Iterator<Item = u64> {
    answer
        .chunks_exact(8)
        .map(|bytes| u64::from_le_bytes(std::array::from_fn(|at| bytes[at])))
}

fn answer(position: u64, fates: &[BatchOutcome]) -> Bytes {
    let mut out = Vec::with_capacity(fates.len() * 8);
    for fate in fates {
        out.put_u64_le(match fate {
            BatchOutcome::Stored => position,
            BatchOutcome::Duplicate(position) => *position,
            BatchOutcome::Refused => 0,
        });
    }
    out.into()
}

impl Head {
    fn apply_entry(&self, position: u64, payload: &Payload) -> Bytes {
        let staged = payload
            .decoded
            .as_ref()
            .and_then(|d| d.downcast_ref::<Staged>());
        // Keep the memory reserved until this function returns. By then the head has counted the
        // memory as its own.
        let _reserved = staged.map(|s| std::mem::take(&mut *s.reserved.lock()));
        let frame = match staged {
            Some(_) => None,
            None => self.read(position, &payload.bytes),
        };
        let (fates, generation) = {
            let mut state = self.state.lock();
            state.applied = state.applied.max(position);
            let fates = match (staged, &frame) {
                (Some(staged), _) => state.window.take(position, staged.names.iter().copied()),
                (None, Some(Frame::Batches(batches))) => {
                    state.window.take(position, batches.iter().map(|f| f.id))
                }
                (None, Some(Frame::Seal)) => {
                    state.window.seal(position);
                    return Bytes::new();
                }
                (None, None) => return Bytes::new(),
            };
            if state.mode != Mode::Leading || position <= state.watermark {
                return answer(position, &fates);
            }
            (fates, state.generation())
        };
        let stored = |at: u32| fates[at as usize] == BatchOutcome::Stored;
        let rows = match (staged, frame) {
            (Some(staged), _) => {
                let kept = (0u32..).zip(&staged.rows).filter(|(at, _)| stored(*at));
                kept.map(|(_, rows)| rows.clone()).collect()
            }
            (None, Some(Frame::Batches(batches))) => self.decode(position, batches, stored),
            (None, _) => Vec::new(),
        };
        let kept = self.thin(generation, &rows);
        let mut state = self.state.lock();
        if state.epoch == generation.epoch && state.mode == Mode::Leading {
            self.insert(&mut state, position, rows, (generation, kept));
        }
        answer(position, &fates)
    }
}

impl StateMachine for Head {
    fn apply(&self, position: u64, payload: &Payload) -> Bytes {
        let answer = self.apply_entry(position, payload);
        let mut state = self.state.lock();
        state.visible = state.visible.max(position);
        answer
    }

    fn snapshot(&self) -> Result<Snapshot, bonghwa_replog::BoxError> {
        let state = self.state.lock();
        if let Some(newer) = &state.newer {
            return Err(format!("{newer}: the log is kept for the version that wrote it").into());
        }
        let position = state.watermark.min(state.applied);
        Ok(Snapshot {
            position,
            data: state.window.encode(state.watermark),
        })
    }

    /// Restores the head from a Raft snapshot. It takes the watermark from the snapshot's data.
    /// `position` may be ahead of the catalog, because it also counts Raft's internal entries.
    fn restore(&self, position: u64, data: Bytes) -> Result<(), bonghwa_replog::BoxError> {
        let (window, watermark) = Window::decode(data)?;
        let mut state = self.state.lock();
        state.watermark = state.watermark.max(watermark);
        self.empty(&mut state, Mode::Following);
        state.window = window;
        state.applied = state.applied.max(position);
        state.visible = state.visible.max(position);
        state.covered = state.covered.max(position);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
