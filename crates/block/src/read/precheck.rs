//! Rules out a block before its footer is loaded. A search for a rare value rules out most blocks,
//! and their footers would take most of its time. The catalog says where the indexes are, so a few
//! small reads are enough.

use std::sync::Arc;

use bonghwa_model::{Kind, TenantId};
use bonghwa_protocol::v1;
use object_store::ObjectStore;

use super::indexes::Indexes;
use super::object::ObjectReader;
use super::plan::PlannedRowGroup;
use super::{Comparison, FooterCache, Op, Predicate, PruneStats, Scalar, parse_path};
use crate::checksums::Checksums;
use crate::index::Pointer;
use crate::index::traces::{CHECKED_LINE, line_range, may_hold};
use crate::{AttributeScope, BlockError, Column};

/// Returns the subset of the given trace ids that a block may hold. This takes one read, of only a
/// few bytes for a single id.
pub(super) async fn possible_traces(
    store: &Arc<dyn ObjectStore>,
    block: &v1::Block,
    footers: &FooterCache,
    ids: &[[u8; 16]],
) -> Result<Vec<[u8; 16]>, BlockError> {
    let Some(filter) = block.trace_filter.filter(|filter| filter.lines > 0) else {
        return Ok(ids.to_vec());
    };
    let range = match ids {
        [id] => line_range(filter, id),
        _ => filter.offset..filter.offset + u64::from(filter.lines) * CHECKED_LINE,
    };
    let mut object = ObjectReader::new(store.clone(), parse_path(&block.path)?);
    object.cache = footers.ranges.clone();
    let bytes = object.read(range.clone()).await?;
    let is_possible = |id: &[u8; 16]| {
        let start = line_range(filter, id).start;
        may_hold(
            &bytes[(start - range.start) as usize..][..CHECKED_LINE as usize],
            start,
            id,
        )
    };
    Ok(ids.iter().copied().filter(is_possible).collect())
}

/// Returns pruning statistics if the indexes prove that none of the tenant's rows match. Returns
/// `None` if the block must be opened, or if its footer is cached.
pub(super) async fn rule_out(
    store: &Arc<dyn ObjectStore>,
    block: &v1::Block,
    footers: &FooterCache,
    tenant: &TenantId,
    predicate: &Predicate,
) -> Result<Option<PruneStats>, BlockError> {
    let location = block
        .directory
        .filter(|_| block.signal() != v1::Signal::Metrics);
    let rows = block
        .tenants
        .iter()
        .find(|rows| rows.tenant == tenant.as_str());
    let Some((location, rows)) = location.zip(rows) else {
        return Ok(None);
    };
    let (mut texts, mut ids) = (Vec::new(), None);
    // Each row group has its own token index and trace-id filter. If time or service rule out some
    // row groups, it is cheaper to load the footer, which shows which ones.
    if covers(predicate, rows) {
        texts.extend(
            predicate.tokens.iter().chain(
                predicate
                    .comparisons
                    .iter()
                    .filter_map(|c| indexed_text(c, rows)),
            ),
        );
        ids = predicate
            .trace_ids
            .clone()
            .filter(|ids| block.trace_filter.is_none() && ids.len() <= Predicate::MANY_TRACE_IDS);
    }
    if texts.is_empty() && ids.is_none() && predicate.needles.is_empty() || footers.has(block) {
        return Ok(None);
    }
    let mut object = ObjectReader::new(store.clone(), parse_path(&block.path)?);
    object.cache = footers.ranges.clone();
    object.checksums = Some(Arc::new(Checksums::unloaded(location.checksums_offset)));
    let v1::DirectoryLocation {
        offset,
        length,
        checksum,
        ..
    } = location;
    let directory = Pointer {
        offset,
        length,
        checksum,
    }
    .read(&object.read(offset..offset + length).await?);
    let directory = &directory.map_err(|error| error.at(&object.path))?;
    // Row counts are in the footer, and only granules matter here. So each granule counts as one
    // row.
    let whole = |index: &u32| {
        PlannedRowGroup::whole(*index as usize, directory.granules(*index as usize), 1)
    };
    let mut row_groups = Vec::from_iter(rows.row_groups.iter().map(whole));
    if !row_groups.iter().all(PlannedRowGroup::any) {
        return Ok(None);
    }
    let mut stats = PruneStats {
        row_groups_total: row_groups.len(),
        granules_total: row_groups
            .iter()
            .map(|row_group| row_group.granules.len())
            .sum(),
        ..Default::default()
    };
    let indexes = Indexes {
        object: &object,
        directory,
        size: block.bytes,
    };
    if let Some(ids) = ids {
        stats.row_groups_by_trace_id = indexes.filter_by_traces(&mut row_groups, ids).await?;
    }
    stats.row_groups_by_tokens = indexes
        .filter_by_texts(&mut row_groups, &predicate.needles, &texts)
        .await?;
    Ok(row_groups.is_empty().then_some(stats))
}

/// Returns whether a predicate allows all times and all services of these rows.
fn covers(predicate: &Predicate, rows: &v1::TenantRows) -> bool {
    // An empty list in the catalog means that it was too long to keep.
    let has_all = |wanted: &Vec<String>| {
        !rows.services.is_empty() && rows.services.iter().all(|s| wanted.contains(s))
    };
    predicate.min_time <= rows.min_time
        && rows.max_time <= predicate.max_time
        && predicate.services.as_ref().is_none_or(has_all)
}

/// Returns the text that an attribute must equal, if the catalog shows that all its values are
/// texts. The token index has every text.
fn indexed_text<'a>(comparison: &'a Comparison, rows: &v1::TenantRows) -> Option<&'a String> {
    let Comparison {
        column: Column::Attribute { scope, key, .. },
        op: Op::Eq,
        value: Scalar::String(text),
    } = comparison
    else {
        return None;
    };
    let has_only_texts = |scope: v1::AttributeScope| {
        let listed = rows
            .attributes
            .binary_search_by(|a| (a.scope, a.key.as_str()).cmp(&(scope as i32, key)));
        let others = !(Kind::Str.bit() | Kind::Null.bit());
        listed.map_or(rows.attributes_complete, |at| {
            rows.attributes[at].kinds & others == 0
        })
    };
    let is_indexed = (*scope == AttributeScope::Resource
        || has_only_texts(v1::AttributeScope::Record))
        && (*scope == AttributeScope::Record || has_only_texts(v1::AttributeScope::Resource));
    is_indexed.then_some(text)
}
