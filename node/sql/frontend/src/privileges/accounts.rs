//! What CREATE USER, GRANT and similar statements require, and which definers an account may name.
#![deny(clippy::wildcard_enum_match_arm)]

use node_sql_catalog::accounts::{Grant, Level, Privileges, Who};
use node_sql_catalog::plan::{AccountChange, AccountSpec};
use node_sql_types::error::{SqlError, SqlResult};

use super::Actor;
use crate::ast::Name;
use crate::binder::{Binder, canonical_database};

impl Actor {
    /// Requires CREATE USER, or this privilege on the database `mysql`, where MySQL stores accounts.
    fn administer(&self, on_mysql: Privileges) -> SqlResult<()> {
        self.database(on_mysql, "mysql").or_else(|_| self.server(Privileges::CREATE_USER))
    }

    /// Requires the privileges themselves and GRANT OPTION.
    fn grant(&self, Grant { on, privileges }: &Grant) -> SqlResult<()> {
        let required = privileges.and(Privileges::GRANT);
        let (granted, denied) = match on {
            Level::Server => (self.rights.on_server(), SqlError::access_denied_error(&self.name)),
            Level::Database(pattern) if canonical_database(pattern) == "information_schema" => {
                return Err(self.database_denied(pattern));
            }
            Level::Database(pattern) => (self.rights.on_databases(pattern), self.database_denied(pattern)),
            Level::Table(database, table) => {
                (self.rights.on_table(database, table), self.table_denied("GRANT", table))
            }
            Level::Column(database, table, column) => {
                (self.rights.on_column(database, table, column), self.table_denied("GRANT", table))
            }
            Level::Routine(database, name, function) => {
                return self.routine(required, database, name, *function);
            }
        };
        if granted.has(required) { Ok(()) } else { Err(denied) }
    }
}

impl Binder<'_> {
    pub(super) fn authorize_accounts(&self, actor: &Actor, change: &AccountChange) -> SqlResult<()> {
        // Every account may change its own password, but not its plugin or anything else.
        let own_password = |account: &AccountSpec| {
            let AccountSpec { who, credential, replaces, .. } = account.clone();
            who == actor.account
                && credential.is_some()
                && *account == AccountSpec { who, credential, replaces, ..AccountSpec::default() }
        };
        let all = self.ctx.catalog.accounts()?;
        let changed: Vec<&Who> = match change {
            AccountChange::Create { accounts, role, .. } => {
                match role {
                    true => actor.server(Privileges::CREATE_USER.and(Privileges::CREATE_ROLE))?,
                    false => actor.administer(Privileges::INSERT)?,
                }
                for account in accounts.iter().filter(|account| !account.default_roles.is_empty()) {
                    self.authorize_roles(actor, &account.default_roles)?;
                }
                let new = accounts.iter().map(|account| &account.who).filter(|who| all.get(who).is_none());
                return self.refuse_definers(actor, if *role { "CREATE ROLE" } else { "CREATE USER" }, new);
            }
            AccountChange::Alter { accounts, .. } if accounts.iter().all(own_password) => Vec::new(),
            AccountChange::Alter { accounts, sets_password, .. } => {
                match sets_password {
                    true => actor.database(Privileges::UPDATE, "mysql")?,
                    false => actor.administer(Privileges::UPDATE)?,
                }
                accounts.iter().map(|account| &account.who).collect()
            }
            AccountChange::Drop { accounts, role, .. } => {
                // An account that can log in is no mere role.
                let logs_in = |who: &Who| all.get(who).is_some_and(|account| !account.locked);
                match role {
                    true if accounts.iter().any(logs_in) => actor.server(Privileges::CREATE_USER)?,
                    true => actor.server(Privileges::CREATE_USER.and(Privileges::DROP_ROLE))?,
                    false => actor.administer(Privileges::DELETE)?,
                }
                let existing = accounts.iter().filter(|who| all.get(who).is_some());
                self.refuse_definers(actor, if *role { "DROP ROLE" } else { "DROP USER" }, existing)?;
                accounts.iter().collect()
            }
            AccountChange::Rename(pairs) => {
                actor.administer(Privileges::UPDATE)?;
                self.refuse_definers(actor, "RENAME USER", pairs.iter().flat_map(|(from, to)| [from, to]))?;
                pairs.iter().map(|(from, _)| from).collect()
            }
            AccountChange::DefaultRoles { to, .. } if to.iter().all(|who| *who == actor.account) => {
                Vec::new()
            }
            AccountChange::DefaultRoles { to: accounts, .. } | AccountChange::RevokeAll(accounts) => {
                actor.administer(Privileges::UPDATE)?;
                accounts.iter().collect()
            }
            AccountChange::Grant { grants, to: accounts }
            | AccountChange::Revoke { grants, from: accounts } => {
                grants.iter().try_for_each(|grant| actor.grant(grant))?;
                accounts.iter().collect()
            }
            AccountChange::GrantRoles { roles, to: accounts, .. }
            | AccountChange::RevokeRoles { roles, from: accounts } => {
                self.authorize_roles(actor, roles)?;
                accounts.iter().collect()
            }
        };
        changed.into_iter().try_for_each(|who| self.protect_system_user(actor, who))
    }

    /// Granting or revoking a role requires its ADMIN OPTION, or ROLE_ADMIN.
    fn authorize_roles(&self, actor: &Actor, roles: &[Who]) -> SqlResult<()> {
        if !roles.iter().all(|role| actor.rights.administers(role)) {
            actor.server(Privileges::SUPER.and(Privileges::ROLE_ADMIN))?;
        }
        roles.iter().try_for_each(|role| self.protect_system_user(actor, role))
    }

    /// Only an account with SYSTEM_USER may change another that has it, directly or through a role.
    fn protect_system_user(&self, actor: &Actor, who: &Who) -> SqlResult<()> {
        if actor.rights.on_server().has(Privileges::SYSTEM_USER)
            || !self.ctx.catalog.accounts()?.is_system_user(who)
        {
            return Ok(());
        }
        actor.server(Privileges::SYSTEM_USER)
    }

    /// The same applies to the views and programs that such an account defines.
    pub(super) fn protect_definer(&self, actor: &Actor, definer: Option<&str>) -> SqlResult<()> {
        definer.map_or(Ok(()), |definer| self.protect_system_user(actor, &Who::of_definer(definer)))
    }

    /// Without SET_USER_ID, an account may neither orphan views and programs nor adopt orphaned ones.
    fn refuse_definers<'w>(
        &self,
        actor: &Actor,
        operation: &str,
        mut accounts: impl Iterator<Item = &'w Who>,
    ) -> SqlResult<()> {
        if actor.server(Privileges::SUPER.and(Privileges::SET_USER_ID)).is_ok() {
            return Ok(());
        }
        let definers = self.ctx.catalog.definers()?;
        match accounts.find_map(|who| Some((who, definers.get(who)?))) {
            Some((who, kind)) => {
                let who = who.grantee();
                let why = format!("as it is referenced as a definer account in {kind}");
                Err(SqlError::new(4006, format!("Operation {operation} failed for {who} {why}.")))
            }
            None => Ok(()),
        }
    }

    /// `user@host` of the definer of a new view or program. Naming another account requires SET_USER_ID.
    pub(crate) fn definer_of(&self, given: Option<Who>) -> SqlResult<String> {
        let actor = self.actor()?;
        let Some(given) = given.filter(|given| *given != actor.account) else {
            return Ok(actor.account.to_string());
        };
        actor.server(Privileges::SUPER.and(Privileges::SET_USER_ID))?;
        self.protect_system_user(&actor, &given)?;
        Ok(given.to_string())
    }

    /// GRANT must not reveal whether a hidden table or column exists.
    pub(super) fn refuse_hidden_grant(&self, routine: Option<bool>, on: &Name) -> SqlResult<()> {
        if routine.is_some() || on.name.is_empty() || on.database.as_deref() == Some("") {
            return Ok(());
        }
        let (actor, database) = (self.actor()?, self.database_of(on.database.as_deref())?);
        let allowed = actor.rights.on_table(&database, &on.name).has(Privileges::GRANT);
        if allowed { Ok(()) } else { Err(actor.table_denied("GRANT", &on.name)) }
    }

    /// What GRANT and REVOKE are about.
    pub(crate) fn grants(
        &self,
        privileges: Vec<(Option<Privileges>, Vec<String>)>,
        routine: Option<bool>,
        on: &Name,
        option: bool,
    ) -> SqlResult<Vec<Grant>> {
        let database = || self.database_of(on.database.as_deref());
        let level = match (routine, on.database.as_deref(), on.name.as_str()) {
            (Some(function), ..) => Level::Routine(database()?, on.name.clone(), function),
            (None, Some(""), "") => Level::Server,
            (None, Some(""), _) => return Err(SqlError::syntax(&on.name, 1)),
            (None, _, "") => Level::Database(database()?),
            (None, ..) => Level::Table(database()?, on.name.clone()),
        };
        let possible = Privileges::of_level(level.letter()).and(Privileges::GRANT);
        let mut own = if option { Privileges::GRANT } else { Privileges::NONE };
        let mut grants = Vec::new();
        for (privilege, columns) in privileges {
            let privilege = privilege.unwrap_or_else(|| Privileges::of_level(level.letter()));
            if !possible.has(privilege) {
                return Err(match &level {
                    Level::Database(_) => SqlError::wrong_usage("DB GRANT", "GLOBAL PRIVILEGES"),
                    Level::Server | Level::Table(..) | Level::Column(..) | Level::Routine(..) => {
                        SqlError::illegal_grant_for_table()
                    }
                });
            }
            if columns.is_empty() {
                own = own.and(privilege);
            }
            for column in columns {
                let (Level::Table(database, table), true) =
                    (&level, Privileges::of_level('c').has(privilege))
                else {
                    return Err(SqlError::wrong_usage("COLUMN GRANT", "GLOBAL PRIVILEGES"));
                };
                let found = self.ctx.catalog.table(database, table)?;
                if found.is_some_and(|found| found.column(&column).is_none()) {
                    return Err(SqlError::unknown_column(&column, table));
                }
                let on = Level::Column(database.clone(), table.clone(), column);
                grants.push(Grant { on, privileges: privilege });
            }
        }
        if let Level::Table(database, table) = &level
            && !own.has(Privileges::CREATE)
            && self.ctx.catalog.table(database, table)?.is_none()
        {
            return Err(SqlError::no_such_table(database, table));
        }
        if !own.is_empty() || grants.is_empty() {
            grants.push(Grant { on: level, privileges: own });
        }
        Ok(grants)
    }
}
