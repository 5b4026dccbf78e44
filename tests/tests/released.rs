//! Tests backward compatibility. This version must open the data of each release, and offer every
//! interface that the release offered. `tests/released` holds the data and the list of interfaces,
//! named after the release's commit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Generator, Pages, Server, Store, seed, tools};
use bonghwa_tests::prometheus;
use bonghwa_tests::questions::Data;
use serde_json::{Value, json};

/// Returns the files in `tests/released` whose names start with `kind`.
fn released(kind: &str) -> Result<Vec<PathBuf>> {
    let files = fs::read_dir(tools::tests_dir().join("released"))?;
    let mut paths = files
        .map(|file| Ok(file?.path()))
        .collect::<Result<Vec<PathBuf>>>()?;
    paths.retain(|path| {
        path.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with(kind))
    });
    ensure!(!paths.is_empty(), "tests/released has no {kind}");
    Ok(paths)
}

/// Runs all queries in a data directory's `expected.json`, and reports those with a wrong answer.
async fn ask(server: &Server, expected: &Value, when: &str) -> Result<()> {
    let mut wrong = String::new();
    for (question, right) in expected["answers"].as_object().context("no answers")? {
        let questions = &expected["questions"];
        let (answer, right) = if let Some(id) = question.strip_prefix("trace ") {
            (trace(server, id).await?, spans(right[1].as_array())?)
        } else if let Some(url) = question.strip_prefix("GET ") {
            (get(server, questions, url).await?, right.clone())
        } else {
            (query(server, questions, question).await?, rounded(right))
        };
        if answer != right {
            wrong += &format!("\n{question}\n  answer:   {answer}\n  expected: {right}");
        }
    }
    ensure!(wrong.is_empty(), "{when}, wrong answers to:{wrong}");
    Ok(())
}

/// Runs a question of the form `TENANT: QUERY`, and returns the answer.
async fn query(server: &Server, questions: &Value, question: &str) -> Result<Value> {
    let (tenant, query) = question
        .split_once(": ")
        .context("a question without a tenant")?;
    let request = if questions["sql"]
        .as_array()
        .context("no SQL")?
        .iter()
        .any(|sql| sql == query)
    {
        server
            .http()
            .post(server.url("/api/v1/sql"))
            .json(&json!({ "query": query }))
    } else {
        let [start, end] = [0, 1].map(|n| questions["range"][n].to_string());
        let parameters = [
            ("query", query),
            ("start", &start),
            ("end", &end),
            ("step", "60"),
        ];
        server
            .http()
            .get(server.url("/api/v1/query_range"))
            .query(&parameters)
    };
    let answer = request
        .header("accept", "application/json")
        .header("x-scope-orgid", tenant)
        .send()
        .await?;
    let answer: Value = answer.json().await.with_context(|| question.to_owned())?;
    Ok(rounded(answer.pointer("/data/result").unwrap_or(&answer)))
}

/// Asks a question of the list `get`. Each one is a URL, and a dotted path into the JSON answer. An
/// empty path selects the whole answer as text.
async fn get(server: &Server, questions: &Value, url: &str) -> Result<Value> {
    let mut pairs = questions["get"]
        .as_array()
        .context("no list of URLs")?
        .iter();
    let pair = pairs.find(|pair| pair[0] == url);
    let path = pair
        .and_then(|pair| pair[1].as_str())
        .with_context(|| format!("no path for {url}"))?;

    let text = server
        .http()
        .get(server.url(url))
        .send()
        .await?
        .text()
        .await?;
    if path.is_empty() {
        return Ok(text.into());
    }
    let answer: Value = serde_json::from_str(&text).with_context(|| format!("{url}: {text}"))?;
    Ok(select(&answer, &Vec::from_iter(path.split('.'))))
}

/// Follows a path of keys. The key `*` follows the rest of the path in each item of a list.
fn select(value: &Value, path: &[&str]) -> Value {
    match (path, value) {
        ([], _) => value.clone(),
        (["*", rest @ ..], Value::Array(items)) => {
            items.iter().map(|item| select(item, rest)).collect()
        }
        ([key, rest @ ..], _) => select(&value[key], rest),
    }
}

/// Rounds PromQL sample values to ten digits, because the order in which series are summed changes
/// the last digits.
fn rounded(answer: &Value) -> Value {
    let mut answer = answer.clone();
    let series = answer.as_array_mut().into_iter().flatten();
    for point in series
        .filter_map(|series| series.get_mut("values")?.as_array_mut())
        .flatten()
    {
        if let Some(value) = point[1].as_str().and_then(|text| text.parse::<f64>().ok()) {
            point[1] = format!("{value:.9e}").into();
        }
    }
    answer
}

/// The spans of a trace.
async fn trace(server: &Server, id: &str) -> Result<Value> {
    let answer = server
        .http()
        .get(server.url(&format!("/api/traces/{id}")))
        .send()
        .await?;
    let trace: Value = answer.json().await.with_context(|| format!("trace {id}"))?;
    let list = |value: &Value, key: &str| value[key].as_array().cloned().unwrap_or_default();
    let scopes = list(&trace, "resourceSpans")
        .into_iter()
        .flat_map(|resource| list(&resource, "scopeSpans"));
    spans(Some(
        &scopes.flat_map(|scope| list(&scope, "spans")).collect(),
    ))
}

/// Maps span ids to spans. `expected.json` stores each span as a JSON string.
fn spans(spans: Option<&Vec<Value>>) -> Result<Value> {
    let mut by_id = BTreeMap::new();
    for span in spans.context("no spans")? {
        let span: Value = span
            .as_str()
            .map_or_else(|| Ok(span.clone()), serde_json::from_str)?;
        by_id.insert(span["spanId"].to_string(), span);
    }
    Ok(json!(by_id))
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_every_release_is_opened_whole() -> Result<()> {
    for archive in released("data-")? {
        opened_whole(&archive)
            .await
            .with_context(|| archive.display().to_string())?;
    }
    Ok(())
}

async fn opened_whole(archive: &Path) -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    server.stop().await?;
    let data = server.data_dir();
    fs::remove_dir_all(&data)?;
    let mut unpack = Command::new("tar");
    unpack
        .arg("--extract")
        .arg("--file")
        .arg(archive)
        .arg("--directory")
        .arg(data.parent().context("no parent")?);
    ensure!(unpack.status()?.success(), "tar failed");
    let expected: Value = serde_json::from_slice(&fs::read(data.join("expected.json"))?)?;

    let verified = server.run(&["block", "verify"]).await?;
    ensure!(verified.contains("damaged: 0"), "{verified}");
    server.restart().await?;
    ask(&server, &expected, "after opening").await?;
    let limits: Value = server
        .http()
        .get(server.url("/admin/limits"))
        .send()
        .await?
        .json()
        .await?;
    ensure!(
        limits["overrides"]["shop"]["logs_rate"] == 4e6,
        "the limits of the tenant shop are lost: {limits}"
    );
    server.flush().await?;
    ask(&server, &expected, "after a flush").await?;
    server.compact().await?;
    ask(&server, &expected, "after a compaction").await?;
    server.stop().await?;
    server.restart().await?;
    ask(&server, &expected, "after a restart").await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_that_a_release_offered_is_still_offered() -> Result<()> {
    let mut offered = BTreeSet::new();
    commands(&mut offered, &[]).await?;
    let defaults: Value = serde_yaml_ng::from_str(&run(&["config", "show"]).await?)?;
    keys(&mut offered, "", &defaults);
    let rights = run(&["config", "rights"]).await?;
    offered.extend(
        rights
            .lines()
            .filter_map(|line| Some(format!("route: {}", line.split_whitespace().last()?))),
    );
    metrics_and_columns(&mut offered).await?;

    // Write the list of this version's interfaces. Each release adds this file to `tests/released`.
    let surface = Path::new(env!("CARGO_TARGET_TMPDIR")).join("surface.txt");
    fs::write(
        &surface,
        offered
            .iter()
            .map(|line| format!("{line}\n"))
            .collect::<String>(),
    )?;
    println!("this version's surface is in {}", surface.display());

    for file in released("surface-")? {
        let text = fs::read_to_string(&file)?;
        let missing: Vec<&str> = text
            .lines()
            .filter(|line| !offered.contains(*line))
            .collect();
        ensure!(
            missing.is_empty(),
            "{} has what is not offered any more:\n{}",
            file.display(),
            missing.join("\n")
        );
    }
    Ok(())
}

async fn run(args: &[&str]) -> Result<String> {
    let args: Vec<&std::ffi::OsStr> = args.iter().map(|arg| (*arg).as_ref()).collect();
    tools::run(&args).await
}

/// Adds a command, its flags and its subcommands to `offered`, as `--help` lists them.
async fn commands(offered: &mut BTreeSet<String>, command: &[&str]) -> Result<()> {
    let help = run(&[command, &["--help"]].concat()).await?;
    let name = if command.is_empty() {
        "bonghwa".to_owned()
    } else {
        command.join(" ")
    };
    offered.insert(format!("flag: {name} "));
    // Flags are indented by two spaces, or by six where they have no short form.
    let flags = help
        .lines()
        .filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    let flags = flags.filter_map(|line| {
        line.split([' ', ',', '='])
            .find(|word| word.starts_with("--"))
    });
    offered.extend(flags.map(|flag| format!("flag: {name} {flag}")));
    let below = help
        .lines()
        .skip_while(|line| *line != "Commands:")
        .skip(1)
        .take_while(|line| !line.is_empty());
    for below in below
        .filter_map(|line| line.split_whitespace().next())
        .filter(|below| *below != "help")
    {
        Box::pin(commands(offered, &[command, &[below]].concat())).await?;
    }
    Ok(())
}

/// Adds the configuration keys to `offered`, each prefixed with its section.
fn keys(offered: &mut BTreeSet<String>, section: &str, value: &Value) {
    for (key, value) in value.as_object().into_iter().flatten() {
        let key = if section.is_empty() {
            key.clone()
        } else {
            format!("{section}.{key}")
        };
        offered.insert(format!("config: {key}"));
        keys(offered, &key, value);
    }
}

/// These names appear in `/metrics` only after events that the test does not cause, or only as the
/// name or value of a label. So the test only checks that the program contains them.
const RARE: [&str; 23] = [
    "bonghwa_auth_file_broken",
    "bonghwa_auth_refused_total",
    "bonghwa_block_cache",
    "bonghwa_block_damaged_reads_total",
    "bonghwa_compactor_damaged_blocks",
    "bonghwa_compactor_verified_blocks_total",
    "bonghwa_distributor_deduplicated_items_total",
    "bonghwa_distributor_service_graph_queued_spans",
    "bonghwa_distributor_service_graph_waiting_spans",
    "bonghwa_distributor_suspect_timestamps_total",
    "bonghwa_distributor_uncounted_requests_total",
    "bonghwa_distributor_uncounted_spans_total",
    "bonghwa_ingester_overloaded_total",
    "bonghwa_ingester_unreadable_entries_total",
    "bonghwa_ruler_evaluations_total",
    "bonghwa_ruler_leader",
    "bonghwa_ruler_notifications_total",
    "bonghwa_ruler_shards",
    "bonghwa_scraper_config_broken",
    "bonghwa_scraper_discovery_failures_total",
    "bonghwa_scraper_reloads_total",
    "bonghwa_scraper_skipped_scrapes_total",
    "bonghwa_source",
];

/// Adds a server's metric names and SQL columns to `offered`. The server first receives, scrapes,
/// flushes, compacts and queries data, so that its metrics appear.
async fn metrics_and_columns(offered: &mut BTreeSet<String>) -> Result<()> {
    let target = Pages::start().await?;
    target.set("/metrics", "text/plain", "a 1\n");
    let dir = tempfile::tempdir()?;
    let scrape = dir.path().join("scrape.yml");
    let job = json!({ "job_name": "a", "scrape_interval": "1s", "static_configs": [{ "targets": [target.address()] }] });
    fs::write(&scrape, json!({ "scrape_configs": [job] }).to_string())?;
    let mut server = Server::start_with(
        Store::Local,
        &[
            ("BONGHWA_SCRAPE__CONFIG", &scrape.to_string_lossy()),
            ("BONGHWA_METRICS__SPAN_METRICS__ENABLED", "true"),
            ("BONGHWA_METRICS__SERVICE_GRAPH__ENABLED", "true"),
        ],
    )
    .await?;
    // The first record is a day old and gets its own block, so that compaction has work. The second
    // record is rejected.
    for time in [Generator::now() - 86_400_000_000_000, u64::MAX] {
        let log = json!({ "resourceLogs": [{ "scopeLogs": [{ "logRecords": [{ "timeUnixNano": time.to_string() }] }] }] });
        server
            .http()
            .post(server.url("/v1/logs"))
            .json(&log)
            .send()
            .await?;
        server.flush().await?;
    }
    Data::new(seed::draw("released")).send(&server).await?;
    prometheus::becomes(&server, "a", (1.0, 1.0)).await?;
    server.flush().await?;
    server.compact().await?;
    for _ in 0..2 {
        // The second query finds the blocks in the cache.
        server.sql().rows("SELECT max(body) FROM logs").await?;
    }

    let columns = "SELECT table_name, column_name FROM information_schema.columns";
    for row in server.sql().rows(columns).await? {
        let name = |key: &str| row[key].as_str().map(str::to_owned).context("no name");
        offered.insert(format!(
            "sql: {}.{}",
            name("table_name")?,
            name("column_name")?
        ));
    }
    let own = server
        .http()
        .get(server.url("/metrics"))
        .send()
        .await?
        .text()
        .await?;
    let types = own
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    offered.extend(types.map(|name| format!("metric: {name}")));
    let mut grep = Command::new("grep");
    grep.args([
        "--text",
        "--only-matching",
        "--fixed-strings",
        &RARE.join("\n"),
    ]);
    let found = grep.arg(tools::bonghwa()?).env("LC_ALL", "C").output()?;
    let found = String::from_utf8(found.stdout)?;
    offered.extend(found.lines().map(|name| format!("metric: {name}")));
    server.stop().await
}
