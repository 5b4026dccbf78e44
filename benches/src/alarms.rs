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
    let mut results = json!({});
    if "latency".contains(&options.query) {
        results["latency"] = latency(160 / divisor).await?;
    }
    if "rules".contains(&options.query) {
        results["rules"] = rules(5000 / divisor).await?;
    }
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

/// One service logs 100 known errors a second. In each run, it also logs a new kind of error.
async fn latency(runs: usize) -> Result<Value> {
    let chat = Provider::start().await?;
    let token = tempfile::NamedTempFile::new()?;
    std::fs::write(&token, TOKEN)?;
    let telegram = json!({ "bot_token_file": token.path(), "chat_id": 7, "api_url": chat.url });
    // No alert ends during the runs. Its messages would use up the chat's one request a second.
    let config = json!({ "ruler": { "telegram": telegram, "pack": { "error_window": "1h" } } });
    let server = Bonghwa::start_with(SERVER, &config.to_string()).await?;

    let log = async |lines: Vec<String>| {
        let values = Vec::from_iter(lines.iter().map(|line| json!([Generator::now(), line])));
        let stream =
            json!({ "stream": { "service": "orders", "level": "error" }, "values": values });
        post(&server, "loki/api/v1/push", &json!({ "streams": [stream] })).await
    };
    let started = Instant::now();
    let known_errors = std::cell::Cell::new(0.0);
    let known = async {
        let mut pace = tokio::time::interval(Duration::from_millis(100));
        loop {
            pace.tick().await;
            log(Vec::from_iter(
                (0..10).map(|n| format!("coupon {n} has expired")),
            ))
            .await?;
            known_errors.set(known_errors.get() + 10.0);
        }
    };
    let new = async {
        chat.shows(&["coupon"]).await?;
        let mut seconds = Vec::new();
        for run in 0..runs {
            // The pause keeps Telegram's rate limit out of the result. It varies, so that the runs
            // spread over the second between two checks.
            tokio::time::sleep(Duration::from_millis(1200 + run as u64 * 373 % 1000)).await;
            // Numbers in a line do not make a new kind of error, but letters do.
            let name =
                String::from_iter(run.to_string().bytes().map(|digit| char::from(digit + 49)));
            let line = format!("the {name} database is unreachable");
            log(vec![line.clone()]).await?;
            let acked = Instant::now();
            seconds.push((chat.shows(&[&line]).await?.at - acked).as_secs_f64());
        }
        anyhow::Ok(seconds)
    };
    let mut seconds = tokio::select! {
        failed = known => failed,
        seconds = new => seconds,
    }?;

    seconds.sort_by(f64::total_cmp);
    Ok(json!({
        "runs": runs,
        "known_errors_per_second": known_errors.get() / started.elapsed().as_secs_f64(),
        "p50_seconds": seconds[runs / 2],
        "p99_seconds": seconds[runs * 99 / 100],
    }))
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
