//! Tests paging through log lines with a cursor.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn lines_of_one_time_keep_their_arrival_order() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let time = ago(3 * 3600);
    // The texts are not in alphabetical order. Lines with equal timestamps are spread over pushes,
    // blocks and pages.
    let sent = Vec::from_iter((0..100).map(|n| (time + n / 45, format!("line {}", n * 37 % 100))));
    for (number, lines) in sent.chunks(20).enumerate() {
        push(&server, lines).await?;
        if number % 2 == 1 {
            server.flush().await?;
        }
    }
    let expected = Vec::from_iter(sent.into_iter().map(|(_, line)| line));
    for state in ["blocks and tail", "compacted"] {
        for limit in [7, 50, 1000] {
            equal(&read(&server, "forward", limit).await?, &expected).context(state)?;
            let backward = read(&server, "backward", limit).await?;
            equal(&Vec::from_iter(backward.into_iter().rev()), &expected).context(state)?;
        }
        server.flush().await?;
        server.compact().await?;
    }
    server.stop().await
}

async fn read(server: &Server, direction: &str, limit: usize) -> Result<Vec<String>> {
    let (mut found, mut cursor) = (Vec::new(), String::new());
    for page in 1..20 {
        let target = format!(
            "query_range?query={SHOP}&since=6h&direction={direction}&limit={limit}{cursor}"
        );
        let answer = get(server, &target).await?;
        found.extend(
            items(&answer["data"]["result"][0]["values"]).map(|entry| text(&entry[1]).to_owned()),
        );
        let Some(next) = answer["cursor"].as_str() else {
            return Ok(found);
        };
        equal(found.len(), page * limit)?;
        cursor = format!("&cursor={next}");
    }
    bail!("the pages do not end")
}

#[tokio::test(flavor = "multi_thread")]
async fn context_centres_on_the_match_among_lines_of_one_time() -> Result<()> {
    let (mut server, time) = (Server::start(Store::Local).await?, ago(5));
    push(
        &server,
        &Vec::from_iter((0..9).map(|n| (time, format!("line {n}")))),
    )
    .await?;
    let answer = get(&server, &format!("context?query={SHOP} |= `3`&limit=1")).await?;
    equal(
        lines(&answer["data"]["result"]),
        ["line 2", "line 3", "line 4"],
    )?;
    server.stop().await
}
