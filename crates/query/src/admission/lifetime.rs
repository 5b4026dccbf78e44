//! Stops a plan when its query is canceled or times out.
//!
//! A task can only be stopped when it yields. DataFusion's joins may run for hours without
//! yielding, for example a nested loop that finds no match, or a cross product under an
//! aggregation. So we make joins yield between batches, and make their filters fail after the
//! deadline.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arrow_array::RecordBatch;
use arrow_schema::{DataType, FieldRef, Schema};
use bonghwa_cluster::seam::{self, Instant};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, NestedLoopJoinExec, NestedLoopJoinExecBuilder,
};
use datafusion::physical_plan::replace_children_if_necessary;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion_distributed::NetworkBoundaryExt;

use crate::admission::memory_pool::{Lease, Pool};
use crate::{QueryError, distributed};

/// The deadline, cancellation state and memory of a query.
#[derive(Debug)]
pub(crate) struct Lifetime {
    pub(crate) deadline: Instant,
    timeout: Duration,
    abandoned: AtomicBool,
    /// Whether other queriers take part in the query.
    shared: AtomicBool,
    /// Whether the query must run on this node only.
    stays: AtomicBool,
    /// The query's part of the shared memory pool.
    pub(crate) memory: Arc<Lease>,
}

impl Lifetime {
    /// Starts a lifetime that ends after `timeout`.
    pub(crate) fn new(timeout: Duration, pool: &Arc<Pool>) -> Arc<Self> {
        let [abandoned, shared, stays] = [(); 3].map(|()| AtomicBool::new(false));
        let (deadline, memory) = (seam::now() + timeout, Lease::new(pool));
        Arc::new(Lifetime {
            deadline,
            timeout,
            abandoned,
            shared,
            stays,
            memory,
        })
    }

    /// Returns the time until the query's deadline.
    pub(crate) fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(seam::now())
    }

    /// Cancels the query.
    pub(crate) fn abandon(&self) {
        self.abandoned.store(true, Ordering::Relaxed);
    }

    /// Records that other queriers take part in the query.
    pub(crate) fn share(&self) {
        self.shared.store(true, Ordering::Relaxed);
    }

    /// Returns whether other queriers took part in the query.
    pub(crate) fn shared(&self) -> bool {
        self.shared.load(Ordering::Relaxed)
    }

    /// Returns whether the query is to be answered without other queriers.
    pub(crate) fn stays(&self) -> bool {
        self.stays.load(Ordering::Relaxed)
    }

    /// Returns whether to retry a query that failed with this error before its first row. That
    /// helps if a leader or another querier went away, or a querier could not decode its task. The
    /// retry runs on this node only.
    pub(crate) fn may_stay(&self, error: &QueryError) -> bool {
        let worth = match error {
            // Close to the deadline, a retry would only hide the cause behind a timeout.
            QueryError::Unavailable(_) => self.left() > self.timeout / 3,
            QueryError::Internal(_) | QueryError::Invalid(_) | QueryError::NoColumn { .. } => {
                self.shared()
            }
            _ => false,
        };
        worth && !self.stays.swap(true, Ordering::Relaxed)
    }

    /// Fails if the query has timed out or was canceled.
    pub(crate) fn check(&self) -> Result<(), QueryError> {
        if self.abandoned.load(Ordering::Relaxed) || self.left().is_zero() {
            return Err(QueryError::Timeout(self.timeout));
        }
        self.memory.check()
    }
}

/// A guard that the caller holds. Dropping it cancels the query.
pub(crate) struct Waiting(pub(crate) Arc<Lifetime>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.abandon();
    }
}

/// Makes a plan cancelable. Other queriers guard the parts that they run.
pub(crate) fn guard(
    plan: Arc<dyn ExecutionPlan>,
    lifetime: &Arc<Lifetime>,
) -> Result<Arc<dyn ExecutionPlan>> {
    if !distributed::is_distributed(&plan) {
        return guard_task(plan, lifetime, false);
    }
    lifetime.share();
    distributed::count();
    guard_head(plan, lifetime)
}

/// Guards the plan nodes above the remote stages. They are few, so recursion is safe.
fn guard_head(
    plan: Arc<dyn ExecutionPlan>,
    lifetime: &Arc<Lifetime>,
) -> Result<Arc<dyn ExecutionPlan>> {
    if plan.is_network_boundary() {
        return Ok(plan);
    }
    let children = plan
        .children()
        .into_iter()
        .cloned()
        .map(|child| guard_head(child, lifetime));
    let children = children.collect::<Result<Vec<_>>>()?;
    guard_node(
        replace_children_if_necessary(plan, children)?,
        lifetime,
        false,
    )
    .map(|node| node.data)
}

/// Makes a fully local plan cancelable. With `in_place`, no node is added. Joins then do not yield,
/// and stop only when they next call their filters or scans.
pub(crate) fn guard_task(
    plan: Arc<dyn ExecutionPlan>,
    lifetime: &Arc<Lifetime>,
    in_place: bool,
) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| guard_node(node, lifetime, in_place))
        .map(|transformed| transformed.data)
}

fn guard_node(
    node: Arc<dyn ExecutionPlan>,
    lifetime: &Arc<Lifetime>,
    in_place: bool,
) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    let node = match (
        node.downcast_ref::<NestedLoopJoinExec>(),
        node.downcast_ref::<HashJoinExec>(),
    ) {
        (Some(join), _) => match join.filter() {
            Some(filter) => {
                let (left, right) = (join.left().clone(), join.right().clone());
                let builder = NestedLoopJoinExecBuilder::new(left, right, *join.join_type());
                let builder = builder.with_filter(Some(guarded_filter(filter, lifetime)));
                Arc::new(
                    builder
                        .with_projection_ref(join.projection().clone())
                        .build()?,
                )
            }
            None => node,
        },
        (_, Some(join)) => match join.filter() {
            Some(filter) => join
                .builder()
                .with_filter(Some(guarded_filter(filter, lifetime)))
                .build_exec()?,
            None => node,
        },
        _ if node.is::<CrossJoinExec>() || node.is::<UnnestExec>() => node,
        _ => return Ok(Transformed::no(node)),
    };
    Ok(Transformed::yes(if in_place {
        node
    } else {
        Arc::new(CooperativeExec::new(node))
    }))
}

fn guarded_filter(filter: &JoinFilter, lifetime: &Arc<Lifetime>) -> JoinFilter {
    let expression = WhileAlive {
        inner: filter.expression().clone(),
        lifetime: lifetime.clone(),
    };
    JoinFilter::new(
        Arc::new(expression),
        filter.column_indices().to_vec(),
        filter.schema().clone(),
    )
}

/// An expression that fails once the query's lifetime has ended.
#[derive(Debug)]
struct WhileAlive {
    inner: Arc<dyn PhysicalExpr>,
    lifetime: Arc<Lifetime>,
}

impl PartialEq for WhileAlive {
    fn eq(&self, other: &Self) -> bool {
        self.inner.eq(&other.inner) && Arc::ptr_eq(&self.lifetime, &other.lifetime)
    }
}

impl Eq for WhileAlive {}

impl Hash for WhileAlive {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.inner.hash(state);
    }
}

impl fmt::Display for WhileAlive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl PhysicalExpr for WhileAlive {
    fn data_type(&self, schema: &Schema) -> Result<DataType> {
        self.inner.data_type(schema)
    }

    fn nullable(&self, schema: &Schema) -> Result<bool> {
        self.inner.nullable(schema)
    }

    fn return_field(&self, schema: &Schema) -> Result<FieldRef> {
        self.inner.return_field(schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        self.lifetime.check()?;
        self.inner.evaluate(batch)
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.inner]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        let inner = children.pop().unwrap_or_else(|| self.inner.clone());
        Ok(Arc::new(WhileAlive {
            inner,
            lifetime: self.lifetime.clone(),
        }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt_sql(f)
    }
}
