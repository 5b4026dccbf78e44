//! Damaged blocks.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{FaultMix, Generator, Oracle, S3, Server, Signal, Store, seed};
use rand::Rng;
use rand::seq::IndexedRandom;
use reqwest::RequestBuilder;
use serde_json::json;

use super::{NO_CACHES, add_blocks, eventually, files, scale};

const BY_HAND: (&str, &str) = ("BONGHWA_COMPACTOR__INTERVAL", "1h");

fn flip(path: &Path, bit: u64) -> Result<()> {
    let (file, mut byte) = (
        fs::OpenOptions::new().read(true).write(true).open(path)?,
        [0],
    );
    file.read_exact_at(&mut byte, bit / 8)?;
    Ok(file.write_all_at(&[byte[0] ^ 1 << (bit % 8)], bit / 8)?)
}

fn name(path: &Path) -> Result<&str> {
    path.file_name()
        .and_then(|name| name.to_str())
        .context("no name")
}

async fn answer(question: &RequestBuilder) -> Result<(u16, String)> {
    let answer = question.try_clone().context("a stream")?.send().await?;
    Ok((answer.status().as_u16(), answer.text().await?))
}

/// Returns two queries. One reads every column, and the other uses an index.
async fn questions(server: &Server, signal: Signal) -> Result<[RequestBuilder; 2]> {
    let sql = |query: &str| {
        server
            .http()
            .post(server.url("/api/v1/sql"))
            .json(&json!({ "query": query }))
    };
    let indexed = match signal {
        Signal::Logs => sql("SELECT count(*) FROM logs WHERE attributes['http.route'] = '/cart'"),
        Signal::Metrics => {
            let query = format!(
                "{{job='payment'}}[2d] @ {}",
                Generator::now() / 1_000_000_000
            );
            server
                .http()
                .get(server.url("/api/v1/query"))
                .query(&[("query", query)])
        }
        Signal::Traces => {
            let id = server.sql().csv("SELECT min(trace_id) FROM spans").await?;
            server.http().get(server.url(&format!(
                "/api/traces/{}",
                id.lines().last().context("no span")?
            )))
        }
    };
    Ok([
        sql(&format!(
            "SELECT * FROM {} ORDER BY {}",
            signal.table(),
            signal.id_column()
        )),
        indexed,
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flipped_bit_never_gives_a_wrong_answer() -> Result<()> {
    let (mut rng, flips) = (
        seed::rng(seed::draw("flips"), 0),
        scale("FLIPS", 300).div_ceil(6),
    );
    let mut server =
        Server::start_with(Store::Local, &[&NO_CACHES[..], &[BY_HAND]].concat()).await?;
    let (oracle, mut replaced) = (Oracle::default(), Vec::new());
    add_blocks(&server, &oracle).await?;
    add_blocks(&server, &oracle).await?;
    for kind in ["flushed", "compacted"] {
        for signal in Signal::ALL {
            let mut blocks = files(
                &server
                    .objects()
                    .join(signal.path().trim_start_matches("/v1/")),
            )?;
            blocks.retain(|block| !replaced.contains(block));
            let questions = questions(&server, signal).await?;
            let right = [answer(&questions[0]).await?, answer(&questions[1]).await?];
            ensure!(right.iter().all(|(status, _)| *status == 200), "{right:?}");
            let mut named = 0;
            for _ in 0..flips {
                let block = blocks.choose(&mut rng).context("no block")?;
                let bit = rng.random_range(0..block.metadata()?.len() * 8);
                flip(block, bit)?;
                for (question, right) in questions.iter().zip(&right) {
                    let (status, text) = answer(question).await?;
                    let names_it =
                        status >= 400 && text.contains(name(block)?) && text.contains("damaged");
                    ensure!(
                        names_it || text == right.1,
                        "bit {bit} of {block:?}: {status} {text:.500}"
                    );
                    named += u64::from(names_it);
                }
                flip(block, bit)?;
            }
            println!(
                "{kind} {signal:?}: {flips} flips, {named} answers name the block, {} are right",
                2 * flips - named
            );
            ensure!(named > flips / 2, "the queries did not read the store");
            replaced.extend(blocks);
        }
        server.compact().await?;
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_block_is_not_merged_and_holds_up_no_other() -> Result<()> {
    let (mut server, oracle) = (
        Server::start_with(Store::Local, &[BY_HAND]).await?,
        Oracle::default(),
    );
    for _ in 0..3 {
        add_blocks(&server, &oracle).await?;
    }
    let block = &files(&server.objects().join("logs"))?[1];
    flip(block, 800)?;
    let error = server
        .compact()
        .await
        .err()
        .context("it was merged")?
        .to_string();
    ensure!(error.contains(name(block)?), "{error}");
    server.compact().await?;
    ensure!(
        files(&server.objects().join("logs"))?.len() > 3,
        "its neighbours were not merged"
    );
    flip(block, 800)?;
    oracle.check(&server.sql()).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scrub_raises_an_alarm_until_the_block_is_restored() -> Result<()> {
    let env = [
        ("BONGHWA_COMPACTOR__INTERVAL", "1s"),
        ("BONGHWA_COMPACTOR__SCRUB_PERIOD", "1s"),
    ];
    let mut server = Server::start_with(Store::Local, &env).await?;
    server
        .sender()
        .send(&Generator::new(1, 1, Generator::now()).batch(Signal::Logs, 300))
        .await;
    server.flush().await?;
    let block = &files(&server.objects())?[0];
    for damaged in [true, false] {
        flip(block, 800)?;
        match server.run(&["block", "verify"]).await {
            Ok(said) => ensure!(!damaged && said.contains("whole: 1,"), "{said}"),
            Err(said) => ensure!(damaged && said.to_string().contains(name(block)?), "{said}"),
        }
        eventually("the alarm and the metric follow", async || {
            let (_, alerts) = answer(&server.http().get(server.url("/api/v1/alerts"))).await?;
            ensure!(alerts.contains(name(block)?) == damaged, "{alerts}");
            ensure!(
                server.metric(&["bonghwa_compactor_damaged_blocks"]).await? == f64::from(damaged)
            );
            Ok(())
        })
        .await?;
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_get_stays_in_no_cache() -> Result<()> {
    let (s3, oracle) = (S3::start(0).await?, Oracle::default());
    let env = [BY_HAND, ("BONGHWA_QUERY__CACHE_DISK_BYTES", "128MiB")];
    let mut server = Server::start_with(Store::S3(s3.clone()), &env).await?;
    add_blocks(&server, &oracle).await?;
    // The first query reads a corrupt footer, and the second reads corrupt pages.
    for query in [
        "SELECT max(severity_number + 1) FROM logs",
        "SELECT max(body) FROM logs",
    ] {
        s3.faults().set(FaultMix {
            garbled: 1.0,
            ..Default::default()
        });
        let answer = server.sql().ask(query, "application/json").await?.text();
        ensure!(answer.contains("is damaged"), "{answer}");
        s3.faults().clear();
        server.sql().rows(query).await?;
    }
    ensure!(
        server
            .metric(&["bonghwa_block_damaged_reads_total"])
            .await?
            >= 2.0,
        "no read was repeated"
    );
    server.stop().await?;
    server.restart().await?;
    let body = server.sql().csv("SELECT max(body) FROM logs").await?;
    server.compact().await?;
    ensure!(
        server.sql().csv("SELECT max(body) FROM logs").await? == body,
        "the disk kept bad bytes"
    );
    server.stop().await
}
