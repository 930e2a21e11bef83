//! User accounts, roles, credentials and privileges.

pub mod administrator;
pub mod builtin;
mod effective_privileges;
pub mod policy;
pub mod sha_crypt;

use std::fmt;
use std::net::IpAddr;

use node_sql_types::engine_version::EngineVersion;
use node_sql_types::like::like_matches;
use node_sql_types::literals::upper_hex;
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use sha2::{Digest, Sha256};

use crate::accounts::builtin::builtin_accounts;
use crate::accounts::sha_crypt::SaltedHash;

pub use crate::accounts::effective_privileges::EffectivePrivileges;
pub use crate::accounts::policy::{AccountPolicy, AccountUsageTracker};

/// A set of privileges, stored as a bit mask.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Privileges(u64);

/// All privileges in SHOW GRANTS order. Each has its name and the levels, other than global, at which it can
/// be granted: `d`atabase, `t`able, `c`olumn, `r`outine.
const PRIVILEGES: &[(&str, &str)] = &[
    ("SELECT", "dtc"),
    ("INSERT", "dtc"),
    ("UPDATE", "dtc"),
    ("DELETE", "dt"),
    ("CREATE", "dt"),
    ("DROP", "dt"),
    ("RELOAD", ""),
    ("SHUTDOWN", ""),
    ("PROCESS", ""),
    ("FILE", ""),
    ("REFERENCES", "dtc"),
    ("INDEX", "dt"),
    ("ALTER", "dt"),
    ("SHOW DATABASES", ""),
    ("SUPER", ""),
    ("CREATE TEMPORARY TABLES", "d"),
    ("LOCK TABLES", "d"),
    ("EXECUTE", "dr"),
    ("REPLICATION SLAVE", ""),
    ("REPLICATION CLIENT", ""),
    ("CREATE VIEW", "dt"),
    ("SHOW VIEW", "dt"),
    ("CREATE ROUTINE", "d"),
    ("ALTER ROUTINE", "dr"),
    ("CREATE USER", ""),
    ("EVENT", "d"),
    ("TRIGGER", "dt"),
    ("CREATE TABLESPACE", ""),
    ("CREATE ROLE", ""),
    ("DROP ROLE", ""),
    // MySQL 8 dynamic privileges.
    ("APPLICATION_PASSWORD_ADMIN", ""),
    ("AUDIT_ABORT_EXEMPT", ""),
    ("AUDIT_ADMIN", ""),
    ("AUTHENTICATION_POLICY_ADMIN", ""),
    ("BACKUP_ADMIN", ""),
    ("BINLOG_ADMIN", ""),
    ("CLONE_ADMIN", ""),
    ("CONNECTION_ADMIN", ""),
    ("FLUSH_OPTIMIZER_COSTS", ""),
    ("FLUSH_STATUS", ""),
    ("FLUSH_TABLES", ""),
    ("FLUSH_USER_RESOURCES", ""),
    ("PERSIST_RO_VARIABLES_ADMIN", ""),
    ("REPLICATION_APPLIER", ""),
    ("REPLICATION_SLAVE_ADMIN", ""),
    ("ROLE_ADMIN", ""),
    ("SENSITIVE_VARIABLES_OBSERVER", ""),
    ("SERVICE_CONNECTION_ADMIN", ""),
    ("SESSION_VARIABLES_ADMIN", ""),
    ("SET_USER_ID", ""),
    ("SHOW_ROUTINE", ""),
    ("SYSTEM_USER", ""),
    ("SYSTEM_VARIABLES_ADMIN", ""),
    ("XA_RECOVER_ADMIN", ""),
    // Those that MySQL 8.4 has added.
    ("ALLOW_NONEXISTENT_DEFINER", ""),
    ("FLUSH_PRIVILEGES", ""),
    ("OPTIMIZE_LOCAL_TABLE", ""),
    ("SET_ANY_DEFINER", ""),
];
/// Index of the first dynamic privilege. SHOW GRANTS prints dynamic privileges on a separate line.
const FIRST_DYNAMIC_PRIVILEGE: usize = 30;

macro_rules! privileges {
    ($($name:ident = $text:literal),* $(,)?) => {
        impl Privileges {
            $(pub const $name: Privileges = Privileges::named($text);)*
        }
    };
}

privileges! {
    SELECT = "SELECT", INSERT = "INSERT", UPDATE = "UPDATE", DELETE = "DELETE", CREATE = "CREATE", DROP = "DROP",
    PROCESS = "PROCESS", REFERENCES = "REFERENCES", INDEX = "INDEX", ALTER = "ALTER",
    SHOW_DATABASES = "SHOW DATABASES", SUPER = "SUPER", CREATE_TEMPORARY_TABLES = "CREATE TEMPORARY TABLES",
    EXECUTE = "EXECUTE", CREATE_VIEW = "CREATE VIEW",
    CREATE_ROUTINE = "CREATE ROUTINE", ALTER_ROUTINE = "ALTER ROUTINE", CREATE_USER = "CREATE USER",
    TRIGGER = "TRIGGER", EVENT = "EVENT", LOCK_TABLES = "LOCK TABLES", RELOAD = "RELOAD", FLUSH_TABLES = "FLUSH_TABLES",
    FLUSH_STATUS = "FLUSH_STATUS", FLUSH_USER_RESOURCES = "FLUSH_USER_RESOURCES", BACKUP_ADMIN = "BACKUP_ADMIN", BINLOG_ADMIN = "BINLOG_ADMIN", CREATE_ROLE = "CREATE ROLE", DROP_ROLE = "DROP ROLE",
    CONNECTION_ADMIN = "CONNECTION_ADMIN", XA_RECOVER_ADMIN = "XA_RECOVER_ADMIN", ROLE_ADMIN = "ROLE_ADMIN", SET_USER_ID = "SET_USER_ID",
    SYSTEM_VARIABLES_ADMIN = "SYSTEM_VARIABLES_ADMIN", SESSION_VARIABLES_ADMIN = "SESSION_VARIABLES_ADMIN",
    PERSIST_RO_VARIABLES_ADMIN = "PERSIST_RO_VARIABLES_ADMIN", FLUSH_OPTIMIZER_COSTS = "FLUSH_OPTIMIZER_COSTS",
    AUTHENTICATION_POLICY_ADMIN = "AUTHENTICATION_POLICY_ADMIN",
    REPLICATION_CLIENT = "REPLICATION CLIENT", REPLICATION_SLAVE = "REPLICATION SLAVE",
    REPLICATION_APPLIER = "REPLICATION_APPLIER", REPLICATION_SLAVE_ADMIN = "REPLICATION_SLAVE_ADMIN",
    FILE = "FILE", SHOW_VIEW = "SHOW VIEW", SHOW_ROUTINE = "SHOW_ROUTINE", SYSTEM_USER = "SYSTEM_USER",
    ALLOW_NONEXISTENT_DEFINER = "ALLOW_NONEXISTENT_DEFINER", FLUSH_PRIVILEGES = "FLUSH_PRIVILEGES",
    OPTIMIZE_LOCAL_TABLE = "OPTIMIZE_LOCAL_TABLE", SET_ANY_DEFINER = "SET_ANY_DEFINER",
}

const fn const_str_eq(a: &str, b: &str) -> bool {
    let (a, b) = (a.as_bytes(), b.as_bytes());
    let mut at = 0;
    while at < a.len() && at < b.len() && a[at] == b[at] {
        at += 1;
    }
    at == a.len() && at == b.len()
}

impl Privileges {
    pub const NONE: Privileges = Privileges(0);
    /// WITH GRANT OPTION.
    pub const GRANT: Privileges = Privileges(1 << 63);
    /// All privileges except GRANT OPTION.
    pub const ALL: Privileges = Privileges((1 << PRIVILEGES.len()) - 1);
    const ALL_IN_8_0: Privileges = Privileges(Self::ALLOW_NONEXISTENT_DEFINER.0 - 1);
    /// The privileges that replace SET_USER_ID in MySQL 8.4.
    const DEFINER: Privileges = Self::SET_ANY_DEFINER.union(Self::ALLOW_NONEXISTENT_DEFINER);

    /// Adds the privileges that an upgrade to 8.4 grants. Stored accounts are not rewritten.
    pub(crate) fn upgraded(self) -> Privileges {
        match self {
            _ if self.contains(Self::ALL_IN_8_0) => self.union(Self::ALL),
            _ if self.contains(Self::SET_USER_ID) => self.union(Self::DEFINER),
            _ => self,
        }
    }
    /// Returns the set as that version names it.
    pub fn in_version(self, version: EngineVersion) -> Privileges {
        match version {
            EngineVersion::V8_0 => self.without(Self::ALL.without(Self::ALL_IN_8_0)),
            EngineVersion::V8_4 => self.upgraded().without(Self::SET_USER_ID),
        }
    }
    /// Removes privileges, so that [`Self::upgraded`] does not bring them back.
    fn revoked(self, revoked: Privileges) -> Privileges {
        match revoked {
            _ if revoked.contains(Self::SET_USER_ID) => self.without(revoked.union(Self::DEFINER)),
            _ if revoked.intersects(Self::ALL.without(Self::ALL_IN_8_0)) => {
                self.in_version(EngineVersion::V8_4).without(revoked)
            }
            _ => self.without(revoked),
        }
    }

    const fn named(name: &str) -> Privileges {
        let mut at = 0;
        while !const_str_eq(PRIVILEGES[at].0, name) {
            at += 1;
        }
        Privileges(1 << at)
    }
    /// Looks up a privilege by its uppercase name.
    pub fn by_name(name: &str) -> Option<Privileges> {
        if name == "GRANT OPTION" {
            return Some(Privileges::GRANT);
        }
        PRIVILEGES.iter().position(|(known, _)| *known == name).map(|at| Privileges(1 << at))
    }
    /// Returns the privileges that can be granted at a level: `d`, `t`, `c`, `r`, or any other letter for the
    /// global level.
    pub fn valid_at_level(level: char) -> Privileges {
        match level {
            'd' => const { Self::grantable_at(b'd') },
            't' => const { Self::grantable_at(b't') },
            'c' => const { Self::grantable_at(b'c') },
            'r' => const { Self::grantable_at(b'r') },
            _ => Privileges::ALL,
        }
    }
    const fn grantable_at(level: u8) -> Privileges {
        let (mut all, mut at) = (0, 0);
        while at < PRIVILEGES.len() {
            let mut levels = PRIVILEGES[at].1.as_bytes();
            while let [first, rest @ ..] = levels {
                all |= ((*first == level) as u64) << at;
                levels = rest;
            }
            at += 1;
        }
        Privileges(all)
    }
    pub const fn union(self, other: Privileges) -> Privileges {
        Privileges(self.0 | other.0)
    }
    pub fn without(self, other: Privileges) -> Privileges {
        Privileges(self.0 & !other.0)
    }
    pub fn contains(self, all: Privileges) -> bool {
        self.0 & all.0 == all.0
    }
    pub fn intersects(self, of: Privileges) -> bool {
        self.0 & of.0 != 0
    }
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
    /// Returns the names of the privileges in the set, excluding GRANT OPTION.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        PRIVILEGES
            .iter()
            .enumerate()
            .filter(move |(at, _)| self.0 & (1 << at) != 0)
            .map(|(_, (name, _))| *name)
    }

    /// Returns one flag per static privilege, for the privilege columns of `mysql.user`.
    pub fn user_table_flags(self) -> impl Iterator<Item = bool> {
        (0..FIRST_DYNAMIC_PRIVILEGE).map(move |at| self.0 & (1 << at) != 0)
    }
    fn dynamic(self) -> Privileges {
        Privileges(self.0 & Privileges::ALL.0 & !((1 << FIRST_DYNAMIC_PRIVILEGE) - 1))
    }
}

/// An account name: a user name and a host pattern (`'user'@'host'`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AccountName {
    pub user: String,
    /// A host name, an IP address, a pattern with `%` and `_`, or a subnet (`10.1.0.0/255.255.0.0`).
    pub host: String,
}

impl AccountName {
    pub fn new(user: impl Into<String>, host: impl Into<String>) -> AccountName {
        AccountName { user: user.into(), host: host.into() }
    }
    /// Parses a definer in `user@host` format. The host defaults to `%`.
    pub fn from_definer(text: &str) -> AccountName {
        match text.rsplit_once('@') {
            Some((user, host)) => AccountName::new(user, host),
            None => AccountName::new(text, "%"),
        }
    }
    /// Formats the account as `` `user`@`host` ``.
    pub fn quoted(&self) -> String {
        let quote = |name: &str| format!("`{}`", name.replace('`', "``"));
        format!("{}@{}", quote(&self.user), quote(&self.host))
    }
    /// Formats the account as `'user'@'host'`.
    pub fn grantee(&self) -> String {
        format!("'{}'@'{}'", self.user, self.host)
    }
    /// Ranks how specific the host pattern is. Login uses the matching account with the highest rank.
    fn host_specificity(&self) -> usize {
        match self.host.find(['%', '_']) {
            None if self.host.contains('/') => usize::MAX - 1,
            None => usize::MAX,
            Some(at) => at,
        }
    }
    fn matches_client(&self, user: &str, host: &str) -> bool {
        (self.user == user || self.user.is_empty()) && host_matches(&self.host, host)
    }
}

impl fmt::Display for AccountName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.user, self.host)
    }
}

/// Returns whether a client's host matches an account's host pattern. `localhost` also matches the loopback
/// addresses.
fn host_matches(pattern: &str, host: &str) -> bool {
    let loopback_names: &[&str] = if host == "localhost" { &["localhost", "127.0.0.1", "::1"] } else { &[] };
    let names = loopback_names.iter().copied().chain([host]);
    names.into_iter().any(|name| match pattern.split_once('/') {
        Some((network, mask)) => in_network(network, mask, name),
        None => like_matches(&name.to_lowercase(), &pattern.to_lowercase(), Some('\\'), None),
    })
}

fn in_network(network: &str, mask: &str, host: &str) -> bool {
    let (Ok(IpAddr::V4(network)), Ok(IpAddr::V4(host))) = (network.parse(), host.parse()) else {
        return false;
    };
    let mask = match mask.parse::<IpAddr>() {
        Ok(IpAddr::V4(mask)) => mask.to_bits(),
        _ => match mask.parse::<u32>() {
            Ok(bits @ 1..=32) => u32::MAX << (32 - bits),
            _ => return false,
        },
    };
    host.to_bits() & mask == network.to_bits()
}

/// The stored password hashes against which authentication plugins verify a client's challenge response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// The `mysql_native_password` hash, SHA1(SHA1(password)). An account without any hash has no password.
    pub native: Option<[u8; 20]>,
    /// The `caching_sha2_password` hash, SHA256(SHA256(password)).
    pub sha2: Option<[u8; 32]>,
    /// The salted `caching_sha2_password` hash, as SHOW CREATE USER displays it. For an account imported from
    /// another server, it is the only hash available until the user logs in.
    #[serde(default)]
    pub salted: Option<SaltedHash>,
    /// The account uses IAM database authentication, which works only on instances configured with access
    /// keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub iam: bool,
    /// The account has no password and uses `mysql_native_password`. With a password, the hashes show the
    /// plugin.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub empty_native: bool,
}

/// The name of the authentication plugin of MySQL 5.7.
pub const NATIVE_PLUGIN: &str = "mysql_native_password";
/// The name of the default authentication plugin.
pub const CACHING_SHA2_PLUGIN: &str = "caching_sha2_password";
/// The name of Aurora's IAM authentication plugin.
pub const IAM_PLUGIN: &str = "AWSAuthenticationPlugin";

impl Credential {
    /// Returns the credential of an account that uses IAM authentication.
    pub fn for_iam() -> Self {
        Self { iam: true, ..Self::default() }
    }
    /// Hashes a password. An empty string means no password.
    pub fn new(password: &str) -> Credential {
        if password.is_empty() {
            return Credential::default();
        }
        let native = Sha1::digest(Sha1::digest(password)).into();
        Credential {
            native: Some(native),
            sha2: Some(double_sha256(password.as_bytes())),
            ..Credential::default()
        }
    }
    /// Like `new`, but also computes the salted hash that MySQL servers accept.
    pub fn with_salt(password: &str) -> Credential {
        let salted = if password.is_empty() { None } else { SaltedHash::new(password) };
        Credential { salted, ..Credential::new(password) }
    }
    /// Returns whether the plaintext password matches this credential.
    pub fn verify_password(&self, password: &str) -> bool {
        let other = Credential::new(password);
        match (&self.native, &self.sha2, &self.salted) {
            (Some(_), ..) => self.native == other.native,
            (_, Some(_), _) => self.sha2 == other.sha2,
            (.., Some(salted)) => salted.verify(password.as_bytes()),
            _ => password.is_empty(),
        }
    }
    /// Parses an authentication string as printed by SHOW CREATE USER; returns `None` if it is malformed.
    pub fn from_auth_string(text: &str) -> Option<Credential> {
        fn bytes<const N: usize>(digits: &str) -> Option<[u8; N]> {
            let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
            let all: Option<Vec<u8>> = (0..digits.len()).step_by(2).map(byte).collect();
            all?.try_into().ok()
        }
        if text.is_empty() {
            return Some(Credential::default());
        }
        if let Some(digits) = text.strip_prefix('*') {
            return Some(Credential { native: Some(bytes(digits)?), ..Credential::default() });
        }
        if text.starts_with("$A$") {
            return Some(Credential { salted: Some(SaltedHash::parse(text)?), ..Credential::default() });
        }
        let (native, sha2) = text.strip_prefix("$B$")?.split_once('$')?;
        let native = if native.is_empty() { None } else { Some(bytes(native)?) };
        Some(Credential { native, sha2: Some(bytes(sha2)?), salted: None, ..Credential::default() })
    }
    /// Returns the authentication string for SHOW CREATE USER and `mysql.user`.
    pub fn auth_string(&self) -> String {
        if self.iam {
            return "RDS".to_owned();
        }
        if let Some(salted) = &self.salted {
            return salted.as_str().to_owned();
        }
        let native = self.native.as_ref().map(|digest| upper_hex(digest)).unwrap_or_default();
        match &self.sha2 {
            Some(sha2) => format!("$B${native}${}", upper_hex(sha2)),
            None if native.is_empty() => native,
            None => format!("*{native}"),
        }
    }
    /// Returns the name of the authentication plugin that verifies this credential.
    pub fn plugin(&self) -> &'static str {
        match (&self.native, &self.sha2, &self.salted) {
            _ if self.iam => IAM_PLUGIN,
            (Some(_), None, None) => NATIVE_PLUGIN,
            _ if self.empty_native => NATIVE_PLUGIN,
            _ => CACHING_SHA2_PLUGIN,
        }
    }
    /// Adapts a newly hashed password to an account that uses `plugin`.
    pub fn for_plugin(self, plugin: &str) -> Self {
        match plugin {
            NATIVE_PLUGIN => {
                Self { native: self.native, empty_native: self.native.is_none(), ..Self::default() }
            }
            _ => self,
        }
    }
}

pub fn double_sha256(password: &[u8]) -> [u8; 32] {
    Sha256::digest(Sha256::digest(password)).into()
}

/// The object on which a privilege is granted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GrantLevel {
    /// Global: `*.*`.
    Server,
    /// `db.*`; the name may be a pattern.
    Database(String),
    /// `db.table`.
    Table(String, String),
    /// One column: database, table and column name.
    Column(String, String, String),
    /// A stored routine: database, name, and whether it is a function rather than a procedure.
    Routine(String, String, bool),
}

impl GrantLevel {
    /// Returns the letter that denotes this level in [`PRIVILEGES`].
    pub fn code(&self) -> char {
        match self {
            GrantLevel::Server => 's',
            GrantLevel::Database(_) => 'd',
            GrantLevel::Table(..) => 't',
            GrantLevel::Column(..) => 'c',
            GrantLevel::Routine(..) => 'r',
        }
    }
}

/// Privileges granted on one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub on: GrantLevel,
    /// The granted privileges, including GRANT OPTION.
    pub privileges: Privileges,
}

/// A user account or a role. A role is an account that is not used to log in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    #[serde(rename = "who")]
    pub name: AccountName,
    pub credential: Credential,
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
                (stored.locked, stored.expired) = (false, false);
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
    /// Returns the matching account with the most specific host pattern.
    pub fn find_for_login(&self, user: &str, host: &str) -> Option<&Account> {
        self.0.iter().find(|account| account.name.matches_client(user, host))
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
    fn credential_round_trips_through_auth_string() {
        let native = Credential { sha2: None, ..Credential::new("secret") };
        for credential in [Credential::new("secret"), Credential::default(), native] {
            assert_eq!(Credential::from_auth_string(&credential.auth_string()), Some(credential));
        }
        assert_eq!(Credential::from_auth_string("$A$005$salted"), None);
        let salted =
            Credential::from_auth_string(&Credential::with_salt("secret").auth_string()).expect("a hash");
        assert!(
            salted.verify_password("secret") && !salted.verify_password("other") && salted.native.is_none()
        );
        // The hash that MySQL produces.
        let known = "*14E65567ABDB5135D0CFD9A70B3032C179A49EE7";
        assert_eq!(Credential { sha2: None, ..Credential::new("secret") }.auth_string(), known);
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
