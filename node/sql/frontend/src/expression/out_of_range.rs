//! Finds the expression to quote in a "value is out of range" error. The search runs only after a statement
//! has failed, so it does not slow down successful statements.

use node_sql_functions::{Property, ReturnType};
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, InsertValues, QueryBody, Statement, TableRef};
use node_sql_parser::parse;
use node_sql_parser::print::ExprPrinter;
use node_sql_types::literals::quote_identifier;

use crate::TranslateContext;
use crate::binder::Binder;
use crate::expression::functions::{CallSignature, is_boolean_expr};
use crate::scope::Scope;

/// Prints expressions with each column qualified by its database and table.
struct QualifiedColumnPrinter(Scope);

impl ExprPrinter for QualifiedColumnPrinter {
    fn is_boolean(&self, expr: &Expr) -> Option<bool> {
        Some(is_boolean_expr(expr))
    }
    fn print_column(&self, qualifier: &[String], name: &str) -> Option<String> {
        let (table, column) = self.0.find_column(qualifier, name).ok().flatten()?;
        let scope_table = &self.0.tables[table];
        let database = scope_table
            .source
            .as_ref()
            .map_or(String::new(), |(database, _)| format!("{}.", quote_identifier(database)));
        Some(format!(
            "{database}{}.{}",
            quote_identifier(&scope_table.alias),
            quote_identifier(self.0.column_name((table, column)))
        ))
    }
}

/// Returns whether the expression can overflow: as a floating-point function if `floating_point` is set,
/// otherwise as integer arithmetic.
fn may_overflow(expr: &Expr, floating_point: bool) -> bool {
    use BinaryOp::{Add, IntegerDivide, Multiply, Subtract};
    match &expr.kind {
        ExprKind::Function(call) => call.signature().is_some_and(|signature| {
            signature.has(Property::Overflows)
                && matches!(signature.return_type, ReturnType::Double) == floating_point
        }),
        _ if floating_point => false,
        ExprKind::Binary(op, ..) => matches!(op, Add | Subtract | Multiply | IntegerDivide),
        ExprKind::Negate(inner) => !matches!(inner.kind, ExprKind::Int(_)),
        _ => false,
    }
}

/// Returns the text of the expression that overflowed. `real` means that its value is not an integer. Returns
/// `None` if there are several candidates, or none in the statement itself.
pub fn out_of_range_expression(sql: &str, real: bool, ctx: &TranslateContext<'_>) -> Option<String> {
    let mode = ctx.session.variables.sql_mode();
    let (statement, _) = parse(sql, mode).ok()?;
    let (from, exprs): (Option<&TableRef>, Vec<&Expr>) = match &statement {
        Statement::Query(query) => match &query.body {
            QueryBody::Select(select) => (select.from.as_ref(), select.exprs().collect()),
            _ => return None,
        },
        Statement::Update(rows, assignments) => {
            let values = assignments.iter().map(|assignment| &assignment.value);
            (Some(&rows.tables), values.chain(&rows.filter).collect())
        }
        Statement::Delete(rows, _) => (Some(&rows.tables), rows.filter.iter().collect()),
        Statement::Insert(insert) => match &insert.source {
            InsertValues::Rows(rows) => (None, rows.iter().flatten().collect()),
            _ => return None,
        },
        _ => return None,
    };
    let candidates = |floating_point| -> Vec<&Expr> {
        let parts = exprs.iter().flat_map(|expr| expr.subexpressions());
        parts.filter(|part| may_overflow(part, floating_point)).collect()
    };
    let found =
        Some(candidates(true)).filter(|found| real && !found.is_empty()).unwrap_or_else(|| candidates(false));
    let [one] = found.as_slice() else { return None };
    let scope = match from {
        Some(from) => Binder::new(ctx, sql).resolve_table_scope(from).ok()?,
        None => Scope::new(),
    };
    QualifiedColumnPrinter(scope).print_expr(one)
}
