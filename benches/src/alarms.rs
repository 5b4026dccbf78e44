//! `bench alarms` measures the time from an error log to its chat message, and how many rules one
//! core can evaluate.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bonghwa_testkit::Generator;
use bonghwa_testkit::provider::{Provider, TOKEN};
use serde_json::{Value, json};

use crate::Options;
use crate::bonghwa::Bonghwa;
use crate::process::{self, SERVER};
use crate::report;

const INTERVAL: Duration = Duration::from_secs(15);
/// Each rule reads its own metric, which has this many series.
const SERIES_PER_RULE: usize = 20;

pub async fn run(options: &Options) -> Result<()> {
    println!("{}", report::machine());
    process::pin_sender()?;
    let divisor = if options.quick { 20 } else { 1 };
    let results =
        json!({ "latency": latency(200 / divisor).await?, "rules": rules(5000 / divisor).await? });
    println!("{results:#}");
    report::write(options, "alarms", &results)
}

async fn post(server: &Bonghwa, path: &str, body: &Value) -> Result<()> {
    server
        .http()
        .post(server.url(path))
        .json(body)
        .send()
        .await?
        .error_for_status()?;
    Ok(())
}

/// In each run, a new service logs its first error. Each service has its own chat, so that
/// Telegram's rate limits delay no run.
async fn latency(runs: usize) -> Result<Value> {
    let (chat, file) = (Provider::start().await?, tempfile::NamedTempFile::new()?);
    let route = |n| json!({ "match": { "service": n }, "receiver": n });
    let receiver = |n| json!({ "name": n, "telegram_configs": [{ "chat_id": n, "bot_token": TOKEN, "api_url": chat.url }] });
    let route = json!({ "receiver": 1, "group_wait": "0s", "routes": Vec::from_iter((1..=runs).map(route)) });
    std::fs::write(
        &file,
        json!({ "route": route, "receivers": Vec::from_iter((1..=runs).map(receiver)) })
            .to_string(),
    )?;
    let server = Bonghwa::start_with(
        SERVER,
        &json!({ "ruler": { "alertmanager_config": file.path() } }).to_string(),
    )
    .await?;
    let mut acked = Vec::new();
    for n in 1..=runs {
        // The rule is evaluated once per second. This pause spreads the errors evenly over that
        // second.
        tokio::time::sleep(Duration::from_millis(373)).await;
        let stream = json!({ "stream": { "service": n }, "values": [[Generator::now(), "ERROR the payment failed"]] });
        post(&server, "loki/api/v1/push", &json!({ "streams": [stream] })).await?;
        acked.push(Instant::now());
    }
    let mut seconds = Vec::new();
    for (n, acked) in (1..).zip(acked) {
        seconds.push(
            (chat
                .gets("a message", |call| call.body["chat_id"] == n)
                .await?
                .at
                - acked)
                .as_secs_f64(),
        );
    }
    seconds.sort_by(f64::total_cmp);
    Ok(
        json!({ "runs": runs, "p50_seconds": seconds[runs / 2], "p99_seconds": seconds[runs * 99 / 100] }),
    )
}

/// Runs groups of 50 rules for six intervals. Each series that they read gets one sample per
/// interval.
async fn rules(count: usize) -> Result<Value> {
    let server = Bonghwa::start(SERVER).await?;
    let groups = || (0..count).step_by(50).map(|first| first..first + 50);
    for group in groups() {
        let rule = |n| json!({ "alert": format!("A{n}"), "expr": format!("sum by (pod) (rate(m{n}[5m])) > 1e12") });
        let group = json!({ "name": group.start, "interval": "15s", "rules": Vec::from_iter(group.map(rule)) });
        post(&server, "mimir/prometheus/config/v1/rules/bench", &group).await?;
    }
    let started = tokio::time::Instant::now();
    for round in 1..=6 {
        for group in groups() {
            let point = |pod| json!({ "timeUnixNano": Generator::now(), "asInt": round, "attributes": [{ "key": "pod", "value": { "intValue": pod } }] });
            let metric = |n| json!({ "name": format!("m{n}"), "gauge": { "dataPoints": Vec::from_iter((0..SERIES_PER_RULE).map(point)) } });
            let scope = json!({ "metrics": Vec::from_iter(group.map(metric)) });
            post(
                &server,
                "v1/metrics",
                &json!({ "resourceMetrics": [{ "scopeMetrics": [scope] }] }),
            )
            .await?;
        }
        tokio::time::sleep_until(started + INTERVAL * round).await;
    }
    let (usage, metrics) = (
        server.usage()?,
        server
            .http()
            .get(server.url("metrics"))
            .send()
            .await?
            .text()
            .await?,
    );
    let outcome = |outcome| {
        let name = format!("bonghwa_ruler_evaluations_total{{outcome=\"{outcome}\"}} ");
        metrics
            .lines()
            .find_map(|line| line.strip_prefix(&name)?.parse::<u64>().ok())
    };
    Ok(json!({
        "rules": count,
        "series": count * SERIES_PER_RULE,
        "evaluated": outcome("ok").context("no rule was evaluated")?,
        "missed": outcome("missed").context("no group was evaluated to its end")?,
        "failed": outcome("failed").unwrap_or(0),
        "cores": usage.cpu.as_secs_f64() / started.elapsed().as_secs_f64(),
        "peak_mb": report::mb(usage.peak),
    }))
}
