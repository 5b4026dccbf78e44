//! Reads telemetry for rules, investigations and pages.

use std::sync::Arc;
use std::time::Duration;

use arrow_array::Array;
use arrow_cast::display::{ArrayFormatter, FormatOptions};
use async_trait::async_trait;
use bonghwa_alerting::Labels;
use bonghwa_cluster::StoredTenants;
use bonghwa_logql::Metric;
use bonghwa_model::{Signal, TenantId, TenantSet};
use bonghwa_promql::Query;
use bonghwa_query::{Arrivals, Caching, Engine, Positions, QueryError};
use bonghwa_timeseries::{Params, Value};
use futures::StreamExt;
use serde_json::Value as Json;

use crate::error::{Result, RulerError};
use crate::rows::{Columns, Row};

/// The memory limit for the rows of one SQL result, in bytes.
const MAX_TABLE_BYTES: usize = 32 << 20;

/// Answers queries, either from the cluster or from the series of a unit test.
#[async_trait]
pub(crate) trait Source: Send + Sync {
    /// Evaluates a PromQL query. Returns the result, and whether it is partial.
    async fn promql(&self, query: &Arc<Query>, params: Params) -> Result<(Value, bool)>;

    /// Like `promql`, for a metric query of LogQL.
    async fn logql(&self, query: &Arc<Metric>, params: Params) -> Result<(Value, bool)>;

    /// Like `promql`, for a metrics query of TraceQL.
    async fn traceql(
        &self,
        query: &Arc<bonghwa_traceql::Query>,
        params: Params,
    ) -> Result<(Value, bool)>;

    async fn sql(&self, query: &str) -> Result<Rows>;
}

/// The result of a user's SQL query.
#[derive(Default)]
pub(crate) struct Rows {
    /// The name of each column, and whether it holds numbers.
    pub columns: Vec<(String, bool)>,
    /// The cells of each row as text. NULL becomes an empty string.
    pub rows: Vec<Vec<String>>,
    pub partial: bool,
}

/// The telemetry of the cluster.
#[derive(Clone)]
pub struct Data {
    /// Answers the queries.
    pub engine: Arc<Engine>,
    /// The tenants that have data.
    pub tenants: Arc<StoredTenants>,
    /// Whether `tenancy` is `single`, so that all writes go to the default tenant.
    pub single: bool,
    /// Whether callers need credentials, so that some may read only a part of the tenants.
    pub has_callers: bool,
}

/// Runs queries on the telemetry of a fixed set of tenants.
pub(crate) struct Reader {
    data: Data,
    tenants: Vec<TenantId>,
}

impl Data {
    pub(crate) fn of(&self, tenants: impl Into<Vec<TenantId>>) -> Reader {
        Reader {
            data: self.clone(),
            tenants: tenants.into(),
        }
    }
}

impl Reader {
    /// Runs a built-in SQL query, and converts its rows.
    pub async fn select<T: Send>(
        &self,
        query: &str,
        mut convert: impl FnMut(Row<'_>) -> Result<T> + Send,
    ) -> Result<Vec<T>> {
        let mut values = Vec::new();
        let mut collect = |row: Row<'_>| convert(row).map(|value| values.push(value));
        self.each_row(query, None, &mut collect).await?;
        Ok(values)
    }

    /// Streams the rows of a built-in SQL query. It reads the rows `over`, or else all rows.
    /// Returns whether some data could not be reached.
    pub async fn each_row(
        &self,
        query: &str,
        over: Option<&Arrivals>,
        each: &mut (dyn FnMut(Row<'_>) -> Result<()> + Send),
    ) -> Result<bool> {
        let engine = &self.data.engine;
        let tenants = self.tenants(&Signal::ALL)?;
        let mut answer = match over {
            Some(rows) => engine.sql_over(&tenants, rows, query).await?,
            None => engine.sql(&tenants, query).await?,
        };

        while let Some(batch) = answer.stream.next().await {
            let batch = batch.map_err(|error| QueryError::of_stream(&error))?;
            let columns = Columns::of(&batch)?;
            for index in 0..batch.num_rows() {
                each(columns.row(index))?;
                tokio::task::coop::consume_budget().await;
            }
        }
        Ok(!answer.missing.is_empty())
    }

    /// Returns the rows that arrived after the positions, or else all rows.
    pub async fn arrivals(&self, signal: Signal, after: Option<&Positions>) -> Result<Arrivals> {
        let tenants = self.tenants(&[signal])?;
        Ok(self.data.engine.arrivals(&tenants, signal, after).await?)
    }

    /// Returns whether the queries read this tenant.
    pub fn reads(&self, tenant: &str) -> bool {
        self.reads_all() || self.tenants.iter().any(|own| own.as_str() == tenant)
    }

    /// Alerts, error groups and recorded series quote what they read, and each caller of the
    /// default tenant sees them. So with authentication, no other tenant may get into them.
    fn reads_all(&self) -> bool {
        self.data.single && !self.data.has_callers
    }

    fn tenants(&self, signals: &[Signal]) -> Result<TenantSet> {
        let mut tenants = self.tenants.clone();
        if self.reads_all() {
            tenants.extend(self.data.tenants.with(signals));
        }
        Ok(TenantSet::new(tenants)?)
    }
}

#[async_trait]
impl Source for Reader {
    async fn promql(&self, query: &Arc<Query>, params: Params) -> Result<(Value, bool)> {
        let tenants = self.tenants(&[Signal::Metrics])?;
        let answer = self
            .data
            .engine
            .promql(&tenants, query.clone(), params, Duration::MAX, Caching::Off)
            .await;
        let (answer, missing) = answer?.into_parts();
        Ok((answer.value, !missing.is_empty()))
    }

    async fn logql(&self, query: &Arc<Metric>, params: Params) -> Result<(Value, bool)> {
        let answer = self
            .data
            .engine
            .logql(
                &self.tenants(&[Signal::Logs])?,
                query.clone(),
                params,
                Caching::Off,
            )
            .await;
        let (answer, missing) = answer?.0.into_parts();
        Ok((answer.value, !missing.is_empty()))
    }

    async fn traceql(
        &self,
        query: &Arc<bonghwa_traceql::Query>,
        params: Params,
    ) -> Result<(Value, bool)> {
        let answer = self
            .data
            .engine
            .traceql(&self.tenants(&[Signal::Traces])?, query.clone(), params)
            .await;
        let (answer, missing) = answer?.0.into_parts();
        Ok((answer.value, !missing.is_empty()))
    }

    async fn sql(&self, query: &str) -> Result<Rows> {
        let mut answer = self
            .data
            .engine
            .sql(&self.tenants(&Signal::ALL)?, query)
            .await?;
        let columns = answer
            .schema
            .fields()
            .iter()
            .map(|f| (f.name().clone(), f.data_type().is_numeric()))
            .collect();
        let (mut rows, mut bytes, options) = (Vec::new(), 0, FormatOptions::default());
        while let Some(batch) = answer.stream.next().await {
            let batch = batch.map_err(|error| QueryError::of_stream(&error))?;
            let cells = batch
                .columns()
                .iter()
                .map(|column| ArrayFormatter::try_new(column as &dyn Array, &options));
            let cells = cells.collect::<Result<Vec<_>, _>>()?;
            for at in 0..batch.num_rows() {
                let row: Vec<String> = cells
                    .iter()
                    .map(|column| column.value(at).to_string())
                    .collect();
                bytes += 64 + row.iter().map(|cell| 32 + cell.len()).sum::<usize>();
                if bytes > MAX_TABLE_BYTES {
                    let problem = format!("the rows take more than {} MiB", MAX_TABLE_BYTES >> 20);
                    return Err(RulerError::invalid(problem, "use GROUP BY or LIMIT"));
                }
                rows.push(row);
            }
        }
        Ok(Rows {
            columns,
            rows,
            partial: !answer.missing.is_empty(),
        })
    }
}

/// Quotes a text as a SQL string literal.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns the scalar attributes of a JSON column, as texts.
pub(crate) fn scalars(json: &str) -> Labels {
    // A column without attributes is NULL, which is no JSON object.
    scalar_values(serde_json::from_str(json).unwrap_or_default())
}

/// Returns the scalar values of a JSON object, as texts.
pub(crate) fn scalar_values(object: serde_json::Map<String, Json>) -> Labels {
    let text = |(key, value)| match value {
        Json::String(text) => Some((key, text)),
        Json::Bool(_) | Json::Number(_) => Some((key, value.to_string())),
        _ => None,
    };
    object.into_iter().filter_map(text).collect()
}
