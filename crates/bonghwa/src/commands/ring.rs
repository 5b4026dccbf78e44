//! `bonghwa ring` shows the nodes, meta's members and the partitions. `drain` takes a node off the
//! rings, and `undrain` puts it back.

use std::time::Duration;

use anyhow::{Result, bail};
use bonghwa_cluster::seam;
use clap::{Args, Subcommand};
use serde_json::Value;

use super::client::Address;
use super::table::{self, Row};
use crate::ring::SECTIONS;

/// `bonghwa ring`.
#[derive(Args)]
pub struct RingArgs {
    #[command(subcommand)]
    command: Option<RingCommand>,
    #[command(flatten)]
    address: Address,
}

#[derive(Subcommand)]
enum RingCommand {
    /// Take a node off the rings. Its partitions are replaced by new ones on other nodes, then
    /// sealed and flushed. A meta node leaves meta's group. The command waits until the node holds
    /// no data and can be stopped. The node stays drained, even after a restart, until `undrain` or
    /// until it has been down for `cluster.lost_after`.
    Drain {
        /// The node's name.
        node: String,
        /// How many seconds to wait; the draining goes on after that.
        #[arg(long, default_value_t = 600)]
        wait: u64,
        /// Put the node back on the rings when it restarts after the drain has finished.
        #[arg(long)]
        until_restart: bool,
    },
    /// Wait until a node can be stopped for a restart, without any log losing its quorum. The exit
    /// code is 1 if the time runs out.
    WaitSafe {
        /// The node's name.
        node: String,
        /// How many seconds to wait.
        #[arg(long, default_value_t = 600)]
        wait: u64,
    },
    /// Take a drained node back: it gets partitions again.
    Undrain {
        /// The node's name.
        node: String,
    },
}

/// Shows the ring, or changes it.
pub async fn run(args: RingArgs) -> Result<()> {
    match args.command {
        None => show(&args.address).await,
        Some(RingCommand::Drain {
            node,
            wait,
            until_restart,
        }) => {
            drain(
                &args.address,
                &node,
                Duration::from_secs(wait),
                until_restart,
            )
            .await
        }
        Some(RingCommand::WaitSafe { node, wait }) => {
            wait_safe(&args.address, &node, Duration::from_secs(wait)).await
        }
        Some(RingCommand::Undrain { node }) => undrain(&args.address, &node).await,
    }
}

async fn show(address: &Address) -> Result<()> {
    let ring = ring(address).await?;
    println!(
        "catalog version {}, {} blocks",
        ring["version"], ring["blocks"]
    );
    for (section, columns) in SECTIONS {
        println!("\n{section}");
        let row = |item: &Value| {
            Row(columns
                .iter()
                .map(|name| ((*name).to_owned(), item[*name].clone()))
                .collect())
        };
        table::print(
            &ring[section]
                .as_array()
                .into_iter()
                .flatten()
                .map(row)
                .collect::<Vec<_>>(),
        )?;
    }
    Ok(())
}

async fn ring(address: &Address) -> Result<Value> {
    Ok(address.send(address.get("/ring")).await?.json().await?)
}

async fn undrain(address: &Address, node: &str) -> Result<()> {
    let answer: Value = address
        .send(address.delete(&format!("/admin/nodes/{node}/drain")))
        .await?
        .json()
        .await?;
    println!(
        "{node} is {}",
        answer["state"].as_str().unwrap_or("taken back")
    );
    Ok(())
}

async fn drain(
    address: &Address,
    node: &str,
    patience: Duration,
    until_restart: bool,
) -> Result<()> {
    address
        .send(address.post(&format!(
            "/admin/nodes/{node}/drain?until_restart={until_restart}"
        )))
        .await?;
    let deadline = seam::now() + patience;
    let mut shown = String::new();
    loop {
        let ring = ring(address).await?;
        let keeps = |partition: &&Value| {
            partition["replicas"]
                .as_array()
                .is_some_and(|replicas| replicas.iter().any(|name| name == node))
        };
        let left = ring["partitions"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(keeps)
            .count();
        if left == 0 && !must_leave_meta(&ring, node, until_restart) {
            println!("{node} keeps no partition: it can be stopped");
            return Ok(());
        }
        let keeps = if left == 0 {
            "its place in meta".into()
        } else {
            format!("{left} partitions")
        };
        if keeps != shown {
            println!("{node} keeps {keeps}");
            shown.clone_from(&keeps);
        }
        if seam::now() >= deadline {
            bail!(
                "{node} still keeps {keeps} after {patience:?}; it goes on draining: see `bonghwa ring`"
            );
        }
        seam::sleep(Duration::from_millis(500)).await;
    }
}

fn rows<'a>(ring: &'a Value, section: &str) -> &'a [Value] {
    ring[section].as_array().map_or(&[], Vec::as_slice)
}

/// Returns whether a drained node has yet to leave meta's group. The last member never leaves.
fn must_leave_meta(ring: &Value, node: &str, until_restart: bool) -> bool {
    let own = rows(ring, "nodes").iter().find(|row| row["name"] == node);
    let has_role = |role: &str| own.is_some_and(|own| rows(own, "roles").iter().any(|r| r == role));
    if !has_role("meta") || until_restart && has_role("ingester") || ring["meta"].is_null() {
        return false;
    }
    // Without members, meta has no leader at the moment.
    match rows(ring, "meta") {
        [] => true,
        [_] => false,
        members => members.iter().any(|member| member["name"] == node),
    }
}

async fn wait_safe(address: &Address, node: &str, patience: Duration) -> Result<()> {
    let deadline = seam::now() + patience;
    let mut has_said = false;
    loop {
        let ring = ring(address).await?;
        let Some(own) = rows(&ring, "nodes").iter().find(|row| row["name"] == node) else {
            bail!("node is {node:?}, which is not in the cluster: see `bonghwa ring`");
        };
        let logs: Vec<&str> = rows(own, "needed_by")
            .iter()
            .filter_map(Value::as_str)
            .collect();
        if logs.is_empty() {
            println!("{node} can be stopped");
            return Ok(());
        }

        let logs = logs.join(", ");
        if seam::now() >= deadline {
            bail!(
                "{node} is still needed by {logs} after {patience:?}: see `bonghwa ring` for the missing replica"
            );
        }
        if !std::mem::replace(&mut has_said, true) {
            println!("{node} is needed by {logs}, until another replica is back");
        }
        seam::sleep(Duration::from_millis(500)).await;
    }
}
