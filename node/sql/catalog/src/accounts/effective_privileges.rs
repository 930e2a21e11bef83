//! The effective privileges of an account with its active roles.

use std::collections::HashMap;

use node_sql_types::accounts::{AccountName, Grant, GrantLevel, Privileges};
use node_sql_types::like::like_matches;
use node_sql_types::schema::programs::Routine;
use node_tables::definition::TableDef;

use crate::accounts::Account;
use crate::accounts::builtin::master_user_privileges;

type QualifiedName = (String, String);

/// A session's privileges, merged from its account and active roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EffectivePrivileges {
    server: Privileges,
    /// The global privileges that [`Self::limited_as_on_aurora`] has removed.
    withheld: Privileges,
    databases: Vec<(String, Privileges)>,
    tables: HashMap<QualifiedName, Privileges>,
    columns: HashMap<QualifiedName, Vec<(String, Privileges)>>,
    routines: HashMap<(QualifiedName, bool), Privileges>,
    /// Roles granted WITH ADMIN OPTION.
    admin_roles: Vec<AccountName>,
}

impl EffectivePrivileges {
    /// Returns all privileges, for the instance's internal sessions.
    pub fn all() -> EffectivePrivileges {
        EffectivePrivileges {
            server: Privileges::ALL.union(Privileges::GRANT),
            ..EffectivePrivileges::default()
        }
    }
    /// Returns whether all global privileges are granted, so that no checks are needed.
    pub fn is_superuser(&self) -> bool {
        self.server.contains(Privileges::ALL.union(Privileges::GRANT))
    }
    /// Removes the global privileges that no user can have on Aurora. SYSTEM_USER stays, because the administrator
    /// needs it to manage its own account and objects.
    pub fn limited_as_on_aurora(&self) -> EffectivePrivileges {
        let withheld =
            self.server.without(master_user_privileges().upgraded().union(Privileges::SYSTEM_USER));
        EffectivePrivileges { server: self.server.without(withheld), withheld, ..self.clone() }
    }
    pub fn withheld(&self) -> Privileges {
        self.withheld
    }
    /// Adds the grants of an account or role.
    pub(crate) fn add_account(&mut self, account: &Account) {
        account.grants.iter().for_each(|grant| self.add(grant));
        self.server = self.server.upgraded();
        self.admin_roles
            .extend(account.roles.iter().filter(|(_, admin)| *admin).map(|(role, _)| role.clone()));
    }
    /// Returns whether the account may grant and revoke this role.
    pub fn has_admin_option(&self, role: &AccountName) -> bool {
        self.admin_roles.contains(role)
    }
    fn add(&mut self, Grant { on, privileges }: &Grant) {
        let entry = match on {
            GrantLevel::Server => &mut self.server,
            GrantLevel::Database(database) => {
                match self.databases.iter().position(|(known, _)| known == database) {
                    Some(at) => &mut self.databases[at].1,
                    None => {
                        self.databases.push((database.clone(), *privileges));
                        return;
                    }
                }
            }
            GrantLevel::Table(database, table) => {
                self.tables.entry((database.clone(), table.clone())).or_default()
            }
            GrantLevel::Column(database, table, column) => {
                let columns = self.columns.entry((database.clone(), table.clone())).or_default();
                columns.push((column.clone(), *privileges));
                return;
            }
            GrantLevel::Routine(database, name, function) => {
                self.routines.entry(((database.clone(), name.to_lowercase()), *function)).or_default()
            }
        };
        *entry = entry.union(*privileges);
    }
    pub fn global(&self) -> Privileges {
        self.server
    }
    /// Returns the privileges on a database. If several patterns match, the most specific one applies.
    pub fn on_database(&self, database: &str) -> Privileges {
        let specificity = |pattern: &str| pattern.find(['%', '_']).unwrap_or(usize::MAX);
        let matching = self
            .databases
            .iter()
            .filter(|(pattern, _)| pattern == database || like_matches(database, pattern, Some('\\'), None));
        let best = matching.max_by_key(|(pattern, _)| (pattern == database, specificity(pattern)));
        self.server.union(best.map_or(Privileges::NONE, |best| best.1))
    }
    /// Returns the privileges held on every database that a LIKE pattern matches. A `_` wildcard in a grant
    /// does not cover a `%` wildcard in the pattern.
    pub fn on_database_pattern(&self, pattern: &str) -> Privileges {
        if !pattern.contains('%') || self.databases.iter().any(|(granted, _)| granted == pattern) {
            return self.on_database(pattern);
        }
        // Replace each `%` with a string longer than any database name, which only a `%` in a grant can
        // match.
        self.on_database(&pattern.replace('%', &"\0".repeat(256)))
    }
    pub fn on_table(&self, database: &str, table: &str) -> Privileges {
        let own = self.tables.get(&(database.to_owned(), table.to_owned())).copied().unwrap_or_default();
        self.on_database(database).union(own)
    }
    pub fn on_column(&self, database: &str, table: &str, column: &str) -> Privileges {
        let own = self.columns.get(&(database.to_owned(), table.to_owned())).into_iter().flatten();
        let own = own.filter(|(name, _)| name.eq_ignore_ascii_case(column));
        own.fold(self.on_table(database, table), |all, (_, more)| all.union(*more))
    }
    /// Returns the privileges held on the table or on any of its columns.
    pub fn on_any_column(&self, database: &str, table: &str) -> Privileges {
        let own = self.columns.get(&(database.to_owned(), table.to_owned())).into_iter().flatten();
        own.fold(self.on_table(database, table), |all, (_, more)| all.union(*more))
    }
    pub fn on_routine(&self, database: &str, name: &str, function: bool) -> Privileges {
        let key = ((database.to_owned(), name.to_lowercase()), function);
        self.on_database(database).union(self.routines.get(&key).copied().unwrap_or_default())
    }
    /// Whether there is a grant on the table itself or on one of its columns.
    pub fn has_table_grant(&self, database: &str, table: &str) -> bool {
        let names = (database.to_owned(), table.to_owned());
        self.tables.get(&names).is_some_and(|granted| !granted.is_empty())
            || self.columns.contains_key(&names)
    }
    /// Returns whether the account has a privilege on the database or on an object in it, as USE requires.
    pub fn can_use_database(&self, database: &str) -> bool {
        let any = Privileges::valid_at_level('d');
        database == "information_schema"
            || self.on_database(database).intersects(any)
            || self.tables.iter().any(|(names, granted)| names.0 == database && granted.intersects(any))
            || self.columns.keys().any(|names| names.0 == database)
            || self.routines.iter().any(|((names, _), granted)| names.0 == database && !granted.is_empty())
    }
    /// Returns whether SHOW TABLES is allowed: the account can use the database or has GRANT OPTION on one of
    /// its tables.
    pub fn can_list_tables(&self, database: &str) -> bool {
        self.can_use_database(database)
            || self.tables.iter().any(|(names, granted)| names.0 == database && !granted.is_empty())
    }
    /// Returns whether SHOW DATABASES lists the database.
    pub fn can_see_database(&self, database: &str) -> bool {
        database == "performance_schema"
            || self.server.contains(Privileges::SHOW_DATABASES)
            || self.can_list_tables(database)
            || self.on_database(database).without(self.server).contains(Privileges::GRANT)
    }
    /// Returns whether SHOW TABLES lists the table. Some system tables are visible without a grant.
    pub fn can_see_table(&self, database: &str, table: &str) -> bool {
        self.on_database(database).intersects(Privileges::valid_at_level('t'))
            || self.has_table_grant(database, table)
    }
    /// Returns whether `account`, which holds these privileges, may read a view's query.
    pub fn can_see_view_definition(&self, account: &AccountName, table: &TableDef) -> bool {
        let granted = self.on_any_column(&table.database, &table.name);
        granted.contains(Privileges::SELECT.union(Privileges::SHOW_VIEW))
            || table.view.as_ref().is_some_and(|view| AccountName::from_definer(&view.definer) == *account)
    }
    /// Whether `account` may see that a routine exists.
    pub fn can_see_routine(&self, account: &AccountName, routine: &Routine) -> bool {
        let any = Privileges::EXECUTE.union(Privileges::ALTER_ROUTINE).union(Privileges::CREATE_ROUTINE);
        self.can_see_routine_body(account, routine)
            || self.on_routine(&routine.database, &routine.name, routine.returns.is_some()).intersects(any)
    }
    /// Whether `account` may read a routine's body.
    pub fn can_see_routine_body(&self, account: &AccountName, routine: &Routine) -> bool {
        self.server.intersects(Privileges::SELECT.union(Privileges::SHOW_ROUTINE))
            || AccountName::from_definer(&routine.definer) == *account
    }
}
