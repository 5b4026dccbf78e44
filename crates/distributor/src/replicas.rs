//! Deduplicates high-availability Prometheus replicas. Only the elected replica's samples are
//! accepted. If it sends nothing for too long, another replica is elected.
//!
//! The catalog records the elected replica. Every distributor reads the catalog, so all
//! distributors agree. A write calls meta only when that record must change. A distributor that
//! receives samples from the elected replica updates the replica's last-seen time, about three
//! times per failover timeout.
//!
//! The election survives a restart, but a failover may happen up to a third of the timeout too
//! early, and two distributors may briefly accept both replicas. The replica's name is a label, so
//! the other replica's requests are decoded before they are dropped.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::{ClusterView, seam};
use bonghwa_model::TenantId;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, RpcError, RpcErrorKind, v1};
use bonghwa_wire::ReplicaLabels;
use bonghwa_wire::remote_write::Replica;
use parking_lot::Mutex;

/// How many times per failover timeout the distributor tells meta that the elected replica is
/// alive.
const NOTES: u32 = 3;

/// How high-availability Prometheus replicas are identified and elected.
#[derive(Clone, Debug)]
pub struct ReplicaOptions {
    /// The labels that name the cluster and the replica.
    pub labels: Arc<ReplicaLabels>,
    /// If the elected replica sends nothing for this long, another one is elected.
    pub failover_after: Duration,
}

impl Default for ReplicaOptions {
    fn default() -> Self {
        ReplicaOptions {
            labels: Arc::default(),
            failover_after: Duration::from_secs(30),
        }
    }
}

impl ReplicaOptions {
    /// Creates options with these label names.
    pub fn new(cluster: &str, replica: &str, failover_after: Duration) -> Self {
        let labels = ReplicaLabels {
            cluster: cluster.to_owned(),
            replica: replica.to_owned(),
        };
        ReplicaOptions {
            labels: Arc::new(labels),
            failover_after,
        }
    }
}

/// Returns the message for a replica that is not elected.
pub(crate) fn passed_over(replica: &Replica, elected: &str) -> String {
    let Replica { cluster, name } = replica;
    format!(
        "the samples of replica {name:?} of {cluster:?} are not taken: {elected:?} is elected, and sends"
    )
}

/// The state of an election according to this node's copy of the catalog, at the time a replica's
/// request arrives.
#[derive(Debug, PartialEq)]
enum Known<'a> {
    /// The named replica is elected and was seen recently.
    Elected(&'a str),
    /// The named replica is elected, and its last-seen time needs an update.
    Note(&'a str),
    /// Meta must decide which replica is elected.
    Open,
}

/// The clock for elections, in Unix nanoseconds. It keeps advancing when the system clock steps
/// back. Otherwise the elected replica's last-seen time would stop being updated, and a dead
/// replica could not be replaced.
#[derive(Default)]
struct Clock(Mutex<Option<(i64, seam::Instant)>>);

impl Clock {
    /// Returns the current time, but never less than `least`.
    fn now(&self, least: i64) -> i64 {
        let (mut last, instant) = (self.0.lock(), seam::now());
        let now = last.map_or(least, |(time, at)| {
            least.max(time.saturating_add((instant - at).as_nanos() as i64))
        });
        *last = Some((now, instant));
        now
    }
}

/// Tracks which replica of each Prometheus cluster is elected, for one distributor.
pub(crate) struct Replicas {
    failover_after: Duration,
    meta: Arc<dyn MetaClient>,
    view: Arc<ClusterView>,
    clock: Clock,
    /// The Prometheus clusters for which this node is currently telling meta that the elected
    /// replica is alive.
    noting: Mutex<HashSet<(TenantId, String)>>,
}

impl Replicas {
    pub(crate) fn new(
        failover_after: Duration,
        meta: Arc<dyn MetaClient>,
        view: Arc<ClusterView>,
    ) -> Self {
        Replicas {
            failover_after,
            meta,
            view,
            clock: Clock::default(),
            noting: Mutex::default(),
        }
    }

    /// Handles a write from `replica`, and returns the name of the elected replica.
    pub(crate) async fn elected(
        &self,
        tenant: &TenantId,
        replica: &Replica,
    ) -> Result<String, RpcError> {
        let catalog = self.view.current();
        let known = catalog.elected_replica(tenant, &replica.cluster);
        let now = self
            .clock
            .now(seam::unix_nanos().max(known.map_or(0, |known| known.seen_at)));
        match decide(known, &replica.name, now, self.failover_after) {
            Known::Elected(name) => Ok(name.to_owned()),
            Known::Note(name) => {
                let name = name.to_owned();
                let key = (tenant.clone(), replica.cluster.clone());
                // Run one update at a time. Other requests need not wait for it.
                if !self.noting.lock().insert(key.clone()) {
                    return Ok(name);
                }
                let noted = Noting {
                    of: &self.noting,
                    key,
                };
                let answer = self.elect(tenant, replica, now).await;
                drop(noted);
                // If the update fails, keep the elected replica. No other can be elected while meta
                // is unreachable.
                Ok(answer.unwrap_or(name))
            }
            Known::Open => self.elect(tenant, replica, now).await,
        }
    }

    /// Asks meta to elect the replica unless another one is elected, and returns the winner. Later
    /// writes ask again until this node's copy of the catalog catches up.
    async fn elect(
        &self,
        tenant: &TenantId,
        replica: &Replica,
        now: i64,
    ) -> Result<String, RpcError> {
        let command = v1::ElectReplica {
            tenant: tenant.to_string(),
            cluster: replica.cluster.clone(),
            replica: replica.name.clone(),
            now,
            failover_after: self.failover_after.as_nanos() as i64,
        };
        let result = self
            .meta
            .execute(v1::Command {
                kind: Some(Kind::ElectReplica(command)),
            })
            .await?;
        match result.outcome {
            Some(Outcome::ElectedReplica(elected)) => Ok(elected.replica),
            Some(Outcome::Rejection(rejection)) => {
                Err(RpcError::new(RpcErrorKind::Invalid, rejection.message))
            }
            _ => Err(RpcError::unavailable("meta's answer names no replica")),
        }
    }
}

fn decide<'a>(
    known: Option<&'a v1::ElectedReplica>,
    sender: &str,
    now: i64,
    failover_after: Duration,
) -> Known<'a> {
    let Some(known) = known else {
        return Known::Open;
    };
    let silent = now.saturating_sub(known.seen_at).max(0) as u128;
    match known.replica == sender {
        true if silent >= (failover_after / NOTES).as_nanos() => Known::Note(&known.replica),
        false if silent >= failover_after.as_nanos() => Known::Open,
        _ => Known::Elected(&known.replica),
    }
}

/// A guard for a running update of the last-seen time. Dropping the guard allows the next update,
/// so a cancelled request cannot block later ones.
struct Noting<'a> {
    of: &'a Mutex<HashSet<(TenantId, String)>>,
    key: (TenantId, String),
}

impl Drop for Noting<'_> {
    fn drop(&mut self) {
        self.of.lock().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silence_is_counted_after_the_clock_stepped_back() {
        let (clock, failover) = (Clock::default(), Duration::from_secs(30));
        let known = v1::ElectedReplica {
            replica: "a".into(),
            seen_at: clock.now(1 << 60),
            ..Default::default()
        };
        assert_eq!(
            decide(Some(&known), "b", clock.now(0), failover),
            Known::Elected("a")
        );
        seam::sleep(failover).await;
        assert_eq!(
            decide(Some(&known), "a", clock.now(0), failover),
            Known::Note("a")
        );
        assert_eq!(
            decide(Some(&known), "b", clock.now(0), failover),
            Known::Open
        );
    }

    #[test]
    fn meta_is_asked_only_where_something_changes() {
        let known = v1::ElectedReplica {
            replica: "a".into(),
            seen_at: 1_000_000_000,
            ..Default::default()
        };
        let second = 1_000_000_000;
        for (sender, now, expected) in [
            ("a", second, Known::Elected("a")),
            ("a", 10 * second, Known::Elected("a")),
            ("a", 11 * second, Known::Note("a")),
            ("a", 99 * second, Known::Note("a")),
            ("b", 11 * second, Known::Elected("a")),
            ("b", 30 * second, Known::Elected("a")),
            ("b", 31 * second, Known::Open),
            // The last-seen time may be in the future, because clocks differ between nodes. That
            // must not cause a failover.
            ("b", 0, Known::Elected("a")),
        ] {
            assert_eq!(
                decide(Some(&known), sender, now, Duration::from_secs(30)),
                expected,
                "{sender} {now}"
            );
        }
        assert_eq!(decide(None, "a", 0, Duration::from_secs(30)), Known::Open);
    }
}
