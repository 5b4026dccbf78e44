//! Tests error groups: which errors send a message, what it says, and what users decide.

use super::*;

/// Starts a server with these `ruler.pack` settings, and waits until it reads errors.
pub(super) async fn watching(world: &World, pack: &str) -> Result<Server> {
    let config = format!("ruler: {{ {PERSON}, pack: {{ {pack} }} }}");
    let server = world.server(&config).await?;
    let rule = server.url("/api/v1/rules?rule_name[]=ErrorLogs");
    answers(&rule, &[r#""health":"ok""#]).await?;
    Ok(server)
}

pub(super) async fn groups(server: &Server) -> Result<Vec<Value>> {
    let mut answer: Value =
        serde_json::from_str(&answers(&server.url("/api/v1/errors"), &[]).await?)?;
    Ok(serde_json::from_value(answer["errors"].take())?)
}

pub(super) fn attributes(pairs: &[(&str, &str)]) -> Value {
    let pair =
        |(key, value): &(&str, &str)| json!({ "key": key, "value": { "stringValue": value } });
    pairs.iter().map(pair).collect()
}

/// Returns the page of the firing alert that has this text.
pub(super) async fn page_of(server: &Server, text: &str) -> Result<String> {
    let alerts = answers(&server.url("/api/v2/alerts"), &["fingerprint"]).await?;
    for alert in serde_json::from_str::<Vec<Value>>(&alerts)? {
        let url = server.url(&format!(
            "/alerts/{}",
            alert["id"].as_str().context("no id")?
        ));
        if answers(&url, &[]).await?.contains(text) {
            return Ok(url);
        }
    }
    anyhow::bail!("no page has {text:?}")
}

pub(super) fn record(line: &str, age: f64) -> Value {
    json!({ "timeUnixNano": ago(age), "severityNumber": 17, "body": { "stringValue": line } })
}

/// `service` is a name, perhaps followed by a space and a version.
pub(super) async fn log(server: &Server, service: &str, records: Vec<Value>) -> Result<()> {
    let (name, version) = service.split_once(' ').unwrap_or((service, ""));
    let resource = [("service.name", name), ("service.version", version)];
    let resource = json!({ "attributes": attributes(&resource) });
    let logs = json!({ "resourceLogs": [{ "resource": resource, "scopeLogs": [{ "logRecords": records }] }] });
    post(&server.url("/v1/logs"), &logs).await.map(drop)
}

fn messages_with(world: &World, text: &str) -> usize {
    let messages = world.chat.messages();
    messages
        .iter()
        .filter(|message| message.text.contains(text))
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_new_error_is_told_and_a_drip_hides_none() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    log(
        &server,
        "orders",
        vec![record("coupon 17 has expired", 0.0)],
    )
    .await?;
    world
        .chat
        .shows(&["New error · 1 error", "coupon 17"])
        .await?;

    let mut records = vec![record("payment database is unreachable", 0.0); 1000];
    records.push(record("coupon 18 has expired", 0.0));
    log(&server, "orders", records).await?;
    world
        .chat
        .shows(&["1000 errors", "payment database is unreachable"])
        .await?;

    let mut unnumbered = record("only a text", 0.0);
    unnumbered["severityNumber"] = 0.into();
    unnumbered["severityText"] = "ERROR".into();
    log(&server, "orders", vec![unnumbered]).await?;
    world.chat.shows(&["only a text"]).await?;

    log(&server, "orders", vec![record("from a queue", 365.0)]).await?;
    world
        .chat
        .shows(&["from a queue", "happened at", "arrived 6 min late"])
        .await?;

    let lines = [
        "2026-01-02T03:04:05Z\terror\tzap failed",
        r#"{"levelname":"ERROR","message":"python failed"}"#,
    ];
    let values = lines.map(|line| json!([ago(0.0).to_string(), line]));
    let push = json!({ "streams": [{ "stream": { "app": "files" }, "values": values }] });
    post(&server.url("/loki/api/v1/push"), &push).await?;
    world.chat.shows(&["zap failed"]).await?;
    world.chat.shows(&["\npython failed"]).await?;

    ensure!(messages_with(&world, "coupon") == 1, "the drip rang again");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incident_ends_with_its_total_and_reopens() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "error_window: 4s").await?;
    let mut records = vec![record("no rate", 0.0); 200];
    records.push(record("no rate", 190.0));
    log(&server, "shop", records).await?;
    let resolved = world
        .chat
        .shows(&["RESOLVED", "201 errors in 3 min"])
        .await?;
    ensure!(!resolved.text.contains("New error"), "{}", resolved.text);

    log(&server, "shop", vec![record("no rate", 0.0)]).await?;
    world
        .chat
        .shows(&[
            "FIRING",
            "The incident is open again · 202 errors",
            "First seen",
        ])
        .await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_is_named_for_its_new_error_and_not_for_an_old_one() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    log(&server, "shop 1.0.0", vec![record("timeout", 100.0)]).await?;
    world.chat.shows(&["timeout"]).await?;
    let id = groups(&server).await?[0]["id"].take();
    let url = server.url(&format!("/api/v1/errors/{}", id.as_str().context("no id")?));
    post(&url, &json!({ "state": "resolved" })).await?;
    world.chat.shows(&["RESOLVED"]).await?;

    log(&server, "shop 1.1.0", vec![record("timeout", 0.0)]).await?;
    world.chat.shows(&["The error is back"]).await?;
    log(&server, "shop 1.1.0", vec![record("no rate", 0.0)]).await?;
    world
        .chat
        .shows(&["no rate", "Likely cause: service.version = 1.1.0"])
        .await?;

    let alerts = answers(&server.url("/api/v1/alerts"), &["timeout"]).await?;
    ensure!(alerts.matches("1.1.0").count() == 1, "{alerts}");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn decisions_and_counts_survive_restarts() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    let stack =
        "a.BadError: <b>\n\tat org.apache.Pool.run(Pool.java:1)\n\tat shop.Pay.rate(Pay.java:7)";
    let failed = || {
        let mut record = record("order failed", 0.0);
        record["attributes"] = attributes(&[("exception.stacktrace", stack)]);
        record["traceId"] = format!("{:032x}", rand::random::<u128>()).into();
        record
    };
    log(
        &server,
        "shop",
        vec![failed(), failed(), record("noise", 0.0)],
    )
    .await?;
    world
        .chat
        .shows(&["order failed\na.BadError: <b>\nat shop.Pay.rate (Pay.java:7)"])
        .await?;
    world.chat.shows(&["noise"]).await?;

    let page = page_of(&server, "order failed").await?;
    let html = answers(
        &page,
        &[
            "org.apache.Pool.run",
            "&lt;b&gt;",
            r##"href="#trace""##,
            ">Resolve<",
        ],
    )
    .await?;
    ensure!(
        html.matches("order failed").count() == 1 && !html.contains("noise"),
        "{html}"
    );
    send(
        client()
            .post(format!("{page}/decide"))
            .form(&[("choice", "resolve")]),
    )
    .await?;
    world
        .chat
        .shows(&["RESOLVED", "Marked as resolved · 2 errors"])
        .await?;

    let address = server.url("");
    let list = bonghwa(&["errors", "--state", "open", "--address", &address]).await?;
    has(&list, &["noise", "(1 rows)"])?;
    let id = list
        .lines()
        .nth(2)
        .and_then(|row| row.split(' ').next())
        .context("no id")?;
    bonghwa(&["errors", "ignore", id, "--address", &address]).await?;
    world.chat.shows(&["CLOSED", "Ignored from now on"]).await?;
    let change = client().post(server.url(&format!("/api/v1/errors/{id}")));
    let change = change
        .header("x-scope-orgid", "other")
        .json(&json!({ "state": "open" }));
    ensure!(
        change.send().await?.status() == 404,
        "another tenant changed the group"
    );

    // The first restart finds the rows in the log, and the second one in a block.
    log(&server, "shop", vec![record("noise", 0.0)]).await?;
    server.kill9()?;
    server.restart().await?;
    log(&server, "shop", vec![record("noise", 0.0)]).await?;
    server.flush().await?;
    server.stop().await?;
    server.restart().await?;
    log(&server, "shop", vec![failed()]).await?;
    world
        .chat
        .shows(&["FIRING", "The error is back · 1 error", "order failed"])
        .await?;

    let ignored = server.url(&format!("/api/v1/errors/{id}"));
    answers(
        &ignored,
        &[r#""state":"ignored","firing":false"#, r#""count":3"#],
    )
    .await?;
    answers(&server.url("/api/v1/errors?state=open"), &[r#""count":3"#]).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_from_before_the_first_start_are_known_and_send_nothing() -> Result<()> {
    let world = World::new().await?;
    let mut server = world.server("ruler: { rule_pack: none }").await?;
    let drip = (0..60).map(|minutes| record("coupon 17 has expired", f64::from(minutes) * 60.0));
    log(
        &server,
        "shop",
        drip.chain([record("long ago", 3000.0)]).collect(),
    )
    .await?;
    server.stop().await?;

    world.file("bonghwa.yaml", &format!("ruler: {{ {PERSON} }}"))?;
    server.restart().await?;
    answers(
        &server.url("/api/v1/errors"),
        &["long ago", r#""count":60"#],
    )
    .await?;
    log(
        &server,
        "shop",
        vec![record("coupon 18 has expired", 0.0), record("no disk", 0.0)],
    )
    .await?;
    world.chat.shows(&["no disk"]).await?;

    let alerts = answers(&server.url("/api/v1/alerts"), &[]).await?;
    ensure!(alerts.matches("ErrorLogs").count() == 1, "{alerts}");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_kinds_overflows_and_another_service_gets_through() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    let word =
        |n: usize| String::from_iter(n.to_string().bytes().map(|d| char::from(d - b'0' + b'g')));
    let mut huge = record("huge", 0.0);
    let causes = "Caused by: a.LoopError: again\n\tat shop.A.b(A.java:1)\n".repeat(4000);
    huge["attributes"] = attributes(&[("exception.stacktrace", &causes)]);
    let kinds = (0..2000).map(|n| record(&format!("no {}", word(n)), 0.0));
    log(&server, "flood", [huge].into_iter().chain(kinds).collect()).await?;
    world.chat.shows(&["Too many kinds of errors"]).await?;

    log(&server, "calm", vec![record("no disk", 0.0)]).await?;
    world.chat.shows(&["calm", "no disk"]).await?;
    let groups = groups(&server).await?;
    ensure!(groups.len() == 202, "{} groups", groups.len());
    ensure!(
        groups
            .iter()
            .any(|group| group["sample"]["exception_type"] == "a.LoopError")
    );
    ensure!(
        messages_with(&world, "flood") <= 3,
        "{:?}",
        world.chat.messages()
    );
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_huge_stack_with_a_cycle_and_ids_in_types_make_one_group_each() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    let cycle = "Caused by: a.LoopError: again\n\tat shop.A.b(A.java:1)\n\t... 9 more\n\
                 Caused by: [CIRCULAR REFERENCE: a.FirstError: x]\n";
    let stack = format!(
        "a.FirstError: x\n\tat shop.A.a(A.java:2)\n{}",
        cycle.repeat(9_000)
    );
    ensure!(stack.len() > 1_000_000);
    let mut huge = record("huge", 0.0);
    huge["attributes"] = attributes(&[("exception.stacktrace", &stack)]);
    let with_id = |n: u64| {
        let kind = format!(
            "a.Failure{n}_{:016x}",
            n.wrapping_mul(0x9e37_79b9_7f4a_7c15)
        );
        let mut record = record("typed", 0.0);
        record["attributes"] = attributes(&[("exception.type", &kind)]);
        record
    };
    log(
        &server,
        "shop",
        (1..=300).map(with_id).chain([huge]).collect(),
    )
    .await?;

    world.chat.shows(&["300 errors", "a.Failure"]).await?;
    world
        .chat
        .shows(&["huge\na.LoopError: again\nat shop.A.b"])
        .await?;
    let stored = answers(&server.url("/api/v1/errors"), &[]).await?;
    ensure!(
        groups(&server).await?.len() == 2 && stored.len() < 2_000,
        "{stored}"
    );
    let page = answers(&page_of(&server, "huge").await?, &["CIRCULAR REFERENCE"]).await?;
    ensure!(page.len() < 100_000, "the page has {} bytes", page.len());
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_that_failed_while_bonghwa_was_away_are_no_errors() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    let scope =
        |name: &str, record: Value| json!({ "scope": { "name": name }, "logRecords": [record] });
    let exporter = "opentelemetry.exporter.otlp.proto.http.metric_exporter";
    let mut later = record("it is refused", 0.0);
    later["timeUnixNano"] = (ago(0.0) + 50_000_000_000).into();
    let scopes = [
        scope(exporter, record("it timed out", 100.0)),
        scope("billing", record("no rate", 100.0)),
        scope(exporter, later),
    ];
    post(
        &server.url("/v1/logs"),
        &json!({ "resourceLogs": [{ "scopeLogs": scopes }] }),
    )
    .await?;

    let all = answers(&server.url("/api/v1/errors"), &["no rate", "it is refused"]).await?;
    ensure!(!all.contains("timed out"), "{all}");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delete_erases_the_sample_of_its_line_only() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    log(
        &server,
        "shop",
        vec![record("no card 4111", 5.0), record("no disk", 5.0)],
    )
    .await?;
    let errors = server.url("/api/v1/errors");
    answers(&errors, &["no card 4111", "no disk"]).await?;

    let query = [
        ("query", r#"{service_name="shop"} |= "4111""#),
        ("start", &(ago(60.0) / 1_000_000_000).to_string()),
    ];
    send(
        client()
            .post(server.url("/loki/api/v1/delete"))
            .query(&query),
    )
    .await?;
    let left = answers(&errors, &[r#""line":"""#]).await?;
    ensure!(!left.contains("card") && left.contains("no disk"), "{left}");

    log(&server, "shop", vec![record("no card 7", 0.0)]).await?;
    answers(&errors, &["no card 7", r#""count":2"#, "no disk"]).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_blocks_hold_back_no_new_error() -> Result<()> {
    fn damage(directory: &std::path::Path) -> Result<usize> {
        let mut count = 0;
        for entry in std::fs::read_dir(directory)? {
            let path = entry?.path();
            if path.is_dir() {
                count += damage(&path)?;
            } else if path.extension().is_some_and(|end| end == "parquet") {
                std::fs::write(&path, vec![0; path.metadata()?.len() as usize])?;
                count += 1;
            }
        }
        Ok(count)
    }

    let world = World::new().await?;
    let mut server = world.server("ruler: { rule_pack: none }").await?;
    // Later reads leave the old line out, but they all fail on the span.
    log(&server, "shop", vec![record("long ago", 3000.0)]).await?;
    let span = json!({
        "traceId": format!("{:032x}", 1), "spanId": format!("{:016x}", 1), "name": "a", "kind": 2,
        "startTimeUnixNano": ago(0.0), "endTimeUnixNano": ago(0.0), "status": { "code": 2 },
    });
    let spans = json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span] }] }] });
    post(&server.url("/v1/traces"), &spans).await?;
    server.flush().await?;
    server.stop().await?;
    ensure!(damage(&server.objects())? >= 2);

    world.file("bonghwa.yaml", &format!("ruler: {{ {PERSON} }}"))?;
    server.restart().await?;
    log(&server, "shop", vec![record("no disk", 0.0)]).await?;
    world.chat.shows(&["New error", "no disk"]).await?;
    answers(
        &server.url("/api/v1/rules?rule_name[]=ErrorLogs"),
        &[r#""health":"err""#],
    )
    .await?;
    server.stop().await
}
