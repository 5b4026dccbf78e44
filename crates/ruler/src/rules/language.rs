//! The query languages of rules. A new language implements [`Expression`], and gets a row in
//! [`LANGUAGES`].

use std::sync::Arc;

use async_trait::async_trait;
use bonghwa_logql::Metric;
use bonghwa_promql::Query;
use bonghwa_promql::syntax::Type;
use bonghwa_timeseries::{Labels, Params, Point, Sample, Value};

use super::GroupSpec;
use crate::data::{Rows, Source};
use crate::error::{Result, RulerError};

type Parse = fn(&str, &GroupSpec) -> Result<Box<dyn Expression>>;

pub(crate) const LOGQL: &str = "logql";
const LANGUAGES: [(&str, Parse); 4] = [
    ("promql", promql),
    (LOGQL, logql),
    ("sql", sql),
    ("traceql", traceql),
];

/// The parsed `expr` of a rule.
#[async_trait]
pub(crate) trait Expression: Send + Sync {
    /// Returns the samples at a time in Unix milliseconds, and whether some data could not be
    /// reached.
    async fn evaluate(&self, source: &dyn Source, time: i64) -> Result<(Vec<Sample>, bool)>;
}

/// Parses an expression in the language of its group.
pub(crate) fn parse(text: &str, group: &GroupSpec) -> Result<Box<dyn Expression>> {
    let name = group.language.as_deref().unwrap_or("promql");
    let Some((_, parse)) = LANGUAGES
        .iter()
        .find(|(known, _)| name.eq_ignore_ascii_case(known))
    else {
        let known = LANGUAGES.map(|(name, _)| name).join(", ");
        return Err(RulerError::invalid(
            format!("`language` is {name:?}"),
            format!("write one of {known}"),
        ));
    };
    parse(text, group).map_err(
        |error| match group.language.is_none() && sql(text, group).is_ok() {
            true => RulerError::invalid("`expr` is SQL", "add `language: sql` to the group"),
            false => error.within("`expr`"),
        },
    )
}

struct PromQl {
    query: Arc<Query>,
    /// Whether missing series can make the rule fire.
    of_absence: bool,
}

fn promql(text: &str, _: &GroupSpec) -> Result<Box<dyn Expression>> {
    let query = Query::parse(text).map_err(RulerError::syntax)?;
    let of_absence = text
        .split(|c: char| !c.is_alphanumeric())
        .any(|word| matches!(word, "absent" | "unless"));
    match query.value_type() {
        Type::Vector | Type::Scalar => Ok(Box::new(PromQl {
            query: Arc::new(query),
            of_absence,
        })),
        _ => Err(RulerError::invalid(
            "it must give an instant vector or a number",
            "put a range into a function such as rate",
        )),
    }
}

#[async_trait]
impl Expression for PromQl {
    async fn evaluate(&self, source: &dyn Source, time: i64) -> Result<(Vec<Sample>, bool)> {
        samples(
            source.promql(&self.query, Params::instant(time)).await?,
            self.of_absence,
        )
    }
}

fn logql(text: &str, _: &GroupSpec) -> Result<Box<dyn Expression>> {
    if bonghwa_logql::Selector::parse(text).is_ok() {
        return Err(RulerError::invalid(
            "it must give numbers",
            "put it into count_over_time(... [5m])",
        ));
    }
    Ok(Box::new(Arc::new(
        Metric::parse(text).map_err(RulerError::syntax)?,
    )))
}

#[async_trait]
impl Expression for Arc<Metric> {
    async fn evaluate(&self, source: &dyn Source, time: i64) -> Result<(Vec<Sample>, bool)> {
        samples(
            source.logql(self, Params::instant(time)).await?,
            self.tests_absence(),
        )
    }
}

/// Returns whether the expressions of a group are LogQL: either one is valid only there, or none
/// names a metric.
pub(super) fn are_logql(texts: &[&str]) -> bool {
    let is_valid = |text: &&str| !text.contains("__name__") && Metric::parse(text).is_ok();
    let mut with_selector = texts.iter().filter(|text| text.contains('{'));
    with_selector
        .clone()
        .any(|text| bonghwa_logql::Query::parse(text).is_ok() && Query::parse(text).is_err())
        || with_selector.next().is_some() && texts.iter().all(is_valid)
}

/// A rule expression in TraceQL. It covers the spans that started in the last five minutes.
fn traceql(text: &str, _: &GroupSpec) -> Result<Box<dyn Expression>> {
    match bonghwa_traceql::Query::parse(text).map_err(RulerError::syntax)? {
        query if query.is_metrics() => Ok(Box::new(Arc::new(query))),
        _ => Err(RulerError::invalid(
            "it must give numbers",
            "add a stage such as | rate() > 0",
        )),
    }
}

#[async_trait]
impl Expression for Arc<bonghwa_traceql::Query> {
    async fn evaluate(&self, source: &dyn Source, time: i64) -> Result<(Vec<Sample>, bool)> {
        let (mut samples, partial) =
            samples(source.traceql(self, Params::instant(time)).await?, false)?;
        // A count of zero may only mean that the spans could not be reached.
        samples.retain(|sample| !partial || sample.point != Point::Float(0.0));
        for Sample { labels, .. } in &mut samples {
            // Templates cannot name a label with dots, so `resource.service.name` becomes
            // `resource_service_name`.
            let name = |field: &str| {
                field
                    .trim_start_matches('.')
                    .replace(|c: char| !c.is_alphanumeric(), "_")
            };
            *labels = Labels::new(
                bonghwa_traceql::typed_labels(labels)
                    .map(|(field, value)| (name(field), value.to_string())),
            );
        }
        Ok((samples, partial))
    }
}

/// Returns the samples of a result. A rule that tests for absence gets none from a partial result.
fn samples(result: (Value, bool), of_absence: bool) -> Result<(Vec<Sample>, bool)> {
    match result {
        (_, true) if of_absence => Ok((Vec::new(), true)),
        (Value::Vector(samples), partial) => Ok((samples, partial)),
        (Value::Scalar(value), partial) => Ok((
            vec![Sample {
                labels: Labels::empty(),
                point: Point::Float(value),
            }],
            partial,
        )),
        _ => Err(RulerError::invalid(
            "the result is no instant vector",
            "aggregate it",
        )),
    }
}

/// A rule expression in SQL. Each result row becomes a sample. Its value is the column `value`, or
/// else the last column of numbers, or else 1. All other columns are labels.
struct Sql(String);

fn sql(text: &str, group: &GroupSpec) -> Result<Box<dyn Expression>> {
    if group.query_offset.is_some_and(|offset| !offset.0.is_zero()) {
        return Err(RulerError::invalid(
            "`query_offset` does not move SQL's now()",
            "subtract the offset in the query",
        ));
    }
    bonghwa_query::check_sql(text).map_err(RulerError::syntax)?;
    Ok(Box::new(Sql(text.into())))
}

#[async_trait]
impl Expression for Sql {
    async fn evaluate(&self, source: &dyn Source, _: i64) -> Result<(Vec<Sample>, bool)> {
        let Rows {
            columns,
            rows,
            partial,
        } = source.sql(&self.0).await?;
        let numbers = columns
            .iter()
            .enumerate()
            .filter(|(_, (name, is_number))| *is_number || name == "value");
        let value = numbers
            .max_by_key(|(_, (name, _))| name == "value")
            .map(|(at, _)| at);
        let sample = |row: Vec<String>| {
            let labels = columns
                .iter()
                .zip(&row)
                .enumerate()
                .filter(|(at, _)| Some(*at) != value);
            let point = Point::Float(value.map_or(1.0, |at| row[at].parse().unwrap_or(f64::NAN)));
            Sample {
                labels: Labels::new(labels.map(|(_, ((name, _), cell))| (name, cell))),
                point,
            }
        };
        Ok((rows.into_iter().map(sample).collect(), partial))
    }
}
