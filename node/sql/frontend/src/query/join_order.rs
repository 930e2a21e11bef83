//! Predicts which table MySQL reads first in a multi-table UPDATE or DELETE. MySQL updates the rows of that table as it
//! reads them. Later assignments therefore see the new values of the first table, but the old values of all
//! other tables.
//!
//! MySQL's optimizer statistics are not available here, so among equally good candidates the table that is
//! listed first is chosen.

use node_sql_parser::ast::{
    BinaryOp, Expr, ExprKind, JoinCondition, JoinKind, RowSelectionClauses, TableRef,
};

use super::grouping::unique_keys;
use crate::binder::Binder;
use crate::scope::{ColumnRef, Scope};

/// How a table's rows are accessed. Earlier variants are better candidates for the first table of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum JoinAccessType {
    /// At most one row matches.
    SingleRow,
    /// All rows are read.
    FullScan,
    /// Rows are looked up by values from other tables.
    IndexLookup,
}

/// The facts from WHERE and ON conditions that affect the join order.
#[derive(Default)]
struct JoinPredicates {
    /// Each column that appears in an equality, with the index of the table that it is compared with, or
    /// `None` if it is compared with a constant.
    equal: Vec<(ColumnRef, Option<usize>)>,
    referenced: Vec<ColumnRef>,
    /// The tables on the nullable side of an outer join, which cannot be read first.
    nullable_tables: Vec<usize>,
}

impl Binder<'_> {
    /// Returns the scope index of the table that MySQL would update while reading it. `assigned` lists the
    /// updated columns.
    pub(crate) fn table_updated_in_place(
        &self,
        rows: &RowSelectionClauses,
        assigned: &[ColumnRef],
    ) -> Option<usize> {
        let scope = self.scope();
        if scope.tables.len() == 1 {
            return Some(0);
        }
        let mut predicates = JoinPredicates::default();
        self.collect_join_predicates(&rows.tables, 0, &mut predicates);
        if let Some(filter) = &rows.filter {
            self.collect_predicates(filter, &mut predicates);
        }
        let may_be_first = |at: &usize| !predicates.nullable_tables.contains(at);
        let first = (0..scope.tables.len())
            .filter(may_be_first)
            .min_by_key(|at| estimate_access_type(scope, &predicates, *at))?;
        let table = &scope.tables[first].table.as_ref()?;
        let is_same_table =
            |other: &usize| scope.tables[*other].bases.iter().any(|base| base.table.id == table.id);
        let is_joined = (0..scope.tables.len()).filter(|at| *at != first).any(|at| is_same_table(&at));
        let mut own = assigned.iter().filter(|column_ref| column_ref.0 == first);
        let changes_primary_key =
            |column_ref: &&ColumnRef| table.primary().is_some_and(|key| key.columns.contains(&column_ref.1));
        let several = assigned.iter().any(|column_ref| column_ref.0 != first);
        let unsafe_column = own.any(|column_ref| {
            changes_primary_key(&column_ref) || several && predicates.referenced.contains(column_ref)
        });
        (!is_joined && !unsafe_column).then_some(first)
    }

    /// Sorts the scope indexes of a DELETE's targets into the order in which MySQL deletes from them. That is the order
    /// of its join, except that a table whose deletions cascade to another target waits.
    pub(crate) fn sort_delete_targets(&self, rows: &RowSelectionClauses, targets: &mut [usize]) {
        let scope = self.scope();
        let mut predicates = JoinPredicates::default();
        self.collect_join_predicates(&rows.tables, 0, &mut predicates);
        let in_joins = predicates.referenced.len();
        if let Some(filter) = &rows.filter {
            self.collect_predicates(filter, &mut predicates);
        }
        let table = |at: usize| scope.tables[at].bases.first().map(|base| &base.table);
        let keys: Vec<_> =
            targets.iter().filter_map(|at| table(*at)).flat_map(|child| &child.foreign_keys).collect();
        targets.sort_by_key(|at| {
            let cascades = keys.iter().any(|key| {
                matches!(&*key.on_delete, "CASCADE" | "SET NULL")
                    && table(*at).is_some_and(|parent| {
                        key.parent_database == parent.database && key.parent_table == parent.name
                    })
            });
            // A condition in WHERE can turn an outer join into an inner join.
            let is_nullable = predicates.nullable_tables.contains(at)
                && predicates.referenced[in_joins..].iter().all(|(table, _)| table != at);
            let has_one_row = scope.tables[*at].table.is_some()
                && estimate_access_type(scope, &predicates, *at) == JoinAccessType::SingleRow;
            (cascades, is_nullable, !has_one_row)
        });
    }

    /// Collects the predicates of a join whose first table has index `begin`. Returns the index after its
    /// last table.
    fn collect_join_predicates(
        &self,
        from: &TableRef,
        begin: usize,
        predicates: &mut JoinPredicates,
    ) -> usize {
        let TableRef::Join { left, right, kind, condition } = from else { return begin + 1 };
        let middle = self.collect_join_predicates(left, begin, predicates);
        let end = self.collect_join_predicates(right, middle, predicates);
        match kind {
            JoinKind::Inner => {}
            JoinKind::Left => predicates.nullable_tables.extend(middle..end),
            JoinKind::Right => predicates.nullable_tables.extend(begin..middle),
        }
        if let JoinCondition::On(condition) = condition {
            self.collect_predicates(condition, predicates);
        }
        end
    }

    fn collect_predicates(&self, condition: &Expr, predicates: &mut JoinPredicates) {
        condition.walk(&mut |part| predicates.referenced.extend(self.find_column_ref(part)));
        for part in condition.split_operands(BinaryOp::And) {
            let ExprKind::Binary(BinaryOp::Equal, left, right) = &part.kind else { continue };
            for (column, value) in [(left, right), (right, left)] {
                let Some(column) = self.find_column_ref(column) else { continue };
                let (mut with, mut has_subquery) = (None, false);
                value.walk(&mut |part| {
                    with = self.find_column_ref(part).map(|column_ref| column_ref.0).or(with);
                    has_subquery |= part.subquery().is_some();
                });
                if !has_subquery && with != Some(column.0) {
                    predicates.equal.push((column, with));
                }
            }
        }
    }
}

fn estimate_access_type(scope: &Scope, predicates: &JoinPredicates, at: usize) -> JoinAccessType {
    if scope.tables[at].table.is_none() {
        // A derived table is read first, unless a condition references it, in which case MySQL builds an
        // index on it.
        return if predicates.referenced.iter().any(|column_ref| column_ref.0 == at) {
            JoinAccessType::IndexLookup
        } else {
            JoinAccessType::SingleRow
        };
    }
    let equal =
        |column: usize| predicates.equal.iter().filter(move |(column_ref, _)| *column_ref == (at, column));
    let is_constant = |column: &usize| equal(*column).any(|(_, with)| with.is_none());
    if unique_keys(&scope.tables[at]).any(|key| key.iter().all(is_constant)) {
        return JoinAccessType::SingleRow;
    }
    let indexes = scope.tables[at].table.iter().flat_map(|table| &table.indexes);
    let mut firsts = indexes.filter(|index| index.is_ordered()).filter_map(|index| index.columns.first());
    if firsts.any(|column| equal(*column).next().is_some()) {
        JoinAccessType::IndexLookup
    } else {
        JoinAccessType::FullScan
    }
}
