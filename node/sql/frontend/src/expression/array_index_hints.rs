//! Passes the values that MEMBER OF, JSON_CONTAINS and JSON_OVERLAPS search for to a multi-valued index.
//!
//! The hint is `column IS NOT values`, on the index's hidden column. The column is text and the values are a binary
//! string, so the hint is true for every row that the search finds, and a scan may ignore it.

use node_sql_functions::Volatility;
use node_sql_parser::ast::{Expr, ExprKind, FunctionCall};
use node_sql_parser::parse_expression_text;
use node_sql_types::error::SqlResult;

use crate::binder::Binder;
use crate::expression::aggregates::has_aggregate_or_window;
use crate::expression::functions::CallSignature;
use crate::query::scan_hints::is_literal_or_parameter;
use crate::sql::{Sql, sql};

/// Returns whether evaluating an expression once more has no effect.
fn is_repeatable(expr: &Expr) -> bool {
    !has_aggregate_or_window(expr)
        && !expr.contains(|part| match &part.kind {
            ExprKind::Column { .. } | ExprKind::Cast(..) => false,
            ExprKind::Function(call) => call.volatility() != Some(Volatility::Immutable),
            _ => !is_literal_or_parameter(part),
        })
}

/// Splits `column` or `column->path`.
fn column_and_paths(expr: &Expr) -> (&Expr, &[Expr]) {
    match &expr.kind {
        ExprKind::Function(call) if call.database.is_none() && call.name == "json_extract" => {
            call.args.split_first()
        }
        _ => None,
    }
    .unwrap_or((expr, &[]))
}

impl Binder<'_> {
    pub(super) fn array_index_hint(&mut self, condition: &Expr) -> SqlResult<Option<Sql>> {
        let ExprKind::Function(call) = &condition.kind else { return Ok(None) };
        let FunctionCall { database: None, name, args, .. } = &**call else {
            return Ok(None);
        };
        let (array, values) = match (name.as_str(), &args[..]) {
            ("json_overlaps", [values, array]) if self.indexed_array(array).is_some() => (array, values),
            ("member_of" | "json_contains" | "json_overlaps", [array, values]) => (array, values),
            _ => return Ok(None),
        };
        let Some(column) = self.indexed_array(array).filter(|_| is_repeatable(values)) else {
            return Ok(None);
        };
        let values = if name == "member_of" {
            let call = FunctionCall {
                name: "json_array".to_owned(),
                args: vec![values.clone()],
                ..FunctionCall::default()
            };
            self.bind_expr(&Expr { kind: ExprKind::Function(Box::new(call)), ..*values })?
        } else {
            self.bind_expr(values)?
        };
        Ok(Some(sql!("{} IS NOT CAST({} AS BLOB)", column, values.sql())))
    }

    /// Returns the hidden column of a multi-valued index on `array`.
    pub(super) fn indexed_array(&self, array: &Expr) -> Option<Sql> {
        let (document, paths) = column_and_paths(array);
        let (source, position) = self.find_column_ref(document)?;
        let source = &self.scope().tables[source];
        let table = source.table.as_ref().filter(|_| paths.iter().all(is_literal_or_parameter))?;
        let is_match = |text: &str| {
            let Ok(Expr { kind: ExprKind::CastArray(indexed, _), .. }) = parse_expression_text(text) else {
                return false;
            };
            let (column, indexed_paths) = column_and_paths(&indexed);
            indexed_paths == paths
                && matches!(&column.kind, ExprKind::Column { name, .. } if table.column(name) == Some(position))
        };
        let hidden = table.columns.iter().position(|it| {
            it.array_element.is_some() && it.functional_index_expression().is_some_and(is_match)
        })?;
        Some(source.columns[hidden].sql.clone())
    }
}
