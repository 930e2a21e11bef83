//! Prints the expressions of a table in the canonical form that MySQL uses in SHOW CREATE TABLE.

use node_sql_parser::parse_expression_text;
use node_sql_parser::print::{ExprPrinter, TableDefExprPrinter};

use crate::expression::functions::is_boolean_expr;

/// Returns the canonical text of an expression in a table definition, or the original text if it cannot be
/// printed.
pub fn canonical_expression_text(text: &str) -> String {
    let mut printer = TableDefExprPrinter { is_boolean: |expr| Some(is_boolean_expr(expr)) };
    let printed = parse_expression_text(text).ok().and_then(|expr| printer.print_expr(&expr));
    printed.unwrap_or_else(|| text.to_owned())
}
