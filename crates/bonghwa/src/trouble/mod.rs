//! A node watches itself, and notes its troubles in the catalog. The ruler raises the alerts.

mod history;
mod readings;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::{Catalog, Trouble, seam};
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::{level, v1};

use crate::node::Node;
use history::History;
use readings::Readings;

/// The time between two readings.
const TICK: Duration = Duration::from_secs(5);
/// The troubles whose subject is a node.
const OF_NODES: [Trouble; 6] = [
    Trouble::Flushes,
    Trouble::Writes,
    Trouble::Disk,
    Trouble::Replicas,
    Trouble::Compaction,
    Trouble::Clock,
];

/// Watches the node until the future is dropped.
pub async fn watch(node: Arc<Node>) {
    let began = seam::now();
    let mut history = History::default();
    loop {
        seam::sleep(TICK).await;
        let readings = Readings::take(&node).await;
        let troubles = history.add(began.elapsed(), &readings);
        let catalog = node.view.current();
        readings.publish(&catalog, &troubles);

        let records = changes(&catalog, &node.member.identity.name, &troubles);
        if records.is_empty() || !catalog.all_read(level::RECORDS) {
            continue;
        }
        let write = v1::WriteRecords {
            records,
            ..Default::default()
        };
        let kind = Some(Kind::WriteRecords(write));
        // The next reading tries again.
        let _ = seam::timeout(TICK, node.meta.execute(v1::Command { kind })).await;
    }
}

/// Returns the writes for troubles that began or ended. Notes of nodes that have left are removed.
fn changes(catalog: &Catalog, own: &str, troubles: &BTreeMap<Trouble, String>) -> Vec<v1::Record> {
    let mut records = Vec::new();
    for kind in OF_NODES {
        let subjects: Vec<&str> = catalog.troubles(kind).map(|(subject, _)| subject).collect();
        let message = troubles.get(&kind);
        if message.is_some() != subjects.contains(&own) {
            records.push(kind.note(own, message.cloned()));
        }
        let gone = subjects
            .iter()
            .filter(|name| catalog.node_named(name).is_none());
        records.extend(gone.map(|name| kind.note(name, None)));
    }
    records
}
