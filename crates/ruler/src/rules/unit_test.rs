//! Runs a unit test file of `promtool test rules` through the ruler's own evaluation.

use std::collections::BTreeMap;
use std::path::Path;

use bonghwa_alerting::Labels;
use bonghwa_promconfig::read::read;
use bonghwa_promconfig::values::flag;
use bonghwa_promconfig::{Span, file, yaml};
use bonghwa_promql::notation::{Item, parse_labels, parse_values};
use bonghwa_timeseries::{self as promql, Point, Sample};
use serde::Deserialize;

use super::test_series::TestSeries;
use super::{Evaluation, GroupSpec, Rule, RuleFile, language};
use crate::MINUTE;
use crate::error::{Result, RulerError};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    rule_files: Vec<String>,
    evaluation_interval: Option<Span>,
    group_eval_order: Vec<String>,
    #[serde(deserialize_with = "flag")]
    fuzzy_compare: bool,
    tests: Vec<Test>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Test {
    name: Option<String>,
    interval: Option<Span>,
    start_timestamp: Option<String>,
    input_series: Vec<Input>,
    alert_rule_test: Vec<AlertCase>,
    promql_expr_test: Vec<QueryCase>,
    external_labels: Labels,
    external_url: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Input {
    series: String,
    values: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AlertCase {
    eval_time: Option<Span>,
    alertname: String,
    #[serde(default)]
    exp_alerts: Vec<ExpectedAlert>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ExpectedAlert {
    exp_labels: Labels,
    exp_annotations: Labels,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct QueryCase {
    expr: String,
    eval_time: Option<Span>,
    exp_samples: Vec<ExpectedSample>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExpectedSample {
    labels: Option<String>,
    value: Option<String>,
    histogram: Option<String>,
}

/// Runs the tests of a file, and describes each failure. An error means that a file is invalid.
pub async fn unit_test(path: &Path) -> Result<Vec<String>> {
    let text = file::read(path).map_err(RulerError::File)?;
    let file = yaml(&text).and_then(|value| read::<File>(value, ""));
    let file = file.map_err(RulerError::Syntax)?;
    let mut groups = Vec::new();
    for pattern in &file.rule_files {
        let paths: Vec<_> = glob::glob(&path.with_file_name(pattern).to_string_lossy())
            .into_iter()
            .flatten()
            .flatten()
            .collect();
        if paths.is_empty() {
            return Err(RulerError::invalid(
                format!("`rule_files` has {pattern:?}, which matches no file"),
                "name it relative to the test",
            ));
        }
        for path in paths {
            let rules = RuleFile::load(&path);
            if let Some(problem) = rules.problems.first() {
                return Err(RulerError::syntax(problem).within(path.display().to_string()));
            }
            groups.extend(rules.groups);
        }
    }
    groups.sort_by_key(|group| {
        file.group_eval_order
            .iter()
            .position(|name| *name == group.name)
    });
    let mut failures = Vec::new();
    for (number, test) in (1..).zip(&file.tests) {
        let name = test
            .name
            .clone()
            .unwrap_or_else(|| format!("test {number}"));
        let failed = test
            .run(&file, &groups)
            .await
            .unwrap_or_else(|error| vec![error.to_string()]);
        failures.extend(
            failed
                .into_iter()
                .map(|failure| format!("{name}: {failure}")),
        );
    }
    Ok(failures)
}

impl Test {
    async fn run(&self, file: &File, groups: &[GroupSpec]) -> Result<Vec<String>> {
        let step = file
            .evaluation_interval
            .map(Span::millis)
            .filter(|step| *step > 0)
            .unwrap_or(MINUTE);
        let start = self.start()?;
        let mut series = self.series(start, step)?;
        let rules = groups
            .iter()
            .map(GroupSpec::compile)
            .collect::<Result<Vec<_>, _>>()?;
        let mut rules: Vec<Rule> = rules.into_iter().flatten().collect();
        let times = self
            .alert_rule_test
            .iter()
            .map(|c| c.eval_time)
            .chain(self.promql_expr_test.iter().map(|c| c.eval_time));
        let mut failures = Vec::new();
        for time in (0..=times.map(millis).max().unwrap_or(0)).step_by(step as usize) {
            for rule in &mut rules {
                let at = Evaluation {
                    pack: None,
                    source: &series,
                    time: start + time,
                    external_labels: &self.external_labels,
                    external_url: &self.external_url,
                };
                let outcome = rule
                    .evaluate(&at)
                    .await
                    .map_err(|error| error.within(format!("rule {}", rule.spec.name())))?;
                for (labels, value) in points(outcome.samples) {
                    series
                        .samples
                        .entry(labels)
                        .or_default()
                        .insert(outcome.time, value);
                }
            }
            let due = self
                .alert_rule_test
                .iter()
                .filter(|case| (time..time + step).contains(&millis(case.eval_time)));
            failures.extend(due.filter_map(|case| case.check(&rules)));
        }
        for case in &self.promql_expr_test {
            failures.extend(case.check(&series, start, file.fuzzy_compare).await?);
        }
        Ok(failures)
    }

    /// Returns the time of the first sample, in Unix milliseconds.
    fn start(&self) -> Result<i64> {
        let text = self.start_timestamp.as_deref().unwrap_or("0");
        let seconds = text
            .parse::<f64>()
            .ok()
            .filter(|seconds| seconds.abs() < 1e11)
            .map(|seconds| (seconds * 1e3) as i64);
        let time = seconds.or_else(|| {
            Some(
                chrono::DateTime::parse_from_rfc3339(text)
                    .ok()?
                    .timestamp_millis(),
            )
        });
        time.ok_or_else(|| {
            RulerError::invalid(
                format!("`start_timestamp` is {text:?}"),
                "write Unix seconds, or 2026-01-01T00:00:00Z",
            )
        })
    }

    fn series(&self, start: i64, step: i64) -> Result<TestSeries> {
        let (mut samples, interval) = (BTreeMap::new(), self.interval.map_or(step, Span::millis));
        for input in &self.input_series {
            let timed = (0i64..)
                .zip(values(&input.values)?)
                .filter_map(|(at, value)| {
                    Some((at.checked_mul(interval)?.checked_add(start)?, value?.0))
                });
            samples.insert(labels(&input.series)?, timed.collect());
        }
        Ok(TestSeries { samples, step })
    }
}

impl AlertCase {
    fn check(&self, rules: &[Rule]) -> Option<String> {
        let active = rules
            .iter()
            .filter(|rule| rule.spec.alert == self.alertname)
            .flat_map(|rule| rule.active.iter());
        let mut got: Vec<_> = active
            .filter(|a| a.fired_at.is_some())
            .map(|a| (a.labels.clone(), &a.annotations))
            .collect();
        let named = |labels: &Labels| {
            labels
                .clone()
                .into_iter()
                .chain([("alertname".into(), self.alertname.clone())])
                .collect()
        };
        let mut expected: Vec<_> = self
            .exp_alerts
            .iter()
            .map(|a| (named(&a.exp_labels), &a.exp_annotations))
            .collect();
        got.sort();
        expected.sort();
        (got != expected).then(|| difference(&self.alertname, self.eval_time, &expected, &got))
    }
}

impl QueryCase {
    async fn check(&self, series: &TestSeries, start: i64, fuzzy: bool) -> Result<Option<String>> {
        let (got, _) = language::parse(&self.expr, &GroupSpec::default())?
            .evaluate(series, start + millis(self.eval_time))
            .await?;
        let sample = |sample: &ExpectedSample| {
            Ok((
                labels(sample.labels.as_deref().unwrap_or_default())?,
                sample.point()?,
            ))
        };
        let (got, expected) = (
            points(got),
            self.exp_samples
                .iter()
                .map(sample)
                .collect::<Result<BTreeMap<_, _>>>()?,
        );
        let equal = |pair: (&Point, &Point)| match pair {
            (Point::Float(a), Point::Float(b)) => {
                a == b || fuzzy && a.to_bits().abs_diff(b.to_bits()) == 1
            }
            (Point::Histogram(a), Point::Histogram(b)) => a.to_json() == b.to_json(),
            _ => false,
        };
        let same = got.keys().eq(expected.keys()) && got.values().zip(expected.values()).all(equal);
        Ok((!same).then(|| difference(&self.expr, self.eval_time, &expected, &got)))
    }
}

impl ExpectedSample {
    fn point(&self) -> Result<Point> {
        if let Some(text) = &self.histogram {
            return Ok(values(text)?
                .pop()
                .flatten()
                .ok_or_else(|| RulerError::invalid("`histogram` is empty", "leave it out"))?
                .0);
        }
        let value = self
            .value
            .as_deref()
            .unwrap_or("0")
            .to_lowercase()
            .replace(".inf", "inf")
            .replace(".nan", "nan");
        value
            .parse()
            .map(Point::Float)
            .map_err(|_| RulerError::invalid(format!("`value` is {value:?}"), "write a number"))
    }
}

fn difference<T: std::fmt::Debug>(what: &str, time: Option<Span>, expected: &T, got: &T) -> String {
    format!(
        "{what} at {}\n  expected: {expected:?}\n  got:      {got:?}",
        time.unwrap_or(Span(Default::default()))
    )
}

fn millis(time: Option<Span>) -> i64 {
    time.map_or(0, Span::millis)
}

fn points(samples: Vec<Sample>) -> BTreeMap<promql::Labels, Point> {
    samples
        .into_iter()
        .map(|sample| (sample.labels, sample.point))
        .collect()
}

fn labels(text: &str) -> Result<promql::Labels> {
    parse_labels(if text.is_empty() { "{}" } else { text }).map_err(RulerError::Syntax)
}

fn values(text: &str) -> Result<Vec<Item>> {
    parse_values(text).map_err(|error| {
        RulerError::invalid(
            format!("`values`: {error}"),
            "write 1+2x10, _, stale or {{count:1 sum:2 buckets:[1]}}",
        )
    })
}
