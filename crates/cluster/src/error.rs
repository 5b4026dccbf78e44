//! Errors in maintaining and using a copy of the catalog.

use std::time::Duration;

/// Why the local catalog could not be updated, or did not reach the expected state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// A change does not directly follow the local catalog's version. The node must load a new
    /// snapshot.
    #[error("the catalog is at version {have} and got version {got}: it needs a new snapshot")]
    Gap {
        /// The version of the local catalog copy.
        have: u64,
        /// The change's version.
        got: u64,
    },
    /// Two consecutive messages of one snapshot have different versions.
    #[error("a snapshot of version {have} got a piece of version {got}: it needs to start again")]
    Piece {
        /// The version of the snapshot's earlier messages.
        have: u64,
        /// The version of the new message.
        got: u64,
    },
    /// An event has a kind that this build does not know.
    #[error("meta sent an event of version {0} that this build cannot read: upgrade this node")]
    UnknownEvent(u64),
    /// The catalog did not reach the expected state in time.
    #[error(
        "the catalog, now at version {version}, did not come to the state waited for within {after:?}"
    )]
    Timeout {
        /// The version of the local catalog when the wait timed out.
        version: u64,
        /// The time spent waiting.
        after: Duration,
    },
}
