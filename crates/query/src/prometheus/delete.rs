//! Finds the stored rows that a series delete must remove.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_model::{Signal, TenantId, TenantSet};
use bonghwa_timeseries::{METRIC_NAME, MatchOp, Matcher};
use futures::future::BoxFuture;

use crate::MetricsAnswer;
use crate::prometheus::api::SeriesQuery;
use crate::prometheus::series::{self, TARGET_INFO, Taken, Wanted};
use crate::{Engine, QueryError};

impl Engine {
    /// Returns the series ids of at most `most` selected rows in range. A row can only be deleted
    /// whole, so selecting a part of one (such as one histogram bucket) is an error. Selecting
    /// `target_info` is an error too, because it has no rows.
    pub fn rows_of_series(
        self: &Arc<Self>,
        tenant: &TenantId,
        query: SeriesQuery,
        most: usize,
    ) -> BoxFuture<'_, Result<MetricsAnswer<BTreeSet<u128>>, QueryError>> {
        self.ask(TenantSet::from(tenant), Duration::MAX, move |engine, tenants, missing, lifetime| {
            let query = query.clone();
            Box::pin(async move {
                let views = engine.metrics(&tenants, &missing, &lifetime).await?;
                let mut all = BTreeSet::new();
                for (source, of_signals) in &views {
                    let Some(view) = of_signals.get(&Signal::Metrics) else { continue };
                    for matchers in &query.matchers {
                        let wanted = Wanted::new(matchers.clone().into(), query.range, Taken::Nothing);
                        let options = &engine.metrics_options;
                        let found = series::identities(source, view, &wanted, options, most, &lifetime).await?;
                        if let Some(metric) = found.partly {
                            return Err(QueryError::Execution(format!(
                                "only some series of the metric {metric:?} are selected, and buckets, sum and count of \
                                 a histogram or summary are stored as one: select all of them, for example by \
                                 {{__name__=~\"{metric}(_bucket|_sum|_count)?\"}}"
                            )));
                        }
                        let is_info = |m: &Matcher| (m.name.as_str(), m.op) == (METRIC_NAME, MatchOp::Equal);
                        if found.whole.is_empty() && matchers.iter().any(|m| is_info(m) && m.value == TARGET_INFO) {
                            return Err(QueryError::Execution(format!(
                                "{TARGET_INFO:?} is not stored: it is made of the resources that send metrics, and \
                                 goes with their series; select those, for example by their job"
                            )));
                        }
                        all.extend(found.whole);
                    }
                }
                if all.len() > most {
                    let reached = all.len();
                    return Err(QueryError::Execution(format!(
                        "over {most} stored series are selected ({reached} so far), more than one request may delete: \
                         narrow the selectors or the time range and delete them in parts, or delete by service and \
                         attributes with POST /admin/deletes"
                    )));
                }
                Ok(all)
            })
        })
    }
}
