//! Tests deleting log lines with a LogQL query.

use super::*;

const QUERY: &str = r#"{app=~"sh.p|cart"} |= "card" !~ "t.st""#;
const ALL: [&str; 7] = [
    "card early",
    "card 1",
    "card test",
    "paid",
    "card mail",
    "card 2",
    "card late",
];
const KEPT: [&str; 5] = ["card early", "card test", "paid", "card mail", "card late"];

/// Stores lines in a block and in memory, and deletes one line in each place. Returns the delete's
/// id.
async fn store_and_delete(server: &Server, method: Method, more: &str) -> Result<String> {
    let start = ago(3 * 3600) / SECOND;
    let sent = Vec::from_iter(
        [-5, 1, 2, 3, 4, 5, 15]
            .map(|second| (start + second) * SECOND)
            .into_iter()
            .zip(ALL),
    );
    push(server, &sent[..4]).await?;
    push_to(server, "shop-mail", &sent[4..5]).await?;
    server.flush().await?;
    push_to(server, "cart", &sent[5..]).await?;
    shows(server, &ALL).await?;
    let params = format!("query={QUERY}&start={start}&end={}{more}", start + 10);
    with_status(
        204,
        server
            .http()
            .request(method, server.url("/loki/api/v1/delete"))
            .query(&pairs(&params)),
    )
    .await?;
    let list = get(server, "delete").await?;
    let expected = json!([{
        "request_id": list[0]["request_id"], "created_at": list[0]["created_at"], "query": QUERY, "status": "received",
        "start_time": start as f64, "end_time": (start + 10) as f64,
    }]);
    equal(&list, &expected)?;
    shows(server, &KEPT).await?;
    Ok(text(&list[0]["request_id"]).to_owned())
}

/// Checks the lines and their count, in LogQL and in SQL.
async fn shows(server: &Server, expected: &[&str]) -> Result<()> {
    equal(find(server, "{app=~`.+`}").await?, expected)?;
    let count = get(server, "query?query=sum(count_over_time({app=~`.+`}[6h]))").await?;
    equal(
        text(&count["data"]["result"][0]["value"][1]),
        expected.len().to_string(),
    )?;
    // The results cache may keep this answer.
    let counts = get(
        server,
        "query_range?query=sum(count_over_time({app=~`.+`}[1h]))&since=6h&step=1h",
    )
    .await?;
    let counts = items(&counts["data"]["result"][0]["values"])
        .flat_map(|point| text(&point[1]).parse::<usize>());
    equal(counts.sum::<usize>(), expected.len())?;
    equal(
        Vec::from_iter(
            server
                .sql()
                .csv("SELECT body FROM logs ORDER BY time")
                .await?
                .lines()
                .skip(1),
        ),
        expected,
    )?;
    equal(
        server.sql().integer("SELECT count(*) FROM logs").await?,
        expected.len() as i64,
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_delete_restores_the_lines() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    for (params, problem) in [
        ("query={app=`a`}", "start"),
        ("start=1", "query"),
        ("query={&start=1", "parse error"),
    ] {
        has(
            &with_status(
                400,
                request(&server, Method::POST, &format!("delete?{params}")),
            )
            .await?,
            problem,
        )?;
    }
    let cancel = format!(
        "delete?request_id={}",
        store_and_delete(&server, Method::POST, "").await?
    );
    server.flush().await?;
    server.compact().await?;
    server.kill9()?;
    server.restart().await?;
    shows(&server, &KEPT).await?;

    equal(
        with_status(
            200,
            request(&server, Method::GET, "delete").header("x-scope-orgid", "other"),
        )
        .await?,
        "[]",
    )?;
    with_status(
        404,
        request(&server, Method::DELETE, &cancel).header("x-scope-orgid", "other"),
    )
    .await?;
    with_status(204, request(&server, Method::DELETE, &cancel)).await?;
    shows(&server, &ALL).await?;
    with_status(404, request(&server, Method::DELETE, &cancel)).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_removes_the_lines_after_the_cancel_period() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let cancel = format!(
        "delete?request_id={}",
        store_and_delete(&server, Method::PUT, "&cancel_period=0").await?
    );
    has(
        &with_status(400, request(&server, Method::DELETE, &cancel)).await?,
        "force=true",
    )?;
    server.flush().await?;
    server.compact().await?;
    // The compactor may have closed the delete already. Remove the delete, so that it cannot hide
    // lines still stored.
    send(request(
        &server,
        Method::DELETE,
        &format!("{cancel}&force=true"),
    ))
    .await?;
    equal(get(&server, "delete").await?, json!([]))?;
    shows(&server, &KEPT).await?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delete_removes_no_more_than_was_meant() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    push(
        &server,
        &[
            (ago(9), "status=200"),
            (ago(8), "status=-"),
            (ago(7), "status=503"),
        ],
    )
    .await?;
    let delete = |params: &str| {
        request(
            &server,
            Method::POST,
            &format!("delete?query={SHOP}{params}"),
        )
    };
    has(
        &with_status(400, delete("&start=1798194960000")).await?,
        "Unix seconds",
    )?;
    has(
        &with_status(400, delete("&start=1&cancel_period=10y")).await?,
        "24h",
    )?;
    has(
        &with_status(400, delete("&start=1").header("x-scope-orgid", "a|b")).await?,
        "one tenant",
    )?;
    with_status(204, delete("| json | logfmt | status >= 500&start=1")).await?;
    equal(find(&server, SHOP).await?, ["status=200", "status=-"])?;
    server.stop().await
}
