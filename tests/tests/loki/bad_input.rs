//! Huge queries, huge lines and many streams. Short bad requests are in `bad_parameters.yaml`.

use std::time::Instant;

use super::*;

async fn stop_with_bounded_memory(mut server: Server, mebibytes: u64) -> Result<()> {
    let peak = server.memory()?.peak >> 20;
    ensure!(peak < mebibytes, "the server used {peak} MiB");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn deep_and_long_queries_do_not_overflow_the_stack() -> Result<()> {
    let server = Server::start(Store::Local).await?;
    push(&server, &[(ago(5), "a=1")]).await?;
    for depth in [30, 120, 1000, 10_000] {
        let nest = |open: &str, core: &str, close: &str| {
            [&open.repeat(depth), core, &close.repeat(depth)].concat()
        };
        for query in [
            nest("(", "vector(1)", ")"),
            nest("sum(", "vector(1)", ")"),
            nest("-", "1", ""),
            nest("", "vector(1)", "+1"),
            nest("", "vector(1)", "^1"),
            nest("", SHOP, "|=`a`"),
            nest("", SHOP, "|a!=`b`"),
            format!("{SHOP} |= {}", nest("", "`a`", " or `b`")),
            format!("{SHOP} | {}", nest("(", "a=`1`", ")")),
            format!("{SHOP} | {}", nest("", "a=`1`", " or a=`2`")),
            format!("{{{}}}", nest("", "app=`shop`", ",a!=`b`")),
            format!("{SHOP} |~ `{}`", nest("(", "a", ")")),
            format!("{SHOP} | json a=`{}`", nest("", "a", ".a")),
            format!(
                "{SHOP} | line_format `{}`",
                nest("{{if 1}}", "a", "{{end}}")
            ),
            format!(
                "{SHOP} | line_format `{{{{{}}}}}`",
                nest("(lower ", ".a", ")")
            ),
        ] {
            for path in ["query", "format_query"] {
                let name = format!("{path} of {query:.60} at depth {depth}");
                let request = request(&server, Method::POST, &format!("{path}?query={query}"));
                let (status, body) = send(request).await.context(name.clone())?;
                ensure!([200, 400].contains(&status), "{name}: {status} {body:.300}");
            }
        }
    }
    stop_with_bounded_memory(server, 1024).await
}

#[tokio::test(flavor = "multi_thread")]
async fn costly_expressions_and_templates_end() -> Result<()> {
    let server = Server::start(Store::Local).await?;
    push(&server, &[(ago(5), "a".repeat(100_000) + "!")]).await?;
    for stage in [
        "|~ `^(a+)+$`",
        "|~ `(a|aa)*b`",
        "|~ `(.*a){20}$`",
        "|> `<_>a<_>a<_>a<_>a<_>a<_>b`",
    ] {
        equal(find(&server, &format!("{SHOP} {stage}")).await?.len(), 0)?;
    }
    push_to(
        &server,
        "deep",
        &[(
            ago(5),
            r#"{"a":"#.repeat(30_000) + "1" + &"}".repeat(30_000),
        )],
    )
    .await?;
    for stage in ["json", "unpack", "line_format `{{ fromJson __line__ }}`"] {
        equal(
            find(&server, &format!("{{app=`deep`}} | {stage}"))
                .await?
                .len(),
            1,
        )?;
    }
    get(&server, "detected_fields?query={app=`deep`}").await?;

    let templates = [
        "{{ repeat 2000000000 __line__ }}",
        "{{ indent 2000000000 __line__ }}",
        "{{ alignLeft 2000000000 __line__ }}",
        r#"{{ replace "a" __line__ __line__ }}"#,
        r#"{{ regexReplaceAll "a" __line__ __line__ }}"#,
        "{{ range 2000000000 }}{{ range 2000000000 }}{{ end }}{{ end }}",
        "{{ $a := __line__ }}{{ range 15 }}{{ $a = print $a $a }}{{ end }}",
        r#"{{ define "a" }}{{ template "a" }}{{ template "a" }}{{ end }}{{ template "a" }}"#,
    ];
    let doubling = "| line_format `{{ __line__ }}{{ __line__ }}`".repeat(15);
    for stages in templates
        .map(|template| format!("| line_format `{template}`"))
        .into_iter()
        .chain([doubling])
    {
        let request = request(
            &server,
            Method::POST,
            &format!("query_range?query={SHOP} {stages}"),
        );
        let (status, body) = send(request).await.context(stages.clone())?;
        let is_marked = status == 200 && body.contains("TemplateFormatErr");
        ensure!(
            is_marked || [400, 422].contains(&status),
            "{stages}: {status} {body:.300}"
        );
    }
    stop_with_bounded_memory(server, 1024).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_of_ten_megabytes_is_refused_and_the_longest_valid_line_works() -> Result<()> {
    let server = Server::start(Store::Local).await?;
    let line = "some word ".repeat(1_000_000) + "needle";
    let refusal = push(&server, &[(ago(5), &*line), (ago(4), "short")])
        .await
        .err()
        .context("no refusal")?;
    has(&refusal.to_string(), "line has 10000006")?;
    let logs = json!({ "resourceLogs": [{ "scopeLogs": [{ "logRecords": [{ "body": { "stringValue": line } }] }] }] });
    has(
        &with_status(
            200,
            server.http().post(server.url("/otlp/v1/logs")).json(&logs),
        )
        .await?,
        "body has 10000006",
    )?;
    equal(find(&server, "{service_name=~`.+`}").await?, ["short"])?;

    let line = &line[line.len() - (256 << 10)..];
    push(&server, &[(ago(3), line)]).await?;
    for state in ["tail", "flushed"] {
        ensure!(
            find(&server, &format!("{SHOP} |= `needle`")).await? == [line],
            "{state}: the line differs"
        );
        for path in ["patterns", "detected_fields", "context"] {
            get(&server, &format!("{path}?query={SHOP}")).await?;
        }
        server.flush().await?;
    }
    stop_with_bounded_memory(server, 1024).await
}

/// `STREAMS` sets the number of streams. With more than the default, a query may hit a limit, but
/// must report it.
#[tokio::test(flavor = "multi_thread")]
async fn many_streams() -> Result<()> {
    const DEFAULT: usize = 20_000;
    let count = std::env::var("STREAMS").map_or(Ok(DEFAULT), |count| count.parse())?;
    let server = Server::start(Store::Local).await?;
    push_streams(&server, count).await?;
    type Extract = fn(&Value) -> Value;
    let length: Extract = |answer| json!(items(&answer["data"]).count());
    let samples: Extract = |answer| {
        items(&answer["data"]["result"])
            .map(|sample| json!([sample["metric"], sample["value"][1]]))
            .collect()
    };
    let newest = [count - 2, count - 1].map(|n| format!("{n:08}"));
    let cases: [(&str, Extract, Value); 9] = [
        (
            "labels",
            |answer| answer["data"].clone(),
            json!(["app", "pod", "service_name"]),
        ),
        ("label/pod/values", length, json!(count)),
        ("series?match[]={app=`shop`}", length, json!(count)),
        (
            "index/stats?query={app=`shop`}",
            |stats| json!([stats["streams"], stats["entries"]]),
            json!([count, count + 1]),
        ),
        (
            "index/volume?query={pod=~`.+`}&limit=1",
            samples,
            json!([[{ "pod": "p7" }, "13"]]),
        ),
        (
            "query?query=topk(1, sum by (pod) (count_over_time({app=`shop`}[1h])))",
            samples,
            json!([[{ "pod": "p7" }, "2"]]),
        ),
        (
            "query?query=sum(count_over_time({app=`shop`}[1h]))",
            samples,
            json!([[{}, (count + 1).to_string()]]),
        ),
        (
            "query_range?query={app=`shop`}&limit=2",
            |answer| json!(lines(&answer["data"]["result"])),
            json!(newest),
        ),
        (
            "query_range?query={pod=`p7`}",
            |answer| json!(lines(&answer["data"]["result"])),
            json!(["extra", "00000007"]),
        ),
    ];
    for state in ["tail", "flushed"] {
        println!(
            "{state}: {count} streams, peak {} MiB",
            server.memory()?.peak >> 20
        );
        for (target, extract, expected) in &cases {
            let started = Instant::now();
            let (status, body) = send(request(&server, Method::GET, target)).await?;
            println!(
                "{status} {:>8.1?} peak {:>4} MiB  {target}",
                started.elapsed(),
                server.memory()?.peak >> 20
            );
            if status == 422 && count > DEFAULT {
                println!("    {body}");
                continue;
            }
            ensure!(status == 200, "{body}");
            let answer: Value = serde_json::from_str(&body)?;
            // A list is cut at 50,000 entries, with a warning.
            if expected.as_u64() > Some(50_000) {
                println!("    {}", answer.get("warnings").context("no warning")?);
                equal(extract(&answer), 50_000)?;
            } else {
                equal(&extract(&answer), expected).context(*target)?;
            }
        }
        server.flush().await?;
    }
    stop_with_bounded_memory(server, if count > DEFAULT { 3072 } else { 1024 }).await
}

/// Pushes one line for each pod, and one more for `p7`.
async fn push_streams(server: &Server, count: usize) -> Result<()> {
    let start = ago(60);
    let stream = |n: usize, time: i64, line: &str| {
        let labels = json!({ "app": "shop", "pod": format!("p{n}") });
        json!({ "stream": labels, "values": [[time.to_string(), line]] })
    };
    for first in (0..count).step_by(5000) {
        let streams = (first..count.min(first + 5000))
            .map(|n| stream(n, start + n as i64, &format!("{n:08}")));
        with_status(204, push_request(server, streams.collect())).await?;
    }
    with_status(
        204,
        push_request(server, json!([stream(7, start, "extra")])),
    )
    .await
    .map(drop)
}
