//! Searches that need several rounds, broken traces, and huge queries.

use bonghwa_testkit::Store;

use super::*;

#[tokio::test]
async fn the_first_traces_are_found_wherever_their_spans_are() -> Result<()> {
    let (server, base) = (Server::start(Store::Local).await?, base_time()?);
    // Ten roots share each start. The children arrive later, and their starts are in another order.
    let (all, duration) = (1..3_000, |n: i64| n * 37 % 1_000);
    let roots = Vec::from_iter(all.clone().map(|n| format!("{n}1 - {} 1 root rare={}", n / 10, n % 401 == 0)));
    for some in roots.chunks(1_000) {
        load(&server, "shop", some, base).await?;
        server.flush().await?;
    }
    load(
        &server,
        "bank",
        &Vec::from_iter(all.clone().map(|n| format!("{n}2 {n}1 {} 1 child", n / 10 + duration(n)))),
        base,
    )
    .await?;
    for state in STATES {
        move_to(&server, state).await?;
        assert_eq!(found(&server, "q={name=`child`};limit=3").await?, ["2999", "2998", "2997"], "{state}");
        assert_eq!(found(&server, "q={.rare} > {name=`child`};limit=2").await?, ["2807", "2406"], "{state}");
        assert_eq!(found(&server, "sort=duration;limit=3").await?, ["2027", "1027", "27"], "{state}");
        let counted = get(&server, "/api/metrics/query?since=6h;q={name=`root`} >> {} | count_over_time()").await?;
        assert_eq!(counted["series"][0]["value"], 2_999.0, "{state}");
    }
    Ok(())
}

#[tokio::test]
async fn cycles_orphans_and_huge_queries_are_answered() -> Result<()> {
    let server = Server::start(Store::Local).await?;
    let rows = [
        "11 12 1 1 a",
        "12 11 2 1 b",
        "21 21 3 1 own",
        "31 3f 4 1 orphan",
        "32 31 5 1 c",
        "41 - 6 1 twice",
        "41 - 6 2 twice",
    ];
    load(&server, "shop", &rows, base_time()?).await?;
    for (query, expected) in
        [("{}", "4321"), ("{} >> {}", "31"), ("{nestedSetParent = -1}", "4"), ("count() = 2", "431")]
    {
        assert_eq!(found(&server, &format!("q={query}")).await?.concat(), expected, "{query}");
    }
    for depth in [30, 600, 3_000] {
        let nest = |open: &str, core: &str, close: &str| [&open.repeat(depth), core, &close.repeat(depth)].concat();
        let filters = [nest("(", ".a", ")"), nest("!", ".a", ""), nest("", ".a", "||.a"), nest("", "1=.a", "^2")];
        for query in filters
            .map(|filter| format!("{{{filter}}}"))
            .into_iter()
            .chain([nest("(", "{}", ")"), nest("", "{}", ">{}")])
        {
            let (status, body) =
                ask(&server, "default", "/api/search", &[("q", query), ("since", "6h".into())]).await?;
            assert!(status == 200 && depth < 3_000 || status == 400 && depth > 30, "{depth}: {status} {body}");
        }
    }
    Ok(())
}
