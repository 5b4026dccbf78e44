//! Tests Loki's push API, and single tenancy, which keeps all signals of a team in one tenant.

use std::io::Write;

use flate2::write::GzEncoder;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn bad_entries_are_named_and_the_rest_is_kept() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let push = |kind| {
        client()
            .post(server.url("/loki/api/v1/push"))
            .header("content-type", kind)
    };
    let (now, trace) = (ago(0.0), "0123456789abcdef0123456789abcdef");
    let values = json!([
        [now.to_string(), "level=warn b", { "trace_id": trace, "user": "kim" }],
        ["yesterday", "wrong time"],
        [ago(3600.0).to_string(), "a"],
        [(now * 2).to_string(), "future"],
        [now.to_string(), "x".repeat(5_000_000)],
        "no entry",
    ]);
    let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(
        json!({ "streams": [{ "stream": { "job": "j", "app": "shop", "k8s_pod_name": "p" }, "values": values }] })
            .to_string()
            .as_bytes(),
    )?;
    let refusal = format!(
        "{:?}",
        send(
            push("application/json")
                .header("content-encoding", "gzip")
                .body(gzip.finish()?)
        )
        .await
    );
    has(
        &refusal,
        &[
            "400",
            "4 of 6",
            "streams[0].entries[1].timestamp",
            "entries[3].timestamp",
            "entries[4].line has 5000000",
            "entries[5] is",
        ],
    )?;

    let field = |number: u8, bytes: &[u8]| [&[number << 3 | 2, bytes.len() as u8], bytes].concat();
    let entry = [
        field(2, b"ERROR c\xff"),
        field(3, &[field(1, b"user"), field(2, b"lee")].concat()),
    ]
    .concat();
    let streams = ["{app=unquoted}", r#"{service_name="mail"}"#]
        .map(|labels| field(1, &[field(1, labels.as_bytes()), field(2, &entry)].concat()));
    let body = snap::raw::Encoder::new().compress_vec(&streams.concat())?;
    has(
        &format!(
            "{:?}",
            send(push("application/x-protobuf").body(body)).await
        ),
        &["1 of 2", "streams[0].labels is `{app=unquoted}`"],
    )?;
    has(
        &format!("{:?}", send(push("application/json").body("{}")).await),
        &["missing field `streams`"],
    )?;

    let query = "SELECT service_name, body, severity_number, trace_id, attributes['user'], resource['k8s.pod.name'] FROM logs ORDER BY time";
    let rows = server.sql().csv(query).await?;
    let expected = [
        "shop,a,0,,,p",
        &format!("shop,level=warn b,13,{trace},kim,p"),
        "mail,ERROR c\u{fffd},17,,lee,",
    ];
    ensure!(rows.lines().skip(1).eq(expected), "{rows}");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn split_signals_are_noticed_and_single_tenancy_joins_them() -> Result<()> {
    let world = World::new().await?;
    let mut server = world.server("tenancy: multi").await?;
    error(&server.url(""), "flushed", "a", "in a block").await?;
    server.flush().await?;
    error(&server.url(""), "dev", "a", "in the log").await?;
    server
        .sender()
        .send(
            &bonghwa_testkit::Generator::new(1, 0, ago(60.0))
                .batch(bonghwa_testkit::Signal::Traces, 1),
        )
        .await;
    let warned = || {
        std::future::ready(
            has(
                &server.log_tail(),
                &["tenant dev has logs", "--tenancy single"],
            )
            .map_err(|e| e.to_string()),
        )
    };
    wait::until("a warning", Duration::from_secs(30), warned).await?;

    server.kill9()?;
    world.file("bonghwa.yaml", "tenancy: single")?;
    server.restart().await?;
    error(&server.url(""), "no such | tenant", "a", "ignored header").await?;
    let all = server.url("/api/v1/sql?query=SELECT body FROM logs");
    answers(&all, &["in a block", "in the log", "ignored header"]).await?;

    server.stop().await?;
    world.file(
        "auth.yaml",
        "callers: [{ name: a, token: secret-of-a, tenants: [default, dev], rights: [read] }]",
    )?;
    world.file(
        "bonghwa.yaml",
        "tenancy: single\nauth: { enabled: true, file: '@DIR@/auth.yaml' }",
    )?;
    server.restart().await?;
    let allowed = send(client().get(&all).bearer_auth("secret-of-a")).await?;
    ensure!(
        allowed.contains("in the log") && !allowed.contains("in a block"),
        "{allowed}"
    );
    server.stop().await
}
