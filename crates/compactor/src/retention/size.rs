//! Retention by size: drops the oldest blocks, of any tenant and signal, until the rest fits.

use std::path::Path;
use std::sync::Arc;

use bonghwa_cluster::{Catalog, seam};
use bonghwa_model::Signal;
use bonghwa_protocol::v1;

use crate::{CompactorError, CompactorOptions, Job, Storage, Work};

/// Returns the jobs that bring the blocks below `max_bytes`.
pub(crate) fn over_limit(catalog: &Catalog, options: &CompactorOptions) -> Vec<Job> {
    let Some(limit) = options.retention.max_bytes() else {
        return Vec::new();
    };
    drop_oldest(
        catalog,
        options,
        stored_bytes(catalog).saturating_sub(limit),
    )
}

/// Returns the jobs that bring the free space up to `min_free_bytes`.
pub(crate) async fn short_of_space(
    catalog: &Arc<Catalog>,
    storage: &Storage,
    options: &CompactorOptions,
) -> Result<Vec<Job>, CompactorError> {
    let (Some(wanted), Some(root)) = (options.retention.min_free_bytes(), &storage.local_root)
    else {
        return Ok(Vec::new());
    };
    let (of, directory) = (catalog.clone(), root.clone());
    let free = seam::blocking(move || free_bytes(&of, &directory)).await;
    let path = root.display().to_string();
    let free = match free {
        Some(free) => free.map_err(|source| CompactorError::FreeSpace { path, source })?,
        None => return Err(CompactorError::Stopped { path }),
    };
    // The setting is a mistake, or something else fills the disk. No block is given up for that.
    let (missing, stored) = (wanted.saturating_sub(free), stored_bytes(catalog));
    if missing > stored {
        return Err(CompactorError::NoSpaceToGain {
            wanted,
            free,
            stored,
        });
    }
    Ok(drop_oldest(catalog, options, missing))
}

fn stored_bytes(catalog: &Catalog) -> u64 {
    catalog.blocks().map(|block| block.bytes).sum()
}

/// Returns the free space once the garbage is deleted. Otherwise each run within the grace period
/// would drop more blocks.
fn free_bytes(catalog: &Catalog, root: &Path) -> std::io::Result<u64> {
    let garbage = catalog
        .garbage()
        .filter_map(|(path, _)| root.join(path).metadata().ok());
    let garbage: u64 = garbage.map(|file| file.len()).sum();
    let disk = rustix::fs::statvfs(root)?;
    Ok(disk
        .f_bavail
        .saturating_mul(disk.f_frsize)
        .saturating_add(garbage))
}

/// Plans to drop at least this many bytes. A block is as old as its newest row.
fn drop_oldest(catalog: &Catalog, options: &CompactorOptions, mut bytes: u64) -> Vec<Job> {
    if bytes == 0 {
        return Vec::new();
    }
    let newest = |block: &v1::Block| block.tenants.iter().map(|rows| rows.max_time).max();
    let mut blocks = Vec::from_iter(catalog.blocks());
    blocks.sort_by_key(|&block| (newest(block), &block.path));
    blocks.retain(|block| {
        let is_dropped = bytes > 0;
        bytes = bytes.saturating_sub(block.bytes);
        is_dropped
    });

    let mut jobs = Vec::new();
    for signal in Signal::ALL {
        let own = blocks
            .iter()
            .filter(|block| block.model_signal() == Ok(signal));
        let own = Vec::from_iter(own.map(|block| Arc::clone(block)));
        jobs.extend(own.chunks(options.job_blocks.max(1)).map(|some| Job {
            work: Work::Expire,
            signal,
            lease: format!("compaction/{signal}/expired"),
            level: 1,
            window: options.window(1),
            blocks: some.to_vec(),
        }));
    }
    jobs
}
