//! Tracks which records were sent and which were acked.

use std::collections::{BTreeMap, BTreeSet};

use bonghwa_testkit::generate::{Batch, Signal};
use parking_lot::Mutex;

/// The ids of the telemetry records that clients sent in a run, grouped by the SQL table of their
/// signal.
#[derive(Default)]
pub struct Ledger {
    tables: Mutex<BTreeMap<&'static str, Known>>,
}

/// The sent and acked records of one table.
#[derive(Clone, Default)]
pub struct Known {
    /// Records that were sent at least once.
    pub sent: BTreeSet<u64>,
    /// Records whose request was acked.
    pub acked: BTreeSet<u64>,
}

impl Ledger {
    /// Records that a batch is about to be sent.
    pub fn sent(&self, batch: &Batch) {
        self.tables
            .lock()
            .entry(batch.signal.table())
            .or_default()
            .sent
            .extend(batch.records.iter().map(|r| r.id));
    }

    /// Records that a batch was acked.
    pub fn acked(&self, batch: &Batch) {
        self.tables
            .lock()
            .entry(batch.signal.table())
            .or_default()
            .acked
            .extend(batch.records.iter().map(|r| r.id));
    }

    /// Returns the records of a signal that were sent and acked so far.
    pub fn of(&self, signal: Signal) -> Known {
        self.tables
            .lock()
            .get(signal.table())
            .cloned()
            .unwrap_or_default()
    }

    /// Returns the numbers of sent and acked records, over all signals.
    pub fn totals(&self) -> (usize, usize) {
        let tables = self.tables.lock();
        (
            tables.values().map(|k| k.sent.len()).sum(),
            tables.values().map(|k| k.acked.len()).sum(),
        )
    }
}
