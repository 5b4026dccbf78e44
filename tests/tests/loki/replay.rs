//! Replays the requests of the YAML files in this directory: by GET, by POST, and with the path
//! prefix `/loki/api/v1` written twice. Each request runs before and after a flush.
//!
//! A file has the data (`push` by tenant, or `otlp`) and `cases`. All data is in one past hour.
//! `<5>` stands for its fifth second in Unix nanoseconds, `<5s>` for the same in Unix seconds, and
//! `<hour>` for the hour in RFC 3339.
//!
//! | Key of a case | Meaning |
//! |---|---|
//! | `ask` | path and parameters; without any time, the range is the first two minutes |
//! | `headers` | more request headers |
//! | `status`, `message` | the status if it is not 200, and a part of the body |
//! | `lines` | the lines of all streams, oldest first |
//! | a JSON pointer, or `body` | the exact value; objects in an array may have any order |
//! | `positive` | JSON pointers to numbers above zero |

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn grafana_drilldown_and_logcli() -> Result<()> {
    replay("clients.yaml", "multi").await
}

#[tokio::test(flavor = "multi_thread")]
async fn otlp_records_become_labels_and_metadata() -> Result<()> {
    replay("otlp.yaml", "multi").await
}

#[tokio::test(flavor = "multi_thread")]
async fn single_tenancy_ignores_the_header() -> Result<()> {
    replay("single_tenancy.yaml", "single").await
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_parameters_are_named() -> Result<()> {
    replay("bad_parameters.yaml", "multi").await
}

async fn replay(name: &str, tenancy: &str) -> Result<()> {
    let mut server = Server::start_with(Store::Local, &[("BONGHWA_TENANCY", tenancy)]).await?;
    let hour = (ago(0) / SECOND / 3600 - 2) * 3600;
    let file = read(&server, name, hour).await?;
    for (tenant, streams) in members(&file["push"]) {
        with_status(
            204,
            push_request(&server, streams.clone()).header("x-scope-orgid", tenant),
        )
        .await?;
    }
    if let Some(logs) = file.get("otlp") {
        with_status(
            200,
            server.http().post(server.url("/otlp/v1/logs")).json(logs),
        )
        .await?;
    }
    let mut failures = std::collections::BTreeMap::new();
    for state in ["tail", "flushed"] {
        for case in file["cases"].as_array().context("no cases")? {
            let mut target = text(&case["ask"]).to_owned();
            if !["start=", "since=", "time="]
                .iter()
                .any(|name| target.contains(name))
            {
                let separator = if target.contains('?') { '&' } else { '?' };
                target += &format!(
                    "{separator}start={}&end={}",
                    hour * SECOND,
                    (hour + 120) * SECOND
                );
            }
            for (method, prefix) in [
                (Method::GET, ""),
                (Method::POST, ""),
                (Method::GET, "loki/api/v1/"),
            ] {
                if let Err(error) = check(
                    request(&server, method.clone(), &format!("{prefix}{target}")),
                    case,
                )
                .await
                {
                    failures
                        .entry(case.to_string())
                        .or_insert(format!("{state}: {method} {prefix}{target}\n{error}"));
                }
            }
        }
        server.flush().await?;
    }
    server.stop().await?;
    ensure!(
        failures.is_empty(),
        "{}",
        Vec::from_iter(failures.into_values()).join("\n\n")
    );
    Ok(())
}

async fn read(server: &Server, name: &str, hour: i64) -> Result<Value> {
    let date = server
        .sql()
        .rows(&format!("SELECT to_timestamp({hour}) AS date"))
        .await?;
    let file = std::fs::read_to_string(tools::tests_dir().join("tests/loki").join(name))?;
    let mut file = file.replace("<hour>", &text(&date[0]["date"])[.."2026-01-01T00".len()]);
    for second in 0..=120 {
        file = file.replace(
            &format!("<{second}>"),
            &((hour + second) * SECOND).to_string(),
        );
        file = file.replace(&format!("<{second}s>"), &(hour + second).to_string());
    }
    Ok(serde_yaml_ng::from_str(&file)?)
}

async fn check(request: RequestBuilder, case: &Value) -> Result<()> {
    let request = members(&case["headers"]).fold(request, |request, (name, value)| {
        request.header(name, text(value))
    });
    let body = with_status(case["status"].as_u64().unwrap_or(200) as u16, request).await?;
    has(&body, text(&case["message"]))?;
    let answer: Value = serde_json::from_str(&body).unwrap_or_default();
    let at = |pointer: &str| answer.pointer(pointer).cloned().unwrap_or_default();
    for (key, expected) in members(case) {
        let found = match key.as_str() {
            "ask" | "headers" | "status" | "message" => continue,
            "positive" => items(expected)
                .filter(|pointer| at(text(pointer)).as_f64() > Some(0.0))
                .cloned()
                .collect(),
            "lines" => json!(lines(answer.pointer("/data/result").context("no result")?)),
            "body" => at(""),
            pointer => at(pointer),
        };
        ensure!(
            comparable(&found) == comparable(expected),
            "{key}:\n   found {found}\nexpected {expected}"
        );
    }
    Ok(())
}

/// Sorts arrays of objects, and turns all numbers into floats.
fn comparable(value: &Value) -> Value {
    match value {
        Value::Number(number) => json!(number.as_f64()),
        Value::Object(object) => {
            let sorted = std::collections::BTreeMap::from_iter(object);
            sorted
                .into_iter()
                .map(|(name, value)| (name, comparable(value)))
                .collect()
        }
        Value::Array(list) => {
            let mut list = Vec::from_iter(list.iter().map(comparable));
            if list.iter().all(Value::is_object) {
                list.sort_by_key(Value::to_string);
            }
            list.into()
        }
        other => other.clone(),
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}
