//! Memory stays within its limits: the heads under a flood of writes while blocks cannot be
//! written, and the process under a large query.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bonghwa_testkit::generate::Generator;
use bonghwa_testkit::send::Outcome;
use bonghwa_testkit::{FaultMix, Server, Signal, Store, wait};
use bonghwa_tests::On;

const HEADS: u64 = 4 << 20;
const ROWS: usize = 200;
const DEADLINE: Duration = Duration::from_secs(60);

/// Returns the memory of all heads, as the server reports it.
async fn held(server: &Server) -> Result<u64> {
    let text = server
        .http()
        .get(server.url("/metrics"))
        .send()
        .await?
        .error_for_status()?
        .text()
        .await?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("bonghwa_ingester_head_bytes "));
    Ok(line
        .context("no bonghwa_ingester_head_bytes")?
        .parse::<f64>()? as u64)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_one_signal_leaves_room_for_others() -> Result<()> {
    let store = On::S3.store().await?;
    let settings = [
        ("HEAD_BYTES", "4MiB"),
        ("FLUSH_BYTES", "512KiB"),
        ("GRACE", "10m"),
    ]
    .map(|(key, value)| (format!("BONGHWA_INGESTER__{key}"), value));
    let settings: Vec<(&str, &str)> = settings
        .iter()
        .map(|(key, value)| (key.as_str(), *value))
        .collect();
    let mut server = Server::start_with(store.clone(), &settings).await?;
    let Store::S3(s3) = &store else {
        bail!("the test needs an object store that can fail")
    };
    s3.faults().set(FaultMix::outage());

    let mut generator = Generator::new(1, 0, Generator::now());
    let mut acked = 0;
    let refusal = loop {
        match server
            .sender()
            .send(&generator.batch(Signal::Logs, ROWS))
            .await
        {
            Outcome::Acked => acked += ROWS,
            Outcome::Refused(answer) => break answer,
            Outcome::Unknown(error) => bail!("no answer: {error}"),
        }
        ensure!(
            held(&server).await? <= HEADS,
            "heads hold more than they may"
        );
    };
    ensure!(
        refusal.contains("503") && refusal.contains("its head is full"),
        "{refusal}"
    );
    for signal in [Signal::Metrics, Signal::Traces] {
        let outcome = server.sender().send(&generator.batch(signal, ROWS)).await;
        ensure!(
            matches!(outcome, Outcome::Acked),
            "{} are {outcome:?}",
            signal.table()
        );
    }

    s3.faults().clear();
    let again = wait::until("logs are taken again", DEADLINE, || {
        let (sender, batch) = (server.sender(), generator.batch(Signal::Logs, ROWS));
        async move {
            match sender.send(&batch).await {
                Outcome::Acked => Ok(ROWS),
                other => Err(format!("{other:?}")),
            }
        }
    });
    acked += again.await?;
    server.flush().await?;
    // Flushed records stay in memory for the grace period only while the heads use under a quarter
    // of their limit.
    wait::until("flushed records go", DEADLINE, || async {
        match held(&server).await.map_err(|error| error.to_string())? {
            held if held <= HEADS / 4 => Ok(()),
            held => Err(format!("heads hold {held} bytes")),
        }
    })
    .await?;
    let counted = server.sql().rows("SELECT count(*) AS n FROM logs").await?;
    ensure!(
        counted[0]["n"].as_u64() == Some(acked as u64),
        "{acked} records were acked, there are {counted:?}"
    );
    server.stop().await
}

/// The keys allow the query ten times the budget, so only the measurement can stop it.
#[tokio::test(flavor = "multi_thread")]
async fn a_query_is_ended_near_the_budget_and_small_ones_go_on() -> Result<()> {
    let settings = [
        ("BONGHWA_MEMORY__LIMIT", "160MiB"),
        ("BONGHWA_QUERY__MEMORY_BYTES", "1600MiB"),
        ("BONGHWA_QUERY__TOTAL_MEMORY_BYTES", "1600MiB"),
    ];
    let mut server = Server::start_with(Store::Local, &settings).await?;
    let heavy =
        "SELECT value, repeat('x', 500 + value % 2) AS text FROM range(600000) ORDER BY -value";
    let request = server.http().get(server.url("/api/v1/sql"));
    let answer = request.query(&[("query", heavy)]).send().await?;
    ensure!(answer.status() == 503, "{answer:?}");
    let refusal = answer.text().await?;
    ensure!(refusal.contains("memory limit of 160 MiB"), "{refusal}");

    let counted = server.sql().rows("SELECT count(*) AS n FROM logs").await?;
    ensure!(counted[0]["n"] == 0, "{counted:?}");
    server.stop().await
}
