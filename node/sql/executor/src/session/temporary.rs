//! Temporary tables, which are visible to one session and dropped with it.
//!
//! Each is stored in the catalog under an internal name, so it is read and written like any other table. A
//! replica creates *local* tables, which stay in the session's memory even after a promotion
//! ([`crate::session::store`]).
//!
//! Creating or dropping one does not commit. The open transaction may have written to a dropped table, so the
//! table is removed only after that transaction ends.

use node_sql_catalog::plan::{Ddl, Statement};
use node_sql_parser::ast::AlterAction;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::schema::TableName;

use super::Session;
use crate::session::plan_cache::PlanCache;
use crate::session::store::{is_local_id, is_local_name, local_table_name};

impl Session {
    /// Returns the internal catalog name of a temporary table, or `None` if `name` is not one.
    fn stored_name(&self, name: &TableName) -> Option<TableName> {
        let session = self.context.session.lock();
        let stored = session.temporary_tables.get(&(name.database.clone(), name.table.clone()))?;
        Some(TableName { database: name.database.clone(), table: stored.clone() })
    }

    /// Returns whether the session has a local table now.
    pub(super) fn has_local_tables(&self) -> bool {
        self.own_store.has_used_local_tables()
            && self.context.session.lock().temporary_tables.values().any(is_local_name)
    }

    /// Returns whether DDL can run without writing to the volume.
    pub(super) fn is_local_ddl(&self, ddl: &Ddl) -> bool {
        let is_local =
            |name: &TableName| self.stored_name(name).is_some_and(|name| is_local_name(name.table));
        match ddl {
            Ddl::CreateTable { temporary, .. } | Ddl::CreateTableLike { temporary, .. } => {
                *temporary && !self.store.is_writable() && !self.context.instance.host.multi_master()
            }
            Ddl::DropTable { tables, temporary, .. } => *temporary || tables.iter().all(is_local),
            Ddl::Truncate(table) | Ddl::Alter { table, .. } => is_local(table),
            _ => false,
        }
    }

    /// Runs DDL on local tables. `new_name` is the internal name of the table that the statement creates.
    pub(super) fn run_local_ddl(&mut self, ddl: &Ddl, new_name: Option<String>) -> SqlResult<u64> {
        let options = self.txn_options();
        self.own_store.enable_local_tables(&mut self.slot.lock().txn, &options);
        self.context.session.lock().local_store = Some(self.store.clone());
        // A change to a local table does not increase the catalog's version.
        self.plans = PlanCache::default();
        let affected = self.with_ddl_executor(|executor| {
            (executor.is_local, executor.temporary) = (true, new_name);
            executor.run(ddl)
        });
        self.own_store.collect_local_garbage()?;
        affected
    }

    /// Commits the changes to local tables when the rest of the transaction is not committed on this instance.
    pub(super) fn commit_local_changes(&self) {
        if let Some(txn) = self.slot.lock().txn.as_mut() {
            txn.commit_local_changes();
        }
    }

    /// Rewrites DDL on a temporary table to use its internal name. Returns `None` for other statements.
    pub(super) fn resolve_temporary_names(&self, ddl: &Ddl) -> SqlResult<Option<Ddl>> {
        Ok(match ddl {
            Ddl::Truncate(name) => self.stored_name(name).map(Ddl::Truncate),
            Ddl::CreateTableLike { name, like, if_not_exists, temporary } => {
                self.stored_name(like).map(|like| Ddl::CreateTableLike {
                    name: name.clone(),
                    like,
                    if_not_exists: *if_not_exists,
                    temporary: *temporary,
                })
            }
            Ddl::Alter { table, actions, planned_stamp } => match self.stored_name(table) {
                Some(stored) => {
                    let taken =
                        rename_target(actions).filter(|to| *to != table && self.stored_name(to).is_some());
                    if let Some(to) = taken {
                        return Err(SqlError::table_exists(&to.table));
                    }
                    Some(Ddl::Alter {
                        table: stored,
                        actions: actions.clone(),
                        planned_stamp: *planned_stamp,
                    })
                }
                None => None,
            },
            _ => None,
        })
    }

    /// Updates the session's name for a temporary table after ALTER TABLE ... RENAME.
    pub(super) fn track_temporary_rename(&mut self, ddl: &Ddl) {
        let Ddl::Alter { table, actions, .. } = ddl else { return };
        let Some(to) = rename_target(actions) else { return };
        let mut session = self.context.session.lock();
        if let Some(stored) = session.temporary_tables.remove(&(table.database.clone(), table.table.clone()))
        {
            session.temporary_tables.insert((to.database.clone(), to.table.clone()), stored);
            self.plans = PlanCache::default();
        }
    }

    /// Creates a temporary table. Returns false if it already exists and IF NOT EXISTS is given.
    pub(super) fn create_temporary_table(
        &mut self,
        ddl: &Ddl,
        name: &TableName,
        if_not_exists: bool,
        is_local: bool,
    ) -> SqlResult<bool> {
        if self.stored_name(name).is_some() {
            let exists = SqlError::table_exists(&name.table);
            if !if_not_exists {
                return Err(exists);
            }
            self.context.session.lock().warn(WarningLevel::Note, exists.code, exists.message);
            return Ok(false);
        }
        self.next_temporary += 1;
        let connection = self.context.session.lock().connection_id;
        let stored = match is_local {
            true => local_table_name(self.next_temporary),
            false => format!("#sql{:x}-{connection}-{}", self.incarnation, self.next_temporary),
        };
        if is_local {
            self.run_local_ddl(ddl, Some(stored.clone()))?;
        } else {
            self.with_ddl_executor(|executor| {
                executor.temporary = Some(stored.clone());
                executor.run(ddl)
            })?;
        }
        self.plans = PlanCache::default();
        let key = (name.database.clone(), name.table.clone());
        self.context.session.lock().temporary_tables.insert(key, stored);
        self.start_implicit_transaction();
        Ok(true)
    }

    /// Drops the temporary tables among `tables`, and returns the others. With `only` (DROP TEMPORARY TABLE),
    /// other names count as unknown tables.
    pub(super) fn drop_temporary_tables(
        &mut self,
        tables: &[TableName],
        if_exists: bool,
        only: bool,
    ) -> SqlResult<Vec<TableName>> {
        let (own, others): (Vec<TableName>, Vec<TableName>) =
            tables.iter().cloned().partition(|name| self.stored_name(name).is_some());
        if only && !others.is_empty() {
            let names: Vec<String> = others.iter().map(|t| format!("{}.{}", t.database, t.table)).collect();
            let unknown = SqlError::unknown_table(names.join(","));
            if !if_exists {
                return Err(unknown);
            }
            self.context.session.lock().warn(WarningLevel::Note, unknown.code, unknown.message);
        }
        for name in own {
            self.dropped_temporary_tables.extend(self.stored_name(&name));
            self.context.session.lock().temporary_tables.remove(&(name.database, name.table));
            if only {
                self.start_implicit_transaction();
            }
            self.plans = PlanCache::default();
        }
        Ok(if only { Vec::new() } else { others })
    }

    /// Removes dropped temporary tables from the catalog, once no transaction that may have written to them
    /// is open.
    pub(super) fn purge_dropped_temporary_tables(&mut self) {
        if self.dropped_temporary_tables.is_empty() || self.in_transaction() {
            return;
        }
        let all = std::mem::take(&mut self.dropped_temporary_tables);
        let (local, stored): (Vec<_>, Vec<_>) = all.into_iter().partition(|name| is_local_name(&name.table));
        let drop = |tables: &[TableName]| Ddl::DropTable {
            tables: tables.to_vec(),
            if_exists: true,
            temporary: false,
        };
        if !local.is_empty() && self.run_local_ddl(&drop(&local), None).is_err() {
            self.dropped_temporary_tables = local;
        }
        let is_removed = stored.is_empty()
            || self.store.is_writable()
                && self.with_ddl_executor(|executor| executor.run(&drop(&stored))).is_ok();
        if !is_removed {
            self.dropped_temporary_tables.extend(stored);
        }
    }

    /// Drops all temporary tables when the session ends, even if it was killed. Any that remain are removed
    /// after this instance restarts.
    pub(super) fn drop_all_temporary_tables(&mut self) {
        let left = std::mem::take(&mut self.context.session.lock().temporary_tables);
        self.dropped_temporary_tables
            .extend(left.into_iter().map(|((database, _), table)| TableName { database, table }));
        // Local tables are freed with the session.
        self.dropped_temporary_tables.retain(|name| !is_local_name(&name.table));
        if !self.dropped_temporary_tables.is_empty() {
            self.interrupt.clear();
            self.reset_transaction();
            self.purge_dropped_temporary_tables();
        }
    }
}

/// Returns whether the statement is DML and all of its target tables are local.
pub(super) fn changes_only_local_tables(statement: &Statement) -> bool {
    match statement {
        Statement::Insert(insert) => is_local_id(insert.table.id),
        Statement::Update(update) => update.targets.iter().all(|target| is_local_id(target.table.id)),
        Statement::Delete(delete) => delete.targets.iter().all(|target| is_local_id(target.table.id)),
        _ => false,
    }
}

/// Returns the table's new name, if the ALTER TABLE renames it.
fn rename_target(actions: &[AlterAction]) -> Option<&TableName> {
    actions.iter().rev().find_map(|action| match action {
        AlterAction::RenameTable(to) => Some(to),
        _ => None,
    })
}
