//! Tests queries over so many spans that they read several granules, in several rounds.

use bonghwa_testkit::{Store, seed};
use rand::Rng;
use serde_json::json;

use super::*;

#[tokio::test]
async fn the_first_traces_are_found_wherever_their_spans_are() -> Result<()> {
    let (server, base) = (Server::start(Store::Local).await?, base_time()?);
    // Ten root spans share each start time. The child spans arrive later, with start times in a
    // different order.
    let (all, duration) = (1..3_000, |n: i64| n * 37 % 1_000);
    let roots = Vec::from_iter(
        all.clone()
            .map(|n| format!("{n}1 - {} 1 root rare={}", n / 10, n % 401 == 0)),
    );
    for some in roots.chunks(1_000) {
        load(&server, "shop", some, base).await?;
        server.flush().await?;
    }
    load(
        &server,
        "bank",
        &Vec::from_iter(
            all.clone()
                .map(|n| format!("{n}2 {n}1 {} 1 child", n / 10 + duration(n))),
        ),
        base,
    )
    .await?;
    for state in STATES {
        move_to(&server, state).await?;
        assert_eq!(
            found(&server, "q={name=`child`};limit=3").await?,
            ["2999", "2998", "2997"],
            "{state}"
        );
        assert_eq!(
            found(&server, "q={.rare} > {name=`child`};limit=2").await?,
            ["2807", "2406"],
            "{state}"
        );
        assert_eq!(
            found(&server, "sort=duration;limit=3").await?,
            ["2027", "1027", "27"],
            "{state}"
        );
        let counted = get(
            &server,
            "/api/metrics/query?since=6h;q={name=`root`} >> {} | count_over_time()",
        )
        .await?;
        assert_eq!(counted["series"][0]["value"], 2_999.0, "{state}");
    }
    Ok(())
}

/// Conditions on one span, in TraceQL and in SQL.
const CONDITIONS: [(&str, &str); 9] = [
    ("true", "true"),
    ("status = error", "status_code = 'error'"),
    ("resource.service.name != `bank`", "service_name != 'bank'"),
    (
        "name =~ `op[12]` && duration > 300ms",
        "name IN ('op1', 'op2') AND duration_ns > 300000000",
    ),
    ("span.code < 2", "attributes['code'] < 2"),
    (".customer = `c77`", "attributes['customer'] = 'c77'"),
    (".rare != nil", "attributes['rare'] IS NOT NULL"),
    (
        "(.rare = 1 || .code = 9)",
        "(attributes['rare'] = 1 OR attributes['code'] = 9)",
    ),
    ("nestedSetParent < 0", "parent_span_id IS NULL"),
];

/// Sends 6,000 traces of five spans. The last span of each trace arrives after the others were
/// compacted.
async fn send_random(server: &Server) -> Result<()> {
    let (mut rng, base) = (seed::rng(22, 0), base_time()?);
    for (span, service) in (1..).zip(["web", "shop", "bank", "shop", "bank"]) {
        if span == 5 {
            server.flush().await?;
            server.compact().await?;
        }
        let row = |trace| {
            let parent = if span == 1 {
                "-".into()
            } else {
                format!("{trace}{}", rng.random_range(1..span))
            };
            let [millis, name, customer, code, rare] =
                [1_000, 5, 20_000, 12, 200].map(|end| rng.random_range(0..end));
            let optional = [
                (code < 10, format!(" code={code}")),
                (rare < 3, format!(" rare={rare}")),
                (rng.random_bool(0.2), r#" :status="error""#.into()),
            ];
            let more = String::from_iter(
                optional
                    .into_iter()
                    .filter(|(has, _)| *has)
                    .map(|(_, text)| text),
            );
            let customer = if trace % 1_000 == span { 77 } else { customer };
            format!(
                r#"{trace}{span} {parent} {} {millis} op{name} customer="c{customer}"{more}"#,
                trace * 7 % 3_000 + span
            )
        };
        load(server, service, &Vec::from_iter((1..=6_000).map(row)), base).await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "tier slow"]
async fn traceql_and_sql_select_the_same_spans() -> Result<()> {
    let server = Server::start(Store::Local).await?;
    send_random(&server).await?;
    for state in ["tail", "flushed", "compacted", "deleted"] {
        move_to(&server, state).await?;
        if state == "deleted" {
            let delete = json!({ "tenant": "default", "signal": "traces", "service": "shop" });
            server
                .http()
                .post(server.url("/admin/deletes"))
                .json(&delete)
                .send()
                .await?
                .error_for_status()?;
        }
        for ((own, sql), (parent, of_parent)) in
            CONDITIONS.iter().zip(CONDITIONS.iter().cycle().skip(4))
        {
            let child = format!(
                "{sql} AND parent_span_id IN (SELECT span_id FROM spans WHERE {of_parent})"
            );
            for (query, sql) in [
                (format!("{{{own}}}"), *sql),
                (format!("{{{parent}}} > {{{own}}}"), &child),
            ] {
                let counted = get(
                    &server,
                    &format!("/api/metrics/query?since=6h;q={query} | count_over_time()"),
                )
                .await?;
                let count = server
                    .sql()
                    .integer(&format!("SELECT count(*) FROM spans WHERE {sql}"))
                    .await?;
                assert_eq!(
                    counted["series"][0]["value"], count as f64,
                    "{state}: {query}"
                );
                let newest = format!(
                    "SELECT ltrim(trace_id, '0') AS id FROM spans WHERE trace_id IN (SELECT trace_id FROM spans WHERE {sql})
                     GROUP BY trace_id ORDER BY min(start_time) DESC, trace_id DESC LIMIT 20"
                );
                let newest = server.sql().rows(&newest).await?;
                let newest = Vec::from_iter(newest.iter().map(|row| text(&row["id"])));
                assert_eq!(
                    found(&server, &format!("q={query}")).await?,
                    newest,
                    "{state}: {query}"
                );
            }
        }
    }
    Ok(())
}
