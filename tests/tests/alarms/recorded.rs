//! Replays what the real agents of a Java, a Python and a Node service sent. `tests/story/team` has
//! the services, and the script that records them.

use std::collections::BTreeSet;

use super::errors::{groups, watching};
use super::*;

const SERVICES: [&str; 3] = ["orders", "billing", "search"];

/// Reads a recording, and moves its times so that it has just ended.
pub(super) fn recording(name: &str) -> Result<Value> {
    fn each_time(json: &mut Value, change: &mut dyn FnMut(u64) -> u64) {
        match json {
            Value::Array(items) => items.iter_mut().for_each(|item| each_time(item, change)),
            Value::Object(fields) => {
                for (key, value) in fields {
                    match value.as_str().and_then(|text| text.parse().ok()) {
                        Some(time) if key.ends_with("UnixNano") => {
                            *value = change(time).to_string().into()
                        }
                        _ => each_time(value, change),
                    }
                }
            }
            _ => {}
        }
    }

    let path = tools::tests_dir().join(format!("story/team/recordings/{name}.json.gz"));
    let file = flate2::read::GzDecoder::new(std::fs::File::open(path)?);
    let mut json: Value = serde_json::from_reader(std::io::BufReader::new(file))?;
    let mut end = 0;
    each_time(&mut json, &mut |time| {
        end = end.max(time);
        time
    });
    let now = ago(0.0);
    each_time(&mut json, &mut |time| now - (end - time));
    Ok(json)
}

/// Sends the exports that went to one of these paths, in the order of the paths.
pub(super) async fn replay(server: &Server, exports: &Value, paths: &[&str]) -> Result<()> {
    for path in paths {
        let exports = exports.as_array().context("no exports")?;
        for export in exports.iter().filter(|export| export[0] == *path) {
            post(&server.url(path), &export[1]).await?;
        }
    }
    Ok(())
}

/// Each fault was hit four times: with two values, in two releases whose lines differ. Most are
/// reported by one or two log lines, and by up to three spans.
async fn groups_are_the_faults(first: &str, second: &str, restarts: bool) -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    let mut recordings = Vec::new();
    for service in SERVICES {
        recordings.push(recording(&format!("{service}-faults"))?);
    }
    let faults = recordings
        .iter()
        .filter_map(|json| json["faults"].as_array());
    let faults: usize = faults.map(Vec::len).sum();
    ensure!(faults >= 40);

    // Each marker arrives after the rows before it, so its group shows that those were read.
    for (path, marker) in [(first, "first"), (second, "second")] {
        for json in &recordings {
            replay(&server, &json["exports"], &[path]).await?;
        }
        for step in ["sent", "read"] {
            let line = format!("{marker} {step}");
            error(&server.url(""), "default", "marker", &line).await?;
            answers(&server.url("/api/v1/errors"), &[&line]).await?;
        }
        // The next ruler must also know which failures are counted.
        if marker == "first" && restarts {
            server.stop().await?;
            server.restart().await?;
        }
    }

    let mut all = groups(&server).await?;
    all.retain(|group| group["service"] != "marker");
    let mut seen = BTreeSet::new();
    for group in &all {
        let fault = group["sample"]["trace_id"]
            .as_str()
            .and_then(|id| id.get(..2));
        ensure!(
            seen.insert((group["service"].as_str(), fault)),
            "split: {group:#}"
        );
        ensure!(group["count"] == 4, "merged, or counted twice: {group:#}");
        has(&group["versions"].to_string(), &["1.0.0", "1.1.0"])?;
        ensure!(group["environment"] == "prod", "{group:#}");
    }
    ensure!(
        all.len() == faults,
        "{} groups for {faults} faults",
        all.len()
    );

    world.chat.shows(&["FIRING", " firing", "more"]).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_real_fault_is_one_group_if_logs_come_first() -> Result<()> {
    groups_are_the_faults("/v1/logs", "/v1/traces", false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_real_fault_is_one_group_if_spans_come_before_a_restart() -> Result<()> {
    groups_are_the_faults("/v1/traces", "/v1/logs", true).await
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_about_real_requests_name_the_exception_and_the_value() -> Result<()> {
    let world = World::new().await?;
    let mut server = watching(&world, "").await?;
    for (service, expected) in [
        (
            "orders",
            [
                "PSQLException: ERROR: value too long",
                "at orders.Orders.Store.save (Orders.java:",
                "Likely cause: status = MONTHLY: 100 % of failures, 0 % of the rest",
            ],
        ),
        (
            "billing",
            [
                "StringDataRightTruncation: value too long",
                "at run (billing.py:",
                "cause: type = monthly:",
            ],
        ),
        (
            "search",
            [
                "Error: the index is corrupt",
                "at search.js:",
                "cause: shop = 42:",
            ],
        ),
    ] {
        let exports = recording(&format!("{service}-traffic"))?;
        replay(&server, &exports, &["/v1/traces", "/v1/logs"]).await?;
        let message = world.chat.shows(&expected).await?;
        has(&message.text, &["Error logs", &format!("{service} · prod")])?;
        ensure!(
            message.text.matches("Likely cause").count() == 1,
            "{}",
            message.text
        );
    }

    // These requests end with status 500, and nothing is logged.
    replay(&server, &recording("orders-silent")?, &["/v1/traces"]).await?;
    let failed = [
        "critical — Failed requests",
        "orders · prod · GET /silent",
        "12 of 12 requests",
    ];
    world.chat.shows(&failed).await?;
    server.stop().await
}
