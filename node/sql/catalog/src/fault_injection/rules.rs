//! Fault rules, which aim a fault at a statement or a commit (`docs/rfcs/0023-fault-rules.md`).

use std::fmt;
use std::time::Duration;

use node_sql_types::error::{SqlError, SqlResult};
use serde::{Deserialize, Serialize};

use super::unix_time;
use crate::plan::TableName;
use crate::storage::row_store::StoreError;

const DEFAULT_LIFETIME: Duration = Duration::from_secs(300);
const LIFETIME_MAX: Duration = Duration::from_secs(365 * 86_400);
const RULES_MAX: usize = 100;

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
    /// A LIKE pattern for [`normalized_statement`].
    pub pattern: Option<String>,
    pub user: Option<String>,
    pub skip: u64,
    pub times: u64,
    pub lifetime: Duration,
}

/// Returns the text that LIKE matches, given a statement's digest text.
pub fn normalized_statement(digest: &str) -> String {
    digest
        .replace("` . `", ".")
        .replace('`', "")
        .replace(" ,", ",")
        .replace("( ", "(")
        .replace(" )", ")")
        .trim()
        .to_owned()
}

impl FaultRule {
    pub fn new(action: FaultAction, timing: FaultTiming, event: FaultEvent) -> Self {
        Self {
            action,
            timing,
            event,
            table: None,
            if_exists: false,
            pattern: None,
            user: None,
            skip: 0,
            times: 1,
            lifetime: DEFAULT_LIFETIME,
        }
    }

    /// Returns the error with this code, if a server can report it at the rule's position.
    pub fn error(&self, code: u16) -> Option<SqlError> {
        use FaultEvent::{Commit, Read, Write};
        let reason = "simulated by a fault rule".to_owned();
        Some(match (code, self.timing, self.event) {
            (3024, _, Commit) => StoreError::OutcomeUnknown { reason }.into(),
            (_, FaultTiming::After, _) => return None,
            (1030, ..) => StoreError::Unavailable { reason }.into(),
            (1213, ..) => SqlError::deadlock(),
            (1205, _, Read | Write) => SqlError::lock_timeout(),
            (1615, _, Read | Write) => SqlError::new(code, "Prepared statement needs to be re-prepared"),
            (1290, _, Write | Commit) => SqlError::read_only_server(),
            (1836, _, Write | Commit) => SqlError::read_only_mode(),
            (1792, _, Write) => SqlError::read_only_transaction(),
            _ => return None,
        })
    }

    pub fn validate(&self) -> SqlResult<()> {
        let problem = match self.action {
            FaultAction::Error(code) if self.error(code).is_none() => {
                "This error cannot be simulated there. BEFORE READ accepts 1030, 1205, 1213 and 1615; BEFORE WRITE also 1290, 1792 and 1836; BEFORE COMMIT 1030, 1213, 1290, 1836 and 3024; AFTER COMMIT 3024"
            }
            _ if self.times == 0 => "TIMES must be at least 1",
            _ if self.lifetime.is_zero() || self.lifetime > LIFETIME_MAX => {
                "The interval of a fault rule must be between one second and one year"
            }
            _ => return Ok(()),
        };
        Err(SqlError::new(1105, problem))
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
            write!(f, " ON `{}`.`{}`", database.replace('`', "``"), table.replace('`', "``"))?;
            f.write_str(if self.if_exists { " IF EXISTS" } else { "" })?;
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

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredRule {
    pub id: u64,
    pub rule: FaultRule,
    /// The process and the connection that created the rule, which it never matches.
    pub creator: (u64, u64),
    /// Unix time.
    pub expires_at: Duration,
    /// The matches so far, including the skipped ones.
    pub matches: u64,
}

impl StoredRule {
    pub fn hits(&self) -> u64 {
        self.matches.saturating_sub(self.rule.skip)
    }
    pub fn has_expired(&self) -> bool {
        unix_time() >= self.expires_at
    }
    pub fn is_active(&self) -> bool {
        self.hits() < self.rule.times && !self.has_expired()
    }
}

/// The catalog row that holds all rules, in the order of their creation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FaultRuleSet {
    /// `@@server_uuid`. A clone or a restored cluster has another one, and ignores the row.
    pub volume: String,
    pub rules: Vec<StoredRule>,
}

impl FaultRuleSet {
    pub fn add(&mut self, rule: FaultRule, creator: (u64, u64)) -> SqlResult<()> {
        if self.rules.len() >= RULES_MAX {
            // A statement may still hang on a rule that has had all its hits.
            let unused = self.rules.iter().position(|old| {
                old.has_expired() || !old.is_active() && old.rule.action != FaultAction::Hang
            });
            let text = format!("There are already {RULES_MAX} fault rules. Run ALTER SYSTEM END SIMULATION");
            self.rules.remove(unused.ok_or_else(|| SqlError::new(1105, text))?);
        }
        let (id, expires_at) = (node_locks::runtime::random_u64(), unix_time() + rule.lifetime);
        self.rules.push(StoredRule { id, rule, creator, expires_at, matches: 0 });
        Ok(())
    }

    /// Counts a match of a rule, and returns whether the rule fires.
    pub fn count_match(&mut self, id: u64) -> bool {
        self.rules.iter_mut().find(|rule| rule.id == id && rule.is_active()).is_some_and(|rule| {
            rule.matches += 1;
            rule.hits() > 0
        })
    }
}
