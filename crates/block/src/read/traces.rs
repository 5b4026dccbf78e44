//! Looks up trace ids in a block before its footer is loaded.

use std::sync::Arc;

use bonghwa_protocol::v1;
use object_store::ObjectStore;

use super::object::ObjectReader;
use super::{FooterCache, parse_path};
use crate::BlockError;
use crate::index::traces::{CHECKED_LINE, line_range, may_hold};

/// Returns the subset of the given trace ids that a block may hold. This takes one read, of only a few bytes for a
/// single id.
pub async fn possible_traces(
    store: &Arc<dyn ObjectStore>,
    block: &v1::Block,
    footers: &FooterCache,
    ids: &[[u8; 16]],
) -> Result<Vec<[u8; 16]>, BlockError> {
    let Some(filter) = block.trace_filter.filter(|filter| filter.lines > 0) else { return Ok(ids.to_vec()) };
    let range = match ids {
        [id] => line_range(filter, id),
        _ => filter.offset..filter.offset + u64::from(filter.lines) * CHECKED_LINE,
    };
    let mut object = ObjectReader::new(store.clone(), parse_path(&block.path)?);
    object.cache = footers.ranges.clone();
    let bytes = object.read(range.clone()).await?;
    let is_possible = |id: &[u8; 16]| {
        let start = line_range(filter, id).start;
        may_hold(&bytes[(start - range.start) as usize..][..CHECKED_LINE as usize], start, id)
    };
    Ok(ids.iter().copied().filter(is_possible).collect())
}
