//! Binding of single-table and multi-table UPDATE.

use node_sql_catalog::plan::{Statement, Update, UpdateTarget};
use node_sql_parser::ast::{Assignment, Expr, ExprKind, RowSelectionClauses, TableRef};
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnMeta;

use super::super::binder::Binder;
use super::super::scope::{BaseTable, ColumnOrigin, Scope, SelectAliasPriority, qualified_name};
use super::super::sql::{Sql, sql};
use super::row_key_meta;
use crate::clause::Clause;
use crate::expression::aggregates::reads_rows;
use crate::expression::volatility::{calls_stored_function, sets_last_insert_id};

/// The column that an UPDATE assignment writes to.
struct AssignmentTarget {
    /// The table's index in the scope.
    table: usize,
    column: usize,
    /// The index of the base table among the scope table's `bases`.
    base: usize,
    /// The column's ordinal in the base table.
    ordinal: usize,
}

/// The select list that yields the row keys and the new values, and the tables that receive them.
struct UpdatedValues {
    list: Vec<Sql>,
    metas: Vec<ColumnMeta>,
    targets: Vec<UpdateTarget>,
}

impl Binder<'_> {
    pub(crate) fn bind_update(
        &mut self,
        rows: &RowSelectionClauses,
        assignments: &[Assignment],
    ) -> SqlResult<Statement> {
        let with = self.bind_with_clause(&rows.with)?;
        self.check_view_is_updatable(&rows.tables, "UPDATE")?;
        let destinations = self.resolve_assignment_targets(&rows.tables, assignments)?;
        let mut changed: Vec<(usize, usize)> =
            destinations.iter().map(|destination| (destination.table, destination.base)).collect();
        changed.sort_unstable();
        changed.dedup();
        if changed.len() > 1 && (!rows.order_by.is_empty() || rows.limit.is_some()) {
            return Err(SqlError::wrong_usage("UPDATE", "ORDER BY"));
        }
        let has_side_effects = rows.assigns_variables
            || assignments
                .iter()
                .any(|it| calls_stored_function(&it.value) || sets_last_insert_id(&it.value));
        // A value must not fail because of a row that LIMIT excludes.
        let may_fail = |value: &Expr| value.column_name().is_none() && reads_rows(value);
        let sorts_first =
            has_side_effects || rows.limit.is_some() && assignments.iter().any(|it| may_fail(&it.value));
        let tables = changed.iter().map(|(at, _)| *at).collect();
        let (from, UpdatedValues { list, metas, mut targets }) =
            self.bind_dml_clauses(rows, tables, "UPDATE", sorts_first, |binder| {
                binder.bind_assignments(rows, assignments, &destinations, &changed)
            })?;
        let scope = self.scopes.pop().unwrap_or_default();
        self.output.locking = true;
        let mut select = self.finish_query(&sql!("{}SELECT {}{}", with, Sql::join(list, ","), from), metas);
        select.require_index_tables = self.tables_checked_by_safe_updates(rows, &scope)?;
        for (target, (at, base)) in targets.iter_mut().zip(&changed) {
            let mode = self.mode().for_dml_source();
            target.write_filter =
                self.with_mode(mode, |binder| binder.plan_view_checks(&scope, *at, *base))?;
        }
        Ok(Statement::Update(Update {
            select,
            targets,
            is_multi_table: scope.tables.len() > 1,
            ignore: rows.ignore,
        }))
    }

    /// Binds the assignments. `changed` is as for [`Self::check_one_base_table_per_view`].
    fn bind_assignments(
        &mut self,
        rows: &RowSelectionClauses,
        assignments: &[Assignment],
        destinations: &[AssignmentTarget],
        changed: &[(usize, usize)],
    ) -> SqlResult<UpdatedValues> {
        self.enter_clause(Clause::SelectList, SelectAliasPriority::No);
        let (mut list, mut metas, mut targets) = (Vec::new(), Vec::new(), Vec::new());
        for (at, base) in changed {
            let BaseTable { table, key } = self.scope().tables[*at].bases[*base].clone();
            targets.push(UpdateTarget {
                table,
                key: list.len(),
                assignments: Vec::new(),
                has_unread_column: false,
                write_filter: None,
            });
            list.push(key);
            metas.push(row_key_meta());
        }
        self.check_one_base_table_per_view(changed)?;
        self.check_multi_alias_key_update(destinations)?;
        let assigned: Vec<_> =
            destinations.iter().map(|destination| (destination.table, destination.column)).collect();
        let in_place_table = self.table_updated_in_place(rows, &assigned);
        let target_of = |destination: &AssignmentTarget| {
            changed.iter().position(|t| *t == (destination.table, destination.base)).unwrap_or(0)
        };
        let mut in_order: Vec<(&AssignmentTarget, &Assignment)> =
            destinations.iter().zip(assignments).collect();
        in_order.sort_by_key(|(destination, _)| target_of(destination));
        for (destination, assignment) in in_order {
            let (target, ordinal) = (&mut targets[target_of(destination)], destination.ordinal);
            let defined = &target.table.columns[ordinal];
            let named = &self.scope().tables[destination.table];
            let (source, column) = (named.source.clone(), named.columns[destination.column].name.clone());
            self.output.accesses.require(source.as_ref(), &column, Privileges::UPDATE);
            // Assigning DEFAULT to a generated column has no effect.
            if defined.generated.is_some() && assignment.value.kind == ExprKind::Default(None) {
                continue;
            }
            target.has_unread_column |=
                !target.table.primary().is_some_and(|key| key.columns.contains(&ordinal))
                    && !reads_column(rows, assignments, &column);
            if in_place_table == Some(destination.table) {
                self.check_computed_columns_current(&assignment.value, destination, &target.assignments)?;
            }
            let new_value = self.bind_assigned_value(&target.table, ordinal, &assignment.value)?;
            let (new_value, saved) = self.split_assigned_value(new_value);
            target.assignments.retain(|(assigned, _)| *assigned != ordinal);
            target.assignments.push((ordinal, list.len()));
            if in_place_table == Some(destination.table) && assignments.len() > 1 {
                // Later assignments in the same UPDATE see the column's new value, under each name that a view gives it.
                let columns = &mut self.scope_mut().tables[destination.table].columns;
                for column in
                    columns.iter_mut().filter(|column| column.base == Some((destination.base, ordinal)))
                {
                    column.sql = saved.as_stored_in_column(defined);
                    column.source = ColumnOrigin::Computed;
                }
            }
            list.push(new_value.sql());
            metas.push(ColumnMeta::expression(defined.name.clone(), new_value.ty));
        }
        Ok(UpdatedValues { list, metas, targets })
    }

    /// Refuses a value that reads a view's computed column after an `earlier` assignment has changed one of its operands.
    /// MySQL would compute the column again.
    fn check_computed_columns_current(
        &self,
        value: &Expr,
        destination: &AssignmentTarget,
        earlier: &[(usize, usize)],
    ) -> SqlResult<()> {
        let is_outdated = |part: &Expr| {
            self.find_column_ref(part).is_some_and(|(table, column)| {
                let operands = &self.scope().tables[table].columns[column].operands;
                table == destination.table
                    && earlier.iter().any(|(ordinal, _)| operands.contains(&(destination.base, *ordinal)))
            })
        };
        if value.contains(is_outdated) {
            return Err(SqlError::unsupported(
                "reading a view's computed column after the UPDATE has assigned its operand",
            ));
        }
        Ok(())
    }

    fn resolve_assignment_targets(
        &mut self,
        tables: &TableRef,
        assignments: &[Assignment],
    ) -> SqlResult<Vec<AssignmentTarget>> {
        let scope = Scope { clause: Clause::SelectList, ..self.resolve_table_scope(tables)? };
        let resolve_destination = |assignment: &Assignment| -> SqlResult<AssignmentTarget> {
            let found = scope.find_column(&assignment.qualifier, &assignment.column)?;
            let Some((at, column)) = found else {
                let name = qualified_name(&assignment.qualifier, &assignment.column);
                return Err(SqlError::unknown_column(&name, scope.clause));
            };
            let table = &scope.tables[at];
            if table.bases.is_empty() {
                return Err(SqlError::non_updatable_table(&table.alias, "UPDATE"));
            }
            let Some((base, ordinal)) = table.columns[column].base else {
                return Err(SqlError::not_updatable(&assignment.column));
            };
            Ok(AssignmentTarget { table: at, column, base, ordinal })
        };
        assignments.iter().map(resolve_destination).collect()
    }

    /// Rejects a single-table UPDATE or DELETE on a view that is not updatable. A view with an outer join may
    /// still be modified in a multi-table statement.
    pub(super) fn check_view_is_updatable(&self, tables: &TableRef, statement: &str) -> SqlResult<()> {
        let TableRef::Table { name, alias, .. } = tables else { return Ok(()) };
        // A common table expression has no database, and needs no privilege.
        if self.find_cte(name).is_some() {
            return Ok(());
        }
        if self.resolve_visible_table(statement, name)?.view.as_ref().is_some_and(|view| !view.updatable) {
            return Err(SqlError::non_updatable_table(alias.as_ref().unwrap_or(&name.name), statement));
        }
        Ok(())
    }

    /// Fails with error 1393 if the statement modifies more than one base table of a view. `changed` lists
    /// the modified tables, sorted, as (index in the scope, index among the view's base tables).
    fn check_one_base_table_per_view(&self, changed: &[(usize, usize)]) -> SqlResult<()> {
        let twice = changed.windows(2).find(|pair| pair[0].0 == pair[1].0);
        match twice.and_then(|pair| self.scope().tables[pair[0].0].view.as_ref()) {
            Some(view) => Err(SqlError::view_multiupdate(format!("{}.{}", view.database, view.name))),
            None => Ok(()),
        }
    }

    /// Fails with 1706 if the primary key is updated in a table that is modified under two aliases.
    fn check_multi_alias_key_update(&self, destinations: &[AssignmentTarget]) -> SqlResult<()> {
        let scope = self.scope();
        let base =
            |destination: &AssignmentTarget| &scope.tables[destination.table].bases[destination.base].table;
        let changes_primary_key = |destination: &&AssignmentTarget| {
            base(destination).primary().is_some_and(|primary| primary.columns.contains(&destination.ordinal))
        };
        for one in destinations.iter().filter(changes_primary_key) {
            let is_same_table = |other: &&AssignmentTarget| {
                (other.table, other.base) != (one.table, one.base) && base(other).id == base(one).id
            };
            if let Some(other) = destinations.iter().find(is_same_table) {
                let [one, other] = [one.table.min(other.table), one.table.max(other.table)]
                    .map(|at| &scope.tables[at].alias);
                let reason =
                    "Primary key/partition key update is not allowed since the table is updated both as";
                return Err(SqlError::multi_update_key_conflict(reason, one, other));
            }
        }
        Ok(())
    }
}

/// Returns whether an UPDATE's condition, order or values name a column.
fn reads_column(rows: &RowSelectionClauses, assignments: &[Assignment], column: &str) -> bool {
    let values = assignments.iter().map(|assignment| &assignment.value);
    values.chain(&rows.filter).chain(rows.order_by.iter().map(|item| &item.expr)).any(|expr| {
        expr.contains(
            |part| matches!(&part.kind, ExprKind::Column { name, .. } if name.eq_ignore_ascii_case(column)),
        )
    })
}
