//! Tests the volume and pattern endpoints with so many lines that the results are estimates.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn long_lines_of_a_small_service_keep_their_weight() -> Result<()> {
    let (mut server, start) = (Server::start(Store::Local).await?, ago(60));
    for part in 0..10 {
        let line = |n: i64| {
            (
                start + part * 21_000 + n,
                format!("request {:012}", n * n * (part + 77)),
            )
        };
        push(&server, &Vec::from_iter((0..21_000).map(line))).await?;
    }
    push_to(&server, "fat", &vec![(start, "x".repeat(2_000)); 500]).await?;
    server.flush().await?;
    let answer = get(&server, "index/volume?query={app=~`.+`}").await?;
    equal(
        Vec::from_iter(items(&answer["data"]["result"]).map(|one| text(&one["value"][1]))),
        ["4200000", "1000000"],
    )?;
    ensure!(
        answer["data"]["stats"]["summary"]["totalBytesProcessed"].as_u64() < Some(4_200_000),
        "all lines were read"
    );
    let pattern = &get(&server, &format!("patterns?query={SHOP}&step=1h")).await?["data"][0];
    equal(
        json!([pattern["pattern"], pattern["samples"][0][1]]),
        json!(["request <_>", 210_000]),
    )?;
    server.stop().await
}
