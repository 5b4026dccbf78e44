//! Measures the delay of live tail under load: the time from the ack of a line to its arrival on
//! the WebSocket.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use bonghwa_benches::sets;
use bonghwa_testkit::generate::text;
use futures::{StreamExt, TryStreamExt, stream};
use prost::Message as _;
use reqwest::Url;
use serde::Serialize;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{WebSocketStream, client_async};

use super::logs::{ALL, LOGS};
use super::servers::Server;
use crate::bonghwa::Bonghwa;

/// This rate gives about 10 MB/s. Each request has one line that starts with `MARK`.
const REQUESTS_PER_SECOND: u32 = 54;
const MARK: &str = "marked line ";
/// A line counts as lost if it has not arrived this long after the planned end of the load.
const PATIENCE: Duration = Duration::from_secs(10);

/// The measured delays. If a line arrives before its ack, its delay counts as zero.
#[derive(Serialize)]
pub struct Delays {
    mb_per_second: f64,
    median_ms: f64,
    p99_ms: f64,
    lines: u32,
    lost: usize,
}

/// Measures on a fresh server, and prints the result.
pub async fn measure(seconds: u32) -> Result<Delays> {
    let server = Bonghwa::launch(&LOGS).await?;
    let url = server.url("loki/api/v1/tail").replacen("http", "ws", 1);
    let url = Url::parse_with_params(&url, [("query", format!("{ALL} |= {MARK:?}"))])?;
    let (socket, _) = timeout(
        PATIENCE,
        client_async(url.as_str(), TcpStream::connect(url.authority()).await?),
    )
    .await??;
    let (lines, deadline) = (
        seconds * REQUESTS_PER_SECOND,
        Instant::now() + Duration::from_secs(seconds.into()) + PATIENCE,
    );
    let ((acks, mb_per_second), arrivals) =
        tokio::try_join!(send(&server, lines), receive(socket, lines, deadline))?;
    let mut delays: Vec<_> = acks
        .iter()
        .filter_map(|(line, ack)| Some(arrivals.get(line)?.duration_since(*ack)))
        .collect();
    ensure!(!delays.is_empty(), "no marked line arrived");
    delays.sort();
    let [median_ms, p99_ms] =
        [50, 99].map(|percent| delays[delays.len() * percent / 100].as_secs_f64() * 1e3);
    let lost = acks.len() - delays.len();
    println!(
        "Tail at {mb_per_second:.1} MB/s: median {median_ms:.1} ms, p99 {p99_ms:.1} ms, {lost} of {lines} lines lost"
    );
    Ok(Delays {
        mb_per_second,
        median_ms,
        p99_ms,
        lines,
        lost,
    })
}

/// Returns when each marked line was acked, and the MB per second that the server accepted.
async fn send(server: &Bonghwa, lines: u32) -> Result<(Vec<(String, Instant)>, f64)> {
    let began = Instant::now();
    let requests = stream::iter((1..=lines).zip(sets::searchable_logs())).map(
        async |(number, mut request)| {
            sleep_until(began + Duration::from_secs(number.into()) / REQUESTS_PER_SECOND).await;
            let (line, now) = (
                format!("{MARK}{number}"),
                SystemTime::UNIX_EPOCH.elapsed()?.as_nanos() as u64,
            );
            for record in request
                .resource_logs
                .iter_mut()
                .flat_map(|pod| &mut pod.scope_logs[0].log_records)
            {
                (record.time_unix_nano, record.observed_time_unix_nano) = (now, now);
            }
            request.resource_logs[0].scope_logs[0].log_records[0].body = Some(text(line.clone()));
            let batch = super::set(LOGS.signal, vec![request.encode_to_vec().into()]);
            server.insert(&batch).await?;
            anyhow::Ok(((line, Instant::now()), batch.bytes()))
        },
    );
    let (acks, bytes): (Vec<_>, Vec<u64>) =
        requests.buffer_unordered(sets::LANES).try_collect().await?;
    Ok((
        acks,
        crate::report::mb(bytes.iter().sum()) / began.elapsed().as_secs_f64(),
    ))
}

/// Returns when each line arrived.
async fn receive(
    mut socket: WebSocketStream<TcpStream>,
    lines: u32,
    deadline: Instant,
) -> Result<BTreeMap<String, Instant>> {
    let mut arrivals = BTreeMap::new();
    while arrivals.len() < lines as usize
        && let Ok(message) = timeout_at(deadline, socket.next()).await
    {
        let Message::Text(message) = message.context("the server closed the WebSocket")?? else {
            continue;
        };
        let (now, message) = (Instant::now(), serde_json::from_str::<Value>(&message)?);
        let streams = message["streams"].as_array().into_iter().flatten();
        for entry in streams
            .filter_map(|stream| stream["values"].as_array())
            .flatten()
        {
            arrivals
                .entry(
                    entry[1]
                        .as_str()
                        .context("an entry has no line")?
                        .to_owned(),
                )
                .or_insert(now);
        }
    }
    Ok(arrivals)
}
