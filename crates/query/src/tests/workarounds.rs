//! Tests queries that DataFusion gets wrong without our workarounds.

use super::cluster::Cluster;
use super::rows;

#[tokio::test]
async fn the_answers_are_those_of_standard_sql() {
    let cluster = Cluster::start().await;
    let tables = "WITH t(x, g) AS (VALUES (1, 1), (NULL, 1), (2, 2), (6, 2)), u(y, g) AS (VALUES (3, 1), (4, 2), (NULL, 2), (NULL, 3))";
    for (query, expected) in [
        (
            "SELECT 1 WHERE 3 NOT IN (SELECT x FROM (VALUES (1), (NULL)) AS v(x))",
            "",
        ),
        ("SELECT 1 WHERE NOT (3 IN (SELECT x FROM t))", ""),
        ("SELECT 1 WHERE 3 NOT IN (SELECT x FROM t WHERE g = 2)", "1"),
        ("SELECT 1 WHERE 2 NOT IN (SELECT x FROM t WHERE g = 2)", ""),
        ("SELECT 1 WHERE (3 IN (SELECT x FROM t)) IS NULL", "1"),
        ("SELECT 1 WHERE 3 <> ALL (SELECT x FROM t)", ""),
        ("SELECT y FROM u WHERE y NOT IN (SELECT x FROM t)", ""),
        (
            "SELECT y FROM u WHERE y + 2 NOT IN (SELECT x FROM t WHERE g = 2)",
            "3",
        ),
        (
            "SELECT y FROM u WHERE y = 4 OR y NOT IN (SELECT x FROM t)",
            "4",
        ),
        (
            "SELECT y, g FROM u WHERE y NOT IN (SELECT x FROM t WHERE t.g = u.g) ORDER BY g",
            "4 | 2, NULL | 3",
        ),
        (
            "SELECT g FROM u GROUP BY g HAVING max(y) NOT IN (SELECT x FROM t)",
            "",
        ),
        (
            "SELECT avg(x ORDER BY g), sum(x ORDER BY x) FROM t GROUP BY g ORDER BY g",
            "1.0 | 1, 4.0 | 8",
        ),
        (
            "SELECT array_agg(x ORDER BY x DESC) FROM t WHERE g = 2 GROUP BY g",
            "[6, 2]",
        ),
        (
            "SELECT max(x) - min(x) FROM t GROUP BY g ORDER BY 1 DESC",
            "4, 0",
        ),
        (
            "SELECT max(x) AS x, avg(x) FROM t GROUP BY g ORDER BY 2 DESC",
            "6 | 4.0, 1 | 1.0",
        ),
        (
            "SELECT y FROM u JOIN t ON t.g = u.g AND 3 NOT IN (SELECT x FROM t)",
            "",
        ),
    ] {
        assert_eq!(
            rows(&cluster, &format!("{tables} {query}"))
                .await
                .join(", "),
            expected,
            "{query}"
        );
    }
}
