//! Rules in LogQL, from a file and through Loki's ruler API.

use serde_yaml_ng::from_str as yaml;

use super::*;

const GROUP: &str = r#"
  name: payments
  interval: 1s
  rules:
    - alert: Declined
      expr: sum by (app) (count_over_time({app="shop"} |= "declined" [5m])) > 1
      labels: { severity: page }
      annotations: { summary: "{{ $value }} cards in {{ $labels.app }}" }
    - record: shop:amount:sum5m
      expr: sum(sum_over_time({app="shop"} | logfmt | unwrap amount [5m]))
"#;
const NO_PACK: (&str, &str) = ("BONGHWA_RULER__RULE_PACK", "none");

async fn read(server: &Server, path: &str) -> Result<Value> {
    Ok(yaml(
        &with_status(200, server.http().get(server.url(path))).await?,
    )?)
}

async fn fires_and_records(server: &Server) -> Result<()> {
    push(
        server,
        &[
            (ago(90), "declined amount=5"),
            (ago(80), "declined amount=7"),
            (ago(70), "paid amount=30"),
        ],
    )
    .await?;
    eventually(async || {
        let alerts = &read(server, "/loki/prometheus/api/v1/alerts").await?["data"]["alerts"];
        equal((items(alerts).count(), text(&alerts[0]["state"])), (1, "firing"))?;
        equal(&alerts[0]["labels"], &json!({ "alertname": "Declined", "app": "shop", "severity": "page" }))?;
        equal(&alerts[0]["annotations"]["summary"], "2 cards in shop")?;
        let groups = &read(server, "/loki/prometheus/api/v1/rules").await?["data"]["groups"];
        let rules = items(groups).flat_map(|group| items(&group["rules"]));
        let rules = Vec::from_iter(rules.map(|rule| ["name", "type", "health"].map(|key| text(&rule[key]))));
        equal(rules, [["Declined", "alerting", "ok"], ["shop:amount:sum5m", "recording", "ok"]])?;
        equal(&read(server, "/api/v1/query?query=shop:amount:sum5m").await?["data"]["result"][0]["value"][1], "42")
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loki_rule_file_works_unchanged() -> Result<()> {
    let dir = tempfile::tempdir()?;
    std::fs::write(dir.path().join("loki.yml"), format!("groups:\n-{GROUP}"))?;
    let env = [
        NO_PACK,
        ("BONGHWA_RULER__RULES", &dir.path().to_string_lossy()),
    ];
    let mut server = Server::start_with(Store::Local, &env).await?;
    fires_and_records(&server).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_apis_of_loki_and_mimir_keep_their_groups_apart() -> Result<()> {
    let mut server = Server::start_with(Store::Local, &[NO_PACK]).await?;
    let (loki, mimir) = (
        "/loki/api/v1/rules/team",
        "/mimir/prometheus/config/v1/rules/team",
    );
    let promql =
        "{ name: payments, interval: 1s, rules: [{ alert: Absent, expr: absent(nothing) }] }";
    let lines_only = "{ name: lines, rules: [{ alert: Lines, expr: '{app=`shop`}' }] }";
    for (path, group, status) in [
        (loki, GROUP, 202),
        (mimir, promql, 202),
        (loki, promql, 400),
        (mimir, GROUP, 400),
        (loki, lines_only, 400),
    ] {
        let post = server
            .http()
            .post(server.url(path))
            .header("content-type", "application/yaml");
        with_status(status, post.body(group)).await.context(group)?;
    }
    let group: Value = yaml(GROUP)?;
    for path in ["/loki/api/v1/rules", "/api/prom/rules", loki] {
        equal(read(&server, path).await?, json!({ "team": [group] }))?;
    }
    equal(read(&server, &format!("{loki}/payments")).await?, group)?;
    fires_and_records(&server).await?;

    with_status(202, request(&server, Method::DELETE, "rules/team/payments")).await?;
    with_status(404, request(&server, Method::GET, "rules/team")).await?;
    equal(
        read(&server, mimir).await?,
        json!({ "team": [yaml::<Value>(promql)?] }),
    )?;
    server.stop().await
}
