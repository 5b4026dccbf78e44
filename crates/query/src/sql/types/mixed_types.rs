//! Attributes of mixed or unknown type are text. Where a query needs a number, non-numeric values
//! become NULL. So one `"N/A"` among a million status codes does not fail the query.
//!
//! DataFusion's own cast would fail at the first non-numeric value, so we insert ours before type
//! coercion. Operators get the cast during planning, which would reject arithmetic on text. Other
//! expressions get it before analysis.

use arrow_schema::{DataType, Field};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ExprSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::{Between, Case, InList, InSubquery};
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::planner::RawBinaryExpr;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, try_cast};
use datafusion::sql::sqlparser::ast::BinaryOperator as Op;

use super::{shown, variants};
use crate::sql::functions;

/// Marks the field of a text attribute. The mark survives subqueries and aliases.
const MARK: &str = "bonghwa.attribute";

/// Returns the field of an attribute, marked if its values are text.
pub(crate) fn marked(field: Field) -> Field {
    if *field.data_type() != DataType::Utf8 {
        return field;
    }
    field.with_metadata([(MARK.to_owned(), "text".to_owned())].into())
}

/// Converts an attribute operand to the type that the other operand needs.
pub(crate) fn operator(mut expr: RawBinaryExpr, schema: &DFSchema) -> RawBinaryExpr {
    let RawBinaryExpr { op, left, right } = &mut expr;
    match op {
        Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq => {
            _ = compare(left, right, schema)
        }
        Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::Modulo => {
            let sides = [left, right];
            if sides
                .iter()
                .all(|side| is_number(side, schema) || is_value(side, schema))
            {
                sides
                    .into_iter()
                    .for_each(|side| _ = cast(side, Some(DataType::Float64), schema));
            }
        }
        _ => {}
    }
    expr
}

/// Runs [`convert`] before the analysis.
#[derive(Debug)]
pub(crate) struct MixedRewrite;

impl FunctionRewrite for MixedRewrite {
    fn name(&self) -> &str {
        "mixed_attributes"
    }

    fn rewrite(
        &self,
        expr: Expr,
        schema: &DFSchema,
        _: &ConfigOptions,
    ) -> Result<Transformed<Expr>> {
        Ok(convert(expr, schema))
    }
}

/// Converts an attribute that an expression compares with numbers or booleans.
pub(super) fn convert(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    let like = |value: &mut Expr, others: &[&Expr]| {
        is_value(value, schema) && cast(value, common(others, schema), schema)
    };
    let changed = match &mut expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            matches!(
                op,
                Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom
            ) && compare(left, right, schema)
        }
        Expr::Between(Between {
            expr, low, high, ..
        }) => like(expr, &[low, high]),
        Expr::InList(InList { expr, list, .. }) => like(expr, &Vec::from_iter(&*list)),
        Expr::InSubquery(InSubquery { expr, subquery, .. }) => {
            like(expr, &[&Expr::ScalarSubquery(subquery.clone())])
        }
        Expr::Case(Case {
            expr: Some(expr),
            when_then_expr,
            ..
        }) => like(
            expr,
            &Vec::from_iter(when_then_expr.iter().map(|(when, _)| &**when)),
        ),
        _ => false,
    };
    Transformed::new_transformed(expr, changed)
}

fn compare(left: &mut Expr, right: &mut Expr, schema: &DFSchema) -> bool {
    cast(left, common(&[right], schema), schema) || cast(right, common(&[left], schema), schema)
}

/// Returns the type in which an attribute is compared with these expressions. `None` means text.
fn common(others: &[&Expr], schema: &DFSchema) -> Option<DataType> {
    let is_long = |e: &&Expr| matches!(e.as_literal(), Some(ScalarValue::Int64(Some(n))) if n.unsigned_abs() >= 1 << 53);
    if others.iter().all(|other| is_number(other, schema)) {
        // A float would lose the last digits.
        return Some(if others.iter().any(is_long) {
            DataType::Decimal128(38, 10)
        } else {
            DataType::Float64
        });
    }
    others
        .iter()
        .all(|other| matches!(other.get_type(schema), Ok(DataType::Boolean)))
        .then_some(DataType::Boolean)
}

/// Casts an expression if it is an attribute, and says whether it did.
fn cast(value: &mut Expr, to: Option<DataType>, schema: &DFSchema) -> bool {
    let Some(to) = to.filter(|_| is_value(value, schema)) else {
        return false;
    };
    *value = try_cast(std::mem::take(value), to);
    true
}

fn is_number(expr: &Expr, schema: &DFSchema) -> bool {
    expr.get_type(schema)
        .is_ok_and(|data_type| data_type.is_numeric())
}

/// Returns whether an expression is an attribute that is text.
fn is_value(expr: &Expr, schema: &DFSchema) -> bool {
    let picks = |name, args: &[Expr]| {
        variants::PICKS.contains(&name) && args.first().is_some_and(|a| is_value(a, schema))
    };
    match expr {
        Expr::Alias(alias) => is_value(&alias.expr, schema),
        Expr::Column(column) => schema
            .field_from_column(column)
            .is_ok_and(|field| field.metadata().contains_key(MARK)),
        Expr::OuterReferenceColumn(field, _) => field.metadata().contains_key(MARK),
        Expr::ScalarFunction(call) if call.name() == shown::AS_TEXT => {
            expr.get_type(schema).is_ok_and(|t| t.is_string())
        }
        Expr::ScalarFunction(call) => {
            matches!(call.name(), functions::JSON_VALUE | functions::JSON_VARIANT)
        }
        Expr::AggregateFunction(call) => picks(call.func.name(), &call.params.args),
        Expr::WindowFunction(call) => picks(call.fun.name(), &call.params.args),
        _ => false,
    }
}
