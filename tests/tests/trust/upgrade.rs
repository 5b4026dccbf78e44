//! Restarts three nodes one by one, under load. If `UPGRADE_FROM` names the binary of a release,
//! the nodes first run that binary.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bonghwa_testkit::{Load, Oracle, seed, tools};

use super::{acks, eventually, send, three_nodes};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn a_rolling_upgrade_loses_nothing() -> Result<()> {
    let (seed, oracle, objects) = (
        seed::draw("upgrade"),
        Arc::<Oracle>::default(),
        tempfile::tempdir()?,
    );
    let mut nodes = three_nodes(objects.path(), |_, node| {
        if let Some(release) = std::env::var_os("UPGRADE_FROM") {
            node.program = release.into();
        }
        Ok(())
    })
    .await?;
    for at in 0..3 {
        let sender = nodes[(at + 1) % 3].sender();
        let load = Load::start(&sender, &oracle, seed, at as u64);
        acks(&oracle, 1000).await?;
        nodes[at].stop().await?;
        acks(&oracle, 1000).await?;
        nodes[at].program = tools::bonghwa()?;
        nodes[at].restart()?;
        nodes[at].ready().await?;
        acks(&oracle, 1000).await?;
        load.end().await?;
        send(&nodes[at].sender(), &oracle, 100).await?;
        // Nodes of each version must read the tails and blocks that either version wrote.
        for path in ["/admin/flush", "/admin/compact"] {
            oracle.check(&nodes[(at + 1) % 3].sql()).await?;
            eventually(path, async || {
                let answer = nodes[at].http().post(nodes[at].url(path)).send().await?;
                ensure!(answer.status().is_success(), "{}", answer.text().await?);
                Ok(())
            })
            .await?;
        }
        for node in &nodes {
            oracle.check(&node.sql()).await?;
        }
    }
    println!("{} acked records, each found once", oracle.total());
    Ok(())
}
