//! Attributes whose values have several types.

use arrow_array::cast::AsArray;
use bonghwa_model::Value::{self, Bool, Double, Int, Str};
use bonghwa_model::{Signal, TenantSet};
use futures::StreamExt;

use super::cluster::Cluster;
use super::data::{self, Log};
use super::{rows, table};
use crate::Mixed;

const ODD: i64 = (1 << 53) + 1;

fn record(second: i64, values: [Value; 3]) -> Log {
    let attributes = ["took", "ok", "id"].into_iter().zip(values).collect();
    Log {
        time: data::START + second * data::SECOND,
        attributes,
        ..Default::default()
    }
}

async fn shop() -> Cluster {
    let cluster = Cluster::start().await;
    cluster.append(data::logs(
        "shop",
        &[
            record(0, [Int(9), Bool(true), Int(ODD)]),
            record(1, [Int(120), Bool(false), Int(ODD - 1)]),
        ],
    ));
    cluster
}

fn mail(cluster: &Cluster) {
    cluster.append(data::logs(
        "mail",
        &[record(
            9,
            [Str("12ms".into()), Str("maybe".into()), Double(0.5)],
        )],
    ));
}

#[tokio::test]
async fn a_record_that_is_not_selected_changes_nothing() {
    let (clean, cluster) = (shop().await, shop().await);
    mail(&cluster);
    let early = format!(
        "time < to_timestamp_nanos({})",
        data::START + 5 * data::SECOND
    );
    for _ in ["tail", "block"] {
        for filter in [
            "service_name = 'shop'",
            "upper(service_name) <> 'MAIL'",
            &early,
        ] {
            for query in [
                r#"SELECT max(attributes['took']), min("took"), sum("took"), avg("took"), sum("id") FROM @"#,
                r#"SELECT "took" / 2, abs("took"), round("took"), coalesce("took", 0), -"took" FROM @ ORDER BY "took""#,
                r#"SELECT "id", arrow_typeof("id"), arrow_typeof("ok") FROM @ AND "ok" = true"#,
                r#"SELECT "took" FROM @ AND NOT "ok""#,
                r#"SELECT "id", count(*) FROM @ GROUP BY 1 ORDER BY 1"#,
                r#"WITH t AS (SELECT "took" AS x FROM @) SELECT max(x) - min(x), sum(x) FROM t"#,
                r#"SELECT greatest("took", 10), to_timestamp("took"), to_hex("took"), "took" & 1 FROM @ ORDER BY 1"#,
            ] {
                let query = query.replace('@', &format!("logs WHERE {filter}"));
                assert_eq!(
                    table(&cluster, &query).await,
                    Ok(table(&clean, &query).await.unwrap()),
                    "{query}"
                );
            }
        }
        cluster.flush(Signal::Logs, true).await;
    }
}

#[tokio::test]
async fn selected_values_keep_their_own_types() {
    let cluster = shop().await;
    mail(&cluster);
    for _ in ["tail", "block"] {
        for (query, expected) in [
            ("SELECT @ FROM logs ORDER BY 1", "9, 120, 12ms"),
            (
                "SELECT DISTINCT @ AS t FROM logs ORDER BY t DESC LIMIT 2",
                "12ms, 120",
            ),
            (
                "SELECT min(@), max(@) FROM logs GROUP BY service_name ORDER BY 2",
                "9 | 120, 12ms | 12ms",
            ),
            (
                "SELECT service_name FROM logs GROUP BY 1 HAVING max(@) > 100",
                "shop",
            ),
            (
                "SELECT s FROM (SELECT service_name s, max(@) m FROM logs GROUP BY 1) WHERE m > 100",
                "shop",
            ),
            (
                "SELECT max(@) - min(@) AS d FROM logs GROUP BY service_name ORDER BY d",
                "111.0, NULL",
            ),
            (
                "SELECT max(@) FROM (SELECT * FROM logs) WHERE service_name = 'shop'",
                "120",
            ),
            (
                "SELECT upper(@) || length(@), count(*) FROM logs GROUP BY 1 ORDER BY 1",
                "1203 | 1, 12MS4 | 1, 91 | 1",
            ),
            (
                "SELECT @, count(*) FROM logs GROUP BY ROLLUP (@) ORDER BY 1",
                "9 | 1, 120 | 1, 12ms | 1, NULL | 3",
            ),
            (
                "SELECT array_agg(@ ORDER BY @), count(DISTINCT @) FROM logs",
                "[9, 120, 12ms] | 3",
            ),
            (
                "SELECT lag(@) OVER (ORDER BY @) FROM logs ORDER BY 1",
                "9, 120, NULL",
            ),
            (
                "SELECT coalesce(@, 'none'), CASE WHEN \"ok\" THEN @ END FROM logs ORDER BY 1 LIMIT 1",
                "9 | 9",
            ),
            (
                "SELECT 'a' AS x UNION SELECT @ FROM logs ORDER BY 1",
                "9, 120, 12ms, a",
            ),
            (
                "SELECT concat(y, '!') FROM (SELECT @ FROM logs) t(y) ORDER BY y",
                "9!, 120!, 12ms!",
            ),
            (
                "SELECT DISTINCT ON (service_name) @ FROM logs ORDER BY service_name, @",
                "12ms, 9",
            ),
            (
                "SELECT a FROM (SELECT @ a FROM logs) x JOIN (SELECT '120' a) y USING (a)",
                "120",
            ),
            ("SELECT @ FROM logs INTERSECT SELECT '120'", "120"),
            (
                "SELECT @ AS a FROM logs EXCEPT SELECT '120' ORDER BY 1",
                "9, 12ms",
            ),
            (
                "SELECT max(CASE service_name WHEN 'shop' THEN @ END) FROM logs",
                "120",
            ),
            (
                "SELECT max(CASE @ WHEN '12ms' THEN NULL ELSE @ END) FROM logs",
                "120",
            ),
            (
                "SELECT array_agg(DISTINCT @ ORDER BY @) FROM logs",
                "[120, 12ms, 9]",
            ),
            (
                "SELECT count(*) FROM logs WHERE upper(service_name) = 'SHOP' AND @ <> service_name",
                "2",
            ),
            (
                "SELECT grouping(upper(@)) AS g FROM logs GROUP BY CUBE (upper(@)) ORDER BY g",
                "0, 0, 0, 1",
            ),
            (
                "SELECT grouping(@) AS g FROM logs GROUP BY ROLLUP (@) ORDER BY g",
                "0, 0, 0, 1",
            ),
            ("SELECT (SELECT min(@) FROM logs)", "9"),
            ("SELECT 1 WHERE '120' IN (SELECT @ FROM logs)", "1"),
            (
                "SELECT @ FROM logs WHERE @ = (SELECT min(@) FROM logs)",
                "9",
            ),
            (
                "SELECT @ FROM logs WHERE @ LIKE '12%' ORDER BY 1",
                "120, 12ms",
            ),
            ("SELECT @ FROM logs WHERE @ = '12ms'", "12ms"),
            (
                "SELECT count(*) FROM logs WHERE service_name = 'shop' AND @ <> '12ms'",
                "2",
            ),
            (
                "SELECT count(*) FROM logs WHERE service_name = 'shop' AND @ LIKE '1%'",
                "1",
            ),
            ("SELECT @ FROM logs WHERE \"ok\" = true", "9"),
            ("SELECT @ FROM logs WHERE \"ok\"", "9"),
            ("SELECT @ FROM logs WHERE \"id\" = 9007199254740993", "9"),
            (
                "SELECT \"id\" FROM logs ORDER BY 1",
                "0.5, 9007199254740992, 9007199254740993",
            ),
        ] {
            assert_eq!(
                rows(&cluster, &query.replace('@', "attributes['took']"))
                    .await
                    .join(", "),
                expected,
                "{query}"
            );
        }
        cluster.flush(Signal::Logs, true).await;
    }
    let answer = cluster
        .engine
        .sql_with(
            &TenantSet::default(),
            "SELECT \"took\" FROM logs ORDER BY 1",
            Mixed::AsJson,
        )
        .await;
    let batch = answer.unwrap().stream.next().await.unwrap().unwrap();
    assert_eq!(
        Vec::from_iter(batch.column(0).as_string::<i32>().iter().flatten()),
        ["9", "120", "\"12ms\""]
    );
}
