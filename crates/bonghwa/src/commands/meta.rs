//! `bonghwa meta restore` and `meta rebuild`: bring a lost catalog back from the object store.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bonghwa_cluster::seam;
use bonghwa_meta::{GROUP, Meta, MetaOptions, Recovered, Recovery, Source, State};
use bonghwa_protocol::{RemoteOptions, v1};
use clap::Args;

use crate::config::Config;
use crate::identity::Identity;
use crate::{disk_id, node, storage};

/// What a restore may put aside.
#[derive(Args)]
pub struct RestoreFlags {
    /// Move the log that the data directory has to `log.replaced-TIME`. Its unflushed records stay
    /// there.
    #[arg(long)]
    replace: bool,
    /// Take the object store even from a cluster that is running. That cluster then stops.
    #[arg(long)]
    force: bool,
}

/// Restores the catalog into a new group of one. Partitions come back sealed and without replicas:
/// their logs are lost, but their flushed data stays. The next start creates new partitions.
pub async fn restore(config: Config, flags: RestoreFlags, source: Source) -> Result<()> {
    let name = Identity::of_disk(&config)?.name;
    let has_catalog = has_catalog(&config)?;
    if has_catalog && !flags.replace {
        bail!(
            "data_dir: the catalog has a log in {} already, and nothing was restored: name an empty directory, or \
             add --replace to move that log aside",
            config.data_dir.display()
        );
    }
    if let Some(first) = other_first_peer(&config) {
        set_log_aside(&config, has_catalog)?;
        println!(
            "nothing is restored here: run this command on the first meta node, {first}, which this node joins"
        );
        return Ok(());
    }

    let bucket = storage::bucket_of(&config, &storage::open(&config)?);
    if !flags.force {
        let waiting = |node: &str, left: Duration| {
            println!(
                "waiting up to {} s to see whether node {node} still runs",
                left.as_secs() + 1
            );
        };
        bucket.wait_until_abandoned(waiting).await?;
        // `meta rebuild` has never asked for this.
        if source == Source::Backup && bucket.is_used_without_claim().await? {
            bail!(
                "object_store: {} was written by release 0.1.0, which does not show whether it still runs, and \
                 nothing was restored: stop that cluster, and add --force",
                bucket.url
            );
        }
    }
    // A first run shows any failure while the store still has its old owner.
    let mut recovery = Recovery::new(bucket.clone());
    recovery.run(source).await?;
    let takeover = bucket.take_over(&name).await?;
    let recovered = recovery.run(source).await?;

    set_log_aside(&config, has_catalog)?;
    store(&config, &name, &takeover.sign(&recovered)).await?;
    report(&recovered);
    if config.meta_peer_addresses().len() > 1 {
        println!("start the other meta nodes with empty data directories: they join this one");
    }
    Ok(())
}

/// Also fails if a server is using the data directory.
fn has_catalog(config: &Config) -> Result<bool> {
    let (host, _) = node::open_log(config, 0, &RemoteOptions::default())?;
    Ok(host.has_entries(GROUP)?)
}

/// Returns the first of `meta_peers`, if this node is a later one. So all may run the same command.
fn other_first_peer(config: &Config) -> Option<String> {
    let peers = config.meta_peer_addresses();
    let (first, later) = peers.split_first()?;
    let is_later = later.contains(&config.advertise) || later.contains(&config.grpc_listen);
    is_later.then(|| first.clone())
}

fn set_log_aside(config: &Config, has_catalog: bool) -> Result<()> {
    if !has_catalog {
        return Ok(());
    }
    let log = config.data_dir.join("log");
    let aside = log.with_extension(format!("replaced-{}", seam::unix_nanos() / 1_000_000));
    std::fs::rename(&log, &aside)
        .and_then(|()| storage::sync(&config.data_dir))
        .with_context(|| format!("moving {} aside", log.display()))?;
    println!(
        "the old log is in {}: delete it when you no longer need it",
        aside.display()
    );
    Ok(())
}

async fn store(config: &Config, name: &str, state: &State) -> Result<()> {
    let id = disk_id::of_log(config, name)?;
    let (host, _) = node::open_log(config, id, &RemoteOptions::default())?;
    let members = BTreeMap::from([(id, config.grpc_listen.clone())]);
    let meta = Meta::open(&host, MetaOptions::new(members, true)).await?;
    meta.wait_ready().await?;

    let result = meta.restore(state).await?;
    meta.shutdown().await?;
    if let Some(v1::command_result::Outcome::Rejection(rejection)) = result.outcome {
        bail!("{}", rejection.message);
    }
    Ok(())
}

fn report(recovered: &Recovered) {
    for error in &recovered.damaged {
        println!("left out: {error}");
    }
    for path in &recovered.missing {
        println!(
            "missing: {path}: the backup lists it; its rows are lost unless a newer block has them"
        );
    }
    for orphan in &recovered.left_out {
        println!("left out: {}: {}", orphan.path, orphan.reason);
    }
    match recovered
        .backup_time
        .map(chrono::DateTime::from_timestamp_nanos)
    {
        Some(time) => {
            let time = time.format("%Y-%m-%d %H:%M:%S UTC");
            println!(
                "rules, silences, error groups, limits, dashboards and deletes are as of {time}"
            );
        }
        None => println!(
            "the object store has no backup of meta: rules, silences and open deletes are lost"
        ),
    }
    println!(
        "{} blocks are in the catalog again; {} left out, {} unreadable",
        recovered.state.catalog().block_count(),
        recovered.left_out.len(),
        recovered.damaged.len()
    );
}
