//! Accounts and roles, and what they may do.

use std::fmt;
use std::net::IpAddr;

use node_sql_types::like::like_matches;
use node_sql_types::literals::hex_text;
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use sha2::{Digest, Sha256};

pub use crate::account_rules::{AccountRules, Usage};
pub use crate::rights::Rights;
use crate::salted::Salted;
use crate::server_accounts::server_accounts;

/// A set of privileges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Privileges(u64);

/// Every privilege, in the order in which SHOW GRANTS has them: its name, and the levels below the whole server where it can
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
    // MySQL 8's dynamic ones.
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
];
/// Where the dynamic ones begin: SHOW GRANTS has a line of their own for them.
const DYNAMIC: usize = 30;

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
    REPLICATION_CLIENT = "REPLICATION CLIENT", REPLICATION_SLAVE = "REPLICATION SLAVE",
    REPLICATION_APPLIER = "REPLICATION_APPLIER", REPLICATION_SLAVE_ADMIN = "REPLICATION_SLAVE_ADMIN",
    FILE = "FILE", SHOW_VIEW = "SHOW VIEW", SHOW_ROUTINE = "SHOW_ROUTINE", SYSTEM_USER = "SYSTEM_USER",
}

const fn same(a: &str, b: &str) -> bool {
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
    /// Everything but GRANT OPTION.
    pub const ALL: Privileges = Privileges((1 << PRIVILEGES.len()) - 1);

    const fn named(name: &str) -> Privileges {
        let mut at = 0;
        while !same(PRIVILEGES[at].0, name) {
            at += 1;
        }
        Privileges(1 << at)
    }
    /// The privilege of that name, in upper case.
    pub fn by_name(name: &str) -> Option<Privileges> {
        if name == "GRANT OPTION" {
            return Some(Privileges::GRANT);
        }
        PRIVILEGES.iter().position(|(known, _)| *known == name).map(|at| Privileges(1 << at))
    }
    /// Those that can be granted at a level: `d`, `t`, `c`, `r`, or any other letter for the whole server.
    pub fn of_level(level: char) -> Privileges {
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
    pub const fn and(self, other: Privileges) -> Privileges {
        Privileges(self.0 | other.0)
    }
    pub fn without(self, other: Privileges) -> Privileges {
        Privileges(self.0 & !other.0)
    }
    pub fn has(self, all: Privileges) -> bool {
        self.0 & all.0 == all.0
    }
    pub fn has_any(self, of: Privileges) -> bool {
        self.0 & of.0 != 0
    }
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
    /// Their names; of GRANT OPTION there is none.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        PRIVILEGES
            .iter()
            .enumerate()
            .filter(move |(at, _)| self.0 & (1 << at) != 0)
            .map(|(_, (name, _))| *name)
    }
    /// All that there are, and where each may be granted beside everywhere: see [`PRIVILEGES`].
    pub fn known() -> impl Iterator<Item = (&'static str, &'static str)> {
        PRIVILEGES.iter().copied()
    }
    /// As `mysql.user` has them: a name for each column, and whether it is in the set.
    pub fn columns(self) -> impl Iterator<Item = bool> {
        (0..DYNAMIC).map(move |at| self.0 & (1 << at) != 0)
    }
    fn dynamic(self) -> Privileges {
        Privileges(self.0 & Privileges::ALL.0 & !((1 << DYNAMIC) - 1))
    }
}

/// Whose account: a user and the hosts it comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Who {
    /// The user's name.
    pub user: String,
    /// A host's name or address, or a pattern with `%` and `_`, or a network (`10.1.0.0/255.255.0.0`).
    pub host: String,
}

impl Who {
    pub fn new(user: impl Into<String>, host: impl Into<String>) -> Who {
        Who { user: user.into(), host: host.into() }
    }
    /// From `user@host`, as definitions have it; without a host it is any.
    pub fn of_definer(text: &str) -> Who {
        match text.rsplit_once('@') {
            Some((user, host)) => Who::new(user, host),
            None => Who::new(text, "%"),
        }
    }
    /// `` `user`@`host` ``.
    pub fn quoted(&self) -> String {
        let quote = |name: &str| format!("`{}`", name.replace('`', "``"));
        format!("{}@{}", quote(&self.user), quote(&self.host))
    }
    /// `'user'@'host'`.
    pub fn grantee(&self) -> String {
        format!("'{}'@'{}'", self.user, self.host)
    }
    /// How narrow its host is: the first that fits is taken, from the highest on.
    fn narrowness(&self) -> usize {
        match self.host.find(['%', '_']) {
            None if self.host.contains('/') => usize::MAX - 1,
            None => usize::MAX,
            Some(at) => at,
        }
    }
    fn fits(&self, user: &str, host: &str) -> bool {
        (self.user == user || self.user.is_empty()) && host_fits(&self.host, host)
    }
}

impl fmt::Display for Who {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.user, self.host)
    }
}

/// Whether a client comes from where an account says. `localhost` is known by its addresses as well.
fn host_fits(pattern: &str, host: &str) -> bool {
    let of_loopback: &[&str] = if host == "localhost" { &["localhost", "127.0.0.1", "::1"] } else { &[] };
    let names = of_loopback.iter().copied().chain([host]);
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

/// What is kept of a password: digests, each of a digest, with which the plugins' challenges can be checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// `mysql_native_password`'s: SHA-1 of the SHA-1. Without any digest there is no password.
    pub native: Option<[u8; 20]>,
    /// `caching_sha2_password`'s: SHA-256 of the SHA-256.
    pub sha2: Option<[u8; 32]>,
    /// What that plugin shows. Of a hash from another server nothing else is known until its user has logged in.
    #[serde(default)]
    pub salted: Option<Salted>,
    /// Tokens of AWS's IAM are asked for, which only an instance that knows access keys takes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub iam: bool,
}

/// How Aurora calls what checks them.
pub const IAM: &str = "AWSAuthenticationPlugin";

impl Credential {
    /// Of an account that logs in with tokens.
    pub fn of_iam() -> Self {
        Self { iam: true, ..Self::default() }
    }
    /// Of a password; an empty one is none.
    pub fn new(password: &str) -> Credential {
        if password.is_empty() {
            return Credential::default();
        }
        let native = Sha1::digest(Sha1::digest(password)).into();
        Credential { native: Some(native), sha2: Some(twice(password.as_bytes())), ..Credential::default() }
    }
    /// The same with a hash that other servers take.
    pub fn with_salt(password: &str) -> Credential {
        let salted = if password.is_empty() { None } else { Salted::new(password) };
        Credential { salted, ..Credential::new(password) }
    }
    /// Whether it is that password's.
    pub fn fits(&self, password: &str) -> bool {
        let other = Credential::new(password);
        match (&self.native, &self.sha2, &self.salted) {
            (Some(_), ..) => self.native == other.native,
            (_, Some(_), _) => self.sha2 == other.sha2,
            (.., Some(salted)) => salted.fits(password.as_bytes()),
            _ => password.is_empty(),
        }
    }
    /// From what SHOW CREATE USER says; `None` if it is no such thing.
    pub fn from_text(text: &str) -> Option<Credential> {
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
            return Some(Credential { salted: Some(Salted::from_text(text)?), ..Credential::default() });
        }
        let (native, sha2) = text.strip_prefix("$B$")?.split_once('$')?;
        let native = if native.is_empty() { None } else { Some(bytes(native)?) };
        Some(Credential { native, sha2: Some(bytes(sha2)?), salted: None, ..Credential::default() })
    }
    /// For SHOW CREATE USER and `mysql.user`.
    pub fn text(&self) -> String {
        if self.iam {
            return "RDS".to_owned();
        }
        if let Some(salted) = &self.salted {
            return salted.text().to_owned();
        }
        let native = self.native.as_ref().map(|digest| hex_text(digest)).unwrap_or_default();
        match &self.sha2 {
            Some(sha2) => format!("$B${native}${}", hex_text(sha2)),
            None if native.is_empty() => native,
            None => format!("*{native}"),
        }
    }
    /// The plugin that checks it.
    pub fn plugin(&self) -> &'static str {
        match (&self.native, &self.sha2, &self.salted) {
            _ if self.iam => IAM,
            (Some(_), None, None) => "mysql_native_password",
            _ => "caching_sha2_password",
        }
    }
}

/// SHA-256 of the SHA-256.
pub fn twice(password: &[u8]) -> [u8; 32] {
    Sha256::digest(Sha256::digest(password)).into()
}

/// Where a privilege holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Level {
    /// `*.*`.
    Server,
    /// `db.*`; the name may be a pattern.
    Database(String),
    /// `db.table`.
    Table(String, String),
    /// Some columns of a table.
    Column(String, String, String),
    /// A procedure, or a function (true).
    Routine(String, String, bool),
}

impl Level {
    /// The letter of [`PRIVILEGES`].
    pub fn letter(&self) -> char {
        match self {
            Level::Server => 's',
            Level::Database(_) => 'd',
            Level::Table(..) => 't',
            Level::Column(..) => 'c',
            Level::Routine(..) => 'r',
        }
    }
}

/// Privileges at a level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// Where.
    pub on: Level,
    /// Which, with GRANT OPTION among them.
    pub privileges: Privileges,
}

/// An account, or a role, which is an account that nobody logs in with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Its name.
    pub who: Who,
    /// Its password.
    pub credential: Credential,
    /// ACCOUNT LOCK.
    pub locked: bool,
    /// PASSWORD EXPIRE.
    pub expired: bool,
    /// REQUIRE SSL.
    pub requires_tls: bool,
    /// What it may do.
    pub grants: Vec<Grant>,
    /// Roles, and whether it may pass them on.
    pub roles: Vec<(Who, bool)>,
    /// Those that a new session has.
    pub default_roles: Vec<Who>,
    /// COMMENT or ATTRIBUTE: JSON.
    #[serde(default)]
    pub attribute: Option<String>,
    /// What it may use up.
    #[serde(default, skip_serializing_if = "AccountRules::is_none")]
    pub rules: AccountRules,
    /// When its password became what it is: seconds since 1970.
    #[serde(default)]
    pub password_changed: u64,
    /// Of the administrator, whom the cluster's configuration names: what its password was there when a statement changed the
    /// account. Once the configuration has another one, that counts.
    #[serde(default)]
    pub configured: Option<Credential>,
}

impl Account {
    /// Who may do everything.
    pub fn administrator(user: &str, password: &str) -> Account {
        let grants = vec![Grant { on: Level::Server, privileges: Privileges::ALL.and(Privileges::GRANT) }];
        Account {
            who: Who::new(user, "%"),
            configured: Some(Credential::new(password)),
            credential: Credential::with_salt(password),
            grants,
            ..Account::default()
        }
    }
    /// Whether its password has to be another one by now: seconds since 1970.
    pub fn is_expired(&self, now: u64) -> bool {
        const DAY: u64 = 24 * 3600;
        let lasts = self.rules.password_days.filter(|days| *days > 0).map(|days| u64::from(days) * DAY);
        self.expired || lasts.is_some_and(|lasts| now > self.password_changed + lasts)
    }
    pub fn grant(&mut self, on: &Level, privileges: Privileges) {
        match self.grants.iter_mut().find(|grant| grant.on == *on) {
            Some(grant) => grant.privileges = grant.privileges.and(privileges),
            None => self.grants.push(Grant { on: on.clone(), privileges }),
        }
    }
    /// Takes privileges away, those on a table also from its columns; false if there were none at that level.
    pub fn revoke(&mut self, on: &Level, privileges: Privileges) -> bool {
        let covers = |granted: &Level| match (on, granted) {
            (Level::Table(database, table), Level::Column(d, t, _)) => (database, table) == (d, t),
            (Level::Column(database, table, column), Level::Column(d, t, c)) => {
                (database, table) == (d, t) && column.eq_ignore_ascii_case(c)
            }
            (Level::Routine(database, name, function), Level::Routine(d, n, f)) => {
                (database, function) == (d, f) && name.to_lowercase() == n.to_lowercase()
            }
            _ => on == granted,
        };
        let mut found = false;
        for grant in self.grants.iter_mut().filter(|grant| covers(&grant.on)) {
            (grant.privileges, found) = (grant.privileges.without(privileges), true);
        }
        self.grants.retain(|grant| !grant.privileges.is_empty());
        found
    }
    /// SHOW GRANTS.
    pub fn show_grants(&self) -> Vec<String> {
        let to = self.who.quoted();
        let quote = |name: &str| format!("`{}`", name.replace('`', "``"));
        let option = |privileges: Privileges| match privileges.has(Privileges::GRANT) {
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
        let server = self.grants.iter().find(|grant| grant.on == Level::Server);
        let server = server.map_or(Privileges::NONE, |grant| grant.privileges);
        let dynamic = server.dynamic();
        // MySQL 8 names them all here, however many.
        let fixed = named(server.without(dynamic), Privileges::NONE);
        let mut lines = vec![format!("GRANT {fixed} ON *.* TO {to}{}", option(server))];
        if !dynamic.is_empty() {
            let names: Vec<&str> = dynamic.names().collect();
            lines.push(format!("GRANT {} ON *.* TO {to}{}", names.join(","), option(server)));
        }
        let mut below = Vec::new();
        for Grant { on, privileges } in &self.grants {
            let all = Privileges::of_level(on.letter());
            let (order, what, place) = match on {
                Level::Server | Level::Column(..) => continue,
                Level::Database(database) => (0, named(*privileges, all), format!("{}.*", quote(database))),
                Level::Table(database, table) => {
                    let columns = self.column_lists(database, table);
                    let what = match columns.is_empty() {
                        true => named(*privileges, all),
                        false => in_order(*privileges, &columns),
                    };
                    (1, what, format!("{}.{}", quote(database), quote(table)))
                }
                Level::Routine(database, name, function) => {
                    let kind = if *function { "FUNCTION" } else { "PROCEDURE" };
                    (
                        2,
                        named(*privileges, Privileges::NONE),
                        format!("{kind} {}.{}", quote(database), quote(name)),
                    )
                }
            };
            below.push((order, format!("GRANT {what} ON {place} TO {to}{}", option(*privileges))));
        }
        // Tables of which only columns are granted.
        for Grant { on, .. } in &self.grants {
            let Level::Column(database, table, _) = on else { continue };
            let whole = Level::Table(database.clone(), table.clone());
            let columns = in_order(Privileges::NONE, &self.column_lists(database, table));
            let line = format!("GRANT {columns} ON {}.{} TO {to}", quote(database), quote(table));
            if !self.grants.iter().any(|grant| grant.on == whole) && !below.contains(&(1, line.clone())) {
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
    /// Privileges with the columns that they are for: `UPDATE (`a`, `b`)`.
    fn column_lists(&self, database: &str, table: &str) -> Vec<(&'static str, String)> {
        let mut of: Vec<(&str, Privileges)> = Vec::new();
        for grant in &self.grants {
            if let Level::Column(d, t, column) = &grant.on
                && (d.as_str(), t.as_str()) == (database, table)
            {
                of.push((column, grant.privileges));
            }
        }
        of.sort_by_key(|(column, _)| *column);
        let lists = Privileges::of_level('c').names().filter_map(|name| {
            let privilege = Privileges::by_name(name)?;
            let columns: Vec<String> = of
                .iter()
                .filter(|(_, has)| has.has(privilege))
                .map(|(column, _)| format!("`{}`", column.replace('`', "``")))
                .collect();
            (!columns.is_empty()).then(|| (name, format!("{name} ({})", columns.join(", "))))
        });
        lists.collect()
    }
}

/// Privileges on a table and on columns of it, one after the other as MySQL has them.
fn in_order(whole: Privileges, columns: &[(&str, String)]) -> String {
    let each = Privileges::of_level('t').names().flat_map(|name| {
        let whole = whole.names().find(|has| *has == name).map(str::to_owned);
        whole
            .into_iter()
            .chain(columns.iter().filter(move |(of, _)| *of == name).map(|(_, list)| list.clone()))
    });
    each.collect::<Vec<_>>().join(", ")
}

/// Every account.
#[derive(Clone, Debug, Default)]
pub struct Accounts(Vec<Account>);

impl Accounts {
    /// The accounts in the catalog, the server's own, and the administrator that the cluster's configuration names.
    pub fn new(mut all: Vec<Account>, administrator: &Account) -> Accounts {
        match all.iter_mut().find(|account| account.who == administrator.who) {
            Some(kept) if kept.configured != administrator.configured => {
                kept.credential.clone_from(&administrator.credential);
                (kept.locked, kept.expired) = (false, false);
            }
            Some(_) => {}
            None => all.push(administrator.clone()),
        }
        for own in server_accounts() {
            if !all.iter().any(|account| account.who == own.who) {
                all.push(own);
            }
        }
        all.sort_by(|a, b| b.who.narrowness().cmp(&a.who.narrowness()).then(b.who.user.cmp(&a.who.user)));
        Accounts(all)
    }
    pub fn iter(&self) -> impl Iterator<Item = &Account> {
        self.0.iter()
    }
    pub fn get(&self, who: &Who) -> Option<&Account> {
        self.0.iter().find(|account| account.who == *who)
    }
    /// The account of a user who comes from a host: the one whose host is the narrowest.
    pub fn of(&self, user: &str, host: &str) -> Option<&Account> {
        self.0.iter().find(|account| account.who.fits(user, host))
    }
    /// Whether an account has SYSTEM_USER, itself or through any role that it could activate.
    pub fn is_system_user(&self, who: &Who) -> bool {
        let roles: Vec<Who> =
            self.get(who).iter().flat_map(|it| &it.roles).map(|(role, _)| role.clone()).collect();
        self.rights(who, &roles).on_server().has(Privileges::SYSTEM_USER)
    }
    /// What an account may do with these of its roles, and theirs.
    pub fn rights(&self, who: &Who, roles: &[Who]) -> Rights {
        let mut rights = Rights::default();
        let mut todo: Vec<&Who> = vec![who];
        let mut done: Vec<&Who> = Vec::new();
        while let Some(next) = todo.pop() {
            if done.contains(&next) {
                continue;
            }
            done.push(next);
            let Some(account) = self.get(next) else { continue };
            rights.add_account(account);
            let active = |role: &&(Who, bool)| next != who || roles.contains(&role.0);
            todo.extend(account.roles.iter().filter(active).map(|(role, _)| role));
        }
        rights
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_narrowest_host_is_taken() {
        let account = |host: &str| Account { who: Who::new("bob", host), ..Account::default() };
        let hosts = ["%", "10.1.%", "10.1.2.3", "192.168.0.0/255.255.0.0", "localhost", "10.9.8.0/24"];
        let all = Accounts::new(hosts.map(account).into(), &Account::administrator("admin", "x"));
        let of = |host: &str| all.of("bob", host).map(|account| account.who.host.as_str());
        assert_eq!(of("10.1.2.3"), Some("10.1.2.3"));
        assert_eq!(of("10.1.2.4"), Some("10.1.%"));
        assert_eq!(of("192.168.7.7"), Some("192.168.0.0/255.255.0.0"));
        assert_eq!(of("10.9.8.7"), Some("10.9.8.0/24"));
        assert_eq!(of("localhost"), Some("localhost"));
        assert_eq!(of("1.2.3.4"), Some("%"));
        assert!(all.of("eve", "localhost").is_none());
    }

    #[test]
    fn patterns_fit_as_like_does() {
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
    fn a_credential_is_the_same_after_it_was_shown() {
        let native = Credential { sha2: None, ..Credential::new("secret") };
        for credential in [Credential::new("secret"), Credential::default(), native] {
            assert_eq!(Credential::from_text(&credential.text()), Some(credential));
        }
        assert_eq!(Credential::from_text("$A$005$salted"), None);
        let salted = Credential::from_text(&Credential::with_salt("secret").text()).expect("a hash");
        assert!(salted.fits("secret") && !salted.fits("other") && salted.native.is_none());
        // As every MySQL has it.
        let known = "*14E65567ABDB5135D0CFD9A70B3032C179A49EE7";
        assert_eq!(Credential { sha2: None, ..Credential::new("secret") }.text(), known);
    }

    #[test]
    fn roles_count_once_they_are_active() {
        let on = Level::Database("shop".to_owned());
        let role = |name: &str, privileges, roles| Account {
            who: Who::new(name, "%"),
            grants: vec![Grant { on: on.clone(), privileges }],
            roles,
            ..Account::default()
        };
        let reader = role("reader", Privileges::SELECT, Vec::new());
        let writer = role("writer", Privileges::INSERT, vec![(reader.who.clone(), false)]);
        let bob = Account {
            who: Who::new("bob", "%"),
            roles: vec![(writer.who.clone(), false)],
            ..Account::default()
        };
        let (who, active) = (bob.who.clone(), writer.who.clone());
        let all = Accounts::new(vec![reader, writer, bob], &Account::administrator("admin", "x"));
        assert!(all.rights(&who, &[]).on_database("shop").is_empty());
        let both = Privileges::SELECT.and(Privileges::INSERT);
        assert_eq!(all.rights(&who, &[active]).on_table("shop", "t"), both);
    }
}
