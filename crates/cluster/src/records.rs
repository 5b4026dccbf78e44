//! The records of a catalog: small values that roles keep in meta, by key.

use std::ops::Bound;

use bonghwa_protocol::v1;
use imbl::OrdMap;
use prost::bytes::Bytes;

/// The key prefix of the records that describe damaged blocks. The block's path follows it.
const DAMAGED: &str = "damaged/";

/// The key prefix of the records that mark full disks. The node's id follows it.
pub(crate) const FULL: &str = "full/";

impl crate::Catalog {
    /// Returns whether a node has reported that its disk is full.
    pub fn has_full_disk(&self, node: u64) -> bool {
        self.records().get(&format!("{FULL}{node}")).is_some()
    }

    /// Returns the record that sets or clears a node's report of a full disk.
    pub fn disk_note(node: u64, is_full: bool) -> v1::Record {
        v1::Record {
            key: format!("{FULL}{node}"),
            value: if is_full { "full" } else { "" }.into(),
        }
    }

    /// Returns the path of each block that a compactor found damaged, and a message about the
    /// damage.
    pub fn damaged_blocks(&self) -> impl Iterator<Item = (&str, &str)> {
        let notes = self.records().under(DAMAGED.into());
        notes.map(|(key, what)| {
            (
                &key[DAMAGED.len()..],
                str::from_utf8(what).unwrap_or_default(),
            )
        })
    }

    /// Returns the record that sets or clears a block's damage note.
    pub fn damage_note(path: &str, damage: Option<String>) -> v1::Record {
        v1::Record {
            key: format!("{DAMAGED}{path}"),
            value: damage.unwrap_or_default().into(),
        }
    }
}

/// All records at one version of the catalog.
#[derive(Clone, Default)]
pub struct Records {
    values: OrdMap<String, Bytes>,
    bytes: usize,
}

impl Records {
    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&Bytes> {
        self.values.get(key)
    }

    /// Returns the records whose keys begin with a prefix, in the order of their keys.
    pub fn under(&self, prefix: String) -> impl Iterator<Item = (&String, &Bytes)> {
        let from = self
            .values
            .range::<_, String>((Bound::Included(prefix.clone()), Bound::Unbounded));
        from.take_while(move |(key, _)| key.starts_with(&prefix))
    }

    /// Returns the size of all keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns a copy of the records with these writes applied.
    pub fn with(&self, writes: &[v1::Record]) -> Records {
        let mut next = self.clone();
        for v1::Record { key, value } in writes {
            next.bytes -= next
                .values
                .remove(key)
                .map_or(0, |old| key.len() + old.len());
            if !value.is_empty() {
                next.bytes += key.len() + value.len();
                // Copy the value, because a slice would keep its whole message in memory.
                next.values
                    .insert(key.clone(), Bytes::copy_from_slice(value));
            }
        }
        next
    }
}
