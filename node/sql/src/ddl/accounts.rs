//! CREATE USER, GRANT and their like: an account is a row of the catalog.

use node_sql_catalog::accounts::{Account, Accounts, Grant, Level, Privileges, Who};
use node_sql_catalog::catalog_rows::{account_key, accounts_range, decode, encode, scan_all};
use node_sql_catalog::plan::{AccountChange, AccountSpec, RoleChoice, Rule};
use node_sql_catalog::server_accounts::server_accounts;
use node_sql_catalog::store::{ReadMode, StoreTxn};
use node_sql_types::error::{SqlError, SqlResult};

use super::Definer;

fn failed(operation: &str, who: &[Who]) -> SqlError {
    let names: Vec<String> = who.iter().map(Who::grantee).collect();
    SqlError::new(1396, format!("Operation {operation} failed for {}", names.join(",")))
}

/// IF EXISTS and IF NOT EXISTS make notes of what an operation could not be done to.
fn passed_over(
    operation: &str,
    who: &[Who],
    allowed: bool,
    note: impl Fn(&Who) -> SqlError,
) -> SqlResult<Vec<SqlError>> {
    match who.is_empty() || allowed {
        true => Ok(who.iter().map(note).collect()),
        false => Err(failed(operation, who)),
    }
}

impl Definer<'_> {
    pub(super) fn change_accounts(&mut self, change: &AccountChange) -> SqlResult<()> {
        let notes = self.transaction(|definer, txn| definer.change_accounts_in(txn, change))?;
        self.notes.extend(notes);
        Ok(())
    }

    /// An account as it is now, the administrator's even if nothing has ever changed it.
    fn lock_account(&self, txn: &mut dyn StoreTxn, who: &Who) -> SqlResult<Option<Account>> {
        let row = txn.lock(&account_key(who), self.wait)?;
        let kept: Vec<Account> = row.as_deref().map(decode).transpose()?.into_iter().collect();
        Ok(Accounts::new(kept, self.administrator).get(who).cloned())
    }

    fn put_account(&self, txn: &mut dyn StoreTxn, mut account: Account) -> SqlResult<()> {
        if account.who == self.administrator.who {
            account.configured.clone_from(&self.administrator.configured);
        }
        Ok(txn.put(account_key(&account.who), encode(1, &account)?)?)
    }

    /// Changes accounts, which must be there.
    fn alter_accounts(
        &self,
        txn: &mut dyn StoreTxn,
        accounts: &[Who],
        missing: impl Fn(&Who) -> SqlError,
        mut change: impl FnMut(&mut Account) -> SqlResult<()>,
    ) -> SqlResult<()> {
        for who in accounts {
            let mut account = self.lock_account(txn, who)?.ok_or_else(|| missing(who))?;
            change(&mut account)?;
            self.put_account(txn, account)?;
        }
        Ok(())
    }

    /// Gives what there is to be noted.
    fn change_accounts_in(&self, txn: &mut dyn StoreTxn, change: &AccountChange) -> SqlResult<Vec<SqlError>> {
        let cannot_grant = |_: &Who| SqlError::new(1410, "You are not allowed to create a user with GRANT");
        let unknown = |who: &Who| SqlError::new(3523, format!("Unknown authorization ID {}", who.quoted()));
        match change {
            AccountChange::Create { accounts, if_not_exists, role } => {
                let operation = if *role { "CREATE ROLE" } else { "CREATE USER" };
                let there = self.create_accounts(txn, accounts)?;
                return passed_over(operation, &there, *if_not_exists, |who| {
                    SqlError::new(3163, format!("Authorization ID {} already exists.", who.grantee()))
                });
            }
            AccountChange::Alter { accounts, if_exists, sets_password } => {
                let mut missing = Vec::new();
                for spec in accounts {
                    match self.lock_account(txn, &spec.who)? {
                        Some(mut account) => {
                            apply(&mut account, spec, self.created())?;
                            self.put_account(txn, account)?;
                        }
                        None => missing.push(spec.who.clone()),
                    }
                }
                if *sets_password && !missing.is_empty() {
                    return Err(SqlError::new(1133, "Can't find any matching row in the user table"));
                }
                return passed_over("ALTER USER", &missing, *if_exists, absent);
            }
            AccountChange::Drop { accounts, if_exists, role } => {
                let operation = if *role { "DROP ROLE" } else { "DROP USER" };
                let missing = self.drop_accounts(txn, accounts, operation)?;
                let notes = passed_over(operation, &missing, *if_exists, absent)?;
                self.forget_role(txn, accounts, None)?;
                return Ok(notes);
            }
            AccountChange::Rename(pairs) => {
                for (from, to) in pairs {
                    let account = self.lock_account(txn, from)?;
                    let taken = self.lock_account(txn, to)?.is_some() || *from == self.administrator.who;
                    let Some(account) = account.filter(|_| !taken) else {
                        return Err(failed("RENAME USER", std::slice::from_ref(from)));
                    };
                    txn.delete(account_key(from))?;
                    self.put_account(txn, Account { who: to.clone(), ..account })?;
                    self.forget_role(txn, std::slice::from_ref(from), Some(to))?;
                }
            }
            AccountChange::Grant { grants, to } => self.alter_accounts(txn, to, cannot_grant, |account| {
                grants.iter().for_each(|grant| account.grant(&grant.on, grant.privileges));
                Ok(())
            })?,
            AccountChange::Revoke { grants, from } => {
                let missing = |who: &Who| no_grant(who, None);
                self.alter_accounts(txn, from, missing, |account| {
                    for grant in grants {
                        let found = account.revoke(&grant.on, grant.privileges);
                        if !found && !matches!(grant.on, Level::Server) {
                            return Err(no_grant(&account.who, Some(grant)));
                        }
                    }
                    Ok(())
                })?;
            }
            AccountChange::RevokeAll(from) => {
                let missing = |_: &Who| {
                    SqlError::new(1269, "Can't revoke all privileges for one or more of the requested users")
                };
                self.alter_accounts(txn, from, missing, |account| {
                    account.grants.clear();
                    Ok(())
                })?;
            }
            AccountChange::GrantRoles { roles, to, admin } => {
                for role in roles {
                    self.lock_account(txn, role)?.ok_or_else(|| unknown(role))?;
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
                    account.default_roles = chosen(roles, account)?;
                    Ok(())
                })?
            }
        }
        Ok(Vec::new())
    }

    /// Gives those that were there already.
    fn create_accounts(&self, txn: &mut dyn StoreTxn, accounts: &[AccountSpec]) -> SqlResult<Vec<Who>> {
        let mut there = Vec::new();
        for spec in accounts {
            if self.lock_account(txn, &spec.who)?.is_some() {
                there.push(spec.who.clone());
                continue;
            }
            let mut account = Account { who: spec.who.clone(), ..Account::default() };
            apply(&mut account, spec, self.created())?;
            account.roles = spec.default_roles.iter().map(|role| (role.clone(), false)).collect();
            account.default_roles.clone_from(&spec.default_roles);
            self.put_account(txn, account)?;
        }
        Ok(there)
    }

    /// Gives those that were not there.
    fn drop_accounts(
        &self,
        txn: &mut dyn StoreTxn,
        accounts: &[Who],
        operation: &str,
    ) -> SqlResult<Vec<Who>> {
        if accounts.contains(&self.administrator.who) {
            let why = "the cluster's configuration names it as the administrator";
            let error = failed(operation, std::slice::from_ref(&self.administrator.who));
            return Err(SqlError::new(error.code, format!("{}: {why}", error.message)));
        }
        if let Some(own) = server_accounts().iter().find(|own| accounts.contains(&own.who)) {
            return Err(failed(operation, std::slice::from_ref(&own.who)));
        }
        let mut missing = Vec::new();
        for who in accounts {
            match self.lock_account(txn, who)? {
                Some(_) => txn.delete(account_key(who))?,
                None => missing.push(who.clone()),
            }
        }
        Ok(missing)
    }

    /// Removes the grants on a dropped routine, so that they do not apply to a later one of the same name.
    pub(super) fn revoke_from_all(&self, txn: &mut dyn StoreTxn, on: &Level) -> SqlResult<()> {
        let all = Privileges::ALL.and(Privileges::GRANT);
        for (_, row) in scan_all(txn, &accounts_range(), ReadMode::Present)? {
            let mut seen: Account = decode(&row)?;
            if seen.revoke(on, all)
                && let Some(mut account) = self.lock_account(txn, &seen.who)?
            {
                account.revoke(on, all);
                self.put_account(txn, account)?;
            }
        }
        Ok(())
    }

    /// No account has these roles any more, or has them under a new name.
    fn forget_role(&self, txn: &mut dyn StoreTxn, roles: &[Who], renamed: Option<&Who>) -> SqlResult<()> {
        for (_, row) in scan_all(txn, &accounts_range(), ReadMode::Present)? {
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
                txn.put(account_key(&account.who), encode(1, &account)?)?;
            }
        }
        Ok(())
    }
}

/// Those of an account's roles that are meant; 3530 for one that it has not.
pub(crate) fn chosen(roles: &RoleChoice, account: &Account) -> SqlResult<Vec<Who>> {
    let has = |role: &Who| account.roles.iter().any(|(has, _)| has == role);
    match roles {
        RoleChoice::Default => Ok(account.default_roles.clone()),
        RoleChoice::All(but) => {
            Ok(account.roles.iter().map(|role| role.0.clone()).filter(|role| !but.contains(role)).collect())
        }
        RoleChoice::These(these) => match these.iter().find(|role| !has(role)) {
            Some(role) => {
                let text = format!("{} is not granted to {}", role.quoted(), account.who.quoted());
                Err(SqlError::new(3530, text))
            }
            None => Ok(these.clone()),
        },
    }
}

fn apply(account: &mut Account, spec: &AccountSpec, now: u64) -> SqlResult<()> {
    if spec.replaces.as_ref().is_some_and(|old| !account.credential.fits(old)) {
        let text = "Incorrect current password. Specify the correct password which has to be replaced.";
        return Err(SqlError::new(3892, text));
    }
    if let Some(credential) = &spec.credential {
        account.credential.clone_from(credential);
        (account.expired, account.password_changed) = (false, now);
    }
    for rule in &spec.rules {
        let rules = &mut account.rules;
        match *rule {
            Rule::Questions(most) => rules.questions = most,
            Rule::Updates(most) => rules.updates = most,
            Rule::Connections(most) => rules.connections = most,
            Rule::UserConnections(most) => rules.user_connections = most,
            Rule::PasswordDays(days) => rules.password_days = days,
            Rule::FailedLogins(most) => rules.failed_logins = most,
            Rule::LockDays(days) => rules.lock_days = days,
        }
    }
    account.locked = spec.locked.unwrap_or(account.locked);
    account.expired = spec.expired.unwrap_or(account.expired);
    account.requires_tls = spec.requires_tls.unwrap_or(account.requires_tls);
    account.attribute = spec.attribute.clone().or(account.attribute.take());
    Ok(())
}

fn absent(who: &Who) -> SqlError {
    SqlError::new(3162, format!("Authorization ID {} does not exist.", who.grantee()))
}

fn no_grant(who: &Who, grant: Option<&Grant>) -> SqlError {
    let Who { user, host } = who;
    let defined = format!("There is no such grant defined for user '{user}' on host '{host}'");
    match grant.map(|grant| &grant.on) {
        Some(Level::Table(_, table) | Level::Column(_, table, _)) => {
            SqlError::new(1147, format!("{defined} on table '{table}'"))
        }
        Some(Level::Routine(_, name, _)) => SqlError::new(1403, format!("{defined} on routine '{name}'")),
        _ => SqlError::new(1141, defined),
    }
}
