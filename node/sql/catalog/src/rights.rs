//! The privileges that an account has with its active roles.

use std::collections::HashMap;

use node_sql_types::like::like_matches;

use crate::accounts::{Account, Grant, Level, Privileges, Who};
use crate::catalog::{Routine, TableDef};

type Names = (String, String);

/// What a session may do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    server: Privileges,
    databases: Vec<(String, Privileges)>,
    tables: HashMap<Names, Privileges>,
    columns: HashMap<Names, Vec<(String, Privileges)>>,
    routines: HashMap<(Names, bool), Privileges>,
    /// The roles that it has WITH ADMIN OPTION.
    administered: Vec<Who>,
}

impl Rights {
    /// Everything: for the instance itself.
    pub fn all() -> Rights {
        Rights { server: Privileges::ALL.and(Privileges::GRANT), ..Rights::default() }
    }
    /// Whether nothing has to be asked.
    pub fn is_all(&self) -> bool {
        self.server.has(Privileges::ALL.and(Privileges::GRANT))
    }
    /// Adds the grants of an account or role.
    pub(crate) fn add_account(&mut self, account: &Account) {
        account.grants.iter().for_each(|grant| self.add(grant));
        self.administered
            .extend(account.roles.iter().filter(|(_, admin)| *admin).map(|(role, _)| role.clone()));
    }
    /// Whether it may grant and revoke this role.
    pub fn administers(&self, role: &Who) -> bool {
        self.administered.contains(role)
    }
    fn add(&mut self, Grant { on, privileges }: &Grant) {
        let place = match on {
            Level::Server => &mut self.server,
            Level::Database(database) => match self.databases.iter().position(|(known, _)| known == database)
            {
                Some(at) => &mut self.databases[at].1,
                None => {
                    self.databases.push((database.clone(), *privileges));
                    return;
                }
            },
            Level::Table(database, table) => {
                self.tables.entry((database.clone(), table.clone())).or_default()
            }
            Level::Column(database, table, column) => {
                let columns = self.columns.entry((database.clone(), table.clone())).or_default();
                columns.push((column.clone(), *privileges));
                return;
            }
            Level::Routine(database, name, function) => {
                self.routines.entry(((database.clone(), name.to_lowercase()), *function)).or_default()
            }
        };
        *place = place.and(*privileges);
    }
    pub fn on_server(&self) -> Privileges {
        self.server
    }
    /// Of several patterns that fit, the narrowest counts.
    pub fn on_database(&self, database: &str) -> Privileges {
        let narrow = |pattern: &str| pattern.find(['%', '_']).unwrap_or(usize::MAX);
        let fits = self
            .databases
            .iter()
            .filter(|(pattern, _)| pattern == database || like_matches(database, pattern, Some('\\'), None));
        let best = fits.max_by_key(|(pattern, _)| (pattern == database, narrow(pattern)));
        self.server.and(best.map_or(Privileges::NONE, |best| best.1))
    }
    /// On every database that a pattern matches. A grant's `_` does not cover a `%`.
    pub fn on_databases(&self, pattern: &str) -> Privileges {
        if !pattern.contains('%') || self.databases.iter().any(|(granted, _)| granted == pattern) {
            return self.on_database(pattern);
        }
        // Only a `%` matches a text that is longer than any name.
        self.on_database(&pattern.replace('%', &"\0".repeat(256)))
    }
    pub fn on_table(&self, database: &str, table: &str) -> Privileges {
        let own = self.tables.get(&(database.to_owned(), table.to_owned())).copied().unwrap_or_default();
        self.on_database(database).and(own)
    }
    pub fn on_column(&self, database: &str, table: &str, column: &str) -> Privileges {
        let own = self.columns.get(&(database.to_owned(), table.to_owned())).into_iter().flatten();
        let own = own.filter(|(name, _)| name.eq_ignore_ascii_case(column));
        own.fold(self.on_table(database, table), |all, (_, more)| all.and(*more))
    }
    /// On the table, or on any of its columns.
    pub fn on_some_column(&self, database: &str, table: &str) -> Privileges {
        let own = self.columns.get(&(database.to_owned(), table.to_owned())).into_iter().flatten();
        own.fold(self.on_table(database, table), |all, (_, more)| all.and(*more))
    }
    pub fn on_routine(&self, database: &str, name: &str, function: bool) -> Privileges {
        let key = ((database.to_owned(), name.to_lowercase()), function);
        self.on_database(database).and(self.routines.get(&key).copied().unwrap_or_default())
    }
    /// Whether there is a grant on the table itself or on one of its columns.
    pub fn has_table_grant(&self, database: &str, table: &str) -> bool {
        let names = (database.to_owned(), table.to_owned());
        self.tables.get(&names).is_some_and(|granted| !granted.is_empty())
            || self.columns.contains_key(&names)
    }
    /// Whether it has a privilege on the database or on an object in it, as USE requires.
    pub fn uses_database(&self, database: &str) -> bool {
        let any = Privileges::of_level('d');
        database == "information_schema"
            || self.on_database(database).has_any(any)
            || self.tables.iter().any(|(names, granted)| names.0 == database && granted.has_any(any))
            || self.columns.keys().any(|names| names.0 == database)
            || self.routines.iter().any(|((names, _), granted)| names.0 == database && !granted.is_empty())
    }
    /// The same, or GRANT OPTION on one of its tables, as SHOW TABLES requires.
    pub fn lists_tables(&self, database: &str) -> bool {
        self.uses_database(database)
            || self.tables.iter().any(|(names, granted)| names.0 == database && !granted.is_empty())
    }
    /// Whether SHOW DATABASES lists it.
    pub fn sees_database(&self, database: &str) -> bool {
        database == "performance_schema"
            || self.server.has(Privileges::SHOW_DATABASES)
            || self.lists_tables(database)
            || self.on_database(database).without(self.server).has(Privileges::GRANT)
    }
    /// Whether SHOW TABLES lists it. Some system tables are visible without a grant.
    pub fn sees_table(&self, database: &str, table: &str) -> bool {
        self.on_database(database).has_any(Privileges::of_level('t')) || self.has_table_grant(database, table)
    }
    /// Whether `account`, whose privileges these are, may read the query of a view.
    pub fn sees_view_definition(&self, account: &Who, table: &TableDef) -> bool {
        let granted = self.on_some_column(&table.database, &table.name);
        granted.has(Privileges::SELECT.and(Privileges::SHOW_VIEW))
            || table.view.as_ref().is_some_and(|view| Who::of_definer(&view.definer) == *account)
    }
    /// Whether `account` may see that a routine exists.
    pub fn sees_routine(&self, account: &Who, routine: &Routine) -> bool {
        let any = Privileges::EXECUTE.and(Privileges::ALTER_ROUTINE).and(Privileges::CREATE_ROUTINE);
        self.sees_routine_body(account, routine)
            || self.on_routine(&routine.database, &routine.name, routine.returns.is_some()).has_any(any)
    }
    /// Whether `account` may read a routine's body.
    pub fn sees_routine_body(&self, account: &Who, routine: &Routine) -> bool {
        self.server.has_any(Privileges::SELECT.and(Privileges::SHOW_ROUTINE))
            || Who::of_definer(&routine.definer) == *account
    }
}
