//! Log payloads, and the state machine that they are applied to.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

/// A node's id. It is unique in the cluster and stable across restarts.
pub type NodeId = u64;

/// Any error of a state machine.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// One log entry's content.
#[derive(Clone)]
pub struct Payload {
    /// The bytes that are stored and replicated.
    pub bytes: Bytes,
    /// The decoded form, kept on the appending node so that the leader need not decode the bytes
    /// again. `None` after replay or replication.
    pub decoded: Option<Arc<dyn Any + Send + Sync>>,
    /// The whole encoded entry, if the payload came from the leader or from disk. It saves encoding
    /// the entry again.
    pub(crate) record: Option<Bytes>,
}

impl Payload {
    /// Creates a payload without a decoded form.
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self {
            bytes: bytes.into(),
            decoded: None,
            record: None,
        }
    }

    /// Creates a payload with its decoded form, which the appending node passes to `apply`.
    pub fn with_decoded(bytes: impl Into<Bytes>, decoded: Arc<dyn Any + Send + Sync>) -> Self {
        Self {
            bytes: bytes.into(),
            decoded: Some(decoded),
            record: None,
        }
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let decoded = if self.decoded.is_some() {
            ", decoded"
        } else {
            ""
        };
        write!(f, "Payload({} bytes{decoded})", self.bytes.len())
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.bytes.len())
    }
}

/// A state machine's state after applying every entry up to a log position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The last log position that the snapshot covers. 0 means that it covers nothing.
    pub position: u64,
    /// The encoded state. A partition's state is small, because its rows up to the position are in
    /// the object store and the catalog.
    pub data: Bytes,
}

/// The state that a group's entries are applied to, on every node of the group.
///
/// The state lives in memory. At startup, the log calls [`restore`](Self::restore) with the last
/// durable snapshot, if there is one. It then calls [`apply`](Self::apply) for each entry after the
/// snapshot.
pub trait StateMachine: Send + Sync + 'static {
    /// Applies one committed entry and returns the response for the appender.
    ///
    /// The log calls this once per entry in position order, never concurrently for one group.
    /// Positions have gaps, because Raft's internal entries are not passed in. The call runs on an
    /// async worker, so it must not wait for I/O.
    fn apply(&self, position: u64, payload: &Payload) -> Bytes;

    /// Returns the state up to a position. A partition returns its watermark, and meta returns its
    /// full state. [`Group::trim`](crate::Group::trim) calls this on a blocking thread. A snapshot
    /// at a lower position than an earlier one is ignored.
    fn snapshot(&self) -> Result<Snapshot, BoxError>;

    /// Replaces the state with a snapshot. This happens at startup, or if the node needs entries
    /// that the others have trimmed. Entries up to `position` will not be applied.
    fn restore(&self, position: u64, data: Bytes) -> Result<(), BoxError>;
}
