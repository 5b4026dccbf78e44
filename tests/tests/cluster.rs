//! Runs a cluster of processes under load, and injects every fault that the design promises to
//! survive. `tests/cluster/chaos.py` does the work, and prints a table and a verdict at the end.

use std::ffi::OsString;

use anyhow::{Result, ensure};
use bonghwa_testkit::tools;
use tokio::process::Command;
use tokio::sync::Mutex;

/// Two clusters that run at the same time would disturb each other's timing.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

async fn chaos(arguments: &[OsString]) -> Result<()> {
    tools::set_up("iproute")?;
    let _turn = ONE_AT_A_TIME.lock().await;
    let script = tools::tests_dir().join("cluster/chaos.py");
    let mut command = Command::new(tools::python()?);
    command
        .arg(script)
        .arg("--binary")
        .arg(tools::bonghwa()?)
        .args(arguments)
        .kill_on_drop(true);
    // The script prints its table to the test's own output.
    ensure!(
        command.status().await?.success(),
        "something did not hold: see the table and what is WRONG"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "tier slow"]
async fn no_acked_record_is_lost_or_doubled_whatever_breaks() -> Result<()> {
    chaos(&[]).await
}

/// Flushes fail and are retried. During the retries, the leader is killed or cut off from the
/// network.
#[tokio::test]
#[ignore = "tier slow"]
async fn nor_over_an_object_store_that_fails() -> Result<()> {
    let events = "kill -9 an ingester that leads,cut a leader off the network,kill -9 a whole zone";
    chaos(&[
        "--s3".into(),
        tools::s3()?.into(),
        "--events".into(),
        events.into(),
    ])
    .await
}
