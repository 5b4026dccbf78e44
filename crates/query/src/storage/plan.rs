//! Plans a scan in advance. The catalog prunes blocks, then footers and indexes prune row groups
//! and granules. Tails are pruned last.

use std::fmt;
use std::sync::Arc;

use arrow_array::RecordBatch;
use bonghwa_block::{
    BlockError, BlockReader, Column, FooterCache, Predicate, PruneStats, PrunedRows, RowRange,
    ScanRequest,
};
use bonghwa_cluster::TenantBlock;
use bonghwa_model::{Signal, TenantId};
use bonghwa_protocol::v1;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::ObjectStore;
use parking_lot::Mutex;

use crate::QueryError;
use crate::storage::deleted::Deleted;
use crate::storage::view::{Tail, View};

/// The number of blocks whose footers and indexes are fetched concurrently.
const CONCURRENT_OPENS: usize = 16;

/// The approximate size that a tail row would have in a block.
const TAIL_ROW_BYTES: u64 = 64;

/// The storage clients that read a tenant's rows.
pub(crate) struct Source {
    pub(crate) tenant: TenantId,
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) footers: Arc<FooterCache>,
}

/// A block or tail to read.
pub(crate) enum Unit {
    /// The rest of a block after pruning.
    Block(Box<PlannedBlock>),
    /// A tail. Deletes never apply to tails.
    Tail(Arc<Tail>),
}

/// A block with granules that survived pruning.
pub(crate) struct PlannedBlock {
    rest: Rest,
    stats: PruneStats,
    time: (i64, i64),
    /// The block's write order, from the catalog. Unknown if another node planned the scan.
    written: u64,
    /// Whether the block may hold deleted rows.
    deleted: bool,
}

/// The pruning result of a block.
enum Rest {
    /// The first read takes the pruned rows. A second read prunes again.
    Planned {
        reader: Box<BlockReader>,
        rows: Mutex<Option<PrunedRows>>,
    },
    /// Another node planned the scan. The node that reads the block opens and prunes it.
    Elsewhere {
        source: Arc<Source>,
        block: Arc<v1::Block>,
    },
}

impl PlannedBlock {
    /// Creates a block that another node planned, with the count and time range of its remaining
    /// rows, and whether some may be deleted. `block` needs only its path, size and applied
    /// deletes.
    pub(crate) fn elsewhere(
        source: Arc<Source>,
        block: v1::Block,
        rows: u64,
        time: (i64, i64),
        deleted: bool,
    ) -> Self {
        let stats = PruneStats {
            rows_selected: usize::try_from(rows).unwrap_or(usize::MAX),
            ..Default::default()
        };
        let written = block.written;
        PlannedBlock {
            rest: Rest::Elsewhere {
                source,
                block: Arc::new(block),
            },
            stats,
            time,
            written,
            deleted,
        }
    }

    /// Returns the path and size of the block's object.
    pub(crate) fn object(&self) -> (String, u64) {
        let block = self.block();
        (block.path.clone(), block.bytes)
    }

    /// Deletes up to this id are already applied to the block, or do not affect it.
    pub(crate) fn deletes_through(&self) -> u64 {
        match &self.rest {
            Rest::Planned { reader, .. } => reader.deletes_through(),
            Rest::Elsewhere { block, .. } => block.deletes_through,
        }
    }

    fn block(&self) -> &v1::Block {
        match &self.rest {
            Rest::Planned { reader, .. } => reader.block(),
            Rest::Elsewhere { block, .. } => block,
        }
    }

    /// Returns the rows that pruning left.
    pub(crate) async fn scan(
        &self,
        request: &ScanRequest,
    ) -> Result<BoxStream<'static, Result<RecordBatch, BlockError>>, QueryError> {
        match &self.rest {
            Rest::Planned { reader, rows } => {
                let pruned = rows.lock().take();
                let plan = match pruned {
                    Some(pruned) => reader.plan_pruned(request, pruned)?,
                    None => reader.plan(request).await?,
                };
                Ok(reader.scan(plan))
            }
            Rest::Elsewhere { source, block } => {
                let reader =
                    BlockReader::open(source.store.clone(), block.clone(), &source.footers).await?;
                let plan = reader.plan(request).await?;
                Ok(reader.scan(plan))
            }
        }
    }

    /// Returns the block's reader, or `None` if another node planned the scan.
    pub(crate) fn reader(&self) -> Option<&BlockReader> {
        match &self.rest {
            Rest::Planned { reader, .. } => Some(reader),
            Rest::Elsewhere { .. } => None,
        }
    }

    /// Returns the granules left after pruning. Returns `None` if another node planned the scan, or
    /// a read has already taken them.
    pub(crate) fn granules(&self) -> Option<Vec<RowRange>> {
        let Rest::Planned { reader, rows } = &self.rest else {
            return None;
        };
        rows.lock().as_ref().map(|rows| reader.granules(rows))
    }

    /// Estimates the bytes left to read after pruning, for all columns.
    fn bytes(&self) -> u64 {
        let block = self.block();
        let rows: u64 = block.tenants.iter().map(|tenant| tenant.rows).sum();
        match rows {
            0 => block.bytes,
            rows => {
                (block.bytes as u128 * self.stats.rows_selected as u128 / u128::from(rows)) as u64
            }
        }
    }
}

impl Unit {
    /// Returns the time range in Unix nanoseconds. Both ends are inclusive.
    pub(crate) fn time(&self) -> (i64, i64) {
        match self {
            Unit::Block(block) => block.time,
            Unit::Tail(tail) => (tail.rows.min_time, tail.rows.max_time),
        }
    }

    /// Returns the write order: data that was written later has a larger value.
    pub(crate) fn written(&self) -> u64 {
        match self {
            Unit::Block(block) => block.written,
            Unit::Tail(_) => u64::MAX,
        }
    }

    /// Returns the approximate number of rows to decode.
    pub(crate) fn rows(&self) -> u64 {
        match self {
            Unit::Block(block) => block.stats.rows_selected as u64,
            Unit::Tail(tail) => tail.rows.items,
        }
    }

    /// Returns whether this block or tail may hold deleted rows.
    pub(crate) fn may_hold_deleted(&self) -> bool {
        match self {
            Unit::Block(block) => block.deleted,
            Unit::Tail(_) => false,
        }
    }

    /// Returns the approximate bytes to read, measured as stored in a block.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Unit::Block(block) => block.bytes(),
            Unit::Tail(tail) => tail.rows.items.saturating_mul(TAIL_ROW_BYTES),
        }
    }
}

/// The blocks and tails that a scan will read.
pub(crate) struct TablePlan {
    pub(crate) signal: Signal,
    pub(crate) request: Arc<ScanRequest>,
    /// The request for blocks that may hold deleted rows. It adds the columns that identify those
    /// rows.
    pub(crate) with_deleted: Arc<ScanRequest>,
    pub(crate) deleted: Deleted,
    pub(crate) units: Vec<Arc<Unit>>,
    pub(crate) pruned: Pruned,
    /// The exact row count, if the scan has no filter.
    pub(crate) exact_rows: Option<u64>,
}

/// Counts of pruned data, by reason.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pruned {
    pub(crate) blocks: usize,
    pub(crate) blocks_by_time: usize,
    pub(crate) blocks_by_service: usize,
    pub(crate) blocks_by_index: usize,
    pub(crate) tails: usize,
    pub(crate) tails_pruned: usize,
    /// The partitions whose tails were unreachable.
    pub(crate) tails_missing: Vec<String>,
    pub(crate) inside: PruneStats,
}

/// Decides which blocks, granules and tails to read.
pub(crate) async fn plan(
    source: &Source,
    view: &View,
    columns: Vec<Column>,
    predicate: Predicate,
    filtered: bool,
) -> Result<TablePlan, QueryError> {
    plan_with(source, view, columns.clone(), columns, predicate, filtered).await
}

/// Like `plan`, but reads different columns from blocks that may hold deleted rows.
pub(crate) async fn plan_with(
    source: &Source,
    view: &View,
    columns: Vec<Column>,
    where_deleted: Vec<Column>,
    predicate: Predicate,
    filtered: bool,
) -> Result<TablePlan, QueryError> {
    let mut pruned = Pruned {
        blocks: view.blocks.len(),
        tails: view.tails.len(),
        tails_missing: view.missing.clone(),
        ..Default::default()
    };
    let deleted = Deleted::new(view.signal, view.deletes.clone());
    let exact = !filtered && !deleted.any(view);
    let exact_rows = exact.then(|| view.rows().map(|rows| rows.items).sum());

    let mut candidates = Vec::new();
    for block in &view.blocks {
        match catalog_prunes(&predicate, block.rows()) {
            Some(By::Time) => pruned.blocks_by_time += 1,
            Some(By::Service) => pruned.blocks_by_service += 1,
            None => candidates.push(block.clone()),
        }
    }
    let request = Arc::new(ScanRequest {
        tenant: source.tenant.clone(),
        columns,
        predicate,
    });
    let with_deleted = match view.deletes.is_empty() {
        true => request.clone(),
        false => deleted.request(&ScanRequest {
            columns: where_deleted,
            ..ScanRequest::clone(&request)
        }),
    };
    let opening = candidates.into_iter().map(|block| {
        let may_hold = deleted.may_hold(block.rows(), block.block().deletes_through);
        open(
            source,
            block,
            if may_hold { &with_deleted } else { &request },
            may_hold,
        )
    });
    let mut opened = stream::iter(opening.collect::<Vec<_>>()).buffered(CONCURRENT_OPENS);
    let mut units = Vec::new();
    while let Some((stats, block)) = opened.try_next().await? {
        pruned.inside += stats;
        match block {
            Some(block) => units.push(Arc::new(Unit::Block(Box::new(block)))),
            None => pruned.blocks_by_index += 1,
        }
    }
    drop(opened);
    for tail in &view.tails {
        match catalog_prunes(&request.predicate, &tail.rows) {
            Some(_) => pruned.tails_pruned += 1,
            None => units.push(Arc::new(Unit::Tail(tail.clone()))),
        }
    }
    Ok(TablePlan {
        signal: view.signal,
        request,
        with_deleted,
        deleted,
        units,
        pruned,
        exact_rows,
    })
}

/// Distributes the units over at most `most` readers, balanced by rows. Each reader starts with
/// tails, before their leaders trim them. The newest blocks come next, because a query with a limit
/// usually wants those.
pub(crate) fn share_out(units: &[Arc<Unit>], most: usize) -> Vec<Vec<Arc<Unit>>> {
    let mut units = units.to_vec();
    units.sort_by_key(|unit| {
        (
            matches!(**unit, Unit::Block(_)),
            std::cmp::Reverse(unit.time().1),
        )
    });
    let count = most.clamp(1, units.len().max(1));
    let mut shares: Vec<(u64, Vec<Arc<Unit>>)> = vec![Default::default(); count];
    for unit in units {
        if let Some(least) = shares
            .iter_mut()
            .min_by_key(|(rows, units)| (*rows, units.len()))
        {
            least.0 += unit.rows();
            least.1.push(unit);
        }
    }
    shares.into_iter().map(|(_, units)| units).collect()
}

/// Opens and prunes a block. Returns no block if no row is left.
async fn open(
    source: &Source,
    block: TenantBlock,
    request: &ScanRequest,
    deleted: bool,
) -> Result<(PruneStats, Option<PlannedBlock>), QueryError> {
    let ScanRequest {
        tenant, predicate, ..
    } = request;
    let (reader, pruned) = BlockReader::open_pruned(
        &source.store,
        block.block(),
        &source.footers,
        tenant,
        predicate,
    )
    .await?;
    let (stats, time) = (pruned.stats, (block.rows().min_time, block.rows().max_time));
    let planned = reader.filter(|_| stats.rows_selected > 0).map(|reader| {
        let rest = Rest::Planned {
            reader: reader.into(),
            rows: Mutex::new(Some(pruned)),
        };
        PlannedBlock {
            rest,
            stats,
            time,
            written: block.block().written,
            deleted,
        }
    });
    Ok((stats, planned))
}

enum By {
    Time,
    Service,
}

/// Returns whether the catalog's statistics prove that no row matches.
fn catalog_prunes(predicate: &Predicate, rows: &v1::TenantRows) -> Option<By> {
    if rows.max_time < predicate.min_time || rows.min_time > predicate.max_time {
        return Some(By::Time);
    }
    let services = predicate.services.as_ref()?;
    // An empty list in the catalog means that it was too long to keep.
    let none = !rows.services.is_empty()
        && !services
            .iter()
            .any(|s| rows.services.binary_search(s).is_ok());
    none.then_some(By::Service)
}

impl fmt::Display for Pruned {
    /// Formats the pruning counts for EXPLAIN.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Pruned {
            blocks,
            blocks_by_time,
            blocks_by_service,
            blocks_by_index,
            ..
        } = self;
        let Pruned {
            tails,
            tails_pruned,
            tails_missing,
            inside,
            ..
        } = self;
        let read = blocks - blocks_by_time - blocks_by_service - blocks_by_index;
        write!(f, "blocks={read}/{blocks}")?;
        let by = [
            ("time", *blocks_by_time),
            ("service", *blocks_by_service),
            ("index", *blocks_by_index),
        ];
        reasons(f, &by)?;
        let by = [
            ("time", inside.row_groups_by_time),
            ("service", inside.row_groups_by_service),
            ("trace_id", inside.row_groups_by_trace_id),
            ("tokens", inside.row_groups_by_tokens),
            ("statistics", inside.row_groups_by_statistics),
        ];
        let pruned: usize = by.iter().map(|(_, count)| count).sum();
        let total = inside.row_groups_total;
        write!(f, ", row_groups={}/{total}", total.saturating_sub(pruned))?;
        reasons(f, &by)?;
        write!(
            f,
            ", granules={}/{}, rows={}",
            inside.granules_kept, inside.granules_total, inside.rows_selected
        )?;
        write!(f, ", tails={}/{tails}", tails - tails_pruned)?;
        if !tails_missing.is_empty() {
            write!(f, " (missing: {})", tails_missing.join(", "))?;
        }
        Ok(())
    }
}

/// Writes the pruned counts by reason.
fn reasons(f: &mut fmt::Formatter<'_>, by: &[(&str, usize)]) -> fmt::Result {
    let by: Vec<String> = by
        .iter()
        .map(|(reason, count)| format!("{reason}: {count}"))
        .collect();
    write!(f, " (pruned by {})", by.join(", "))
}
