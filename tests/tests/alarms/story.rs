//! A Spring Boot service with the Java agent fails and recovers, and Telegram gets a message each
//! time. The test needs no rule file. Then a Python service calls the Spring Boot service, and the
//! dashboards and links in `deploy/grafana` must find the data.

use std::time::Instant;

use bonghwa_testkit::Program;

use super::*;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier peers"]
async fn through_a_collector_that_was_set_up_for_loki_tempo_and_prometheus() -> Result<()> {
    let (world, otlp, exporter) = (
        World::new().await?,
        Program::address()?,
        Program::address()?,
    );
    let (mut server, _host) = start(&world, "", &[exporter.as_str()]).await?;
    let config = fixture("story/collector.yaml")?
        .replace("@OTLP@", &otlp)
        .replace("@PROMETHEUS@", &exporter);
    let config = world.file(
        "collector.yaml",
        &config
            .replace("@TEMPO@", &server.otlp_grpc())
            .replace("@LOKI@", &server.url("")),
    )?;
    let _collector = Program::start(
        tools::old_collector()?,
        &[format!("--config={config}")],
        &otlp,
    )
    .await?;
    let (trace, shop) = fails_and_recovers(
        &world,
        &server,
        &format!("http://{otlp}"),
        "app_",
        "exported_job",
    )
    .await?;
    // Dashboards made for the `loki` exporter expect that exporter's labels, and the log body
    // wrapped in its JSON.
    for filter in [
        "attributes_exception_message=`no rate`",
        &format!("traceid=`{trace}` | resources_cluster=`dev`"),
    ] {
        let stream = "{exporter=`OTLP`, job=`checkout`, level=`ERROR`}";
        finds_the_error(
            &server,
            &format!("{stream} | json | {filter} | line_format `{{{{.body}}}}`"),
        )
        .await?;
    }
    let query = server.url("/api/v1/query?query=target_info or app_target_info");
    answers(
        &query,
        &[r#""exported_job":"checkout""#, r#""cluster":"dev""#],
    )
    .await?;
    shows_in_grafana(&server, shop).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier peers"]
async fn straight_from_the_agent() -> Result<()> {
    let world = World::new().await?;
    let (mut server, _host) = start(&world, "push_up: { min_silence: 6s }", &[]).await?;
    let (trace, shop) = fails_and_recovers(&world, &server, &server.otlp_http(), "", "job").await?;
    answers(
        &server.url("/api/v1/query_exemplars?query=http_server_request_duration_seconds_bucket"),
        &[&trace],
    )
    .await?;
    let first = "increase(http_server_request_duration_seconds_count{http_response_status_code='500'}[10m]) >= 1";
    answers(
        &server.url(&format!("/api/v1/query?query={first}")),
        &["checkout"],
    )
    .await?;
    shows_in_grafana(&server, shop).await?;
    world
        .chat
        .shows(&["FIRING", "Service down", "checkout"])
        .await?;
    server.stop().await
}

/// Starts a server and a node_exporter. The server scrapes itself, the node_exporter and the
/// `collectors`.
async fn start(world: &World, metrics: &str, collectors: &[&str]) -> Result<(Server, Program)> {
    let host = Program::address()?;
    // In a container, the default filters may exclude all file systems and network devices.
    let flags = "disable-defaults cpu loadavg meminfo filesystem filesystem.fs-types-exclude=^$ netdev netdev.device-exclude=^$";
    let mut args = Vec::from_iter(flags.split(' ').map(|flag| format!("--collector.{flag}")));
    args.push(format!("--web.listen-address={host}"));
    let node_exporter = Program::start(tools::node_exporter()?, &args, &host).await?;

    let scrape = world.file("scrape.yml", "scrape_configs: []")?;
    let config = format!(
        "tenancy: single
ruler: {{ {GROUP}, pack: {{ error_window: 12s }} }}
scrape: {{ config: '{scrape}' }}
metrics:
  span_metrics: {{ interval: 2s }}
  service_graph: {{ enabled: true, interval: 2s, wait: 60s }}
  {metrics}"
    );
    let server = world.server(&config).await?;
    let jobs = json!([
        { "job_name": "bonghwa", "static_configs": [{ "targets": [server.url("").replace("http://", "")] }] },
        { "job_name": "node", "static_configs": [{ "targets": [host] }] },
        { "job_name": "otel-collector", "static_configs": [{ "targets": collectors }] },
    ]);
    world.file(
        "scrape.yml",
        &json!({ "global": { "scrape_interval": "2s" }, "scrape_configs": jobs }).to_string(),
    )?;
    Ok((server, node_exporter))
}

/// Checks that a LogQL query returns the service's error line.
async fn finds_the_error(server: &Server, query: &str) -> Result<()> {
    let answer = send(
        client()
            .get(server.url("/loki/api/v1/query_range"))
            .query(&[("query", query)]),
    )
    .await?;
    has(&answer, &[r#","No rate for <monthly> 요금"]"#]).context(query.to_owned())
}

/// Makes the service fail and recover. Returns the trace id of the failed request, and the running
/// service.
async fn fails_and_recovers(
    world: &World,
    server: &Server,
    otlp: &str,
    prefix: &str,
    job: &str,
) -> Result<(String, Shop)> {
    let (built, address) = (
        tools::spring_boot()?.display().to_string(),
        Program::address()?,
    );
    let args = [
        format!("-javaagent:{built}/dependency/provided/opentelemetry-javaagent.jar"),
        format!("--class-path={built}/classes:{built}/dependency/compile/*"),
        format!("-Dotel.exporter.otlp.endpoint={otlp}"),
        address.replace("127.0.0.1:", "-Dserver.port="),
    ];
    let fixed = "-Dserver.address=127.0.0.1 -Dotel.service.name=checkout -Dotel.metric.export.interval=2000 -XX:TieredStopAtLevel=1 shop.Shop";
    let process = Program::start(
        "java".into(),
        &Vec::from_iter(args.into_iter().chain(fixed.split(' ').map(Into::into))),
        &address,
    )
    .await?;
    answers(&format!("http://{address}/trade?type=daily"), &["traded"]).await?;
    ensure!(
        world
            .chat
            .calls()
            .iter()
            .all(|call| !call.text.contains("Error logs")),
        "an alarm without an error"
    );

    let failed = Instant::now();
    ensure!(
        client()
            .get(format!("http://{address}/trade?type=monthly"))
            .send()
            .await?
            .status()
            == 500
    );
    let message = world
        .chat
        .shows(&[
            "🔴 FIRING · critical — Error logs",
            "checkout",
            "No rate for <monthly> 요금",
        ])
        .await?;
    println!(
        "{:?} after the request:\n{}",
        message.at - failed,
        message.text
    );

    let query = "SELECT trace_id FROM logs WHERE service_name = 'checkout' AND severity_text = 'ERROR' AND scope_name = 'shop.Shop' \
                 AND attributes['exception.message'] = 'no rate' AND resource['telemetry.sdk.language'] = 'java'";
    let trace = server
        .sql()
        .rows(query)
        .await?
        .pop()
        .and_then(|row| row["trace_id"].as_str().map(str::to_owned))
        .context("no line")?;
    has(&message.text, &[&trace])?;
    let filters =
        format!("detected_level=`error` | trace_id=`{trace}` | exception_message=`no rate`");
    finds_the_error(
        server,
        &format!("{{service_name=`checkout`}} |= `요금` | {filters}"),
    )
    .await?;
    answers(
        &server.url(&format!("/api/traces/{trace}")),
        &["GET /trade"],
    )
    .await?;
    // The rule pack reads the last three of these metrics.
    for metric in [
        "http_server_request_duration_seconds_count{http_response_status_code='500'}",
        "jvm_cpu_recent_utilization_ratio",
        "jvm_memory_used_bytes{jvm_memory_type='heap'}",
        "jvm_memory_limit_bytes{jvm_memory_type='heap'}",
    ] {
        answers(
            &server.url(&format!("/api/v1/query?query={prefix}{metric}")),
            &[&format!(r#""{job}":"checkout""#)],
        )
        .await?;
    }

    let edit = world.chat.shows(&["✅ RESOLVED — Error logs"]).await?;
    let reply = world
        .chat
        .gets("a reply", |call| {
            call.target == "sendMessage" && call.text.contains("RESOLVED — Error")
        })
        .await?;
    ensure!(
        edit.target == "editMessageText"
            && edit.body["message_id"] == reply.body["reply_parameters"]["message_id"]
    );
    Ok((
        trace,
        Shop {
            _process: process,
            url: format!("http://{address}"),
            otlp: otlp.to_owned(),
        },
    ))
}

/// The running Spring Boot service.
struct Shop {
    _process: Program,
    url: String,
    otlp: String,
}

/// Calls the service from Python, and checks the dashboards and links. The service is stopped at
/// the end.
async fn shows_in_grafana(server: &Server, shop: Shop) -> Result<()> {
    let urls = vec![
        server.url("").into(),
        shop.otlp.as_str().into(),
        shop.url.as_str().into(),
    ];
    bonghwa_tests::python("grafana.py", urls, vec![]).await
}
