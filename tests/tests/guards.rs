//! Guards against ordinary mistakes, and against the pages of other sites.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Server, Store, tools, wait};
use futures::StreamExt;
use reqwest::RequestBuilder;
use serde_json::json;
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

const DEADLINE: Duration = Duration::from_secs(60);

/// Checks the status of an answer, and returns its body.
async fn answer(request: RequestBuilder, status: u16) -> Result<String> {
    let response = request.send().await?;
    let (found, text) = (response.status(), response.text().await?);
    ensure!(found == status, "{found} instead of {status}: {text}");
    Ok(text)
}

async fn push(server: &Server, line: &str) -> Result<()> {
    let now = std::time::UNIX_EPOCH.elapsed()?.as_nanos().to_string();
    let streams = json!({ "streams": [{ "stream": { "app": "shop" }, "values": [[now, line]] }] });
    let request = server.http().post(server.url("/loki/api/v1/push"));
    answer(request.json(&streams), 204).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn other_sites_and_foreign_text_do_no_harm() -> Result<()> {
    let hosts = [("BONGHWA_ALLOWED_HOSTS", "bonghwa.example")];
    let mut server = Server::start_with(Store::Local, &hosts).await?;
    push(&server, "=1+1\x1b[2J").await?;
    let post = |path: &str| server.http().post(server.url(path));

    let delete = r#"/loki/api/v1/delete?query={app="shop"}&start=1"#;
    for path in [delete, "/admin/deletes", "/api/v2/silences", "/v1/logs"] {
        let form = post(path).header("origin", "http://other.example");
        let refusal = answer(form, 403).await?;
        ensure!(refusal.contains("other.example"), "{path}: {refusal}");
    }
    for (host, status) in [("bonghwa.example", 200), ("rebound.example", 403)] {
        let own_page = post("/admin/flush")
            .header("host", host)
            .header("origin", format!("http://{host}"));
        answer(own_page, status).await?;
    }

    let select = json!({ "query": "SELECT body, -1 AS n FROM logs" });
    for (parameters, row) in [
        ("", "=1+1\x1b[2J,-1"),
        ("?escape_formulas=true", "\"'=1+1\x1b[2J\",-1"),
    ] {
        let export = post(&format!("/api/v1/sql{parameters}")).header("accept", "text/csv");
        let csv = answer(export.json(&select), 200).await?;
        ensure!(csv == format!("body,n\r\n{row}\r\n"), "{csv:?}");
    }
    let address = format!("--address={}", server.url(""));
    let query = async |sql: &str| {
        let args = ["query", "sql", sql, &address, "-ocsv", "--escape-formulas"];
        tools::run(&args.map(AsRef::as_ref)).await
    };
    let csv = query("SELECT body FROM logs").await?;
    ensure!(csv.contains("\"'=1+1"), "{csv:?}");
    let cast = query("SELECT CAST(body AS INT) FROM logs").await;
    let error = cast.err().context("the cast succeeded")?.to_string();
    ensure!(error.contains(r"=1+1\u{1b}[2J"), "{error:?}");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_tail_ends_when_its_caller_is_removed() -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    let list = |name: &str| {
        let caller = format!("{{ name: {name}, token: {name}, tenants: [a], rights: [read] }}");
        std::fs::write(file.path(), format!("callers: [{caller}]"))
    };
    list("ann")?;
    let path = file.path().to_string_lossy();
    let auth = [
        ("BONGHWA_AUTH__ENABLED", "true"),
        ("BONGHWA_AUTH__FILE", &path),
    ];
    let mut server = Server::start_with(Store::Local, &auth).await?;
    let address = server.url("").replace("http://", "");
    let url = format!("ws://{address}/loki/api/v1/tail?query=%7Ba%3D%22b%22%7D");
    let mut request = url.into_client_request()?;
    request
        .headers_mut()
        .insert("authorization", "Bearer ann".parse()?);
    let (mut tail, _) =
        client_async(request, tokio::net::TcpStream::connect(address).await?).await?;

    list("bob")?;
    let closed = async {
        while let Some(message) = tail.next().await {
            if let Message::Close(frame) = message? {
                return Ok(frame);
            }
        }
        anyhow::Ok(None)
    };
    let frame = tokio::time::timeout(DEADLINE, closed).await??;
    let reason = frame.context("no close frame")?.reason;
    ensure!(reason.contains("auth.file"), "{reason}");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_server_on_a_data_directory_changes_nothing() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let incarnation = server.data_dir().join("node-incarnation");
    let before = std::fs::read(&incarnation)?;
    let data_dir = format!("--data-dir={}", server.data_dir().display());
    let second = [
        "serve",
        &data_dir,
        "--http-listen=127.0.0.1:0",
        "--grpc-listen=127.0.0.1:0",
        "--otlp-grpc-listen=127.0.0.1:0",
        "--otlp-http-listen=127.0.0.1:0",
    ];
    for _ in 0..9 {
        let started = tools::run(&second.map(AsRef::as_ref)).await;
        let error = started.err().context("two servers ran")?.to_string();
        ensure!(error.contains("another process uses it"), "{error}");
    }
    ensure!(std::fs::read(&incarnation)? == before);
    server.stop().await?;
    server.restart().await?;
    server.stop().await
}

#[test]
fn a_closed_output_ends_a_command_in_silence() -> Result<()> {
    for command in ["show", "rights"] {
        let (reader, writer) = std::io::pipe()?;
        drop(reader);
        let ended = Command::new(tools::bonghwa()?)
            .args(["config", command])
            .stdout(writer)
            .stderr(Stdio::piped())
            .output()?;
        ensure!(
            ended.status.success() && ended.stderr.is_empty(),
            "{ended:?}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn risky_settings_are_named_and_their_secrets_are_not() -> Result<()> {
    let pages = bonghwa_testkit::Pages::start().await?;
    let with_secrets = |path: &str| pages.url(path).replace("://", "://ann:hush@") + "?key=hush";
    pages.set(
        "/found",
        "application/json",
        r#"[{"targets": ["127.0.0.1:1"]}]"#,
    );
    let jobs = tempfile::NamedTempFile::new()?;
    let lists = ["/found", "/missing"].map(|path| json!({ "url": with_secrets(path) }));
    let dropped = json!([{ "action": "drop" }]);
    let job = json!({ "job_name": "a", "http_sd_configs": lists, "relabel_configs": dropped });
    std::fs::write(jobs.path(), json!({ "scrape_configs": [job] }).to_string())?;
    let settings = [
        ("BONGHWA_AUTH__FILE", "callers.yaml"),
        ("BONGHWA_RETENTION__DEFAULT__LOGS", "13m"),
        ("BONGHWA_MEMORY__LIMIT", "1GiB"),
        ("BONGHWA_SCRAPE__CONFIG", &jobs.path().to_string_lossy()),
        ("BONGHWA_TELEMETRY__OTLP_ENDPOINT", &with_secrets("/otlp")),
    ];
    let mut server = Server::start_with(Store::Local, &settings).await?;

    let get = |path: &str| answer(server.http().get(server.url(path)), 200);
    let log = server.data_dir().with_file_name("server.log");
    let shown = wait::until("both discoveries have run", DEADLINE, || async {
        let targets = get("/api/v1/targets").await.map_err(|e| e.to_string())?;
        let shown = targets + &std::fs::read_to_string(&log).map_err(|e| e.to_string())?;
        match shown.contains("/found?key=") && shown.contains("/missing?key=") {
            true => Ok(shown),
            false => Err(shown),
        }
    })
    .await?;
    let shown = shown + &get("/config").await?;
    ensure!(
        shown.contains("/otlp?key=") && !shown.contains("hush"),
        "{shown}"
    );

    let checked = server.run(&["config", "check"]).await?;
    for warning in ["auth.enabled is false", "deleted after 13 minutes"] {
        ensure!(
            checked.contains(warning) && shown.contains(warning),
            "{checked}{shown}"
        );
    }
    for message in [
        "budget: 1024 MiB from memory.limit",
        "logs are kept for 13m",
    ] {
        ensure!(shown.contains(message), "{shown}");
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn free_space_that_no_removal_can_give_removes_nothing() -> Result<()> {
    let mistake = [("BONGHWA_RETENTION__MIN_FREE_BYTES", "100000TiB")];
    let mut server = Server::start_with(Store::Local, &mistake).await?;
    push(&server, "stays").await?;
    server.flush().await?;
    let refusal = server
        .compact()
        .await
        .err()
        .context("no error")?
        .to_string();
    ensure!(refusal.contains("retention.min_free_bytes"), "{refusal}");
    ensure!(server.sql().rows("SELECT body FROM logs").await?.len() == 1);
    server.stop().await
}
