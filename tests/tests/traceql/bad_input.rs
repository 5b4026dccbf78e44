//! Broken spans, broken traces, huge traces and huge queries.

use std::time::Instant;

use bonghwa_testkit::Store;
use serde_json::json;

use super::*;

#[tokio::test]
async fn ids_of_zero_are_refused_and_negative_durations_count_as_zero() -> Result<()> {
    let server = Server::start(Store::Local).await?;
    let rows = ["01 - 1 1 zero", "11 - 2 -500 backwards", "21 - 3 500 good"].map(String::from);
    let request = server
        .http()
        .post(server.url("/v1/traces"))
        .json(&notation::request("shop", &rows, base_time()?)?);
    let answer = request.send().await?.error_for_status()?.text().await?;
    assert!(
        answer.contains("trace_id") && answer.contains("not all of them zero"),
        "{answer}"
    );
    for state in STATES {
        move_to(&server, state).await?;
        for (query, expected) in [
            ("{duration >= 0}", "21"),
            ("{duration = 0}", "1"),
            ("{duration < 0}", ""),
        ] {
            assert_eq!(
                found(&server, &format!("q={query}")).await?.concat(),
                expected,
                "{state}: {query}"
            );
        }
        let mean = get(
            &server,
            "/api/metrics/query?since=6h;q={} | avg_over_time(duration)",
        )
        .await?;
        assert_eq!(mean["series"][0]["value"], 0.25, "{state}");
        assert_eq!(
            ask(&server, "default", "/api/traces/0", &[]).await?.0,
            404,
            "{state}"
        );
    }
    Ok(())
}

/// Sends a trace in which each span is the child of the one before.
async fn send_chain(server: &Server, trace: u8, spans: i64) -> Result<()> {
    let start = base_time()? * 1_000_000_000;
    let attributes =
        json!([{ "key": "db.statement", "value": { "stringValue": "SELECT 1; ".repeat(35) } }]);
    for first in (0..spans).step_by(10_000) {
        let spans = Value::from_iter((first..spans.min(first + 10_000)).map(|n| {
            json!({ "traceId": format!("{trace:032x}"), "spanId": format!("{:016x}", n + 1), "name": "step",
                "parentSpanId": format!("{n:016x}"), "startTimeUnixNano": start + n, "endTimeUnixNano": start + spans,
                "attributes": attributes })
        }));
        send(
            server,
            "default",
            &json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": spans }] }] }),
        )
        .await?;
    }
    Ok(())
}

/// `SPANS=1000000` increases the size of the trace that gets truncated.
#[tokio::test]
#[ignore = "tier slow"]
async fn a_large_trace_is_whole_and_a_huge_trace_is_cut() -> Result<()> {
    let huge = std::env::var("SPANS").map_or(Ok(220_000), |spans| spans.parse())?;
    let server = Server::start(Store::Local).await?;
    send_chain(&server, 1, 100_000).await?;
    send_chain(&server, 2, huge).await?;
    for state in STATES {
        move_to(&server, state).await?;
        for (trace, spans, is_cut) in [(1, 100_000, false), (2, 200_000, true)] {
            let timed = async |path: &str, query: String| {
                let (request, started) = (server.http().get(server.url(path)), Instant::now());
                let response = request
                    .query(&[("since", "6h"), ("q", &query)])
                    .send()
                    .await?
                    .error_for_status()?;
                println!(
                    "{state}, trace {trace}, {path}: {:.0?}, peak {} MiB",
                    started.elapsed(),
                    server.memory()?.peak >> 20
                );
                assert_eq!(
                    response.headers().contains_key("x-bonghwa-partial"),
                    is_cut,
                    "{state}: {path}"
                );
                anyhow::Ok(response.text().await?)
            };
            let whole = timed(&format!("/api/v2/traces/{trace}"), String::new()).await?;
            let (shown, status) = (
                whole.matches(r#""spanId""#).count(),
                if is_cut { "PARTIAL" } else { "COMPLETE" },
            );
            assert!(
                (100_000..=spans).contains(&shown) && whole.contains(status),
                "{state}: {shown} spans"
            );
            let found = timed(
                "/api/search",
                format!("{{}} >> {{trace:id = `{trace:032x}`}}"),
            )
            .await?;
            assert!(
                found.contains(&format!(r#""spanCount":{spans}"#)),
                "{state}: {found}"
            );
            assert!(
                is_cut || found.contains(r#""matched":99999"#),
                "{state}: {found}"
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn cycles_orphans_and_huge_queries_are_answered() -> Result<()> {
    let server = Server::start(Store::Local).await?;
    let rows = [
        "11 12 1 1 a",
        "12 11 2 1 b",
        "21 21 3 1 own",
        "31 3f 4 1 orphan",
        "32 31 5 1 c",
        "41 - 6 1 twice",
        "41 - 6 2 twice",
    ];
    load(&server, "shop", &rows, base_time()?).await?;
    for (query, expected) in [
        ("{}", "4321"),
        ("{} >> {}", "31"),
        ("{nestedSetParent = -1}", "4"),
        ("count() = 2", "431"),
    ] {
        assert_eq!(
            found(&server, &format!("q={query}")).await?.concat(),
            expected,
            "{query}"
        );
    }
    for depth in [30, 600, 3_000] {
        let nest = |open: &str, core: &str, close: &str| {
            [&open.repeat(depth), core, &close.repeat(depth)].concat()
        };
        let filters = [
            nest("(", ".a", ")"),
            nest("!", ".a", ""),
            nest("", ".a", "||.a"),
            nest("", "1=.a", "^2"),
        ];
        for query in filters
            .map(|filter| format!("{{{filter}}}"))
            .into_iter()
            .chain([nest("(", "{}", ")"), nest("", "{}", ">{}")])
        {
            let (status, body) = ask(
                &server,
                "default",
                "/api/search",
                &[("q", query), ("since", "6h".into())],
            )
            .await?;
            assert!(
                status == 200 && depth < 3_000 || status == 400 && depth > 30,
                "{depth}: {status} {body}"
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_large_resource_is_held_once_for_all_its_spans() -> Result<()> {
    let (server, resource) = (
        Server::start(Store::Local).await?,
        format!(r#"shop args=["java","{}"]"#, "x".repeat(12_000)),
    );
    load(
        &server,
        &resource,
        &Vec::from_iter((1..=30_000).map(|n| format!("{n}1 - 1 1 step"))),
        base_time()?,
    )
    .await?;
    server.flush().await?;
    let counted = get(
        &server,
        "/api/metrics/query?since=6h;q={resource.args = `java`} | count_over_time()",
    )
    .await?;
    assert_eq!(counted["series"][0]["value"], 30_000.0);
    let tags = get(&server, "/api/search/tags?q={name = `step`}").await?;
    assert_eq!(tags["tagNames"], json!(["args", "service.name"]));
    Ok(())
}
