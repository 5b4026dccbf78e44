//! A cluster grows, loses a disk, shrinks and is restored, while writes go on.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Node, Oracle, tools};
use serde_json::Value;

use super::{eventually, send};

/// Creates nodes with all roles. None runs yet.
fn nodes<const N: usize>(names: [&str; N], objects: &Path) -> Result<Vec<Node>> {
    let store = format!("file://{}", objects.display());
    let node = |name: &&str| {
        let mut node = Node::new(name, "all")?;
        node.args.extend(["--object-store", &store].map(Into::into));
        Ok(node)
    };
    names.iter().map(node).collect()
}

/// Gives the nodes each other as meta's peers, and three replicas.
fn make_peers(nodes: &mut [Node]) {
    let peers = Vec::from_iter(nodes.iter().map(Node::grpc)).join(",");
    for node in nodes {
        node.args
            .extend(["--meta-peers", &peers, "--replication-factor", "3"].map(Into::into));
    }
}

async fn start_all(nodes: &mut [Node]) -> Result<()> {
    for node in nodes.iter_mut() {
        node.restart()?;
    }
    for node in nodes {
        node.ready().await?;
    }
    Ok(())
}

fn lose_disk(node: &mut Node) -> Result<()> {
    node.kill9()?;
    Ok(std::fs::remove_dir_all(node.directory().join("data"))?)
}

fn names(rows: &Value) -> Vec<&str> {
    let rows = rows.as_array().into_iter().flatten();
    let mut names: Vec<&str> = rows
        .filter_map(|row| row["name"].as_str().or(row.as_str()))
        .collect();
    names.sort_unstable();
    names
}

/// Waits until exactly these nodes vote in meta, and each partition with a log is on three of them.
async fn is_whole(node: &Node, members: &[&str]) -> Result<()> {
    eventually("the cluster is whole", async || {
        let ring: Value = node
            .http()
            .get(node.url("/ring"))
            .send()
            .await?
            .json()
            .await?;
        let mut meta = ring["meta"].as_array().context("meta")?.iter();
        ensure!(names(&ring["meta"]) == members, "{ring}");
        ensure!(
            meta.all(|member| member["reached"] == true && member["role"] != "joining"),
            "{ring}"
        );

        let partitions = ring["partitions"].as_array().context("partitions")?;
        let with_log = partitions
            .iter()
            .filter(|partition| !names(&partition["replicas"]).is_empty());
        let is_whole = |partition: &Value| {
            let replicas = names(&partition["replicas"]);
            let has_three =
                replicas.len() == 3 && replicas.iter().all(|name| members.contains(name));
            has_three && partition["state"] == "active" && partition["leader"].is_string()
        };
        let whole: Vec<bool> = with_log.map(is_whole).collect();
        ensure!(whole == vec![true; 3 * members.len()], "{ring}");
        Ok(())
    })
    .await
}

async fn ring_command(node: &Node, words: &[&str]) -> Result<String> {
    let address = node.url("");
    let args = ["ring"]
        .iter()
        .chain(words)
        .copied()
        .chain(["--address", &address]);
    tools::run(&Vec::from_iter(args.map(AsRef::as_ref))).await
}

/// Writes through a node. A refusal during an election is retried with other records.
async fn write(node: &Node, oracle: &Oracle) -> Result<()> {
    eventually("a write is acked", async || {
        send(&node.sender(), oracle, 50).await
    })
    .await
}

async fn finds_all(node: &Node, oracle: &Oracle) -> Result<()> {
    eventually("each record is found once", async || {
        oracle.check(&node.sql()).await
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn one_node_grows_into_a_cluster_that_outlives_a_disk() -> Result<()> {
    let objects = tempfile::tempdir()?;
    let oracle = Arc::<Oracle>::default();
    let mut nodes = nodes(["a", "b", "c"], objects.path())?;
    start_all(&mut nodes[..1]).await?;
    write(&nodes[0], &oracle).await?;
    nodes[0].kill9()?;

    make_peers(&mut nodes);
    start_all(&mut nodes).await?;
    is_whole(&nodes[1], &["a", "b", "c"]).await?;
    write(&nodes[1], &oracle).await?;
    finds_all(&nodes[2], &oracle).await?;

    lose_disk(&mut nodes[0])?;
    write(&nodes[1], &oracle).await?;
    eventually("a restart of another node has to wait", async || {
        let waited = ring_command(&nodes[1], &["wait-safe", "b", "--wait", "0"]).await;
        ensure!(waited.is_err_and(|error| error.to_string().contains("needed by meta, logs-")));
        Ok(())
    })
    .await?;

    start_all(&mut nodes[..1]).await?;
    is_whole(&nodes[0], &["a", "b", "c"]).await?;
    ring_command(&nodes[1], &["wait-safe", "b"]).await?;
    nodes[1].stop().await?;
    write(&nodes[0], &oracle).await?;
    finds_all(&nodes[0], &oracle).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn three_meta_nodes_are_restored_from_the_bucket_alone() -> Result<()> {
    let objects = tempfile::tempdir()?;
    let oracle = Oracle::default();
    let mut nodes = nodes(["a", "b", "c"], objects.path())?;
    make_peers(&mut nodes);
    start_all(&mut nodes).await?;
    write(&nodes[0], &oracle).await?;
    eventually("a flush", async || {
        let flush = nodes[0].http().post(nodes[0].url("/admin/flush"));
        Ok(flush.send().await?.error_for_status().map(drop)?)
    })
    .await?;

    for node in &mut nodes {
        lose_disk(node)?;
    }
    for (at, node) in nodes.iter().enumerate() {
        let command = ["meta", "restore", "--force"].map(AsRef::as_ref);
        let flags = node.args[1..].iter().map(AsRef::as_ref);
        let said = tools::run(&Vec::from_iter(command.into_iter().chain(flags))).await?;
        ensure!(
            said.contains("blocks are in the catalog again") == (at == 0),
            "{said}"
        );
    }
    start_all(&mut nodes).await?;
    is_whole(&nodes[2], &["a", "b", "c"]).await?;
    write(&nodes[2], &oracle).await?;
    finds_all(&nodes[1], &oracle).await
}

#[tokio::test(flavor = "multi_thread")]
async fn meta_shrinks_to_one_node_without_a_warning() -> Result<()> {
    let objects = tempfile::tempdir()?;
    let store = format!("file://{}", objects.path().display());
    let mut metas = [
        Node::new("a", "meta")?,
        Node::new("b", "meta")?,
        Node::new("c", "meta")?,
    ];
    make_peers(&mut metas);
    for node in &mut metas {
        node.args.extend(["--object-store", &store].map(Into::into));
    }
    start_all(&mut metas).await?;

    for (node, name) in metas.iter_mut().zip(["a", "b"]) {
        ring_command(node, &["drain", name]).await?;
        node.stop().await?;
    }
    let refusal = ring_command(&metas[2], &["drain", "c"])
        .await
        .err()
        .context("the last node left")?;
    ensure!(
        refusal.to_string().contains("the last active meta node"),
        "{refusal}"
    );
    metas[2].stop().await?;
    start_all(&mut metas[2..]).await?;
    metas[2].stop().await?;

    for node in &metas {
        let log = node.log()?;
        ensure!(!log.contains(" WARN ") && !log.contains(" ERROR "), "{log}");
    }
    Ok(())
}
