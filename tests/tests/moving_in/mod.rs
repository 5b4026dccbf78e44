//! Tests `bonghwa import prometheus` with blocks that a real Prometheus wrote.

mod history;

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Server, Store, tools};
use bonghwa_tests::prometheus::messages::{sample, series};
use bonghwa_tests::prometheus::{now, number, store};
use history::{History, backfill};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

fn command(server: &Server, dir: &Path, flags: &[&str]) -> Result<Command> {
    let mut command = Command::new(tools::bonghwa()?);
    command
        .args(["import", "prometheus", "--address", &server.url("")])
        .arg(dir)
        .args(flags)
        .kill_on_drop(true);
    Ok(command)
}

/// Runs an import, and checks its exit code and output.
async fn import(
    server: &Server,
    dir: &Path,
    flags: &[&str],
    code: i32,
    expected: &[&str],
) -> Result<()> {
    let output = command(server, dir, flags)?.output().await?;
    let text = String::from_utf8([output.stderr, output.stdout].concat())?;
    let matches =
        output.status.code() == Some(code) && expected.iter().all(|part| text.contains(part));
    ensure!(
        matches,
        "expected code {code} and {expected:?}, got {}: {text}",
        output.status
    );
    Ok(())
}

async fn count(server: &Server, selector: &str) -> Result<f64> {
    Ok(
        number(server, &format!("sum(count_over_time({selector}[30d]))"))
            .await?
            .unwrap_or(0.0),
    )
}

/// Compares answers. Numbers are strings, which two versions of Prometheus may print differently.
fn same(a: &Value, b: &Value) -> bool {
    let float = |value: &Value| value.as_str()?.parse::<f64>().ok();
    match (a, b) {
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(a, b))
        }
        (Value::Object(a), Value::Object(fields)) => {
            a.len() == fields.len() && a.iter().all(|(k, a)| same(a, &b[k]))
        }
        _ => {
            a == b
                || float(a)
                    .zip(float(b))
                    .is_some_and(|(a, b)| (a / b - 1.0).abs() < 1e-15)
        }
    }
}

async fn compare(server: &Server, history: &History) -> Result<()> {
    let raw = ["old", "uneven", "deleted", "integers", "floats", "mixed"]
        .map(|name| format!("{name}[30d]"));
    // Staleness markers affect only instant selectors, so these subqueries evaluate instant
    // selectors.
    let steps = [
        "uneven[3d:1m]",
        "integers[3d:1m]",
        "floats[3d:1m]",
        "mixed[3d:1m]",
        "count_over_time(old[30d])",
    ];
    let time = (now() / 1000).to_string();
    for query in raw.iter().map(String::as_str).chain(steps) {
        let ask = async |url: String| {
            let request = server
                .http()
                .get(url)
                .query(&[("query", query), ("time", &time)]);
            let answer: Value = request.send().await?.json().await?;
            let mut series = answer["data"]["result"]
                .as_array()
                .with_context(|| answer.to_string())?
                .clone();
            ensure!(!series.is_empty(), "{query} finds nothing");
            series.sort_by_key(|series| series["metric"].to_string());
            anyhow::Ok(Value::from(series))
        };
        let (ours, theirs) = (
            ask(server.url("/api/v1/query")).await?,
            ask(history.url("query")).await?,
        );
        ensure!(
            same(&ours, &theirs),
            "{query}\nBonghwa: {ours}\nPrometheus: {theirs}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_history_gives_the_answers_of_prometheus() -> Result<()> {
    let (server, dir) = (Server::start(Store::Local).await?, tempfile::tempdir()?);
    let history = History::write(dir.path()).await?;
    import(
        &server,
        &history.dir,
        &[],
        0,
        &["the write-ahead log is not imported"],
    )
    .await?;
    compare(&server, &history).await?;
    server.flush().await?;
    // Without a journal, all samples are sent again.
    import(&server, &history.dir, &[], 0, &[]).await?;
    compare(&server, &history).await?;
    server.flush().await?;
    server.compact().await?;
    compare(&server, &history).await
}

#[tokio::test(flavor = "multi_thread")]
async fn flags_add_labels_and_limit_the_time() -> Result<()> {
    let (server, dir) = (Server::start(Store::Local).await?, tempfile::tempdir()?);
    let dir = dir.path();
    import(&server, dir, &[], 1, &["has no readable blocks"]).await?;
    let (start, _) = backfill(dir).await?;
    let (start, end) = (
        (start / 1000 + 60).to_string(),
        (start / 1000 + 660).to_string(),
    );
    let flags = [
        "--label",
        "site=seoul",
        "--label",
        "pod=ignored",
        "--start",
        &start,
        "--end",
        &end,
    ];
    import(&server, dir, &flags, 0, &["imported 20 samples"]).await?;
    ensure!(count(&server, "old{site='seoul', pod='a'}").await? == 10.0);

    import(
        &server,
        dir,
        &["--start", "now"],
        1,
        &["Change --start or --end"],
    )
    .await?;
    import(
        &server,
        dir,
        &["--end", &now().to_string()],
        2,
        &["Unix seconds"],
    )
    .await?;
    import(
        &server,
        dir,
        &["--label", "site"],
        2,
        &["a name and a value"],
    )
    .await?;
    import(
        &server,
        dir,
        &["--tenant", "a/b"],
        1,
        &["400", "imported 0 samples", "with --start"],
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_named_and_the_rest_is_imported() -> Result<()> {
    let (server, dir) = (Server::start(Store::Local).await?, tempfile::tempdir()?);
    let (_, blocks) = backfill(dir.path()).await?;
    type Damage = fn(&mut Vec<u8>);
    let cases: [(&str, Damage, &str, u32); 9] = [
        ("chunks/000001", |bytes| bytes[20] ^= 1, "pod=\"a\"", 500),
        (
            "chunks/000001",
            |bytes| _ = bytes.pop(),
            "ends too early",
            500,
        ),
        ("chunks/000001", Vec::clear, "2 reads failed", 400),
        ("index", |bytes| bytes[20] ^= 1, "checksum", 400),
        ("index", |bytes| bytes[50] ^= 1, "skipped a series", 500),
        (
            "index",
            |bytes| bytes.truncate(100),
            "skipped all samples",
            400,
        ),
        (
            "index",
            |bytes| bytes[4] = 9,
            "format version 9 is not supported",
            400,
        ),
        ("tombstones", |bytes| bytes[6] ^= 1, "checksum", 400),
        (
            "meta.json",
            |bytes| bytes.truncate(30),
            "Copy the block again",
            400,
        ),
    ];
    for (file, damage, message, samples) in cases {
        let path = blocks[0].join(file);
        let intact = std::fs::read(&path)?;
        let mut damaged = intact.clone();
        damage(&mut damaged);
        std::fs::write(&path, damaged)?;
        import(
            &server,
            dir.path(),
            &[],
            1,
            &[file, message, &format!("imported {samples} samples")],
        )
        .await?;
        std::fs::write(&path, intact)?;
    }
    import(&server, &blocks[0], &[], 0, &["imported 200 samples"]).await?;
    ensure!(count(&server, "old").await? == 600.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_samples_are_reported() -> Result<()> {
    let env = [
        ("BONGHWA_RETENTION__DEFAULT__METRICS", "18d"),
        ("BONGHWA_LIMITS__UNNAMED__ACCEPT_HA_SAMPLES", "true"),
    ];
    let (server, dir) = (
        Server::start_with(Store::Local, &env).await?,
        tempfile::tempdir()?,
    );
    let (_, blocks) = backfill(dir.path()).await?;
    import(
        &server,
        dir.path(),
        &[],
        1,
        &[
            "raise its retention",
            "rejected 200 samples",
            "imported 400",
        ],
    )
    .await?;

    let elected = [("__name__", "up"), ("__replica__", "a"), ("cluster", "c")];
    store(&server, vec![series(&elected, vec![sample(1.0, now())])]).await?;
    let flags = ["--label", "cluster=c", "--label", "__replica__=b"];
    import(
        &server,
        &blocks[2],
        &flags,
        1,
        &["replica label", "imported 0 samples"],
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_completes_after_a_limit_is_raised() -> Result<()> {
    let env = [("BONGHWA_LIMITS__UNNAMED__METRICS_ACTIVE_SERIES", "1")];
    let (server, dir) = (
        Server::start_with(Store::Local, &env).await?,
        tempfile::tempdir()?,
    );
    backfill(dir.path()).await?;
    let journal = dir.path().join("journal").display().to_string();
    let flags = ["--journal", &journal];
    import(
        &server,
        dir.path(),
        &flags,
        1,
        &["metrics_active_series", "rejected 300 samples"],
    )
    .await?;
    server
        .http()
        .put(server.url("/admin/limits/default"))
        .body("{}")
        .send()
        .await?
        .error_for_status()?;
    import(&server, dir.path(), &flags, 0, &["imported 600 samples"]).await?;
    ensure!(count(&server, "old").await? == 600.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_waits_for_a_rate_limit_and_a_restart() -> Result<()> {
    let env = [("BONGHWA_LIMITS__UNNAMED__METRICS_RATE", "100")];
    let (mut server, dir) = (
        Server::start_with(Store::Local, &env).await?,
        tempfile::tempdir()?,
    );
    backfill(dir.path()).await?;
    let mut child = command(&server, dir.path(), &[])?
        .stderr(Stdio::piped())
        .spawn()?;
    let mut lines = BufReader::new(child.stderr.take().context("stderr")?).lines();
    while !lines
        .next_line()
        .await?
        .context("the import never waited")?
        .contains("waiting to retry: 503")
    {}
    server.kill9()?;
    while !lines
        .next_line()
        .await?
        .context("the import missed the crash")?
        .contains("waiting to retry: error")
    {}
    server.restart().await?;
    ensure!(child.wait().await?.success() && count(&server, "old").await? == 600.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_keeps_rows_from_being_stored_twice() -> Result<()> {
    let (server, dir) = (Server::start(Store::Local).await?, tempfile::tempdir()?);
    let (_, blocks) = backfill(dir.path()).await?;
    let journal = dir.path().join("journal").display().to_string();
    import(
        &server,
        dir.path(),
        &["--journal", &journal, "--end", "now-10d"],
        0,
        &["imported 400"],
    )
    .await?;
    // Truncate the journal's last line, as a crash could. The server has already stored that line's
    // request.
    let lines = std::fs::read(&journal)?;
    std::fs::write(&journal, &lines[..lines.len() - 5])?;
    import(
        &server,
        dir.path(),
        &["--journal", &journal],
        0,
        &["skipped 200", "imported 400"],
    )
    .await?;
    let rows = crate::commands::run(&[
        "query",
        "sql",
        "--address",
        &server.url(""),
        "SELECT count(*) FROM metrics",
    ])
    .await?;
    ensure!(rows.lines().any(|line| line.trim() == "600"), "{rows}");

    import(
        &server,
        dir.path(),
        &["--journal", &journal, "--tenant", "other"],
        0,
        &["imported 600"],
    )
    .await?;
    let index = blocks[0].join("index").display().to_string();
    import(
        &server,
        dir.path(),
        &["--journal", &index],
        1,
        &["not a journal"],
    )
    .await
}
