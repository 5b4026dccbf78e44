//! One evaluation of a rule: from the samples of its expression to alerts and series.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use bonghwa_alerting::{Alert, Labels, Locale, clip};
use bonghwa_gotemplate::{self as gotemplate, Context, Template, Value, object, text};
use bonghwa_promconfig::{Span, Text};
use bonghwa_timeseries::{self as promql, METRIC_NAME, Point, STALE_BITS, Sample};

use super::Pack;
use super::language::{self, Expression};
use super::spec::{GroupSpec, NoData, RuleSpec};
use crate::active::{Active, Found, Timing};
use crate::data::Source;
use crate::error::{Result, RulerError};
use crate::service::with_identity;
use crate::watch::{Findings, WATCHER};

/// The maximum number of alerts per rule. Their number and text size are limited because meta
/// stores them all.
const MAX_ALERTS: usize = 20_000;
const MAX_ALERT_BYTES: usize = 8 << 20;
const MAX_TEXT: usize = 16_384;
/// The maximum number of distinct `query` calls in the templates of one evaluation.
const MAX_QUERIES: usize = 1000;

const PARTIAL: &str = "some ingesters cannot be reached, so data is missing: see /ring";

/// The variables that Prometheus gives each template.
const VARIABLES: &str = "{{$value := .Value}}{{$labels := .Labels}}{{$externalURL := .ExternalURL}}{{$externalLabels := .ExternalLabels}}";

/// A rule with its state.
pub(crate) struct Rule {
    pub id: String,
    /// The rule's definition. Its labels include the group's labels.
    pub spec: RuleSpec,
    pub active: Active,
    expression: Box<dyn Expression>,
    /// The parsed templates, by their source text.
    templates: BTreeMap<String, Template>,
    limit: usize,
    query_offset: i64,
    /// The series that the last evaluation wrote. Those missing from the next result are marked as
    /// stale.
    written: HashSet<promql::Labels>,
}

/// The context of one rule evaluation, such as its time and data source.
pub(crate) struct Evaluation<'a> {
    pub source: &'a dyn Source,
    /// The evaluation time, in Unix milliseconds.
    pub time: i64,
    pub external_labels: &'a Labels,
    pub external_url: &'a str,
    /// The settings of the rule pack, if the rule belongs to it.
    pub pack: Option<(&'a Pack, Locale)>,
}

/// The results of an evaluation that must be stored.
#[derive(Default)]
pub(crate) struct Outcome {
    pub alerts: Vec<Alert>,
    pub samples: Vec<Sample>,
    /// The time of the samples.
    pub time: i64,
    /// An error that did not stop the evaluation, if any.
    pub problem: Option<String>,
}

impl Rule {
    pub fn new(id: String, spec: &RuleSpec, group: &GroupSpec) -> Result<Self> {
        if spec.alert.is_empty() == spec.record.is_empty() {
            return Err(RulerError::invalid(
                "it has no name, or two",
                "give it either `alert` or `record`",
            ));
        }
        if spec.alert.is_empty()
            && (spec.r#for.or(spec.keep_firing_for).is_some() || !spec.annotations.is_empty())
        {
            return Err(RulerError::invalid(
                "`for`, `keep_firing_for` and `annotations` are only for alerting rules",
                "remove them",
            ));
        }
        let spec = RuleSpec {
            labels: group
                .labels
                .clone()
                .into_iter()
                .chain(spec.labels.clone())
                .collect(),
            ..spec.clone()
        };
        let mut templates = BTreeMap::new();
        for (section, texts) in [("labels", &spec.labels), ("annotations", &spec.annotations)] {
            for (name, Text(text)) in texts
                .iter()
                .filter(|(_, text)| spec.record.is_empty() && text.0.contains("{{"))
            {
                let template = Template::parse(&format!("{VARIABLES}{text}"));
                templates.insert(
                    text.clone(),
                    template.map_err(|error| {
                        RulerError::from(error).within(format!("`{section}.{name}`"))
                    })?,
                );
            }
        }
        let limit = group
            .limit
            .filter(|limit| *limit > 0)
            .map_or(usize::MAX, |limit| limit as usize);
        Ok(Rule {
            id,
            expression: language::parse(&spec.expr, group)?,
            limit: if spec.record.is_empty() {
                limit.min(MAX_ALERTS)
            } else {
                limit
            },
            query_offset: group.query_offset.map_or(0, Span::millis),
            spec,
            templates,
            active: Active::default(),
            written: HashSet::new(),
        })
    }

    /// Evaluates the rule. After an error its alerts stay as they were.
    pub async fn evaluate(&mut self, at: &Evaluation<'_>) -> Result<Outcome> {
        let mut outcome = Outcome {
            time: at.time - self.query_offset,
            ..Outcome::default()
        };
        let (mut samples, partial) = self.expression.evaluate(at.source, outcome.time).await?;
        if samples.len() > self.limit {
            let problem = format!(
                "it has {} results, and its limit is {}",
                samples.len(),
                self.limit
            );
            return Err(RulerError::invalid(problem, "narrow or aggregate it"));
        }
        outcome.problem = partial.then(|| PARTIAL.into());
        if self.spec.record.is_empty() {
            let keeps = partial || samples.is_empty() && self.spec.no_data == NoData::Keep;
            if samples.is_empty() && !partial && self.spec.no_data == NoData::Alert {
                samples.push(Sample {
                    labels: promql::Labels::empty(),
                    point: Point::Float(f64::NAN),
                });
            }
            let found = self.alerts(&samples, at, &mut outcome.problem).await?;
            self.update(found, keeps, at, &mut outcome);
        } else if partial {
            // Record nothing from partial data, because the wrong value would be stored
            // permanently.
            return Ok(outcome);
        } else {
            outcome.samples = self.recorded(samples)?;
        }
        self.mark_stale(&mut outcome);
        Ok(outcome)
    }

    /// Returns the name of the watcher that finds the rule's alerts, in place of its expression.
    pub fn watcher(&self) -> Option<&str> {
        self.spec.annotations.get(WATCHER).map(|name| &*name.0)
    }

    /// Applies the findings of the rule's watcher.
    pub fn apply(&mut self, findings: &Findings, at: &Evaluation<'_>) -> Outcome {
        let constant = |texts: &BTreeMap<String, Text>| {
            let own = texts
                .iter()
                .filter(|(name, Text(text))| *name != WATCHER && !text.contains("{{"));
            Labels::from_iter(own.map(|(name, Text(text))| (name.clone(), text.clone())))
        };
        let mut found = Found::new();
        let own = findings
            .alerts
            .iter()
            .filter(|finding| finding.rule == self.spec.alert);
        for finding in own.take(self.limit) {
            let mut labels = constant(&self.spec.labels);
            labels.insert("alertname".into(), self.spec.alert.clone());
            labels.extend(finding.labels.clone());
            let mut annotations = constant(&self.spec.annotations);
            annotations.extend(finding.annotations.clone());
            found.insert(labels, (finding.value.clone(), annotations));
        }

        if !findings.is_partial {
            self.active.annotate_missing(&found, &findings.endings);
        }
        let mut outcome = Outcome {
            time: at.time,
            problem: findings.is_partial.then(|| PARTIAL.into()),
            ..Outcome::default()
        };
        self.update(found, findings.is_partial, at, &mut outcome);
        self.mark_stale(&mut outcome);
        outcome
    }

    fn update(
        &mut self,
        mut found: Found,
        keeps: bool,
        at: &Evaluation<'_>,
        outcome: &mut Outcome,
    ) {
        if let Some((pack, locale)) = at.pack {
            // A watcher names the service itself, and leaves the labels of an older ruler alone.
            if self.watcher().is_none() {
                found = found
                    .into_iter()
                    .map(|(labels, rest)| (with_identity(labels), rest))
                    .collect();
            }
            found = pack.adjust(found, locale);
        }
        let timing = Timing {
            hold: self.spec.r#for.map_or(0, Span::millis),
            keep_firing: self.spec.keep_firing_for.map_or(0, Span::millis),
        };
        outcome.alerts = self.active.update(found, keeps, timing, at.time);
        outcome.samples = self.active.iter().flat_map(alert_series).collect();
    }

    /// Ends the series that the last evaluation wrote, and this one does not.
    fn mark_stale(&mut self, outcome: &mut Outcome) {
        let before = std::mem::replace(
            &mut self.written,
            outcome.samples.iter().map(|s| s.labels.clone()).collect(),
        );
        let ended = before
            .into_iter()
            .filter(|labels| !self.written.contains(labels));
        outcome.samples.extend(ended.map(|labels| Sample {
            labels,
            point: Point::Float(f64::from_bits(STALE_BITS)),
        }));
    }

    fn recorded(&self, mut samples: Vec<Sample>) -> Result<Vec<Sample>> {
        let mut seen = HashSet::new();
        for Sample { labels, .. } in &mut samples {
            let own = self
                .spec
                .labels
                .iter()
                .map(|(name, value)| (name.as_str(), value.0.as_str()));
            *labels = promql::Labels::new(
                labels
                    .iter()
                    .chain(own)
                    .chain([(METRIC_NAME, self.spec.name())]),
            );
            if !seen.insert(labels.clone()) {
                return Err(twice(labels));
            }
        }
        Ok(samples)
    }

    async fn alerts(
        &self,
        samples: &[Sample],
        at: &Evaluation<'_>,
        problem: &mut Option<String>,
    ) -> Result<Found> {
        let context = Context {
            external_url: at.external_url.into(),
            now: at.time,
            ..Context::default()
        };
        let mut expander = Expander {
            rule: self,
            at,
            context,
            failed: BTreeMap::new(),
        };
        let (mut found, mut bytes) = (Found::new(), 0);
        for sample in samples {
            let data = template_data(sample, at);
            let mut labels: Labels = sample
                .labels
                .iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect();
            labels.extend(expander.expand(&self.spec.labels, &data).await);
            labels.insert("alertname".into(), self.spec.alert.clone());
            labels.retain(|name, value| name != METRIC_NAME && !value.is_empty());
            let annotations = expander.expand(&self.spec.annotations, &data).await;
            bytes += labels
                .iter()
                .chain(&annotations)
                .map(|(name, value)| name.len() + value.len())
                .sum::<usize>();
            if bytes > MAX_ALERT_BYTES {
                let problem = format!(
                    "its alerts have more than {} MiB of text",
                    MAX_ALERT_BYTES >> 20
                );
                return Err(RulerError::invalid(problem, "narrow or aggregate it"));
            }
            if found
                .insert(labels, (promql::number::format(value(sample)), annotations))
                .is_some()
            {
                return Err(twice(&sample.labels));
            }
            tokio::task::coop::consume_budget().await;
        }
        *problem = problem
            .take()
            .or(expander.failed.into_values().next().map(|(_, error)| error));
        Ok(found)
    }
}

/// Renders the templates of one evaluation.
struct Expander<'a> {
    rule: &'a Rule,
    at: &'a Evaluation<'a>,
    context: Context,
    /// The number of failures and the error message of each template.
    failed: BTreeMap<&'a str, (usize, String)>,
}

impl<'a> Expander<'a> {
    /// After this many failures, a template is skipped for the rest of the evaluation. Each failing
    /// run may be as expensive as the template limits allow.
    const MAX_FAILURES: usize = 5;

    /// Renders templates. A failed template is replaced by its error message, so that the alert
    /// still fires.
    async fn expand(&mut self, texts: &'a BTreeMap<String, Text>, data: &Value) -> Labels {
        let mut expanded = Labels::new();
        for (name, Text(text)) in texts {
            let rendered = match (self.rule.templates.get(text), self.failed.get(&**text)) {
                (None, _) => Ok(text.clone()),
                (_, Some((Self::MAX_FAILURES.., error))) => Err(error.clone()),
                (Some(template), _) => self
                    .render(template, data)
                    .await
                    .map_err(|e| format!("the template `{name}` failed: {e}")),
            };
            let rendered = rendered.unwrap_or_else(|error| {
                self.failed.entry(text).or_insert((0, error.clone())).0 += 1;
                error
            });
            expanded.insert(name.clone(), clip(&rendered, MAX_TEXT));
        }
        expanded
    }

    async fn render(&mut self, template: &Template, data: &Value) -> Result<String> {
        loop {
            let query = match template.render(data, &self.context) {
                Err(gotemplate::Error::Query(query))
                    if self.context.answers.len() < MAX_QUERIES =>
                {
                    query
                }
                rendered => return Ok(rendered?),
            };
            let (samples, _) = language::parse(&query, &GroupSpec::default())?
                .evaluate(self.at.source, self.at.time)
                .await?;
            let samples = samples
                .iter()
                .map(|sample| template_data(sample, self.at))
                .collect();
            Arc::make_mut(&mut self.context.answers).insert(query, Value::List(samples));
        }
    }
}

fn template_data(sample: &Sample, at: &Evaluation<'_>) -> Value {
    object([
        (
            "Labels",
            object(
                sample
                    .labels
                    .iter()
                    .map(|(name, value)| (name, text(value))),
            ),
        ),
        ("Value", Value::Float(value(sample))),
        ("ExternalLabels", gotemplate::labels(at.external_labels)),
        ("ExternalURL", text(at.external_url)),
    ])
}

fn value(sample: &Sample) -> f64 {
    match &sample.point {
        Point::Float(value) => *value,
        Point::Histogram(histogram) => histogram.count,
    }
}

/// Returns the samples of `ALERTS` and `ALERTS_FOR_STATE`.
fn alert_series(alert: &Alert) -> [Sample; 2] {
    let state = if alert.fired_at.is_some() {
        "firing"
    } else {
        "pending"
    };
    [
        ("ALERTS", state, 1.0),
        ("ALERTS_FOR_STATE", "", (alert.active_at / 1000) as f64),
    ]
    .map(|(name, state, value)| {
        let labels = promql::Labels::new(&alert.labels)
            .builder()
            .set(METRIC_NAME, name)
            .set("alertstate", state)
            .build();
        Sample {
            labels,
            point: Point::Float(value),
        }
    })
}

fn twice(labels: &promql::Labels) -> RulerError {
    RulerError::invalid(
        format!("two results get the same labels, one of them {labels}"),
        "aggregate them, or keep a label that differs",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::rules::test_series::TestSeries;

    #[test]
    fn a_partial_read_ends_no_alert_and_is_reported() {
        let spec = RuleSpec {
            alert: "A".into(),
            expr: "up".into(),
            ..RuleSpec::default()
        };
        let mut rule = Rule::new("a".into(), &spec, &GroupSpec::default()).unwrap();
        rule.active.update(
            Found::from([Default::default()]),
            false,
            Timing::default(),
            0,
        );
        let at = Evaluation {
            source: &TestSeries {
                samples: BTreeMap::new(),
                step: 1,
            },
            time: 1,
            external_labels: &Labels::new(),
            external_url: "",
            pack: None,
        };
        for is_partial in [true, false] {
            let outcome = rule.apply(
                &Findings {
                    is_partial,
                    ..Findings::default()
                },
                &at,
            );
            assert_eq!(outcome.problem.is_some(), is_partial);
            assert_eq!(rule.active.iter().count(), usize::from(is_partial));
        }
    }
}
