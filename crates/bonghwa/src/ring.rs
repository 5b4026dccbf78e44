//! `/ring`: the nodes, meta's members and the partitions, as JSON or as a page.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::{Html, IntoResponse, Response};
use bonghwa_cluster::{Catalog, seam};
use bonghwa_model::Signal;
use bonghwa_protocol::v1::{self, NodeState};
use http::{HeaderMap, header};
use serde::Serialize;
use serde_json::Value;

use crate::node::Node;

/// The sections of `/ring` and `bonghwa ring`, with their columns.
pub const SECTIONS: [(&str, &[&str]); 3] = [
    ("nodes", &["name", "state", "zone", "roles", "address"]),
    ("meta", &["name", "role", "reached", "lag"]),
    (
        "partitions",
        &[
            "partition",
            "state",
            "replicas",
            "leader",
            "watermark",
            "position",
            "head_bytes",
            "log_bytes",
            "behind",
        ],
    ),
];

/// How long `/ring` waits for the leaders.
const STATUS: Duration = Duration::from_secs(2);
/// A replica that lacks more positions cannot stand in for another at once.
const CLOSE_BEHIND: u64 = 100;

#[derive(Serialize)]
struct Ring {
    version: u64,
    blocks: usize,
    nodes: Vec<NodeRow>,
    /// Empty while meta has no leader.
    meta: Vec<MemberRow>,
    partitions: Vec<PartitionRow>,
}

#[derive(Serialize)]
struct NodeRow {
    id: u64,
    name: String,
    state: &'static str,
    address: String,
    zone: String,
    roles: Vec<String>,
    level: u32,
    /// The logs that would lose their quorum if this node stopped now.
    needed_by: Vec<String>,
}

#[derive(Serialize)]
struct MemberRow {
    name: String,
    role: &'static str,
    reached: bool,
    lag: u64,
}

#[derive(Serialize)]
struct PartitionRow {
    partition: String,
    state: &'static str,
    replicas: Vec<String>,
    leader: Option<String>,
    watermark: u64,
    position: Option<u64>,
    head_bytes: Option<u64>,
    log_bytes: Option<u64>,
    /// The replicas that are not up to date, each with its lag.
    behind: Vec<String>,
}

/// Serves the ring as HTML if the client asks for it, and otherwise as JSON.
pub async fn serve(State(node): State<Arc<Node>>, headers: HeaderMap) -> Response {
    let statuses = seam::timeout(STATUS, node.ingesters.status());
    let meta = seam::timeout(STATUS, node.meta.heartbeat(0, 0));
    let (statuses, meta) = tokio::join!(statuses, meta);
    let statuses = statuses.ok().and_then(Result::ok).unwrap_or_default();
    let meta = meta.ok().and_then(Result::ok).unwrap_or_default();
    let ring = describe(&node.view.current(), &meta, &statuses);

    let accept = headers
        .get(header::ACCEPT)
        .and_then(|accept| accept.to_str().ok());
    if accept.is_some_and(|accept| accept.contains("text/html")) {
        return Html(page(&serde_json::json!(ring))).into_response();
    }
    axum::Json(ring).into_response()
}

fn describe(
    catalog: &Catalog,
    meta: &v1::HeartbeatResponse,
    statuses: &[v1::PartitionStatus],
) -> Ring {
    let leaders = statuses.iter().filter(|status| status.leads);
    let leaders: BTreeMap<&str, &v1::PartitionStatus> = leaders
        .map(|status| (status.partition.as_str(), status))
        .collect();
    let partitions = || {
        Signal::ALL
            .into_iter()
            .flat_map(|signal| catalog.partitions(signal))
    };

    let metas = catalog
        .nodes()
        .filter(|node| bonghwa_meta::belongs_in_group(node));
    let metas: Vec<u64> = metas.map(|node| node.id).collect();
    let mut logs = vec![(
        bonghwa_meta::GROUP,
        replicas(catalog, &meta.members, &metas),
    )];
    for partition in partitions() {
        let reported = leaders
            .get(partition.name.as_str())
            .map(|status| &status.replicas[..]);
        logs.push((
            &partition.name,
            replicas(catalog, reported.unwrap_or_default(), &partition.replicas),
        ));
    }

    let partition_row =
        |p: &Arc<v1::Partition>| partition_row(catalog, p, leaders.get(p.name.as_str()).copied());
    Ring {
        version: catalog.version(),
        blocks: catalog.block_count(),
        nodes: catalog.nodes().map(|node| node_row(node, &logs)).collect(),
        meta: meta
            .members
            .iter()
            .map(|member| member_row(catalog, member, meta.leader))
            .collect(),
        partitions: partitions().map(partition_row).collect(),
    }
}

/// Returns what a log's leader has reported. Without a report, the nodes' heartbeats must do.
fn replicas(catalog: &Catalog, reported: &[v1::Replica], members: &[u64]) -> Vec<v1::Replica> {
    if !reported.is_empty() {
        return reported.to_vec();
    }
    let runs = |node: &Arc<v1::Node>| {
        matches!(
            node.effective_state(),
            NodeState::Active | NodeState::Draining
        )
    };
    let replica = |id: &u64| v1::Replica {
        node: *id,
        votes: true,
        reached: catalog.node(*id).is_some_and(runs),
        lag: 0,
    };
    members.iter().map(replica).collect()
}

/// Returns whether a log has a quorum only with this node, and could have one without it.
fn needs(replicas: &[v1::Replica], node: u64) -> bool {
    let voters: Vec<&v1::Replica> = replicas.iter().filter(|replica| replica.votes).collect();
    let quorum = voters.len() / 2 + 1;
    let reached = || voters.iter().filter(|voter| voter.reached);
    let stand_ins = reached().filter(|voter| voter.node != node && voter.lag <= CLOSE_BEHIND);
    voters.len() > quorum
        && reached().any(|voter| voter.node == node)
        && reached().count() >= quorum
        && stand_ins.count() < quorum
}

fn name(catalog: &Catalog, id: u64) -> String {
    catalog
        .node(id)
        .map_or_else(|| format!("{id:x}"), |node| node.name.clone())
}

fn node_row(node: &v1::Node, logs: &[(&str, Vec<v1::Replica>)]) -> NodeRow {
    let needed_by = logs.iter().filter(|(_, replicas)| needs(replicas, node.id));
    NodeRow {
        id: node.id,
        name: node.name.clone(),
        state: node_state(node.effective_state()),
        address: node.address.clone(),
        zone: node.zone.clone(),
        roles: node.role_names().map(str::to_owned).collect(),
        level: node.feature_level(),
        needed_by: needed_by.map(|(log, _)| (*log).to_owned()).collect(),
    }
}

fn member_row(catalog: &Catalog, member: &v1::Replica, leader: u64) -> MemberRow {
    let role = match (member.node == leader, member.votes) {
        (true, _) => "leader",
        (false, true) => "follower",
        (false, false) => "joining",
    };
    MemberRow {
        name: name(catalog, member.node),
        role,
        reached: member.reached,
        lag: member.lag,
    }
}

fn partition_row(
    catalog: &Catalog,
    partition: &v1::Partition,
    leader: Option<&v1::PartitionStatus>,
) -> PartitionRow {
    let behind = |replica: &v1::Replica| match (replica.reached, replica.lag) {
        (true, 0) => None,
        (true, lag) => Some(format!("{} by {lag}", name(catalog, replica.node))),
        (false, _) => Some(format!("{} not reached", name(catalog, replica.node))),
    };
    PartitionRow {
        partition: partition.name.clone(),
        state: partition_state(partition.state()),
        replicas: partition
            .replicas
            .iter()
            .map(|id| name(catalog, *id))
            .collect(),
        leader: leader.map(|status| name(catalog, status.leader)),
        watermark: partition.watermark,
        position: leader.map(|status| status.position),
        head_bytes: leader.map(|status| status.head_bytes),
        log_bytes: leader.map(|status| status.log_bytes),
        behind: leader
            .iter()
            .flat_map(|status| &status.replicas)
            .filter_map(behind)
            .collect(),
    }
}

fn partition_state(state: v1::PartitionState) -> &'static str {
    match state {
        v1::PartitionState::Creating => "creating",
        v1::PartitionState::Active => "active",
        v1::PartitionState::Sealed => "sealed",
        v1::PartitionState::Unspecified => "unknown",
    }
}

/// Returns the name of a node's state.
pub fn node_state(state: NodeState) -> &'static str {
    match state {
        NodeState::Active | NodeState::Unspecified => "active",
        NodeState::Unreachable => "unreachable",
        NodeState::Draining => "draining",
        NodeState::Lost => "lost",
    }
}

fn page(ring: &Value) -> String {
    let mut page = format!(
        "<!doctype html><meta charset=utf-8><title>Bonghwa ring</title>\
         <style>body{{font:15px/1.5 system-ui;margin:2rem;color:#222}}table{{border-collapse:collapse;margin:1rem 0 2rem}}\
         th,td{{padding:.35rem .9rem;border-bottom:1px solid #ddd;text-align:left}}td{{font-variant-numeric:tabular-nums}}\
         h2{{text-transform:capitalize}}</style>\
         <h1>Ring</h1><p>Catalog version {}, {} blocks.</p>",
        ring["version"], ring["blocks"],
    );
    for (section, columns) in SECTIONS {
        let rows = ring[section].as_array().map_or(&[][..], Vec::as_slice);
        page += &format!("<h2>{section}</h2>{}", table(rows, columns));
    }
    page
}

fn table(rows: &[Value], columns: &[&str]) -> String {
    let cell = |value: &Value| match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items
            .iter()
            .map(|i| i.as_str().unwrap_or("?").to_owned())
            .collect::<Vec<_>>()
            .join(", "),
        Value::Null => String::new(),
        other => other.to_string(),
    };
    let escape = |text: String| text.replace('&', "&amp;").replace('<', "&lt;");
    let head: String = columns
        .iter()
        .map(|c| format!("<th>{}</th>", c.replace('_', " ")))
        .collect();
    let body: String = rows
        .iter()
        .map(|row| {
            let cells: String = columns
                .iter()
                .map(|c| format!("<td>{}</td>", escape(cell(&row[*c]))))
                .collect();
            format!("<tr>{cells}</tr>")
        })
        .collect();
    format!("<table><tr>{head}</tr>{body}</table>")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_needed_while_no_other_can_stand_in() {
        const SILENT: Option<u64> = None;
        let log = |lags: &[Option<u64>]| -> Vec<v1::Replica> {
            let replica = |(node, lag): (u64, &Option<u64>)| v1::Replica {
                node,
                votes: true,
                reached: lag.is_some(),
                lag: lag.unwrap_or(0),
            };
            (1..).zip(lags).map(replica).collect()
        };
        for (lags, expected) in [
            (&[Some(0), Some(0), Some(2)][..], false),
            (&[Some(0), Some(0), SILENT], true),
            (&[Some(0), Some(0), Some(5000)], true),
            (&[Some(0), Some(0), Some(0), Some(0), SILENT], false),
            (&[Some(0), Some(0), Some(0), SILENT, SILENT], true),
            // Waiting would not help in these.
            (&[Some(0)], false),
            (&[Some(0), SILENT, SILENT], false),
            (&[SILENT, Some(0), Some(0)], false),
        ] {
            assert_eq!(needs(&log(lags), 1), expected, "{lags:?}");
        }
    }
}
