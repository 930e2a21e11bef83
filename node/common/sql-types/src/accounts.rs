//! Account names, privileges and the objects on which they are granted.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::engine_version::EngineVersion;
use crate::like::like_matches;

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
    AUTHENTICATION_POLICY_ADMIN = "AUTHENTICATION_POLICY_ADMIN", APPLICATION_PASSWORD_ADMIN = "APPLICATION_PASSWORD_ADMIN",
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
    pub fn upgraded(self) -> Privileges {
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
    pub fn revoked(self, revoked: Privileges) -> Privileges {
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
    /// Returns the dynamic privileges in the set.
    pub fn dynamic(self) -> Privileges {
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
    pub fn host_specificity(&self) -> usize {
        match self.host.find(['%', '_']) {
            None if self.host.contains('/') => usize::MAX - 1,
            None => usize::MAX,
            Some(at) => at,
        }
    }
    /// Returns whether a client with this user name and host may log in to the account.
    pub fn matches_client(&self, user: &str, host: &str) -> bool {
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
