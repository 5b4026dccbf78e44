//! Plans which row groups and granules a scan reads.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bonghwa_model::{Signal, TenantId};
use bonghwa_protocol::v1;
use hashbrown::HashSet;
use parquet::arrow::arrow_reader::ArrowReaderMetadata;

use super::predicate::{Op, Predicate, Scalar};
use super::prune::{Meet, Resolved, Test, keep_granules, leaf, meet};
use super::scan::BlockReader;
use crate::BlockError;
use crate::column::{Column, time_column};
use crate::index::{FilterKind, hash_token, is_indexed};
use crate::layout::Owner;
use crate::logical::Mapping;

/// Selects the tenant, columns and rows of a scan.
#[derive(Clone, Debug)]
pub struct ScanRequest {
    /// The tenant to read.
    pub tenant: TenantId,
    /// The columns to return, in order. Leave it empty to count rows.
    pub columns: Vec<Column>,
    /// The scan returns at least the rows that match this predicate.
    pub predicate: Predicate,
}

/// Pruning statistics for one tenant's rows, shown by `EXPLAIN`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct PruneStats {
    /// The number of the tenant's row groups before pruning.
    pub row_groups_total: usize,
    /// Row groups left out because of their times.
    pub row_groups_by_time: usize,
    /// Row groups left out because of their services.
    pub row_groups_by_service: usize,
    /// Row groups left out because no granule holds the trace ids.
    pub row_groups_by_trace_id: usize,
    /// Row groups left out because no granule holds the tokens or the needles.
    pub row_groups_by_tokens: usize,
    /// Row groups left out because of other columns' bounds.
    pub row_groups_by_statistics: usize,
    /// The number of the tenant's granules before pruning.
    pub granules_total: usize,
    /// The number of granules that the scan reads.
    pub granules_kept: usize,
    /// Parquet rows read. For metrics, a row is a series.
    pub rows_selected: usize,
}

impl std::ops::AddAssign for PruneStats {
    fn add_assign(&mut self, other: Self) {
        self.row_groups_total += other.row_groups_total;
        self.row_groups_by_time += other.row_groups_by_time;
        self.row_groups_by_service += other.row_groups_by_service;
        self.row_groups_by_trace_id += other.row_groups_by_trace_id;
        self.row_groups_by_tokens += other.row_groups_by_tokens;
        self.row_groups_by_statistics += other.row_groups_by_statistics;
        self.granules_total += other.granules_total;
        self.granules_kept += other.granules_kept;
        self.rows_selected += other.rows_selected;
    }
}

/// The rows of a block that may match a predicate, as found by [`BlockReader::prune`].
pub struct PrunedRows {
    /// Pruning statistics.
    pub stats: PruneStats,
    row_groups: Vec<PlannedRowGroup>,
}

impl PrunedRows {
    pub(super) fn none(stats: PruneStats) -> Self {
        PrunedRows {
            stats,
            row_groups: Vec::new(),
        }
    }
}

/// A planned scan: see [`BlockReader::scan`].
pub struct ScanPlan {
    /// Pruning statistics.
    pub stats: PruneStats,
    pub(super) mapping: Mapping,
    pub(super) row_groups: Vec<PlannedRowGroup>,
    pub(super) range: RangeInclusive<i64>,
    pub(super) ids: Option<IdTest>,
    pub(super) metric_names: Option<Arc<[String]>>,
    /// If set, the scan decodes columns with these Arrow types instead of the footer's.
    pub(super) metadata: Option<ArrowReaderMetadata>,
    pub(super) is_one_batch: bool,
}

/// The trace ids that a scan selects. Other rows are skipped without decoding.
#[derive(Clone, Debug)]
pub(crate) enum IdTest {
    OneOf(Arc<HashSet<[u8; 16]>>),
    Between(RangeInclusive<[u8; 16]>),
}

impl ScanPlan {
    /// Reads only rows with trace ids in this range.
    pub(crate) fn with_ids_between(mut self, range: RangeInclusive<[u8; 16]>) -> Self {
        self.ids = Some(IdTest::Between(range));
        self
    }
}

/// A range of rows within one row group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RowRange {
    /// Number of the row group within the block.
    pub row_group: usize,
    /// Parquet rows, by their number within the row group.
    pub rows: Range<usize>,
}

/// A row group to scan, with the granules to read from it.
pub(super) struct PlannedRowGroup {
    pub index: usize,
    pub rows: usize,
    pub granules: Vec<bool>,
    /// The selected rows, if they were selected individually.
    picked: Option<Vec<Range<usize>>>,
}

impl PlannedRowGroup {
    /// Plans to read all granules of a row group.
    pub fn whole(index: usize, rows: usize, granule_rows: usize) -> Self {
        PlannedRowGroup {
            index,
            rows,
            granules: vec![true; rows.div_ceil(granule_rows)],
            picked: None,
        }
    }

    pub fn any(&self) -> bool {
        self.granules.contains(&true)
    }

    /// Returns whether any rows are skipped.
    pub fn is_partial(&self) -> bool {
        self.granules.contains(&false) || self.picked.is_some()
    }

    fn kept_granules(&self, granule_rows: usize) -> impl Iterator<Item = Range<usize>> {
        let kept = self.granules.iter().enumerate().filter(|(_, kept)| **kept);
        kept.map(move |(granule, _)| {
            granule * granule_rows..((granule + 1) * granule_rows).min(self.rows)
        })
    }

    /// Returns the rows kept, as ranges within the row group.
    pub fn ranges(&self, granule_rows: usize) -> Vec<Range<usize>> {
        if let Some(picked) = &self.picked {
            return picked.clone();
        }
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for rows in self.kept_granules(granule_rows) {
            match ranges.last_mut() {
                Some(last) if last.end == rows.start => last.end = rows.end,
                _ => ranges.push(rows),
            }
        }
        ranges
    }
}

impl BlockReader {
    /// Plans a scan. It prunes rows by time, service, Bloom filters, and each column's minimum and
    /// maximum.
    pub async fn plan(&self, request: &ScanRequest) -> Result<ScanPlan, BlockError> {
        let pruned = self.prune(&request.tenant, &request.predicate).await?;
        self.plan_pruned(request, pruned)
    }

    /// Plans a scan of the rows that [`Self::prune`] kept. The predicate must be the same.
    pub fn plan_pruned(
        &self,
        request: &ScanRequest,
        pruned: PrunedRows,
    ) -> Result<ScanPlan, BlockError> {
        let tenant = self.tenant(&request.tenant);
        let rest_holds =
            |owner: Owner, key: &str| tenant.is_some_and(|t| rest_holds(t, owner, key));
        let mapping = Mapping::new(&self.footer.layout, &request.columns, &rest_holds);
        let predicate = &request.predicate;
        Ok(ScanPlan {
            stats: pruned.stats,
            metadata: None,
            is_one_batch: false,
            mapping: mapping.map_err(|e| e.at(&self.path))?,
            row_groups: pruned.row_groups,
            range: predicate.min_time..=predicate.max_time,
            metric_names: predicate.metric_names.as_deref().map(Arc::from),
            ids: predicate
                .trace_ids
                .as_ref()
                .map(|ids| IdTest::OneOf(Arc::new(ids.iter().copied().collect()))),
        })
    }

    /// Fails unless all rows belong to the tenant.
    pub(super) fn check_owner(
        &self,
        tenant: &TenantId,
        rows: &[RowRange],
    ) -> Result<(), BlockError> {
        let owned = self
            .tenant(tenant)
            .map_or(&[][..], |tenant| &tenant.row_groups);
        match rows
            .iter()
            .find(|range| !owned.contains(&(range.row_group as u32)))
        {
            Some(RowRange { row_group, .. }) => Err(BlockError::Request(format!(
                "row group {row_group} of {} is not {tenant}'s",
                self.path
            ))),
            None => Ok(()),
        }
    }

    fn tenant(&self, tenant: &TenantId) -> Option<&v1::TenantRows> {
        self.footer
            .block
            .tenants
            .iter()
            .find(|t| t.tenant == tenant.as_str())
    }

    /// Finds the tenant's rows that may match a predicate. It prunes by time, service, Bloom
    /// filters, and each column's minimum and maximum.
    pub async fn prune(
        &self,
        tenant: &TenantId,
        predicate: &Predicate,
    ) -> Result<PrunedRows, BlockError> {
        let footer = &self.footer;
        let layout = &footer.layout;
        let tenant = self.tenant(tenant);
        let rest_holds =
            |owner: Owner, key: &str| tenant.is_some_and(|t| rest_holds(t, owner, key));
        let mut stats = PruneStats::default();
        let granule_rows = footer.directory.granule_rows as usize;
        let mut row_groups = Vec::new();
        for &index in tenant.map(|t| &t.row_groups).into_iter().flatten() {
            let index = index as usize;
            let rows = footer.metadata().row_group(index).num_rows() as usize;
            stats.row_groups_total += 1;
            stats.granules_total += rows.div_ceil(granule_rows);
            row_groups.push(PlannedRowGroup::whole(index, rows, granule_rows));
        }
        stats.row_groups_by_time =
            self.drop_granules(&mut row_groups, &time_tests(layout.signal, predicate));
        if let Some(services) = &predicate.services {
            let test = Test::OneOf {
                column: "service_name",
                values: services.clone(),
            };
            stats.row_groups_by_service = self.drop_granules(&mut row_groups, &[test]);
        }
        let mut tests = Vec::new();
        let mut texts = Vec::from_iter(&predicate.tokens);
        for comparison in &predicate.comparisons {
            let resolved = Resolved::new(layout, &comparison.column, &rest_holds);
            if let (Op::Eq, Scalar::String(text)) = (comparison.op, &comparison.value)
                && resolved.is_indexed(|column| is_indexed(layout.signal, column))
            {
                texts.push(text);
            }
            tests.extend(resolved.test(comparison));
        }
        stats.row_groups_by_statistics = self.drop_granules(&mut row_groups, &tests);
        if let Some(ids) = &predicate.trace_ids {
            stats.row_groups_by_trace_id = self
                .indexes()
                .filter_by_traces(&mut row_groups, ids.clone())
                .await?;
        }
        stats.row_groups_by_tokens = self
            .indexes()
            .filter_by_texts(&mut row_groups, &predicate.needles, &texts)
            .await?;
        for row_group in &row_groups {
            stats.granules_kept += row_group.granules.iter().filter(|kept| **kept).count();
            stats.rows_selected += row_group
                .ranges(granule_rows)
                .iter()
                .map(Range::len)
                .sum::<usize>();
        }
        Ok(PrunedRows { stats, row_groups })
    }

    /// Returns the granules that pruning left, in the order of rows.
    pub fn granules(&self, plan: &PrunedRows) -> Vec<RowRange> {
        let granule_rows = self.footer.directory.granule_rows as usize;
        let of = |row_group: &PlannedRowGroup| {
            let rows = row_group.kept_granules(granule_rows).collect::<Vec<_>>();
            let index = row_group.index;
            rows.into_iter().map(move |rows| RowRange {
                row_group: index,
                rows,
            })
        };
        plan.row_groups.iter().flat_map(of).collect()
    }

    /// Plans a scan of exactly these rows, in their stored form. For metrics, a row is a series and
    /// has no per-sample columns. The ranges must belong to the tenant, be sorted and not be empty.
    pub fn plan_rows(
        &self,
        tenant: &TenantId,
        columns: &[Column],
        rows: &[RowRange],
    ) -> Result<ScanPlan, BlockError> {
        let footer = &self.footer;
        self.check_owner(tenant, rows)?;
        let owned = self.tenant(tenant);
        let rest_holds = |owner: Owner, key: &str| owned.is_some_and(|t| rest_holds(t, owner, key));
        let mapping = Mapping::by_rows(&footer.layout, columns, &rest_holds, true)
            .map_err(|e| e.at(&self.path))?;
        let mut row_groups: Vec<PlannedRowGroup> = Vec::new();
        let mut stats = PruneStats::default();
        for RowRange {
            row_group: index,
            rows,
        } in rows
        {
            stats.rows_selected += rows.len();
            let picked = match row_groups.last_mut().filter(|last| last.index == *index) {
                Some(last) => last.picked.get_or_insert_default(),
                None => {
                    let all = footer.metadata().row_group(*index).num_rows() as usize;
                    row_groups.push(PlannedRowGroup {
                        index: *index,
                        rows: all,
                        granules: vec![],
                        picked: None,
                    });
                    let Some(last) = row_groups.last_mut() else {
                        continue;
                    };
                    last.picked.get_or_insert_default()
                }
            };
            match picked.last_mut() {
                Some(last) if last.end == rows.start => last.end = rows.end,
                _ => picked.push(rows.clone()),
            }
        }
        for row_group in &mut row_groups {
            let all = 0..row_group.rows;
            if row_group.picked.as_deref() == Some(std::slice::from_ref(&all)) {
                row_group.picked = None;
                row_group.granules = vec![
                    true;
                    row_group
                        .rows
                        .div_ceil(footer.directory.granule_rows as usize)
                ];
            }
        }
        Ok(ScanPlan {
            stats,
            mapping,
            row_groups,
            range: i64::MIN..=i64::MAX,
            ids: None,
            metric_names: None,
            metadata: None,
            is_one_batch: false,
        })
    }

    /// Drops row groups and granules whose minimum and maximum rule out one of the conditions.
    /// Returns the number of dropped row groups.
    fn drop_granules(&self, row_groups: &mut Vec<PlannedRowGroup>, tests: &[Test]) -> usize {
        let before = row_groups.len();
        let metadata = self.footer.metadata();
        let granule_rows = self.footer.directory.granule_rows as usize;
        for test in tests {
            let leaf = leaf(&self.footer, test);
            row_groups.retain_mut(|row_group| {
                match (meet(&self.footer, row_group.index, leaf, test), leaf) {
                    (Meet::None, _) => return false,
                    (Meet::Some, Some(leaf)) => {
                        keep_granules(metadata, leaf, row_group, granule_rows, test)
                    }
                    (Meet::Some, None) | (Meet::All, _) => {}
                }
                row_group.any()
            });
        }
        before - row_groups.len()
    }

    /// Filters granules, which are in row order. Keeps a granule if its record and resource
    /// attributes may hold all tokens of at least one list. For metrics, numbers and booleans are
    /// tokenized as JSON text.
    pub async fn granules_with(
        &self,
        granules: Vec<RowRange>,
        any: &[Vec<String>],
    ) -> Result<Vec<RowRange>, BlockError> {
        let granule_rows = self.footer.directory.granule_rows.max(1) as usize;
        let mut row_groups: Vec<PlannedRowGroup> = Vec::new();
        for granule in &granules {
            let index = granule.row_group;
            if row_groups.last().is_none_or(|last| last.index != index) {
                let rows = self.footer.metadata().row_group(index).num_rows() as usize;
                let granules = vec![false; rows.div_ceil(granule_rows)];
                row_groups.push(PlannedRowGroup {
                    index,
                    rows,
                    granules,
                    picked: None,
                });
            }
            let kept = row_groups
                .last_mut()
                .and_then(|last| last.granules.get_mut(granule.rows.start / granule_rows));
            kept.into_iter().for_each(|kept| *kept = true);
        }
        let hashes = any.iter().map(|all| {
            all.iter()
                .map(|token| hash_token(token.as_bytes()))
                .collect()
        });
        self.indexes()
            .filter(
                &mut row_groups,
                FilterKind::Tokens,
                &hashes.collect::<Vec<_>>(),
            )
            .await?;
        let kept = |granule: &RowRange| {
            let row_group =
                row_groups.binary_search_by_key(&granule.row_group, |row_group| row_group.index);
            row_group.is_ok_and(|at| row_groups[at].granules[granule.rows.start / granule_rows])
        };
        Ok(granules.into_iter().filter(kept).collect())
    }
}

fn time_tests(signal: Signal, predicate: &Predicate) -> Vec<Test> {
    let (least, greatest) = match signal {
        Signal::Metrics => ("min_time", "max_time"),
        _ => (time_column(signal), time_column(signal)),
    };
    let test = |column: &'static str, op, value| Test::Compare {
        column: column.into(),
        op,
        value: Scalar::Int64(value),
    };
    let mut tests = Vec::new();
    if predicate.min_time > i64::MIN {
        tests.push(test(greatest, Op::Ge, predicate.min_time));
    }
    if predicate.max_time < i64::MAX {
        tests.push(test(least, Op::Le, predicate.max_time));
    }
    tests
}

/// Returns whether the `rest` column may hold this key for the tenant, given that the key has no
/// column of its own.
fn rest_holds(tenant: &v1::TenantRows, owner: Owner, key: &str) -> bool {
    let scope = match owner {
        Owner::Resource => v1::AttributeScope::Resource,
        Owner::Record => v1::AttributeScope::Record,
    } as i32;
    let known = tenant
        .attributes
        .binary_search_by(|a| (a.scope, a.key.as_str()).cmp(&(scope, key)));
    known.is_ok() || !tenant.attributes_complete
}

impl std::fmt::Debug for ScanPlan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ScanPlan")
            .field("stats", &self.stats)
            .finish_non_exhaustive()
    }
}

impl ScanPlan {
    /// Returns the schema of the scan's batches, which equals [`crate::schema`] for the requested
    /// columns.
    pub fn schema(&self) -> arrow_schema::SchemaRef {
        Arc::clone(self.mapping.schema())
    }
}
