//! Tests session cookies in a cluster, and TLS on the public listeners. The console's browser tests
//! sign in at a real OpenID Connect provider.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::tls::{Authority, Files};
use bonghwa_testkit::{Node, grpc, wait};
use bonghwa_tests::callers::FILE;
use bonghwa_tests::nodes::Nodes;
use reqwest::{Certificate, Client, StatusCode};

const PATIENCE: Duration = Duration::from_secs(60);

/// Returns the value of `Set-Cookie` that a token buys.
async fn sign_in(node: &Node, token: &str) -> Result<String> {
    let request = node.http().post(node.url("/auth/sign-in"));
    let answer = request.bearer_auth(token).send().await?;
    let cookie = answer.error_for_status_ref()?.headers().get("set-cookie");
    Ok(cookie.context("no cookie")?.to_str()?.to_owned())
}

/// Waits until a node answers a cookie with this status.
async fn until_whoami(node: &Node, cookie: &str, status: StatusCode) -> Result<()> {
    wait::until("the cookie's status changes", PATIENCE, || async {
        let request = node.http().get(node.url("/api/v1/whoami"));
        match request.header("cookie", cookie).send().await {
            Ok(answer) if answer.status() == status => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_takes_a_session_until_its_secret_changes() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let callers = dir.path().join("auth.yaml");
    let config = dir.path().join("bonghwa.yaml");
    fs::write(&callers, FILE)?;
    fs::write(
        &config,
        format!("auth: {{enabled: true, file: {callers:?}}}"),
    )?;
    let mut nodes = Nodes::start(&["--config".into(), config.display().to_string()]).await?;

    let set = sign_in(&nodes.distributor, "hush-admin").await?;
    ensure!(set.contains("HttpOnly; SameSite=Lax; Path=/"), "{set}");
    let (cookie, _) = set.split_once(';').context("no attributes")?;
    nodes.querier.kill9()?;
    nodes.querier.restart()?;
    let querier = &nodes.querier;
    until_whoami(querier, cookie, StatusCode::OK).await?;

    for (path, origin, status) in [
        ("/admin/flush", querier.url(""), StatusCode::OK),
        (
            "/admin/flush",
            "https://other.example".into(),
            StatusCode::FORBIDDEN,
        ),
        // A session cannot prolong itself.
        ("/auth/sign-in", querier.url(""), StatusCode::UNAUTHORIZED),
    ] {
        let request = querier.http().post(querier.url(path));
        let request = request.header("cookie", cookie).header("origin", &origin);
        let found = request.send().await?.status();
        ensure!(found == status, "{path} from {origin}: {found}");
    }

    fs::write(&callers, FILE.replace("hush-admin", "hush-renewed"))?;
    until_whoami(querier, cookie, StatusCode::UNAUTHORIZED).await
}

/// Waits until a client that trusts only the authority of `files` finds the node ready.
async fn until_trusted(node: &Node, files: &Files) -> Result<()> {
    let authority = Certificate::from_pem(&fs::read(&files.ca)?)?;
    let client = Client::builder().no_proxy().http1_only();
    let client = client.add_root_certificate(authority).build()?;
    let url = node.url("/ready").replace("http:", "https:");
    wait::until("the node is ready over HTTPS", PATIENCE, || async {
        let answer = client.get(&url).send().await;
        let ready = answer.and_then(reqwest::Response::error_for_status);
        ready.map(drop).map_err(|error| format!("{error:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_public_listeners_serve_tls_and_take_a_renewed_certificate() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let first = Authority::new("the first")?;
    let files = first.issue(dir.path(), &first)?;
    let config = dir.path().join("bonghwa.yaml");
    let Files { cert, key, .. } = &files;
    fs::write(
        &config,
        format!("public_tls: {{cert: {cert:?}, key: {key:?}}}"),
    )?;
    let flags = ["--config".into(), config.display().to_string()];
    let mut node = Node::start("single", "all", &flags)?;
    until_trusted(&node, &files).await?;
    ensure!(node.http().get(node.url("/ready")).send().await.is_err());

    let flag = node.args.iter().position(|arg| arg == "--otlp-grpc-listen");
    let address = node.args[flag.context("no such flag")? + 1].to_string_lossy();
    let stream = files.connect(&address, false).await?;
    let export = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";
    let outcome = grpc::call_over(stream, &address, export, &[], &[]).await?;
    ensure!(outcome.status == 0, "{outcome:?}");

    let second = Authority::new("the second")?;
    let renewed = second.issue(dir.path(), &second)?;
    fs::rename(&renewed.cert, cert)?;
    fs::rename(&renewed.key, key)?;
    until_trusted(&node, &renewed).await?;
    node.stop().await
}
