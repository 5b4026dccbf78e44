//! Runs the cases of `tests/traceql`. Its README describes the format.

use anyhow::{Context, Result, bail, ensure};
use bonghwa_testkit::{Server, Store};
use serde_json::{Value, json};

use super::notation::{Fields, fields, request, trace_of, words};
use super::{STATES, ask, base_time, items, move_to, send, text};

const SEARCH: &str = "/api/search";
const RANGE: &str = "/api/metrics/query_range";
const INSTANT: &str = "/api/metrics/query";

/// The length of the time range of every query, in seconds.
const WINDOW: i64 = 180;

/// A command of the corpus, with its indented rows.
struct Case {
    place: String,
    tenant: String,
    command: String,
    argument: String,
    rows: Vec<String>,
}

/// One trace, spanset, span or series of a result.
struct Row {
    fields: Fields,
    /// Ids or sample values.
    values: Vec<String>,
}

fn cases() -> Result<Vec<Case>> {
    let (mut cases, mut tenants) = (Vec::<Case>::new(), 0);
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/traceql"))? {
        let Some(file) = Some(file?).filter(|file| file.file_name() != "README.md") else {
            continue;
        };
        for (number, line) in (1..).zip(std::fs::read_to_string(file.path())?.lines()) {
            if let Some(row) = line.strip_prefix("  ") {
                cases
                    .last_mut()
                    .context("a row has no command")?
                    .rows
                    .push(row.into());
            } else if line == "load" {
                tenants += 1;
            } else if !line.is_empty() && !line.starts_with('#') {
                let ([command], argument) = words(line);
                cases.push(Case {
                    place: format!("{}:{number}", file.file_name().display()),
                    tenant: format!("t{tenants}"),
                    command: command.into(),
                    argument: argument.into(),
                    rows: vec![],
                });
            }
        }
    }
    Ok(cases)
}

impl Row {
    fn parse(row: &str) -> Result<Self> {
        let (inside, values) = row
            .strip_prefix('{')
            .and_then(|row| row.rsplit_once('}'))
            .unwrap_or(("", row));
        Ok(Self {
            fields: fields(inside)?,
            values: values.split_whitespace().map(String::from).collect(),
        })
    }

    fn shown(&self) -> String {
        let fields = Vec::from_iter(
            self.fields
                .iter()
                .map(|(key, value)| format!("{key}={value}")),
        );
        format!("{{{}}} {}", fields.join(" "), self.values.join(" "))
    }

    fn matches(&self, expected: &Row, is_series: bool) -> bool {
        let has_fields = expected
            .fields
            .iter()
            .all(|(key, value)| same_value(self.fields.get(key).unwrap_or(&Value::Null), value));
        if !is_series {
            return has_fields && self.values == expected.values;
        }
        has_fields
            && self.fields.len() == expected.fields.len()
            && self.values.len() == expected.values.len()
            && self
                .values
                .iter()
                .zip(&expected.values)
                .all(|(got, expected)| same_sample(got, expected))
    }
}

fn close(got: f64, expected: f64) -> bool {
    (got - expected).abs() <= 1e-6 * expected.abs()
}

fn same_value(got: &Value, expected: &Value) -> bool {
    got.as_f64()
        .zip(expected.as_f64())
        .map_or(got == expected, |(got, expected)| close(got, expected))
}

fn same_sample(got: &str, expected: &str) -> bool {
    match (
        got.parse::<f64>(),
        expected.trim_start_matches('~').parse::<f64>(),
    ) {
        (Ok(got), Ok(exact)) if expected.starts_with('~') => (0.5..=2.0).contains(&(got / exact)),
        (Ok(got), Ok(exact)) => close(got, exact),
        _ => false,
    }
}

/// Converts a list of OTLP keys and values to plain JSON values.
fn plain(list: &Value) -> Fields {
    let value = |any: &Value| match text(&any["intValue"]).parse::<i64>() {
        Ok(integer) => json!(integer),
        Err(_) => any
            .as_object()
            .and_then(|any| any.values().next().cloned())
            .unwrap_or_default(),
    };
    let pairs = items(list).filter(|pair| pair["key"] != "__name__");
    pairs
        .map(|pair| (text(&pair["key"]).to_owned(), value(&pair["value"])))
        .collect()
}

/// Returns a row for each trace, spanset or span of a search result.
fn search_rows(command: &str, answer: &Value) -> Result<Vec<Row>> {
    let (mut traces, mut spansets, mut spans) = (Vec::new(), Vec::new(), Vec::new());
    for trace in items(&answer["traces"]) {
        let trace_id = text(&trace["traceID"]);
        ensure!(
            items(&trace["spanSets"]).next().is_some(),
            "a trace without spansets: {trace}"
        );
        for spanset in items(&trace["spanSets"]) {
            let mut ids = Vec::new();
            for span in items(&spanset["spans"]) {
                let id = text(&span["spanID"]).trim_start_matches('0');
                ensure!(
                    text(&span["spanID"]).len() == 16 && trace_of(id) == trace_id,
                    "a wrong id: {trace}"
                );
                spans.push(Row {
                    fields: plain(&span["attributes"]),
                    values: vec![id.into()],
                });
                ids.push(id.to_owned());
            }
            ensure!(
                spanset["matched"] == ids.len(),
                "a wrong `matched`: {spanset}"
            );
            ids.sort();
            spansets.push(Row {
                fields: plain(&spanset["attributes"]),
                values: ids,
            });
        }
        let summary = ["rootServiceName", "rootTraceName", "durationMs"]
            .map(|key| (key.to_owned(), trace[key].clone()));
        traces.push(Row {
            fields: summary.into(),
            values: vec![trace_id.into()],
        });
    }
    Ok(match command {
        "traces" => traces,
        "spans" => spans,
        _ => spansets,
    })
}

/// Returns a row for each series that has a value other than 0. An instant query has no step.
fn series_rows(answer: &Value, base: i64, step: Option<i64>) -> Result<Vec<Row>> {
    let value = |sample: &Value| sample.get("value").map_or("0".into(), Value::to_string);
    let mut rows = Vec::new();
    for series in items(&answer["series"]) {
        let mut values = vec![value(series)];
        if let Some(step) = step {
            values = vec!["0".to_owned(); (WINDOW / step) as usize];
            for sample in items(&series["samples"]) {
                let millis = text(&sample["timestampMs"])
                    .parse::<i64>()
                    .context("timestampMs")?
                    - base * 1000;
                ensure!(
                    millis % (step * 1000) == 0,
                    "a sample between two steps: {sample}"
                );
                if (1..=WINDOW * 1000).contains(&millis) {
                    values[(millis / 1000 / step - 1) as usize] = value(sample);
                }
            }
        }
        if !values.iter().all(|value| same_sample(value, "0")) {
            rows.push(Row {
                fields: plain(&series["labels"]),
                values,
            });
        }
    }
    Ok(rows)
}

impl Case {
    async fn check(&self, server: &Server, base: i64) -> Result<()> {
        let (step, query) = match words::<1>(&self.argument) {
            ([step], query) if self.command == "range" => (step.parse::<i64>()?, query),
            _ => (60, self.argument.as_str()),
        };
        let query: String = query
            .strip_prefix('`')
            .map_or(Ok(query.into()), serde_json::from_str)?;
        let is_metrics = ["rate(", "_over_time(", "compare("]
            .iter()
            .any(|function| query.contains(*function));
        let path = match self.command.as_str() {
            "valid" | "invalid" if is_metrics => RANGE,
            "valid" | "invalid" | "find" | "spans" | "traces" => SEARCH,
            "range" => RANGE,
            "instant" | "includes" => INSTANT,
            other => bail!("the unknown command {other}"),
        };
        let mut parameters = vec![
            ("q", query),
            ("start", base.to_string()),
            ("end", (base + WINDOW).to_string()),
        ];
        match path {
            SEARCH => parameters.extend(["limit", "spss"].map(|name| (name, "1000".to_owned()))),
            RANGE => parameters.push(("step", format!("{step}s"))),
            _ => {}
        }
        let (status, body) = ask(server, &self.tenant, path, &parameters).await?;
        let expected_status = if self.command == "invalid" { 400 } else { 200 };
        ensure!(
            status == expected_status,
            "status {status} instead of {expected_status}: {body:.200}"
        );
        if matches!(self.command.as_str(), "valid" | "invalid") {
            return Ok(());
        }
        let answer: Value = serde_json::from_str(&body)?;
        let got = match path {
            SEARCH => search_rows(&self.command, &answer)?,
            _ => series_rows(&answer, base, (path == RANGE).then_some(step))?,
        };
        ensure!(
            self.expects(&got, path != SEARCH)?,
            "[{}]",
            Vec::from_iter(got.iter().map(Row::shown)).join("; ")
        );
        Ok(())
    }

    fn expects(&self, got: &[Row], is_series: bool) -> Result<bool> {
        let mut left = Vec::from_iter(got);
        for row in &self.rows {
            let expected = Row::parse(row)?;
            let found = left
                .iter()
                .position(|got| got.matches(&expected, is_series));
            let Some(at) = found.filter(|at| *at == 0 || self.command != "traces") else {
                return Ok(false);
            };
            left.remove(at);
        }
        Ok(left.is_empty() || self.command == "includes")
    }
}

#[tokio::test]
async fn all_cases_hold() -> Result<()> {
    let (server, base) = (Server::start(Store::Local).await?, base_time()?);
    let (services, queries): (Vec<_>, Vec<_>) = cases()?
        .into_iter()
        .partition(|case| case.command == "service");
    let [valid, invalid] =
        ["valid", "invalid"].map(|name| queries.iter().filter(|case| case.command == name).count());
    assert!(valid >= 320 && invalid >= 130 && queries.len() - valid - invalid >= 330);
    for Case {
        place,
        tenant,
        argument,
        rows,
        ..
    } in services
    {
        let body = request(&argument, &rows, base).context(place.clone())?;
        send(&server, &tenant, &body).await.context(place)?;
    }
    for state in STATES {
        move_to(&server, state).await?;
        let mut failed = Vec::new();
        for case @ Case {
            place,
            command,
            argument,
            rows,
            ..
        } in &queries
        {
            if let Err(got) = case.check(&server, base).await {
                failed.push(format!(
                    "{place}: {command} {argument}\n  expected [{}]\n  got {got:#}",
                    rows.join("; ")
                ));
            }
        }
        assert!(
            failed.is_empty(),
            "{} cases fail in the state {state}:\n{}",
            failed.len(),
            failed.join("\n")
        );
    }
    Ok(())
}
