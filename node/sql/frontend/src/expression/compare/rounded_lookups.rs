//! Equalities between a DATETIME or TIMESTAMP column and a value with more fractional digits.
//!
//! To look a value up in an index, a SELECT in MySQL converts it to the column's type and does not compare it again.
//! Applications rely on that to find a row by the time that they have inserted. All other comparisons are exact.

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_types::error::SqlResult;
use node_sql_types::types::ColumnType;
use node_tables::definition::IndexDef;

use crate::binder::Binder;
use crate::sql::{Sql, sql};

/// Returns both orders of an equality's operands.
fn equated_operands(expr: &Expr) -> Vec<(&Expr, &Expr)> {
    match &expr.kind {
        ExprKind::Binary(BinaryOp::Equal, left, right) => vec![(left, right), (right, left)],
        _ => Vec::new(),
    }
}

impl Binder<'_> {
    /// Binds one of the conjuncts of `filter`, if MySQL would round its value for an index lookup.
    pub(in crate::expression) fn bind_rounded_lookup(
        &mut self,
        conjunct: &Expr,
        filter: &Expr,
    ) -> SqlResult<Option<Sql>> {
        let mut operands =
            equated_operands(conjunct).into_iter().filter(|(_, value)| self.may_have_fraction(value));
        let found = operands
            .find_map(|(column, value)| Some((column, value, self.lookup_precision(column, filter)?)));
        let Some((column, value, digits)) = found else { return Ok(None) };
        // This gives a parameter the column's type.
        self.bind_condition(conjunct)?;
        let (column, value) = self.bind_compared_scalars(column, value)?;
        let (left, right) = self.coerce_for_comparison(&column, &value)?;
        Ok((left == column.sql()).then(|| sql!("({} = round_datetime({},{}))", left, right, digits)))
    }

    fn may_have_fraction(&self, value: &Expr) -> bool {
        match &value.kind {
            ExprKind::Param(_) | ExprKind::UserVar(_) => true,
            ExprKind::Str(text) | ExprKind::Temporal(_, text) => text.contains('.'),
            ExprKind::Column { qualifier, name } => self.find_local_variable(qualifier, name).is_some(),
            _ => false,
        }
    }

    /// Returns a column's fractional digits, if the equalities in `filter` lead to a lookup that includes it.
    fn lookup_precision(&self, column: &Expr, filter: &Expr) -> Option<u8> {
        let (source, position) = self.find_column_ref(column).filter(|_| self.scope().targets.is_empty())?;
        let table = self.scope().tables[source].stored_table()?;
        let (ColumnType::DateTime(digits @ ..6) | ColumnType::Timestamp(digits @ ..6)) =
            table.columns.get(position)?.ty
        else {
            return None;
        };
        let equalities = filter.split_operands(BinaryOp::And).into_iter().flat_map(equated_operands);
        let known: Vec<_> = equalities.filter_map(|(column, _)| self.find_column_ref(column)).collect();
        let is_known = |column: &usize| known.contains(&(source, *column));
        let uses_column =
            |index: &&IndexDef| index.columns.iter().take_while(|it| is_known(it)).any(|it| *it == position);
        // MySQL prefers a key that finds one row.
        let unique = table.indexes.iter().find(|index| index.unique && index.columns.iter().all(is_known));
        let is_looked_up =
            unique.map_or_else(|| table.indexes.iter().any(|it| uses_column(&it)), |it| uses_column(&it));
        is_looked_up.then_some(digits)
    }
}
