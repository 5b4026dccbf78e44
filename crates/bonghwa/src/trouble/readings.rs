//! What a node can measure of its own health at one moment.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use bonghwa_cluster::{Catalog, Trouble, seam};
use bonghwa_protocol::v1::{self, NodeState};
use prometheus::proto::{Metric, MetricFamily};
use prometheus::{Gauge, IntGaugeVec, register_gauge, register_int_gauge_vec};

use super::OF_NODES;
use crate::node::Node;

/// A slower answer of meta says too little about the clocks.
const ROUND_TRIP: Duration = Duration::from_secs(2);
/// The statuses of writes that are refused for their size, for a limit or for a failure. The small
/// numbers are gRPC's.
const REFUSALS: [&str; 9] = ["413", "429", "500", "502", "503", "504", "8", "13", "14"];

/// One reading of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct Readings {
    /// The number of flushes that have succeeded since the start.
    pub flushes: f64,
    pub failed_flushes: f64,
    pub refused_writes: f64,
    /// The jobs that the compactor's last plan found.
    pub planned_jobs: f64,
    pub free_bytes: Option<u64>,
    pub is_disk_full: bool,
    /// How far this clock is ahead of that of meta's leader, in seconds.
    pub clock_skew: Option<f64>,
    /// The replicas that this node leads and cannot reach.
    pub missing_replicas: usize,
    /// The name of a node with such a replica that still sends heartbeats, and the partition.
    pub cut_off_replica: Option<(String, String)>,
    /// The members of meta that its leader cannot reach.
    pub missing_members: Option<usize>,
}

impl Readings {
    pub async fn take(node: &Node) -> Self {
        let asked = seam::unix_nanos();
        let meta = seam::timeout(ROUND_TRIP, node.meta.heartbeat(0, 0)).await;
        let halfway = asked.midpoint(seam::unix_nanos());
        let meta = meta.ok().and_then(Result::ok).filter(|meta| meta.time != 0);

        let catalog = node.view.current();
        let statuses = node
            .ingester
            .iter()
            .flat_map(|ingester| ingester.partitions());
        let mut missing = Vec::new();
        for status in statuses {
            let replicas = status.replicas.iter().filter(|replica| !replica.reached);
            missing.extend(replicas.map(|replica| (replica.node, status.partition.clone())));
        }
        let cut_off = |(id, partition): &(u64, String)| {
            let node = catalog
                .node(*id)
                .filter(|node| node.effective_state() == NodeState::Active)?;
            Some((node.name.clone(), partition.clone()))
        };
        let unreached =
            |meta: &v1::HeartbeatResponse| meta.members.iter().filter(|m| !m.reached).count();

        let families = prometheus::gather();
        let flushes = |outcome| {
            count(
                &families,
                "bonghwa_ingester_flushes_total",
                "outcome",
                &[outcome],
            )
        };
        let planned = series(&families, "bonghwa_compactor_planned_jobs");
        Readings {
            flushes: flushes("ok"),
            failed_flushes: flushes("error"),
            refused_writes: count(
                &families,
                "bonghwa_distributor_requests_total",
                "status",
                &REFUSALS,
            ),
            planned_jobs: planned.map(|metric| metric.get_gauge().get_value()).sum(),
            free_bytes: node.log.as_ref().and_then(|log| log.store().free_bytes()),
            is_disk_full: catalog.has_full_disk(node.member.identity.id),
            clock_skew: meta.as_ref().map(|meta| (halfway - meta.time) as f64 / 1e9),
            missing_replicas: missing.len(),
            cut_off_replica: missing.iter().find_map(cut_off),
            missing_members: meta.as_ref().map(unreached),
        }
    }

    /// Sets the node's metrics.
    pub fn publish(&self, catalog: &Catalog, troubles: &BTreeMap<Trouble, String>) {
        let Some(gauges) = GAUGES.as_ref() else {
            return;
        };
        for kind in OF_NODES {
            let gauge = gauges.trouble.with_label_values(&[kind.as_str()]);
            gauge.set(troubles.contains_key(&kind).into());
        }

        let age = |claim: v1::BucketClaim| (seam::unix_nanos() - claim.backed_up_at) as f64 / 1e9;
        for (gauge, value) in [
            (
                &gauges.free_bytes,
                self.free_bytes.map(|bytes| bytes as f64),
            ),
            (&gauges.clock_skew, self.clock_skew),
            (&gauges.missing_replicas, Some(self.missing_replicas as f64)),
            (
                &gauges.missing_members,
                self.missing_members.map(|count| count as f64),
            ),
            (&gauges.backup_age, catalog.bucket_claim().map(age)),
        ] {
            gauge.set(value.unwrap_or(f64::NAN));
        }
    }
}

fn series<'a>(families: &'a [MetricFamily], name: &'a str) -> impl Iterator<Item = &'a Metric> {
    let family = families.iter().filter(move |family| family.name() == name);
    family.flat_map(MetricFamily::get_metric)
}

/// Sums the series of a counter whose label has one of these values.
fn count(families: &[MetricFamily], name: &str, label: &str, values: &[&str]) -> f64 {
    let matches = |metric: &&Metric| {
        let mut labels = metric.get_label().iter();
        labels.any(|pair| pair.name() == label && values.contains(&pair.value()))
    };
    let matching = series(families, name).filter(matches);
    matching
        .map(|metric| metric.get_counter().get_value())
        .sum()
}

struct Gauges {
    trouble: IntGaugeVec,
    free_bytes: Gauge,
    clock_skew: Gauge,
    missing_replicas: Gauge,
    missing_members: Gauge,
    backup_age: Gauge,
}

static GAUGES: LazyLock<Option<Gauges>> = LazyLock::new(|| {
    let gauge = |name: &str, help: &str| register_gauge!(name, help).ok();
    Some(Gauges {
        trouble: register_int_gauge_vec!(
            "bonghwa_trouble",
            "1 while this node has a trouble of this kind",
            &["kind"]
        )
        .ok()?,
        free_bytes: gauge(
            "bonghwa_disk_free_bytes",
            "Free space on the disk of the log",
        )?,
        clock_skew: gauge(
            "bonghwa_clock_skew_seconds",
            "How far this clock is ahead of that of meta's leader",
        )?,
        missing_replicas: gauge(
            "bonghwa_missing_replicas",
            "Replicas that this node leads and cannot reach",
        )?,
        missing_members: gauge(
            "bonghwa_meta_missing_members",
            "Meta nodes that meta's leader cannot reach",
        )?,
        backup_age: gauge(
            "bonghwa_meta_backup_age_seconds",
            "Time since meta's backup was last known to be complete",
        )?,
    })
});
