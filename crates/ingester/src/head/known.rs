//! A leader stores the labels of a series only once between flushes. After a flush, the next batch
//! of the series stores them again.

use std::collections::HashMap;

use bonghwa_model::TenantId;
use bonghwa_model::batch::Batch;
use bonghwa_model::label_sources::LabelSources;
use bonghwa_model::thin::Piece;

use super::{Head, Rows};
use crate::memory::Reservation;

/// A batch in the head, and its tenant. The batch either has its own labels or reuses those of an
/// earlier batch.
pub(crate) type Kept = (TenantId, Piece);

/// Identifies the consecutive log entries that may reuse each other's series labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Generation {
    pub epoch: u64,
    /// Labels from entries before this position are not reused.
    pub since: u64,
}

/// Remembers which series of each tenant already have labels in the head, so that new entries can
/// reuse them.
#[derive(Default)]
pub(super) struct Known {
    generation: Option<Generation>,
    tenants: HashMap<TenantId, LabelSources>,
    reserved: Option<Reservation>,
}

impl Head {
    /// Removes the labels that the head already stores from an entry's batches. Call it for entries
    /// in log order.
    pub(super) fn thin(&self, generation: Generation, rows: &[Rows]) -> Vec<Kept> {
        let mut known = self.known.lock();
        if known.generation != Some(generation) {
            *known = Known {
                generation: Some(generation),
                ..Default::default()
            };
        }
        let mut kept = Vec::with_capacity(rows.len());
        for (tenant, batch) in rows {
            let pieces = match &**batch {
                Batch::Metrics(_) => known.tenants.entry(tenant.clone()).or_default().thin(batch),
                Batch::Logs(_) | Batch::Traces(_) => vec![batch.clone().into()],
            };
            kept.extend(pieces.into_iter().map(|piece| (tenant.clone(), piece)));
        }
        let bytes = known.tenants.values().map(LabelSources::heap_bytes).sum();
        if known.reserved.as_ref().map_or(0, Reservation::bytes) != bytes {
            known.reserved = Some(self.memory.reserve(bytes));
        }
        kept
    }

    /// Forgets which series have labels in the head.
    pub(super) fn forget_known(&self) {
        *self.known.lock() = Known::default();
    }
}
