//! Runs random PromQL queries on the server, on a real Prometheus, and on the reference evaluator
//! in `tests/promql`, all with the same data. If results differ for no listed reason, the test
//! prints the smallest query that shows the difference, with both results.

use anyhow::Result;
use bonghwa_testkit::tools;
use bonghwa_tests::{On, python};

/// Runs the comparison script. The same seed always generates the same queries.
async fn ask(theirs: std::ffi::OsString, queries: &str, seed: &str, more: &[&str]) -> Result<()> {
    let mut server = On::Local.server().await?;
    let mut args: Vec<std::ffi::OsString> = vec![
        "--ours".into(),
        server.url("").into(),
        "--theirs".into(),
        theirs,
    ];
    args.extend(["--send", "--queries", queries, "--seed", seed].map(Into::into));
    args.extend(more.iter().map(Into::into));
    python("../promql/random_queries.py", args, vec![]).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn answers_are_those_of_prometheus() -> Result<()> {
    ask(tools::prometheus()?.into(), "8000", "1", &[]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier slow"]
async fn answers_on_native_histograms_are_those_of_the_reference() -> Result<()> {
    ask("reference".into(), "5000", "2", &["--native"]).await
}
