//! Tests the built-in alerts about instances and requests, and the scenes in which they stay quiet.

use super::errors::{attributes, page_of, watching};
use super::*;

/// The pause between two exports of an instance.
const INTERVAL: Duration = Duration::from_millis(1100);

/// `name` is `SERVICE/ENVIRONMENT/INSTANCE`.
fn resource(name: &str) -> Value {
    let keys = [
        "service.name",
        "deployment.environment.name",
        "service.instance.id",
        "service.version",
    ];
    json!({ "attributes": attributes(&Vec::from_iter(keys.into_iter().zip(name.split('/')))) })
}

async fn export(server: &Server, instances: &[&str]) -> Result<()> {
    let point = json!({ "timeUnixNano": ago(0.0), "asInt": 70_000_000 });
    let metrics =
        json!([{ "metrics": [{ "name": "jvm.memory.used", "gauge": { "dataPoints": [point] } }] }]);
    let all = instances
        .iter()
        .map(|name| json!({ "resource": resource(name), "scopeMetrics": metrics }));
    let body = json!({ "resourceMetrics": Value::from_iter(all) });
    post(&server.url("/v1/metrics"), &body).await.map(drop)
}

/// Sends requests. Each has its start in seconds from now, and its duration in seconds.
async fn serve(
    server: &Server,
    instance: &str,
    endpoint: &str,
    requests: impl IntoIterator<Item = (f64, f64)>,
) -> Result<()> {
    let span = |(start, took): (f64, f64)| {
        let start = ago(0.0).saturating_add_signed((start * 1e9) as i64);
        json!({
            "traceId": format!("{:032x}", rand::random::<u128>()), "spanId": "00000000000000a1", "name": endpoint,
            "kind": 2, "startTimeUnixNano": start, "endTimeUnixNano": start + (took * 1e9) as u64,
        })
    };
    let spans = json!([{ "spans": Value::from_iter(requests.into_iter().map(span)) }]);
    let body =
        json!({ "resourceSpans": [{ "resource": resource(instance), "scopeSpans": spans }] });
    post(&server.url("/v1/traces"), &body).await.map(drop)
}

/// Keeps instances alive until something has happened.
async fn living<T>(
    server: &Server,
    instances: &[&str],
    until: impl Future<Output = Result<T>>,
) -> Result<T> {
    let exports = async {
        loop {
            export(server, instances).await?;
            wait::moment(INTERVAL).await;
        }
    };
    tokio::select! {
        failed = exports => failed,
        result = until => result,
    }
}

/// Returns the name, service and environment of each pending or firing alert.
async fn active(server: &Server) -> Result<Vec<String>> {
    let answer: Value = serde_json::from_str(&answers(&server.url("/api/v1/alerts"), &[]).await?)?;
    let name = |alert: &Value| {
        let labels = ["alertname", "service", "environment", "span_name"];
        Vec::from_iter(
            labels
                .iter()
                .filter_map(|name| alert["labels"][name].as_str()),
        )
        .join(" ")
    };
    let alerts = answer["data"]["alerts"].as_array().context("no alerts")?;
    let mut names = Vec::from_iter(alerts.iter().map(name));
    names.sort();
    Ok(names)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn dead_instances_are_told_and_orderly_ends_are_not() -> Result<()> {
    const SILENCE: Duration = Duration::from_secs(20);
    let world = World::new().await?;
    let config =
        format!("ruler: {{ {PERSON} }}\nmetrics: {{ push_up: {{ min_silence: {SILENCE:?} }} }}");
    let mut server = world.server(&config).await?;
    for instance in ["pay/prod/a", "loop/prod/0"] {
        serve(&server, instance, "GET /", [(-1.0, 0.1)]).await?;
    }
    let line = json!({ "timeUnixNano": ago(0.0), "body": { "stringValue": "last words" } });
    let logs =
        json!([{ "resource": resource("pay/prod/a"), "scopeLogs": [{ "logRecords": [line] }] }]);
    post(&server.url("/v1/logs"), &json!({ "resourceLogs": logs })).await?;

    let healthy = [
        "pay/dev/a",
        "pair/prod/b",
        "scaled/prod/b",
        "rolled/prod/new/2",
        "loop/prod/last",
    ];
    for round in 0..9 {
        let restarted = format!("loop/prod/{}", (round / 2).min(3));
        let mut instances = vec!["pay/prod/a", &restarted];
        instances.extend(&healthy[..3]);
        instances.extend((round < 5 || round == 8).then_some("pair/prod/killed"));
        instances.push(if round < 4 {
            "rolled/prod/old/1"
        } else {
            healthy[3]
        });
        if round % 2 == 0 {
            instances.extend(["job/prod/a", "scaled/prod/a"]);
        }
        export(&server, &instances).await?;
        if round < 8 {
            wait::moment(INTERVAL).await;
        }
    }
    export(&server, &["job/prod/a", "scaled/prod/a"]).await?;

    // Bonghwa is away for longer than the allowed silence, and checks once before any export.
    server.stop().await?;
    wait::moment(SILENCE).await;
    server.restart().await?;
    wait::moment(Duration::from_secs(7)).await;

    let told = async {
        world
            .chat
            .shows(&["critical — Service down", "pay · prod", "No metrics for"])
            .await?;
        world
            .chat
            .shows(&[
                "warning — Instance lost",
                "pair · prod · killed",
                "1 still running",
            ])
            .await?;
        world
            .chat
            .shows(&["Crash loop", "loop", "restarts in the last 15 min"])
            .await?;
        let page = page_of(&server, "Service down: pay").await?;
        answers(
            &page,
            &["Last heard", "last words", "Memory in MB", "up to 70"],
        )
        .await?;
        active(&server).await
    };
    let names = living(&server, &healthy, told).await?;
    ensure!(
        names
            == [
                "CrashLoop loop prod",
                "InstanceLost pair prod",
                "ServiceDown pay prod"
            ],
        "{names:?}"
    );
    ensure!(
        world.chat.messages().len() == 3,
        "{:?}",
        world.chat.messages()
    );

    // A new instance replaces the lost one at once. The service that is down must serve first.
    let all = [&healthy[..], &["pay/prod/b", "pair/prod/c"]].concat();
    let back = async {
        world.chat.shows(&["RESOLVED — Instance lost"]).await?;
        has(&active(&server).await?.join(","), &["ServiceDown pay prod"])?;
        serve(&server, "pay/prod/b", "GET /", [(0.0, 0.1)]).await?;
        world
            .chat
            .shows(&["RESOLVED — Service down", "Back after"])
            .await
    };
    living(&server, &all, back).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_service_never_came_back_and_a_job_can_be_excluded() -> Result<()> {
    let world = World::new().await?;
    let config = format!(
        "ruler: {{ {PERSON} }}\nmetrics: {{ push_up: {{ min_silence: 2s, forget_after: 40s }} }}"
    );
    let mut server = world.server(&config).await?;
    for instance in ["gone/prod/a", "nightly/prod/a"] {
        serve(&server, instance, "GET /", [(-1.0, 0.1)]).await?;
    }
    for _ in 0..3 {
        export(&server, &["gone/prod/a", "nightly/prod/a"]).await?;
        wait::moment(INTERVAL).await;
    }

    world.chat.shows(&["FIRING", "nightly"]).await?;
    let page = page_of(&server, "nightly").await?;
    let excluded = send(
        client()
            .post(format!("{page}/decide"))
            .form(&[("choice", "exclude")]),
    )
    .await?;
    has(&excluded, &["Silenced until"])?;

    world
        .chat
        .shows(&["⚪ CLOSED — Service down", "gone", "It never came back"])
        .await?;
    ensure!(
        world
            .chat
            .calls()
            .iter()
            .all(|call| !call.text.contains("RESOLVED"))
    );
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_endpoint_whose_true_p95_stays_high_is_slow() -> Result<()> {
    let world = World::new().await?;
    let overrides =
        "[{ endpoint: GET /report, latency: 5s }, { environment: dev, disable: [HighLatency] }]";
    let mut server = watching(
        &world,
        &format!("request_window: 16s, overrides: {overrides}"),
    )
    .await?;

    // The requests reach into the future, so that the test need not keep sending them.
    let requests = |took: fn(u32) -> f64| (0..300).map(move |n| (f64::from(n) * 0.4, took(n)));
    let few_slow = |n| if n % 100 < 3 { 1.1 } else { 0.6 };
    serve(&server, "shop/prod", "GET /mostly", requests(few_slow)).await?;
    serve(
        &server,
        "shop/prod",
        "GET /warm",
        requests(|n| if n < 2 { 3.0 } else { 0.1 }).take(12),
    )
    .await?;
    serve(&server, "shop/prod", "GET /report", requests(|_| 3.0)).await?;
    serve(&server, "shop/dev", "GET /slow", requests(|_| 1.3)).await?;
    serve(&server, "shop/prod", "GET /slow", requests(|_| 1.3)).await?;

    let message = world
        .chat
        .shows(&[
            "High latency",
            "shop · prod · GET /slow",
            "p95 1.3s (limit 1s)",
        ])
        .await?;
    let names = active(&server).await?;
    ensure!(
        names == ["HighLatency shop prod GET /slow"],
        "{names:?} {message:?}"
    );
    answers(
        &page_of(&server, "GET /slow").await?,
        &["p95 in seconds", "<rect"],
    )
    .await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn requests_that_stop_are_told_only_while_the_process_lives() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "request_window: 6s").await?;
    // A request counts until the window has passed its time, so these are 45 s of steady traffic.
    for instance in ["dead/prod/a", "hung/prod/a"] {
        serve(&server, instance, "GET /", [(39.0, 0.01); 60]).await?;
    }

    let told = world
        .chat
        .shows(&["Requests stopped", "hung", "No requests for 6 s"]);
    living(&server, &["hung/prod/a"], told).await?;
    ensure!(active(&server).await? == ["RequestsStopped hung prod"]);
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn behind_a_collector_an_outage_and_a_crash_loop_are_told_and_a_job_is_not() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    // These are the series that a scrape of the Collector's `prometheus` exporter gives.
    let scraped = async |name: &str, age: f64, labels: &[(&str, &str)]| {
        let point =
            json!({ "timeUnixNano": ago(age), "asInt": 1, "attributes": attributes(labels) });
        let metrics =
            json!([{ "metrics": [{ "name": name, "gauge": { "dataPoints": [point] } }] }]);
        let all = json!([{ "resource": resource("collector//a"), "scopeMetrics": metrics }]);
        post(
            &server.url("/v1/metrics"),
            &json!({ "resourceMetrics": all }),
        )
        .await
    };
    let info = |cluster| [("exported_job", "shop/pay"), ("cluster", cluster)];
    for age in [3000.0, 600.0] {
        scraped("app_target_info", age, &info("prod")).await?;
    }
    scraped("app_target_info", 0.0, &info("dev")).await?;

    // Each instance lives for a moment, and the exporter repeats it for five minutes.
    serve(&server, "web", "GET /", [(-1.0, 0.1)]).await?;
    for service in ["web", "cron"] {
        for (instance, started) in [("a", 800.0), ("b", 750.0), ("c", 700.0), ("d", 650.0)] {
            let labels = [("exported_job", service), ("exported_instance", instance)];
            let lives = service == "web" && instance == "d";
            for age in [started, if lives { 0.0 } else { started - 310.0 }] {
                scraped("app_target_info", age, &labels).await?;
            }
        }
    }
    scraped("up", 0.0, &[]).await?;

    world
        .chat
        .shows(&["FIRING", "Service down", "pay · prod · shop"])
        .await?;
    world
        .chat
        .shows(&["Crash loop", "web", "3 restarts"])
        .await?;
    let names = active(&server).await?;
    ensure!(names == ["CrashLoop web", "ServiceDown pay"], "{names:?}");
    scraped("app_target_info", 0.0, &info("prod")).await?;
    world.chat.shows(&["RESOLVED", "Back after"]).await?;
    server.stop().await
}
