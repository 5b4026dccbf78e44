//! The RocksDB database for the groups' state: families, votes, trim points and snapshots. It is
//! small and rarely written.

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Deref;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType, DBRecoveryMode,
    DBWithThreadMode, LogLevel, MultiThreaded, Options, WriteBatch,
};

use crate::Error;
use crate::space::Space;

pub(crate) type Db = DBWithThreadMode<MultiThreaded>;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// The database. It is written only through [`States::put`].
pub(crate) struct States {
    db: Db,
    /// A file with the sequence number of the last synced write. RocksDB treats any damage in its
    /// write-ahead log as an incomplete last write, and drops everything after it. At startup, this
    /// number shows whether RocksDB dropped synced writes. An outdated number causes no false
    /// alarm, so the file is not synced.
    synced: Mutex<File>,
    pub space: Arc<Space>,
}

impl Deref for States {
    type Target = Db;

    fn deref(&self) -> &Db {
        &self.db
    }
}

impl States {
    /// Writes a batch. With `sync`, this batch and all earlier batches are durable when the call
    /// returns.
    pub fn put(&self, batch: WriteBatch, sync: bool) -> io::Result<()> {
        let synced = self.synced.lock();
        self.space.retry_while_full(|| {
            if !batch.is_empty() {
                self.db
                    .write(WriteBatch::from_data(batch.data()))
                    .map_err(as_io)?;
            }
            if sync {
                self.db.flush_wal(true).map_err(as_io)?;
                synced.write_all_at(&self.db.latest_sequence_number().to_le_bytes(), 0)?;
            }
            Ok(())
        })
    }
}

/// Converts a RocksDB error to an I/O error. A full disk is temporary: writes fail until RocksDB
/// recovers by itself.
fn as_io(error: rocksdb::Error) -> io::Error {
    let is_full = ["No space left", "quota exceeded"]
        .iter()
        .any(|cause| error.as_ref().contains(cause));
    io::Error::new(
        if is_full {
            io::ErrorKind::StorageFull
        } else {
            io::ErrorKind::Other
        },
        error,
    )
}

/// Opens the database. Fails if the database has lost a synced write.
pub(crate) fn open(path: &Path) -> Result<States, Error> {
    let (db, place) = (open_db(path)?, path.display().to_string());
    let synced = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path.join("synced"));
    let (synced, mut last) = (synced.map_err(|e| Error::storage(&place, e))?, [0; 8]);
    if synced.read_exact_at(&mut last, 0).is_ok()
        && u64::from_le_bytes(last) > db.latest_sequence_number()
    {
        let what = "the database of votes and trim points lost its last writes";
        return Err(Error::corrupt(&place, None, what.to_owned()));
    }
    Ok(States {
        db,
        synced: Mutex::new(synced),
        space: Space::open(path).map_err(|e| Error::storage(&place, e))?,
    })
}

/// Opens the database with its existing column families.
fn open_db(path: &Path) -> Result<Db, Error> {
    let place = path.display().to_string();
    std::fs::create_dir_all(path).map_err(|e| Error::storage(&place, e))?;
    let options = options();
    let names = if path.join("CURRENT").exists() {
        Db::list_cf(&options, path).map_err(|e| Error::storage(&place, e))?
    } else {
        vec![rocksdb::DEFAULT_COLUMN_FAMILY_NAME.to_owned()]
    };
    let families = names
        .into_iter()
        .map(|name| ColumnFamilyDescriptor::new(name, options.clone()));
    Db::open_cf_descriptors(&options, path, families).map_err(|e| {
        match ["lock file", "lock hold"]
            .iter()
            .any(|said| e.as_ref().contains(said))
        {
            true => Error::InUse { place },
            false => Error::storage(&place, e),
        }
    })
}

fn options() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    // Tolerate an incomplete last write. It is normal after a crash, and was never acknowledged.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_recycle_log_file_num(1);
    options.set_max_total_wal_size(16 * MIB as u64);
    options.set_max_open_files(64);
    options.set_avoid_unnecessary_blocking_io(true);
    options.set_manifest_preallocation_size(64 * KIB);
    options.set_log_level(LogLevel::Warn);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(4 * MIB);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.set_skip_stats_update_on_db_open(true);
    options.set_compression_type(DBCompressionType::None);
    options.set_write_buffer_size(4 * MIB);
    options.set_arena_block_size(64 * KIB);
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(&Cache::new_lru_cache(MIB));
    options.set_block_based_table_factory(&table);
    options
}
