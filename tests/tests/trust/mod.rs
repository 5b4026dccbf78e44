//! Tests that stored data stays correct, and that ordinary faults lose no data.

mod blocks;
mod bucket;
mod cases;
mod connections;
mod disk;
mod healing;
mod s3;
mod senders;
mod upgrade;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use bonghwa_testkit::send::Outcome;
use bonghwa_testkit::{Generator, Node, Oracle, Sender, Server, Signal, wait};

const LONG: Duration = Duration::from_secs(120);
const DAY: u64 = 86_400_000_000_000;

/// These settings disable all caches, so that every query reads the object store.
const NO_CACHES: [(&str, &str); 4] = [
    ("BONGHWA_QUERY__FOOTER_CACHE_BYTES", "0B"),
    ("BONGHWA_QUERY__SERIES_CACHE_BYTES", "0B"),
    ("BONGHWA_QUERY__RESULTS_CACHE_BYTES", "0B"),
    ("BONGHWA_QUERY__CACHE_MEMORY_BYTES", "0B"),
];

/// Reads a number from an environment variable, or returns the default. Set the variable for a
/// longer manual run.
fn scale(variable: &str, default: u64) -> u64 {
    std::env::var(variable)
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(default)
}

/// Sends records of each signal. They are a day old, so their blocks are compacted at once.
async fn send(sender: &Sender, oracle: &Oracle, count: usize) -> Result<()> {
    static WORKER: AtomicU64 = AtomicU64::new(1000);
    let mut generator = Generator::new(
        19,
        WORKER.fetch_add(1, Ordering::Relaxed),
        Generator::now() - DAY,
    );
    for signal in Signal::ALL {
        let batch = generator.batch(signal, count);
        oracle.sent(&batch);
        let outcome = sender.send(&batch).await;
        ensure!(matches!(outcome, Outcome::Acked), "{outcome:?}");
        oracle.acked(&batch);
    }
    Ok(())
}

/// Adds a block of each signal.
async fn add_blocks(server: &Server, oracle: &Oracle) -> Result<()> {
    send(&server.sender(), oracle, 300).await?;
    server.flush().await
}

/// The blocks below a directory.
fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        found.extend(if path.is_dir() {
            files(&path)?
        } else {
            vec![path]
        });
    }
    found.retain(|path| {
        path.extension()
            .is_some_and(|extension| extension == "parquet")
    });
    found.sort();
    Ok(found)
}

/// Repeats a check until it passes.
async fn eventually(what: &str, check: impl AsyncFn() -> Result<()>) -> Result<()> {
    let paced = || async {
        wait::moment(Duration::from_millis(100)).await;
        check().await.map_err(|error| format!("{error:#}"))
    };
    wait::until(what, LONG, paced).await
}

/// Waits until the server has acked `more` additional records from the running load.
async fn acks(oracle: &Oracle, more: usize) -> Result<()> {
    let wanted = oracle.total() + more;
    eventually("records are acked", async || {
        ensure!(oracle.total() >= wanted, "{}", oracle.last_refusal());
        Ok(())
    })
    .await
}

/// Starts a cluster whose nodes run all roles. `prepare` gets each node with its number, before it
/// starts.
async fn three_nodes(
    objects: &Path,
    prepare: impl Fn(usize, &mut Node) -> Result<()>,
) -> Result<[Node; 3]> {
    let mut nodes = [
        Node::new("a", "all")?,
        Node::new("b", "all")?,
        Node::new("c", "all")?,
    ];
    let (peers, store) = (
        nodes.each_ref().map(Node::grpc).join(","),
        format!("file://{}", objects.display()),
    );
    for (number, node) in nodes.iter_mut().enumerate() {
        node.args.extend(
            [
                "--meta-peers",
                &peers,
                "--object-store",
                &store,
                "--replication-factor",
                "3",
            ]
            .map(Into::into),
        );
        prepare(number, node)?;
        node.restart()?;
    }
    for node in &mut nodes {
        node.ready().await?;
    }
    Ok(nodes)
}
