//! LogQL through a real server. The same queries must give the same answers from tails, flushed
//! blocks and compacted blocks.

mod corpus;
mod random;

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use bonghwa_testkit::Server;

const SECOND: i64 = 1_000_000_000;

/// Returns a whole hour that is old enough to be compacted, in Unix nanoseconds.
fn base_time() -> Result<i64> {
    Ok((SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() as i64 / 3600 - 3) * 3600 * SECOND)
}

/// Moves all data to a state. The states must come in the order of [`STATES`].
async fn move_to(server: &Server, state: &str) -> Result<()> {
    match state {
        "flushed" => server.flush().await,
        "compacted" => server.compact().await.map(drop),
        _ => Ok(()),
    }
}

const STATES: [&str; 3] = ["tail", "flushed", "compacted"];

async fn send(server: &Server, tenant: &str, path: &str, body: &serde_json::Value) -> Result<()> {
    let response = server
        .http()
        .post(server.url(path))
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
    form: &[(&str, String)],
) -> Result<(u16, String)> {
    let request = server
        .http()
        .post(server.url(&format!("/loki/api/v1/{path}")))
        .header("x-scope-orgid", tenant);
    let response = request.form(form).send().await?;
    Ok((response.status().as_u16(), response.text().await?))
}

fn items(list: &serde_json::Value) -> impl Iterator<Item = &serde_json::Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &serde_json::Value) -> &str {
    value.as_str().unwrap_or_default()
}
