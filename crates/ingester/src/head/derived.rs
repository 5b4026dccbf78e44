//! Data derived from a leader's entries on demand: a summary of each tenant's rows and a series
//! index. Both are cached and updated incrementally, so a query pays only for new entries and for
//! the data that it selects.

use std::collections::HashMap;
use std::sync::Arc;

use arrow_array::RecordBatch;
use bonghwa_block::{BlockError, Describer, SeriesIndex, SeriesRequest};
use bonghwa_model::TenantId;
use bonghwa_protocol::v1;
use parking_lot::{Mutex, RwLock};

use super::{Head, TailError};
use crate::memory::Reservation;

/// Each tenant's cached row summary and series index. They are valid until the head is emptied.
#[derive(Default)]
pub(super) struct Derived {
    epoch: u64,
    tenants: HashMap<TenantId, Arc<OfTenant>>,
}

struct OfTenant {
    epoch: u64,
    described: Mutex<Described>,
    series: RwLock<Indexed>,
}

/// A cached summary of a tenant's rows in a range of log positions.
#[derive(Default)]
struct Described {
    after: u64,
    through: u64,
    describer: Describer,
}

#[derive(Default)]
struct Indexed {
    /// The series index, which is built on first use.
    index: Option<SeriesIndex>,
    /// The memory reserved for the index.
    reserved: Option<Reservation>,
}

/// The error for a query that cannot read series from the head.
#[derive(Debug)]
pub(crate) enum SeriesError {
    Tail(TailError),
    Block(BlockError),
}

impl From<TailError> for SeriesError {
    fn from(error: TailError) -> Self {
        SeriesError::Tail(error)
    }
}

impl From<BlockError> for SeriesError {
    fn from(error: BlockError) -> Self {
        SeriesError::Block(error)
    }
}

impl Derived {
    /// Drops the cached summaries and indexes after the head was emptied.
    pub(super) fn begin(&mut self, epoch: u64) {
        if self.epoch < epoch {
            *self = Derived {
                epoch,
                tenants: HashMap::new(),
            };
        }
    }

    /// Returns the cached summaries and indexes of all tenants.
    fn all(&self) -> Vec<Arc<OfTenant>> {
        self.tenants.values().cloned().collect()
    }
}

impl Head {
    /// Returns a summary of the tenant's rows after a watermark.
    pub(crate) fn describe(
        &self,
        tenant: &TenantId,
        watermark: u64,
    ) -> Result<v1::DescribeTailResponse, TailError> {
        let derived = self.derived(tenant);
        let mut described = derived.described.lock();
        if described.after != watermark {
            *described = Described {
                after: watermark,
                through: watermark,
                describer: Describer::default(),
            };
        }
        let kept = self.beyond(tenant, derived.epoch, described.through)?;
        if watermark < kept.after {
            return Err(TailError::Stale);
        }
        kept.pieces
            .iter()
            .for_each(|(_, piece)| described.describer.add_piece(piece));
        described.through = described.through.max(kept.through);
        let through = described.through;
        let rows =
            (described.describer.items() > 0).then(|| described.describer.clone().finish(tenant));
        Ok(v1::DescribeTailResponse { through, rows })
    }

    /// Summarizes the tenant's rows after the position of a live tail. The summary that queries
    /// share stays as it is.
    pub(crate) fn describe_new(
        &self,
        tenant: &TenantId,
        position: u64,
    ) -> Result<v1::DescribeTailResponse, TailError> {
        let (kept, mut describer) = (
            self.beyond(tenant, self.derived(tenant).epoch, position)?,
            Describer::default(),
        );
        if position < kept.after {
            return Err(TailError::Stale);
        }
        kept.pieces
            .iter()
            .for_each(|(_, piece)| describer.add_piece(piece));
        let rows = (describer.items() > 0).then(|| describer.finish(tenant));
        Ok(v1::DescribeTailResponse {
            through: kept.through.max(position),
            rows,
        })
    }

    /// Reads the tenant's requested series from the series index.
    pub(crate) fn series(
        &self,
        tenant: &TenantId,
        request: &SeriesRequest<'_>,
    ) -> Result<Vec<RecordBatch>, SeriesError> {
        let derived = self.derived(tenant);
        let (after, through) = request.positions;
        let mut indexed = derived.series.read();
        if indexed
            .index
            .as_ref()
            .is_none_or(|index| index.through() < through)
        {
            drop(indexed);
            self.index(tenant, &derived)?;
            indexed = derived.series.read();
        }
        match &indexed.index {
            Some(index) if index.through() < through => Err(TailError::NotLoaded.into()),
            Some(index) if index.after() <= after => Ok(index.read(request)?),
            // The flushed entries have left memory in the meantime, so the caller must retry with a
            // newer catalog.
            _ => Err(TailError::Stale.into()),
        }
    }

    /// Adds new entries to the series index.
    fn index(&self, tenant: &TenantId, derived: &OfTenant) -> Result<(), SeriesError> {
        let mut indexed = derived.series.write();
        let mut index = match indexed.index.take() {
            Some(index) => index,
            None => SeriesIndex::new(self.beyond(tenant, derived.epoch, u64::MAX)?.after),
        };
        let kept = self.beyond(tenant, derived.epoch, index.through())?;
        index.forget(kept.after)?;
        for (position, piece) in kept.pieces {
            index.push(position, piece)?;
        }
        index.passed(kept.through);
        indexed.reserved = Some(self.memory.reserve(index.bytes()));
        indexed.index = Some(index);
        Ok(())
    }

    /// Removes the entries up to a log position from the cached summaries and indexes. If a query
    /// is reading one of them, the next call cleans it up.
    pub(super) fn forget_derived(&self, through: u64) {
        let all = self.derived.lock().all();
        for derived in all {
            let Some(mut indexed) = derived.series.try_write() else {
                continue;
            };
            // If removing the old entries fails, drop the index. The next query rebuilds it.
            let index = indexed
                .index
                .take()
                .and_then(|mut index| index.forget(through).ok().map(|()| index));
            indexed.reserved = index
                .as_ref()
                .map(|index| self.memory.reserve(index.bytes()));
            indexed.index = index;
        }
    }

    fn derived(&self, tenant: &TenantId) -> Arc<OfTenant> {
        let epoch = self.state.lock().epoch;
        let mut derived = self.derived.lock();
        derived.begin(epoch);
        let new = || {
            let series = RwLock::default();
            Arc::new(OfTenant {
                epoch,
                described: Mutex::default(),
                series,
            })
        };
        derived
            .tenants
            .entry(tenant.clone())
            .or_insert_with(new)
            .clone()
    }
}
