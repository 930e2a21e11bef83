//! Which table of an UPDATE of several MySQL reads first. It changes that one's rows as it reads them, so assignments that
//! follow see the new values; of all others they see those that were there.
//!
//! What its planner takes from statistics is not known here: of tables that are as good the first one written is taken.

use super::ast::{BinaryOp, ChangedRows, Expr, ExprKind, JoinCondition, JoinKind, TableRef};
use super::binder::Binder;
use super::grouping::keys;
use super::scope::{Place, Scope};

/// How a table's rows are found, the best to begin with first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Found {
    /// There is one at most.
    Known,
    /// All are read.
    Read,
    /// By what is in the rows of others.
    Looked,
}

/// What the conditions of a join say.
#[derive(Default)]
struct Conditions {
    /// A column, and the table of the column that it is equal to; `None`: a constant.
    equal: Vec<(Place, Option<usize>)>,
    named: Vec<Place>,
    /// Tables that a row need not have: they come after others.
    optional: Vec<usize>,
}

impl Binder<'_> {
    /// The place of that table in the innermost scope. `assigned`: the columns that get values.
    pub(super) fn changed_at_once(&self, rows: &ChangedRows, assigned: &[Place]) -> Option<usize> {
        let scope = self.scope();
        if scope.tables.len() == 1 {
            return Some(0);
        }
        let mut known = Conditions::default();
        self.note_joins(&rows.tables, 0, &mut known);
        if let Some(filter) = &rows.filter {
            self.note_condition(filter, &mut known);
        }
        let may_be_first = |at: &usize| !known.optional.contains(at);
        let first =
            (0..scope.tables.len()).filter(may_be_first).min_by_key(|at| found(scope, &known, *at))?;
        let table = &scope.tables[first].table.as_ref()?;
        let itself = |other: &usize| scope.tables[*other].bases.iter().any(|base| base.table.id == table.id);
        let is_joined = (0..scope.tables.len()).filter(|at| *at != first).any(|at| itself(&at));
        let mut own = assigned.iter().filter(|place| place.0 == first);
        let moves = |place: &&Place| table.primary().is_some_and(|key| key.columns.contains(&place.1));
        let several = assigned.iter().any(|place| place.0 != first);
        let unsafe_column = own.any(|place| moves(&place) || several && known.named.contains(place));
        (!is_joined && !unsafe_column).then_some(first)
    }

    /// What joins say of the tables from the place `begin` on; gives the place behind them.
    fn note_joins(&self, from: &TableRef, begin: usize, known: &mut Conditions) -> usize {
        let TableRef::Join { left, right, kind, condition } = from else { return begin + 1 };
        let middle = self.note_joins(left, begin, known);
        let end = self.note_joins(right, middle, known);
        match kind {
            JoinKind::Inner => {}
            JoinKind::Left => known.optional.extend(middle..end),
            JoinKind::Right => known.optional.extend(begin..middle),
        }
        if let JoinCondition::On(condition) = condition {
            self.note_condition(condition, known);
        }
        end
    }

    fn note_condition(&self, condition: &Expr, known: &mut Conditions) {
        condition.each(&mut |part| known.named.extend(self.column_of(part)));
        for part in condition.parts(BinaryOp::And) {
            let ExprKind::Binary(BinaryOp::Equal, left, right) = &part.kind else { continue };
            for (column, value) in [(left, right), (right, left)] {
                let Some(column) = self.column_of(column) else { continue };
                let (mut with, mut within) = (None, false);
                value.each(&mut |part| {
                    with = self.column_of(part).map(|place| place.0).or(with);
                    within |= part.query().is_some();
                });
                if !within && with != Some(column.0) {
                    known.equal.push((column, with));
                }
            }
        }
    }
}

fn found(scope: &Scope, known: &Conditions, at: usize) -> Found {
    if scope.tables[at].table.is_none() {
        // A derived table that nothing is said of, or one that gets an index for what is.
        return if known.named.iter().any(|place| place.0 == at) { Found::Looked } else { Found::Known };
    }
    let equal = |column: usize| known.equal.iter().filter(move |(place, _)| *place == (at, column));
    let is_known = |column: &usize| equal(*column).any(|(_, with)| with.is_none());
    if keys(&scope.tables[at]).any(|key| key.iter().all(is_known)) {
        return Found::Known;
    }
    let indexes = scope.tables[at].table.iter().flat_map(|table| &table.indexes);
    let mut firsts = indexes.filter(|index| index.is_ordered()).filter_map(|index| index.columns.first());
    if firsts.any(|column| equal(*column).next().is_some()) { Found::Looked } else { Found::Read }
}
