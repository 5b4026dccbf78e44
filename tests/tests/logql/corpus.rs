//! Runs the cases of `tests/logql`. Its README describes the format.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Server, Store};
use serde_json::{Value, json};

use super::{SECOND, STATES, ask, base_time, items, move_to, send, text};

type Labels = BTreeMap<String, String>;

/// A command of the corpus, with its indented rows.
struct Case {
    place: String,
    tenant: String,
    command: String,
    argument: String,
    rows: Vec<String>,
}

fn cases() -> Result<Vec<Case>> {
    let (mut cases, mut tenants) = (Vec::<Case>::new(), 0);
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/logql"))? {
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
                let ((command, argument), place) = (
                    word(line),
                    format!("{}:{number}", file.file_name().display()),
                );
                cases.push(Case {
                    place,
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

fn word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

fn unquoted(text: &str) -> Result<String> {
    Ok(text
        .strip_prefix('`')
        .map_or(Ok(text.into()), serde_json::from_str)?)
}

fn nanos(seconds: &str) -> Result<i64> {
    Ok((seconds.parse::<f64>()? * 1e9).round() as i64)
}

/// Reads `{name="value", ...}`, and returns the text after it too.
fn labels(text: &str) -> Result<(Labels, &str)> {
    let (mut labels, mut rest) = (Labels::new(), &text[1..]);
    while !rest.starts_with('}') {
        let (name, after) = rest.split_once('=').context("a label has no value")?;
        let mut values = serde_json::Deserializer::from_str(after).into_iter();
        labels.insert(name.into(), values.next().context("a label has no value")??);
        rest = after[values.byte_offset()..].trim_start_matches([',', ' ']);
    }
    Ok((labels, word(rest).1))
}

fn same_labels(got: &Value, expected: &Labels) -> bool {
    let counts = |(name, value): &(&String, &Value)| {
        expected.contains_key(*name)
            || *value != ""
                && !["service_name", "detected_level", "__error_details__"].contains(&name.as_str())
    };
    let got = got.as_object().into_iter().flatten().filter(counts);
    Labels::from_iter(got.map(|(name, value)| (name.clone(), text(value).into()))) == *expected
}

fn same_number(got: &str, expected: &str) -> bool {
    got == expected
        || matches!((got.parse::<f64>(), expected.parse::<f64>()), (Ok(a), Ok(b)) if (a / b - 1.0).abs() <= 1e-6 || a == b)
}

impl Case {
    async fn push(&self, server: &Server, base: i64) -> Result<()> {
        let entry = |row: &String| {
            let (time, rest) = word(row);
            let (metadata, line) = if rest.starts_with("+{") {
                labels(&rest[1..])?
            } else {
                (Labels::new(), rest)
            };
            Ok(json!([
                (base + nanos(time)?).to_string(),
                unquoted(line)?,
                metadata
            ]))
        };
        let values: Vec<Value> = self.rows.iter().map(entry).collect::<Result<_>>()?;
        let push =
            json!({ "streams": [{ "stream": labels(&self.argument)?.0, "values": values }] });
        send(server, &self.tenant, "/loki/api/v1/push", &push).await
    }

    async fn check(&self, server: &Server, base: i64) -> Result<()> {
        let (path, [start, end, step], query) = match (
            &*self.command,
            &Vec::from_iter(self.argument.splitn(4, ' '))[..],
        ) {
            ("range", &[start, end, step, query]) => ("query_range", [start, end, step], query),
            ("instant" | "ordered", &[time, ..]) => {
                ("query", [time, time, "1"], word(&self.argument).1)
            }
            _ => ("query_range", ["0", "3600", "10"], &*self.argument),
        };
        let (start, end) = (base + nanos(start)?, base + nanos(end)?);
        let mut form = vec![("query", unquoted(query)?), ("step", step.into())];
        form.extend(
            [("start", start), ("end", end), ("time", end)]
                .map(|(name, time)| (name, time.to_string())),
        );
        let (status, body) = ask(server, &self.tenant, path, &form).await?;
        if self.command == "fail" {
            ensure!(
                status == 400 && body.contains(&self.rows.concat()),
                "{status} {body:.200}"
            );
            return Ok(());
        }
        ensure!(status == 200, "{status} {body}");
        let data = &serde_json::from_str::<Value>(&body)?["data"];
        let steps = Vec::from_iter((start..=end).step_by(nanos(step)? as usize));
        let holds = match text(&data["resultType"]) {
            "streams" => self.has_lines(&data["result"], base)?,
            "scalar" => self.has_series(&json!([{ "value": data["result"] }]), &steps)?,
            _ => self.has_series(&data["result"], &steps)?,
        };
        ensure!(holds, "{}", data["result"]);
        Ok(())
    }

    fn has_lines(&self, streams: &Value, base: i64) -> Result<bool> {
        let mut lines = Vec::new();
        for (stream, entry) in
            items(streams).flat_map(|s| items(&s["values"]).map(move |entry| (s, entry)))
        {
            lines.push((
                text(&entry[0]).parse::<i64>()? - base,
                text(&entry[1]),
                &stream["stream"],
            ));
        }
        lines.sort_by_key(|line| line.0);
        let expected = Vec::from_iter(
            self.rows
                .iter()
                .flat_map(|row| row.split(|c| c == ' ' && self.command == "times")),
        );
        let mut holds = lines.len() == expected.len();
        for ((time, line, stream), expected) in lines.into_iter().zip(expected) {
            holds &= match &*self.command {
                "times" => time == nanos(expected)?,
                "lines" => line == unquoted(expected)?,
                _ => same_labels(stream, &labels(expected)?.0),
            };
        }
        Ok(holds)
    }

    fn has_series(&self, series: &Value, steps: &[i64]) -> Result<bool> {
        let mut left = Vec::from_iter(items(series));
        for row in &self.rows {
            let (labels, values) = labels(row)?;
            let expected = Vec::from_iter(
                steps
                    .iter()
                    .zip(values.split_whitespace())
                    .filter(|(_, value)| *value != "_"),
            );
            let fits = |one: &&Value| {
                let points = Vec::from_iter(items(&one["values"]).chain(one.get("value")));
                let is_at = |point: &Value, time: i64| {
                    point[0]
                        .as_f64()
                        .is_some_and(|at| (at - time as f64 / SECOND as f64).abs() < 1e-4)
                };
                same_labels(&one["metric"], &labels)
                    && points.len() == expected.len()
                    && points.iter().zip(&expected).all(|(got, (time, value))| {
                        is_at(got, **time) && same_number(text(&got[1]), value)
                    })
            };
            let Some(at) = left
                .iter()
                .position(fits)
                .filter(|at| *at == 0 || self.command != "ordered")
            else {
                return Ok(false);
            };
            left.remove(at);
        }
        Ok(left.is_empty())
    }
}

#[tokio::test]
async fn all_cases_hold() -> Result<()> {
    let (server, base) = (Server::start(Store::Local).await?, base_time()?);
    let (streams, queries): (Vec<_>, Vec<_>) = cases()?
        .into_iter()
        .partition(|case| case.command == "stream");
    assert!(queries.len() >= 900);
    for stream in streams {
        stream.push(&server, base).await.context(stream.place)?;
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
            let wrong = case.check(&server, base).await.err();
            failed.extend(wrong.map(|got| {
                format!("{place}: {command} {argument}\n  expected {rows:?}\n  got {got:#}")
            }));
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
