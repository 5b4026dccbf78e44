//! Partitions that are known to have no leader. A query waits for an election, but not for an
//! outage.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::{Catalog, seam};
use bonghwa_protocol::IngesterClient;
use bonghwa_protocol::v1::{self, NodeState};
use parking_lot::Mutex;

/// How long to wait for a leaderless partition, in case its leader has just come back.
pub(crate) const GLANCE: Duration = Duration::from_millis(250);

/// For each partition, a task that waits for a leader longer than a query can.
#[derive(Default)]
pub(crate) struct Leaderless(Mutex<HashMap<String, seam::Task>>);

impl Leaderless {
    /// Returns whether an earlier query found no leader, or meta misses too many replicas for an
    /// election.
    pub fn has(&self, catalog: &Catalog, partition: &v1::Partition) -> bool {
        let states = partition
            .replicas
            .iter()
            .filter_map(|id| Some(catalog.node(*id)?.state()));
        let silent = states
            .filter(|state| matches!(state, NodeState::Unreachable | NodeState::Lost))
            .count();
        silent * 2 >= partition.replicas.len().max(1)
            || self
                .0
                .lock()
                .get(&partition.name)
                .is_some_and(|search| !search.is_finished())
    }

    /// Marks a partition as leaderless until this request finds a leader.
    pub fn add(&self, leader: Arc<dyn IngesterClient>, request: v1::DescribeTailRequest) {
        let mut searches = self.0.lock();
        searches.retain(|_, search| !search.is_finished());
        let partition = request.partition.clone();
        let search = async move {
            while leader
                .describe_tail(request.clone())
                .await
                .is_err_and(|error| error.is_retryable())
            {
                seam::sleep(GLANCE).await;
            }
        };
        searches
            .entry(partition)
            .or_insert_with(|| seam::spawn(search));
    }
}
