//! Equalities that follow from others: `a.id = b.of` and `b.of = c.id` say `a.id = c.id` too.
//!
//! SQLite joins tables by the conditions that are written. If a large table stands between two others in them, all that it has
//! for the one is read before the other leaves most of it out. So what follows is written as well, where a key finds the row.

use node_sql_types::error::SqlResult;
use node_sql_types::types::ColumnType;

use super::ast::{BinaryOp, Expr, ExprKind, JoinCondition, JoinKind, TableRef};
use super::binder::Binder;
use super::functions::is_changing;
use super::grouping::keys;
use super::scope::Place;
use super::sql::Sql;
use super::typed::Typed;

impl Binder<'_> {
    /// What follows from the condition of a SELECT and those of its inner joins.
    pub(super) fn conclusions(&mut self, from: &TableRef, filter: Option<&Expr>) -> SqlResult<Vec<Sql>> {
        let mut conditions = Vec::from_iter(filter);
        conditions_of(from, &mut conditions);
        let (mut stated, mut computed) = (Vec::new(), Vec::new());
        for part in conditions.into_iter().flat_map(|condition| condition.parts(BinaryOp::And)) {
            let ExprKind::Binary(BinaryOp::Equal, left, right) = &part.kind else { continue };
            match (self.column_of(left), self.column_of(right)) {
                (Some(one), Some(other)) if self.are_alike(one, other) => stated.push((one, other)),
                (Some(column), None) if self.is_known_by_row(right) => computed.push((column, &**right)),
                (None, Some(column)) if self.is_known_by_row(left) => computed.push((column, &**left)),
                _ => {}
            }
        }
        let mut found = Vec::new();
        for equal in classes(&stated) {
            let keys: Vec<Place> = equal.iter().copied().filter(|column| self.is_key(*column)).collect();
            for (n, &key) in keys.iter().enumerate() {
                for &other in equal.iter().filter(|other| other.0 != key.0 && !keys[..n].contains(other)) {
                    if !stated.contains(&(key, other)) && !stated.contains(&(other, key)) {
                        let other = self.column_at(other);
                        found.push(self.equality(key, &other)?);
                    }
                }
                for (_, value) in computed.iter().filter(|(of, _)| *of != key && equal.contains(of)) {
                    if !value.has(|part| self.column_of(part).is_some_and(|column| column.0 == key.0)) {
                        let value = self.expr(value)?;
                        found.push(self.equality(key, &value)?);
                    }
                }
            }
        }
        Ok(found)
    }

    fn equality(&mut self, column: Place, value: &Typed) -> SqlResult<Sql> {
        self.compare_values(BinaryOp::Equal, &self.column_at(column), value).map(|test| test.sql())
    }

    fn column_at(&self, (table, column): Place) -> Typed {
        self.scopes[self.scopes.len() - 1].tables[table].column(column)
    }

    /// Whether a row is found by that column alone.
    fn is_key(&self, (table, column): Place) -> bool {
        self.scopes.last().is_some_and(|scope| keys(&scope.tables[table]).any(|key| key == [column]))
    }

    /// Whether what equals one of two columns that are equal equals the other too, whatever it is compared as.
    fn are_alike(&self, one: Place, other: Place) -> bool {
        let (one, other) = (self.column_at(one).ty, self.column_at(other).ty);
        let number = |ty: &ColumnType| matches!(ty, ColumnType::Int { .. });
        number(&one) && number(&other) || one == other
    }

    /// Whether it is computed of columns, and the same however often that is done. (SQLite itself puts constants in the place
    /// of columns that equal them.)
    fn is_known_by_row(&self, value: &Expr) -> bool {
        let mut named = false;
        let mut known = true;
        value.each(&mut |part| match &part.kind {
            ExprKind::Column { .. } => named = true,
            ExprKind::Int(_) | ExprKind::Decimal(_) | ExprKind::Str(_) | ExprKind::Negate(_) => {}
            ExprKind::Binary(op, ..) => known &= !op.is_comparison() && !op.is_logical(),
            ExprKind::Function(call) => {
                known &= call.database.is_none() && !is_changing(&call.name, call.args.len());
            }
            _ => known = false,
        });
        named && known
    }
}

/// Columns that are equal in every row.
fn classes(stated: &[(Place, Place)]) -> Vec<Vec<Place>> {
    let mut all: Vec<Vec<Place>> = Vec::new();
    for (one, other) in stated {
        let is_of = |class: &Vec<Place>| class.contains(one) || class.contains(other);
        let (joined, others): (Vec<_>, Vec<_>) = all.into_iter().partition(is_of);
        all = others;
        let mut class: Vec<Place> = joined.concat();
        class.extend([one, other].into_iter().filter(|column| !class.contains(column)).collect::<Vec<_>>());
        all.push(class);
    }
    all
}

/// The conditions that hold for every row of a join.
fn conditions_of<'e>(from: &'e TableRef, found: &mut Vec<&'e Expr>) {
    let TableRef::Join { left, right, kind, condition } = from else { return };
    if *kind != JoinKind::Right {
        conditions_of(left, found);
    }
    if *kind != JoinKind::Left {
        conditions_of(right, found);
    }
    if let (JoinKind::Inner, JoinCondition::On(condition)) = (kind, condition) {
        found.push(condition);
    }
}
