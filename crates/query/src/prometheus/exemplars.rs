//! Queries the exemplars of the selected series.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_model::{Signal, TenantSet};
use bonghwa_timeseries::Labels;
use futures::future::BoxFuture;

use crate::MetricsAnswer;
use crate::prometheus::api::SeriesQuery;
use crate::prometheus::series::{self, Exemplar, Exemplars};
use crate::range::tenants::{of_tenant, with_tenant};
use crate::{Engine, QueryError};

impl Engine {
    /// Returns the exemplars in range, sorted by labels and time. In a histogram with explicit
    /// bounds, an exemplar belongs to the bucket that contains its value.
    pub fn exemplars(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: SeriesQuery,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Vec<Exemplars>>, QueryError>> {
        self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let query = query.clone();
                Box::pin(async move {
                    let views = engine.metrics(&tenants, &missing, &lifetime).await?;
                    let mut all: BTreeMap<Labels, Vec<Exemplar>> = BTreeMap::new();
                    for (source, of_signals) in &views {
                        let Some(view) = of_signals.get(&Signal::Metrics) else {
                            continue;
                        };
                        for matchers in &query.matchers {
                            let Some(matchers) = of_tenant(matchers, &source.tenant, views.len())
                            else {
                                continue;
                            };
                            let (options, bounds) = (&engine.metrics_options, engine.bounds());
                            let found = series::exemplars(
                                source,
                                view,
                                matchers,
                                query.range,
                                options,
                                bounds,
                                &lifetime,
                            )
                            .await?;
                            // Two matcher sets may select the same series. It is returned once.
                            all.extend(found.into_iter().map(
                                |(labels, found)| match views.len() {
                                    1 => (labels, found),
                                    _ => (with_tenant(&labels, &source.tenant), found),
                                },
                            ));
                        }
                    }
                    Ok(all
                        .into_iter()
                        .map(|(series, exemplars)| Exemplars { series, exemplars })
                        .collect())
                })
            },
        )
    }
}
