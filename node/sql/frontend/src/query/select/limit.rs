//! Binding of LIMIT and OFFSET.

use node_sql_parser::ast::{Expr, ExprKind, Limit};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};

use crate::binder::Binder;
use crate::expression::typed_expr::TypedExpr;
use crate::sql::{Sql, sql};

#[derive(Default)]
pub(crate) struct LimitClause {
    count: Option<Sql>,
    offset: Option<Sql>,
}

impl LimitClause {
    /// Returns ` LIMIT count OFFSET offset`, or nothing if there is no limit.
    pub(crate) fn clause(&self) -> Sql {
        match (&self.count, &self.offset) {
            (None, _) => Sql::default(),
            (Some(count), None) => sql!(" LIMIT {}", count),
            (Some(count), Some(offset)) => sql!(" LIMIT {} OFFSET {}", count, offset),
        }
    }

    pub(super) fn is_absent(&self) -> bool {
        self.count.is_none()
    }

    pub(super) fn count_or_all(&self) -> Sql {
        self.count.clone().unwrap_or_else(|| Sql::text("-1"))
    }

    pub(super) fn offset_or_zero(&self) -> Sql {
        self.offset.clone().unwrap_or_else(|| Sql::text("0"))
    }
}

impl Binder<'_> {
    pub(crate) fn bind_limit(&mut self, limit: Option<&Limit>) -> SqlResult<LimitClause> {
        let Some(limit) = limit else { return Ok(LimitClause::default()) };
        self.output.has_limit = true;
        self.parameters.note_limit(limit);
        let mut number = |expr: &Expr| -> SqlResult<Sql> {
            let value = match &expr.kind {
                ExprKind::Int(n) => {
                    let n = i64::try_from(*n).unwrap_or(i64::MAX);
                    TypedExpr::literal(Value::Int(n), ColumnType::BIGINT)
                }
                ExprKind::Column { qualifier, name }
                    if self.find_local_variable(qualifier, name).is_none() =>
                {
                    return Err(SqlError::undeclared_variable(name));
                }
                ExprKind::Param(number) => self.unconverted_parameter(*number),
                _ => self.bind_expr(expr)?,
            };
            let sql = value.sql();
            // LIMIT takes a number, a parameter or a local variable. A parameter or variable may be NULL.
            if !sql.is_single_bind() {
                return Err(SqlError::syntax(&self.source_text(expr), 1));
            }
            Ok(match expr.kind {
                _ if value.is_literal() => sql,
                // MySQL reads a local variable as unsigned. The cast limits a large one to the signed range.
                ExprKind::Column { .. } => {
                    let number = sql!("CAST(ifnull({},0) AS INTEGER)", sql);
                    sql!("iif({}<0,{},{})", &number, i64::MAX, &number)
                }
                _ => sql!("ifnull({},0)", sql),
            })
        };
        let count = Some(match &limit.count.kind {
            // SQLite's planner sees a limit only in the text.
            ExprKind::Int(n) => Sql::from(i64::try_from(*n).unwrap_or(i64::MAX)),
            _ => number(&limit.count)?,
        });
        Ok(LimitClause { count, offset: limit.offset.as_ref().map(number).transpose()? })
    }
}
