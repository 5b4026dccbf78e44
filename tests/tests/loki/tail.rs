//! The live tail.

use bonghwa_tests::queriers::Queriers;
use futures::StreamExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::{WebSocketStream, client_async};

use super::*;

struct Tail(WebSocketStream<TcpStream>);

impl Tail {
    /// Opens a live tail on the `SHOP` stream. `more` may add stages and parameters.
    async fn open(server: &Server, more: &str, headers: &[(&'static str, &str)]) -> Result<Self> {
        let url = request(server, Method::GET, &format!("tail?query={SHOP}{more}"))
            .build()?
            .url()
            .clone();
        let mut request = url
            .as_str()
            .replacen("http", "ws", 1)
            .into_client_request()?;
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse()?);
        }
        // Fix the size of the receive buffer. Otherwise the kernel would grow it, and the server
        // would not see a slow reader.
        let socket = TcpSocket::new_v4()?;
        socket.set_recv_buffer_size(128 << 10)?;
        Ok(Tail(
            client_async(request, socket.connect(url.authority().parse()?).await?)
                .await?
                .0,
        ))
    }

    async fn frame(&mut self) -> Result<Message> {
        let mut frames = self
            .0
            .by_ref()
            .filter(|frame| std::future::ready(!matches!(frame, Ok(Message::Ping(_)))));
        Ok(tokio::time::timeout(DEADLINE, frames.next())
            .await?
            .context("the connection ended")??)
    }

    async fn message(&mut self) -> Result<Value> {
        let frame = self.frame().await?;
        serde_json::from_str(frame.to_text()?).with_context(|| format!("{frame:?}"))
    }

    /// Reads until the line `last` arrives, and returns the lines before it. Fails if the server
    /// dropped any line.
    async fn before(&mut self, last: &str) -> Result<Vec<String>> {
        let mut found = Vec::new();
        while found.pop_if(|line| line == last).is_none() {
            let message = self
                .message()
                .await
                .with_context(|| format!("no {last:?} after {found:?}"))?;
            ensure!(message["dropped_entries"].is_null(), "{message}");
            found.extend(lines(&message["streams"]));
        }
        Ok(found)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_line_comes_once_on_one_node() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    each_line_comes_once(&server, &server).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_line_comes_once_through_a_separate_querier() -> Result<()> {
    let mut cluster = Queriers::start(&[]).await?;
    each_line_comes_once(&cluster.rest, &cluster.queriers[0]).await?;
    for querier in &mut cluster.queriers {
        querier.stop().await?;
    }
    cluster.rest.stop().await
}

async fn each_line_comes_once(ingester: &Server, querier: &Server) -> Result<()> {
    push(
        ingester,
        &[(ago(30), "over the limit"), (ago(20), "in a block")],
    )
    .await?;
    ingester.flush().await?;
    push(ingester, &[(ago(10), "in memory"), (ago(9), "noise")]).await?;
    equal(
        find(querier, &format!("{SHOP} |= `in `")).await?,
        ["in a block", "in memory"],
    )?;
    let mut tail = Tail::open(querier, " != `noise`&limit=2", &[]).await?;
    equal(tail.before("in memory").await?, ["in a block"])?;

    let sent = Vec::from_iter((0..60).map(|n| format!("line {n:02}")));
    for (n, line) in sent.iter().enumerate() {
        // Two of every three lines arrive out of order: they are older than lines that were already
        // delivered.
        push(
            ingester,
            &[
                (ago([0, 60, 7200][n % 3]), line.as_str()),
                (ago(0), "noise"),
            ],
        )
        .await?;
        push_to(ingester, "mail", &[(ago(0), "another stream")]).await?;
        if n % 7 < 2 {
            ingester.flush().await?;
        }
        wait::moment(Duration::from_millis(10)).await;
    }
    push(ingester, &[(ago(0), "end")]).await?;
    let mut found = tail.before("end").await?;
    found.sort();
    equal(found, sent)?;
    let count = get(
        querier,
        &format!("query?query=sum(count_over_time({SHOP} != `noise` [3h]))"),
    )
    .await?;
    equal(&count["data"]["result"][0]["value"][1], "64")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delay_lets_late_lines_catch_up() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let mut delayed = Tail::open(&server, "&delay_for=2", &[]).await?;
    let mut direct = Tail::open(&server, "", &[]).await?;
    // This line is five minutes in the future, so the delayed tail holds it back even on a slow
    // machine.
    push(&server, &[(ago(-300), "not due")]).await?;
    direct.before("not due").await?;
    let time = ago(0);
    push(&server, &[(time, "late")]).await?;
    equal(lines(&delayed.message().await?["streams"]), ["late"])?;
    ensure!(time <= ago(2), "the line was not held back");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_reader_is_told_what_it_missed() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let mut slow = Tail::open(&server, "", &[]).await?;
    let (start, total) = (ago(60), 3000);
    let sent = Vec::from_iter((0..total).map(|n| (start + n as i64, "x".repeat(8000))));
    for lines in sent.chunks(100) {
        push(&server, lines).await?;
    }
    let (mut times, mut received, mut dropped) = (std::collections::BTreeSet::new(), 0, 0);
    while received + dropped < total {
        let message = slow.message().await?;
        for entry in items(&message["streams"][0]["values"]) {
            ensure!(
                times.insert(text(&entry[0]).parse::<i64>()?),
                "{} came twice",
                entry[0]
            );
            received += 1;
        }
        for entry in items(&message["dropped_entries"]) {
            equal(
                &entry["labels"],
                &json!({ "app": "shop", "service_name": "shop" }),
            )?;
            ensure!(
                times.insert(text(&entry["timestamp"]).parse()?),
                "{entry} came twice"
            );
        }
        dropped += message["dropped_count"].as_u64().unwrap_or(0) as usize;
    }
    ensure!(times.len() > received, "no line was listed as dropped");
    equal(received + dropped, total)?;
    push(&server, &[(ago(0), "end")]).await?;
    equal(slow.before("end").await?.len(), 0)?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_handshake_is_checked_and_a_stop_closes_the_connection() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let own = server.url("");
    for (more, origin, status) in [
        ("", "https://other.example", "403"),
        ("", "null", "403"),
        ("&delay_for=6", &own, "400"),
        (" |", &own, "400"),
    ] {
        has(
            &Tail::open(&server, more, &[("origin", origin)])
                .await
                .err()
                .context("no refusal")?
                .to_string(),
            status,
        )?;
    }
    has(
        &with_status(
            400,
            request(&server, Method::GET, &format!("tail?query={SHOP}")),
        )
        .await?,
        "WebSocket",
    )?;

    let time = ago(10);
    push(
        &server,
        &[(time - 1, "before the start"), (time, "level=warn")],
    )
    .await?;
    let headers = [
        ("origin", &*own),
        ("x-loki-response-encoding-flags", "categorize-labels"),
    ];
    let mut tail = Tail::open(&server, &format!(" | logfmt&start={time}"), &headers).await?;
    let other_tenant = Tail::open(&server, "", &[("x-scope-orgid", "other")]).await?;
    let labels = json!({ "structuredMetadata": { "detected_level": "warn" }, "parsed": { "level": "warn" } });
    let values = json!([[time.to_string(), "level=warn", labels]]);
    let stream = json!({ "stream": { "app": "shop", "service_name": "shop" }, "values": values });
    equal(
        tail.message().await?,
        json!({ "encodingFlags": ["categorize-labels"], "streams": [stream] }),
    )?;
    server.stop().await?;
    for mut tail in [tail, other_tenant] {
        let frame = tail.frame().await?;
        ensure!(
            matches!(&frame, Message::Close(Some(close)) if u16::from(close.code) == 1001),
            "{frame:?}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_beyond_one_poll_are_counted() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let mut tail = Tail::open(&server, "", &[]).await?;
    push(&server, &vec![(ago(1), "x"); 12_000]).await?;
    equal(&tail.message().await?["dropped_count"], 2_000)?;
    server.stop().await
}
