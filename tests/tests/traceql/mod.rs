//! TraceQL through a real server. The same queries must give the same answers from tails, flushed
//! blocks and compacted blocks.

mod api;
mod bad_input;
mod corpus;
mod large;
mod notation;

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use bonghwa_testkit::Server;
use serde_json::Value;

const STATES: [&str; 3] = ["tail", "flushed", "compacted"];

/// Returns a whole hour that is old enough to be compacted, in Unix seconds.
fn base_time() -> Result<i64> {
    Ok((SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() as i64 / 3600 - 3) * 3600)
}

/// Moves all data to a state. The states must come in the order of [`STATES`].
async fn move_to(server: &Server, state: &str) -> Result<()> {
    match state {
        "flushed" => server.flush().await,
        "compacted" => server.compact().await.map(drop),
        _ => Ok(()),
    }
}

/// Sends spans as OTLP JSON.
async fn send(server: &Server, tenant: &str, body: &Value) -> Result<()> {
    let response = server
        .http()
        .post(server.url("/v1/traces"))
        .header("x-scope-orgid", tenant)
        .json(body)
        .send()
        .await?;
    ensure!(response.status().is_success(), "{}", response.text().await?);
    Ok(())
}

/// Returns the status and the body of an answer.
async fn ask(
    server: &Server,
    tenant: &str,
    path: &str,
    parameters: &[(&str, String)],
) -> Result<(u16, String)> {
    let response = server
        .http()
        .get(server.url(path))
        .header("x-scope-orgid", tenant)
        .query(parameters)
        .send()
        .await?;
    Ok((response.status().as_u16(), response.text().await?))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Sends spans in the notation of the corpus to the default tenant.
async fn load(server: &Server, service: &str, rows: &[impl ToString], base: i64) -> Result<()> {
    send(
        server,
        "default",
        &notation::request(
            service,
            &Vec::from_iter(rows.iter().map(|row| row.to_string())),
            base,
        )?,
    )
    .await
}

/// Returns the JSON answer to `path?a=b;c=d`. The values are not URL-encoded, so that people can
/// read them.
async fn get(server: &Server, target: &str) -> Result<Value> {
    let (path, pairs) = target.split_once('?').unwrap_or((target, ""));
    let pairs = Vec::from_iter(
        pairs
            .split(';')
            .filter_map(|pair| pair.split_once('='))
            .map(|(a, b)| (a, b.to_owned())),
    );
    let (status, body) = ask(server, "default", path, &pairs).await?;
    ensure!(status == 200, "{target:.200}: {status} {body}");
    Ok(serde_json::from_str(&body)?)
}

/// Returns the ids of the traces that a search of the last six hours finds.
async fn found(server: &Server, parameters: &str) -> Result<Vec<String>> {
    let answer = get(server, &format!("/api/search?since=6h;{parameters}")).await?;
    Ok(items(&answer["traces"])
        .map(|trace| text(&trace["traceID"]).into())
        .collect())
}
