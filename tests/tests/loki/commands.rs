//! `bonghwa query logql` and `bonghwa tail`.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, BufReader};

use super::*;

const CONTROLS: &str = "title \x1b]0;x\x07 \u{9b}2J\rend";
const ESCAPED: &str = r"title \u{1b}]0;x\u{7} \u{9b}2J\rend";

fn without_times(output: &str) -> Vec<&str> {
    output
        .lines()
        .map(|line| line.split_once("Z ").map_or(line, |(_, rest)| rest))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn query_prints_lines_and_series() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let time = ago(60) / SECOND * SECOND;
    let sent = [
        (time, "INFO b"),
        (time, "INFO a"),
        (time + 1, "ERROR c\nat d"),
        (time + 2, CONTROLS),
    ];
    push(&server, &sent).await?;
    let address = server.url("");
    let run = async |more: &[&str]| {
        let args = [&["query", "logql", "--address", &address], more].concat();
        tools::run(&Vec::from_iter(args.iter().map(|arg| arg.as_ref()))).await
    };
    let last = format!("-     shop  {ESCAPED}");
    let all = [
        "INFO  shop  INFO b",
        "INFO  shop  INFO a",
        "ERROR shop  ERROR c",
        "    at d",
        &last,
    ];
    equal(without_times(&run(&[SHOP]).await?), all)?;
    equal(
        without_times(&run(&["{app=`shop`} |= `ERROR`", "-C", "1"]).await?),
        &all[1..],
    )?;
    has(&run(&[SHOP, "--limit", "1"]).await?, "raise --limit")?;

    let line: Value =
        serde_json::from_str(&run(&["{app=`shop`} |= `title`", "-o", "json"]).await?)?;
    equal(&line["line"], CONTROLS)?;
    equal(
        &line["labels"],
        &json!({ "app": "shop", "service_name": "shop", "detected_level": "unknown" }),
    )?;
    has(text(&line["time"]), ".000000002Z")?;

    let count = "sum by (app) (count_over_time({app=`shop`}[1h]))";
    let table = run(&[count, "--time", "now"]).await?;
    ensure!(
        table
            .lines()
            .any(|row| row.starts_with(SHOP) && row.ends_with(" 4")),
        "{table}"
    );
    let range: Value =
        serde_json::from_str(&run(&[count, "--start=now-10s", "--step=5s", "-o", "json"]).await?)?;
    equal(&range["data"]["result"][0]["values"][0][1], "4")?;
    has(
        &run(&["{app=}"])
            .await
            .err()
            .context("no error")?
            .to_string(),
        "line 1, col 6",
    )?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn tail_colours_the_levels() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    push(&server, &[(ago(5), "WARN before")]).await?;
    let mut command = tokio::process::Command::new(tools::bonghwa()?);
    command
        .args(["tail", "--color", "always", "--address", &server.url("")])
        .env_clear();
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut output = BufReader::new(child.stdout.take().context("no output")?).lines();
    let mut next = async || {
        tokio::time::timeout(DEADLINE, output.next_line())
            .await??
            .context("the output ended")
    };
    equal(
        without_times(&next().await?),
        ["\x1b[33mWARN \x1b[0m shop  WARN before"],
    )?;
    push(&server, &[(ago(0), format!("ERROR {CONTROLS}"))]).await?;
    equal(
        without_times(&next().await?),
        [format!("\x1b[31mERROR\x1b[0m shop  ERROR {ESCAPED}")],
    )?;
    server.stop().await?;
    let end = tokio::time::timeout(DEADLINE, child.wait_with_output()).await??;
    ensure!(!end.status.success());
    has(
        &String::from_utf8_lossy(&end.stderr),
        "the server is stopping",
    )
}
