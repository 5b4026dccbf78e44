//! Returns series with their raw samples, for remote read and federation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_model::TenantSet;
use bonghwa_timeseries::{Histogram, Labels};
use futures::future::BoxFuture;

use crate::MetricsAnswer;
use crate::admission::held::Held;
use crate::prometheus::api::SeriesQuery;
use crate::prometheus::series::{Taken, Wanted};
use crate::storage::found::Found;
use crate::{Engine, QueryError};

/// A series and its samples, in time order.
#[derive(Clone, Debug)]
pub struct SeriesSamples {
    /// The labels of the series.
    pub labels: Labels,
    /// The times of the float samples, in Unix milliseconds.
    pub times: Vec<i64>,
    /// The values of the float samples. Staleness markers keep their exact bits.
    pub values: Vec<f64>,
    /// The native histogram samples, each with its time in Unix milliseconds.
    pub histograms: Vec<(i64, Arc<Histogram>)>,
}

impl SeriesSamples {
    fn is_empty(&self) -> bool {
        self.times.is_empty() && self.histograms.is_empty()
    }
}

impl Engine {
    /// Returns each query's non-empty series, sorted by labels. The queries share the limits of a
    /// single query.
    pub fn samples(
        self: &Arc<Self>,
        tenants: &TenantSet,
        queries: Vec<SeriesQuery>,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Vec<Vec<SeriesSamples>>>, QueryError>> {
        self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let queries = queries.clone();
                Box::pin(async move {
                    let views = engine.metrics(&tenants, &missing, &lifetime).await?;
                    let held = Held::new(&lifetime);
                    let mut answers = Vec::with_capacity(queries.len());
                    for query in queries {
                        let mut all: BTreeMap<Labels, Found> = BTreeMap::new();
                        for matchers in query.matchers {
                            let wanted = Wanted::new(matchers.into(), query.range, Taken::Values);
                            for (labels, found) in engine
                                .read_series(&views, &wanted, &held, &lifetime)
                                .await?
                            {
                                // Two matcher sets may select the same series. It is returned once.
                                if let Some(same) = all.insert(labels, found) {
                                    held.let_go((1, same.weight()));
                                }
                            }
                        }
                        let finished = all
                            .into_iter()
                            .map(|(labels, found)| finish(labels, found, query.range));
                        answers.push(finished.filter(|series| !series.is_empty()).collect());
                        lifetime.check()?;
                    }
                    Ok(answers)
                })
            },
        )
    }
}

fn finish(labels: Labels, mut found: Found, range: (i64, i64)) -> SeriesSamples {
    found.finish();
    found.cut(range);
    let Found {
        times,
        values,
        histograms,
        ..
    } = found;
    SeriesSamples {
        labels,
        times,
        values,
        histograms,
    }
}
