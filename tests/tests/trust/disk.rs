//! Tests a 100 MB disk that other data fills completely.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bonghwa_testkit::{Load, Oracle, seed};
use bonghwa_tests::{On, on_every_store};
use serde_json::json;

use super::{acks, eventually, send, three_nodes};

const DISK: &str = "SMALL_DISK";

on_every_store!(a_full_disk_loses_nothing);

/// Runs the current test again in a private mount namespace, where the small disk is mounted.
fn with_small_disk() -> Result<()> {
    let disk = tempfile::tempdir()?;
    let script =
        format!(r#"mount -t tmpfs -o size=100000000 small "${DISK}" && exec "$0" --exact "$1""#);
    let mut unshare = Command::new("unshare");
    unshare
        .args(["--map-root-user", "--mount", "sh", "-c", &script])
        .arg(std::env::current_exe()?);
    let output = unshare
        .args(std::thread::current().name())
        .env(DISK, disk.path())
        .output()?;
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(
        output.status.success() && said.contains("1 passed"),
        "{said}"
    );
    Ok(())
}

fn fill(file: &Path) -> Result<()> {
    let filled = io::copy(
        &mut io::repeat(1),
        &mut fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(file)?,
    );
    ensure!(filled.is_err_and(|error| error.kind() == ErrorKind::StorageFull));
    Ok(())
}

async fn a_full_disk_loses_nothing(on: On) -> Result<()> {
    let Some(disk) = std::env::var_os(DISK) else {
        return with_small_disk();
    };
    let (seed, ballast) = (seed::draw("disk"), Path::new(&disk).join("ballast"));
    let (mut server, oracle) = (on.server().await?, Arc::<Oracle>::default());
    server.stop().await?;
    let mut copy = Command::new("cp");
    copy.arg("-aT").arg(server.data_dir()).arg(&disk);
    ensure!(copy.status()?.success());
    fs::remove_dir_all(server.data_dir())?;
    std::os::unix::fs::symlink(&disk, server.data_dir())?;
    server.restart().await?;
    for (round, restarts) in [(0, false), (2, true)] {
        let load = Load::start(&server.sender(), &oracle, seed, round);
        acks(&oracle, 2000).await?;
        oracle.refused(String::new());
        eventually("writes are refused", async || {
            fill(&ballast)?;
            let refusal = oracle.last_refusal();
            ensure!(
                refusal.starts_with("503") && refusal.contains("disk"),
                "{refusal}"
            );
            Ok(())
        })
        .await?;
        load.end().await?;
        if restarts {
            server.kill9()?;
            fill(&ballast)?;
            server.restart().await?;
        }
        fill(&ballast)?;
        oracle.check(&server.sql()).await?;

        let load = Load::start(&server.sender(), &oracle, seed, round + 1);
        fs::remove_file(&ballast)?;
        acks(&oracle, 2000).await?;
        load.end().await?;
        server.flush().await?;
        oracle.check(&server.sql()).await?;
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_takes_writes_while_one_disk_is_full() -> Result<()> {
    let Some(disk) = std::env::var_os(DISK) else {
        return with_small_disk();
    };
    let (objects, oracle, ballast) = (
        tempfile::tempdir()?,
        Oracle::default(),
        Path::new(&disk).join("ballast"),
    );
    let mut nodes = three_nodes(objects.path(), |number, node| match number {
        0 => Ok(std::os::unix::fs::symlink(
            &disk,
            node.directory().join("data"),
        )?),
        _ => Ok(()),
    })
    .await?;
    let sender = nodes[1].sender();
    // The request has enough services that every partition gets some of them.
    let write = async || {
        let service = |n| json!({ "resource": { "attributes": [{ "key": "service.name", "value": { "stringValue": format!("s{n}") } }] }, "scopeLogs": [{ "logRecords": [{}] }] });
        let request = nodes[1]
            .http()
            .post(nodes[1].url("/v1/logs"))
            .header("x-scope-orgid", "other");
        request
            .json(&json!({ "resourceLogs": Vec::from_iter((0..100).map(service)) }))
            .send()
            .await?
            .error_for_status()?;
        send(&sender, &oracle, 100).await
    };
    nodes[0].says(&["leads", "logs-"]).await?;
    fill(&ballast)?;
    nodes[0].says(&["the disk of data_dir is full"]).await?;
    eventually("the others lead", write).await?;
    fs::remove_file(&ballast)?;
    nodes[2].kill9()?;
    eventually("the node is part of the quorum again", async || {
        send(&sender, &oracle, 100).await
    })
    .await?;
    eventually("each record is found once", async || {
        oracle.check(&nodes[0].sql()).await
    })
    .await
}
