//! All roles and the rule pack fit a small machine. `LOAD_SECONDS=3600` runs this for an hour.

use super::*;

const SERVICES: u64 = 10;
/// The number of requests that each service handles per second.
const REQUESTS: u64 = 5;
const SPANS_PER_REQUEST: u64 = 5;
const SERIES_PER_SERVICE: u64 = 200;

fn pair(key: &str, value: String) -> Value {
    json!({ "key": key, "value": { "stringValue": value } })
}

/// Exports one second of a service's telemetry. The first service has an error in every second.
async fn export(server: &Server, service: u64, second: u64) -> Result<()> {
    let (now, resource) = (
        ago(0.0),
        json!({ "attributes": [pair("service.name", format!("service-{service}"))] }),
    );
    let (mut spans, mut logs) = (Vec::new(), Vec::new());
    for request in 0..REQUESTS {
        let trace = format!("{:032x}", rand::random::<u128>());
        let attributes = [
            pair("http.route", format!("/{request}")),
            pair("user", rand::random::<u16>().to_string()),
        ];
        spans.extend((1..=SPANS_PER_REQUEST).map(|n| {
            json!({
                "traceId": trace, "spanId": format!("{n:016x}"), "name": format!("step {n} of /{request}"),
                "kind": if n == 1 { 2 } else { 3 }, "attributes": attributes,
                "startTimeUnixNano": now - 20_000_000, "endTimeUnixNano": now,
            })
        }));
        logs.push(json!({
            "timeUnixNano": now, "traceId": trace, "severityNumber": if service + request == 0 { 17 } else { 9 },
            "body": { "stringValue": format!("order {trace} was handled in {second} ms") },
        }));
    }
    let spans =
        json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [{ "spans": spans }] }] });
    post(&server.url("/v1/traces"), &spans).await?;
    let logs = json!({ "resourceLogs": [{ "resource": resource, "scopeLogs": [{ "logRecords": logs }] }] });
    post(&server.url("/v1/logs"), &logs).await?;
    if second % SERVICES == service {
        let gauge = json!({ "dataPoints": [{ "timeUnixNano": now, "asInt": second }] });
        let metrics = Vec::from_iter(
            (0..SERIES_PER_SERVICE).map(|n| json!({ "name": format!("m{n}"), "gauge": gauge })),
        );
        let metrics = json!({ "resourceMetrics": [{ "resource": resource, "scopeMetrics": [{ "metrics": metrics }] }] });
        post(&server.url("/v1/metrics"), &metrics).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn fifty_requests_a_second_need_less_than_512_mb() -> Result<()> {
    let seconds: u64 = std::env::var("LOAD_SECONDS").map_or(Ok(30), |seconds| seconds.parse())?;
    let world = World::new().await?;
    let mut server = world.server(&format!("ruler: {{ {PERSON} }}")).await?;
    let mut pace = tokio::time::interval(Duration::from_secs(1));
    for second in 0..seconds {
        pace.tick().await;
        for service in 0..SERVICES {
            export(&server, service, second).await?;
        }
    }
    world.chat.shows(&["FIRING", "service-0"]).await?;
    let stored = server.sql().rows("SELECT count(*) AS n FROM spans").await?;
    ensure!(
        stored[0]["n"] == seconds * SERVICES * REQUESTS * SPANS_PER_REQUEST,
        "{stored:?}"
    );
    let megabytes = server.memory()?.peak / 1_000_000;
    println!("the peak was {megabytes} MB");
    ensure!(megabytes < 512, "the peak was {megabytes} MB");
    server.stop().await
}
