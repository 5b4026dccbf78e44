//! Runs a query that returns a single result instead of a stream.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bonghwa_cluster::seam;
use bonghwa_model::TenantSet;
use futures::future::BoxFuture;

use super::delivery::AnswerMemory;
use super::held::Bounds;
use super::lifetime::Lifetime;
use super::permits::Permit;
use crate::engine::Missing;
use crate::{Engine, QueryError};

/// The result of a metrics query. It holds the query's permit until it is dropped, because
/// processing a large result is work too.
#[derive(Debug)]
pub struct MetricsAnswer<T> {
    /// The result of the query.
    pub answer: T,
    /// See [`crate::SqlAnswer::missing`].
    pub missing: Vec<String>,
    /// How long the query waited for its permit, and how long it then ran.
    pub took: (Duration, Duration),
    /// The query's memory. Keep it until the response is written.
    pub memory: AnswerMemory,
    _permit: Permit,
}

impl<T> MetricsAnswer<T> {
    /// Returns the answer and the missing partitions, and releases the permit.
    pub fn into_parts(self) -> (T, Vec<String>) {
        (self.answer, self.missing)
    }
}

impl Engine {
    pub(crate) fn ask<T: Send + 'static>(
        self: &Arc<Self>,
        tenants: TenantSet,
        timeout: Duration,
        ask: impl Fn(
            Arc<Engine>,
            TenantSet,
            Missing,
            Arc<Lifetime>,
        ) -> BoxFuture<'static, Result<T, QueryError>>
        + Send
        + Sync
        + 'static,
    ) -> BoxFuture<'_, Result<MetricsAnswer<T>, QueryError>> {
        let engine = self.clone();
        Box::pin(async move {
            let missing = Missing::default();
            let (of, left_out) = (tenants.clone(), missing.clone());
            let asking = engine.clone();
            let (asked, begun) = (seam::now(), Arc::new(OnceLock::new()));
            let begins = begun.clone();
            let ask = move |lifetime| {
                begins.get_or_init(seam::now);
                ask(asking.clone(), of.clone(), left_out.clone(), lifetime)
            };
            let (answer, _permit, memory) =
                engine.limits.answer(tenants.first(), timeout, ask).await?;
            let begun = begun.get().copied().unwrap_or(asked);
            let took = (begun - asked, seam::now() - begun);
            Ok(MetricsAnswer {
                answer,
                missing: missing.take(),
                took,
                memory,
                _permit,
            })
        })
    }

    /// Returns the limits of a series query.
    pub(crate) fn bounds(&self) -> Bounds {
        Bounds {
            memory_bytes: self.limits.memory_bytes,
            limits: self.series_limits,
            tasks: self.tasks(),
        }
    }

    pub(crate) fn tasks(&self) -> usize {
        self.base().config().target_partitions()
    }
}
