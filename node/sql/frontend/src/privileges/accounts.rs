//! Privilege checks for account management statements and DEFINER clauses.
#![deny(clippy::wildcard_enum_match_arm)]

use node_error_codes::ER_CANNOT_USER_REFERENCED_AS_DEFINER;
use node_sql_catalog::accounts::builtin::is_aurora_role;
use node_sql_parser::ast::{AccountChange, AccountSpec, QualifiedName};
use node_sql_parser::identifiers::canonical_database;
use node_sql_types::accounts::{AccountName, Grant, GrantLevel, Privileges};
use node_sql_types::error::{SqlError, SqlResult};

use super::Principal;
use crate::binder::Binder;

impl Principal {
    /// Requires CREATE USER, or this privilege on the database `mysql`, where MySQL stores accounts.
    fn require_account_admin(&self, on_mysql: Privileges) -> SqlResult<()> {
        self.require_on_database(on_mysql, "mysql").or_else(|_| self.require_global(Privileges::CREATE_USER))
    }

    /// Requires that the account hold GRANT OPTION and every privilege that it grants or revokes.
    fn require_grant_option(&self, Grant { on, privileges }: &Grant) -> SqlResult<()> {
        let required = privileges.union(Privileges::GRANT);
        let (granted, denied) = match on {
            GrantLevel::Server => (self.privileges.global(), SqlError::access_denied_error(&self.name)),
            GrantLevel::Database(pattern) if canonical_database(pattern) == "information_schema" => {
                return Err(self.database_denied_error(pattern));
            }
            GrantLevel::Database(pattern) => {
                (self.privileges.on_database_pattern(pattern), self.database_denied_error(pattern))
            }
            GrantLevel::Table(database, table) => {
                (self.privileges.on_table(database, table), self.table_denied_error("GRANT", table))
            }
            GrantLevel::Column(database, table, column) => {
                (self.privileges.on_column(database, table, column), self.table_denied_error("GRANT", table))
            }
            GrantLevel::Routine(database, name, function) => {
                return self.require_on_routine(required, database, name, *function);
            }
        };
        if granted.contains(required) { Ok(()) } else { Err(denied) }
    }
}

impl Binder<'_> {
    pub(super) fn authorize_accounts(&self, principal: &Principal, change: &AccountChange) -> SqlResult<()> {
        // Every account may change its own password, but not its plugin or anything else.
        let own_password = |account: &AccountSpec| {
            let AccountSpec { name, credential, current_password, old_password, .. } = account.clone();
            let is_allowed = match old_password {
                Some(_) => principal.require_global(Privileges::APPLICATION_PASSWORD_ADMIN).is_ok(),
                None => credential.is_some(),
            };
            name == principal.account
                && is_allowed
                && *account
                    == AccountSpec {
                        name,
                        credential,
                        current_password,
                        old_password,
                        ..AccountSpec::default()
                    }
        };
        let all = self.ctx.catalog.accounts()?;
        let changed: Vec<&AccountName> = match change {
            AccountChange::Create { accounts, role, .. } => {
                match role {
                    true => {
                        principal.require_global(Privileges::CREATE_USER.union(Privileges::CREATE_ROLE))?
                    }
                    false => principal.require_account_admin(Privileges::INSERT)?,
                }
                for account in accounts.iter().filter(|account| !account.default_roles.is_empty()) {
                    self.authorize_roles(principal, &account.default_roles)?;
                }
                let new = accounts
                    .iter()
                    .map(|account| &account.name)
                    .filter(|account_name| all.get(account_name).is_none());
                return self.check_no_orphaned_objects(
                    principal,
                    if *role { "CREATE ROLE" } else { "CREATE USER" },
                    new,
                );
            }
            AccountChange::Alter { accounts, .. } if accounts.iter().all(own_password) => Vec::new(),
            AccountChange::Alter { accounts, sets_password, .. } => {
                match sets_password {
                    true => principal.require_on_database(Privileges::UPDATE, "mysql")?,
                    false => principal.require_account_admin(Privileges::UPDATE)?,
                }
                accounts.iter().map(|account| &account.name).collect()
            }
            AccountChange::Drop { accounts, role, .. } => {
                // Dropping an account that can log in requires CREATE USER, even with DROP ROLE.
                let logs_in =
                    |account_name: &AccountName| all.get(account_name).is_some_and(|account| !account.locked);
                match role {
                    true if accounts.iter().any(logs_in) => {
                        principal.require_global(Privileges::CREATE_USER)?
                    }
                    true => principal.require_global(Privileges::CREATE_USER.union(Privileges::DROP_ROLE))?,
                    false => principal.require_account_admin(Privileges::DELETE)?,
                }
                let existing = accounts.iter().filter(|account_name| all.get(account_name).is_some());
                self.check_no_orphaned_objects(
                    principal,
                    if *role { "DROP ROLE" } else { "DROP USER" },
                    existing,
                )?;
                accounts.iter().collect()
            }
            AccountChange::Rename(pairs) => {
                principal.require_account_admin(Privileges::UPDATE)?;
                self.check_no_orphaned_objects(
                    principal,
                    "RENAME USER",
                    pairs.iter().flat_map(|(from, to)| [from, to]),
                )?;
                pairs.iter().map(|(from, _)| from).collect()
            }
            AccountChange::DefaultRoles { to, .. }
                if to.iter().all(|account_name| *account_name == principal.account) =>
            {
                Vec::new()
            }
            AccountChange::DefaultRoles { to: accounts, .. } | AccountChange::RevokeAll(accounts) => {
                principal.require_account_admin(Privileges::UPDATE)?;
                accounts.iter().collect()
            }
            AccountChange::Grant { grants, to: accounts }
            | AccountChange::Revoke { grants, from: accounts, .. } => {
                grants.iter().try_for_each(|grant| principal.require_grant_option(grant))?;
                accounts.iter().collect()
            }
            AccountChange::GrantRoles { roles, to: accounts, .. }
            | AccountChange::RevokeRoles { roles, from: accounts } => {
                self.authorize_roles(principal, roles)?;
                accounts.iter().collect()
            }
        };
        // Otherwise CREATE USER would be enough to unlock `rds_superuser_role` and log in with it.
        if changed.iter().any(|account_name| is_aurora_role(account_name)) {
            principal.require_global(Privileges::SYSTEM_USER)?;
        }
        changed
            .into_iter()
            .try_for_each(|account_name| self.authorize_system_user_change(principal, account_name))
    }

    /// To hand out the privileges of one of Aurora's roles, an account needs those privileges with GRANT OPTION,
    /// or the role's ADMIN OPTION. The roles exist in every cluster, so ROLE_ADMIN or SET_USER_ID alone would
    /// otherwise lead to almost every privilege.
    fn authorize_aurora_role_use(&self, principal: &Principal, role: &AccountName) -> SqlResult<()> {
        if !is_aurora_role(role) || principal.privileges.has_admin_option(role) {
            return Ok(());
        }
        let privileges = self.ctx.catalog.effective_privileges(role, &[])?.global();
        if privileges.is_empty() {
            return Ok(());
        }
        principal.require_grant_option(&Grant { on: GrantLevel::Server, privileges })
    }

    /// Granting or revoking a role requires its ADMIN OPTION, or ROLE_ADMIN.
    fn authorize_roles(&self, principal: &Principal, roles: &[AccountName]) -> SqlResult<()> {
        if !roles.iter().all(|role| principal.privileges.has_admin_option(role)) {
            principal.require_global(Privileges::SUPER.union(Privileges::ROLE_ADMIN))?;
        }
        roles.iter().try_for_each(|role| self.authorize_aurora_role_use(principal, role))?;
        roles.iter().try_for_each(|role| self.authorize_system_user_change(principal, role))
    }

    /// Only an account with SYSTEM_USER may change another that has it, directly or through a role.
    fn authorize_system_user_change(
        &self,
        principal: &Principal,
        account_name: &AccountName,
    ) -> SqlResult<()> {
        if principal.privileges.global().contains(Privileges::SYSTEM_USER)
            || !self.ctx.catalog.accounts()?.is_system_user(account_name)
        {
            return Ok(());
        }
        principal.require_global(Privileges::SYSTEM_USER)
    }

    /// Requires SYSTEM_USER to change a view or stored program whose definer has that privilege.
    pub(super) fn authorize_definer_object_change(
        &self,
        principal: &Principal,
        definer: Option<&str>,
    ) -> SqlResult<()> {
        definer.map_or(Ok(()), |definer| {
            self.authorize_system_user_change(principal, &AccountName::from_definer(definer))
        })
    }

    /// Requires SET_USER_ID, or the privilege that replaces it in MySQL 8.4.
    fn authorize_definer(&self, principal: &Principal, in_8_4: Privileges) -> SqlResult<()> {
        let required = if self.engine_version().is_8_4() { in_8_4 } else { Privileges::SET_USER_ID };
        principal.require_global(Privileges::SUPER.union(required))
    }

    /// Requires SET_USER_ID to drop, rename or create an account that is named as the DEFINER of views or
    /// stored programs, because that would orphan those objects or adopt orphaned ones.
    fn check_no_orphaned_objects<'w>(
        &self,
        principal: &Principal,
        operation: &str,
        mut accounts: impl Iterator<Item = &'w AccountName>,
    ) -> SqlResult<()> {
        if self.authorize_definer(principal, Privileges::ALLOW_NONEXISTENT_DEFINER).is_ok() {
            return Ok(());
        }
        let definers = self.ctx.catalog.definers()?;
        match accounts.find_map(|account_name| Some((account_name, definers.get(account_name)?))) {
            Some((account_name, kind)) => {
                let account_name = account_name.grantee();
                let reason = format!("as it is referenced as a definer account in {kind}");
                Err(SqlError::new(
                    ER_CANNOT_USER_REFERENCED_AS_DEFINER,
                    format!("Operation {operation} failed for {account_name} {reason}."),
                ))
            }
            None => Ok(()),
        }
    }

    /// Returns the `user@host` definer of a new view or stored program. Naming another account requires
    /// SET_USER_ID.
    pub(crate) fn resolve_definer(&self, requested: Option<AccountName>) -> SqlResult<String> {
        let principal = self.current_principal()?;
        let Some(requested) = requested.filter(|requested| *requested != principal.account) else {
            return Ok(principal.account.to_string());
        };
        self.authorize_definer(&principal, Privileges::SET_ANY_DEFINER)?;
        if self.ctx.catalog.accounts()?.get(&requested).is_none() {
            self.authorize_definer(&principal, Privileges::ALLOW_NONEXISTENT_DEFINER)?;
        }
        self.authorize_system_user_change(&principal, &requested)?;
        self.authorize_aurora_role_use(&principal, &requested)?;
        Ok(requested.to_string())
    }

    /// Requires GRANT OPTION on a table before name resolution can reveal whether the table or a column
    /// exists.
    pub(super) fn check_grant_target_visible(
        &self,
        routine: Option<bool>,
        on: &QualifiedName,
    ) -> SqlResult<()> {
        if routine.is_some() || on.name.is_empty() || on.database.as_deref() == Some("") {
            return Ok(());
        }
        let (principal, database) =
            (self.current_principal()?, self.resolve_database(on.database.as_deref())?);
        let allowed = principal.privileges.on_table(&database, &on.name).contains(Privileges::GRANT);
        if allowed { Ok(()) } else { Err(principal.table_denied_error("GRANT", &on.name)) }
    }

    /// Resolves the privilege list and object of GRANT or REVOKE into individual grants. REVOKE accepts
    /// a table or column that has been dropped.
    pub(crate) fn resolve_grants(
        &self,
        privileges: Vec<(Option<Privileges>, Vec<String>)>,
        routine: Option<bool>,
        on: &QualifiedName,
        option: bool,
        is_revoke: bool,
    ) -> SqlResult<Vec<Grant>> {
        let database = || self.resolve_database(on.database.as_deref());
        let level = match (routine, on.database.as_deref(), on.name.as_str()) {
            (Some(function), ..) => GrantLevel::Routine(database()?, on.name.clone(), function),
            (None, Some(""), "") => GrantLevel::Server,
            (None, Some(""), _) => return Err(SqlError::syntax(&on.name, 1)),
            (None, _, "") => GrantLevel::Database(database()?),
            (None, ..) => GrantLevel::Table(database()?, on.name.clone()),
        };
        let possible = Privileges::valid_at_level(level.code()).union(Privileges::GRANT);
        let mut level_privileges = if option { Privileges::GRANT } else { Privileges::NONE };
        let mut grants = Vec::new();
        for (privilege, columns) in privileges {
            let privilege = privilege.unwrap_or_else(|| Privileges::valid_at_level(level.code()));
            if !possible.contains(privilege) {
                return Err(match &level {
                    GrantLevel::Database(_) => SqlError::wrong_usage("DB GRANT", "GLOBAL PRIVILEGES"),
                    GrantLevel::Server
                    | GrantLevel::Table(..)
                    | GrantLevel::Column(..)
                    | GrantLevel::Routine(..) => SqlError::illegal_grant_for_table(),
                });
            }
            if columns.is_empty() {
                level_privileges = level_privileges.union(privilege);
            }
            for column in columns {
                let (GrantLevel::Table(database, table), true) =
                    (&level, Privileges::valid_at_level('c').contains(privilege))
                else {
                    return Err(SqlError::wrong_usage("COLUMN GRANT", "GLOBAL PRIVILEGES"));
                };
                let found = self.ctx.catalog.table(database, table)?;
                if !is_revoke && found.is_some_and(|found| found.column(&column).is_none()) {
                    return Err(SqlError::unknown_column(&column, table));
                }
                let on = GrantLevel::Column(database.clone(), table.clone(), column);
                grants.push(Grant { on, privileges: privilege });
            }
        }
        if let GrantLevel::Table(database, table) = &level
            && !is_revoke
            && !level_privileges.contains(Privileges::CREATE)
            && self.ctx.catalog.table(database, table)?.is_none()
        {
            return Err(SqlError::no_such_table(database, table));
        }
        if !level_privileges.is_empty() || grants.is_empty() {
            grants.push(Grant { on: level, privileges: level_privileges });
        }
        Ok(grants)
    }
}
