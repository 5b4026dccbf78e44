//! The crate's error type. It says what failed, where, and whether a retry can help.

use std::io;
use std::time::Duration;

use crate::NodeId;

/// Why an operation on the log failed. The error is cheap to clone, so that every waiting caller
/// can get a copy.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// This node does not lead the group. Send the entry to the named leader. If no leader is
    /// named, retry later.
    #[error("group {group}: this node does not lead it; {}", describe_leader(.leader))]
    NotLeader {
        /// The name of the Raft group.
        group: String,
        /// The leader and its address, if known.
        leader: Option<(NodeId, String)>,
    },
    /// The operation did not finish in time. An append that timed out may still be stored.
    #[error("group {group}: {waiting_for} did not happen within {after:?}")]
    Timeout {
        /// The name of the Raft group.
        group: String,
        /// The condition that the call waited for.
        waiting_for: &'static str,
        /// How long the call waited.
        after: Duration,
    },
    /// The leader changed during the append, so the entry may or may not be stored. A caller that
    /// retries must tolerate a duplicate.
    #[error(
        "group {group}: the leader changed during the append; the entry may or may not be stored"
    )]
    Uncertain {
        /// The name of the Raft group.
        group: String,
    },
    /// The members were not changed, or only by the first of two steps.
    #[error("group {group}: its members were not changed: {message}")]
    MembersUnchanged {
        /// The name of the Raft group.
        group: String,
        /// Why openraft refused the change.
        message: String,
    },
    /// The group or the store is shut down on this node.
    #[error("group {group}: it is shut down on this node")]
    ShutDown {
        /// The name of the Raft group.
        group: String,
    },
    /// The disk or the database failed. Permanent: the group takes no more writes on this node.
    #[error("{place}: the storage failed: {message}; check the disk, then restart the node")]
    Storage {
        /// The Raft group or directory that failed.
        place: String,
        /// The storage error.
        message: String,
    },
    /// Another process is using the log's directory.
    #[error(
        "{place}: another process uses it: stop that one, or give this one a directory of its own"
    )]
    InUse {
        /// The path of the log's directory.
        place: String,
    },
    /// The data on disk is damaged. This error is permanent: restore the node from its peers.
    #[error("{place}: {} is corrupt: {message}", describe_position(.position))]
    Corrupt {
        /// The name of the Raft group.
        place: String,
        /// The position of the damaged entry, if the damage is in an entry.
        position: Option<u64>,
        /// A description of the damage.
        message: String,
    },
    /// The requested entry was trimmed from the log, because the durable snapshot already includes
    /// it.
    #[error("group {group}: position {position} is trimmed; the log starts at {first}")]
    Trimmed {
        /// The name of the Raft group.
        group: String,
        /// The requested log position.
        position: u64,
        /// The first position the log still has.
        first: u64,
    },
    /// This node has no open group of that name.
    #[error("group {group}: it is not open on this node")]
    UnknownGroup {
        /// The name of the Raft group.
        group: String,
    },
    /// The group is open on this node, which the operation does not allow.
    #[error("group {group}: it is open on this node")]
    AlreadyOpen {
        /// The name of the Raft group.
        group: String,
    },
    /// An option has a value that cannot work.
    #[error("option {option}: {message}")]
    InvalidOption {
        /// The option's name.
        option: &'static str,
        /// Why the value is invalid, and which values are allowed.
        message: String,
    },
    /// The state machine failed to create or restore a snapshot.
    #[error("group {group}: its state machine failed: {message}")]
    StateMachine {
        /// The name of the Raft group.
        group: String,
        /// The state machine's error.
        message: String,
    },
    /// A message from another node could not be read: it is damaged, or of a newer version.
    #[error("group {group}: a message from another node could not be read: {message}")]
    Message {
        /// The name of the Raft group.
        group: String,
        /// Why the message could not be read.
        message: String,
    },
    /// A follower has no disk space for new entries.
    #[error("group {group}: the disk of this node is full")]
    DiskFull {
        /// The name of the Raft group.
        group: String,
    },
    /// A task of the group panicked. Permanent until the node is restarted.
    #[error("group {group}: an internal task panicked; see the log of this node")]
    Panicked {
        /// The name of the Raft group.
        group: String,
    },
}

impl Error {
    /// Returns whether the same call can succeed later, here or at the leader. An append that
    /// failed with [`Error::Timeout`] or [`Error::Uncertain`] may have been stored nevertheless.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NotLeader { .. }
            | Self::Timeout { .. }
            | Self::Uncertain { .. }
            | Self::MembersUnchanged { .. }
            | Self::DiskFull { .. }
            | Self::ShutDown { .. }
            | Self::UnknownGroup { .. } => true,
            Self::Storage { .. }
            | Self::InUse { .. }
            | Self::Corrupt { .. }
            | Self::Trimmed { .. }
            | Self::AlreadyOpen { .. }
            | Self::InvalidOption { .. }
            | Self::StateMachine { .. }
            | Self::Message { .. }
            | Self::Panicked { .. } => false,
        }
    }

    pub(crate) fn storage(place: &str, message: impl ToString) -> Self {
        Self::Storage {
            place: place.to_owned(),
            message: message.to_string(),
        }
    }

    pub(crate) fn corrupt(place: &str, position: Option<u64>, message: impl ToString) -> Self {
        Self::Corrupt {
            place: place.to_owned(),
            position,
            message: message.to_string(),
        }
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        io::Error::other(error)
    }
}

fn describe_leader(leader: &Option<(NodeId, String)>) -> String {
    match leader {
        Some((node, addr)) => format!("node {node} at {addr} does"),
        None => "no leader is known, try again in a moment".to_owned(),
    }
}

fn describe_position(position: &Option<u64>) -> String {
    match position {
        Some(position) => format!("the entry at position {position}"),
        None => "the stored state".to_owned(),
    }
}
