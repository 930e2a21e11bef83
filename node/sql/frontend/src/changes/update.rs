//! UPDATE.

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::plan::{Statement, Update, UpdateTarget};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnMeta;

use super::super::ast::{Assignment, ChangedRows, ExprKind, TableRef};
use super::super::binder::Binder;
use super::super::scope::{AliasUse, Base, Scope, Source, full_name};
use super::super::sql::{Sql, sql};
use super::key_meta;

/// Where an assignment goes to.
struct Place {
    /// In the scope.
    table: usize,
    column: usize,
    /// Of the table's bases.
    base: usize,
    /// In that base.
    ordinal: usize,
}

impl Binder<'_> {
    /// UPDATE.
    pub(crate) fn update(&mut self, rows: &ChangedRows, assignments: &[Assignment]) -> SqlResult<Statement> {
        let with = self.with_clause(&rows.with)?;
        self.refuse_view(&rows.tables, "UPDATE")?;
        let places = self.assigned_places(&rows.tables, assignments)?;
        let mut changed: Vec<(usize, usize)> = places.iter().map(|place| (place.table, place.base)).collect();
        changed.sort_unstable();
        changed.dedup();
        if changed.len() > 1 && (!rows.order_by.is_empty() || rows.limit.is_some()) {
            return Err(SqlError::wrong_usage("UPDATE", "ORDER BY"));
        }
        let from = self.changed_rows(rows, changed.iter().map(|(at, _)| *at).collect(), "UPDATE")?;
        self.enter("field list", AliasUse::No);
        let (mut list, mut metas, mut targets) = (Vec::new(), Vec::new(), Vec::new());
        for (at, base) in &changed {
            let Base { table, key } = self.scope().tables[*at].bases[*base].clone();
            targets.push(UpdateTarget { table, key: list.len(), assignments: Vec::new(), through: None });
            list.push(key);
            metas.push(key_meta());
        }
        self.refuse_tables_of_view(&changed)?;
        self.refuse_keys_twice(&places)?;
        let assigned: Vec<_> = places.iter().map(|place| (place.table, place.column)).collect();
        let at_once = self.changed_at_once(rows, &assigned);
        let target_of =
            |place: &Place| changed.iter().position(|t| *t == (place.table, place.base)).unwrap_or(0);
        let mut in_order: Vec<(&Place, &Assignment)> = places.iter().zip(assignments).collect();
        in_order.sort_by_key(|(place, _)| target_of(place));
        for (place, assignment) in in_order {
            let (target, ordinal) = (&mut targets[target_of(place)], place.ordinal);
            let defined = &target.table.columns[ordinal];
            let named = &self.scope().tables[place.table];
            let (source, column) = (named.source.clone(), named.columns[place.column].name.clone());
            self.accesses.require(source.as_ref(), &column, Privileges::UPDATE);
            // A generated column is what it is anyway.
            if defined.generated.is_some() && assignment.value.kind == ExprKind::Default(None) {
                continue;
            }
            let given = self.assigned_value(&target.table, ordinal, &assignment.value)?;
            target.assignments.retain(|(assigned, _)| *assigned != ordinal);
            target.assignments.push((ordinal, list.len()));
            if at_once == Some(place.table) {
                // Assignments further right see the new value.
                let column = &mut self.scope_mut().tables[place.table].columns[place.column];
                column.sql = given.as_column(&defined.ty);
                column.source = Source::Computed;
            }
            list.push(given.sql());
            metas.push(ColumnMeta::expression(defined.name.clone(), given.ty));
        }
        self.changed.clear();
        let scope = self.scopes.pop().unwrap_or_default();
        self.locking = true;
        let mut select = self.finish(&sql!("{}SELECT {}{}", with, Sql::join(list, ","), from), metas);
        select.keyed = self.keyed(rows, &scope)?;
        for (target, (at, base)) in targets.iter_mut().zip(&changed) {
            target.through = self.through(&scope, *at, *base)?;
        }
        Ok(Statement::Update(Update { select, targets, ignore: rows.ignore }))
    }

    /// Where every assignment goes to.
    fn assigned_places(&mut self, tables: &TableRef, assignments: &[Assignment]) -> SqlResult<Vec<Place>> {
        let scope = Scope { place: "field list", ..self.scope_of(tables)? };
        let place_of = |assignment: &Assignment| -> SqlResult<Place> {
            let found = scope.find_column(&assignment.qualifier, &assignment.column)?;
            let Some((at, column)) = found else {
                let name = full_name(&assignment.qualifier, &assignment.column);
                return Err(SqlError::unknown_column(&name, scope.place));
            };
            let table = &scope.tables[at];
            if table.bases.is_empty() {
                return Err(SqlError::non_updatable_table(&table.alias, "UPDATE"));
            }
            let Some((base, ordinal)) = table.columns[column].base else {
                return Err(SqlError::not_updatable(&assignment.column));
            };
            Ok(Place { table: at, column, base, ordinal })
        };
        assignments.iter().map(place_of).collect()
    }

    /// A view that no statement changes alone: one with an outer join may be changed beside another table.
    pub(super) fn refuse_view(&self, tables: &TableRef, statement: &str) -> SqlResult<()> {
        let TableRef::Table { name, alias, .. } = tables else { return Ok(()) };
        // A common table expression has no database, and needs no privilege.
        if name.database.is_none()
            && self.named.iter().any(|named| named.name.eq_ignore_ascii_case(&name.name))
        {
            return Ok(());
        }
        if self.table_for(statement, name)?.view.as_ref().is_some_and(|view| !view.updatable) {
            return Err(SqlError::non_updatable_table(alias.as_ref().unwrap_or(&name.name), statement));
        }
        Ok(())
    }

    /// 1393: the changed tables of each view, as places in the scope and among its bases, are one.
    fn refuse_tables_of_view(&self, changed: &[(usize, usize)]) -> SqlResult<()> {
        let twice = changed.windows(2).find(|pair| pair[0].0 == pair[1].0);
        match twice.and_then(|pair| self.scope().tables[pair[0].0].view.as_ref()) {
            Some(view) => Err(SqlError::view_multiupdate(format!("{}.{}", view.database, view.name))),
            None => Ok(()),
        }
    }

    /// 1706: a row that is changed under two names must stay where it is.
    fn refuse_keys_twice(&self, places: &[Place]) -> SqlResult<()> {
        let scope = self.scope();
        let base = |place: &Place| &scope.tables[place.table].bases[place.base].table;
        let moves = |place: &&Place| {
            base(place).primary().is_some_and(|primary| primary.columns.contains(&place.ordinal))
        };
        for one in places.iter().filter(moves) {
            let twin = |other: &&Place| {
                (other.table, other.base) != (one.table, one.base) && base(other).id == base(one).id
            };
            if let Some(other) = places.iter().find(twin) {
                let [one, other] = [one.table.min(other.table), one.table.max(other.table)]
                    .map(|at| &scope.tables[at].alias);
                let why =
                    "Primary key/partition key update is not allowed since the table is updated both as";
                return Err(SqlError::multi_update_key_conflict(why, one, other));
            }
        }
        Ok(())
    }
}
