//! Tests rules that are loaded from files and over HTTP, and the ruler's other checks.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_file_keeps_its_rules_and_raises_an_alarm() -> Result<()> {
    let world = World::new().await?;
    let good = "groups:\n- name: a\n  interval: 1s\n  rules:\n  - { record: answer, expr: 42 }\n  - { alert: Known, expr: answer or typo }\n";
    let file = world.file("rules/a.yml", good)?;
    let config = format!(
        "probes: ['@URL@/up', '@URL@/bot']\nruler: {{ {PERSON}, rules: '@DIR@/rules', rule_pack: none, heartbeat_url: '@URL@/beat' }}"
    );
    let mut server = world.server(&config).await?;
    let address = format!("--address={}", server.url(""));
    world.chat.shows(&["FIRING", "Known"]).await?;
    world
        .chat
        .gets("a heartbeat", |call| call.target == "/beat")
        .await?;
    answers(
        &server.url("/api/v1/query?query=ALERTS"),
        &[r#""alertstate":"firing""#],
    )
    .await?;
    answers(
        &server.url("/api/v1/query?query=probe_http_status_code - probe_success"),
        &[r#""199""#, r#""401""#],
    )
    .await?;
    has(
        &bonghwa(&["rules", "check", &file, &address]).await?,
        &["Known has no runbook", "no stored series is named typo"],
    )?;

    world.file("rules/a.yml", &good.replace("or typo", "or"))?;
    world
        .chat
        .shows(&[
            "FIRING",
            "A file has a mistake",
            "a.yml",
            "rule 2, \"Known\": `expr`",
        ])
        .await?;
    ensure!(
        bonghwa(&["rules", "check", &file, &address]).await.is_err()
            && server.run(&["config", "check"]).await.is_err()
    );
    bonghwa(&["alert", "silence", "alertname=Known", &address]).await?;
    server.stop().await?;
    server.restart().await?;
    has(
        &bonghwa(&["alert", "list", &address]).await?,
        &["Known", "suppressed"],
    )?;
    world.file("rules/a.yml", good)?;
    world
        .chat
        .gets("a resolve", |call| {
            call.target == "sendMessage" && call.text.contains("RESOLVED — A file")
        })
        .await?;
    ensure!(
        world.chat.messages().len() == 3,
        "{:#?}",
        world.chat.messages()
    );
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_sets_its_rules_and_receivers_over_http() -> Result<()> {
    let world = World::new().await?;
    let mut server = world
        .server("ruler: { tenant_receivers: true, external_labels: { zone: 1 } }")
        .await?;
    let call = |method: &str, path: &str, body: String| {
        send(
            client()
                .request(method.parse().unwrap_or_default(), server.url(path))
                .header("x-scope-orgid", "bank")
                .body(body),
        )
    };
    let receiver = json!({ "name": "a", "webhook_configs": [{ "url": world.chat.url }] });
    let config = json!({ "route": { "receiver": "a", "group_wait": "0s", "group_interval": "1s" }, "receivers": [receiver] });
    call(
        "POST",
        "/mimir/api/v1/alerts",
        json!({ "alertmanager_config": config.to_string() }).to_string(),
    )
    .await?;
    let rules = "/mimir/prometheus/config/v1/rules";
    let group = "name: g\nlanguage: sql\ninterval: 1s\nlimit: 1\nrules:\n- { alert: Many, expr: 'SELECT value AS n, 1 FROM range(2)' }\n- alert: Lines\n  \
                 expr: SELECT count(*) AS n, body FROM logs GROUP BY body\n  annotations: { n: '{{ $value }}' }\n";
    has(
        &format!(
            "{:?}",
            call(
                "POST",
                &format!("{rules}/n"),
                format!("{group}source_tenants: [a]")
            )
            .await
        ),
        &["400", "source_tenants"],
    )?;
    call("POST", &format!("{rules}/n"), group.into()).await?;
    error(&server.url(""), "default", "a", "not the bank's").await?;
    error(&server.url(""), "bank", "a", "own").await?;
    let firing = world
        .chat
        .gets("a webhook", |call| call.body["status"] == "firing")
        .await?
        .body;
    ensure!(
        firing["commonLabels"] == json!({ "alertname": "Lines", "body": "own", "zone": "1" })
            && firing["commonAnnotations"]["n"] == "1",
        "{firing}"
    );
    has(
        &call("GET", rules, String::new()).await?,
        &["n:\n- name: g", "alert: Lines"],
    )?;
    ensure!(send(client().get(server.url(rules))).await?.trim() == "{}");
    let shown = || async {
        call("GET", "/api/v1/rules", String::new())
            .await
            .and_then(|text| has(&text, &["its limit is 1", "firing"]))
            .map_err(|e| e.to_string())
    };
    wait::until("the limit is shown", Duration::from_secs(30), shown).await?;
    call("DELETE", &format!("{rules}/n/g"), String::new()).await?;
    world
        .chat
        .gets("a resolve", |call| call.body["status"] == "resolved")
        .await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn native_histograms_are_recorded() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let buckets = json!({ "offset": -2, "bucketCounts": [1, 0, 0, 2] });
    let point = json!({ "timeUnixNano": ago(1.0), "count": 7, "sum": 3.5, "zeroCount": 1, "scale": 2, "positive": buckets, "negative": buckets });
    let metric = json!({ "name": "took", "exponentialHistogram": { "aggregationTemporality": 2, "dataPoints": [point] } });
    post(
        &server.url("/v1/metrics"),
        &json!({ "resourceMetrics": [{ "scopeMetrics": [{ "metrics": [metric] }] }] }),
    )
    .await?;
    let group =
        json!({ "name": "g", "interval": "1s", "rules": [{ "record": "copy", "expr": "took" }] });
    post(&server.url("/mimir/prometheus/config/v1/rules/n"), &group).await?;
    answers(
        &server.url("/api/v1/query?query=copy == took"),
        &[r#""count":"7""#],
    )
    .await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn added_labels_are_shown_and_a_misspelt_receiver_raises_an_alarm() -> Result<()> {
    let world = World::new().await?;
    let rule = json!({ "alert": "A", "expr": "SELECT body AS tenant FROM logs" });
    let group = json!({ "name": "a", "language": "sql", "interval": "1s", "rules": [rule] });
    world.file("rules/a.yml", &json!({ "groups": [group] }).to_string())?;
    let receivers = "route: { receiver: a, group_wait: 0s }
receivers: [{ name: a, telegram_configs: [{ chat_id: 1, bot_token_file: token, api_url: '@URL@' }] }]";
    world.file("am.yml", receivers)?;
    let config = "ruler: { alertmanager_config: '@DIR@/am.yml', rules: '@DIR@/rules', external_labels: { env: prod } }";
    let mut server = world.server(config).await?;
    error(&server.url(""), "acme", "a", "x").await?;
    let shown = || async {
        let request = client()
            .get(server.url("/api/v2/alerts?filter=env=prod"))
            .header("x-scope-orgid", "acme");
        let wanted = [
            r#""exported_tenant":"x""#,
            r#""tenant":"acme""#,
            "ErrorLogs",
        ];
        send(request)
            .await
            .and_then(|text| has(&text, &wanted).map(|()| text))
            .map_err(|error| error.to_string())
    };
    let alerts = wait::until("both alerts fire", Duration::from_secs(60), shown).await?;
    ensure!(alerts.matches("exported_tenant").count() == 1, "{alerts}");
    world.file("am.yml", &receivers.replace("_configs", "_config"))?;
    world
        .chat
        .shows(&["A file has a mistake", "`telegram_config`"])
        .await?;
    server.stop().await
}
