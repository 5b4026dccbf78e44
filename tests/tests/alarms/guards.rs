//! Tests what the ruler keeps from whom: other tenants' data, secrets, and the room in meta.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn with_single_tenancy_a_caller_sees_no_other_tenant_through_the_ruler() -> Result<()> {
    let world = World::new().await?;
    let mut server = world.server("ruler: { rule_pack: none }").await?;
    error(&server.url(""), "bank", "vault", "the bank's line").await?;
    error(&server.url(""), "default", "shop", "our line").await?;
    server.stop().await?;

    let caller = "{ name: a, token: a-long-token, tenants: [default], rights: [read, alerts] }";
    world.file("auth.yaml", &format!("callers: [{caller}]"))?;
    let guarded = "tenancy: single\nauth: { enabled: true, file: '@DIR@/auth.yaml' }";
    world.file(
        "bonghwa.yaml",
        &format!("{guarded}\nruler: {{ rule_pack: default }}"),
    )?;
    server.restart().await?;
    let expr = "SELECT body, 1 AS value FROM logs";
    let rules = json!([{ "record": "copy", "expr": expr }, { "alert": "Lines", "expr": expr }]);
    let group = json!({ "name": "g", "language": "sql", "interval": "1s", "rules": rules });
    let add = client().post(server.url("/mimir/prometheus/config/v1/rules/n"));
    send(add.bearer_auth("a-long-token").json(&group)).await?;

    for (path, own) in [
        ("/api/v1/errors", "our line"),
        ("/api/v1/alerts", r#""log_line":"our line""#),
        ("/api/v1/rules", r#""body":"our line""#),
        ("/api/v2/alerts", r#""body":"our line""#),
        ("/api/v1/query?query=copy", "our line"),
    ] {
        let ask = || async {
            let answer = send(client().get(server.url(path)).bearer_auth("a-long-token")).await;
            answer
                .and_then(|text| has(&text, &[own]).map(|()| text))
                .map_err(|error| error.to_string())
        };
        let text = wait::until(path, Duration::from_secs(60), ask).await?;
        ensure!(
            !text.contains("bank") && !text.contains("vault"),
            "{path}: {text}"
        );
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_that_an_answer_repeats_reach_no_log_and_no_terminal() -> Result<()> {
    let world = World::new().await?;
    world.file("password", "hunter2")?;
    let login = json!({ "basic_auth": { "username": "ann", "password_file": "password" } });
    let hook = json!({ "url": "@URL@/hook?token=t0k%2Fen", "http_config": login });
    let receiver = json!({ "name": "a", "webhook_configs": [hook] });
    let config =
        json!({ "route": { "receiver": "a", "group_wait": "0s" }, "receivers": [receiver] });
    world.file("am.yml", &config.to_string())?;
    let mut server = world
        .server("ruler: { alertmanager_config: '@DIR@/am.yml', rule_pack: none }")
        .await?;

    let page = json!("no /hook?token=t0k%2Fen (t0k/en) for ann:hunter2 \u{9b}2J");
    let hidden = "no /hook?token=<secret> (<secret>) for ann:<secret> \u{fffd}2J";
    world.chat.fail(502, page.clone());
    post(
        &server.url("/api/v2/alerts"),
        &json!([{ "labels": { "alertname": "A" } }]),
    )
    .await?;
    world
        .chat
        .gets("a retry", |call| call.status == 200)
        .await?;
    server.stop().await?;
    has(&server.log_tail(), &[hidden])?;

    world.chat.fail(200, page);
    has(&server.run(&["alert", "test", "a"]).await?, &[hidden])
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_a_probe_becomes_no_label() -> Result<()> {
    let world = World::new().await?;
    let mut server = world.server("probes: ['@URL@/up?token=t0ken']").await?;
    world
        .chat
        .gets("a probe", |call| call.target == "/up?token=t0ken")
        .await?;
    answers(
        &server.url("/api/v1/query?query=probe_success"),
        &["/up?token=<secret>"],
    )
    .await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn a_critical_alert_displaces_info_alerts() -> Result<()> {
    let world = World::new().await?;
    let group = |name: &str, severity: &str, count: usize| {
        let expr = format!("SELECT value AS n, 1 AS value FROM range({count})");
        let annotations = json!({ "text": "x".repeat(16_000) });
        let rule = json!({ "alert": name, "expr": expr, "labels": { "severity": severity }, "annotations": annotations });
        json!({ "name": name, "language": "sql", "interval": "3s", "rules": [rule] })
    };
    let mut server = world
        .server(&format!("ruler: {{ {PERSON}, rule_pack: none }}"))
        .await?;
    let add = server.url("/mimir/prometheus/config/v1/rules/n");
    for name in ["Minor", "Trivial"] {
        post(&add, &group(name, "info", 450)).await?;
        // Rules that are evaluated at the same moment would both find the room empty.
        let rule = format!("/api/v1/rules?exclude_alerts=true&rule_name[]={name}");
        answers(&server.url(&rule), &[r#""lastEvaluation":"2"#]).await?;
    }
    answers(
        &server.url("/api/v1/rules?exclude_alerts=true"),
        &["there is no room"],
    )
    .await?;

    post(&add, &group("Urgent", "critical", 20)).await?;
    world.chat.shows(&["critical — Urgent · 20 firing"]).await?;
    let alerts = answers(&server.url("/api/v1/alerts"), &[]).await?;
    ensure!(
        alerts.len() < 12 << 20,
        "the alerts take {} bytes",
        alerts.len()
    );
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_that_fills_its_silences_blocks_no_other() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let matchers = json!([{ "name": "a", "value": "b" }]);
    let silence = json!({ "matchers": matchers, "endsAt": "2200-01-01T00:00:00Z", "comment": "x".repeat(600_000) });
    let add = |tenant: &str| {
        send(
            client()
                .post(server.url("/api/v2/silences"))
                .header("x-scope-orgid", tenant)
                .json(&silence),
        )
    };

    let first: Value = serde_json::from_str(&add("default").await?)?;
    has(
        &format!("{:?}", add("default").await),
        &["400", "silences would take more than 1 MiB"],
    )?;
    add("other").await?;

    let id = first["silenceID"].as_str().context("no id")?;
    send(client().delete(server.url(&format!("/api/v2/silence/{id}")))).await?;
    add("default").await?;
    server.stop().await
}
