//! The engine's methods for PromQL and for Prometheus' series, label and metadata APIs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bonghwa_model::{Signal, TenantSet};
use bonghwa_promql::Query;
use bonghwa_timeseries::{Answer, Labels, Matcher, Params};
use futures::future::BoxFuture;

use crate::admission::held::Held;
use crate::admission::lifetime::Lifetime;
use crate::engine::{Missing, Views};
use crate::prometheus::series::{
    self, Asked, Counts, Metadata, Reading, Sink, Taken, TenantSink, Wanted,
};
use crate::range::results_cache::Caching;
use crate::range::tenants::{of_tenant, with_tenant};
use crate::storage::found::Found;
use crate::{Engine, MetricsAnswer, QueryError};

/// Metric metadata, by Prometheus metric name.
pub type MetadataByName = BTreeMap<String, BTreeSet<Metadata>>;

/// Selects the series that match any of several matcher sets within a time range.
#[derive(Clone, Debug)]
pub struct SeriesQuery {
    /// Sets of matchers. An empty set selects all series.
    pub matchers: Vec<Vec<Matcher>>,
    /// The time range to read, in Unix milliseconds. Both ends are inclusive.
    pub range: (i64, i64),
}

/// The number of series, in total and for each label value.
#[derive(Debug)]
pub struct Cardinality {
    /// The total number of series.
    pub series: u64,
    /// The number of series for each label name and value.
    pub values: Counts,
}

impl Engine {
    /// Evaluates a query within `timeout` or the configured timeout, whichever is shorter.
    pub fn promql(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: Arc<Query>,
        params: Params,
        timeout: Duration,
        caching: Caching,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Answer>, QueryError>> {
        self.query(tenants, query, params, timeout, caching)
    }

    /// Returns the labels of series, sorted.
    pub fn series(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: SeriesQuery,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Vec<Labels>>, QueryError>> {
        self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let query = query.clone();
                Box::pin(async move {
                    let views = engine.metrics(&tenants, &missing, &lifetime).await?;
                    let held = Held::new(&lifetime);
                    let mut all = BTreeSet::new();
                    for matchers in &query.matchers {
                        let wanted =
                            Wanted::new(matchers.clone().into(), query.range, Taken::Nothing);
                        let found = engine
                            .read_series(&views, &wanted, &held, &lifetime)
                            .await?;
                        let both = all.len() + found.len();
                        all.extend(found.into_iter().map(|(labels, _)| labels));
                        held.let_go(((both - all.len()) as u64, 0));
                    }
                    Ok(all.into_iter().collect())
                })
            },
        )
    }

    /// Returns the sorted label names. If there are more than `most`, some are left out.
    pub fn label_names(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: SeriesQuery,
        most: usize,
    ) -> BoxFuture<'_, Result<MetricsAnswer<BTreeSet<String>>, QueryError>> {
        self.collect(tenants.clone(), query, Asked::Names(most), |sink| {
            sink.take().texts
        })
    }

    /// Returns the sorted values of a label. If there are more than `most`, some are left out.
    pub fn label_values(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: SeriesQuery,
        label: String,
        most: usize,
    ) -> BoxFuture<'_, Result<MetricsAnswer<BTreeSet<String>>, QueryError>> {
        self.collect(tenants.clone(), query, Asked::Values(label, most), |sink| {
            sink.take().texts
        })
    }

    /// Returns how many series have each value of each label.
    pub fn cardinality(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: SeriesQuery,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Cardinality>, QueryError>> {
        self.collect(tenants.clone(), query, Asked::Counts, |sink| {
            let collected = sink.take();
            Cardinality {
                series: collected.series(),
                values: collected.counts,
            }
        })
    }

    /// Passes all selected series to a sink.
    fn collect<T: Send + 'static>(
        self: &Arc<Self>,
        tenants: TenantSet,
        query: SeriesQuery,
        asked: Asked,
        take: fn(&Sink) -> T,
    ) -> BoxFuture<'_, Result<MetricsAnswer<T>, QueryError>> {
        self.ask(
            tenants,
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let (query, sink) = (query.clone(), Sink::new(asked.clone()));
                Box::pin(async move {
                    let views = engine.metrics(&tenants, &missing, &lifetime).await?;
                    let held = Held::new(&lifetime);
                    for matchers in &query.matchers {
                        let wanted =
                            Wanted::new(matchers.clone().into(), query.range, Taken::Nothing);
                        engine
                            .read_into(&views, &wanted, &held, Some(&sink), &lifetime)
                            .await?;
                    }
                    Ok(take(&sink))
                })
            },
        )
    }

    /// Returns the metadata of the last hours by Prometheus metric name, for all metrics or for
    /// one.
    pub fn metadata(
        self: &Arc<Self>,
        tenants: &TenantSet,
        metric: Option<String>,
    ) -> BoxFuture<'_, Result<MetricsAnswer<MetadataByName>, QueryError>> {
        self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let metric = metric.clone();
                Box::pin(async move {
                    let views = engine.metrics(&tenants, &missing, &lifetime).await?;
                    let (metric, options) = (metric.as_deref(), &engine.metrics_options);
                    let mut all = MetadataByName::new();
                    for (source, views) in &views {
                        let Some(view) = views.get(&Signal::Metrics) else {
                            continue;
                        };
                        let found =
                            series::metadata(source, view, metric, options, &lifetime).await?;
                        for (name, metadata) in found
                            .into_iter()
                            .filter(|(name, _)| metric.is_none_or(|m| m == name))
                        {
                            all.entry(name).or_default().insert(metadata);
                        }
                    }
                    Ok(all)
                })
            },
        )
    }

    pub(crate) async fn metrics(
        &self,
        tenants: &TenantSet,
        missing: &Missing,
        lifetime: &Lifetime,
    ) -> Result<Views, QueryError> {
        let views = self
            .views(tenants, &BTreeSet::from([Signal::Metrics]), lifetime)
            .await?;
        missing.note(&views);
        Ok(views)
    }

    /// Reads the series of all tenants. With several tenants, each series gets a tenant label.
    pub(crate) async fn read_series(
        &self,
        views: &Views,
        wanted: &Wanted,
        held: &Arc<Held>,
        lifetime: &Arc<Lifetime>,
    ) -> Result<Vec<(Labels, Found)>, QueryError> {
        self.read_into(views, wanted, held, None, lifetime).await
    }

    /// Like `read_series`, but if a sink is set, it receives the series and none are returned.
    async fn read_into(
        &self,
        views: &Views,
        wanted: &Wanted,
        held: &Arc<Held>,
        sink: Option<&Arc<Sink>>,
        lifetime: &Arc<Lifetime>,
    ) -> Result<Vec<(Labels, Found)>, QueryError> {
        let mut all = Vec::new();
        for (source, of_signals) in views {
            let Some(view) = of_signals.get(&Signal::Metrics) else {
                continue;
            };
            let Some(matchers) = of_tenant(&wanted.matchers, &source.tenant, views.len()) else {
                continue;
            };
            let tenant = (views.len() > 1).then(|| source.tenant.clone());
            let sink = sink.map(|sink| TenantSink {
                sink: sink.clone(),
                tenant,
            });
            let reading = Reading {
                sink,
                ..Reading::new(self, held, lifetime)
            };
            let found = series::read(
                source,
                view,
                &Wanted {
                    matchers,
                    ..wanted.clone()
                },
                &reading,
            )
            .await?;
            if views.len() == 1 {
                return Ok(found);
            }
            all.extend(
                found
                    .into_iter()
                    .map(|(labels, found)| (with_tenant(&labels, &source.tenant), found)),
            );
        }
        Ok(all)
    }
}
