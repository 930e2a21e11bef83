//! User accounts, roles, credentials and privileges.

pub mod administrator;
pub mod builtin;
mod effective_privileges;
pub mod login_cache;
pub mod policy;

use node_sql_parser::credentials::Credential;
use node_sql_types::accounts::{AccountName, Grant, GrantLevel, Privileges};
use node_sql_types::engine_version::EngineVersion;
use serde::{Deserialize, Serialize};

use crate::accounts::builtin::builtin_accounts;

pub use crate::accounts::effective_privileges::EffectivePrivileges;
pub use crate::accounts::policy::{AccountPolicy, AccountUsageTracker};

/// A user account or a role. A role is an account that is not used to log in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    #[serde(rename = "who")]
    pub name: AccountName,
    pub credential: Credential,
    /// The second password, from RETAIN CURRENT PASSWORD.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retained_credential: Option<Credential>,
    /// ACCOUNT LOCK.
    pub locked: bool,
    /// PASSWORD EXPIRE.
    pub expired: bool,
    /// REQUIRE SSL.
    pub requires_tls: bool,
    pub grants: Vec<Grant>,
    /// Granted roles, each with its WITH ADMIN OPTION flag.
    pub roles: Vec<(AccountName, bool)>,
    /// Roles that are active when a session starts.
    pub default_roles: Vec<AccountName>,
    /// The COMMENT or ATTRIBUTE clause, as JSON.
    #[serde(default)]
    pub attribute: Option<String>,
    /// Resource limits and password policy.
    #[serde(default, skip_serializing_if = "AccountPolicy::is_default")]
    #[serde(rename = "rules")]
    pub policy: AccountPolicy,
    /// Time of the last password change, in Unix seconds.
    #[serde(default)]
    pub password_changed: u64,
    /// For the administrator only: the password that the cluster configuration specified when a statement
    /// last altered the account. If the configuration later specifies a different password, that one
    /// overrides the account's stored password.
    #[serde(default)]
    #[serde(rename = "configured")]
    pub configured_credential: Option<Credential>,
}

impl Account {
    /// Creates the administrator account, which has all privileges.
    pub fn administrator(user: &str, password: &str) -> Account {
        let grants =
            vec![Grant { on: GrantLevel::Server, privileges: Privileges::ALL.union(Privileges::GRANT) }];
        Account {
            name: AccountName::new(user, "%"),
            configured_credential: Some(Credential::new(password)),
            credential: Credential::with_salt(password),
            grants,
            ..Account::default()
        }
    }
    /// Returns whether the password has expired at `now` (Unix seconds).
    pub fn is_expired(&self, now: u64) -> bool {
        const DAY: u64 = 24 * 3600;
        let lifetime_secs =
            self.policy.password_days.filter(|days| *days > 0).map(|days| u64::from(days) * DAY);
        self.expired || lifetime_secs.is_some_and(|lifetime_secs| now > self.password_changed + lifetime_secs)
    }
    pub fn grant(&mut self, on: &GrantLevel, privileges: Privileges) {
        match self.grants.iter_mut().find(|grant| grant.on == *on) {
            Some(grant) => grant.privileges = grant.privileges.union(privileges),
            None => self.grants.push(Grant { on: on.clone(), privileges }),
        }
    }
    /// Revokes privileges; revoking on a table also revokes on its columns. Returns false if there was no
    /// grant at that level.
    pub fn revoke(&mut self, on: &GrantLevel, privileges: Privileges) -> bool {
        let covers = |granted: &GrantLevel| match (on, granted) {
            (GrantLevel::Table(database, table), GrantLevel::Column(d, t, _)) => (database, table) == (d, t),
            (GrantLevel::Column(database, table, column), GrantLevel::Column(d, t, c)) => {
                (database, table) == (d, t) && column.eq_ignore_ascii_case(c)
            }
            (GrantLevel::Routine(database, name, function), GrantLevel::Routine(d, n, f)) => {
                (database, function) == (d, f) && name.to_lowercase() == n.to_lowercase()
            }
            _ => on == granted,
        };
        let mut found = false;
        for grant in self.grants.iter_mut().filter(|grant| covers(&grant.on)) {
            (grant.privileges, found) = (grant.privileges.revoked(privileges), true);
        }
        self.grants.retain(|grant| !grant.privileges.is_empty());
        found
    }
    /// Returns the account with its privileges as that version shows them.
    pub fn in_version(mut self, version: EngineVersion) -> Account {
        self.grants.iter_mut().for_each(|grant| grant.privileges = grant.privileges.in_version(version));
        self
    }
    /// Returns the output lines of SHOW GRANTS.
    pub fn show_grants(&self) -> Vec<String> {
        let to = self.name.quoted();
        let quote = |name: &str| format!("`{}`", name.replace('`', "``"));
        let option = |privileges: Privileges| match privileges.contains(Privileges::GRANT) {
            true => " WITH GRANT OPTION",
            false => "",
        };
        let named = |privileges: Privileges, all: Privileges| -> String {
            match privileges.without(Privileges::GRANT) {
                none if none.is_empty() => "USAGE".to_owned(),
                some if some == all => "ALL PRIVILEGES".to_owned(),
                some => some.names().collect::<Vec<_>>().join(", "),
            }
        };
        let server = self.grants.iter().find(|grant| grant.on == GrantLevel::Server);
        let server = server.map_or(Privileges::NONE, |grant| grant.privileges);
        let dynamic = server.dynamic();
        // At the global level MySQL 8 lists every privilege instead of printing ALL PRIVILEGES.
        let fixed = named(server.without(dynamic), Privileges::NONE);
        let mut lines = vec![format!("GRANT {fixed} ON *.* TO {to}{}", option(server))];
        if !dynamic.is_empty() {
            let mut names: Vec<&str> = dynamic.names().collect();
            names.sort_unstable();
            lines.push(format!("GRANT {} ON *.* TO {to}{}", names.join(","), option(server)));
        }
        let mut below = Vec::new();
        for Grant { on, privileges } in &self.grants {
            let all = Privileges::valid_at_level(on.code());
            let (order, privilege_list, target) = match on {
                GrantLevel::Server | GrantLevel::Column(..) => continue,
                GrantLevel::Database(database) => {
                    (0, named(*privileges, all), format!("{}.*", quote(database)))
                }
                GrantLevel::Table(database, table) => {
                    let columns = self.column_grant_lists(database, table);
                    let privilege_list = match columns.is_empty() {
                        true => named(*privileges, all),
                        false => format_table_privileges(*privileges, &columns),
                    };
                    (1, privilege_list, format!("{}.{}", quote(database), quote(table)))
                }
                GrantLevel::Routine(database, name, function) => {
                    let kind = if *function { "FUNCTION" } else { "PROCEDURE" };
                    (
                        2,
                        named(*privileges, Privileges::NONE),
                        format!("{kind} {}.{}", quote(database), quote(name)),
                    )
                }
            };
            below.push((order, format!("GRANT {privilege_list} ON {target} TO {to}{}", option(*privileges))));
        }
        // Tables that have only column-level grants.
        for Grant { on, .. } in &self.grants {
            let GrantLevel::Column(database, table, _) = on else { continue };
            let table_level = GrantLevel::Table(database.clone(), table.clone());
            let columns =
                format_table_privileges(Privileges::NONE, &self.column_grant_lists(database, table));
            let line = format!("GRANT {columns} ON {}.{} TO {to}", quote(database), quote(table));
            if !self.grants.iter().any(|grant| grant.on == table_level) && !below.contains(&(1, line.clone()))
            {
                below.push((1, line));
            }
        }
        below.sort();
        lines.extend(below.into_iter().map(|(_, line)| line));
        for admin in [false, true] {
            let mut roles: Vec<String> =
                self.roles.iter().filter(|role| role.1 == admin).map(|role| role.0.quoted()).collect();
            roles.sort();
            if !roles.is_empty() {
                let option = if admin { " WITH ADMIN OPTION" } else { "" };
                lines.push(format!("GRANT {} TO {to}{option}", roles.join(",")));
            }
        }
        lines
    }
    /// Returns each column-level privilege with its column list, such as ``UPDATE (`a`, `b`)``.
    fn column_grant_lists(&self, database: &str, table: &str) -> Vec<(&'static str, String)> {
        let mut of: Vec<(&str, Privileges)> = Vec::new();
        for grant in &self.grants {
            if let GrantLevel::Column(d, t, column) = &grant.on
                && (d.as_str(), t.as_str()) == (database, table)
            {
                of.push((column, grant.privileges));
            }
        }
        of.sort_by_key(|(column, _)| *column);
        let lists = Privileges::valid_at_level('c').names().filter_map(|name| {
            let privilege = Privileges::by_name(name)?;
            let columns: Vec<String> = of
                .iter()
                .filter(|(_, has)| has.contains(privilege))
                .map(|(column, _)| format!("`{}`", column.replace('`', "``")))
                .collect();
            (!columns.is_empty()).then(|| (name, format!("{name} ({})", columns.join(", "))))
        });
        lists.collect()
    }
}

/// Formats table-level and column-level privileges as one list, in MySQL's order.
fn format_table_privileges(table_level: Privileges, columns: &[(&str, String)]) -> String {
    let each = Privileges::valid_at_level('t').names().flat_map(|name| {
        let table_level = table_level.names().find(|has| *has == name).map(str::to_owned);
        table_level
            .into_iter()
            .chain(columns.iter().filter(move |(of, _)| *of == name).map(|(_, list)| list.clone()))
    });
    each.collect::<Vec<_>>().join(", ")
}

/// All accounts, sorted with the most specific host pattern first.
#[derive(Clone, Debug, Default)]
pub struct Accounts(Vec<Account>);

impl Accounts {
    /// Combines the accounts in the catalog with the built-in accounts and the configured administrator.
    pub fn new(mut all: Vec<Account>, administrator: &Account) -> Accounts {
        match all.iter_mut().find(|account| account.name == administrator.name) {
            Some(stored) if stored.configured_credential != administrator.configured_credential => {
                stored.credential.clone_from(&administrator.credential);
                (stored.locked, stored.expired, stored.retained_credential) = (false, false, None);
            }
            Some(_) => {}
            None => all.push(administrator.clone()),
        }
        for builtin in builtin_accounts() {
            if !all.iter().any(|account| account.name == builtin.name) {
                all.push(builtin);
            }
        }
        all.sort_by(|a, b| {
            b.name.host_specificity().cmp(&a.name.host_specificity()).then(b.name.user.cmp(&a.name.user))
        });
        Accounts(all)
    }
    pub fn iter(&self) -> impl Iterator<Item = &Account> {
        self.0.iter()
    }
    pub fn get(&self, who: &AccountName) -> Option<&Account> {
        self.0.iter().find(|account| account.name == *who)
    }
    /// Returns the matching account with the most specific host pattern. A definer's placeholder, such as
    /// `admin@localhost`, must not hide the account `admin@%`.
    pub fn find_for_login(&self, user: &str, host: &str) -> Option<&Account> {
        let matching = self.0.iter().filter(|account| account.name.matches_client(user, host));
        matching.min_by_key(|account| account.credential.native == Some(node_api::PLACEHOLDER_PASSWORD_HASH))
    }
    /// Returns whether an account has SYSTEM_USER, directly or through any role that it could activate.
    pub fn is_system_user(&self, who: &AccountName) -> bool {
        let roles: Vec<AccountName> =
            self.get(who).iter().flat_map(|it| &it.roles).map(|(role, _)| role.clone()).collect();
        self.effective_privileges(who, &roles).global().contains(Privileges::SYSTEM_USER)
    }
    /// Returns the privileges of an account with the given roles active, including roles granted to those
    /// roles.
    pub fn effective_privileges(&self, who: &AccountName, roles: &[AccountName]) -> EffectivePrivileges {
        let mut rights = EffectivePrivileges::default();
        let mut todo: Vec<&AccountName> = vec![who];
        let mut done: Vec<&AccountName> = Vec::new();
        while let Some(next) = todo.pop() {
            if done.contains(&next) {
                continue;
            }
            done.push(next);
            let Some(account) = self.get(next) else { continue };
            rights.add_account(account);
            let active = |role: &&(AccountName, bool)| next != who || roles.contains(&role.0);
            todo.extend(account.roles.iter().filter(active).map(|(role, _)| role));
        }
        rights
    }
}

#[cfg(test)]
mod tests {
    use node_sql_types::like::like_matches;

    use super::*;

    #[test]
    fn most_specific_host_pattern_wins() {
        let account = |host: &str| Account { name: AccountName::new("bob", host), ..Account::default() };
        let hosts = ["%", "10.1.%", "10.1.2.3", "192.168.0.0/255.255.0.0", "localhost", "10.9.8.0/24"];
        let all = Accounts::new(hosts.map(account).into(), &Account::administrator("admin", "x"));
        let of = |host: &str| all.find_for_login("bob", host).map(|account| account.name.host.as_str());
        assert_eq!(of("10.1.2.3"), Some("10.1.2.3"));
        assert_eq!(of("10.1.2.4"), Some("10.1.%"));
        assert_eq!(of("192.168.7.7"), Some("192.168.0.0/255.255.0.0"));
        assert_eq!(of("10.9.8.7"), Some("10.9.8.0/24"));
        assert_eq!(of("localhost"), Some("localhost"));
        assert_eq!(of("1.2.3.4"), Some("%"));
        assert!(all.find_for_login("eve", "localhost").is_none());
    }

    #[test]
    fn host_patterns_match_like_sql_like() {
        for (pattern, text, fits) in [
            ("a%", "abc", true),
            ("a%c", "abcbc", true),
            ("a_c", "abc", true),
            (r"a\_c", "abc", false),
            (r"a\_c", "a_c", true),
            ("%", "", true),
            ("a", "ab", false),
            ("", "", true),
        ] {
            assert_eq!(like_matches(text, pattern, Some('\\'), None), fits, "{pattern} {text}");
        }
    }

    #[test]
    fn only_active_roles_grant_privileges() {
        let on = GrantLevel::Database("shop".to_owned());
        let role = |name: &str, privileges, roles| Account {
            name: AccountName::new(name, "%"),
            grants: vec![Grant { on: on.clone(), privileges }],
            roles,
            ..Account::default()
        };
        let reader = role("reader", Privileges::SELECT, Vec::new());
        let writer = role("writer", Privileges::INSERT, vec![(reader.name.clone(), false)]);
        let bob = Account {
            name: AccountName::new("bob", "%"),
            roles: vec![(writer.name.clone(), false)],
            ..Account::default()
        };
        let (who, active) = (bob.name.clone(), writer.name.clone());
        let all = Accounts::new(vec![reader, writer, bob], &Account::administrator("admin", "x"));
        assert!(all.effective_privileges(&who, &[]).on_database("shop").is_empty());
        let both = Privileges::SELECT.union(Privileges::INSERT);
        assert_eq!(all.effective_privileges(&who, &[active]).on_table("shop", "t"), both);
    }
}
