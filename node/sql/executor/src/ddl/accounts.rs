//! Account management statements such as CREATE USER and GRANT. Each account is a catalog row.

use node_error_codes::{
    ER_AUTHENTICATION_POLICY_MISMATCH, ER_CANNOT_USER, ER_CANT_CREATE_USER_WITH_GRANT,
    ER_CURRENT_PASSWORD_CANNOT_BE_RETAINED, ER_MISSING_CURRENT_PASSWORD, ER_NONEXISTING_GRANT,
    ER_NONEXISTING_PROC_GRANT, ER_NONEXISTING_TABLE_GRANT, ER_PASSWORD_CANNOT_BE_RETAINED_ON_PLUGIN_CHANGE,
    ER_PASSWORD_NO_MATCH, ER_REVOKE_GRANTS, ER_ROLE_GRANTED_TO_ITSELF, ER_ROLE_NOT_GRANTED,
    ER_SECOND_PASSWORD_CANNOT_BE_EMPTY, ER_UNKNOWN_AUTHID, ER_USER_ALREADY_EXISTS, ER_USER_DOES_NOT_EXIST,
};
use node_sql_catalog::accounts::builtin::builtin_accounts;
use node_sql_catalog::accounts::{Account, Accounts};
use node_sql_parser::ast::{AccountChange, AccountPolicyOption, AccountSpec, OldPassword, RoleSelection};
use node_sql_parser::credentials::Credential;
use node_sql_types::accounts::{AccountName, Grant, GrantLevel, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::catalog_rows::{account_key, accounts_range, decode, encode, scan_all};

use super::DdlExecutor;

fn operation_failed_error(operation: &str, who: &[AccountName]) -> SqlError {
    let names: Vec<String> = who.iter().map(AccountName::grantee).collect();
    SqlError::new(ER_CANNOT_USER, format!("Operation {operation} failed for {}", names.join(",")))
}

/// Returns the error that an account statement failed for these accounts. If IF EXISTS or IF NOT EXISTS
/// tolerates the failure, returns a note for each account instead.
fn error_or_account_notes(
    operation: &str,
    who: &[AccountName],
    allowed: bool,
    note: impl Fn(&AccountName) -> SqlError,
) -> SqlResult<Vec<SqlError>> {
    match who.is_empty() || allowed {
        true => Ok(who.iter().map(note).collect()),
        false => Err(operation_failed_error(operation, who)),
    }
}

impl DdlExecutor<'_> {
    pub(super) fn change_accounts(&mut self, change: &AccountChange) -> SqlResult<()> {
        let notes = self.final_transaction(|definer, txn| definer.change_accounts_in_txn(txn, change))?;
        self.notes.extend(notes);
        Ok(())
    }

    /// Locks and returns an account. The administrator's account exists even without a catalog row.
    fn lock_account(&self, txn: &mut dyn StoreTxn, who: &AccountName) -> SqlResult<Option<Account>> {
        let row = txn.lock(&account_key(who), self.wait)?;
        let stored: Vec<Account> = row.as_deref().map(decode).transpose()?.into_iter().collect();
        Ok(Accounts::new(stored, self.administrator).get(who).cloned())
    }

    /// Returns whether the account is built in. A catalog row with the same name replaces a built-in account.
    fn is_builtin_account(&self, txn: &mut dyn StoreTxn, who: &AccountName) -> SqlResult<bool> {
        Ok(builtin_accounts().iter().any(|account| account.name == *who)
            && txn.lock(&account_key(who), self.wait)?.is_none())
    }

    fn put_account(&self, txn: &mut dyn StoreTxn, mut account: Account) -> SqlResult<()> {
        if account.name == self.administrator.name {
            account.configured_credential.clone_from(&self.administrator.configured_credential);
        }
        Ok(txn.put(account_key(&account.name), encode(1, &account)?)?)
    }

    /// Applies `change` to each account. All of them must exist.
    fn alter_accounts(
        &self,
        txn: &mut dyn StoreTxn,
        accounts: &[AccountName],
        missing: impl Fn(&AccountName) -> SqlError,
        mut change: impl FnMut(&mut Account) -> SqlResult<()>,
    ) -> SqlResult<()> {
        for who in accounts {
            let mut account = self.lock_account(txn, who)?.ok_or_else(|| missing(who))?;
            change(&mut account)?;
            self.put_account(txn, account)?;
        }
        Ok(())
    }

    /// Applies ALTER USER or SET PASSWORD, and returns the accounts that do not exist.
    fn apply_account_specs(
        &self,
        txn: &mut dyn StoreTxn,
        accounts: &[AccountSpec],
        sets_password: bool,
    ) -> SqlResult<Vec<AccountName>> {
        let mut missing = Vec::new();
        for spec in accounts {
            // The binary log has only the account's last password.
            if spec.old_password.is_some() && accounts.iter().filter(|it| it.name == spec.name).count() > 1 {
                return Err(SqlError::unsupported(
                    "a second password for an account that the statement names twice",
                ));
            }
            match self.lock_account(txn, &spec.name)? {
                Some(mut account) => {
                    apply_account_spec(&mut account, spec, self.now_seconds())?;
                    if spec.credential.is_some() && !sets_password {
                        self.check_authentication_policy(&account)?;
                    }
                    self.put_account(txn, account)?;
                }
                None => missing.push(spec.name.clone()),
            }
        }
        if sets_password && !missing.is_empty() {
            return Err(SqlError::new(ER_PASSWORD_NO_MATCH, "Can't find any matching row in the user table"));
        }
        Ok(missing)
    }

    /// Applies an account statement in `txn` and returns the notes to raise.
    fn change_accounts_in_txn(
        &self,
        txn: &mut dyn StoreTxn,
        change: &AccountChange,
    ) -> SqlResult<Vec<SqlError>> {
        let cannot_grant = |_: &AccountName| {
            SqlError::new(ER_CANT_CREATE_USER_WITH_GRANT, "You are not allowed to create a user with GRANT")
        };
        let unknown = |who: &AccountName| {
            SqlError::new(ER_UNKNOWN_AUTHID, format!("Unknown authorization ID {}", who.quoted()))
        };
        match change {
            AccountChange::Create { accounts, if_not_exists, role } => {
                let operation = if *role { "CREATE ROLE" } else { "CREATE USER" };
                let existing = self.create_accounts(txn, accounts)?;
                return error_or_account_notes(operation, &existing, *if_not_exists, |who| {
                    SqlError::new(
                        ER_USER_ALREADY_EXISTS,
                        format!("Authorization ID {} already exists.", who.grantee()),
                    )
                });
            }
            AccountChange::Alter { accounts, if_exists, sets_password } => {
                let missing = self.apply_account_specs(txn, accounts, *sets_password)?;
                return error_or_account_notes("ALTER USER", &missing, *if_exists, missing_account_error);
            }
            AccountChange::Drop { accounts, if_exists, role } => {
                let operation = if *role { "DROP ROLE" } else { "DROP USER" };
                let missing = self.drop_accounts(txn, accounts, operation)?;
                let notes = error_or_account_notes(operation, &missing, *if_exists, missing_account_error)?;
                self.update_role_references(txn, accounts, None)?;
                return Ok(notes);
            }
            AccountChange::Rename(pairs) => {
                for (from, to) in pairs {
                    self.rename_account(txn, from, to)?;
                }
            }
            AccountChange::Grant { grants, to } => self.alter_accounts(txn, to, cannot_grant, |account| {
                grants.iter().for_each(|grant| account.grant(&grant.on, grant.privileges));
                Ok(())
            })?,
            AccountChange::Revoke { grants, from, if_exists } => {
                let mut missing = self.revoke_grants(txn, grants, from)?;
                return if *if_exists || missing.is_empty() { Ok(missing) } else { Err(missing.remove(0)) };
            }
            AccountChange::RevokeAll(from) => {
                let missing = |_: &AccountName| {
                    SqlError::new(
                        ER_REVOKE_GRANTS,
                        "Can't revoke all privileges for one or more of the requested users",
                    )
                };
                self.alter_accounts(txn, from, missing, |account| {
                    account.grants.clear();
                    Ok(())
                })?;
            }
            AccountChange::GrantRoles { roles, to, admin } => {
                for role in roles {
                    self.lock_account(txn, role)?.ok_or_else(|| unknown(role))?;
                    self.reject_role_cycle(txn, role, to)?;
                }
                self.alter_accounts(txn, to, unknown, |account| {
                    for role in roles {
                        account.roles.retain(|(has, _)| has != role);
                        account.roles.push((role.clone(), *admin));
                    }
                    Ok(())
                })?;
            }
            AccountChange::RevokeRoles { roles, from } => {
                self.alter_accounts(txn, from, unknown, |account| {
                    account.roles.retain(|(has, _)| !roles.contains(has));
                    account.default_roles.retain(|has| !roles.contains(has));
                    Ok(())
                })?
            }
            AccountChange::DefaultRoles { roles, to } => {
                self.alter_accounts(txn, to, unknown, |account| {
                    account.default_roles = resolve_roles(roles, account)?;
                    Ok(())
                })?
            }
        }
        Ok(Vec::new())
    }

    /// Revokes the grants, and returns an error for each one that an account does not have.
    fn revoke_grants(
        &self,
        txn: &mut dyn StoreTxn,
        grants: &[Grant],
        from: &[AccountName],
    ) -> SqlResult<Vec<SqlError>> {
        let (unknown, mut missing) = (|who: &AccountName| missing_grant_error(who, None), Vec::new());
        self.alter_accounts(txn, from, unknown, |account| {
            for grant in grants {
                if !account.revoke(&grant.on, grant.privileges) && !matches!(grant.on, GrantLevel::Server) {
                    missing.push(missing_grant_error(&account.name, Some(grant)));
                }
            }
            Ok(())
        })?;
        Ok(missing)
    }

    /// Fails if one of the grantees is `role`, or is granted to it directly or indirectly.
    fn reject_role_cycle(
        &self,
        txn: &mut dyn StoreTxn,
        role: &AccountName,
        grantees: &[AccountName],
    ) -> SqlResult<()> {
        let (mut pending, mut seen) = (vec![role.clone()], Vec::new());
        while let Some(next) = pending.pop() {
            if grantees.contains(&next) {
                let (grantee, role) = (next.quoted(), role.quoted());
                return Err(SqlError::new(
                    ER_ROLE_GRANTED_TO_ITSELF,
                    format!(
                        "User account {grantee} is directly or indirectly granted to the role {role}. The GRANT would create a loop in the role graph."
                    ),
                ));
            }
            let nested = self.lock_account(txn, &next)?.unwrap_or_default().roles;
            seen.push(next);
            pending
                .extend(nested.into_iter().map(|(nested, _)| nested).filter(|nested| !seen.contains(nested)));
        }
        Ok(())
    }

    fn rename_account(&self, txn: &mut dyn StoreTxn, from: &AccountName, to: &AccountName) -> SqlResult<()> {
        let account = self.lock_account(txn, from)?;
        let taken = self.lock_account(txn, to)?.is_some() || *from == self.administrator.name;
        let is_builtin = self.is_builtin_account(txn, from)?;
        let Some(account) = account.filter(|_| !taken && !is_builtin) else {
            return Err(operation_failed_error("RENAME USER", std::slice::from_ref(from)));
        };
        txn.delete(account_key(from))?;
        self.put_account(txn, Account { name: to.clone(), ..account })?;
        self.update_role_references(txn, std::slice::from_ref(from), Some(to))
    }

    /// Creates accounts and returns the names of those that already existed.
    fn create_accounts(
        &self,
        txn: &mut dyn StoreTxn,
        accounts: &[AccountSpec],
    ) -> SqlResult<Vec<AccountName>> {
        let mut existing = Vec::new();
        for spec in accounts {
            if self.lock_account(txn, &spec.name)?.is_some() {
                existing.push(spec.name.clone());
                continue;
            }
            let plugin = self.engine.context.instance.variables.default_authentication_plugin();
            let credential = Credential::default().for_plugin(plugin);
            let mut account = Account { name: spec.name.clone(), credential, ..Account::default() };
            apply_account_spec(&mut account, spec, self.now_seconds())?;
            self.check_authentication_policy(&account)?;
            account.roles = spec.default_roles.iter().map(|role| (role.clone(), false)).collect();
            account.default_roles.clone_from(&spec.default_roles);
            self.put_account(txn, account)?;
        }
        Ok(existing)
    }

    /// Fails with error 4058 if `authentication_policy` requires another plugin than the account's. A user with
    /// AUTHENTICATION_POLICY_ADMIN only gets a warning.
    fn check_authentication_policy(&self, account: &Account) -> SqlResult<()> {
        let context = &self.engine.context;
        let required = context.instance.variables.required_authentication_plugin();
        if required.is_none_or(|plugin| plugin == account.credential.plugin()) {
            return Ok(());
        }
        let text = "1 factor authentication method does not match against authentication policy. Please refer \
                    @@authentication_policy system variable.";
        if !self.global_privileges()?.contains(Privileges::AUTHENTICATION_POLICY_ADMIN) {
            return Err(SqlError::new(ER_AUTHENTICATION_POLICY_MISMATCH, text));
        }
        self.warnings.borrow_mut().push(SqlError::new(ER_AUTHENTICATION_POLICY_MISMATCH, text));
        Ok(())
    }

    pub(super) fn global_privileges(&self) -> SqlResult<Privileges> {
        let (user, roles) = {
            let session = self.engine.context.session.lock();
            (session.account.clone(), session.roles.clone())
        };
        Ok(self.catalog.effective_privileges(&user, &roles)?.global())
    }

    /// Drops accounts and returns the names of those that did not exist.
    fn drop_accounts(
        &self,
        txn: &mut dyn StoreTxn,
        accounts: &[AccountName],
        operation: &str,
    ) -> SqlResult<Vec<AccountName>> {
        if accounts.contains(&self.administrator.name) {
            let why = "the cluster's configuration names it as the administrator";
            let error = operation_failed_error(operation, std::slice::from_ref(&self.administrator.name));
            return Err(SqlError::new(error.code, format!("{}: {why}", error.message)));
        }
        let mut missing = Vec::new();
        for who in accounts {
            match self.lock_account(txn, who)? {
                Some(_) if self.is_builtin_account(txn, who)? => {
                    return Err(operation_failed_error(operation, std::slice::from_ref(who)));
                }
                Some(_) => txn.delete(account_key(who))?,
                None => missing.push(who.clone()),
            }
        }
        Ok(missing)
    }

    /// Removes the grants on a dropped routine, so that they do not apply to a later one of the same name.
    pub(super) fn revoke_from_all_accounts(&self, txn: &mut dyn StoreTxn, on: &GrantLevel) -> SqlResult<()> {
        let all = Privileges::ALL.union(Privileges::GRANT);
        for (_, row) in scan_all(txn, &accounts_range(), ReadMode::Latest)? {
            let mut scanned: Account = decode(&row)?;
            if scanned.revoke(on, all)
                && let Some(mut account) = self.lock_account(txn, &scanned.name)?
            {
                account.revoke(on, all);
                self.put_account(txn, account)?;
            }
        }
        Ok(())
    }

    /// Removes the roles from every account, or renames them to `renamed`.
    fn update_role_references(
        &self,
        txn: &mut dyn StoreTxn,
        roles: &[AccountName],
        renamed: Option<&AccountName>,
    ) -> SqlResult<()> {
        for (_, row) in scan_all(txn, &accounts_range(), ReadMode::Latest)? {
            let mut account: Account = decode(&row)?;
            let before = account.clone();
            match renamed {
                Some(new) => {
                    let had =
                        account.roles.iter_mut().map(|role| &mut role.0).chain(&mut account.default_roles);
                    had.filter(|role| roles.contains(role)).for_each(|role| role.clone_from(new));
                }
                None => {
                    account.roles.retain(|(has, _)| !roles.contains(has));
                    account.default_roles.retain(|has| !roles.contains(has));
                }
            }
            if account != before {
                txn.put(account_key(&account.name), encode(1, &account)?)?;
            }
        }
        Ok(())
    }
}

/// Returns the account's roles that a selection such as ALL, NONE or a list refers to. Fails with 3530 for a
/// role that is not granted.
pub(crate) fn resolve_roles(roles: &RoleSelection, account: &Account) -> SqlResult<Vec<AccountName>> {
    let has = |role: &AccountName| account.roles.iter().any(|(has, _)| has == role);
    match roles {
        RoleSelection::Default => Ok(account.default_roles.clone()),
        RoleSelection::AllExcept(except) => Ok(account
            .roles
            .iter()
            .map(|role| role.0.clone())
            .filter(|role| !except.contains(role))
            .collect()),
        RoleSelection::Listed(these) => match these.iter().find(|role| !has(role)) {
            Some(role) => {
                let text = format!("{} is not granted to {}", role.quoted(), account.name.quoted());
                Err(SqlError::new(ER_ROLE_NOT_GRANTED, text))
            }
            None => Ok(these.clone()),
        },
    }
}

fn apply_account_spec(account: &mut Account, spec: &AccountSpec, now: u64) -> SqlResult<()> {
    if spec.current_password.as_ref().is_some_and(|old| !account.credential.verify_password(old)) {
        let text = "Incorrect current password. Specify the correct password which has to be replaced.";
        return Err(SqlError::new(ER_MISSING_CURRENT_PASSWORD, text));
    }
    if let Some(credential) = &spec.credential {
        let new = match spec.explicit_plugin {
            true => credential.clone(),
            false => credential.clone().for_plugin(account.credential.plugin()),
        };
        if spec.old_password == Some(OldPassword::Retain) {
            check_can_retain_password(account, &new)?;
            account.retained_credential = Some(account.credential.clone());
        } else if !new.has_password() || new.plugin() != account.credential.plugin() {
            account.retained_credential = None;
        }
        account.credential = new;
        (account.expired, account.password_changed) = (false, now);
    }
    if spec.old_password == Some(OldPassword::Discard) {
        account.retained_credential = None;
    }
    for rule in &spec.policy_options {
        let rules = &mut account.policy;
        match *rule {
            AccountPolicyOption::Questions(limit) => rules.questions = limit,
            AccountPolicyOption::Updates(limit) => rules.updates = limit,
            AccountPolicyOption::Connections(limit) => rules.connections = limit,
            AccountPolicyOption::UserConnections(limit) => rules.user_connections = limit,
            AccountPolicyOption::PasswordDays(days) => rules.password_days = days,
            AccountPolicyOption::FailedLogins(limit) => rules.failed_logins = limit,
            AccountPolicyOption::LockDays(days) => rules.lock_days = days,
        }
    }
    account.locked = spec.locked.unwrap_or(account.locked);
    account.expired = spec.expired.unwrap_or(account.expired);
    account.requires_tls = spec.requires_tls.unwrap_or(account.requires_tls);
    account.attribute = spec.attribute.clone().or(account.attribute.take());
    Ok(())
}

fn check_can_retain_password(account: &Account, new: &Credential) -> SqlResult<()> {
    let user = account.name.grantee();
    let refused = |code, why| {
        Err(SqlError::new(
            code,
            format!("Current password can not be retained for user {user} because {why}."),
        ))
    };
    if new.plugin() != account.credential.plugin() {
        refused(ER_PASSWORD_CANNOT_BE_RETAINED_ON_PLUGIN_CHANGE, "authentication plugin is being changed")
    } else if !account.credential.has_password() {
        Err(SqlError::new(
            ER_SECOND_PASSWORD_CANNOT_BE_EMPTY,
            format!("Empty password can not be retained as second password for user {user}."),
        ))
    } else if !new.has_password() {
        refused(ER_CURRENT_PASSWORD_CANNOT_BE_RETAINED, "new password is empty")
    } else {
        Ok(())
    }
}

fn missing_account_error(who: &AccountName) -> SqlError {
    SqlError::new(ER_USER_DOES_NOT_EXIST, format!("Authorization ID {} does not exist.", who.grantee()))
}

fn missing_grant_error(who: &AccountName, grant: Option<&Grant>) -> SqlError {
    let AccountName { user, host } = who;
    let defined = format!("There is no such grant defined for user '{user}' on host '{host}'");
    match grant.map(|grant| &grant.on) {
        Some(GrantLevel::Table(_, table) | GrantLevel::Column(_, table, _)) => {
            SqlError::new(ER_NONEXISTING_TABLE_GRANT, format!("{defined} on table '{table}'"))
        }
        Some(GrantLevel::Routine(_, name, _)) => {
            SqlError::new(ER_NONEXISTING_PROC_GRANT, format!("{defined} on routine '{name}'"))
        }
        _ => SqlError::new(ER_NONEXISTING_GRANT, defined),
    }
}
