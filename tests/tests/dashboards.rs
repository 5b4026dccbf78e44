//! Tests the dashboards that the server keeps for the console.

use anyhow::{Result, ensure};
use bonghwa_testkit::{Server, Store};
use reqwest::Method;

#[tokio::test(flavor = "multi_thread")]
async fn each_tenant_keeps_its_dashboards_and_no_change_is_overwritten() -> Result<()> {
    let files = tempfile::tempdir()?;
    std::fs::write(files.path().join("nodes.json"), r#"{"title":"Nodes"}"#)?;
    let directory = files.path().display().to_string();
    let mut server =
        Server::start_with(Store::Local, &[("BONGHWA_CONSOLE__DASHBOARDS", &directory)]).await?;

    let jvm = r#"{"title":"JVM","unknown":[1.50]}"#;
    let huge = format!(r#"{{"title":"{}"}}"#, "x".repeat(5 << 20));
    for (tenant, method, path, body, status, words) in [
        (
            "a",
            Method::PUT,
            "/jvm?version=0",
            jvm,
            200,
            r#"{"version":1}"#,
        ),
        (
            "a",
            Method::PUT,
            "/jvm?version=0",
            "{}",
            409,
            "is at version 1",
        ),
        ("a", Method::GET, "/jvm", "", 200, jvm),
        ("b", Method::GET, "/jvm", "", 404, "no dashboard jvm"),
        ("b", Method::DELETE, "/jvm", "", 404, "no dashboard jvm"),
        (
            "a",
            Method::PUT,
            "/jvm?version=1",
            jvm,
            200,
            r#"{"version":2}"#,
        ),
        (
            "a",
            Method::GET,
            "",
            "",
            200,
            r#""title":"JVM","tags":[],"source":"stored","version":2"#,
        ),
        (
            "b",
            Method::GET,
            "",
            "",
            200,
            r#"[{"uid":"nodes","title":"Nodes""#,
        ),
        ("a", Method::PUT, "/nodes", jvm, 409, "nodes.json"),
        ("a", Method::PUT, "/a%2Fb", jvm, 400, "uid is"),
        ("a", Method::PUT, "/new", "{", 400, "no JSON object"),
        ("a", Method::PUT, "/new", &huge, 413, "more than 4 MiB"),
        ("a", Method::DELETE, "/jvm", "", 204, ""),
        ("a", Method::GET, "/jvm", "", 404, "no dashboard jvm"),
    ] {
        let request = server.http().request(
            method.clone(),
            server.url(&format!("/api/v1/dashboards{path}")),
        );
        let answer = request
            .header("x-scope-orgid", tenant)
            .body(body.to_owned())
            .send()
            .await?;
        let found = answer.status();
        let text = answer.text().await?;
        ensure!(
            found == status && text.contains(words),
            "{tenant}: {method} {path}: {found} {text}"
        );
    }
    server.stop().await
}
