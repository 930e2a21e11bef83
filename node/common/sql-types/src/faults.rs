//! The faults that Aurora's `ALTER SYSTEM CRASH` and `ALTER SYSTEM SIMULATE …` request.

use std::fmt;
use std::time::Duration;

use node_error_codes::{
    ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, ER_GET_ERRNO, ER_LOCK_DEADLOCK, ER_LOCK_WAIT_TIMEOUT,
    ER_NEED_REPREPARE, ER_OPTION_PREVENTS_STATEMENT, ER_QUERY_TIMEOUT, ER_READ_ONLY_MODE, ER_UNKNOWN_ERROR,
};
use serde::{Deserialize, Serialize};

use crate::error::{SqlError, SqlResult};
use crate::literals::quote_identifier;
use crate::schema::TableName;

/// A fault requested by ALTER SYSTEM.
#[derive(Clone, Debug, PartialEq)]
pub enum InjectedFault {
    /// This instance exits immediately, as if killed.
    Crash,
    /// Replicas stop receiving new transactions.
    Replicas(ReplicaFault),
    /// Storage nodes appear slow or unavailable to this instance.
    Disks(DiskFault),
    Rule(FaultRule),
    /// ALTER SYSTEM END SIMULATION.
    End,
    /// ALTER SYSTEM END SIMULATION IN DATABASE, which ends only that database's rules.
    EndInDatabase(String),
    /// This replica serves a database as it is now, for this long.
    StaleReads {
        database: String,
        duration: Duration,
    },
    EndStaleReads(String),
    /// ALTER SYSTEM TRACE, with a request of the `test` command.
    Trace(String),
    /// A statement that isolates the tests of a database. An empty name stands for the session's default database.
    Test {
        step: TestStep,
        database: String,
    },
}

impl InjectedFault {
    /// Returns the only database that the statement concerns, if there is one.
    pub fn scope(&self) -> Option<&str> {
        match self {
            Self::Rule(rule) => rule.scope(),
            Self::EndInDatabase(database)
            | Self::StaleReads { database, .. }
            | Self::EndStaleReads(database)
            | Self::Test { database, .. } => Some(database),
            Self::Crash | Self::Replicas(_) | Self::Disks(_) | Self::End | Self::Trace(_) => None,
        }
    }
}

/// The statements of `docs/rfcs/0034-test-isolation.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestStep {
    SaveBaseline,
    Begin,
    End,
    SyncReader,
    HoldReader,
    ReleaseReader,
}

impl TestStep {
    pub const KEYWORDS: [(&str, Self); 6] = [
        ("SAVE BASELINE", Self::SaveBaseline),
        ("BEGIN TEST", Self::Begin),
        ("END TEST", Self::End),
        ("SYNC READER", Self::SyncReader),
        ("HOLD READER", Self::HoldReader),
        ("RELEASE READER", Self::ReleaseReader),
    ];
}

impl fmt::Display for TestStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(keyword(&Self::KEYWORDS, self))
    }
}

/// `SIMULATE … READ REPLICA FAILURE`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReplicaFault {
    /// Fraction of the time during which the fault is active, from 0 to 1.
    #[serde(rename = "share")]
    pub fraction: f64,
    /// The affected replica; `None` means all replicas.
    pub replica: Option<String>,
    /// How long the fault lasts. In a fault decoded from its catalog row, this is the remaining time.
    #[serde(rename = "time")]
    pub duration: Duration,
}

/// `SIMULATE … DISK FAILURE` and `… DISK CONGESTION`.
#[derive(Clone, Debug, PartialEq)]
pub struct DiskFault {
    /// Fraction of the time during which the fault is active, from 0 to 1.
    pub fraction: f64,
    /// The number of the affected storage node; `None` means all nodes.
    pub node: Option<u64>,
    /// Minimum and maximum delay added to each response; `None` drops the responses.
    pub delay: Option<(Duration, Duration)>,
    pub duration: Duration,
}

/// How long a fault rule or stale reads last without FOR INTERVAL.
pub const DEFAULT_LIFETIME: Duration = Duration::from_secs(300);
const LIFETIME_MAX: Duration = Duration::from_secs(365 * 86_400);

/// Checks the interval of a fault rule or of stale reads.
pub fn check_lifetime(lifetime: Duration) -> SqlResult<()> {
    if lifetime.is_zero() || lifetime > LIFETIME_MAX {
        return Err(SqlError::new(
            ER_UNKNOWN_ERROR,
            "The interval of a fault rule must be between one second and one year",
        ));
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FaultAction {
    Error(u16),
    Disconnect,
    Hang,
    Failover,
    Crash,
    ZeroDowntimeRestart,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FaultTiming {
    Before,
    After,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FaultEvent {
    Read,
    Write,
    Commit,
}

impl FaultAction {
    pub const KEYWORDS: [(&str, Self); 5] = [
        ("DISCONNECT", Self::Disconnect),
        ("HANG", Self::Hang),
        ("FAILOVER", Self::Failover),
        ("CRASH", Self::Crash),
        ("ZERO DOWNTIME RESTART", Self::ZeroDowntimeRestart),
    ];
}

impl FaultTiming {
    pub const KEYWORDS: [(&str, Self); 2] = [("BEFORE", Self::Before), ("AFTER", Self::After)];
}

impl FaultEvent {
    pub const KEYWORDS: [(&str, Self); 3] =
        [("READ", Self::Read), ("WRITE", Self::Write), ("COMMIT", Self::Commit)];
}

/// The clauses of `ALTER SYSTEM SIMULATE`. `Display` prints them as SQL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRule {
    pub action: FaultAction,
    pub timing: FaultTiming,
    pub event: FaultEvent,
    pub table: Option<TableName>,
    /// Whether the table may be created after the rule.
    pub if_exists: bool,
    /// Limits a rule without a table to the tables of one database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// A LIKE pattern for the statement's normalized text.
    pub pattern: Option<String>,
    pub user: Option<String>,
    pub skip: u64,
    pub times: u64,
    pub lifetime: Duration,
}

impl FaultRule {
    pub fn new(action: FaultAction, timing: FaultTiming, event: FaultEvent) -> Self {
        Self {
            action,
            timing,
            event,
            table: None,
            if_exists: false,
            database: None,
            pattern: None,
            user: None,
            skip: 0,
            times: 1,
            lifetime: DEFAULT_LIFETIME,
        }
    }

    /// Returns the only database in which the rule can match, if there is one.
    pub fn scope(&self) -> Option<&str> {
        self.table.as_ref().map(|table| &*table.database).or(self.database.as_deref())
    }

    /// Returns the error with this code, if a server can report it at the rule's position.
    pub fn error(&self, code: u16) -> Option<SqlError> {
        use FaultEvent::{Commit, Read, Write};
        let reason = "simulated by a fault rule";
        Some(match (code, self.timing, self.event) {
            (ER_QUERY_TIMEOUT, _, Commit) => SqlError::commit_outcome_unknown(reason),
            (_, FaultTiming::After, _) => return None,
            (ER_GET_ERRNO, ..) => SqlError::volume_unavailable(reason),
            (ER_LOCK_DEADLOCK, ..) => SqlError::deadlock(),
            (ER_LOCK_WAIT_TIMEOUT, _, Read | Write) => SqlError::lock_timeout(),
            (ER_NEED_REPREPARE, _, Read | Write) => {
                SqlError::new(code, "Prepared statement needs to be re-prepared")
            }
            (ER_OPTION_PREVENTS_STATEMENT, _, Write | Commit) => SqlError::read_only_server(),
            (ER_READ_ONLY_MODE, _, Write | Commit) => SqlError::read_only_mode(),
            (ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, _, Write) => SqlError::read_only_transaction(),
            _ => return None,
        })
    }

    pub fn validate(&self) -> SqlResult<()> {
        let problem = match self.action {
            FaultAction::Error(code) if self.error(code).is_none() => {
                "This error cannot be simulated there. BEFORE READ accepts 1030, 1205, 1213 and 1615; BEFORE WRITE also 1290, 1792 and 1836; BEFORE COMMIT 1030, 1213, 1290, 1836 and 3024; AFTER COMMIT 3024"
            }
            _ if self.times == 0 => "TIMES must be at least 1",
            _ => return check_lifetime(self.lifetime),
        };
        Err(SqlError::new(ER_UNKNOWN_ERROR, problem))
    }
}

fn keyword<T: PartialEq>(all: &[(&'static str, T)], value: &T) -> &'static str {
    all.iter().find(|(_, known)| known == value).map_or("", |(keyword, _)| keyword)
}

impl fmt::Display for FaultRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.action {
            FaultAction::Error(code) => write!(f, "ERROR {code}")?,
            action => f.write_str(keyword(&FaultAction::KEYWORDS, &action))?,
        }
        write!(
            f,
            " {} {}",
            keyword(&FaultTiming::KEYWORDS, &self.timing),
            keyword(&FaultEvent::KEYWORDS, &self.event)
        )?;
        if let Some(TableName { database, table }) = &self.table {
            write!(f, " ON {}.{}", quote_identifier(database), quote_identifier(table))?;
            f.write_str(if self.if_exists { " IF EXISTS" } else { "" })?;
        }
        if let Some(database) = &self.database {
            write!(f, " IN DATABASE {}", quote_identifier(database))?;
        }
        for (clause, text) in [("LIKE", &self.pattern), ("FOR USER", &self.user)] {
            if let Some(text) = text {
                write!(f, " {clause} '{}'", text.replace('\\', "\\\\").replace('\'', "''"))?;
            }
        }
        for (clause, count, default) in [("SKIP", self.skip, 0), ("TIMES", self.times, 1)] {
            if count != default {
                write!(f, " {clause} {count}")?;
            }
        }
        if self.lifetime != DEFAULT_LIFETIME {
            write!(f, " FOR INTERVAL {} SECOND", self.lifetime.as_secs())?;
        }
        Ok(())
    }
}
