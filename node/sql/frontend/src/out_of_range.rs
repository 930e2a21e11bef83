//! The expression that a value out of range comes from, as MySQL names it: told only when a statement has failed, so that no
//! other pays for it.

use node_sql_types::literals::quoted;

use super::TranslateContext;
use super::ast::{BinaryOp, Body, Expr, ExprKind, InsertValues, Statement, TableRef};
use super::binder::Binder;
use super::lexer::LexMode;
use super::parser::parse;
use super::print::Print;
use super::scope::Scope;

/// Columns with the database and the table that they are of.
struct Named(Scope);

impl Print for Named {
    fn column(&self, qualifier: &[String], name: &str) -> Option<String> {
        let (table, column) = self.0.find_column(qualifier, name).ok().flatten()?;
        let of = &self.0.tables[table];
        let database =
            of.source.as_ref().map_or(String::new(), |(database, _)| format!("{}.", quoted(database)));
        Some(format!("{database}{}.{}", quoted(&of.alias), quoted(self.0.name_of((table, column)))))
    }
}

/// Whether the value may be out of the range of its type: of an integer, or of a real number that a function gives.
fn may_leave_range(expr: &Expr, of_function: bool) -> bool {
    use BinaryOp::{Add, IntegerDivide, Multiply, Subtract};
    match &expr.kind {
        ExprKind::Function(call) if of_function => matches!(&*call.name, "cot" | "exp" | "pow" | "power"),
        _ if of_function => false,
        ExprKind::Binary(op, ..) => matches!(op, Add | Subtract | Multiply | IntegerDivide),
        ExprKind::Negate(inner) => !matches!(inner.kind, ExprKind::Int(_)),
        ExprKind::Function(call) => call.name == "abs",
        _ => false,
    }
}

/// `real`: its value is no integer. `None`: several may have been it, or it is not in the statement itself.
pub fn out_of_range_expression(sql: &str, real: bool, ctx: &TranslateContext<'_>) -> Option<String> {
    let mode = LexMode::of(ctx.session.variables.sql_mode());
    let (statement, _) = parse(sql, mode).ok()?;
    let (from, exprs): (Option<&TableRef>, Vec<&Expr>) = match &statement {
        Statement::Query(query) => match &query.body {
            Body::Select(select) => (select.from.as_ref(), select.exprs().collect()),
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
    let suspects = |of_function| -> Vec<&Expr> {
        let parts = exprs.iter().flat_map(|expr| expr.flattened());
        parts.filter(|part| may_leave_range(part, of_function)).collect()
    };
    let found =
        Some(suspects(true)).filter(|found| real && !found.is_empty()).unwrap_or_else(|| suspects(false));
    let [one] = found.as_slice() else { return None };
    let scope = match from {
        Some(from) => Binder::new(ctx, sql).scope_of(from).ok()?,
        None => Scope::new(),
    };
    Named(scope).expr(one)
}
