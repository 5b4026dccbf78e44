//! Plans and starts an SQL statement.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bonghwa_block::ValueType;
use bonghwa_cluster::seam;
use bonghwa_model::{Signal, TenantSet};
use bonghwa_protocol::level;
use datafusion::common::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::context::SQLOptions;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::execute_stream;
use datafusion::sql::parser::Statement;

use crate::admission::lifetime::{self, Lifetime};
use crate::engine::{Missing, Views};
use crate::sql::mentions::Mentions;
use crate::sql::table::{OneSchema, SignalTable, Tables};
use crate::sql::types::narrow::{self, Narrowed};
use crate::sql::types::numeric;
use crate::sql::types::variants::Variants;
use crate::sql::{select_star, session, statement, suggestions, table, workarounds};
use crate::storage::predicate::TableColumn;
use crate::storage::view::AttributeKinds;
use crate::{Engine, Mixed, QueryError};

/// The state that all plans of one statement share.
struct Query<'a> {
    engine: &'a Engine,
    tenants: &'a TenantSet,
    lifetime: &'a Arc<Lifetime>,
    statement: Statement,
    mentions: Mentions,
    views: Views,
    /// `now()`, in Unix nanoseconds.
    now: i64,
}

/// Gives an ambiguous column the type with which it is planned.
type Retype<'a> = &'a (dyn Fn(Signal, TableColumn) -> TableColumn + Sync);

struct Planned {
    state: SessionState,
    plan: LogicalPlan,
    variants: Variants,
    /// Whether the statement names an attribute whose values have several types.
    ambiguous: bool,
}

impl Planned {
    /// Returns whether this plan casts text that the other plan does not. Such a cast would fail
    /// only while rows are streamed.
    fn casts_more_than(&self, other: &Planned) -> bool {
        let casts =
            [self, other].map(|planned| narrow::casts_of_text(&planned.state, &planned.plan));
        matches!(casts, [Ok(own), Ok(other)] if own > other)
    }
}

impl Engine {
    pub(crate) async fn execute(
        &self,
        tenants: &TenantSet,
        mut statement: Statement,
        mixed: Mixed,
        views: Option<Views>,
        lifetime: &Arc<Lifetime>,
        missing: &Missing,
    ) -> Result<SendableRecordBatchStream, QueryError> {
        let mentions = statement::inner_mut(&mut statement)
            .as_deref()
            .map(Mentions::of)
            .unwrap_or_default();
        let views = match views {
            Some(views) => views,
            None => self.views(tenants, &mentions.signals, lifetime).await?,
        };
        missing.note(&views);
        let query = Query {
            engine: self,
            tenants,
            lifetime,
            statement,
            mentions,
            views,
            now: seam::unix_nanos(),
        };
        let wide = query.plan(&|_, column| column).await;
        if let Some(narrowed) = query.narrowed(&wide).await? {
            let retype =
                |signal, column: TableColumn| match narrowed.get(&(signal, column.name.clone())) {
                    Some(value_type) => column.with_type(*value_type),
                    None => column,
                };
            let narrow = query.plan(&retype).await;
            if !matches!((&narrow, &wide), (Ok(narrow), Ok(wide)) if narrow.casts_more_than(wide)) {
                match async { query.start(narrow?, mixed).await }.await {
                    // The statement needs the wider type. For example, it compares with a string,
                    // but the selected rows hold numbers.
                    Err(QueryError::Invalid(_) | QueryError::Execution(_)) => {}
                    rows => return rows,
                }
            }
        }
        query.start(wide?, mixed).await
    }
}

impl Query<'_> {
    fn refused(&self, error: DataFusionError) -> QueryError {
        QueryError::planning(&error, self.engine.limits.memory_bytes)
    }

    /// Returns the attributes that occur in the query's view of the data.
    fn kinds(&self, signal: Signal) -> AttributeKinds {
        let views = self
            .views
            .iter()
            .filter_map(|(_, views)| views.get(&signal));
        views
            .map(|view| view.attribute_kinds())
            .reduce(AttributeKinds::and)
            .unwrap_or_default()
    }

    /// Returns the types of the ambiguous attributes among the selected rows. That needs a plan,
    /// for its filters.
    async fn narrowed(
        &self,
        wide: &Result<Planned, QueryError>,
    ) -> Result<Option<Narrowed>, QueryError> {
        let optimize = |planned: &Planned| {
            Some((
                planned.state.clone(),
                planned.state.optimize(&planned.plan).ok()?,
            ))
        };
        let mut plan = match wide {
            Ok(wide) if !wide.ambiguous => return Ok(None),
            wide => wide.as_ref().ok().and_then(optimize),
        };
        if plan.is_none() {
            // Planning may fail if the statement does arithmetic on an attribute that is typed as
            // text.
            let as_integer = |_, column: TableColumn| TableColumn {
                ambiguous: true,
                ..column.with_type(ValueType::Int64)
            };
            plan = self
                .plan(&as_integer)
                .await
                .ok()
                .as_ref()
                .and_then(optimize);
        }
        let Some((state, plan)) = plan else {
            return Ok(None);
        };
        match narrow::types(&state, &plan, self.lifetime)
            .await
            .map_err(|error| self.refused(error))
        {
            // A filter may fail on rows that the statement itself never reaches.
            Err(QueryError::Invalid(_) | QueryError::Execution(_)) => Ok(None),
            narrowed => narrowed.map(Some),
        }
    }

    /// Plans the statement over tables that have a column for each attribute that the statement
    /// names.
    async fn plan(&self, retype: Retype<'_>) -> Result<Planned, QueryError> {
        let (mut tables, mut added, mut read) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for signal in Signal::ALL {
            let mut attributes =
                table::attribute_columns(&self.mentions, signal, &self.kinds(signal));
            for column in attributes.iter_mut().filter(|column| column.ambiguous) {
                *column = retype(signal, column.clone());
            }
            added.insert(
                signal,
                attributes
                    .iter()
                    .map(|column| column.name.clone())
                    .collect(),
            );
            let parts = self.engine.parts(&self.views, signal);
            tables.insert(
                signal,
                Arc::new(SignalTable::new(signal, parts, &attributes)),
            );
            // Tables that the query does not use are only listed.
            read.extend(
                attributes
                    .into_iter()
                    .filter(|_| self.mentions.signals.contains(&signal)),
            );
        }
        let names = |is: fn(&TableColumn) -> bool| {
            BTreeSet::from_iter(read.iter().filter(|c| is(c)).map(|c| c.name.clone()))
        };
        let mut statement = self.statement.clone();
        if let Some(inner) = statement::inner_mut(&mut statement) {
            workarounds::before_planning(inner);
            select_star::hide(inner, &added, &self.mentions.ctes);
            numeric::cast(inner, &names(TableColumn::is_text));
        }
        let mut state = self
            .session(&tables, true)
            .map_err(|error| self.refused(error))?;
        let plan = state
            .statement_to_plan(statement)
            .await
            .map_err(|error| self.explain(self.refused(error)))?;
        let reads = SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false);
        reads
            .verify_plan(&plan)
            .map_err(|error| QueryError::Refused(error.strip_backtrace()))?;
        let plan = workarounds::after_planning(plan).map_err(|error| self.refused(error))?;
        let variants = Variants::of(&plan, names(TableColumn::is_variant))
            .map_err(|error| self.refused(error))?;
        if !variants.is_empty() && !self.engine.cluster.current().all_read(level::VARIANTS) {
            state = self
                .session(&tables, false)
                .map_err(|error| self.refused(error))?;
        }
        let plan = variants
            .rewrite(plan)
            .map_err(|error| self.refused(error))?;
        Ok(Planned {
            state,
            plan,
            variants,
            ambiguous: read.iter().any(|column| column.ambiguous),
        })
    }

    /// With `shared`, the session distributes its plans to other queriers, if there are any.
    fn session(
        &self,
        tables: &BTreeMap<Signal, Arc<SignalTable>>,
        shared: bool,
    ) -> Result<SessionState, DataFusionError> {
        let Query {
            engine,
            tenants,
            lifetime,
            now,
            ..
        } = *self;
        let runtime = session::runtime(engine.limits.memory_bytes, &lifetime.memory)?;
        let builder = session::of_query(
            engine.base(),
            OneSchema::new(session::SCHEMA, Tables::new(tables)),
            &runtime,
            now,
        );
        let Some(distribution) = engine.distribution().filter(|_| shared) else {
            return Ok(builder.build());
        };
        let measured =
            matches!(&self.statement, Statement::Explain(explain) if explain.options.analyze);
        Ok(distribution
            .session(
                builder,
                &engine.cluster.current(),
                tenants,
                lifetime,
                &runtime,
                measured,
            )?
            .build())
    }

    async fn start(
        &self,
        planned: Planned,
        mixed: Mixed,
    ) -> Result<SendableRecordBatchStream, QueryError> {
        let Planned {
            state,
            plan,
            variants,
            ..
        } = planned;
        let plan = state
            .create_physical_plan(&plan)
            .await
            .and_then(|plan| lifetime::guard(plan, self.lifetime));
        let rows = execute_stream(plan.map_err(|error| self.refused(error))?, state.task_ctx());
        Ok(mixed.answer(
            rows.map_err(|e| QueryError::execution(&e, self.engine.limits.memory_bytes))?,
            &variants,
        ))
    }

    /// Adds similar attribute names to an unknown-column error.
    fn explain(&self, error: QueryError) -> QueryError {
        let QueryError::NoColumn { name, mut near } = error else {
            return error;
        };
        let kinds = Signal::ALL.map(|signal| self.kinds(signal));
        let bare = name.rsplit('.').next().unwrap_or_default();
        // The planner also suggests output columns, which may include the rejected name itself.
        near.retain(|other| other != bare);
        near.splice(
            ..0,
            suggestions::known_elsewhere(bare, &self.mentions.signals).map(str::to_owned),
        );
        let attributes = suggestions::names(
            &name,
            kinds
                .iter()
                .flat_map(AttributeKinds::places)
                .map(|(_, key)| key.as_str()),
        );
        near.extend(attributes.iter().map(|key| format!("\"{key}\"")));
        let mut seen = BTreeSet::new();
        near.retain(|other| seen.insert(other.clone()));
        // The user probably meant an attribute with this exact name, ignoring case.
        for (scope, key) in kinds
            .iter()
            .flat_map(AttributeKinds::places)
            .filter(|(_, key)| key.eq_ignore_ascii_case(&name))
        {
            near.retain(|other| other.trim_matches('"') != key);
            near.insert(
                0,
                format!("{} or \"{key}\"", crate::sql::names::attribute(*scope, key)),
            );
        }
        near.dedup();
        QueryError::NoColumn { name, near }
    }
}
