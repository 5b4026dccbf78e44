//! An S3 server that is throttled, slow or cut off.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bonghwa_testkit::faults::Fault;
use bonghwa_testkit::{FaultMix, Oracle, S3, Server, Store, seed, wait};

use super::{NO_CACHES, add_blocks, eventually, files, send};

const MINUTE: Duration = Duration::from_secs(60);

/// Starts a server, writes two blocks of each signal, and then injects these faults into the object
/// store.
async fn filled(faults: FaultMix) -> Result<(Server, Arc<S3>, Oracle)> {
    let (s3, oracle) = (S3::start(seed::draw("s3")).await?, Oracle::default());
    let compactor = [
        ("BONGHWA_COMPACTOR__INTERVAL", "1h"),
        ("BONGHWA_COMPACTOR__CONCURRENCY", "3"),
        ("BONGHWA_COMPACTOR__GRACE", "20s"),
    ];
    let server = Server::start_with(
        Store::S3(s3.clone()),
        &[&NO_CACHES[..], &compactor].concat(),
    )
    .await?;
    add_blocks(&server, &oracle).await?;
    add_blocks(&server, &oracle).await?;
    s3.faults().set(faults);
    Ok((server, s3, oracle))
}

async fn compact(server: &Server) -> Result<()> {
    let report = server.compact().await?;
    ensure!(report["blocks_removed"].as_u64() >= Some(6), "{report}");
    Ok(())
}

/// The scenarios spend most of their time waiting, so they run concurrently.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn queries_and_compactions_outlast_a_bad_store() -> Result<()> {
    tokio::try_join!(throttled(), slow_uploads(), cut_connections(), gone()).map(drop)
}

async fn throttled() -> Result<()> {
    let (mut server, s3, oracle) = filled(FaultMix {
        slow_down: 1.0,
        ..Default::default()
    })
    .await?;
    let recover = async {
        wait::moment(MINUTE).await;
        s3.faults().clear();
        Ok(())
    };
    let sql = server.sql();
    tokio::try_join!(oracle.check(&sql), compact(&server), recover)?;
    oracle.check(&sql).await?;
    server.stop().await
}

async fn slow_uploads() -> Result<()> {
    let (mut server, s3, oracle) = filled(FaultMix {
        upload_delay: MINUTE,
        ..Default::default()
    })
    .await?;
    send(&server.sender(), &oracle, 10).await?;
    let later_ones_are_fast = async {
        wait::moment(MINUTE - Duration::from_secs(5)).await;
        s3.faults().clear();
        Ok(())
    };
    tokio::try_join!(compact(&server), server.flush(), later_ones_are_fast)?;
    oracle.check(&server.sql()).await?;
    server.stop().await
}

async fn cut_connections() -> Result<()> {
    let (mut server, s3, oracle) = filled(FaultMix {
        torn: 0.2,
        lost_answer: 0.1,
        ..Default::default()
    })
    .await?;
    let flushed = files(&s3.objects())?;
    oracle.check(&server.sql()).await?;
    compact(&server).await?;
    eventually(
        "the replaced blocks are deleted, without bulk delete",
        async || {
            server.compact().await?;
            ensure!(!flushed.iter().any(|block| block.exists()));
            Ok(())
        },
    )
    .await?;
    ensure!(s3.faults().struck(Fault::Torn) > 0, "{}", s3.faults());
    s3.faults().clear();
    oracle.check(&server.sql()).await?;
    server.stop().await
}

async fn gone() -> Result<()> {
    let (mut server, s3, _) = filled(FaultMix {
        slow_down: 1.0,
        ..Default::default()
    })
    .await?;
    let answer = server
        .sql()
        .ask("SELECT max(body) FROM logs", "application/json")
        .await?;
    let said = answer.text();
    ensure!(
        answer.status == 503 && said.contains("SlowDown") && said.contains(".parquet"),
        "{said}"
    );
    s3.faults().clear();
    server.stop().await
}
