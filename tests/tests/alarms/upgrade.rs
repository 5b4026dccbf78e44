//! Opens the alarms that release `68b80ed` stored.
//!
//! That release wrote `alarms-68b80ed.tar.gz` with `RULES` and the chat `PERSON`, until it was
//! killed. It had told three alerts: `Known`, `ErrorLogs` of `orders`, and `Posted`, which came
//! over HTTP. A silence muted `Muted`. `expected.json` has its last answers and its links.

use std::process::Command;

use super::errors::{groups, log, record};
use super::*;

const RULES: &str = "groups: [{ name: own, interval: 1s, rules: [
  { alert: Known, expr: vector(1) }, { alert: Muted, expr: vector(1) } ] }]";

/// Returns what must stay the same of each alert.
fn identities(alerts: &Value) -> Vec<String> {
    let alerts = alerts.as_array().into_iter().flatten();
    let identity = |alert: &Value| {
        ["labels", "startsAt", "status"]
            .map(|key| alert[key].to_string())
            .concat()
    };
    let mut all = Vec::from_iter(alerts.map(identity));
    all.sort();
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_and_silences_stay_and_old_errors_are_not_new() -> Result<()> {
    let world = World::new().await?;
    let mut server = world
        .server("target: distributor,ingester,meta,querier\nreplication_factor: 1")
        .await?;
    server.stop().await?;
    let data = server.data_dir();
    std::fs::remove_dir_all(&data)?;
    let mut unpack = Command::new("tar");
    unpack
        .arg("-xf")
        .arg(tools::tests_dir().join("released/alarms-68b80ed.tar.gz"));
    ensure!(
        unpack
            .current_dir(data.with_file_name(""))
            .status()?
            .success()
    );
    let expected: Value = serde_json::from_slice(&std::fs::read(data.join("expected.json"))?)?;

    // The archive's errors grow too old to matter, so recent ones are added while no ruler runs.
    // Those of `orders` belong to its firing alert, and those of `billing` to one that has ended.
    server.restart().await?;
    let kinds = ["no rate", "no coupon", "no stock"];
    for (service, age) in [("orders", 1.0), ("billing", 400.0)] {
        log(&server, service, kinds.map(|line| record(line, age)).into()).await?;
    }
    server.stop().await?;

    world.file("rules/own.yml", RULES)?;
    world.file(
        "bonghwa.yaml",
        &format!("ruler: {{ {PERSON}, rules: '@DIR@/rules' }}"),
    )?;
    server.restart().await?;
    answers(&server.url("/api/v1/errors"), &["billing", "orders"]).await?;
    ensure!(groups(&server).await?.len() == 2 * kinds.len());
    log(&server, "orders", vec![record("no rate", 0.0)]).await?;
    log(&server, "search", vec![record("no disk", 0.0)]).await?;
    world.chat.shows(&["New error", "no disk"]).await?;

    let get = async |path: &str| -> Result<Value> {
        Ok(serde_json::from_str(
            &answers(&server.url(path), &[]).await?,
        )?)
    };
    let alerts = get("/api/v2/alerts?filter=service!=search").await?;
    ensure!(
        identities(&alerts).len() == 4 && identities(&alerts) == identities(&expected["alerts"]),
        "{alerts:#}"
    );
    let silences = get("/api/v2/silences").await?;
    ensure!(silences == expected["silences"], "{silences:#}");
    for link in expected["links"].as_array().context("no links")? {
        answers(&server.url(link.as_str().context("no link")?), &["Firing"]).await?;
    }

    // `repeat_interval` may have passed, so the stored alerts may be sent once more.
    for message in world.chat.messages() {
        let is_old = ["RESOLVED", "billing", "Muted"]
            .iter()
            .any(|text| message.text.contains(text));
        let is_new = message.text.contains("New error") && !message.text.contains("no disk");
        ensure!(!is_old && !is_new, "{}", message.text);
    }
    server.stop().await
}
