//! The entry point for queries and trace lookups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arrow_schema::SchemaRef;
use bonghwa_block::{FooterCache, RangeCache};
use bonghwa_cluster::{ClusterView, Directory};
use bonghwa_model::{Signal, TenantId, TenantSet};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::session_state::SessionState;
use futures::future::{BoxFuture, try_join_all};
use object_store::ObjectStore;
use opentelemetry_proto::tonic::trace::v1::TracesData;
use parking_lot::Mutex;

use crate::admission::lifetime::Lifetime;
use crate::admission::run::{Limits, Plan};
use crate::distributed::{Distribution, Peers};
use crate::loki::metric as logql;
use crate::prometheus::language as promql;
use crate::prometheus::series::{MetricsOptions, SeriesCache};
use crate::range::language::Parse;
use crate::range::results_cache::ResultsCache;
use crate::sql::table::Part;
use crate::sql::{session, statement};
use crate::storage::leaderless::Leaderless;
use crate::storage::plan::Source;
use crate::storage::view::View;
use crate::{AnswerMemory, Arrivals, Mixed, QueryError, trace};

/// Query limits and cache sizes.
#[derive(Clone, Debug)]
pub struct EngineOptions {
    /// How long one query may take, delivery of its answer included.
    pub timeout: Duration,
    /// Bytes that the operators of one query may hold.
    pub memory_bytes: usize,
    /// Bytes that all queries together may hold. Beyond that, a query fails with a retryable error.
    pub total_memory_bytes: usize,
    /// The maximum number of concurrent queries. Others wait for a permit until their timeout.
    pub concurrent: usize,
    /// The number of parallel streams per table scan.
    pub target_partitions: usize,
    /// The size of the cache of block footers and indexes, in bytes.
    pub footer_cache_bytes: usize,
    /// Caches byte ranges of blocks.
    pub ranges: Option<RangeCache>,
    /// The size of the cache of series labels for PromQL, in bytes.
    pub series_cache_bytes: usize,
    /// The size of the results cache for range queries, in bytes.
    pub results_cache_bytes: usize,
    /// The options for translating OpenTelemetry metrics to Prometheus series.
    pub metrics: MetricsOptions,
    /// The read limits of one PromQL query.
    pub series: SeriesLimits,
}

/// The read limits of one series query. Exceeding them fails with [`QueryError::Limit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeriesLimits {
    /// The maximum number of series.
    pub series: u64,
    /// The maximum number of samples.
    pub samples: u64,
}

impl Default for SeriesLimits {
    fn default() -> Self {
        SeriesLimits {
            series: 500_000,
            samples: 50_000_000,
        }
    }
}

impl Default for EngineOptions {
    fn default() -> Self {
        EngineOptions {
            timeout: Duration::from_secs(120),
            memory_bytes: 256 * 1024 * 1024,
            total_memory_bytes: 1024 * 1024 * 1024,
            concurrent: 16,
            target_partitions: std::thread::available_parallelism().map_or(1, usize::from),
            footer_cache_bytes: 64 * 1024 * 1024,
            ranges: None,
            series_cache_bytes: 128 * 1024 * 1024,
            results_cache_bytes: 64 * 1024 * 1024,
            metrics: MetricsOptions::default(),
            series: SeriesLimits::default(),
        }
    }
}

/// Answers queries from blocks and tails.
pub struct Engine {
    pub(crate) cluster: Arc<ClusterView>,
    pub(crate) directory: Arc<dyn Directory>,
    store: Arc<dyn ObjectStore>,
    footers: Arc<FooterCache>,
    base: SessionState,
    leaderless: Leaderless,
    pub(crate) limits: Arc<Limits>,
    pub(crate) metrics_options: Arc<MetricsOptions>,
    pub(crate) series_cache: Arc<SeriesCache>,
    pub(crate) results_cache: Arc<ResultsCache>,
    pub(crate) series_limits: SeriesLimits,
    pub(crate) languages: BTreeMap<&'static str, Parse>,
    distribution: Option<Distribution>,
}

/// The streamed result of an SQL query.
pub struct SqlAnswer {
    /// Names and types of the columns.
    pub schema: SchemaRef,
    /// The result rows. Dropping the stream cancels the query.
    pub stream: SendableRecordBatchStream,
    /// Partitions whose unflushed rows are missing, because their leader was unreachable. Empty if
    /// the answer is complete.
    pub missing: Vec<String>,
}

/// A trace, and whether it is complete.
#[derive(Debug)]
pub struct TraceAnswer {
    /// The spans, or `None` if there are none. Never `None` if partitions are missing.
    pub trace: Option<TracesData>,
    /// Whether spans were left out, because the trace is too large.
    pub is_cut: bool,
    /// See [`SqlAnswer::missing`].
    pub missing: Vec<String>,
    /// The memory of the spans. Keep it until the response is written.
    pub memory: AnswerMemory,
}

/// Several traces, and whether they are complete.
#[derive(Debug)]
pub struct TracesAnswer {
    /// The spans of each id that was asked for, or `None` if there are none.
    pub traces: Vec<Option<TracesData>>,
    /// Whether spans were left out, because the traces together are too large.
    pub is_cut: bool,
    /// See [`SqlAnswer::missing`].
    pub missing: Vec<String>,
    /// The memory of the spans. Keep it until the response is written.
    pub memory: AnswerMemory,
}

/// The partitions that the last attempt at a query had to leave out.
#[derive(Clone, Default)]
pub(crate) struct Missing(Arc<Mutex<Vec<String>>>);

impl Missing {
    pub(crate) fn note(&self, views: &Views) {
        let missing: BTreeSet<&String> = views
            .iter()
            .flat_map(|(_, views)| views.values())
            .flat_map(|view| &view.missing)
            .collect();
        *self.0.lock() = missing.into_iter().cloned().collect();
    }

    pub(crate) fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl Engine {
    /// Creates an engine from the cluster's catalog, partition leaders and object store.
    pub fn new(
        cluster: Arc<ClusterView>,
        directory: Arc<dyn Directory>,
        store: Arc<dyn ObjectStore>,
        options: EngineOptions,
    ) -> Self {
        Engine {
            cluster,
            directory,
            store,
            footers: Arc::new(
                FooterCache::new(options.footer_cache_bytes).with_ranges(options.ranges.clone()),
            ),
            base: session::base(options.target_partitions),
            limits: Arc::new(Limits::new(&options)),
            metrics_options: Arc::new(options.metrics),
            series_cache: Arc::new(SeriesCache::new(options.series_cache_bytes)),
            results_cache: Arc::new(ResultsCache::new(options.results_cache_bytes)),
            series_limits: options.series,
            distribution: None,
            leaderless: Leaderless::default(),
            languages: BTreeMap::new(),
        }
        .with_language(promql::NAME, promql::parse)
        .with_language(logql::NAME, logql::parse)
    }

    /// Registers another language, so that the engine can evaluate other queriers' shares in it.
    pub(crate) fn with_language(mut self, name: &'static str, parse: Parse) -> Self {
        self.languages.insert(name, parse);
        self
    }

    /// Lets the engine work with other queriers. It receives their calls once the door of `peers`
    /// is opened.
    pub fn with_peers(self, peers: Peers) -> Self {
        let (store, footers, directory) = (
            self.store.clone(),
            self.footers.clone(),
            self.directory.clone(),
        );
        let distribution = Distribution::new(peers, store, footers, directory, &self.limits);
        Engine {
            distribution: Some(distribution),
            ..self
        }
    }

    /// Returns how long one query may take.
    pub fn timeout(&self) -> Duration {
        self.limits.timeout
    }

    pub(crate) fn distribution(&self) -> Option<&Distribution> {
        self.distribution.as_ref()
    }

    pub(crate) fn base(&self) -> &SessionState {
        &self.base
    }

    /// Runs an SQL query over these tenants. The permit counts against the first tenant. Errors
    /// during reading arrive as stream items, which [`QueryError::of_stream`] converts.
    // Like all query methods, this one is boxed and not generic. Otherwise each calling crate would
    // compile the planner and DataFusion's generic code again.
    pub fn sql<'a>(
        self: &'a Arc<Self>,
        tenants: &TenantSet,
        query: &'a str,
    ) -> BoxFuture<'a, Result<SqlAnswer, QueryError>> {
        self.sql_with(tenants, query, Mixed::AsText)
    }

    /// Like `sql`, but the caller chooses the format of columns with mixed types.
    pub fn sql_with<'a>(
        self: &'a Arc<Self>,
        tenants: &TenantSet,
        query: &'a str,
        mixed: Mixed,
    ) -> BoxFuture<'a, Result<SqlAnswer, QueryError>> {
        self.start_sql(tenants, query, mixed, None)
    }

    /// Like `sql`, but the tables have only the given rows of these tenants.
    pub fn sql_over<'a>(
        self: &'a Arc<Self>,
        tenants: &TenantSet,
        rows: &Arrivals,
        query: &'a str,
    ) -> BoxFuture<'a, Result<SqlAnswer, QueryError>> {
        self.start_sql(tenants, query, Mixed::AsText, Some(rows.views.clone()))
    }

    fn start_sql<'a>(
        self: &'a Arc<Self>,
        tenants: &TenantSet,
        query: &'a str,
        mixed: Mixed,
        views: Option<Views>,
    ) -> BoxFuture<'a, Result<SqlAnswer, QueryError>> {
        let tenants = tenants.clone();
        Box::pin(async move {
            let statement = statement::parse(query)?;
            let missing = Missing::default();
            let (engine, of, left_out) = (self.clone(), tenants.clone(), missing.clone());
            let plan: Plan = Box::new(move |lifetime| {
                let (engine, tenants, statement) = (engine.clone(), of.clone(), statement.clone());
                let left_out = left_out.clone();
                let views = views.clone();
                Box::pin(async move {
                    engine
                        .execute(&tenants, statement, mixed, views, &lifetime, &left_out)
                        .await
                })
            });
            let stream = self.limits.clone().run(tenants.first(), plan).await?;
            Ok(SqlAnswer {
                schema: stream.schema(),
                stream,
                missing: missing.take(),
            })
        })
    }

    /// Returns all reachable spans of a trace in these tenants. Finding no span while a leader is
    /// unreachable is an error, because the trace may exist.
    pub fn trace(
        self: &Arc<Self>,
        tenants: &TenantSet,
        trace_id: [u8; 16],
        time: Option<(i64, i64)>,
    ) -> BoxFuture<'_, Result<TraceAnswer, QueryError>> {
        let found = self.traces(tenants, Arc::new([trace_id]), time);
        Box::pin(async move {
            let mut found = found.await?;
            let trace = found.traces.pop().flatten();
            if trace.is_none() && !found.missing.is_empty() {
                let missing = found.missing.join(", ");
                return Err(QueryError::Unavailable(format!(
                    "no span of the trace was found, but the leaders of {missing} cannot be reached: try again"
                )));
            }
            Ok(TraceAnswer {
                trace,
                is_cut: found.is_cut,
                missing: found.missing,
                memory: found.memory,
            })
        })
    }

    /// Returns all reachable spans of several traces, which one scan reads.
    pub fn traces(
        self: &Arc<Self>,
        tenants: &TenantSet,
        trace_ids: Arc<[[u8; 16]]>,
        time: Option<(i64, i64)>,
    ) -> BoxFuture<'_, Result<TracesAnswer, QueryError>> {
        let tenants = tenants.clone();
        Box::pin(async move {
            let answer = self.ask(
                tenants,
                Duration::MAX,
                move |engine, tenants, missing, lifetime| {
                    let ids = trace_ids.clone();
                    Box::pin(async move {
                        let views = engine
                            .views(&tenants, &[Signal::Traces].into(), &lifetime)
                            .await?;
                        missing.note(&views);
                        let parts = engine.parts(&views, Signal::Traces);
                        let rows = trace::rows(&parts, &ids, time).await?;
                        trace::collect(rows, &ids, engine.limits.memory_bytes, &lifetime).await
                    })
                },
            );
            let answer = answer.await?;
            let memory = answer.memory.clone();
            let ((traces, is_cut), missing) = answer.into_parts();
            Ok(TracesAnswer {
                traces,
                is_cut,
                missing,
                memory,
            })
        })
    }

    /// Takes each tenant's views and source. The views can be independent, because no record
    /// belongs to two tenants.
    pub(crate) async fn views(
        &self,
        tenants: &TenantSet,
        signals: &BTreeSet<Signal>,
        lifetime: &Lifetime,
    ) -> Result<Views, QueryError> {
        let of_tenant = |tenant: &TenantId| {
            let tenant = tenant.clone();
            async move {
                let views = View::take(
                    &self.cluster,
                    &*self.directory,
                    &self.leaderless,
                    &tenant,
                    signals,
                    lifetime.left(),
                )
                .await?;
                Ok::<_, QueryError>((self.source(&tenant), views))
            }
        };
        try_join_all(tenants.iter().map(of_tenant)).await
    }

    /// Returns the storage clients that read a tenant's rows.
    pub(crate) fn source(&self, tenant: &TenantId) -> Arc<Source> {
        let (store, footers) = (self.store.clone(), self.footers.clone());
        Arc::new(Source {
            tenant: tenant.clone(),
            store,
            footers,
        })
    }

    /// Returns a signal's rows, by tenant.
    pub(crate) fn parts(&self, views: &Views, signal: Signal) -> Vec<Part> {
        let part = |(source, views): &(Arc<Source>, BTreeMap<Signal, Arc<View>>)| {
            let view = views
                .get(&signal)
                .cloned()
                .unwrap_or_else(|| Arc::new(View::empty(signal)));
            Part {
                source: source.clone(),
                view,
            }
        };
        views.iter().map(part).collect()
    }
}

/// A query's source and views, for each tenant.
pub(crate) type Views = Vec<(Arc<Source>, BTreeMap<Signal, Arc<View>>)>;
