//! A simple sender that replays encoded requests over a few connections. Each connection waits for
//! a response before it sends its next request.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bonghwa_benches::sets::Set;
use bonghwa_testkit::{Signal, send};
use bytes::Bytes;
use futures::future::try_join_all;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

/// The pause before a request is retried after status 429 or 503.
const PAUSE: Duration = Duration::from_millis(20);
/// The time limit for one replay, so that the benchmark cannot hang.
const DEADLINE: Duration = Duration::from_secs(600);

/// The number of requests sent so far. It is used as the idempotency key of the next request.
static REQUESTS: AtomicU64 = AtomicU64::new(0);

/// The destination of the requests, and their protocol.
pub struct Target {
    pub port: u16,
    pub path: &'static str,
    pub dialect: Dialect,
}

/// The protocol of the request bodies.
#[derive(Clone, Copy, PartialEq)]
pub enum Dialect {
    /// OTLP over HTTP as protobuf, without compression.
    Otlp(Signal),
    /// Prometheus remote write 1.0.
    RemoteWrite,
}

impl Dialect {
    fn headers(self) -> &'static [(header::HeaderName, &'static str)] {
        const PROTOBUF: (header::HeaderName, &str) =
            (header::CONTENT_TYPE, "application/x-protobuf");
        match self {
            Dialect::Otlp(_) => &[PROTOBUF],
            Dialect::RemoteWrite => &[PROTOBUF, (header::CONTENT_ENCODING, "snappy")],
        }
    }
}

/// The statistics of one replay.
pub struct Replay {
    /// The number of retries that the server asked for.
    pub repeated: u64,
}

/// Sends all requests and waits for all acks.
pub async fn replay(target: &Target, set: &Set) -> Result<Replay> {
    let lanes = (0..set.lanes)
        .map(|lane| send_lane(target, set.requests.iter().skip(lane).step_by(set.lanes)));
    let repeated = tokio::time::timeout(DEADLINE, try_join_all(lanes))
        .await
        .context("the replay takes too long")??;
    Ok(Replay {
        repeated: repeated.iter().sum(),
    })
}

async fn send_lane(target: &Target, requests: impl Iterator<Item = &Bytes>) -> Result<u64> {
    let stream = TcpStream::connect(SocketAddr::from((Ipv4Addr::LOCALHOST, target.port))).await?;
    stream.set_nodelay(true)?;
    let (mut connection, driver) = http1::handshake(TokioIo::new(stream)).await?;
    let driver = tokio::spawn(driver);
    let mut repeated = 0;
    for body in requests {
        // Every run sends the same bytes. A unique idempotency key keeps the server from dropping
        // them as duplicates.
        let name = REQUESTS.fetch_add(1, Ordering::Relaxed).to_string();
        while !send(&mut connection, target, body, &name).await? {
            repeated += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }
    drop(connection);
    driver.await?.context("the connection broke")?;
    Ok(repeated)
}

/// Returns whether the request was acked. On `false`, the caller must retry it.
async fn send(
    connection: &mut SendRequest<Full<Bytes>>,
    target: &Target,
    body: &Bytes,
    name: &str,
) -> Result<bool> {
    let mut request = Request::post(target.path)
        .header(header::HOST, "127.0.0.1")
        .header("idempotency-key", name);
    for (name, value) in target.dialect.headers() {
        request = request.header(name, *value);
    }
    connection.ready().await?;
    let answer = connection
        .send_request(request.body(Full::new(body.clone()))?)
        .await?;
    let status = answer.status();
    let body = answer.into_body().collect().await?.to_bytes();
    if matches!(
        status,
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE
    ) {
        return Ok(false);
    }
    ensure!(
        status.is_success(),
        "{} answers {status}: {}",
        target.path,
        String::from_utf8_lossy(&body)
    );
    if let Dialect::Otlp(signal) = target.dialect {
        match send::rejected(signal, &body)? {
            (0, _) => {}
            (count, message) => bail!("{count} items were rejected: {message}"),
        }
    }
    Ok(true)
}
