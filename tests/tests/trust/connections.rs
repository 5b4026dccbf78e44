//! Connections that are idle, old, or from a browser.

use anyhow::{Result, ensure};
use bonghwa_testkit::{Node, Oracle, Server, Store};
use reqwest::Method;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{LONG, send};

/// The HTTP/2 connection preface, followed by an empty SETTINGS frame.
const HTTP2: &str = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn idle_connections_do_not_stop_a_node_with_128_files() -> Result<()> {
    let (mut node, oracle) = (Node::new("small", "all")?, Oracle::default());
    let server = std::mem::replace(&mut node.program, "prlimit".into());
    node.args
        .splice(..0, ["--nofile=128".into(), server.into()]);
    node.restart()?;
    node.ready().await?;
    let api = node.url("").replace("http://", "");
    let (half_a_head, whole) = (
        "GET /ready HTTP/1.1\r\nho",
        "GET /ready HTTP/1.1\r\nhost: x\r\n\r\n",
    );
    let no_body = "POST /api/v1/sql HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\n";
    for (address, sent) in [
        (&api, no_body),
        (&api, ""),
        (&api, half_a_head),
        (&api, whole),
        (&api, HTTP2),
        (&node.grpc(), ""),
    ] {
        let mut idle = Vec::new();
        for _ in 0..100 {
            let mut stream = TcpStream::connect(address).await?;
            stream.write_all(sent.as_bytes()).await?;
            idle.push(stream);
        }
        send(&node.sender(), &oracle, 10).await?;
        // A new connection, which queues behind the idle ones.
        let client = reqwest::Client::builder()
            .no_proxy()
            .timeout(LONG)
            .build()?;
        client
            .post(node.url("/admin/flush"))
            .send()
            .await?
            .error_for_status()?;
        oracle.check(&node.sql()).await?;
    }
    node.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_grpc_connection_is_told_to_go_away() -> Result<()> {
    const GOAWAY: u8 = 7;
    let mut server = Server::start_with(
        Store::Local,
        &[("BONGHWA_DISTRIBUTOR__MAX_CONNECTION_AGE", "1s")],
    )
    .await?;
    let mut stream = TcpStream::connect(server.otlp_grpc()).await?;
    // Send one request (`POST /`), so that the server does not close the connection as idle.
    stream
        .write_all(&[HTTP2.as_bytes(), b"\0\0\x03\x01\x05\0\0\0\x01\x83\x86\x84"].concat())
        .await?;
    let (mut head, mut payload) = ([0; 9], Vec::new());
    while head[3] != GOAWAY {
        timeout(LONG / 4, stream.read_exact(&mut head)).await??;
        payload.resize(u16::from_be_bytes([head[1], head[2]]).into(), 0);
        stream.read_exact(&mut payload).await?;
    }
    ensure!(payload[4..8] == [0; 4], "it has an error code: {payload:?}");
    drop(stream);
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_allowed_origins_may_send_and_none_may_read() -> Result<()> {
    for env in [
        &[][..],
        &[(
            "BONGHWA_DISTRIBUTOR__ALLOWED_ORIGINS",
            "https://*.shop.example",
        )],
    ] {
        let mut server = Server::start_with(Store::Local, env).await?;
        for (url, origin, allowed) in [
            (
                server.otlp_http() + "/v1/traces",
                "https://www.shop.example",
                !env.is_empty(),
            ),
            (
                server.url("/v1/logs"),
                "https://www.shop.example",
                !env.is_empty(),
            ),
            (
                server.url("/v1/logs"),
                "https://www.shop.example.other.example",
                false,
            ),
            (server.url("/api/v1/sql"), "https://www.shop.example", false),
        ] {
            for method in [Method::OPTIONS, Method::POST] {
                let request = server.http().request(method, &url).header("origin", origin);
                let request = request
                    .header("access-control-request-method", "POST")
                    .json(&serde_json::json!({}));
                let answer = request.send().await?;
                let granted = answer
                    .headers()
                    .get("access-control-allow-origin")
                    .is_some_and(|o| o == origin);
                ensure!(
                    granted == allowed && (!allowed || answer.status() == 200),
                    "{origin}: {answer:?}"
                );
            }
        }
        server.stop().await?;
    }
    Ok(())
}
