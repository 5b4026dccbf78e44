//! A node is ready once the leaders of its logs have reached it and brought it up to date. Only
//! then may a rolling restart stop the next node.

use std::sync::atomic::Ordering;

use bonghwa_cluster::Catalog;
use bonghwa_meta::{GROUP, belongs_in_group, members_can_change};
use bonghwa_protocol::v1::{self, NodeState, PartitionState};

use super::Node;

impl Node {
    /// Returns a log in which this node has not caught up since its start. A node that was ready
    /// once stays so, because it can serve from its copy of the catalog.
    pub fn log_behind(&self) -> Option<String> {
        if self.was_ready.load(Ordering::Relaxed) {
            return None;
        }
        let catalog = self.view.current();
        let behind = self
            .meta_behind(&catalog)
            .or_else(|| self.partition_behind(&catalog));
        self.was_ready.fetch_or(behind.is_none(), Ordering::Relaxed);
        behind
    }

    fn meta_behind(&self, catalog: &Catalog) -> Option<String> {
        let own = self.member.identity.id;
        let meta = self.local_meta.as_ref()?;
        catalog.node(own).filter(|node| belongs_in_group(node))?;
        let votes = meta
            .members()
            .iter()
            .any(|member| member.node == own && member.votes);
        // It gets its vote only after the upgrade, which must therefore go on.
        if !votes && !members_can_change(catalog) {
            return None;
        }
        (!votes || !meta.has_caught_up()).then(|| GROUP.to_owned())
    }

    fn partition_behind(&self, catalog: &Catalog) -> Option<String> {
        let ingester = self.ingester.as_ref()?;
        let mut partitions = catalog.all_partitions().filter(|partition| {
            partition.state() == PartitionState::Active
                && partition.replicas.contains(&self.member.identity.id)
                && can_have_leader(catalog, partition)
        });
        let behind = partitions.find(|partition| !ingester.has_caught_up(&partition.name));
        behind.map(|partition| partition.name.clone())
    }
}

/// A partition without a quorum must not keep a node from serving the others.
fn can_have_leader(catalog: &Catalog, partition: &v1::Partition) -> bool {
    let nodes = partition.replicas.iter().filter_map(|id| catalog.node(*id));
    let running = nodes.filter(|node| {
        matches!(
            node.effective_state(),
            NodeState::Active | NodeState::Draining
        )
    });
    2 * running.count() > partition.replicas.len()
}
