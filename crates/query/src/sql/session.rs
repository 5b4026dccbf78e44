//! Configures DataFusion sessions: functions, settings, memory and disabled features.

use std::num::NonZeroUsize;
use std::sync::Arc;

use arrow_array::temporal_conversions::timestamp_ns_to_datetime;
use datafusion::catalog::{CatalogProvider, CatalogProviderList, MemoryCatalogProviderList};
use datafusion::error::DataFusionError;
use datafusion::execution::SessionStateBuilder;
use datafusion::execution::SessionStateDefaults;
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::TrackConsumersPool;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::execution_props::ExecutionProps;
use datafusion::logical_expr::planner::ExprPlanner;
use datafusion::optimizer::Analyzer;
use datafusion::prelude::SessionConfig;
use datafusion_distributed::DistributedConfig;

use crate::admission::memory_pool::{Lease, OfQuery};
use crate::sql::function_memory::Charge;
use crate::sql::planner::AttributePlanner;
use crate::sql::table::OneSchema;
use crate::sql::types::mixed_types::MixedRewrite;
use crate::sql::types::shown;
use crate::sql::{bounded_functions, functions};

const CATALOG: &str = "bonghwa";
/// The schema's name, as SHOW TABLES shows it.
pub(crate) const SCHEMA: &str = "public";
/// How many operators an out-of-memory error lists.
const TOP_CONSUMERS: NonZeroUsize = NonZeroUsize::MIN;

/// Returns the session state that every query starts from.
pub(crate) fn base(target_partitions: usize) -> SessionState {
    let mut config = SessionConfig::new()
        .with_target_partitions(target_partitions.max(1))
        .with_default_catalog_and_schema(CATALOG, SCHEMA)
        .with_create_default_catalog_and_schema(false)
        .with_information_schema(true);
    let options = config.options_mut();
    options.execution.time_zone = Some("UTC".into());
    options.sql_parser.map_string_types_to_utf8view = false;
    options.sql_parser.collect_spans = true;
    options.explain.show_schema = false;
    let scalar = SessionStateDefaults::default_scalar_functions();
    let scalar = scalar
        .into_iter()
        .filter_map(bounded_functions::allowed)
        .chain([
            functions::json_value(),
            functions::json_variant(),
            shown::as_text(),
            functions::has_token(),
        ]);
    let mut planners: Vec<Arc<dyn ExprPlanner>> = vec![Arc::new(AttributePlanner)];
    planners.extend(SessionStateDefaults::default_expr_planners());
    let table_functions = SessionStateDefaults::default_table_functions();
    let mut analyzer = Analyzer::new();
    analyzer.add_function_rewrite(Arc::new(MixedRewrite));
    // Avoid `with_default_features`, because it adds file readers and writers.
    let mut builder = SessionStateBuilder::new()
        .with_config(config)
        .with_expr_planners(planners)
        .with_scalar_functions(scalar.collect())
        .with_higher_order_functions(SessionStateDefaults::default_higher_order_functions())
        .with_aggregate_functions(SessionStateDefaults::default_aggregate_functions())
        .with_window_functions(SessionStateDefaults::default_window_functions())
        .with_table_functions(
            table_functions
                .into_iter()
                .map(|f| (f.name().to_owned(), f))
                .collect(),
        );
    *builder.analyzer() = Some(analyzer);
    builder.build()
}

/// Returns the runtime of one query, with limited memory and no disk access. Even a plan from
/// another node cannot read or write files.
pub(crate) fn runtime(
    memory_bytes: usize,
    lease: &Arc<Lease>,
) -> Result<Arc<RuntimeEnv>, DataFusionError> {
    let runtime = RuntimeEnvBuilder::new()
        .with_memory_pool(Arc::new(TrackConsumersPool::new(
            OfQuery::new(memory_bytes, lease),
            TOP_CONSUMERS,
        )))
        .with_disk_manager_builder(
            DiskManagerBuilder::default().with_mode(DiskManagerMode::Disabled),
        )
        .build_arc()?;
    runtime.deregister_object_store(ObjectStoreUrl::local_filesystem().as_ref())?;
    Ok(runtime)
}

/// Returns the session of one query, with its tables, memory and `now()`.
pub(crate) fn of_query(
    base: &SessionState,
    schema: OneSchema,
    runtime: &Arc<RuntimeEnv>,
    now: i64,
) -> SessionStateBuilder {
    let catalogs = MemoryCatalogProviderList::new();
    catalogs.register_catalog(
        CATALOG.to_owned(),
        Arc::new(schema) as Arc<dyn CatalogProvider>,
    );
    let mut props = ExecutionProps::new();
    let now = timestamp_ns_to_datetime(now);
    props.query_execution_start_time = now.map(|now| now.and_utc());
    SessionStateBuilder::new_from_existing(base.clone())
        .with_config(
            base.config()
                .clone()
                .with_option_extension(Charge::new(runtime.memory_pool.clone())),
        )
        .with_runtime_env(runtime.clone())
        .with_catalog_list(Arc::new(catalogs))
        .with_execution_props(props)
}

/// Returns the session of a task from another querier. `config` holds the settings sent with the
/// task.
pub(crate) fn of_task(
    base: &SessionState,
    mut config: SessionConfig,
    runtime: &Arc<RuntimeEnv>,
) -> SessionStateBuilder {
    let mut options = base.config().options().as_ref().clone();
    if let Some(distributed) = config.options().extensions.get::<DistributedConfig>() {
        options.extensions.insert(distributed.clone());
    }
    *config.options_mut() = options;
    SessionStateBuilder::new_from_existing(base.clone())
        .with_config(config.with_option_extension(Charge::new(runtime.memory_pool.clone())))
        .with_runtime_env(runtime.clone())
}
