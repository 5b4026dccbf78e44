//! What all roles must agree on about the object store: the names of blocks, the catalog's claim,
//! and when an object is durable.

use std::fs::File;
use std::io;
use std::path::Path;

use bonghwa_protocol::v1;
use prost::Message;

use crate::Catalog;

/// The key of the record with the catalog's claim on the bucket.
const CLAIM: &str = "bucket/claim";

impl Catalog {
    /// Returns the catalog's claim on the bucket. There is none before meta 0.2.0 has led.
    pub fn bucket_claim(&self) -> Option<v1::BucketClaim> {
        v1::BucketClaim::decode(self.records().get(CLAIM)?.clone()).ok()
    }

    /// Returns the record that stores the catalog's claim.
    pub fn bucket_claim_note(claim: &v1::BucketClaim) -> v1::Record {
        v1::Record {
            key: CLAIM.into(),
            value: claim.encode_to_vec().into(),
        }
    }
}

/// The parsed path of a block.
#[derive(Debug, PartialEq, Eq)]
pub enum ObjectName<'a> {
    /// A flushed block: `SIGNAL/l0/PARTITION/FROM-TO-RANDOM.parquet`.
    Flush {
        /// The partition's name.
        partition: &'a str,
        /// The block has the log positions after this one.
        from: u64,
        /// The block's last log position.
        to: u64,
    },
    /// A compacted block: `SIGNAL/lLEVEL/TENANT/SECONDS-COMPACTION-ORDINAL.parquet`.
    Compaction,
}

impl<'a> ObjectName<'a> {
    /// Returns `None` if Bonghwa gives no object such a path.
    pub fn parse(path: &'a str) -> Option<Self> {
        let [_signal, level, owner, file] = Vec::from_iter(path.split('/'))[..] else {
            return None;
        };
        let name = file.strip_suffix(".parquet")?;
        let level: u32 = level.strip_prefix('l')?.parse().ok()?;
        // The seconds of a compacted block may be negative, so split from the right.
        let [third, second, first] = Vec::from_iter(name.rsplitn(3, '-'))[..] else {
            return None;
        };

        if level == 0 {
            u64::from_str_radix(third, 16).ok()?;
            return Some(ObjectName::Flush {
                partition: owner,
                from: first.parse().ok()?,
                to: second.parse().ok()?,
            });
        }
        first.parse::<i64>().ok()?;
        u64::from_str_radix(second, 16).ok()?;
        third.parse::<u32>().ok()?;
        Some(ObjectName::Compaction)
    }
}

/// Syncs an object of a `file://` store, and its folders up to the store's root. The crate
/// `object_store` does not. The root must be durable already.
pub fn sync_object(root: &Path, object: &str) -> io::Result<()> {
    let file = root.join(object);
    for path in file.ancestors().take_while(|path| path.starts_with(root)) {
        File::open(path)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names() {
        let flush = ObjectName::Flush {
            partition: "logs-0001",
            from: 4,
            to: 9,
        };
        let compaction = || Some(ObjectName::Compaction);
        for (path, expected) in [
            (
                "logs/l0/logs-0001/00000000000000000004-00000000000000000009-0a1b2c3d.parquet",
                Some(flush),
            ),
            (
                "logs/l1/a/1767225600-00000000deadbeef-0003.parquet",
                compaction(),
            ),
            (
                "logs/l2/a/-7200-00000000deadbeef-0003.parquet",
                compaction(),
            ),
            ("logs/l1/a/notes.txt", None),
            ("logs/l1/a/notes.parquet", None),
            ("logs/readme/a/1-2-3.parquet", None),
            ("logs/l0/logs-0001/0-0-9-0a.parquet", None),
            ("logs/l0/logs-0001/0-9-0a1b2c3d.parquet.tmp", None),
            ("logs/l0/logs-0001/x/0-9-0a.parquet", None),
        ] {
            assert_eq!(ObjectName::parse(path), expected, "{path}");
        }
    }
}
