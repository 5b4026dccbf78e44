//! Loki's API through a real server. The tests of the language itself are in `logql`.

mod bad_input;
mod commands;
mod delete;
mod pages;
mod replay;
mod rules;
mod tail;
mod volume;

use std::fmt::Debug;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use bonghwa_testkit::{Server, Store, tools, wait};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

const SECOND: i64 = 1_000_000_000;
const DEADLINE: Duration = Duration::from_secs(60);
/// The stream that [`push`] writes to.
const SHOP: &str = r#"{app="shop"}"#;

/// Returns the time `seconds` ago, in Unix nanoseconds.
fn ago(seconds: i64) -> i64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_nanos() as i64
        - seconds * SECOND
}

/// Splits `a=b&c=d`. The values are not URL-encoded, so that people can read them.
fn pairs(params: &str) -> Vec<(&str, &str)> {
    params
        .split('&')
        .filter_map(|pair| pair.split_once('='))
        .collect()
}

/// Builds a request from `path?params`. A POST carries the parameters as a form.
fn request(server: &Server, method: Method, target: &str) -> RequestBuilder {
    let (path, params) = target.split_once('?').unwrap_or((target, ""));
    let request = server
        .http()
        .request(method.clone(), server.url(&format!("/loki/api/v1/{path}")));
    if method == Method::POST {
        request.form(&pairs(params))
    } else {
        request.query(&pairs(params))
    }
}

/// Returns the status and the body of the answer.
async fn send(request: RequestBuilder) -> Result<(u16, String)> {
    let response = request.send().await?;
    Ok((response.status().as_u16(), response.text().await?))
}

/// Returns the body of the answer, which must have this status.
async fn with_status(expected: u16, request: RequestBuilder) -> Result<String> {
    let (status, body) = send(request).await?;
    ensure!(
        status == expected,
        "{status} instead of {expected}: {body:.1000}"
    );
    Ok(body)
}

async fn get(server: &Server, target: &str) -> Result<Value> {
    let body = with_status(200, request(server, Method::GET, target))
        .await
        .context(target.to_owned())?;
    Ok(serde_json::from_str(&body)?)
}

fn push_request(server: &Server, streams: Value) -> RequestBuilder {
    server
        .http()
        .post(server.url("/loki/api/v1/push"))
        .json(&json!({ "streams": streams }))
}

async fn push_to(server: &Server, app: &str, lines: &[(i64, impl AsRef<str>)]) -> Result<()> {
    let values = Value::from_iter(
        lines
            .iter()
            .map(|(time, line)| json!([time.to_string(), line.as_ref()])),
    );
    with_status(
        204,
        push_request(
            server,
            json!([{ "stream": { "app": app }, "values": values }]),
        ),
    )
    .await
    .map(drop)
}

async fn push(server: &Server, lines: &[(i64, impl AsRef<str>)]) -> Result<()> {
    push_to(server, "shop", lines).await
}

/// Returns the lines of all streams, oldest first. Lines with equal timestamps keep their order
/// from the response.
fn lines(streams: &Value) -> Vec<String> {
    let mut entries = Vec::from_iter(items(streams).flat_map(|stream| items(&stream["values"])));
    entries.sort_by_key(|entry| text(&entry[0]));
    entries
        .iter()
        .map(|entry| text(&entry[1]).to_owned())
        .collect()
}

/// Returns the lines that a query finds in the last six hours.
async fn find(server: &Server, query: &str) -> Result<Vec<String>> {
    Ok(lines(
        &get(server, &format!("query_range?since=6h&query={query}")).await?["data"]["result"],
    ))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[track_caller]
fn equal<A: PartialEq<B> + Debug, B: Debug>(found: A, expected: B) -> Result<()> {
    ensure!(
        found == expected,
        "{}:\n   found {found:?}\nexpected {expected:?}",
        std::panic::Location::caller()
    );
    Ok(())
}

fn has(text: &str, wanted: &str) -> Result<()> {
    ensure!(text.contains(wanted), "no {wanted:?} in {text:.1000}");
    Ok(())
}

/// Repeats a check until it passes.
async fn eventually(check: impl AsyncFn() -> Result<()>) -> Result<()> {
    wait::until("the check passes", DEADLINE, || async {
        wait::moment(Duration::from_millis(100)).await;
        check().await.map_err(|error| format!("{error:#}"))
    })
    .await
}
