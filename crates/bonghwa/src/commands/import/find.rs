//! Finds the blocks in a directory, and warns about all data that the import leaves out.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use bonghwa_tsdb::Meta;

const SNAPSHOT: &str =
    "take a snapshot (POST /api/v1/admin/tsdb/snapshot), and import DATA/snapshots/NAME";

pub struct Found {
    /// The blocks, in the order of their creation.
    pub blocks: Vec<(PathBuf, Meta)>,
    /// The time range of all blocks, in Unix milliseconds.
    pub range: Range<i64>,
    /// The number of blocks without a readable `meta.json`.
    pub unreadable: usize,
}

/// Finds the blocks in a snapshot, a data directory or a block's directory. `labels` are the values
/// of `--label`.
pub fn blocks(dir: &Path, labels: &[(String, String)]) -> Result<Found> {
    let (mut blocks, mut unreadable) = (Vec::new(), 0);
    for path in if is_block(dir) {
        vec![dir.into()]
    } else {
        block_dirs(dir)?
    } {
        match Meta::read(&path) {
            Ok(meta) => blocks.push((path, meta)),
            Err(error) => {
                eprintln!("skipped the block {}: {error}", path.display());
                unreadable += 1;
            }
        }
    }
    // A replaced block lacks the newer tombstones, so it could bring deleted samples back.
    let replaced: BTreeSet<String> = blocks
        .iter()
        .flat_map(|(_, meta)| meta.parents())
        .cloned()
        .collect();
    for (path, _) in blocks.extract_if(.., |(_, meta)| replaced.contains(&meta.ulid)) {
        eprintln!(
            "skipped the block {}: a compacted block has its samples",
            path.display()
        );
    }
    let external: BTreeSet<_> = blocks
        .iter()
        .flat_map(|(_, meta)| meta.external_labels())
        .collect();
    for (name, value) in external {
        if !labels
            .iter()
            .any(|label| (&label.0, &label.1) == (name, value))
        {
            eprintln!(
                "warning: an external label in meta.json is not added. To add it, use --label {name}={value}"
            );
        }
    }
    let ranges = blocks.iter().map(|(_, meta)| meta.min_time..meta.max_time);
    let Some(range) = ranges.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end)) else {
        bail!(
            "{} has no readable blocks. In Prometheus, {SNAPSHOT}",
            dir.display()
        );
    };
    if dir.join("wal").exists() {
        eprintln!(
            "warning: the write-ahead log is not imported. It has the samples after {}. To include them, {SNAPSHOT}",
            super::show_time(range.end)
        );
    }
    if dir.join("wbl").exists() {
        eprintln!(
            "warning: recent out-of-order samples are not imported. Import again after the next compaction"
        );
    }
    Ok(Found {
        blocks,
        range,
        unreadable,
    })
}

fn block_dirs(dir: &Path) -> Result<Vec<PathBuf>> {
    let paths = dir
        .read_dir()
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let paths: BTreeSet<PathBuf> =
        paths.with_context(|| format!("cannot read the directory {}", dir.display()))?;
    let mut blocks = Vec::new();
    for path in paths.into_iter().filter(|path| path.is_dir()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_ulid = name.len() == 26 && name.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if name.contains(".tmp") {
            eprintln!(
                "skipped {}: Prometheus has not finished writing or deleting it",
                path.display()
            );
        } else if is_ulid || is_block(&path) {
            blocks.push(path);
        } else if !["wal", "wbl", "chunks_head"].contains(&&*name) {
            eprintln!(
                "skipped {}: it is not a block. If it contains blocks, import them separately",
                path.display()
            );
        }
    }
    Ok(blocks)
}

fn is_block(dir: &Path) -> bool {
    dir.join("meta.json").exists() || dir.join("index").is_file()
}
