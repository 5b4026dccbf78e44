//! Finds the types that an attribute has among the rows that a query selects. It costs one scan of
//! that attribute.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use bonghwa_block::ValueType;
use bonghwa_model::Signal;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{Result, internal_err};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::execution::session_state::SessionState;
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::utils::{conjunction, merge_schema};
use datafusion::logical_expr::{
    Expr, ExprFunctionExt, ExprSchemable, LogicalPlan, LogicalPlanBuilder, TableScan, ident, lit,
};
use datafusion::physical_plan::collect;

use crate::admission::lifetime::{self, Lifetime};
use crate::sql::table::SignalTable;
use crate::storage::predicate::TableColumn;

/// A float holds every integer up to this one.
const EXACT: i64 = 1 << 53;

/// The type of attribute columns, by table and name.
pub(crate) type Narrowed = BTreeMap<(Signal, String), ValueType>;

/// How many values there are: all, numbers, booleans, integers, and integers beyond [`EXACT`].
type Counts = [i64; 5];

/// Returns the types of the ambiguous columns that an optimized plan reads. A column without any
/// value has no entry.
pub(crate) async fn types(
    state: &SessionState,
    plan: &LogicalPlan,
    lifetime: &Arc<Lifetime>,
) -> Result<Narrowed> {
    let mut scans = Vec::new();
    plan.apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            scans.push(scan.clone());
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let mut counts: BTreeMap<(Signal, String), Counts> = BTreeMap::new();
    for scan in scans {
        let provider = source_as_provider(&scan.source)?;
        let Some(table) = provider.downcast_ref::<SignalTable>() else {
            continue;
        };
        let is_read = |column: &&TableColumn| {
            scan.projected_schema
                .has_column_with_unqualified_name(&column.name)
        };
        let columns = Vec::from_iter(table.ambiguous().filter(is_read));
        if columns.is_empty() {
            continue;
        }
        let plan = state
            .create_physical_plan(&counting(&scan, table, &columns)?)
            .await?;
        let batches = collect(lifetime::guard(plan, lifetime)?, state.task_ctx()).await?;
        let Some(row) = batches.iter().find(|batch| batch.num_rows() > 0) else {
            return internal_err!("counting the types of attributes gave no row");
        };
        let mut found = row
            .columns()
            .iter()
            .map(|count| count.as_primitive::<Int64Type>().value(0));
        for column in columns {
            let sums = counts
                .entry((table.signal, column.name.clone()))
                .or_default();
            sums.iter_mut()
                .zip(&mut found)
                .for_each(|(sum, count)| *sum += count);
        }
    }
    Ok(counts
        .into_iter()
        .filter_map(|(column, counts)| Some((column, narrowest(counts)?)))
        .collect())
}

/// Counts a plan's casts from text to another type. Each fails at the first value that does not
/// convert.
pub(crate) fn casts_of_text(state: &SessionState, plan: &LogicalPlan) -> Result<usize> {
    let mut casts = 0;
    let plan =
        state
            .analyzer()
            .execute_and_check(plan.clone(), state.config_options(), |_, _| {})?;
    plan.apply_with_subqueries(|node| {
        let schema = merge_schema(&node.inputs());
        let is_text = |expr: &Expr| {
            expr.get_type(&schema)
                .is_ok_and(|data_type| data_type.is_string())
        };
        node.apply_expressions(|expr| {
            expr.apply(|expr| {
                if let Expr::Cast(cast) = expr {
                    casts += usize::from(
                        cast.expr.any_column_refs() && is_text(&cast.expr) && !is_text(expr),
                    );
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok(casts)
}

/// Returns a plan whose one row has the [`Counts`] of each column.
fn counting(
    scan: &TableScan,
    table: &SignalTable,
    columns: &[&TableColumn],
) -> Result<LogicalPlan> {
    let (mut typed, mut counts) = (Vec::new(), Vec::new());
    for column in columns {
        let name = |value_type| format!("{} as {value_type:?}", column.name);
        for value_type in [
            ValueType::String,
            ValueType::Float64,
            ValueType::Boolean,
            ValueType::Int64,
        ] {
            typed.push(TableColumn {
                name: name(value_type),
                ..column.with_type(value_type)
            });
            counts.push(count(ident(name(value_type))));
        }
        let integer = ident(name(ValueType::Int64));
        counts.push(
            count(integer.clone())
                .filter(integer.not_between(lit(-EXACT), lit(EXACT)))
                .build()?,
        );
    }
    // A filter on an ambiguous column must later see the values that it rejects, too.
    let is_settled = |filter: &&Expr| {
        filter
            .column_refs()
            .iter()
            .all(|c| table.ambiguous().all(|a| a.name != c.name))
    };
    LogicalPlanBuilder::scan(
        scan.table_name.clone(),
        provider_as_source(Arc::new(table.with(typed))),
        None,
    )?
    .filter(conjunction(scan.filters.iter().filter(is_settled).cloned()).unwrap_or(lit(true)))?
    .aggregate(Vec::<Expr>::new(), counts)?
    .build()
}

fn narrowest([all, numbers, booleans, integers, inexact]: Counts) -> Option<ValueType> {
    Some(match all {
        0 => return None,
        _ if all == integers => ValueType::Int64,
        _ if all == numbers && inexact == 0 => ValueType::Float64,
        _ if all == booleans => ValueType::Boolean,
        _ if numbers + booleans == 0 => ValueType::String,
        _ => ValueType::Variant,
    })
}
