//! A search returns whole traces, although one scan loads many of them.

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Server, Store};
use serde_json::{Value, json};

use super::{Protocol, START};

#[tokio::test(flavor = "multi_thread")]
async fn a_huge_trace_cuts_no_other_trace_of_a_search() -> Result<()> {
    let little_memory = [("BONGHWA_QUERY__MEMORY_BYTES", "16MiB")];
    let mut server = Server::start_with(Store::Local, &little_memory).await?;
    let padding = "x".repeat(10_000);
    // Each request has a hundred spans of the huge trace 3, and one of each other trace.
    for request in 0..12u64 {
        let traces = [3; 100].into_iter().chain([1, 2, 4, 5u64]);
        let spans = traces.zip(1..).map(|(trace, number)| {
            json!({
                "traceId": format!("{trace:032x}"), "id": format!("{:016x}", request * 1000 + number),
                "name": "step", "timestamp": START + trace * 1_000_000, "duration": 1,
                "localEndpoint": { "serviceName": "batch" }, "tags": { "padding": padding },
            })
        });
        let body = serde_json::to_vec(&Vec::from_iter(spans))?;
        let (status, message) = Protocol::ZipkinJson.send(&server, &[], &body).await?;
        ensure!(status < 300, "{status}: {message}");
        server.flush().await?;
    }

    let end = START + 60_000_000;
    let search = format!("/jaeger/api/traces?service=batch&start={START}&end={end}");
    let answer = server.http().get(server.url(&search)).send().await?;
    let answer: Value = answer.json().await?;
    let traces = answer["data"]
        .as_array()
        .with_context(|| answer.to_string())?;
    let summaries = traces.iter().map(|trace| {
        let id = trace["traceID"].as_str().unwrap_or_default();
        let is_whole = trace["warnings"].is_null() && trace["spans"][11].is_object();
        (id.trim_start_matches('0'), is_whole)
    });
    assert_eq!(
        Vec::from_iter(summaries),
        [
            ("5", true),
            ("4", true),
            ("3", false),
            ("2", true),
            ("1", true)
        ]
    );
    server.stop().await
}
