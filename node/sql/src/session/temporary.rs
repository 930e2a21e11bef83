//! Temporary tables: one session sees them, and they are gone with it.
//!
//! The catalog has each under a name that no client says, so they are stored, read and changed as other tables are.
//! Making and dropping one does not end a transaction. As the open one may have written to a table that is dropped, its
//! rows go after that has ended.

use node_sql_catalog::context::Level;
use node_sql_catalog::plan::{AlterAction, Ddl, TableName};
use node_sql_types::error::{SqlError, SqlResult};

use super::Session;
use crate::session::cache::Plans;

impl Session {
    /// What a table of that name is called in the catalog, if it is a temporary one.
    fn stored_name(&self, name: &TableName) -> Option<TableName> {
        let session = self.context.session.lock();
        let stored = session.temporary.get(&(name.database.clone(), name.table.clone()))?;
        Some(TableName { database: name.database.clone(), table: stored.clone() })
    }

    /// Changes a temporary table, or anything else, as the catalog has it; ends the open transaction.
    pub(super) fn as_stored(&self, ddl: &Ddl) -> SqlResult<Option<Ddl>> {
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
            Ddl::Alter { table, actions } => match self.stored_name(table) {
                Some(stored) => {
                    let taken = new_name(actions).filter(|to| *to != table && self.stored_name(to).is_some());
                    if let Some(to) = taken {
                        return Err(SqlError::table_exists(&to.table));
                    }
                    Some(Ddl::Alter { table: stored, actions: actions.clone() })
                }
                None => None,
            },
            _ => None,
        })
    }

    /// After ALTER TABLE: a temporary table may have another name.
    pub(super) fn follow_renamed(&mut self, ddl: &Ddl) {
        let Ddl::Alter { table, actions } = ddl else { return };
        let Some(to) = new_name(actions) else { return };
        let mut session = self.context.session.lock();
        if let Some(stored) = session.temporary.remove(&(table.database.clone(), table.table.clone())) {
            session.temporary.insert((to.database.clone(), to.table.clone()), stored);
            self.plans = Plans::default();
        }
    }

    /// Makes a temporary table. Whether there is a new one: IF NOT EXISTS may have passed it over.
    pub(super) fn create_temporary(
        &mut self,
        ddl: &Ddl,
        name: &TableName,
        if_not_exists: bool,
    ) -> SqlResult<bool> {
        if self.stored_name(name).is_some() {
            let exists = SqlError::table_exists(&name.table);
            if !if_not_exists {
                return Err(exists);
            }
            self.context.session.lock().warn(Level::Note, exists.code, exists.message);
            return Ok(false);
        }
        self.next_temporary += 1;
        let connection = self.context.session.lock().connection_id;
        let stored = format!("#sql{:x}-{connection}-{}", self.run, self.next_temporary);
        self.define_with(|definer| {
            definer.temporary = Some(stored.clone());
            definer.run(ddl)
        })?;
        self.plans = Plans::default();
        let key = (name.database.clone(), name.table.clone());
        self.context.session.lock().temporary.insert(key, stored);
        Ok(true)
    }

    /// DROP TABLE of tables of which some are temporary, or of temporary ones only. Returns those that are left to drop.
    pub(super) fn drop_temporary(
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
            self.context.session.lock().warn(Level::Note, unknown.code, unknown.message);
        }
        for name in own {
            self.doomed.extend(self.stored_name(&name));
            self.context.session.lock().temporary.remove(&(name.database, name.table));
            self.plans = Plans::default();
        }
        Ok(if only { Vec::new() } else { others })
    }

    /// Removes the dropped ones, once no transaction is open that may have written to them.
    pub(super) fn remove_doomed(&mut self) {
        if self.doomed.is_empty() || self.in_transaction() || !self.store.writable() {
            return;
        }
        let tables = std::mem::take(&mut self.doomed);
        let removed = self.define_with(|definer| {
            definer.run(&Ddl::DropTable { tables: tables.clone(), if_exists: true, temporary: false })
        });
        if removed.is_err() {
            self.doomed = tables;
        }
    }

    /// The session ends, perhaps because it was killed. What cannot be removed now is when this instance starts again.
    pub(super) fn drop_all_temporary(&mut self) {
        let left = std::mem::take(&mut self.context.session.lock().temporary);
        self.doomed.extend(left.into_iter().map(|((database, _), table)| TableName { database, table }));
        if !self.doomed.is_empty() {
            self.interrupt.clear();
            self.forget_transaction();
            self.remove_doomed();
        }
    }
}

/// What ALTER TABLE makes of a table's name.
fn new_name(actions: &[AlterAction]) -> Option<&TableName> {
    actions.iter().rev().find_map(|action| match action {
        AlterAction::RenameTable(to) => Some(to),
        _ => None,
    })
}
