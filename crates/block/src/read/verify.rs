//! Checks every byte of a block against its checksums.

use std::sync::Arc;

use bonghwa_model::{Signal, TenantId};
use bonghwa_protocol::v1;
use futures::TryStreamExt;
use object_store::{ObjectStore, ObjectStoreExt};

use super::footer::{Footer, parse_path};
use super::object::ObjectReader;
use crate::{BlockError, BlockReader, Column, FooterCache, Predicate, ScanRequest, base_columns};

/// The number of bytes that are read and verified at a time.
const STEP: u64 = 4 << 20;

/// The result of verifying an undamaged block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verified {
    /// Every byte matches its checksum.
    Whole,
    /// The block has no checksums, because release dbd358c wrote it. All its rows were decoded
    /// without error.
    WithoutChecksums,
}

/// Reads a whole block from the store and verifies it. Returns [`BlockError::Damaged`] if it is
/// damaged.
pub async fn verify(store: &Arc<dyn ObjectStore>, path: &str) -> Result<Verified, BlockError> {
    let path = parse_path(path)?;
    let size = store
        .head(&path)
        .await
        .map_err(|error| BlockError::store(&path, error))?
        .size;
    let footer = Footer::load(store.clone(), &path, size).await?;
    let Some(checksums) = footer.checksums else {
        decode(
            store,
            footer.layout.signal,
            v1::Block {
                path: path.to_string(),
                bytes: size,
                ..footer.block
            },
        )
        .await?;
        return Ok(Verified::WithoutChecksums);
    };
    let mut object = ObjectReader::new(store.clone(), path);
    object.checksums = Some(checksums.clone());
    for start in (0..checksums.covered).step_by(STEP as usize) {
        object
            .read(start..checksums.covered.min(start + STEP))
            .await?;
    }
    Ok(Verified::Whole)
}

/// Decodes every row. Without checksums, this is the only way to find damage.
async fn decode(
    store: &Arc<dyn ObjectStore>,
    signal: Signal,
    block: v1::Block,
) -> Result<(), BlockError> {
    let reader = BlockReader::open(store.clone(), Arc::new(block), &FooterCache::new(0)).await?;
    for rows in &reader.block().tenants {
        let tenant = TenantId::new(&rows.tenant)
            .map_err(|error| BlockError::damaged(&reader.path, error))?;
        let columns = base_columns(signal)
            .iter()
            .map(|column| Column::Base(column.name))
            .collect();
        let plan = reader
            .plan(&ScanRequest {
                tenant,
                columns,
                predicate: Predicate::default(),
            })
            .await?;
        let mut batches = reader.scan(plan);
        while batches.try_next().await?.is_some() {}
    }
    Ok(())
}
