//! Checks the responses of the Tempo and Jaeger APIs field by field. Also tests commands and rules
//! for traces.

use std::time::Duration;

use bonghwa_testkit::{Store, tools, wait};
use serde_json::json;

use super::*;

async fn shop() -> Result<(Server, i64)> {
    let (server, base) = (Server::start(Store::Local).await?, base_time()?);
    let rows = [
        r#"11 - 10 1000 order :kind="server" items=3"#,
        "12 11 10 250 check",
        "13 11 10.25 250 audit",
        "21 - 70 5 ping",
    ];
    load(&server, r#"shop env="prod""#, &rows, base).await?;
    load(
        &server,
        "bank",
        &[
            r#"14 11 10.25 750 pay :status="error""#,
            "event 20 retry attempt=2",
            "31 - 20 2000 sync",
        ],
        base,
    )
    .await?;
    Ok((server, base))
}

#[tokio::test]
async fn tempo_answers() -> Result<()> {
    let (server, base) = shop().await?;
    let ask = async |target: &str| {
        get(
            &server,
            &format!("/tempo/api/{target};start={base};end={}", base + 120),
        )
        .await
    };
    let (start, millis) = (format!("{}000000000", base + 10), |seconds: i64| {
        format!("{}000", base + seconds)
    });
    let three = |key| json!([{ "key": key, "value": { "intValue": "3" } }]);
    let span = json!({ "spanID": "0000000000000011", "name": "order", "startTimeUnixNano": start,
        "durationNanos": "1000000000", "attributes": three("items") });
    let set = json!({ "spans": [span], "matched": 1, "attributes": [] });
    let trace = json!({ "traceID": "1", "rootServiceName": "shop", "rootTraceName": "order", "startTimeUnixNano": start,
        "durationMs": 1000, "spanSet": set, "spanSets": [set],
        "serviceStats": { "bank": { "spanCount": 1, "errorCount": 1 }, "shop": { "spanCount": 3, "errorCount": 0 } } });
    let id = json!([{ "key": "trace:id", "value": { "stringValue": format!("{:032}", 1) } }]);
    let series = json!({ "labels": three("span.items"),
        "samples": [{ "timestampMs": millis(60), "value": 1.0 }, { "timestampMs": millis(120), "value": 0.0 }],
        "exemplars": [{ "labels": id, "value": 1.0, "timestampMs": millis(10) }] });
    let one = |kind, value| json!([{ "type": kind, "value": value }]);
    let cases = [
        (
            "search?q={nestedSetParent<0 && .items > 2}",
            "traces",
            json!([trace]),
        ),
        (
            "metrics/query_range?step=1m;q={.items > 2} | count_over_time() by (span.items)",
            "series",
            json!([series]),
        ),
        (
            "metrics/query?q={} | max_over_time(duration)",
            "series",
            json!([{ "labels": [], "value": 2.0 }]),
        ),
        (
            "search/tags?",
            "tagNames",
            json!(["attempt", "env", "items", "service.name"]),
        ),
        (
            "v2/search/tags?scope=event",
            "scopes",
            json!([{ "name": "event", "tags": ["attempt"] }]),
        ),
        (
            "search/tags?scope=resource;q={status=error}",
            "tagNames",
            json!(["service.name"]),
        ),
        (
            "search/tag/service.name/values?",
            "tagValues",
            json!(["bank", "shop"]),
        ),
        (
            "v2/search/tag/resource.service.name/values?limit=1",
            "tagValues",
            one("string", "bank"),
        ),
        (
            "v2/search/tag/span.items/values?q={span.items=}",
            "tagValues",
            one("int", "3"),
        ),
        (
            "v2/search/tag/status/values?q={name=`pay`}",
            "tagValues",
            one("keyword", "error"),
        ),
        (
            "v2/search/tag/name/values?q={status=error && name= }",
            "tagValues",
            one("string", "pay"),
        ),
        (
            "v2/search/tag/rootName/values?q={name=`pay`}",
            "tagValues",
            one("string", "order"),
        ),
    ];
    let searches = [
        ("", "231"),
        ("sort=duration", "312"),
        ("sort=errors", "123"),
        ("tags=service.name=AN items=3", "1"),
        ("minDuration=1s;limit=1", "3"),
    ];
    for state in STATES {
        move_to(&server, state).await?;
        for (target, key, expected) in &cases {
            assert_eq!(&ask(target).await?[key], expected, "{state}: {target}");
        }
        for (parameters, expected) in searches {
            assert_eq!(
                found(&server, parameters).await?.concat(),
                expected,
                "{state}: {parameters}"
            );
        }
    }
    Ok(())
}

/// Writes attributes as `key=value`, separated by spaces.
fn pairs(attributes: &Value) -> String {
    let value = |any: &Value| {
        any.as_object()
            .into_iter()
            .flatten()
            .map(|(_, value)| value.to_string().replace('"', ""))
            .collect::<String>()
    };
    Vec::from_iter(
        items(attributes).map(|pair| format!("{}={}", text(&pair["key"]), value(&pair["value"]))),
    )
    .join(" ")
}

#[tokio::test]
async fn traces_drilldown_answers() -> Result<()> {
    let (server, base) = shop().await?;
    let failed = r#"41 - 30 100 refund :status="error""#;
    load(
        &server,
        "bank",
        &[
            failed,
            r#"event 5 exception exception.type="Declined" exception.message="no""#,
        ],
        base,
    )
    .await?;
    // The range does not start at a multiple of the step.
    let ask = async |target: String| {
        get(
            &server,
            &format!("/api/{target};start={};end={}", base + 7, base + 107),
        )
        .await
    };
    let metrics: [(&str, &[&str]); 5] = [
        (
            "} | rate() by(resource.service.name)",
            &[
                "resource.service.name=bank 0.02",
                "resource.service.name=shop 0.02",
            ],
        ),
        ("&& status=error} | rate()", &[" 0.01"]),
        (
            "&& resource.env != nil} | quantile_over_time(duration, 0.9) by(name)",
            &["name=order p=0.9 1.0", "name=ping p=0.9 0.005"],
        ),
        (
            "} | histogram_over_time(duration)",
            &["__bucket=1.073741824 1.0", "__bucket=2.147483648 1.0"],
        ),
        (
            "} | compare({status=error})",
            &[
                "__meta_type=selection name=refund 1.0",
                "__meta_type=baseline resource.env=prod 2.0",
                "__meta_type=baseline_total name=nil 3.0",
            ],
        ),
    ];
    let searches: [(&str, &[&str]); 2] = [
        (
            "({nestedSetParent<0 && true} &>> {status=error}) | select(nestedSetParent, nestedSetLeft, nestedSetRight)",
            &[
                "status=unset nestedSetParent=-1 nestedSetLeft=1 nestedSetRight=8",
                "span:parentID=0000000000000011 status=error nestedSetParent=1 nestedSetLeft=6 nestedSetRight=7",
            ],
        ),
        (
            "{nestedSetParent<0 && status=error} | select(event.exception.type, event.exception.message)",
            &["status=error exception.type=Declined exception.message=no"],
        ),
    ];
    for state in STATES {
        move_to(&server, state).await?;
        for (rest, expected) in metrics {
            let answer =
                ask(format!("metrics/query_range?step=100s;q={{nestedSetParent<0 && true {rest} with(sample=true)"))
                    .await?;
            let series =
                Vec::from_iter(items(&answer["series"]).map(|one| {
                    format!("{} {}", pairs(&one["labels"]), one["samples"][0]["value"])
                }));
            assert!(
                expected
                    .iter()
                    .all(|one| series.iter().any(|own| own == one)),
                "{state}: {rest}: {series:?}"
            );
        }
        for (query, expected) in searches {
            let answer = ask(format!(
                "search?limit=200;spss=20;q={query} with(most_recent=true)"
            ))
            .await?;
            let spans =
                items(&answer["traces"]).flat_map(|trace| items(&trace["spanSets"][0]["spans"]));
            assert_eq!(
                Vec::from_iter(spans.map(|span| pairs(&span["attributes"]))),
                expected,
                "{state}: {query}"
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn only_the_selected_spans_must_be_in_the_time_range() -> Result<()> {
    let (server, base) = (Server::start(Store::Local).await?, base_time()?);
    let rows = [
        "11 - 10 1 a",
        "12 11 70 500 b",
        "event 1 first n=1",
        "event 2 second n=2",
    ];
    load(&server, "shop", &rows, base).await?;
    // The repeated span must not count twice.
    load(&server, "shop", &rows[1..], base).await?;
    let cases = [
        ("{name=`a`} >> {} | count_over_time()", json!([0.0, 1.0])),
        (
            "{name=`a`} && {name=`b`} | count_over_time()",
            json!([1.0, 1.0]),
        ),
        (
            "{name=`a`} &>> {name=`b`} | max_over_time(duration * 2)",
            json!([0.002, 1.0]),
        ),
        (
            "{} > {event:name=`second`} | max_over_time(event.n)",
            json!([null, 2.0]),
        ),
        ("({name=`b`} | rate()) / 0", json!(["NaN", "Infinity"])),
    ];
    for (query, expected) in cases {
        for (start, expected) in [base, base + 60].into_iter().zip(items(&expected)) {
            let answer = get(
                &server,
                &format!(
                    "/api/metrics/query?start={start};end={};q={query}",
                    start + 60
                ),
            )
            .await?;
            assert_eq!(&answer["series"][0]["value"], expected, "{query}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn jaeger_answers() -> Result<()> {
    let (server, base) = shop().await?;
    let ask = async |target: &str| {
        get(&server, &format!("/jaeger/api/{target}"))
            .await
            .map(|mut all| all["data"].take())
    };
    assert_eq!(ask("services").await?, json!(["bank", "shop"]));
    assert_eq!(
        ask("services/bank/operations").await?,
        json!(["pay", "sync"])
    );
    assert_eq!(
        ask("dependencies").await?,
        json!([{ "parent": "shop", "child": "bank", "callCount": 1 }])
    );
    let (traces, id, start) = (
        ask("traces/1").await?,
        format!("{:032}", 1),
        base * 1_000_000 + 10_250_000,
    );
    let tag = |key, kind, value| json!({ "key": key, "type": kind, "value": value });
    let fields = [
        tag("event", "string", json!("retry")),
        tag("attempt", "int64", json!(2)),
    ];
    let pay = json!({ "traceID": id, "spanID": "0000000000000014", "operationName": "pay", "startTime": start,
        "references": [{ "refType": "CHILD_OF", "traceID": id, "spanID": "0000000000000011" }], "duration": 750_000,
        "tags": [tag("otel.status_code", "string", json!("ERROR")), tag("error", "bool", json!(true))],
        "logs": [{ "timestamp": start + 20_000, "fields": fields }], "processID": "p2", "warnings": null });
    assert_eq!(
        [&traces[0]["spans"][3], &traces[0]["processes"]["p2"]],
        [&pay, &json!({ "serviceName": "bank", "tags": [] })]
    );
    for more in [
        r#"tags={"error":"true"}"#,
        "tag=attempt:2",
        "tag=otel.status_code:ERROR",
        "operation=pay",
        "maxDuration=1s",
        &format!("end={start}"),
    ] {
        assert_eq!(
            ask(&format!("traces?service=bank;{more}")).await?,
            traces,
            "{more}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn commands_print_traces_and_series() -> Result<()> {
    let (server, _) = shop().await?;
    let address = format!("--address={}", server.url(""));
    let run = async |args: &[&str]| {
        tools::run(&Vec::from_iter(
            args.iter().chain([&&*address]).map(|arg| arg.as_ref()),
        ))
        .await
    };
    let waterfall = [
        "████████████████████████████████████████     1.0s  shop: order",
        "██████████                                250.0ms    shop: check",
        "          ░░░░░░░░░░                      250.0ms    shop: audit",
        "          ██████████████████████████████  750.0ms    bank: pay  ERROR",
    ];
    assert_eq!(
        Vec::from_iter(run(&["trace", "1"]).await?.lines().take(4)),
        waterfall
    );
    let table = run(&["query", "traceql", "{ status = error }", "--start=now-6h"]).await?;
    assert!(
        table.contains("Z  1      1000  4      1       shop     order"),
        "{table}"
    );
    let table = run(&[
        "query",
        "traceql",
        "{} | rate() by (name)",
        "--start=now-6h",
    ])
    .await?;
    assert!(
        table.contains(r#"{name="pay"}"#) && table.contains("(6 rows)"),
        "{table}"
    );
    Ok(())
}

#[tokio::test]
async fn a_rule_fires() -> Result<()> {
    let server = Server::start(Store::Local).await?;
    let expr = "{ status = error } | count_over_time() by (resource.service.name, span.code) > 1";
    let group = json!({ "name": "a", "language": "traceql", "interval": "1s", "rules": [{ "alert": "A", "expr": expr }] });
    server
        .http()
        .post(server.url("/mimir/prometheus/config/v1/rules/team"))
        .json(&group)
        .send()
        .await?
        .error_for_status()?;
    let rows = [(1, 500), (2, 500), (3, 503)]
        .map(|(n, code)| format!(r#"{n}1 - -9 1 pay :status="error" code={code}"#));
    load(
        &server,
        "bank",
        &rows,
        UNIX_EPOCH.elapsed()?.as_secs() as i64,
    )
    .await?;
    let labels = wait::until("the alert fires", Duration::from_secs(60), || async {
        let alerts = get(&server, "/api/v1/alerts")
            .await
            .map_err(|error| error.to_string())?;
        let labels =
            Vec::from_iter(items(&alerts["data"]["alerts"]).map(|alert| alert["labels"].clone()));
        if labels.is_empty() {
            Err(alerts.to_string())
        } else {
            Ok(labels)
        }
    });
    assert_eq!(
        labels.await?,
        [json!({ "alertname": "A", "resource_service_name": "bank", "span_code": "500" })]
    );
    Ok(())
}
