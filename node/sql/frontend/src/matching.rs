//! MATCH … AGAINST.

use node_sql_catalog::catalog::IndexDef;
use node_sql_catalog::fulltext::{Mode, Search};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};

use super::ast::{BinaryOp, Expr, ExprKind, Select};
use super::binder::Binder;
use super::sql::{Sql, sql};
use super::typed::Typed;

impl Binder<'_> {
    /// What the row is worth.
    pub(crate) fn match_rank(&mut self, columns: &[Expr], against: &Expr, mode: Mode) -> SqlResult<Typed> {
        let (arguments, key) = self.matching(columns, against, mode)?;
        Ok(Typed::new(sql!("match_rank({},{})", arguments, key), ColumnType::DOUBLE).not_null())
    }

    /// As a condition it asks for the rows by their keys, so that no others need be read. `MATCH … > 0.5` does so too.
    pub(crate) fn match_condition(&mut self, expr: &Expr) -> SqlResult<Option<Sql>> {
        let (search, more) = match &expr.kind {
            ExprKind::Match(..) => (expr, false),
            ExprKind::Binary(op @ (BinaryOp::Greater | BinaryOp::GreaterEqual), search, least)
                if is_positive(least, *op == BinaryOp::Greater) =>
            {
                (&**search, true)
            }
            _ => return Ok(None),
        };
        let ExprKind::Match(columns, against, mode) = &search.kind else { return Ok(None) };
        let (arguments, key) = self.matching(columns, against, *mode)?;
        // A row that an outer join has made up is not found, rather than unknown.
        let rows = sql!("SELECT unhex(value) FROM json_each(match_rows({}))", arguments);
        let found = sql!("({} IN ({}) AND {} IS NOT NULL)", &key, rows, &key);
        if !more {
            return Ok(Some(found));
        }
        Ok(Some(sql!("({} AND {})", found, self.expr(expr)?.sql())))
    }

    /// Rows that a search finds come in the order of their worth, unless another is asked for.
    pub(crate) fn match_order(&mut self, select: &Select) -> SqlResult<Sql> {
        let found = select.filter.as_ref().and_then(first_match).map(|found| &found.kind);
        let Some(ExprKind::Match(columns, against, mode)) = found else { return Ok(Sql::default()) };
        let (arguments, key) = self.matching(columns, against, *mode)?;
        Ok(sql!(" ORDER BY match_rank({},{}) DESC,{}", arguments, &key, &key))
    }

    /// What `match_rank` and `match_rows` are to search, and the key of the row.
    fn matching(&mut self, columns: &[Expr], against: &Expr, mode: Mode) -> SqlResult<(Sql, Sql)> {
        let no_index = SqlError::no_fulltext_index;
        let (mut searched, mut ordinals) = (None, Vec::new());
        for column in columns {
            let ExprKind::Column { qualifier, name } = &column.kind else {
                return Err(SqlError::wrong_arguments("MATCH"));
            };
            // It has to exist, and to be one that may be read.
            self.resolve(qualifier, name)?;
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
        let of = ordinals.first().map_or(0, |(base, _)| *base);
        let base = self.scopes[at].tables[table].bases.get(of).ok_or_else(no_index)?.clone();
        let is_asked = |index: &&IndexDef| {
            index.fulltext
                && index.columns.len() == ordinals.len()
                && index.columns.iter().all(|column| ordinals.contains(&(of, *column)))
        };
        let index = base.table.indexes.iter().find(is_asked).ok_or_else(no_index)?;
        let is_column = |part: &Expr| matches!(&part.kind, ExprKind::Column { qualifier, name } if self.local(qualifier, name).is_none());
        if against.has(is_column) {
            return Err(SqlError::wrong_arguments("AGAINST"));
        }
        let text = self.expr(against)?.text();
        let (database, table) = (base.table.database.clone(), base.table.name.clone());
        let search = Search { database, table, index: index.id, mode };
        let search = serde_json::to_string(&search).map_err(SqlError::internal)?;
        let search = Typed::literal(Value::Text(search), ColumnType::Json).sql();
        // The search runs in the statement's transaction.
        self.calls = true;
        Ok((sql!("{},{}", search, text), base.key))
    }
}

/// Whether a number is one that no row has that is not found.
fn is_positive(least: &Expr, or_zero: bool) -> bool {
    let number = match &least.kind {
        ExprKind::Int(number) => *number as f64,
        ExprKind::Decimal(digits) => digits.parse().unwrap_or(-1.0),
        ExprKind::Double(number) => *number,
        _ => return false,
    };
    number > 0.0 || or_zero && number == 0.0
}

/// The first search that every row has to be found by.
fn first_match(filter: &Expr) -> Option<&Expr> {
    match &filter.kind {
        ExprKind::Match(..) => Some(filter),
        ExprKind::Binary(BinaryOp::And, left, right) => first_match(left).or_else(|| first_match(right)),
        _ => None,
    }
}
