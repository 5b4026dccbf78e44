//! Divides work among the nodes of a role. The work is split into shards, and meta leases each
//! shard to one node.
//!
//! The nodes find each other in the catalog, and compute the same owner for each shard. A shard
//! moves to another node when its holder releases it, or when meta considers the holder
//! unreachable.
//!
//! Rendezvous hashing assigns the 32 shards to the active nodes, so no coordinator is needed. On
//! average, the nodes get equally many shards, regardless of the work in each shard. If there is
//! only one scraper, it continues while meta is unreachable. So a scraper that joins during that
//! time may scrape the same targets.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bonghwa_protocol::v1::RejectionReason;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, v1};
use futures::future::join_all;
use tokio::sync::watch;

use crate::{ClusterView, rendezvous, seam};

/// The number of shards that the work is divided into.
pub const SHARDS: u64 = 32;
/// How often a node checks the shard assignment.
const LOOK: Duration = Duration::from_secs(1);
/// How often leases are renewed if other nodes could take them.
const RENEW: Duration = Duration::from_secs(10);

/// The shards that this node holds, with one bit per shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owned(u32);

/// The shards that meta may have leased to this node, with one bit per shard. After a restart, this
/// includes all shards.
#[derive(Debug)]
struct MaybeLeased(AtomicU32);

impl Default for MaybeLeased {
    fn default() -> Self {
        MaybeLeased(AtomicU32::new(u32::MAX))
    }
}

impl MaybeLeased {
    fn set(&self, shard: u64, owing: bool) {
        match owing {
            true => self.0.fetch_or(1 << shard, Ordering::Relaxed),
            false => self.0.fetch_and(!(1 << shard), Ordering::Relaxed),
        };
    }

    fn shards(&self) -> impl Iterator<Item = u64> + use<> {
        let now = Owned(self.0.load(Ordering::Relaxed));
        (0..SHARDS).filter(move |shard| now.holds(*shard))
    }
}

impl Owned {
    /// Returns whether a key is in one of these shards.
    pub fn has(&self, key: u64) -> bool {
        self.holds(key % SHARDS)
    }

    fn holds(&self, shard: u64) -> bool {
        self.0 >> shard & 1 == 1
    }

    fn set(&mut self, shard: u64, held: bool) {
        self.0 = self.0 & !(1 << shard) | u32::from(held) << shard;
    }
}

/// Work that the nodes of a role share.
#[derive(Clone, Copy)]
pub struct Work {
    /// The role whose nodes do the work.
    pub role: &'static str,
    /// The first part of the leases' names.
    pub name: &'static str,
    /// A callback that updates a metric whenever the number of this node's shards changes.
    pub report: fn(u32),
}

impl Work {
    /// Returns the lease name of the shard that a key belongs to.
    pub fn lease(&self, key: u64) -> String {
        format!("{}/{:02}", self.name, key % SHARDS)
    }
}

/// Acquires and releases shards.
pub struct Shards {
    work: Work,
    node: u64,
    meta: Arc<dyn MetaClient>,
    view: Arc<ClusterView>,
    patience: Duration,
    owned: watch::Sender<Owned>,
    owing: MaybeLeased,
}

impl Shards {
    /// Creates a node's shard manager. If meta is silent for longer than `patience`, other nodes
    /// may take its shards.
    pub fn new(
        work: Work,
        node: u64,
        meta: Arc<dyn MetaClient>,
        view: Arc<ClusterView>,
        patience: Duration,
    ) -> Self {
        Shards {
            work,
            node,
            meta,
            view,
            patience,
            owned: watch::Sender::default(),
            owing: MaybeLeased::default(),
        }
    }

    /// Subscribes to the set of shards that this node holds.
    pub fn owned(&self) -> watch::Receiver<Owned> {
        self.owned.subscribe()
    }

    /// Acquires, renews and releases shard leases until the future is dropped.
    pub async fn run(self: Arc<Self>) {
        let mut versions = self.view.versions();
        let mut renewed = seam::now();
        loop {
            let renew = renewed.elapsed() >= RENEW;
            if renew {
                renewed = seam::now();
            }
            self.look(renew).await;
            // Node changes wake the loop at once. An unresponsive meta is detected by polling.
            let _ = seam::timeout(LOOK, versions.changed()).await;
        }
    }

    async fn look(&self, renew: bool) {
        let catalog = self.view.current();
        let nodes: Vec<u64> = catalog
            .active_nodes(self.work.role)
            .map(|node| node.id)
            .collect();
        let alone = nodes == [self.node];
        if self.view.age() > self.patience {
            // A lone node keeps its shards, because no other node could take them over.
            if !alone
                && self
                    .owned
                    .send_if_modified(|owned| std::mem::take(owned) != Owned::default())
            {
                tracing::warn!(
                    role = self.work.role,
                    "meta is silent: the work stops here, another node may take it over"
                );
                (self.work.report)(0);
            }
            return;
        }
        let held = self.owned.borrow().clone();
        let mine = |shard: &u64| rendezvous(&nodes, *shard) == Some(self.node);
        // Stop working on a shard before releasing its lease, so that two nodes do not do the same
        // work.
        let lost: Vec<u64> = (0..SHARDS)
            .filter(|shard| held.holds(*shard) && !mine(shard))
            .collect();
        self.change(&lost, false);
        join_all(
            self.owing
                .shards()
                .filter(|shard| !mine(shard))
                .map(|shard| self.release(shard)),
        )
        .await;
        let tries = (0..SHARDS)
            .filter(mine)
            .filter(|shard| !held.holds(*shard) || (renew && !alone));
        let tried = join_all(tries.map(async |shard| (shard, self.acquire(shard).await))).await;
        let (won, refused): (Vec<_>, Vec<_>) = tried
            .into_iter()
            .filter_map(|(shard, got)| Some((shard, got?)))
            .partition(|(_, got)| *got);
        self.change(
            &won.iter().map(|(shard, _)| *shard).collect::<Vec<_>>(),
            true,
        );
        self.change(
            &refused.iter().map(|(shard, _)| *shard).collect::<Vec<_>>(),
            false,
        );
    }

    fn change(&self, shards: &[u64], held: bool) {
        let changed = self.owned.send_if_modified(|owned| {
            let before = owned.clone();
            shards.iter().for_each(|shard| owned.set(*shard, held));
            *owned != before
        });
        if changed {
            let count = self.owned.borrow().0.count_ones();
            (self.work.report)(count);
            tracing::info!(
                role = self.work.role,
                shards = count,
                of = SHARDS,
                "this node's share changed"
            );
        }
    }

    /// Releases all shards, so that other nodes can take them at once.
    pub async fn give_up(&self) {
        self.owned.send_replace(Owned::default());
        join_all(self.owing.shards().map(|shard| self.release(shard))).await;
    }

    /// Tries to acquire a lease and returns whether this node holds it. `None` if meta does not
    /// respond.
    async fn acquire(&self, shard: u64) -> Option<bool> {
        // Mark the shard as possibly leased before asking meta, because the lease may be granted
        // even if the response is lost.
        self.owing.set(shard, true);
        let acquire = v1::AcquireLease {
            name: self.work.lease(shard),
            holder: self.node,
        };
        match self
            .meta
            .execute(v1::Command {
                kind: Some(Kind::AcquireLease(acquire)),
            })
            .await
        {
            Ok(result) => Some(match result.outcome {
                Some(Outcome::Rejection(rejection)) => {
                    if rejection.reason() != RejectionReason::Conflict {
                        tracing::warn!(shard, error = rejection.message, "a lease was refused");
                    }
                    false
                }
                _ => true,
            }),
            Err(error) => {
                tracing::warn!(shard, %error, "a lease was not taken");
                None
            }
        }
    }

    /// Releases a lease. Meta ignores this unless this node holds it.
    async fn release(&self, shard: u64) {
        let release = v1::ReleaseLease {
            name: self.work.lease(shard),
            holder: self.node,
        };
        match self
            .meta
            .execute(v1::Command {
                kind: Some(Kind::ReleaseLease(release)),
            })
            .await
        {
            Ok(_) => self.owing.set(shard, false),
            Err(error) => {
                tracing::warn!(shard, %error, "a lease was not given up: it will be tried again")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::atomic::AtomicBool;

    use async_trait::async_trait;
    use bonghwa_protocol::RpcError;
    use futures::StreamExt as _;
    use futures::stream::{self, BoxStream};
    use parking_lot::Mutex;

    use super::*;

    const WORK: Work = Work {
        role: "scraper",
        name: "scrape",
        report: |_| {},
    };

    fn lease(shard: u64) -> String {
        format!("scrape/{shard:02}")
    }

    /// A mock meta with one node's leases and a list of scraper nodes.
    #[derive(Default)]
    struct Meta {
        snapshot: v1::Snapshot,
        leases: Mutex<BTreeSet<String>>,
        silent: AtomicBool,
    }

    impl Meta {
        fn of(nodes: &[u64]) -> Arc<Meta> {
            let node = |id: &u64| v1::Node {
                id: *id,
                roles: vec![WORK.role.into()],
                ..Default::default()
            };
            let snapshot = v1::Snapshot {
                version: 1,
                nodes: nodes.iter().map(node).collect(),
                ..Default::default()
            };
            Arc::new(Meta {
                snapshot,
                ..Default::default()
            })
        }
    }

    #[async_trait]
    impl MetaClient for Meta {
        async fn execute(&self, command: v1::Command) -> Result<v1::CommandResult, RpcError> {
            if self.silent.load(Ordering::Relaxed) {
                return Err(RpcError::unavailable("no leader"));
            }
            match command.kind {
                Some(Kind::AcquireLease(lease)) => drop(self.leases.lock().insert(lease.name)),
                Some(Kind::ReleaseLease(lease)) => drop(self.leases.lock().remove(&lease.name)),
                other => panic!("{other:?}"),
            }
            Ok(v1::CommandResult::default())
        }

        async fn heartbeat(&self, _: u64, _: u64) -> Result<v1::HeartbeatResponse, RpcError> {
            Err(RpcError::internal("not here"))
        }

        async fn watch(
            &self,
            _: u64,
        ) -> Result<BoxStream<'static, Result<v1::Event, RpcError>>, RpcError> {
            let kind = Some(v1::event::Kind::Snapshot(self.snapshot.clone()));
            let event = v1::Event { version: 1, kind };
            Ok(stream::once(async move { Ok(event) })
                .chain(stream::pending())
                .boxed())
        }
    }

    /// Returns the shard manager of node 7, after the node has loaded the catalog.
    async fn shards(meta: &Arc<Meta>) -> Shards {
        let view = ClusterView::follow(meta.clone());
        view.wait_for_version(1, LOOK).await.unwrap();
        Shards::new(WORK, 7, meta.clone(), view, Duration::from_secs(5))
    }

    #[tokio::test(start_paused = true)]
    async fn leases_are_given_back_until_meta_has_them() {
        let meta = Meta::of(&[7, 8]);
        // Simulate leases that are left from a previous run, in which this was the only node.
        meta.leases.lock().extend((0..SHARDS).map(lease));
        let mine: BTreeSet<String> = (0..SHARDS)
            .filter(|shard| rendezvous(&[7, 8], *shard) == Some(7))
            .map(lease)
            .collect();
        let shards = shards(&meta).await;
        meta.silent.store(true, Ordering::Relaxed);
        shards.look(false).await;
        assert_eq!(meta.leases.lock().len(), SHARDS as usize);
        meta.silent.store(false, Ordering::Relaxed);
        shards.look(false).await;
        assert_eq!(*meta.leases.lock(), mine);
        assert_eq!(shards.owned.borrow().0.count_ones() as usize, mine.len());
        shards.give_up().await;
        assert!(meta.leases.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn meta_may_be_silent_where_nobody_else_scrapes() {
        for (nodes, left) in [(&[7][..], SHARDS as u32), (&[7, 8], 0)] {
            let shards = shards(&Meta::of(nodes)).await;
            shards.look(false).await;
            assert!(shards.owned.borrow().0 > 0);
            tokio::time::advance(Duration::from_secs(3600)).await;
            shards.look(false).await;
            assert_eq!(shards.owned.borrow().0.count_ones(), left, "{nodes:?}");
        }
    }

    #[test]
    fn shards_go_to_few_other_nodes() {
        let owner = |nodes: &[u64], shard| rendezvous(nodes, shard).unwrap();
        let moved = (0..SHARDS).filter(|shard| owner(&[1, 2, 3], *shard) != owner(&[1, 2], *shard));
        assert!(
            moved.clone().all(|shard| owner(&[1, 2, 3], shard) == 3),
            "only to the new node"
        );
        assert!(moved.count() > 3);
        for node in [1, 2, 3] {
            assert!((0..SHARDS).any(|shard| owner(&[1, 2, 3], shard) == node));
        }
        assert_eq!(rendezvous(&[], 0), None);
        let mut owned = Owned::default();
        owned.set(31, true);
        assert!(owned.has(31 + SHARDS) && !owned.has(30));
        owned.set(31, false);
        assert_eq!(owned, Owned::default());
    }
}
