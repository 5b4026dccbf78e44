//! Random queries over enough OTLP records for several granules. The answers are compared with a
//! plain filter over all records, so no index, pushdown or early stop may change them.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Server, Store, seed};
use rand::Rng;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use super::{SECOND, STATES, ask, base_time, items, move_to, send, text};

const RECORDS: usize = 50_000;
const SECONDS: i64 = 1_000;

struct Record {
    time: i64,
    service: &'static str,
    pod: u32,
    is_error: bool,
    order: u32,
    user: u32,
    body: String,
}

type Test<'a> = Box<dyn Fn(&Record) -> bool + 'a>;

impl Record {
    fn new(rng: &mut StdRng, time: i64) -> Self {
        let (id, user) = (rng.random::<u64>(), rng.random_range(10_000..10_300));
        let body = match rng.random_range(0..3) {
            0 => json!({ "id": format!("{id:016x}"), "user": user, "cart": { "size": user % 7 } })
                .to_string(),
            1 => format!(
                "id={id:016X} user={user} msg=\"Größe 결제 300\u{212a}\" cart.size={}",
                user % 7
            ),
            _ => format!("Order {id:016x} was placed"),
        };
        let service = ["cart", "shop", "shop", "pay"][rng.random_range(0..4)];
        Record {
            time,
            service,
            pod: rng.random_range(0..5),
            is_error: rng.random_bool(0.1),
            order: rng.random(),
            user,
            body,
        }
    }

    /// Encodes the record as OTLP. Attributes vary in type and spelling, and one is too rare to get
    /// its own column.
    fn otlp(&self) -> Value {
        let string =
            |key: &str, value: String| json!({ "key": key, "value": { "stringValue": value } });
        let mut attributes = vec![
            json!({ "key": "order", "value": { "intValue": self.order } }),
            string(
                if self.service == "pay" {
                    "cart.id"
                } else {
                    "cart_id"
                },
                format!("c-{}", self.order % 9_000),
            ),
        ];
        attributes.extend((self.user < 10_005).then(|| string("rare", self.user.to_string())));
        let record = json!({
            "timeUnixNano": self.time.to_string(),
            "severityNumber": if self.is_error { 17 } else { 9 },
            "traceId": format!("{:032x}", self.order),
            "body": { "stringValue": self.body },
            "attributes": attributes,
        });
        let resource = [
            string("service.name", self.service.into()),
            string("k8s.pod.name", format!("p{}", self.pod)),
        ];
        json!({ "resource": { "attributes": resource }, "scopeLogs": [{ "logRecords": [record] }] })
    }

    /// Returns a random LogQL stage built from this record's values, and the equivalent filter in
    /// Rust.
    fn stage(&self, rng: &mut StdRng) -> (String, Test<'_>) {
        let Record {
            order, user, body, ..
        } = self;
        let part: String = body
            .chars()
            .skip(rng.random_range(0..body.chars().count()))
            .take(rng.random_range(1..14))
            .collect();
        let lower = part.to_lowercase();
        match rng.random_range(0..12) {
            0 => (
                format!("|= `{part}`"),
                Box::new(move |r| r.body.contains(&part)),
            ),
            1 => (
                format!("!= `{part}`"),
                Box::new(move |r| !r.body.contains(&part)),
            ),
            2 => (
                format!("|= `nowhere` or `{part}`"),
                Box::new(move |r| r.body.contains(&part)),
            ),
            3 => (
                format!(r"|~ `(?i)\Q{lower}\E|nowhere`"),
                Box::new(move |r| r.body.to_lowercase().contains(&lower)),
            ),
            4 => (
                format!("| order=`{order}`"),
                Box::new(|r| r.order == *order),
            ),
            5 => (
                format!("| cart_id=`c-{}`", order % 9_000),
                Box::new(|r| r.order % 9_000 == *order % 9_000),
            ),
            6 => (
                format!("| trace_id=`{order:032x}`"),
                Box::new(|r| r.order == *order),
            ),
            7 => (
                format!("| order >= {order} or rare=`10001`"),
                Box::new(|r| r.order >= *order || r.user == 10_001),
            ),
            8 => ("| detected_level=`error`".into(), Box::new(|r| r.is_error)),
            10 => (
                "| cart_size=`3`".into(),
                Box::new(|r| r.user % 7 == 3 && r.body.contains("size")),
            ),
            9 => ("| rare!=`10002`".into(), Box::new(|r| r.user != 10_002)),
            _ => (
                format!("| json | logfmt | drop __error__ | user=`{user}`"),
                Box::new(|r| r.user == *user && r.body.contains("user")),
            ),
        }
    }
}

async fn answer(server: &Server, form: &[(&str, String)]) -> Result<Value> {
    let (status, body) = ask(server, "default", "query_range", form).await?;
    ensure!(status == 200, "{form:?}: {body}");
    Ok(serde_json::from_str(&body)?)
}

/// Reads three pages of a query's result, and compares them with the expected records.
async fn check_lines(
    server: &Server,
    rng: &mut StdRng,
    query: &str,
    mut expected: Vec<&Record>,
    time: [i64; 2],
) -> Result<()> {
    let (limit, direction, mut cursor) = (
        rng.random_range(1..40),
        ["forward", "backward"][rng.random_range(0..2)],
        String::new(),
    );
    expected.retain(|record| (time[0]..time[1]).contains(&record.time));
    expected.sort_by_key(|record| (record.time, record.service));
    if direction == "backward" {
        expected.reverse();
    }
    for page in (0..3).take_while(|page| page * limit <= expected.len()) {
        let [start, end] = time.map(|time| time.to_string());
        let form = [
            ("query", query.into()),
            ("start", start),
            ("end", end),
            ("limit", limit.to_string()),
            ("direction", direction.into()),
            ("cursor", cursor),
        ];
        let answer = answer(server, &form).await?;
        let mut got = Vec::from_iter(
            items(&answer["data"]["result"])
                .flat_map(|s| items(&s["values"]))
                .map(|e| text(&e[1])),
        );
        let mut wanted = Vec::from_iter(
            expected
                .iter()
                .skip(page * limit)
                .take(limit)
                .map(|record| &*record.body),
        );
        got.sort();
        wanted.sort();
        assert_eq!(got, wanted, "{form:?}");
        cursor = text(&answer["cursor"]).into();
    }
    Ok(())
}

async fn check_series(
    server: &Server,
    rng: &mut StdRng,
    query: &str,
    selected: &[&Record],
    time: [i64; 2],
) -> Result<()> {
    let (range, step, of_bytes) = (
        rng.random_range(1..400),
        rng.random_range(60..300),
        rng.random(),
    );
    let function = if of_bytes {
        "bytes_over_time"
    } else {
        "count_over_time"
    };
    let query = format!("sum by (k8s_pod_name, detected_level) ({function}({query} [{range}s]))");
    let form = [
        ("query", query),
        ("start", time[0].to_string()),
        ("end", time[1].to_string()),
        ("step", step.to_string()),
    ];
    let (mut got, mut expected) = (BTreeMap::new(), BTreeMap::new());
    for at in (time[0]..=time[1]).step_by(step * SECOND as usize) {
        for record in selected
            .iter()
            .filter(|record| at - range * SECOND < record.time && record.time <= at)
        {
            let key = (
                format!("p{}", record.pod),
                record.is_error,
                Some(at / SECOND),
            );
            *expected.entry(key).or_default() += if of_bytes { record.body.len() } else { 1 };
        }
    }
    for series in items(&answer(server, &form).await?["data"]["result"]) {
        let (pod, level) = (
            text(&series["metric"]["k8s_pod_name"]),
            text(&series["metric"]["detected_level"]),
        );
        for point in items(&series["values"]) {
            got.insert(
                (pod.to_owned(), level == "error", point[0].as_i64()),
                text(&point[1]).parse::<usize>()?,
            );
        }
    }
    assert_eq!(got, expected, "{form:?}");
    Ok(())
}

/// Checks that a search for a part of an id skips granules, in LogQL and in SQL.
async fn check_needle(server: &Server, record: &Record, base: i64) -> Result<()> {
    let needle = &record.body[7..21];
    let query = format!("{{service_name=~`.+`}} |~ `(?i){}`", needle.to_uppercase());
    let stats =
        &answer(server, &[("query", query), ("start", base.to_string())]).await?["data"]["stats"];
    let kept = &stats["index"]["postFilterChunks"];
    assert_eq!(
        [
            &stats["summary"]["totalEntriesReturned"],
            &stats["index"]["totalChunks"]
        ],
        [1, 7],
        "{stats}"
    );
    assert!(kept == 1 || kept == 2, "{stats}");
    for filter in [
        "body LIKE '%@%'",
        "body ILIKE '%@%'",
        "body ~ '.@[^!]'",
        "regexp_like(body, '.@', 'i')",
    ] {
        let query = format!(
            "SELECT body FROM logs WHERE {}",
            filter.replace('@', needle)
        );
        let sql = async |query| {
            server
                .http()
                .post(server.url("/api/v1/sql"))
                .json(&json!({ "query": query }))
                .send()
                .await?
                .text()
                .await
        };
        let (plan, rows) = (sql(format!("EXPLAIN {query}")).await?, sql(query).await?);
        assert!(
            plan.contains(&format!("granules={kept}/7")) && rows.contains(needle),
            "{plan} {rows}"
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "tier slow"]
async fn answers_equal_a_plain_filter() -> Result<()> {
    let server = Server::start_with(
        Store::Local,
        &[("BONGHWA_DISTRIBUTOR__PROMOTE_LOG_FIELDS", "cart.size")],
    )
    .await?;
    let (rng, base) = (&mut seed::rng(21, 0), base_time()?);
    // Many records share a time, some lie one nanosecond after the edge of a window, and they
    // arrive out of order.
    let records = Vec::from_iter((0..RECORDS as i64).map(|n| {
        let second = n * SECONDS / RECORDS as i64 + rng.random_range(0..50);
        Record::new(rng, base + second * SECOND + n % 2)
    }));
    for (number, some) in records.chunks(RECORDS / 25).enumerate() {
        let request = json!({ "resourceLogs": Value::from_iter(some.iter().map(Record::otlp)) });
        send(&server, "default", "/v1/logs", &request).await?;
        if [0, 1, 2, 3, 4, 17].contains(&number) {
            server.flush().await?;
        }
    }
    for state in STATES {
        move_to(&server, state).await?;
        for _ in 0..50 {
            let like = &records[rng.random_range(0..RECORDS)];
            let (mut query, streams): (String, Test) = match rng.random_range(0..3) {
                0 => ("{service_name=~`.+`}".into(), Box::new(|_| true)),
                1 => (
                    format!("{{service_name=`{}`}}", like.service),
                    Box::new(|r| r.service == like.service),
                ),
                _ => (
                    format!("{{k8s_pod_name=`p{}`, service_name!=`pay`}}", like.pod),
                    Box::new(|r| r.pod == like.pod && r.service != "pay"),
                ),
            };
            let mut selected = Vec::from_iter(records.iter().filter(|record| streams(record)));
            for _ in 0..rng.random_range(0..3) {
                let (stage, test) = like.stage(rng);
                query = format!("{query} {stage}");
                selected.retain(|record| test(record));
            }
            let time = [-rng.random_range(0..SECONDS), rng.random_range(1..SECONDS)]
                .map(|s| (like.time / SECOND + s) * SECOND);
            check_series(&server, rng, &query, &selected, time).await?;
            check_lines(&server, rng, &query, selected, time).await?;
        }
    }
    let plain = records
        .iter()
        .skip(RECORDS / 2)
        .find(|record| record.body.starts_with("Order"));
    check_needle(&server, plain.context("no plain line")?, base).await
}
