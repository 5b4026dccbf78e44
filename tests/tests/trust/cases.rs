//! Small inputs based on bugs that people have reported in similar systems. Some inputs are in
//! `tests/cases`.

use std::fs;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Generator, Pages, Server, Store, tools};
use bonghwa_tests::prometheus::messages::{Histogram, Series, sample, series};
use bonghwa_tests::prometheus::{ask, becomes, instant, now, store};
use serde_json::{Value, json};

fn case(name: &str) -> Result<Vec<u8>> {
    Ok(fs::read(tools::tests_dir().join("cases").join(name))?)
}

async fn export(server: &Server, path: &str, json: &str) -> Result<String> {
    let request = server
        .http()
        .post(server.url(path))
        .header("content-type", "application/json");
    let answer = request
        .body(json.replace("NOW", &Generator::now().to_string()))
        .send()
        .await?;
    Ok(answer.error_for_status()?.text().await?)
}

async fn log(server: &Server, record: Value) -> Result<String> {
    let request = json!({ "resourceLogs": [{ "scopeLogs": [{ "logRecords": [record] }] }] });
    export(server, "/v1/logs", &request.to_string()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn half_an_emoji_is_replaced_in_every_signal() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let attributes =
        r#""attributes": [{"key": "\udc00", "value": {"stringValue": "\ud83d\ude00\ud83d"}}]"#;
    let span = r#"{"resourceSpans": [{"scopeSpans": [{"spans": [{"name": "a", "startTimeUnixNano": "NOW", @,
        "traceId": "0102030405060708090a0b0c0d0e0f10", "spanId": "0102030405060708"}]}]}]}"#;
    let point = r#"{"resourceMetrics": [{"scopeMetrics": [{"metrics": [{"name": "a",
        "gauge": {"dataPoints": [{"timeUnixNano": "NOW", "asInt": "1", @}]}}]}]}]}"#;
    for (path, table, json) in [
        ("/v1/traces", "spans", span),
        ("/v1/metrics", "metrics", point),
    ] {
        export(&server, path, &json.replace('@', attributes)).await?;
        let found = server
            .sql()
            .csv(&format!("SELECT attributes['\u{fffd}'] AS a FROM {table}"))
            .await?;
        ensure!(found.lines().eq(["a", "😀\u{fffd}"]), "{table}: {found}");
    }
    export(
        &server,
        "/v1/logs",
        str::from_utf8(&case("half-an-emoji.json")?)?,
    )
    .await?;
    let found = server.sql().csv("SELECT body FROM logs ORDER BY 1").await?;
    ensure!(
        found
            .lines()
            .eq(["body", "neighbour", "title cut at ten \u{fffd}"]),
        "{found}"
    );
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn sloppy_targets_are_scraped_and_relabelled_with_all_of_re2() -> Result<()> {
    let (target, file, mut jobs) = (
        Pages::start().await?,
        tempfile::NamedTempFile::new()?,
        Vec::new(),
    );
    for name in [
        "latin1-comment.txt",
        "line-break-in-label.txt",
        "no-comma.txt",
    ] {
        target.set(&format!("/{name}"), "text/plain", case(name)?);
        jobs.push(json!({
            "job_name": name, "metrics_path": format!("/{name}"), "scrape_interval": "1s",
            "static_configs": [{ "targets": [target.address()] }],
            "relabel_configs": [{ "source_labels": ["job"], "regex": r"l\141(tin).*\Q.txt\E", "target_label": "metal" }],
        }));
    }
    fs::write(&file, json!({ "scrape_configs": jobs }).to_string())?;
    let env = [
        ("BONGHWA_SCRAPE__CONFIG", &*file.path().to_string_lossy()),
        ("BONGHWA_VERSION", "1"),
    ];
    let mut server = Server::start_with(Store::Local, &env).await?;
    for (query, value) in [
        ("backup_age_seconds{metal='tin'}", 3600.0),
        (
            r"sql_requests_total{query='\n  SELECT DISTINCT o.id\n    FROM orders o\n  '}",
            2.0,
        ),
        ("sum(queue_jobs{queue='mail', state=~'ready|held'})", 5.0),
        (
            r"sum(label_replace(up, 'a', '$1', 'instance', '\\Q127.0.0.1\\E(.*)') unless on (a) vector(1))",
            3.0,
        ),
    ] {
        becomes(&server, query, (value, value)).await?;
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn promql_answers_as_prometheus_does() -> Result<()> {
    let (mut server, at) = (Server::start(Store::Local).await?, now() - 10_000);
    let float = |name, instance, value| {
        series(
            &[("__name__", name), ("instance", instance)],
            vec![sample(value, at)],
        )
    };
    let zeros = |name, counts: &[f64]| {
        let histogram = |(timestamp, count): (i64, &f64)| Histogram {
            count_float: Some(*count),
            zero_count_float: Some(*count),
            zero_threshold: 0.5,
            timestamp,
            ..Default::default()
        };
        Series {
            histograms: (at..).zip(counts).map(histogram).collect(),
            ..series(&[("__name__", name)], vec![])
        }
    };
    store(
        &server,
        vec![
            float("x", "a", 2.0),
            float("y", "b", 7.0),
            zeros("h", &[5.0, 6.0, 1.0]),
        ],
    )
    .await?;
    let selectors = Vec::from_iter((0..300).map(|n| format!("x{{instance='{n:x}'}}")));
    for (query, value) in [
        (selectors.join(" or "), "2"),
        (["1"; 3000].join("+") + "+x", "3002"),
        ("x".to_owned() + &"-1+2".repeat(1500), "1502"),
        (["x"; 1000].join(" and "), "2"),
        ("x * on (instance) group_right fill_left(1) y".into(), "7"),
        ("x - on (instance) group_right fill_right(5) y".into(), "-3"),
        ("x - on (instance) group_left fill_left(1) y".into(), "-6"),
    ] {
        let found = instant(&server, &query).await?;
        ensure!(
            found.len() == 1 && found[0]["value"][1] == value,
            "{query:.60}: {found:?}"
        );
    }
    for (query, count) in [
        ("-h", json!("-1")),
        ("h * NaN", json!("NaN")),
        ("h * 0", Value::Null),
    ] {
        let found = instant(&server, query).await?;
        ensure!(
            found[0]["histogram"][1]["buckets"][0][3] == count,
            "{query}: {found:?}"
        );
    }
    let earlier = format!(
        "label_replace(h @ {}, 'a', 'b', '', '')",
        (at + 1) as f64 / 1e3
    );
    for sum in [
        "sum_over_time(h[5m])",
        "avg_over_time(h[5m])",
        &format!("sum(h or {earlier})"),
    ] {
        let (_, answer) = ask(
            &server,
            "/api/v1/query",
            &[("query", &format!("histogram_count({sum})"))],
        )
        .await?;
        ensure!(
            answer["warnings"]
                .to_string()
                .contains("conflicting counter resets"),
            "{sum}: {answer}"
        );
    }
    for (path, list) in [
        ("rules", "groups"),
        ("alerts", "alerts"),
        ("alertmanagers", "activeAlertmanagers"),
    ] {
        let (_, answer) = ask(&server, &format!("/api/v1/{path}"), &[]).await?;
        ensure!(answer["data"][list] == json!([]), "{answer}");
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn people_are_told_what_they_got_wrong() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    for unit in [1, 1_000, 1_000_000, 1_000_000_000] {
        let attributes = json!([{ "key": "latency", "value": { "intValue": "1" } }]);
        let said = log(
            &server,
            json!({ "timeUnixNano": Generator::now() / unit, "attributes": attributes }),
        )
        .await?;
        ensure!(
            said.contains("January 1970") == (unit > 1),
            "{unit}: {said}"
        );
    }
    ensure!(server.sql().integer("SELECT count(*) FROM logs").await? == 4);
    ensure!(
        server
            .metric(&["bonghwa_distributor_suspect_timestamps_total"])
            .await?
            == 3.0
    );
    for (query, hint) in [
        ("SELECT latency FROM logs", "attributes['latency']"),
        (
            "SELECT 1 FROM logs WHERE Latency > 1",
            "attributes['latency']",
        ),
        ("SELECT level FROM logs", "severity_text"),
        ("SELECT l.message FROM logs l", "body"),
        ("SELECT duration FROM spans", "duration_ns"),
    ] {
        let said = server.sql().ask(query, "application/json").await?.text();
        ensure!(
            said.contains(&format!("did you mean {hint}")),
            "{query}: {said}"
        );
    }
    let query = "SELECT * FROM (VALUES ('봉화', 1), ('e\u{301}', 2), ('🔥', 3)) t(a, b)";
    let table =
        tools::run(&["query", "sql", "--address", &server.url(""), query].map(AsRef::as_ref))
            .await?;
    ensure!(
        table.contains("봉화  1\ne\u{301}     2\n🔥    3\n"),
        "{table}"
    );
    server.stop().await
}

#[tokio::test]
async fn files_are_read_as_people_save_them() -> Result<()> {
    let file = tempfile::Builder::new().suffix(".yml").tempfile()?;
    for (flag, text) in [
        (
            "--config",
            "query:\n  concurrent: '3'\ntelemetry:\n  # log: debug\n",
        ),
        (
            "--scrape-config",
            "scrape_configs:\n  - job_name: a\nglobal:\n  # scrape_interval: 1s\n",
        ),
        (
            "--rules",
            "groups:\n  - name: a\n    rules:\n      # - alert: A\n",
        ),
    ] {
        let check = async |bytes: &[u8]| {
            fs::write(&file, bytes)?;
            tools::run(&[
                "config".as_ref(),
                "check".as_ref(),
                flag.as_ref(),
                file.path().as_os_str(),
            ])
            .await
        };
        let notepad = format!("\u{feff}# 봉화\n{text}").replace('\n', "\r\n");
        check(notepad.as_bytes()).await?;
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            check(&Vec::from_iter(notepad.encode_utf16().flat_map(order))).await?;
        }
        for (bytes, cause) in [
            (
                text.replacen("  ", "\t", 1).into_bytes(),
                "line 2 is indented with a tab",
            ),
            (
                text.replacen("  ", "\u{a0}\u{a0}", 1).into_bytes(),
                "line 2 is indented with a no-break space",
            ),
            (
                [b"# \xba\xc0\xc8\xad\n", text.as_bytes()].concat(),
                "save the file as UTF-8",
            ),
        ] {
            let said = check(&bytes)
                .await
                .err()
                .with_context(|| format!("{flag} takes it: {cause}"))?
                .to_string();
            ensure!(said.contains(cause), "{said}");
        }
    }
    Ok(())
}
