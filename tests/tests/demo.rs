//! The demo's shop sends all three signals to a server. The demo then shows query results and an
//! alarm.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use bonghwa_testkit::{Program, Server, Store, tools};

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_value_is_named() -> Result<()> {
    shop("value", "product.id = flag: 100 % of failures").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn a_bad_release_is_named() -> Result<()> {
    shop("release", "service.version = 1.9.5, since").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn a_bad_dependency_is_named() -> Result<()> {
    shop("dependency", "Calls to valkey SET take").await
}

async fn shop(fault: &str, cause: &str) -> Result<()> {
    let (chat, token) = (Program::address()?, tempfile::NamedTempFile::new()?);
    std::fs::write(&token, "1:demo")?;
    let telegram = [
        (
            "BONGHWA_RULER__TELEGRAM__API_URL",
            &*format!("http://{chat}"),
        ),
        (
            "BONGHWA_RULER__TELEGRAM__BOT_TOKEN_FILE",
            &token.path().to_string_lossy(),
        ),
        ("BONGHWA_RULER__TELEGRAM__CHAT_ID", "1"),
    ];
    let mut server = Server::start_with(Store::Local, &telegram).await?;
    let mut shop = Command::new(tools::python()?);
    shop.arg(tools::tests_dir().join("demo/shop.py"))
        .args(["--chat", &chat, "--fault", fault]);
    shop.args([
        "--api",
        &server.url(""),
        "--otlp-grpc",
        &server.otlp_grpc(),
        "--otlp-http",
        &server.otlp_http(),
    ]);
    shop.env("PYTHONDONTWRITEBYTECODE", "1")
        .stdin(Stdio::null());
    let output = tokio::task::spawn_blocking(move || shop.output()).await??;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success(),
        "{}\n{text}\n{}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    for answer in [
        "Which services fail",
        "| payment ",
        "card declined: amex",
        "http.server.request.duration",
        "curl",
    ] {
        ensure!(text.contains(answer), "no {answer:?} in\n{text}");
    }
    ensure!(text.contains(cause), "no cause in\n{text}");
    server.stop().await
}
