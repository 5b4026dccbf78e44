//! Opens the files in a block's directory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::file::CheckedFile;
use crate::{ChunkRef, Error, Index, Point, Result, Series, Tombstones, chunk};

const CHUNKS_MAGIC: u32 = 0x85BD_40DD;

/// The content of a block's `meta.json`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Meta {
    /// The block's id.
    pub ulid: String,
    /// The start of the block, in Unix milliseconds.
    pub min_time: i64,
    /// The end of the block, in Unix milliseconds. All samples are older.
    pub max_time: i64,
    version: u8,
    #[serde(default)]
    compaction: Compaction,
    #[serde(default)]
    thanos: Thanos,
}

#[derive(Default, Deserialize)]
struct Compaction {
    #[serde(default)]
    parents: Vec<Parent>,
}

#[derive(Deserialize)]
struct Parent {
    ulid: String,
}

#[derive(Default, Deserialize)]
struct Thanos {
    labels: Option<BTreeMap<String, String>>,
}

impl Meta {
    /// Reads the file from a block's directory.
    pub fn read(dir: &Path) -> Result<Self> {
        in_file("meta.json", || {
            let meta: Meta =
                serde_json::from_reader(BufReader::new(File::open(dir.join("meta.json"))?))?;
            if meta.version != 1 {
                return Err(Error::Unsupported("format version", meta.version));
            }
            if meta.min_time >= meta.max_time {
                return Err(Error::Damaged("minTime is not before maxTime"));
            }
            Ok(meta)
        })
    }

    /// Returns the ids of the blocks that this block replaces.
    pub fn parents(&self) -> impl Iterator<Item = &String> {
        self.compaction
            .parents
            .iter()
            .map(|parent| &parent.ulid)
            .filter(|ulid| **ulid != self.ulid)
    }

    /// Returns the external labels that Thanos has recorded. They are not in the index.
    pub fn external_labels(&self) -> impl Iterator<Item = (&String, &String)> {
        self.thanos.labels.iter().flatten()
    }
}

/// An open block.
pub struct Block {
    dir: PathBuf,
    index: Index<File>,
    tombstones: Tombstones,
    /// The most recently used chunk file, with its name.
    chunks: Option<(String, CheckedFile<File>)>,
}

impl Block {
    /// Opens a block. Damaged tombstones are an error, because deleted samples must not come back.
    pub fn open(dir: &Path) -> Result<Self> {
        let index = in_file("index", || Index::open(File::open(dir.join("index"))?))?;
        let tombstones = in_file("tombstones", || match File::open(dir.join("tombstones")) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Tombstones::default()),
            file => Tombstones::read(file?),
        })?;
        Ok(Block {
            dir: dir.into(),
            index,
            tombstones,
            chunks: None,
        })
    }

    /// Returns the block's index.
    pub fn index(&self) -> &Index<File> {
        &self.index
    }

    /// Reads a series, as [`Index::series`] does.
    pub fn series(&mut self, number: usize) -> Result<Series> {
        in_file("index", || self.index.series(number))
    }

    /// Calls `emit` with each sample of a chunk, except for deleted samples.
    pub fn read(
        &mut self,
        series: &Series,
        chunk: &ChunkRef,
        mut emit: impl FnMut(Point),
    ) -> Result<()> {
        let name = format!("chunks/{:06}", (chunk.position >> 32) + 1);
        in_file(&name, || {
            let open = match self.chunks.take() {
                Some(open) if open.0 == name => open,
                _ => (
                    name.clone(),
                    CheckedFile::open(File::open(self.dir.join(&name))?, CHUNKS_MAGIC, 1)?,
                ),
            };
            // The length of a chunk does not count the byte that names its encoding.
            let bytes = self
                .chunks
                .insert(open)
                .1
                .entry(chunk.position & 0xffff_ffff, 1)?;
            let deleted = self.tombstones.of(series.id);
            chunk::decode(&bytes, |point| {
                if !deleted.iter().any(|range| range.contains(&point.time())) {
                    emit(point);
                }
            })
        })
    }
}

fn in_file<T>(name: &str, read: impl FnOnce() -> Result<T>) -> Result<T> {
    read().map_err(|error| Error::InFile(name.into(), error.into()))
}
