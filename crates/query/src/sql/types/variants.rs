//! Columns whose values keep their own types. To DataFusion they are text, in a form that sorts and
//! groups correctly (`bonghwa_block::Variant`). This pass lets that form through sorts, groups,
//! `min`, `max` and their like, and turns it into ordinary text before anything else looks at it.

use std::collections::BTreeSet;

use arrow_schema::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::{Case, InSubquery, SetComparison};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    BinaryExpr, Expr, JoinConstraint, LogicalPlan, LogicalPlanBuilder, Operator,
};

use super::{mixed_types, shown};
use crate::sql::functions;

/// Functions whose result is one of the values of their first argument.
pub(super) const PICKS: [&str; 7] = [
    "min",
    "max",
    "first_value",
    "last_value",
    "nth_value",
    "lag",
    "lead",
];
/// Functions that only need to know whether values are equal.
const COUNTS: [&str; 2] = ["count", "approx_distinct"];
/// Functions whose result is one of their arguments.
const CHOOSES: [&str; 4] = ["coalesce", "nvl", "greatest", "least"];

/// The names of the columns that may hold variants, anywhere in a plan. Another column of the same
/// name is decoded too, which leaves it as it is.
pub(crate) struct Variants(BTreeSet<String>);

impl Variants {
    /// Follows the tables' columns through a plan.
    pub fn of(plan: &LogicalPlan, columns: BTreeSet<String>) -> Result<Self> {
        let mut variants = Variants(columns);
        loop {
            let before = variants.0.len();
            plan.apply_with_subqueries(|node| variants.follow(node))?;
            if variants.0.len() == before {
                return Ok(variants);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.contains(name)
    }

    fn follow(&mut self, node: &LogicalPlan) -> Result<TreeNodeRecursion> {
        if matches!(
            node,
            LogicalPlan::Union(_) | LogicalPlan::RecursiveQuery(_) | LogicalPlan::SubqueryAlias(_)
        ) {
            for input in node.inputs() {
                for (from, to) in input.schema().fields().iter().zip(node.schema().fields()) {
                    if self.has(from.name()) {
                        self.0.insert(to.name().clone());
                    }
                }
            }
        }
        node.apply_expressions(|expr| {
            expr.apply(|expr| {
                if self.holds(expr) {
                    self.0.insert(expr.qualified_name().1);
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    }

    /// Returns whether the value of an expression may be a variant.
    fn holds(&self, expr: &Expr) -> bool {
        let picks = |name: &str, args: &[Expr]| {
            PICKS.contains(&name) && args.first().is_some_and(|a| self.holds(a))
        };
        match expr {
            Expr::Column(column) | Expr::OuterReferenceColumn(_, column) => self.has(&column.name),
            Expr::Alias(alias) => self.holds(&alias.expr),
            Expr::ScalarSubquery(query) => query
                .subquery
                .schema()
                .fields()
                .iter()
                .any(|field| self.has(field.name())),
            Expr::AggregateFunction(call) => picks(call.func.name(), &call.params.args),
            Expr::WindowFunction(call) => picks(call.fun.name(), &call.params.args),
            Expr::ScalarFunction(call) if CHOOSES.contains(&call.name()) => {
                self.one_of(call.args.iter())
            }
            Expr::ScalarFunction(call) => call.name() == functions::JSON_VARIANT,
            Expr::Case(case) => self.one_of(
                case.when_then_expr
                    .iter()
                    .map(|(_, then)| then)
                    .chain(&case.else_expr)
                    .map(AsRef::as_ref),
            ),
            _ => false,
        }
    }

    /// Returns whether the expressions are variants, possibly mixed with string constants.
    fn one_of<'a>(&self, exprs: impl Iterator<Item = &'a Expr>) -> bool {
        let is_text = |expr: &Expr| {
            expr.as_literal()
                .is_some_and(|v| v.is_null() || v.data_type() == DataType::Utf8)
        };
        let mut others = exprs.filter(|expr| !is_text(expr)).peekable();
        others.peek().is_some() && others.all(|expr| self.holds(expr))
    }

    /// Rewrites a plan that was not analysed yet. The names of its columns stay.
    pub fn rewrite(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        if self.is_empty() {
            return Ok(plan);
        }
        let plan = plan.transform_up_with_subqueries(|node| {
            let (names, schema) = (NamePreserver::new(&node), merge_schema(&node.inputs()));
            let named = |expr: Expr| {
                let name = names.save(&expr);
                Ok(expr
                    .transform_up(|expr| self.decode_inputs(expr, &schema))?
                    .update_data(|expr| name.restore(expr)))
            };
            // The arguments of `grouping` must equal the groups, with their names.
            let has_groups = |expr: &Expr| match expr {
                Expr::AggregateFunction(call) => call.func.name() == "grouping",
                expr => matches!(expr, Expr::GroupingSet(_)),
            };
            let node = node.map_expressions(|e| {
                if has_groups(&e) {
                    e.map_children(named)
                } else {
                    named(e)
                }
            });
            Ok(Transformed::yes(self.decode_keys(node?.data)))
        });
        Ok(plan?.data)
    }

    /// `USING`, `NATURAL JOIN`, `INTERSECT` and `EXCEPT` compare keys without an operator.
    fn decode_keys(&self, mut node: LogicalPlan) -> LogicalPlan {
        if let LogicalPlan::Join(join) = &mut node {
            for key in join
                .on
                .iter_mut()
                .flat_map(|(left, right)| [left, right])
                .filter(|key| self.holds(key))
            {
                *key = self.text(std::mem::take(key));
                // `USING` allows only columns as keys.
                join.join_constraint = JoinConstraint::On;
            }
        }
        node
    }

    fn decode_inputs(&self, mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        let holds = self.holds(&expr);
        let decode = |expr: &mut Expr| *expr = self.text(std::mem::take(expr));
        let reads = |name: &str| !COUNTS.contains(&name);
        match &mut expr {
            Expr::Case(Case {
                expr: Some(operand),
                when_then_expr,
                ..
            }) if holds => {
                decode(operand);
                when_then_expr.iter_mut().for_each(|(when, _)| decode(when));
            }
            _ if holds => return Ok(Transformed::no(expr)),
            // With `DISTINCT`, the order must repeat the argument.
            Expr::AggregateFunction(call) if reads(call.func.name()) && call.params.distinct => {
                call.params.args.iter_mut().for_each(decode);
                call.params
                    .order_by
                    .iter_mut()
                    .for_each(|order| decode(&mut order.expr));
            }
            Expr::IsNull(_) | Expr::IsNotNull(_) => {}
            // The ordering and partitioning expressions stay unchanged.
            Expr::AggregateFunction(call) if reads(call.func.name()) => {
                call.params.args.iter_mut().for_each(decode)
            }
            Expr::WindowFunction(call) if reads(call.fun.name()) => {
                call.params.args.iter_mut().for_each(decode)
            }
            Expr::AggregateFunction(_) | Expr::WindowFunction(_) => {}
            Expr::BinaryExpr(BinaryExpr { left, op, right })
                if matches!(
                    op,
                    Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq
                ) && self.holds(left)
                    && self.holds(right) => {}
            Expr::InSubquery(InSubquery { expr, subquery, .. })
            | Expr::SetComparison(SetComparison { expr, subquery, .. }) => {
                decode(expr);
                let columns = Vec::from_iter(
                    subquery
                        .subquery
                        .schema()
                        .columns()
                        .into_iter()
                        .map(Expr::Column),
                );
                if columns.iter().any(|column| self.holds(column)) {
                    let rows = LogicalPlanBuilder::from(subquery.subquery.clone());
                    subquery.subquery = rows
                        .project(columns.into_iter().map(|c| self.text(c)))?
                        .build()?
                        .into();
                }
            }
            _ => {
                expr = expr
                    .map_children(|child| Ok(Transformed::yes(self.text(child))))?
                    .data
            }
        }
        Ok(Transformed::yes(mixed_types::convert(expr, schema).data))
    }

    fn text(&self, expr: Expr) -> Expr {
        if self.holds(&expr) {
            shown::as_text().call(vec![expr])
        } else {
            expr
        }
    }
}
