//! Plans the values of variables, parameters and function results, which are converted like those of columns.
//!
//! A user variable has no type of its own, so for one these functions take [`ColumnType::Null`].

use node_sql_catalog::parameters::ParameterContext;
use node_sql_catalog::plan::Query;
use node_sql_parser::ast::{Expr, IntoTarget, Query as AstQuery, QueryBody};
use node_sql_types::error::SqlResult;
use node_sql_types::types::{ColumnMeta, ColumnType};

use crate::binder::Binder;
use crate::dml::assignment::convert_hex_literals;
use crate::query::select::SelectOptions;
use crate::scope::Scope;
use crate::sql::sql;

impl Binder<'_> {
    pub(crate) fn plan_assigned_value(&mut self, expr: &Expr, ty: &ColumnType) -> SqlResult<Query> {
        self.scopes.push(Scope::new());
        if *ty == ColumnType::Null {
            self.expect_context(expr, ParameterContext::TextOrBytes);
        }
        let value = self.bind_expr(expr)?;
        let value = self.copy_timestamp(&value, ty).unwrap_or_else(|| self.coerce_assigned(value, expr, ty));
        self.scopes.pop();
        Ok(self.finish_query(&sql!("SELECT {}", value.sql()), vec![ColumnMeta::expression("", value.ty)]))
    }

    /// Plans the query of SELECT … INTO, RETURN or DECLARE … DEFAULT.
    pub(crate) fn plan_assigned_row(&mut self, query: &AstQuery) -> SqlResult<Query> {
        let type_of = |target: &IntoTarget| match target {
            IntoTarget::Local(qualifier, name) => {
                self.find_local_variable(qualifier, name).map(|local| local.column.ty.clone())
            }
            _ => None,
        };
        let targets = query.into.iter().map(|target| type_of(target).unwrap_or(ColumnType::Null));
        let types: Vec<_> = targets.chain(self.input.assigned_type.clone()).collect();
        let unrounded = types.iter().any(|ty| ty.collation().is_none());
        let mut query = query.clone();
        if let QueryBody::Select(select) = &mut query.body {
            convert_hex_literals(&mut select.items, types.iter());
        }
        let mut rows = self.bind_query(&query, SelectOptions { unrounded, ..SelectOptions::default() })?;
        let sql = self.coerce_rows_for_assignment(&query, &mut rows, &types.iter().collect::<Vec<_>>());
        Ok(self.finish_query(&sql, rows.columns))
    }
}
