//! The server's error statuses must not make real senders drop records. `OUTAGE_SECONDS` sets how
//! long each fault lasts.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bonghwa_testkit::collector::{Collector, Onward};
use bonghwa_testkit::prometheus::Prometheus;
use bonghwa_testkit::{Oracle, Pages, Sender, Server, Store, wait};
use bonghwa_tests::prometheus::{becomes, instant};
use bonghwa_tests::python;
use serde_json::json;
use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::{eventually, scale, send};

const REQUESTS: &str = "bonghwa_distributor_requests_total";

fn outage() -> Duration {
    Duration::from_secs(scale("OUTAGE_SECONDS", 30))
}

/// The scenarios spend most of their time waiting, so they run concurrently.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier peers"]
async fn no_record_is_missing_after_a_fault() -> Result<()> {
    tokio::try_join!(
        backlog_of_prometheus(),
        stalled_bodies(),
        outage_behind_a_collector(),
        large_requests()
    )
    .map(drop)
}

async fn backlog_of_prometheus() -> Result<()> {
    let mut server = Server::start_with(
        Store::Local,
        &[("BONGHWA_LIMITS__UNNAMED__METRICS_RATE", "1000")],
    )
    .await?;
    let target = Pages::start().await?;
    let job = json!({ "job_name": "a", "scrape_interval": "1s", "static_configs": [{ "targets": [target.address()] }] });
    let config = json!({ "scrape_configs": [job], "remote_write": [{ "url": server.url("/api/v1/write") }] });
    let prometheus = Prometheus::start(|_| config.to_string(), "").await?;
    becomes(&server, "up", (0.0, 0.0)).await?;
    server.kill9()?;
    target.set(
        "/metrics",
        "text/plain",
        (0..100)
            .map(|n| format!("x{{n=\"{n}\"}} 1\n"))
            .collect::<String>(),
    );
    wait::moment(outage()).await;
    target.remove("/metrics");
    server.restart().await?;
    eventually("the backlog drains", async || {
        let count = "sum(count_over_time(x[1h]))";
        let (scraped, stored) = (
            json!(prometheus.query(count).await?),
            json!(instant(&server, count).await?),
        );
        let (scraped, stored) = (&scraped[0]["value"][1], &stored[0]["value"][1]);
        ensure!(
            scraped.is_string() && scraped == stored,
            "{stored} of {scraped}"
        );
        println!("Prometheus: {stored} of {scraped} samples");
        Ok(())
    })
    .await?;
    ensure!(
        server.metric(&[REQUESTS, "status=\"503\""]).await? > 0.0,
        "the rate never limited it"
    );
    server.stop().await
}

/// Sends to a collector for as long as the fault lasts.
async fn feed(collector: &Collector, oracle: &Oracle) -> Result<()> {
    for _ in 0..30 {
        send(&Sender::new(collector.otlp_http()), oracle, 100).await?;
        wait::moment(outage() / 30).await;
    }
    Ok(())
}

/// Runs a TCP proxy. While the fault lasts, it forwards only the first 400 bytes that each client
/// sends.
async fn stalling_link(listener: TcpListener, server: String) -> Result<()> {
    let start = Instant::now();
    loop {
        let (from_client, mut to_client) = listener.accept().await?.0.into_split();
        let (mut from_server, mut to_server) = TcpStream::connect(&server).await?.into_split();
        let mut passed = from_client.take(if start.elapsed() < outage() {
            400
        } else {
            u64::MAX
        });
        tokio::spawn(async move { io::copy(&mut from_server, &mut to_client).await });
        tokio::spawn(async move {
            io::copy(&mut passed, &mut to_server).await?;
            io::copy(passed.get_mut(), &mut io::sink()).await
        });
    }
}

async fn stalled_bodies() -> Result<()> {
    let (mut server, oracle) = (Server::start(Store::Local).await?, Oracle::default());
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let collector =
        Collector::sending_to(&format!("http://{}", listener.local_addr()?), Onward::Http).await?;
    tokio::spawn(stalling_link(
        listener,
        server.otlp_http().replace("http://", ""),
    ));
    feed(&collector, &oracle).await?;
    eventually("the collector repeats what stalled", async || {
        oracle.check(&server.sql()).await
    })
    .await?;
    ensure!(
        server.metric(&[REQUESTS, "status=\"503\""]).await? > 0.0,
        "no body stalled"
    );
    server.stop().await
}

async fn outage_behind_a_collector() -> Result<()> {
    let mut server = Server::start_with(
        Store::Local,
        &[("BONGHWA_DISTRIBUTOR__MAX_CONNECTION_AGE", "1s")],
    )
    .await?;
    let (collector, oracle) = (
        Collector::start(&server, Onward::Grpc).await?,
        Oracle::default(),
    );
    server.kill9()?;
    feed(&collector, &oracle).await?;
    server.restart().await?;
    eventually("the collector delivers its queue", async || {
        oracle.check(&server.sql()).await
    })
    .await?;
    server.stop().await
}

async fn large_requests() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    python(
        "sdk.py",
        vec![server.otlp_http().into(), server.otlp_grpc().into()],
        vec![],
    )
    .await?;
    let found = server
        .sql()
        .integer("SELECT count(*) FROM logs WHERE length(body) = 10000")
        .await?;
    ensure!(found == 12_000, "{found} records of two requests of 60 MB");
    ensure!(
        server.metric(&[REQUESTS, "status=\"413\""]).await? == 1.0,
        "the SDK did not see the 413, and repeated"
    );
    let peak = server.memory()?.peak >> 20;
    println!("requests of 60 MB took {peak} MiB");
    ensure!(peak < 768, "the server took {peak} MiB");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_first_sends_its_whole_body_sees_the_refusal() -> Result<()> {
    let mut server = Server::start_with(
        Store::Local,
        &[("BONGHWA_DISTRIBUTOR__MAX_INFLIGHT_BYTES", "40MiB")],
    )
    .await?;
    let post = async |path: &str, kind: &str, length: usize, sent: usize| {
        let mut stream = TcpStream::connect(server.otlp_http().replace("http://", "")).await?;
        let head = format!(
            "POST {path} HTTP/1.1\r\nhost: x\r\ncontent-type: {kind}\r\ncontent-length: {length}\r\n"
        );
        stream
            .write_all(
                &[
                    head.as_bytes(),
                    b"connection: close\r\n\r\n",
                    &vec![0; sent],
                ]
                .concat(),
            )
            .await?;
        anyhow::Ok(stream)
    };
    let holds_memory = post("/v1/logs", "application/x-protobuf", 39 << 20, 30 << 20).await?;
    eventually("the unfinished body is read", async || {
        ensure!(
            server
                .metric(&["bonghwa_distributor_inflight_bytes"])
                .await?
                == f64::from(30 << 20)
        );
        Ok(())
    })
    .await?;
    for (path, kind, length, status) in [
        ("/v1/logs", "application/x-protobuf", 30 << 20, "503"),
        ("/v1/logs", "application/x-protobuf", 70 << 20, "413"),
        ("/v1/logs", "text/csv", 30 << 20, "415"),
        ("/v1/nothing", "application/x-protobuf", 30 << 20, "404"),
    ] {
        let mut answer = [0; 12];
        post(path, kind, length, length)
            .await?
            .read_exact(&mut answer)
            .await?;
        ensure!(
            answer.ends_with(status.as_bytes()),
            "{status}: {}",
            answer.escape_ascii()
        );
    }
    drop(holds_memory);
    server.stop().await
}
