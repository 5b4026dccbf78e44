//! Tests that a notification names the cause of a fault, as found in spans and logs.

use super::*;

/// One request of a service. It calls a bank, and logs one line.
#[derive(Default)]
struct Request {
    version: &'static str,
    trade_type: &'static str,
    bank_seconds: f64,
    error: Option<String>,
    /// The result of a feature flag.
    new_fee: bool,
    trace_state: &'static str,
}

/// Sends one request from two days ago, 300 from the last hour, and 300 from the last minute.
/// `make` gets the index of each request, and whether the request is from the last minute.
async fn traffic(
    world: &World,
    server: &Server,
    service: &str,
    make: impl Fn(usize, bool) -> Request,
) -> Result<()> {
    let ages = [172_800.0]
        .into_iter()
        .chain((0..300).map(|n| 3000.0 - f64::from(n) * 8.0))
        .chain((0..300).map(|n| 60.0 - f64::from(n) / 6.0));
    let (mut spans, mut logs) = (Vec::new(), Vec::new());
    for (n, age) in ages.enumerate() {
        let (request, start, trace) = (
            make(n, n > 300),
            ago(age),
            format!("{:032x}", rand::random::<u128>()),
        );
        let pair = |key, value: &str| json!({ "key": key, "value": { "stringValue": value } });
        let resource = json!({ "attributes": [pair("service.name", service), pair("service.version", request.version)] });
        let flag = [
            pair("feature_flag.key", "new-fee"),
            pair("feature_flag.result.variant", &request.new_fee.to_string()),
        ];
        let span = |kind: u8, name: &str| {
            let attributes = [
                pair("trade_type", request.trade_type),
                pair("user", &n.to_string()),
            ];
            let end = start + 10_000_000 + (request.bank_seconds * 1e9) as u64;
            json!({ "traceId": trace, "spanId": format!("{kind:016x}"), "name": name, "kind": kind, "startTimeUnixNano": start, "endTimeUnixNano": end, "attributes": attributes,
                "traceState": request.trace_state, "events": [{ "name": "feature_flag.evaluation", "attributes": flag }] })
        };
        spans.push(
            json!({ "resource": resource, "scopeSpans": [{ "spans": [span(2, "POST /trade"), span(3, "GET bank")] }] }),
        );
        let (severity, body) = request
            .error
            .map_or((9, "traded".into()), |error| (17, error));
        let record = json!({ "timeUnixNano": start, "traceId": trace, "severityNumber": severity, "attributes": flag, "body": { "stringValue": body } });
        logs.push(json!({ "resource": resource, "scopeLogs": [{ "logRecords": [record] }] }));
    }
    // Agents send spans later than logs.
    post(&server.url("/v1/logs"), &json!({ "resourceLogs": logs })).await?;
    if service == "value" {
        answers(&server.url("/api/v1/alerts"), &["No rate for"]).await?;
    }
    post(
        &server.url("/v1/traces"),
        &json!({ "resourceSpans": spans }),
    )
    .await?;
    // Pending notifications are combined into one message. Wait here, so that each service gets its
    // own message.
    world.chat.shows(&[service]).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_a_release_and_a_slow_dependency_are_named() -> Result<()> {
    let world = World::new().await?;
    let expr = "SELECT DISTINCT service_name FROM spans WHERE duration_ns > 1e9";
    let rule =
        json!({ "alert": "Slow", "expr": expr, "annotations": { "investigate": "latency" } });
    world.file(
        "rules/slow.yml",
        &json!({ "groups": [{ "name": "a", "language": "sql", "interval": "1s", "rules": [rule] }] }).to_string(),
    )?;
    let mut server = world
        .server(&format!("ruler: {{ {PERSON}, rules: '@DIR@/rules' }}"))
        .await?;
    let rule = server.url("/api/v1/rules?rule_name[]=ErrorLogs");
    answers(&rule, &[r#""health":"ok""#]).await?;
    let usual = |n: usize| Request {
        version: "1.8.1",
        trade_type: if n % 5 == 1 { "monthly" } else { "daily" },
        ..Request::default()
    };
    let old_error =
        |fails: bool, n: usize| (fails || n == 0).then(|| format!("timeout after {n} ms"));

    traffic(&world, &server, "value", |n, late| Request {
        error: (late && n % 5 == 1).then(|| format!("No rate for t{n}")),
        ..usual(n)
    })
    .await?;
    traffic(&world, &server, "noise", |n, _| Request {
        error: old_error(n % 7 == 0, n),
        ..usual(n)
    })
    .await?;
    let released = |new: bool, n| Request {
        version: if new { "1.8.2" } else { "1.8.1" },
        error: old_error(new, n),
        ..usual(n)
    };
    traffic(&world, &server, "canary", |n, late| {
        released(late && n % 2 == 0, n)
    })
    .await?;
    traffic(&world, &server, "release", |n, late| released(late, n)).await?;
    // Version 1.8.1 had the same burst of errors half an hour ago.
    traffic(&world, &server, "relapse", |n, late| Request {
        error: old_error(
            if late {
                n % 40 == 0
            } else {
                (100..130).contains(&n)
            },
            n,
        ),
        ..released(late, n)
    })
    .await?;
    // The errors of daily trades are older and more frequent, and have no cause.
    traffic(&world, &server, "mixed", |n, late| Request {
        error: match n % 5 {
            1 if late => Some("No rate".into()),
            _ => old_error(n % 3 == 0, n),
        },
        ..usual(n)
    })
    .await?;
    let flagged = |new_fee, n| Request {
        new_fee,
        error: old_error(new_fee, n),
        ..usual(n)
    };
    traffic(&world, &server, "switch", |n, late| flagged(late, n)).await?;
    traffic(&world, &server, "trial", |n, late| {
        flagged(late && n % 2 == 0, n)
    })
    .await?;
    // Sampling keeps all failures, but only one in 256 of the successful monthly trades.
    let sampled = |n: usize, late| Request {
        trace_state: if n % 10 == 6 { "a=b,ot=th:ff" } else { "" },
        error: old_error(late && n % 10 == 1, n),
        ..usual(n)
    };
    traffic(&world, &server, "sampled", sampled).await?;
    traffic(&world, &server, "slow", |n, late| Request {
        bank_seconds: if late && n % 5 == 1 { 2.0 } else { 0.0 },
        ..usual(n)
    })
    .await?;

    let edit = world
        .chat
        .shows(&[
            "value",
            "trade_type = monthly: 100 % of failures, 0 % of the rest",
            "New error",
            "No rate for t",
        ])
        .await?;
    ensure!(edit.target == "editMessageText", "{edit:?}");
    world
        .chat
        .shows(&[
            "canary",
            "service.version = 1.8.2, since",
            "100 % of failures",
        ])
        .await?;
    world
        .chat
        .shows(&["release", "service.version = 1.8.2, since"])
        .await?;
    world
        .chat
        .shows(&[
            "slow",
            "Calls to GET bank take 410ms, before 10ms",
            "monthly: 100 % of slow requests",
        ])
        .await?;
    world
        .chat
        .shows(&["switch", "flag.new-fee = true, since"])
        .await?;
    world
        .chat
        .shows(&["trial", "flag.new-fee = true, since", "100 % of failures"])
        .await?;
    world.chat.shows(&["sampled", "First seen"]).await?;
    ensure!(
        !world
            .chat
            .calls()
            .iter()
            .any(|call| call.text.contains("monthly: 100 % of failures, 11 %"))
    );
    let mixed = world.chat.shows(&["mixed", "trade_type = monthly"]).await?;
    ensure!(
        mixed.text.contains("No rate") && !mixed.text.contains("timeout"),
        "{}",
        mixed.text
    );
    for call in world.chat.calls() {
        let has_no_cause = ["noise", "relapse"]
            .iter()
            .any(|service| call.text.contains(service));
        ensure!(
            !(has_no_cause && call.text.contains("Likely cause")),
            "{}",
            call.text
        );
    }
    server.stop().await
}
