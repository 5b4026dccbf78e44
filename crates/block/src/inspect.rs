//! Reports what a block holds and how it is stored, for `bonghwa block inspect`.

use std::collections::BTreeMap;
use std::sync::Arc;

use object_store::{ObjectStore, ObjectStoreExt};
use serde::Serialize;

use crate::BlockError;
use crate::index::FilterKind;
use crate::index::traces::CHECKED_LINE;
use crate::read::{Footer, parse_path};

/// A report on a block's content and storage layout.
#[derive(Clone, Debug, Serialize)]
pub struct Inspection {
    /// The block's path in the object store.
    pub path: String,
    /// Version of the block's layout.
    pub version: u32,
    /// The signal: `logs`, `metrics` or `traces`.
    pub signal: String,
    /// The compaction level. It is 0 for a block that a flush wrote.
    pub level: u32,
    /// The partition that was flushed.
    pub partition: String,
    /// The position in the partition's log after which the block's rows start.
    pub from: u64,
    /// The last position in the partition's log that the block covers.
    pub to: u64,
    /// The object's size in bytes.
    pub bytes: u64,
    /// The number of Parquet rows.
    pub rows: u64,
    /// The size of the filters in bytes, by kind.
    pub index_bytes: BTreeMap<String, u64>,
    /// Bytes of the footer, the page index and all else that is neither column nor filter.
    pub footer_bytes: u64,
    /// Rows per granule.
    pub granule_rows: u32,
    /// The tenants that have rows in the block.
    pub tenants: Vec<TenantInspection>,
    /// A report on each column.
    pub columns: Vec<ColumnInspection>,
    /// A report on each row group.
    pub row_groups: Vec<RowGroupInspection>,
}

/// A report on one tenant's rows in a block.
#[derive(Clone, Debug, Serialize)]
pub struct TenantInspection {
    /// The tenant's name.
    pub tenant: String,
    /// The indexes of the tenant's row groups.
    pub row_groups: Vec<u32>,
    /// The number of Parquet rows.
    pub rows: u64,
    /// The number of log records, spans or samples.
    pub items: u64,
    /// The time of the tenant's earliest row, in Unix nanoseconds.
    pub min_time: i64,
    /// The time of the tenant's latest row, in Unix nanoseconds.
    pub max_time: i64,
    /// The tenant's service names. Empty if there are too many to list.
    pub services: Vec<String>,
    /// The number of attribute keys.
    pub attributes: usize,
}

/// A column of a block.
#[derive(Clone, Debug, Serialize)]
pub struct ColumnInspection {
    /// The column's name.
    pub name: String,
    /// The column's Arrow type.
    pub data_type: String,
    /// The encodings of the column's pages.
    pub encodings: Vec<String>,
    /// The number of data pages, if the page index has it.
    pub pages: usize,
    /// The compressed size in bytes.
    pub compressed_bytes: i64,
    /// Bytes before compression.
    pub uncompressed_bytes: i64,
    /// Bytes in the file per log record, span or sample.
    pub bytes_per_item: f64,
}

/// A row group of a block.
#[derive(Clone, Debug, Serialize)]
pub struct RowGroupInspection {
    /// The number of Parquet rows.
    pub rows: i64,
    /// The compressed size in bytes.
    pub compressed_bytes: i64,
    /// The number of granules in the row group.
    pub granules: u64,
}

/// Describes a block from its footer; reads no rows.
pub async fn inspect(store: &Arc<dyn ObjectStore>, path: &str) -> Result<Inspection, BlockError> {
    let location = parse_path(path)?;
    let size = store
        .head(&location)
        .await
        .map_err(|e| BlockError::store(&location, e))?
        .size;
    let footer = Footer::load(Arc::clone(store), &location, size).await?;
    let block = &footer.block;
    let items: u64 = block.tenants.iter().map(|t| t.items).sum();
    let mut index_bytes = BTreeMap::from_iter(
        footer
            .directory
            .grams
            .iter()
            .map(|grams| ("grams".to_owned(), grams.size())),
    );
    index_bytes.extend(
        block
            .trace_filter
            .map(|filter| ("trace_ids".into(), u64::from(filter.lines) * CHECKED_LINE)),
    );
    for filter in footer.directory.row_groups.iter().flat_map(|r| &r.filters) {
        let kind = match filter.kind() {
            FilterKind::Tokens => "tokens",
            FilterKind::TraceIds => "trace_ids",
            FilterKind::Unknown => "unknown",
        };
        *index_bytes.entry(kind.to_owned()).or_insert(0) += filter.size();
    }
    let columns = columns(&footer, items);
    let stored: u64 = columns
        .iter()
        .map(|c| c.compressed_bytes as u64)
        .sum::<u64>()
        + index_bytes.values().sum::<u64>();
    let granule_rows = u64::from(footer.directory.granule_rows.max(1));
    Ok(Inspection {
        path: path.to_owned(),
        version: block.version,
        signal: footer.layout.signal.to_string(),
        level: block.level,
        partition: block.partition.clone(),
        from: block.from,
        to: block.to,
        bytes: size,
        rows: block.tenants.iter().map(|t| t.rows).sum(),
        footer_bytes: size.saturating_sub(stored),
        index_bytes,
        granule_rows: footer.directory.granule_rows,
        tenants: block.tenants.iter().map(tenant).collect(),
        columns,
        row_groups: footer
            .metadata()
            .row_groups()
            .iter()
            .map(|r| RowGroupInspection {
                rows: r.num_rows(),
                compressed_bytes: r.compressed_size(),
                granules: (r.num_rows() as u64).div_ceil(granule_rows),
            })
            .collect(),
    })
}

fn tenant(rows: &bonghwa_protocol::v1::TenantRows) -> TenantInspection {
    TenantInspection {
        tenant: rows.tenant.clone(),
        row_groups: rows.row_groups.clone(),
        rows: rows.rows,
        items: rows.items,
        min_time: rows.min_time,
        max_time: rows.max_time,
        services: rows.services.clone(),
        attributes: rows.attributes.len(),
    }
}

fn columns(footer: &Footer, items: u64) -> Vec<ColumnInspection> {
    let schema = footer.metadata().file_metadata().schema_descr();
    let mut columns = Vec::new();
    for leaf in 0..schema.num_columns() {
        let field = footer.layout.schema.field(schema.get_column_root_idx(leaf));
        let mut column = ColumnInspection {
            name: field.name().clone(),
            data_type: field.data_type().to_string(),
            encodings: Vec::new(),
            pages: 0,
            compressed_bytes: 0,
            uncompressed_bytes: 0,
            bytes_per_item: 0.0,
        };
        for chunk in footer
            .metadata()
            .row_groups()
            .iter()
            .map(|r| r.column(leaf))
        {
            column.compressed_bytes += chunk.compressed_size();
            column.uncompressed_bytes += chunk.uncompressed_size();
            column
                .encodings
                .extend(chunk.encodings().map(|e| e.to_string()));
        }
        let offsets = footer.metadata().offset_index().into_iter().flatten();
        column.pages = offsets
            .filter_map(|columns| columns.get(leaf))
            .map(|pages| pages.page_locations().len())
            .sum();
        column.encodings.sort();
        column.encodings.dedup();
        column.bytes_per_item = column.compressed_bytes as f64 / items.max(1) as f64;
        columns.push(column);
    }
    columns
}
