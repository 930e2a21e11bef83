//! Whether a statement is allowed. This is decided during translation, so a cached plan needs no further check: GRANT and
//! REVOKE change the catalog's version, which invalidates every plan.
//!
//! Nothing is allowed by default. `statements` and `accounts` name what each kind of statement requires, in matches without a
//! wildcard arm. `access` checks every table, column and function that a statement uses, directly or through views.
//! `system_tables/privileges.txt` names what each system table requires. `compat/privileges` compares all of it with MySQL.

mod access;
mod accounts;
mod statements;
mod variables;

use std::sync::Arc;

use node_sql_catalog::accounts::{Account, Privileges, Rights, Who};
use node_sql_catalog::plan::TableName;
use node_sql_types::error::{SqlError, SqlResult};

use crate::binder::Binder;
use crate::system_tables;
pub(crate) use access::{Accesses, ColumnSource, Usage};

/// The account whose privileges a statement, or the query of a view, runs with.
#[derive(Clone)]
pub(crate) struct Actor {
    account: Who,
    rights: Arc<Rights>,
    /// As errors name it: `'bob'@'localhost'`.
    name: String,
}

impl Actor {
    fn table_denied(&self, command: &str, table: &str) -> SqlError {
        SqlError::command_denied(command, &self.name, table)
    }

    fn database_denied(&self, database: &str) -> SqlError {
        SqlError::database_denied(&self.name, database)
    }

    /// Requires any one of these global privileges.
    fn server(&self, any: Privileges) -> SqlResult<()> {
        if self.rights.on_server().has_any(any) {
            return Ok(());
        }
        let names: Vec<&str> = any.names().collect();
        Err(SqlError::specific_access_denied_error(names.join(" or ")))
    }

    fn database(&self, privilege: Privileges, database: &str) -> SqlResult<()> {
        let allowed = self.rights.on_database(database).has(privilege);
        if allowed { Ok(()) } else { Err(self.database_denied(database)) }
    }

    /// Requires some privilege on the database or on an object in it.
    fn in_database(&self, database: &str) -> SqlResult<()> {
        if self.rights.uses_database(database) { Ok(()) } else { Err(self.database_denied(database)) }
    }

    fn list_tables(&self, database: &str) -> SqlResult<()> {
        if self.rights.lists_tables(database) { Ok(()) } else { Err(self.database_denied(database)) }
    }

    /// Requires all of these privileges on the whole table.
    fn table(&self, privileges: Privileges, name: &TableName) -> SqlResult<()> {
        let name = defined_name(name);
        self.refuse_missing(privileges, self.rights.on_table(&name.database, &name.table), &name.table)
    }

    /// Requires each of these privileges on the table or on at least one of its columns.
    fn some_column(&self, privileges: Privileges, name: &TableName) -> SqlResult<()> {
        let name = defined_name(name);
        self.refuse_missing(privileges, self.rights.on_some_column(&name.database, &name.table), &name.table)
    }

    fn refuse_missing(&self, required: Privileges, granted: Privileges, table: &str) -> SqlResult<()> {
        if granted.has(required) {
            return Ok(());
        }
        let missing: Vec<&str> = required.without(granted).names().collect();
        Err(self.table_denied(&missing.join(", "), table))
    }

    /// SHOW COLUMNS, SHOW INDEX and CHECK TABLE require SELECT on the database, or any grant on the table itself.
    fn inspect(&self, name: &TableName) -> SqlResult<()> {
        let TableName { database, table } = &defined_name(name);
        let allowed = system_tables::is_public(database, table)
            || self.rights.on_database(database).has(Privileges::SELECT)
            || self.rights.has_table_grant(database, table);
        if allowed { Ok(()) } else { Err(self.table_denied("SELECT", table)) }
    }

    fn routine(&self, privilege: Privileges, database: &str, name: &str, function: bool) -> SqlResult<()> {
        if self.rights.on_routine(database, name, function).has(privilege) {
            return Ok(());
        }
        let command = match privilege {
            Privileges::EXECUTE => "execute",
            Privileges::ALTER_ROUTINE => "alter routine",
            _ => "grant",
        };
        Err(SqlError::procaccess_denied_error(command, &self.name, database, name))
    }
}

/// System tables are found in any letter case, but grants apply to the name that they are defined with.
fn defined_name(name: &TableName) -> TableName {
    system_tables::table(&name.database, &name.table)
        .map_or_else(|| name.clone(), |table| TableName::of(&table))
}

impl Binder<'_> {
    /// The session's account, or the definer of the program or view that is being translated.
    fn actor(&self) -> SqlResult<Actor> {
        if let Some(definer) = &self.definer {
            return self.definer_actor(definer);
        }
        let session = self.ctx.session;
        let rights = self.ctx.catalog.rights(&session.account, &session.roles)?;
        Ok(Actor { account: session.account.clone(), rights, name: session.who() })
    }

    /// A definer has its default roles.
    fn definer_actor(&self, definer: &Who) -> SqlResult<Actor> {
        let accounts = self.ctx.catalog.accounts()?;
        let Some(Account { default_roles, .. }) = accounts.get(definer) else {
            return Err(SqlError::unknown_definer(definer.grantee()));
        };
        let rights = self.ctx.catalog.rights(definer, default_roles)?;
        Ok(Actor { account: definer.clone(), rights, name: definer.grantee() })
    }

    /// Refuses a table on which the account has no privilege, before any other error reveals its columns or its absence.
    pub(crate) fn refuse_hidden_table(&self, command: &str, database: &str, table: &str) -> SqlResult<()> {
        if self.view_depth > 0 || self.accesses.is_muted() || self.is_temporary(database, table) {
            return Ok(());
        }
        let actor = self.actor()?;
        if actor.rights.is_all() || system_tables::is_public(database, table) {
            return Ok(());
        }
        let name = defined_name(&TableName { database: database.to_owned(), table: table.to_owned() });
        match actor.rights.sees_table(&name.database, &name.table) {
            true => Ok(()),
            false => Err(actor.table_denied(command, table)),
        }
    }

    /// The same for a stored function, whether or not it exists.
    pub(crate) fn refuse_hidden_function(&self, database: &str, name: &str) -> SqlResult<()> {
        match self.view_depth > 0 || self.accesses.is_muted() {
            true => Ok(()),
            false => self.actor()?.routine(Privileges::EXECUTE, database, name, true),
        }
    }

    /// A session needs no privilege on its own temporary tables.
    fn is_temporary(&self, database: &str, table: &str) -> bool {
        let own = &self.ctx.session.temporary;
        !own.is_empty()
            && own.contains_key(&(database.to_owned(), table.to_owned()))
            && system_tables::table(database, table).is_none()
    }
}
