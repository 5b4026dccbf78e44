//! Options of the log. The defaults suit two cores, one voter and a handful of groups.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Error, NodeId};

const MIB: usize = 1 << 20;

/// Options of a node's [`Store`](crate::Store).
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// The size of a segment in bytes. A larger entry gets a larger segment.
    pub segment_bytes: u64,
    /// If there are more segments than this, the writer frees the oldest one by moving its live
    /// entries to the newest. It does so only if most stored data is trimmed.
    pub max_segments: usize,
    /// The memory limit for caching the newest entries of all groups, in bytes. The cache serves
    /// replication and reads. Entries that are not yet synced or applied are kept in any case.
    pub tail_cache_bytes: usize,
    /// The size limit for the entries in one write and sync, in bytes.
    pub max_write_bytes: usize,
    /// Under load, the writer waits at most this long for more appends to share one sync. Without
    /// concurrent appends, the writer does not wait.
    pub linger: Duration,
    /// Whether to bypass the page cache when writing entries. `None` bypasses it if the file system
    /// supports that.
    pub direct_io: Option<bool>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self {
            segment_bytes: 64 * MIB as u64,
            max_segments: 8,
            tail_cache_bytes: 32 * MIB,
            max_write_bytes: 16 * MIB,
            linger: Duration::from_millis(2),
            direct_io: None,
        }
    }
}

/// Options of a node's [`Host`](crate::Host).
#[derive(Clone, Debug)]
pub struct HostOptions {
    /// The interval between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The minimum election timeout. A node starts an election only after this long without a
    /// leader.
    pub election_min: Duration,
    /// The maximum election timeout. Also how long a leader is trusted after its last message.
    pub election_max: Duration,
    /// How long an append may take before it fails with [`Error::Timeout`].
    pub append_timeout: Duration,
    /// The timeout for sending entries to a follower, including its sync and its response.
    pub rpc_timeout: Duration,
    /// The timeout for the last message of a snapshot, which the follower then stores.
    pub snapshot_timeout: Duration,
    /// The maximum bytes of appends in flight per group. Further appends wait.
    pub max_inflight_bytes: usize,
    /// The size limit for the entries or the piece of a snapshot in one message, in bytes.
    pub max_message_bytes: usize,
}

impl Default for HostOptions {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(250),
            election_min: Duration::from_millis(1000),
            election_max: Duration::from_millis(2000),
            append_timeout: Duration::from_secs(10),
            rpc_timeout: Duration::from_secs(5),
            snapshot_timeout: Duration::from_secs(60),
            max_inflight_bytes: 32 * MIB,
            max_message_bytes: 2 * MIB,
        }
    }
}

impl HostOptions {
    pub(crate) fn check(&self) -> Result<(), Error> {
        let invalid = |option, message: &str| {
            Err(Error::InvalidOption {
                option,
                message: message.to_owned(),
            })
        };
        if self.heartbeat < Duration::from_millis(10) {
            return invalid("heartbeat", "must be 10 ms or more");
        }
        if self.election_min < self.heartbeat * 3 {
            return invalid("election_min", "must be three heartbeats or more");
        }
        if self.election_max <= self.election_min {
            return invalid("election_max", "must be longer than election_min");
        }
        if self.max_inflight_bytes < 1024 {
            return invalid("max_inflight_bytes", "must be 1024 or more");
        }
        Ok(())
    }
}

/// Options for opening a Raft group.
#[derive(Clone, Debug)]
pub struct GroupOptions {
    /// The group's name, the same on all its nodes.
    pub name: String,
    /// The ids and addresses of the nodes that found the group. Addresses may change with a
    /// restart.
    pub members: BTreeMap<NodeId, String>,
    /// Whether the group keeps these members for ever. A sole member then saves memory and CPU.
    pub fixed_members: bool,
    /// Initialize the group if it does not exist. All members may set this if their member lists
    /// agree. The member with the lowest id initializes the group, and the others wait for it.
    /// Otherwise they would all start elections at once and block each other for seconds.
    pub bootstrap: bool,
    /// Followers apply entries as soon as they are committed, at the cost of one extra message per
    /// entry. Otherwise they may learn of a commit with the next entries or heartbeat.
    pub prompt_commits: bool,
    /// Whether followers accept this group's entries even on a full disk, because freeing space
    /// depends on them.
    pub vital: bool,
}

impl GroupOptions {
    /// Returns whether the group will never have a second member.
    pub(crate) fn stays_alone(&self) -> bool {
        self.fixed_members && self.members.len() == 1
    }

    pub(crate) fn check(&self, node: NodeId) -> Result<(), Error> {
        if self.name.is_empty() || self.name == "default" || self.name.contains('\0') {
            return Err(Error::InvalidOption {
                option: "name",
                message: format!(
                    "{:?} cannot name a group; use another name than the empty one and \"default\", without NUL",
                    self.name
                ),
            });
        }
        if !self.members.contains_key(&node) {
            return Err(Error::InvalidOption {
                option: "members",
                message: format!("group {}: this node, {node}, is not among them", self.name),
            });
        }
        Ok(())
    }
}
