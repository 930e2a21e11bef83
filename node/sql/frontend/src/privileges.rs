//! Privilege checks. They run during translation, so a cached plan needs no further check: GRANT and REVOKE
//! change the catalog version, which invalidates every plan.
//!
//! Nothing is allowed by default. `statements` and `accounts` list what each kind of statement requires, in
//! matches without a wildcard arm. `access` checks every table, column and function that a statement uses,
//! directly or through views. `system_tables/privileges.txt` lists what each system table requires.
//! `tests/compat/privileges` compares the results with MySQL.

mod access_tracking;
mod accounts;
mod statements;
mod templates;
mod variables;

use std::sync::Arc;

use node_sql_catalog::accounts::{Account, EffectivePrivileges};
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;

use crate::binder::Binder;
use crate::system_tables;

pub(crate) use access_tracking::{AccessedObjects, ColumnSource, TableUsage};
pub use variables::can_inject_faults;

/// The account whose privileges a statement, or the query of a view, runs with.
#[derive(Clone)]
pub(crate) struct Principal {
    account: AccountName,
    privileges: Arc<EffectivePrivileges>,
    /// The account as it appears in error messages: `'bob'@'localhost'`.
    name: String,
}

impl Principal {
    fn table_denied_error(&self, command: &str, table: &str) -> SqlError {
        SqlError::command_denied(command, &self.name, table)
    }

    fn database_denied_error(&self, database: &str) -> SqlError {
        SqlError::database_denied(&self.name, database)
    }

    /// Requires any one of these global privileges.
    fn require_global(&self, any: Privileges) -> SqlResult<()> {
        if self.privileges.global().intersects(any) {
            return Ok(());
        }
        let names: Vec<&str> = any.names().collect();
        Err(SqlError::specific_access_denied_error(names.join(" or ")))
    }

    fn require_on_database(&self, privilege: Privileges, database: &str) -> SqlResult<()> {
        let allowed = self.privileges.on_database(database).contains(privilege);
        if allowed { Ok(()) } else { Err(self.database_denied_error(database)) }
    }

    /// Requires some privilege on the database or on an object in it.
    fn require_any_in_database(&self, database: &str) -> SqlResult<()> {
        if self.privileges.can_use_database(database) {
            Ok(())
        } else {
            Err(self.database_denied_error(database))
        }
    }

    fn require_list_tables(&self, database: &str) -> SqlResult<()> {
        if self.privileges.can_list_tables(database) {
            Ok(())
        } else {
            Err(self.database_denied_error(database))
        }
    }

    /// Requires all of these privileges on the whole table.
    fn require_on_table(&self, privileges: Privileges, name: &TableName) -> SqlResult<()> {
        let name = canonical_table_name(name);
        self.require_granted(privileges, self.privileges.on_table(&name.database, &name.table), &name.table)
    }

    /// Requires each of these privileges on the table or on at least one of its columns.
    fn require_on_any_column(&self, privileges: Privileges, name: &TableName) -> SqlResult<()> {
        let name = canonical_table_name(name);
        self.require_granted(
            privileges,
            self.privileges.on_any_column(&name.database, &name.table),
            &name.table,
        )
    }

    fn require_granted(&self, required: Privileges, granted: Privileges, table: &str) -> SqlResult<()> {
        if granted.contains(required) {
            return Ok(());
        }
        let missing: Vec<&str> = required.without(granted).names().collect();
        Err(self.table_denied_error(&missing.join(", "), table))
    }

    /// SHOW COLUMNS, SHOW INDEX and CHECK TABLE require SELECT on the database, or any grant on the table itself.
    fn require_inspect_table(&self, name: &TableName) -> SqlResult<()> {
        let TableName { database, table } = &canonical_table_name(name);
        let allowed = system_tables::is_public(database, table)
            || self.privileges.on_database(database).contains(Privileges::SELECT)
            || self.privileges.has_table_grant(database, table);
        if allowed { Ok(()) } else { Err(self.table_denied_error("SELECT", table)) }
    }

    fn require_on_routine(
        &self,
        privilege: Privileges,
        database: &str,
        name: &str,
        function: bool,
    ) -> SqlResult<()> {
        if self.privileges.on_routine(database, name, function).contains(privilege) {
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

/// Returns the name under which a table's grants are stored. This differs for system tables, whose lookup is
/// case-insensitive.
fn canonical_table_name(name: &TableName) -> TableName {
    system_tables::table(&name.database, &name.table).map_or_else(|| name.clone(), |table| table.table_name())
}

impl Binder<'_> {
    /// Returns the session's account, or the definer of the stored program or view being translated.
    fn current_principal(&self) -> SqlResult<Principal> {
        if let Some(definer) = &self.mode().definer {
            return self.definer_principal(definer);
        }
        let session = self.ctx.session;
        let privileges = self.ctx.catalog.effective_privileges(&session.account, &session.roles)?;
        Ok(Principal {
            account: session.account.clone(),
            privileges,
            name: session.account_name_for_errors(),
        })
    }

    /// Returns a definer as a principal, with its default roles active.
    fn definer_principal(&self, definer: &AccountName) -> SqlResult<Principal> {
        let accounts = self.ctx.catalog.accounts()?;
        let Some(Account { default_roles, .. }) = accounts.get(definer) else {
            return Err(SqlError::unknown_definer(definer.grantee()));
        };
        let privileges = self.ctx.catalog.effective_privileges(definer, default_roles)?;
        Ok(Principal { account: definer.clone(), privileges, name: definer.grantee() })
    }

    /// Rejects a table on which the account has no privilege, before another error can reveal its columns or
    /// whether it exists.
    pub(crate) fn require_any_table_privilege(
        &self,
        command: &str,
        database: &str,
        table: &str,
    ) -> SqlResult<()> {
        if self.mode().view_depth > 0
            || self.output.accesses.is_recording_disabled()
            || self.is_temporary(database, table)
        {
            return Ok(());
        }
        let principal = self.current_principal()?;
        if principal.privileges.is_superuser() || system_tables::is_public(database, table) {
            return Ok(());
        }
        let name =
            canonical_table_name(&TableName { database: database.to_owned(), table: table.to_owned() });
        match principal.privileges.can_see_table(&name.database, &name.table) {
            true => Ok(()),
            false => Err(principal.table_denied_error(command, table)),
        }
    }

    /// Requires EXECUTE on a stored function, before another error can reveal whether it exists.
    pub(crate) fn check_function_visible(&self, database: &str, name: &str) -> SqlResult<()> {
        match self.mode().view_depth > 0 || self.output.accesses.is_recording_disabled() {
            true => Ok(()),
            false => self.current_principal()?.require_on_routine(Privileges::EXECUTE, database, name, true),
        }
    }

    /// Returns whether the table is one of the session's temporary tables, which need no privileges.
    fn is_temporary(&self, database: &str, table: &str) -> bool {
        let own = &self.ctx.session.temporary_tables;
        !own.is_empty()
            && own.contains_key(&(database.to_owned(), table.to_owned()))
            && system_tables::table(database, table).is_none()
    }
}
