//! Ordinary acts that must not destroy a bucket, and the restore from a bucket alone.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Oracle, Server, Store};
use bonghwa_tests::{On, on_every_store};
use reqwest::RequestBuilder;
use serde_json::json;
use tempfile::TempDir;

use super::{add_blocks, eventually, files, send};

/// An object store that several servers share, and that outlives their data directories.
struct Shared {
    store: Store,
    directory: TempDir,
}

impl Shared {
    async fn new(on: On) -> Result<Self> {
        Ok(Shared {
            store: on.store().await?,
            directory: tempfile::tempdir()?,
        })
    }

    async fn server(&self, settings: &[(&str, &str)]) -> Result<Server> {
        let url = format!("file://{}", self.directory.path().display());
        // The flag for S3 overrides this variable.
        let mut env = vec![("BONGHWA_OBJECT_STORE", url.as_str())];
        env.extend(settings);
        Server::start_with(self.store.clone(), &env).await
    }

    /// Returns a stopped server whose data directory is empty.
    async fn spare(&self) -> Result<Server> {
        let mut spare = self.server(&[("BONGHWA_READ_ONLY", "true")]).await?;
        spare.stop().await?;
        spare.set_env("BONGHWA_READ_ONLY", "false");
        Ok(spare)
    }

    fn root(&self) -> PathBuf {
        match &self.store {
            Store::Local => self.directory.path().to_owned(),
            Store::S3(s3) => s3.objects(),
        }
    }

    fn blocks(&self) -> Result<Vec<PathBuf>> {
        files(&self.root())
    }
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    let mut cp = Command::new("cp");
    ensure!(
        cp.args(["-a", "--sparse=always"])
            .arg(from)
            .arg(to)
            .status()?
            .success()
    );
    Ok(())
}

/// Checks that something has failed with these words.
fn refused<T>(result: Result<T>, words: &str) -> Result<()> {
    let error = format!(
        "{:#}",
        result
            .err()
            .with_context(|| format!("no refusal: {words}"))?
    );
    ensure!(error.contains(words), "the error lacks {words:?}:\n{error}");
    Ok(())
}

async fn text(request: RequestBuilder) -> Result<String> {
    let answer = request.send().await?;
    let status = answer.status();
    let text = answer.text().await?;
    ensure!(status.is_success(), "{status}: {text}");
    Ok(text)
}

on_every_store!(an_old_data_directory_is_refused_and_catches_up);

async fn an_old_data_directory_is_refused_and_catches_up(on: On) -> Result<()> {
    let shared = Shared::new(on).await?;
    let oracle = Oracle::default();
    let mut server = shared.server(&[]).await?;
    add_blocks(&server, &oracle).await?;
    server.stop().await?;
    let yesterday = server.data_dir().with_extension("yesterday");
    copy(&server.data_dir(), &yesterday)?;

    server.restart().await?;
    add_blocks(&server, &oracle).await?;
    server.stop().await?;
    let blocks = shared.blocks()?;

    copy(&yesterday, &server.data_dir())?;
    refused(server.restart().await, "the data directory is an old copy")?;
    refused(server.run(&["meta", "restore"]).await, "add --replace")?;
    server.run(&["meta", "restore", "--replace"]).await?;
    server.restart().await?;
    ensure!(shared.blocks()? == blocks, "the blocks have changed");
    oracle.check(&server.sql()).await?;
    server.stop().await
}

/// The copy knows the newest claim, so only the log shows that it is old.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_from_just_before_a_crash_is_refused() -> Result<()> {
    let shared = Shared::new(On::Local).await?;
    let oracle = Oracle::default();
    let mut server = shared.server(&[]).await?;
    server.stop().await?;
    let claims = shared.root().join("meta");
    let copies = tempfile::tempdir()?;
    copy(&server.data_dir(), &copies.path().join("data"))?;
    copy(&claims, &copies.path().join("meta"))?;

    server.restart().await?;
    add_blocks(&server, &oracle).await?;
    server.kill9()?;
    copy(&copies.path().join("data"), &server.data_dir())?;
    copy(&copies.path().join("meta"), &claims)?;
    refused(server.restart().await, "newer than the log of partition")?;

    server
        .run(&["meta", "restore", "--replace", "--force"])
        .await?;
    server.restart().await?;
    oracle.check(&server.sql()).await?;
    server.stop().await
}

on_every_store!(of_two_servers_on_one_empty_prefix_one_runs);

async fn of_two_servers_on_one_empty_prefix_one_runs(on: On) -> Result<()> {
    let shared = Shared::new(on).await?;
    let (mut winner, loser) = match tokio::join!(shared.server(&[]), shared.server(&[])) {
        (Ok(winner), loser) | (loser, Ok(winner)) => (winner, loser),
        (Err(error), Err(_)) => return Err(error),
    };
    refused(loser, "belongs to another catalog")?;

    let oracle = Oracle::default();
    add_blocks(&winner, &oracle).await?;
    oracle.check(&winner.sql()).await?;
    winner.stop().await
}

on_every_store!(a_drill_changes_nothing_and_a_takeover_stops_the_old_server);

async fn a_drill_changes_nothing_and_a_takeover_stops_the_old_server(on: On) -> Result<()> {
    let shared = Shared::new(on).await?;
    let oracle = Oracle::default();
    let often = ("BONGHWA_CLUSTER__BACKUP_INTERVAL", "2s");
    let mut live = shared.server(&[often]).await?;
    add_blocks(&live, &oracle).await?;

    let mut drill = shared
        .server(&[("BONGHWA_READ_ONLY", "true"), often])
        .await?;
    oracle.check(&drill.sql()).await?;
    add_blocks(&live, &oracle).await?;
    eventually("the drill sees later blocks", async || {
        oracle.check(&drill.sql()).await
    })
    .await?;
    let change = drill
        .http()
        .put(drill.url("/admin/limits/shop"))
        .json(&json!({}));
    refused(text(change).await, "--read-only")?;
    drill.stop().await?;

    drill.set_env("BONGHWA_READ_ONLY", "false");
    refused(drill.restart().await, "holds blocks")?;
    refused(drill.run(&["meta", "rebuild"]).await, "is in use by node")?;
    add_blocks(&live, &oracle).await?;

    let blocks = shared.blocks()?;
    drill.run(&["meta", "restore", "--force"]).await?;
    let last_words = live.ends().await?;
    ensure!(
        last_words.contains("taken over by a restore"),
        "{last_words}"
    );
    drill.restart().await?;
    let kept = shared.blocks()?;
    ensure!(
        blocks.iter().all(|block| kept.contains(block)),
        "a block is gone"
    );
    oracle.check(&drill.sql()).await?;
    drill.stop().await
}

const RULES: &str = "name: orders\nrules: [{ alert: NoOrders, expr: 'vector(0) > 1' }]";

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_brings_back_settings_and_later_flushes_but_no_deleted_line() -> Result<()> {
    let shared = Shared::new(On::S3).await?;
    let oracle = Oracle::default();
    let mut server = shared.server(&[]).await?;
    let http = server.http().clone();
    let push = |server: &Server, line: &str| {
        let time = bonghwa_testkit::Generator::now().to_string();
        let stream = json!({ "stream": { "app": "bank" }, "values": [[time, line]] });
        text(
            http.post(server.url("/loki/api/v1/push"))
                .header("x-scope-orgid", "bank")
                .json(&json!({ "streams": [stream] })),
        )
    };
    push(&server, "card 4111").await?;
    push(&server, "kept").await?;
    add_blocks(&server, &oracle).await?;

    let silence = json!({
        "matchers": [{ "name": "service", "value": "orders", "isRegex": false }],
        "startsAt": "2020-01-01T00:00:00Z", "endsAt": "2099-01-01T00:00:00Z",
        "createdBy": "a test", "comment": "moving house",
    });
    let delete = json!({ "tenant": "bank", "signal": "logs", "body_contains": "card" });
    for request in [
        http.post(server.url("/api/v2/silences")).json(&silence),
        http.post(server.url("/mimir/prometheus/config/v1/rules/shop"))
            .body(RULES),
        http.put(server.url("/admin/limits/shop")).json(&json!({})),
        http.put(server.url("/api/v1/dashboards/jvm"))
            .body(r#"{"title":"JVM"}"#),
        http.post(server.url("/admin/deletes")).json(&delete),
    ] {
        text(request).await?;
    }
    // A delete is backed up at once, and everything before it too.
    eventually("the delete is backed up", async || {
        let mut reader = shared.server(&[("BONGHWA_READ_ONLY", "true")]).await?;
        let lines = lines_of_the_bank(&reader).await;
        reader.stop().await?;
        ensure!(!lines?.contains("card"));
        Ok(())
    })
    .await?;
    push(&server, "card of a later line").await?;
    add_blocks(&server, &oracle).await?;
    server.kill9()?;

    let mut restored = shared.spare().await?;
    let said = restored.run(&["meta", "restore", "--force"]).await?;
    ensure!(said.contains("deletes are as of"), "{said}");
    restored.restart().await?;
    send(&restored.sender(), &oracle, 10).await?;
    oracle.check(&restored.sql()).await?;
    let lines = lines_of_the_bank(&restored).await?;
    ensure!(
        lines.lines().eq(["body", "card of a later line", "kept"]),
        "{lines:?}"
    );
    for (path, words) in [
        ("/api/v2/silences", "moving house"),
        ("/mimir/prometheus/config/v1/rules", "NoOrders"),
        ("/admin/limits", "shop"),
        ("/api/v1/dashboards/jvm", "JVM"),
    ] {
        let answer = text(http.get(restored.url(path))).await?;
        ensure!(answer.contains(words), "{path}: {answer}");
    }
    restored.stop().await
}

async fn lines_of_the_bank(server: &Server) -> Result<String> {
    let request = server.http().post(server.url("/api/v1/sql"));
    let request = request
        .header("x-scope-orgid", "bank")
        .header("accept", "text/csv");
    text(request.json(&json!({ "query": "SELECT body FROM logs ORDER BY body" }))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_block_that_the_catalog_cannot_explain_stays_and_raises_an_alert() -> Result<()> {
    let soon = [
        ("BONGHWA_COMPACTOR__GRACE", "3m"),
        ("BONGHWA_COMPACTOR__ORPHAN_AGE", "3m"),
    ];
    let mut server = Server::start_with(Store::Local, &soon).await?;
    let stray = server
        .objects()
        .join("logs/l1/default/1767225600-00000000deadbeef-0000.parquet");
    fs::create_dir_all(stray.parent().context("no folder")?)?;
    let last_week = std::time::SystemTime::now() - std::time::Duration::from_secs(7 * 86_400);
    fs::File::create(&stray)?.set_modified(last_week)?;

    ensure!(server.compact().await?["orphans_deleted"] == 0 && stray.exists());
    eventually("an alert names the block", async || {
        let alerts = text(server.http().get(server.url("/api/v1/alerts"))).await?;
        ensure!(alerts.contains("00000000deadbeef"), "{alerts}");
        Ok(())
    })
    .await?;
    server.stop().await
}
