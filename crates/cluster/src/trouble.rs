//! Troubles that nodes note in the catalog. The ruler turns them into alerts without a query, so
//! they are told even while nothing can be written or read.

use bonghwa_protocol::v1;

use crate::Catalog;
use crate::records::FULL;

/// The key prefix of the notes. The kind and the subject follow it.
const TROUBLE: &str = "trouble/";

/// A kind of trouble.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    /// A node's flushes fail.
    Flushes,
    /// A node rejects writes.
    Writes,
    /// A node's disk is full, or will be within a day.
    Disk,
    /// A node leads a log that lacks a replica.
    Replicas,
    /// A compactor does not get through its jobs.
    Compaction,
    /// A node's clock differs from that of meta's leader.
    Clock,
    /// The object store has blocks that the catalog cannot explain.
    Objects,
}

impl Trouble {
    /// Returns the name in keys, labels and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Trouble::Flushes => "flushes",
            Trouble::Writes => "writes",
            Trouble::Disk => "disk",
            Trouble::Replicas => "replicas",
            Trouble::Compaction => "compaction",
            Trouble::Clock => "clock",
            Trouble::Objects => "objects",
        }
    }

    /// Returns the record that notes this trouble of a subject, or clears it. The subject is
    /// usually a node's name.
    pub fn note(self, subject: &str, message: Option<String>) -> v1::Record {
        v1::Record {
            key: format!("{TROUBLE}{}/{subject}", self.as_str()),
            value: message.unwrap_or_default().into(),
        }
    }
}

impl Catalog {
    /// Returns the subject and the message of each note of this kind.
    pub fn troubles(&self, kind: Trouble) -> impl Iterator<Item = (&str, &str)> {
        let prefix = format!("{TROUBLE}{}/", kind.as_str());
        let start = prefix.len();
        let notes = self.records().under(prefix);
        notes
            .map(move |(key, message)| (&key[start..], str::from_utf8(message).unwrap_or_default()))
    }

    /// Returns whether a record describes the running nodes, so that a restore must drop it.
    pub fn is_about_nodes(key: &str) -> bool {
        key.starts_with(TROUBLE) || key.starts_with(FULL)
    }
}
