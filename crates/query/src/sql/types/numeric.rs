//! Inserts casts where numeric functions and conditions use text attributes, which DataFusion would
//! refuse to plan. Values that do not convert become NULL, as in [`super::mixed_types`].

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, CastKind, DataType, ExactNumberInfo, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArguments, Select, UnaryOperator, VisitMut, VisitorMut,
};

use crate::sql::mentions;

const OF_NUMBERS: &str = "approx_median approx_percentile_cont avg corr mean median percentile_cont stddev stddev_pop \
    stddev_samp sum var var_pop var_samp variance abs ceil exp floor ln log log2 log10 pow power round sqrt trunc";

/// Rewrites the statement. `texts` are the names of attribute columns that are text.
pub(crate) fn cast(statement: &mut ast::Statement, texts: &BTreeSet<String>) {
    let _ = statement.visit(&mut Cast { texts });
}

struct Cast<'a> {
    texts: &'a BTreeSet<String>,
}

impl VisitorMut for Cast<'_> {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let number = |expr| self.convert(expr, DataType::Double(ExactNumberInfo::None));
        let truth = |expr: &mut Expr| self.convert(expr, DataType::Boolean);
        match expr {
            Expr::Function(function) => {
                function.filter.as_deref_mut().into_iter().for_each(truth);
                match function.name.to_string().to_lowercase().as_str() {
                    "bool_and" | "bool_or" => arguments(function).for_each(truth),
                    name if OF_NUMBERS.split(' ').any(|known| known == name) => {
                        arguments(function).for_each(number)
                    }
                    _ => {}
                }
            }
            Expr::UnaryOp {
                op: UnaryOperator::Minus,
                expr,
            }
            | Expr::Ceil { expr, .. }
            | Expr::Floor { expr, .. } => number(expr),
            Expr::UnaryOp {
                op: UnaryOperator::Not,
                expr,
            } => truth(expr),
            Expr::IsTrue(expr)
            | Expr::IsFalse(expr)
            | Expr::IsNotTrue(expr)
            | Expr::IsNotFalse(expr) => truth(expr),
            Expr::BinaryOp {
                left,
                op: BinaryOperator::And | BinaryOperator::Or,
                right,
            } => {
                truth(left);
                truth(right);
            }
            Expr::Case {
                operand: None,
                conditions,
                ..
            } => conditions
                .iter_mut()
                .for_each(|when| truth(&mut when.condition)),
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        select
            .selection
            .iter_mut()
            .for_each(|condition| self.convert(condition, DataType::Boolean));
        ControlFlow::Continue(())
    }
}

impl Cast<'_> {
    fn convert(&self, argument: &mut Expr, data_type: DataType) {
        if let Expr::Nested(inner) = argument {
            return self.convert(inner, data_type);
        }
        if !mentions::attribute(argument).is_some_and(|name| self.texts.contains(&name)) {
            return;
        }
        *argument = Expr::Cast {
            kind: CastKind::TryCast,
            expr: Box::new(argument.clone()),
            data_type,
            array: false,
            format: None,
        };
    }
}

/// Returns the arguments of an aggregate.
fn arguments(function: &mut Function) -> impl Iterator<Item = &mut Expr> {
    let list = match &mut function.args {
        FunctionArguments::List(list) => list.args.as_mut_slice(),
        _ => &mut [],
    };
    let listed = list.iter_mut().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    listed.chain(
        function
            .within_group
            .iter_mut()
            .map(|order| &mut order.expr),
    )
}
