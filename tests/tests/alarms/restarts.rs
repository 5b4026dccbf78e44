//! Tests metrics of a process that has just started. Alarms must count its first error, and must
//! ignore the process that it replaced.

use super::*;

const SECOND: u64 = 1_000_000_000;

async fn export(server: &Server, service: &str, instance: &str, metrics: Value) -> Result<()> {
    let attributes = [("service.name", service), ("service.instance.id", instance)]
        .map(|(key, value)| json!({ "key": key, "value": { "stringValue": value } }));
    let body = json!({ "resourceMetrics": [{ "resource": { "attributes": attributes }, "scopeMetrics": [{ "metrics": metrics }] }] });
    post(&server.url("/v1/metrics"), &body).await.map(drop)
}

/// Checks the value of each query at its time (Unix nanoseconds), first from the tail and then from
/// a block. An expected value of -1 means an empty result.
async fn check(server: &Server, cases: &[(&str, u64, f64)]) -> Result<()> {
    for place in ["tail", "block"] {
        for (query, time, expected) in cases {
            let form = [
                ("query", query.to_string()),
                ("time", (*time as f64 / 1e9).to_string()),
            ];
            let answer: Value = serde_json::from_str(
                &send(client().post(server.url("/api/v1/query")).form(&form)).await?,
            )?;
            let value: f64 = answer["data"]["result"][0]["value"][1]
                .as_str()
                .unwrap_or("-1")
                .parse()?;
            ensure!(
                (value - expected).abs() < 1e-9,
                "{place}: {query} is {value}, not {expected}"
            );
        }
        send(client().post(server.url("/admin/flush"))).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_sample_of_a_counter_counts() -> Result<()> {
    let (mut server, base) = (Server::start(Store::Local).await?, ago(1000.0) / SECOND);
    let at = |second: u64| (base + second) * SECOND;
    // Each point is a tuple of start time, sample time and value.
    for (name, kind, temporality, points) in [
        ("fresh", "sum", 2, &[(0, 10, 1), (0, 20, 1), (0, 30, 1)][..]),
        ("again", "sum", 2, &[(0, 10, 1), (15, 20, 1), (15, 30, 3)]),
        (
            "unknown",
            "sum",
            2,
            &[(10, 10, 7), (10, 20, 7), (10, 30, 7)],
        ),
        (
            "sparse",
            "sum",
            1,
            &[(0, 10, 1), (10, 20, 2), (400, 410, 4)],
        ),
        ("classic", "histogram", 2, &[(0, 10, 1), (15, 20, 2)]),
        (
            "native",
            "exponentialHistogram",
            2,
            &[(0, 10, 1), (15, 20, 2)],
        ),
    ] {
        for (start, time, n) in points {
            let point = json!({ "startTimeUnixNano": at(*start), "timeUnixNano": at(*time), "asInt": n, "count": n, "sum": 0, "zeroCount": n, "explicitBounds": [1], "bucketCounts": [n, 0] });
            let data = json!({ "aggregationTemporality": temporality, "isMonotonic": true, "dataPoints": [point] });
            export(&server, "shop", "a", json!([{ "name": name, kind: data }])).await?;
        }
    }
    let cases = [
        ("increase(fresh_total[5m])", at(15), 1.0),
        ("increase(fresh_total[5m])", at(30), 1.0),
        ("rate(fresh_total[100s])", at(33), 0.011),
        ("increase(fresh_total[30s])", at(30), 0.0),
        ("delta(fresh_total[5m])", at(30), 0.0),
        ("count_over_time(fresh_total[5m])", at(30), 3.0),
        ("increase(again_total[5m])", at(30), 4.0),
        ("resets(again_total[5m])", at(30), 1.0),
        ("irate(again_total[5m])", at(20), 0.1),
        ("increase(unknown_total[5m])", at(10), -1.0),
        ("increase(unknown_total[5m])", at(30), 0.0),
        ("increase(sparse_total[5m])", at(20), 3.0),
        ("increase(sparse_total[10m])", at(410), 7.0),
        (
            "last_over_time(increase(sparse_total[1m])[10m:1s])",
            at(410),
            4.0,
        ),
        ("increase(classic_count[5m])", at(10), 1.0),
        ("increase(classic_bucket{le='+Inf'}[5m])", at(20), 3.0),
        ("histogram_count(increase(native[5m]))", at(10), 1.0),
        ("histogram_count(increase(native[5m]))", at(20), 3.0),
    ];
    check(&server, &cases).await?;
    server.stop().await
}

fn memory(value: u64, times: impl IntoIterator<Item = u64>) -> Value {
    let points = Vec::from_iter(
        times
            .into_iter()
            .map(|time| json!({ "timeUnixNano": time, "asInt": value })),
    );
    json!([{ "name": "memory", "gauge": { "dataPoints": points } }])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_instance_ends_after_two_missed_exports() -> Result<()> {
    let (mut server, base) = (Server::start(Store::Local).await?, ago(1000.0) / SECOND);
    let at = |second: u64| (base + second) * SECOND;
    for (service, instance, value, seconds) in [
        ("restart", "old", 70, 0..=100),
        ("restart", "new", 44, 105..=300),
        ("rolling", "old", 70, 0..=100),
        ("rolling", "new", 44, 55..=300),
        ("slow", "old", 70, 0..=100),
        ("slow", "new", 44, 200..=300),
        ("peers", "silent", 70, 0..=100),
        ("peers", "alive", 44, 5..=300),
    ] {
        export(
            &server,
            service,
            instance,
            memory(value, seconds.step_by(10).map(at)),
        )
        .await?;
    }
    let cases = [
        ("sum(memory{job='restart'})", at(115), 114.0),
        ("sum(memory{job='restart'})", at(125), 44.0),
        (
            "sum(last_over_time(memory{job='restart'}[5m]))",
            at(125),
            114.0,
        ),
        ("sum(memory{job='rolling'})", at(125), 44.0),
        ("sum(memory{job='slow'})", at(199), 70.0),
        ("sum(memory{job='slow'})", at(200), 44.0),
        ("sum(memory{job='peers'})", at(200), 114.0),
    ];
    check(&server, &cases).await?;

    // With live data, heartbeats reveal the new instance, even if the query selects only the old
    // one.
    for instance in ["old", "old", "old", "new"] {
        export(&server, "live", instance, memory(1, [ago(0.0)])).await?;
        wait::moment(Duration::from_millis(1100)).await;
    }
    answers(
        &server.url("/api/v1/query?query=memory{job='live',instance='old'}"),
        &[r#""result":[]"#],
    )
    .await?;
    server.stop().await
}
