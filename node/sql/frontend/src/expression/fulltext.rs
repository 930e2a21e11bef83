//! Binding of full-text searches (MATCH … AGAINST).

use node_sql_catalog::schema::fulltext_search::FulltextSearch;
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, FulltextSearchMode, Select};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};
use node_tables::definition::IndexDef;

use super::typed_expr::TypedExpr;
use crate::binder::Binder;
use crate::sql::{Sql, sql};

impl Binder<'_> {
    /// Binds MATCH as a value: the row's relevance.
    pub(crate) fn bind_match_relevance(
        &mut self,
        columns: &[Expr],
        against: &Expr,
        mode: FulltextSearchMode,
    ) -> SqlResult<TypedExpr> {
        let (arguments, key) = self.resolve_fulltext_search(columns, against, mode)?;
        Ok(TypedExpr::new(sql!("match_rank({},{})", arguments, key), ColumnType::DOUBLE).not_null())
    }

    /// Binds MATCH, or `MATCH … > 0.5`, as a condition. Matching rows are looked up by key, which avoids a
    /// table scan.
    pub(crate) fn bind_match_condition(&mut self, expr: &Expr) -> SqlResult<Option<Sql>> {
        let (search, has_threshold) = match &expr.kind {
            ExprKind::Match(..) => (expr, false),
            ExprKind::Binary(op @ (BinaryOp::Greater | BinaryOp::GreaterEqual), search, threshold)
                if excludes_zero_relevance(threshold, *op == BinaryOp::Greater) =>
            {
                (&**search, true)
            }
            _ => return Ok(None),
        };
        let ExprKind::Match(columns, against, mode) = &search.kind else { return Ok(None) };
        let (arguments, key) = self.resolve_fulltext_search(columns, against, *mode)?;
        // For a row that an outer join has filled with NULLs, the MATCH condition must be false, not NULL.
        let rows = sql!("SELECT unhex(value) FROM json_each(match_rows({}))", arguments);
        let found = sql!("({} IN ({}) AND {} IS NOT NULL)", &key, rows, &key);
        if !has_threshold {
            return Ok(Some(found));
        }
        Ok(Some(sql!("({} AND {})", found, self.bind_expr(expr)?.sql())))
    }

    /// Returns the implicit ORDER BY of a full-text search: descending relevance.
    pub(crate) fn order_by_relevance(&mut self, select: &Select) -> SqlResult<Sql> {
        let found = select.filter.as_ref().and_then(first_match_against_conjunct).map(|found| &found.kind);
        let Some(ExprKind::Match(columns, against, mode)) = found else { return Ok(Sql::default()) };
        let (arguments, key) = self.resolve_fulltext_search(columns, against, *mode)?;
        Ok(sql!(" ORDER BY match_rank({},{}) DESC,{}", arguments, &key, &key))
    }

    /// Returns the search arguments for the SQL functions `match_rank` and `match_rows`, and the SQL of the
    /// row key.
    fn resolve_fulltext_search(
        &mut self,
        columns: &[Expr],
        against: &Expr,
        mode: FulltextSearchMode,
    ) -> SqlResult<(Sql, Sql)> {
        let no_index = SqlError::no_fulltext_index;
        let (mut searched, mut ordinals) = (None, Vec::new());
        for column in columns {
            let ExprKind::Column { qualifier, name } = &column.kind else {
                return Err(SqlError::wrong_arguments("MATCH"));
            };
            // Check that the column exists, and record the read for the privilege check.
            self.resolve_column(qualifier, name)?;
            for (at, scope) in self.scopes.iter().enumerate().rev() {
                let Some((table, column)) = scope.find_column(qualifier, name)? else { continue };
                if searched.replace((at, table)).is_some_and(|other| other != (at, table)) {
                    return Err(SqlError::wrong_arguments("MATCH"));
                }
                ordinals.push(scope.tables[table].columns[column].base.ok_or_else(no_index)?);
                break;
            }
        }
        let (at, table) = searched.ok_or_else(|| SqlError::wrong_arguments("MATCH"))?;
        let base_index = ordinals.first().map_or(0, |(base, _)| *base);
        let base = self.scopes[at].tables[table].bases.get(base_index).ok_or_else(no_index)?.clone();
        let is_matching_index = |index: &&IndexDef| {
            index.fulltext
                && index.columns.len() == ordinals.len()
                && index.columns.iter().all(|column| ordinals.contains(&(base_index, *column)))
        };
        let index = base.table.indexes.iter().find(is_matching_index).ok_or_else(no_index)?;
        let is_column = |part: &Expr| matches!(&part.kind, ExprKind::Column { qualifier, name } if self.find_local_variable(qualifier, name).is_none());
        if against.contains(is_column) {
            return Err(SqlError::wrong_arguments("AGAINST"));
        }
        let text = self.bind_expr(against)?.as_string();
        let (database, table) = (base.table.database.clone(), base.table.name.clone());
        let search = FulltextSearch { database, table, index: index.id, mode };
        let search = serde_json::to_string(&search).map_err(SqlError::internal)?;
        let search = TypedExpr::literal(Value::Text(search), ColumnType::Json).sql();
        // Treat the full-text search like a stored function call, because it also runs in the statement's
        // transaction.
        self.output.calls_functions = true;
        Ok((sql!("{},{}", search, text), base.key))
    }
}

/// Returns whether comparing the relevance with this literal excludes rows that do not match (relevance 0).
fn excludes_zero_relevance(threshold: &Expr, or_zero: bool) -> bool {
    let number = match &threshold.kind {
        ExprKind::Int(number) => *number as f64,
        ExprKind::Decimal(digits) => digits.parse().unwrap_or(-1.0),
        ExprKind::Double(number) => *number,
        _ => return false,
    };
    number > 0.0 || or_zero && number == 0.0
}

/// Returns the first MATCH … AGAINST among the AND-ed terms of a condition.
fn first_match_against_conjunct(filter: &Expr) -> Option<&Expr> {
    match &filter.kind {
        ExprKind::Match(..) => Some(filter),
        ExprKind::Binary(BinaryOp::And, left, right) => {
            first_match_against_conjunct(left).or_else(|| first_match_against_conjunct(right))
        }
        _ => None,
    }
}
