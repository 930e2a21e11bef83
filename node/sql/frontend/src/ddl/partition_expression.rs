//! Extracts the properties of a partitioning expression that are needed to validate it.

use node_sql_parser::ast::{Expr, ExprKind};
use node_sql_parser::parse_expression_text;
use node_sql_types::error::SqlResult;

#[derive(Debug, Default)]
pub struct PartitionExpression {
    /// Whether the expression is a single column.
    pub is_column: bool,
    /// Each column reference, and whether it is the argument of UNIX_TIMESTAMP.
    pub columns: Vec<(String, bool)>,
}

pub fn analyze_partition_expression(text: &str) -> SqlResult<PartitionExpression> {
    let expr = parse_expression_text(text)?;
    let parts = expr.subexpressions();
    let is_argument = |column: &Expr| {
        parts.iter().any(|part| {
            matches!(&part.kind, ExprKind::Function(call)
                if call.name == "unix_timestamp" && call.args.iter().any(|arg| std::ptr::eq(arg, column)))
        })
    };
    let columns = parts.iter().filter_map(|part| Some((part.column_name()?, is_argument(part)))).collect();
    Ok(PartitionExpression { is_column: expr.column_name().is_some(), columns })
}
