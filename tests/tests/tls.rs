//! Tests TLS between the processes of a cluster. Every connection needs a certificate from the
//! cluster's certificate authority. The node that refuses a certificate reports the reason.

use std::path::Path;

use anyhow::{Result, ensure};
use bonghwa_testkit::tls::{Authority, Files};
use bonghwa_testkit::{Generator, Node, grpc, seed};
use bonghwa_tests::nodes::Nodes;
use reqwest::StatusCode;
use tempfile::TempDir;

const IDENTIFY: &str = "/bonghwa.v1.Peer/Identify";

/// Two certificate authorities, and a cluster that trusts only the first.
struct Guarded {
    nodes: Nodes,
    own: Authority,
    other: Authority,
    dir: TempDir,
}

impl Guarded {
    async fn start() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("bonghwa-tls-").tempdir()?;
        let (own, other) = (
            Authority::new("the cluster")?,
            Authority::new("a stranger")?,
        );
        let nodes = Nodes::start(&own.issue(dir.path(), &own)?.flags()).await?;
        Ok(Guarded {
            nodes,
            own,
            other,
            dir,
        })
    }

    fn dir(&self) -> &Path {
        self.dir.path()
    }
}

/// Asks the node at an address for its identity. `shows` says whether the client presents its
/// certificate.
async fn identify(files: &Files, address: &str, shows: bool) -> Result<()> {
    let stream = files.connect(address, shows).await?;
    let outcome = grpc::call_over(stream, address, IDENTIFY, &[], &[]).await?;
    ensure!(outcome.status == 0, "{outcome:?}");
    Ok(())
}

/// Checks that the node rejects an [`identify`] call from this client.
async fn refused(files: &Files, address: &str, shows: bool) -> Result<()> {
    ensure!(
        identify(files, address, shows).await.is_err(),
        "{files:?} got in at {address}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_writes_and_answers_over_tls() -> Result<()> {
    let guarded = Guarded::start().await?;
    let mut generator = Generator::new(seed::draw("tls"), 0, Generator::now());
    guarded.nodes.write(&mut generator, 100).await?;
    ensure!(
        guarded.nodes.found().await? == [100; 3],
        "in tails: {:?}",
        guarded.nodes.found().await?
    );
    guarded.nodes.flush().await?;
    guarded.nodes.write(&mut generator, 50).await?;
    ensure!(
        guarded.nodes.found().await? == [150; 3],
        "in blocks and tails: {:?}",
        guarded.nodes.found().await?
    );
    guarded.nodes.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_without_a_certificate_of_the_authority_are_refused() -> Result<()> {
    let guarded = Guarded::start().await?;
    let member = guarded.own.issue(guarded.dir(), &guarded.own)?;
    let stranger = guarded.other.issue(guarded.dir(), &guarded.own)?;
    for node in [&guarded.nodes.meta, &guarded.nodes.ingester] {
        let address = node.grpc();
        identify(&member, &address, true).await?;

        // The client may miss the TLS error when the connection breaks, so check the node's log for
        // it.
        refused(&member, &address, false).await?;
        node.says(&["tls accept error", "peer sent no certificates"])
            .await?;
        refused(&stranger, &address, true).await?;
        node.says(&["tls accept error", "UnknownIssuer"]).await?;

        let plain = grpc::call(&address, IDENTIFY, &[], &[]).await;
        ensure!(plain.is_err(), "a caller without TLS is answered {plain:?}");
    }
    guarded.nodes.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_of_another_authority_cannot_join_and_says_why() -> Result<()> {
    let guarded = Guarded::start().await?;
    for (name, files, finds_the_fault) in [
        // This node does not trust the cluster's certificates.
        (
            "distrusting",
            guarded.own.issue(guarded.dir(), &guarded.other)?,
            true,
        ),
        // The cluster does not trust this node's certificate.
        (
            "distrusted",
            guarded.other.issue(guarded.dir(), &guarded.own)?,
            false,
        ),
    ] {
        let mut node = Node::start(name, "querier", &guarded.nodes.joining(&files.flags()))?;
        node.says(&["waiting for a leader of meta"]).await?;
        // The side that refuses a certificate names the reason. The other may see only a broken
        // pipe, because TLS 1.3 lets a client write before the server has checked it.
        let refusing = match finds_the_fault {
            true => &node,
            false => &guarded.nodes.meta,
        };
        refusing.says(&["UnknownIssuer"]).await?;
        let ready = node.http().get(node.url("/ready")).send().await?.status();
        ensure!(
            ready == StatusCode::SERVICE_UNAVAILABLE,
            "{name}: /ready answers {ready}"
        );
        let members = guarded.nodes.members().await?;
        ensure!(
            members == ["distributor", "ingester", "meta", "querier"],
            "{name} is among {members:?}"
        );
        node.stop().await?;
    }
    // This node does not use TLS at all.
    let mut plain = Node::start("plain", "querier", &guarded.nodes.joining(&[]))?;
    plain.says(&["waiting for a leader of meta"]).await?;
    plain.stop().await?;
    ensure!(guarded.nodes.found().await? == [0; 3]);
    guarded.nodes.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn renewed_files_are_used_without_a_restart() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (old, new) = (Authority::new("old")?, Authority::new("new")?);
    let mounted = old.issue(dir.path(), &old)?;
    let renewed = new.issue(dir.path(), &new)?;
    let mut nodes = Nodes::start(&mounted.flags()).await?;

    // A certificate without its key is half a renewal, so the old pair stays.
    let elsewhere = tempfile::tempdir()?;
    let member = old.issue(elsewhere.path(), &old)?;
    std::fs::copy(&renewed.cert, &mounted.cert)?;
    identify(&member, &nodes.meta.grpc(), true).await?;
    nodes.meta.says(&["the earlier TLS files stay"]).await?;

    std::fs::copy(&renewed.key, &mounted.key)?;
    std::fs::copy(&renewed.ca, &mounted.ca)?;
    identify(&renewed, &nodes.meta.grpc(), true).await?;
    refused(&member, &nodes.meta.grpc(), true).await?;

    // The restarted ingester knows only the new authority. The others must call it with that.
    nodes.ingester.stop().await?;
    nodes.ingester.restart()?;
    nodes.ingester.ready().await?;
    let mut generator = Generator::new(seed::draw("tls"), 0, Generator::now());
    nodes.write(&mut generator, 10).await?;
    nodes.stop().await
}
