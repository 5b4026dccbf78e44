//! Tempo's `/api/overrides` shows the settings that apply to a tenant's spans.

use anyhow::Result;
use bonghwa_testkit::{Server, Store};
use reqwest::Method;
use serde_json::{Value, json};

async fn overrides(server: &Server, tenant: &str) -> Result<Value> {
    let request = server
        .http()
        .get(server.url("/api/overrides?scope=merged"))
        .header("x-scope-orgid", tenant);
    Ok(request.send().await?.error_for_status()?.json().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn overrides_follow_the_configuration_and_limits_set_at_run_time() -> Result<()> {
    let environment = [
        ("BONGHWA_RETENTION__DEFAULT__TRACES", "2d"),
        ("BONGHWA_METRICS__SERVICE_GRAPH__ENABLED", "true"),
        ("BONGHWA_METRICS__SERVICE_GRAPH__PEER_ATTRIBUTES", "db.name"),
        ("BONGHWA_METRICS__SPAN_METRICS__ENABLED", "true"),
        ("BONGHWA_METRICS__SPAN_METRICS__INTERVAL", "1m"),
    ];
    let mut server = Server::start_with(Store::Local, &environment).await?;
    let doubling =
        |first: f64, count| Vec::from_iter((0..count).map(|n| first * f64::from(1 << n)));
    let expected = json!({
        "ingestion": { "max_attribute_bytes": 65536, "tenant_shard_size": 0 },
        "compaction": { "block_retention": "172800s" },
        "metrics_generator": {
            "processors": ["service-graphs", "span-metrics"],
            "collection_interval": "60s",
            "processor": {
                "service_graphs": { "histogram_buckets": doubling(0.1, 8), "peer_attributes": ["db.name"] },
                "span_metrics": { "histogram_buckets": doubling(0.002, 14) },
            },
        },
    });
    assert_eq!(overrides(&server, "default").await?, expected);
    server
        .http()
        .put(server.url("/admin/limits/a"))
        .json(&json!({ "traces_rate": 5 }))
        .send()
        .await?;
    for (tenant, rate) in [("a", 5), ("b", 30_000_000)] {
        let ingestion = &overrides(&server, tenant).await?["ingestion"];
        assert_eq!(
            [
                &ingestion["rate_limit_bytes"],
                &ingestion["burst_size_bytes"]
            ],
            [rate, rate]
        );
    }
    for method in [Method::POST, Method::PATCH, Method::DELETE] {
        let answer = server
            .http()
            .request(method, server.url("/tempo/api/overrides"))
            .send()
            .await?;
        assert_eq!(answer.status(), 405);
        assert!(answer.text().await?.contains("limits.overrides"));
    }
    server.stop().await
}
