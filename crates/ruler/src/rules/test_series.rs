//! The series of a unit test, in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bonghwa_promql::Query;
use bonghwa_timeseries::{Evaluation, Labels, Params, Point, Series, Value};

use crate::data::{Rows, Source};
use crate::error::{Result, RulerError};

pub(super) struct TestSeries {
    pub samples: BTreeMap<Labels, BTreeMap<i64, Point>>,
    /// The default step of subqueries.
    pub step: i64,
}

impl TestSeries {
    fn evaluate(&self, query: &Query, params: Params) -> Result<Value, bonghwa_timeseries::Error> {
        let evaluation = Evaluation::new(
            query,
            Params {
                subquery_step_ms: self.step,
                ..params
            },
        )?;
        let mut folds = Vec::new();
        for (at, selection) in evaluation.selections().iter().enumerate() {
            let Some(mut fold) = evaluation
                .fold(at)
                .filter(|_| selection.min_ms <= selection.max_ms)
            else {
                continue;
            };
            let selected = |labels: &Labels| {
                selection
                    .matchers
                    .iter()
                    .all(|m| m.matches(labels.get(&m.name)))
            };
            for (labels, samples) in self.samples.iter().filter(|(labels, _)| selected(labels)) {
                let (mut floats, mut histograms) = ((vec![], vec![]), (vec![], vec![]));
                for (time, point) in samples.range(selection.min_ms..=selection.max_ms) {
                    match point {
                        Point::Float(value) => floats.extend([(*time, *value)]),
                        Point::Histogram(histogram) => {
                            histograms.extend([(*time, histogram.clone())])
                        }
                    }
                }
                let (histogram_timestamps, histograms) = &histograms;
                fold.push(&Series {
                    histogram_timestamps,
                    histograms,
                    ..Series::floats(labels, &floats.0, &floats.1)
                })?;
            }
            folds.push(fold);
        }
        Ok(evaluation.finish(folds)?.value)
    }
}

#[async_trait]
impl Source for TestSeries {
    async fn promql(&self, query: &Arc<Query>, params: Params) -> Result<(Value, bool)> {
        Ok((self.evaluate(query, params)?, false))
    }

    async fn logql(&self, _: &Arc<bonghwa_logql::Metric>, _: Params) -> Result<(Value, bool)> {
        Err(RulerError::invalid(
            "a unit test has no logs",
            "keep LogQL rules in a file of their own",
        ))
    }

    async fn traceql(&self, _: &Arc<bonghwa_traceql::Query>, _: Params) -> Result<(Value, bool)> {
        Err(RulerError::invalid(
            "a unit test has no spans",
            "keep TraceQL rules in a file of their own",
        ))
    }

    async fn sql(&self, _: &str) -> Result<Rows> {
        Err(RulerError::invalid(
            "a unit test has no tables",
            "keep SQL rules in a file of their own",
        ))
    }
}
