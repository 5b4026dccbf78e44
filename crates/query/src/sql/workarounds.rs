//! Rewrites queries to avoid known bugs in DataFusion 55. Remove each rewrite once a release fixes
//! its bug.

use std::ops::ControlFlow;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::expr::{Exists, InSubquery};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Subquery, lit};
use datafusion::sql::sqlparser::ast::{
    self, OrderByKind, SelectItem, SetExpr, VisitMut, VisitorMut,
};

/// The aggregates whose result depends on their `ORDER BY`, beside those with `WITHIN GROUP`.
const ORDERED: [&str; 5] = [
    "array_agg",
    "string_agg",
    "first_value",
    "last_value",
    "nth_value",
];

/// DataFusion rejects `SELECT max(a) - min(a) ... GROUP BY b ORDER BY 1`. Replacing the 1 with its
/// expression works.
pub(crate) fn before_planning(statement: &mut ast::Statement) {
    struct Positions;
    impl VisitorMut for Positions {
        type Break = ();

        fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
            if let (SetExpr::Select(select), Some(order)) = (&*query.body, &mut query.order_by)
                && let OrderByKind::Expressions(keys) = &mut order.kind
                && matches!(&select.group_by, ast::GroupByExpr::Expressions(groups, _) if !groups.is_empty())
                && select.projection.iter().all(|item| {
                    matches!(
                        item,
                        SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. }
                    )
                })
            {
                for key in keys {
                    let item = key
                        .expr
                        .to_string()
                        .parse::<usize>()
                        .ok()
                        .and_then(|n| select.projection.get(n.checked_sub(1)?));
                    if let Some(SelectItem::UnnamedExpr(
                        expr @ (ast::Expr::BinaryOp { .. } | ast::Expr::Function(_)),
                    )) = item
                        && !mentions_alias(expr, select)
                    {
                        key.expr = expr.clone();
                    }
                }
            }
            ControlFlow::Continue(())
        }
    }
    let _ = statement.visit(&mut Positions);
}

/// In `ORDER BY`, such a name would mean the alias and not the column.
fn mentions_alias(expr: &ast::Expr, select: &ast::Select) -> bool {
    let is_alias = |name: &str| {
        select.projection.iter().any(
            |item| matches!(item, SelectItem::ExprWithAlias { alias, .. } if alias.value.eq_ignore_ascii_case(name)),
        )
    };
    let found = ast::visit_expressions(expr, |expr| match expr {
        ast::Expr::Identifier(name) if is_alias(&name.value) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    found.is_break()
}

pub(crate) fn after_planning(plan: LogicalPlan) -> Result<LogicalPlan> {
    let plan = plan.transform_up_with_subqueries(|node| match node {
        LogicalPlan::Filter(_) | LogicalPlan::Join(_) => node.map_expressions(with_nulls),
        LogicalPlan::Aggregate(_) => {
            let names = NamePreserver::new(&node);
            node.map_expressions(|expr| {
                let name = names.save(&expr);
                Ok(expr
                    .transform_up(without_needless_order)?
                    .update_data(|expr| name.restore(expr)))
            })
        }
        _ => Ok(Transformed::no(node)),
    });
    Ok(plan?.data)
}

/// `avg(x ORDER BY y)` with `GROUP BY` panics: apache/datafusion#25401.
fn without_needless_order(mut expr: Expr) -> Result<Transformed<Expr>> {
    if let Expr::AggregateFunction(call) = &mut expr
        && !ORDERED.contains(&call.func.name())
        && !call.func.supports_within_group_clause()
    {
        call.params.order_by.clear();
    }
    Ok(Transformed::yes(expr))
}

/// `IN (SELECT ...)` gives false where it should give NULL: apache/datafusion#25340, #25347,
/// #25473, #25474. That matters under NOT. Only `column NOT IN (...)` without correlation is right
/// as it is.
fn with_nulls(condition: Expr) -> Result<Transformed<Expr>> {
    let repair = |part: Expr| match &part {
        Expr::InSubquery(InSubquery {
            expr,
            subquery,
            negated,
        }) if !negated
            || matches!(**expr, Expr::Column(_)) && subquery.outer_ref_columns.is_empty() =>
        {
            Ok(part)
        }
        _ => Ok(part.transform_up(three_valued)?.data),
    };
    let parts = split_conjunction_owned(condition)
        .into_iter()
        .map(repair)
        .collect::<Result<Vec<_>>>()?;
    Ok(Transformed::yes(conjunction(parts).unwrap_or(lit(true))))
}

/// Without a match, the result is NULL if the subquery has a NULL, or if the value is NULL and
/// there is any row.
fn three_valued(expr: Expr) -> Result<Transformed<Expr>> {
    let Expr::InSubquery(InSubquery {
        expr: value,
        subquery,
        negated,
    }) = expr
    else {
        return Ok(Transformed::no(expr));
    };
    let exists = |subquery: Subquery| {
        Expr::Exists(Exists {
            subquery,
            negated: false,
        })
    };
    let is_null = subquery
        .subquery
        .schema()
        .columns()
        .into_iter()
        .map(|column| Expr::Column(column).is_null());
    let nulls = LogicalPlanBuilder::from(subquery.subquery.clone())
        .filter(conjunction(is_null).unwrap_or(lit(false)))?;
    let unknown = exists(subquery.with_plan(nulls.build()?.into()))
        .or(value.clone().is_null().and(exists(subquery.clone())));
    let found = Expr::InSubquery(InSubquery::new(value, subquery, false))
        .is_true()
        .or(unknown.and(lit(ScalarValue::Boolean(None))));
    Ok(Transformed::yes(if negated { !found } else { found }))
}
