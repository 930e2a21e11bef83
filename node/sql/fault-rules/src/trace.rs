//! The messages between a test of an application and the instances that it traces
//! (`docs/rfcs/0027-application-tests.md`). They travel as JSON in `ALTER SYSTEM TRACE`, and contain no row values
//! other than the keys of [`Access`].

use std::time::Duration;

use node_sql_types::faults::FaultRule;
use node_sql_types::schema::TableName;
use serde::{Deserialize, Serialize};

/// The parameter with which a cluster opts in.
pub const OPT_IN_PARAMETER: &str = "borealis_application_tests";
/// An instance refuses a test that has another version of these messages.
pub const TRACE_VERSION: u32 = 3;
/// A trace ends this long after its last request.
pub const TRACE_LEASE: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TraceCommand<Request = TraceRequest> {
    pub version: u32,
    /// Identifies the trace. An instance has at most one.
    pub token: u64,
    pub request: Request,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TraceRequest {
    /// Starts the trace, or takes it over from an earlier connection. When this connection closes, the settings end
    /// and all held statements continue.
    Attach(TraceSettings),
    Configure(TraceSettings),
    /// Returns the records with a greater sequence number, and waits up to `wait` for the first one.
    Poll {
        acknowledged: u64,
        wait: Duration,
    },
    Resume {
        sequence: u64,
        action: ResumeAction,
    },
    /// Makes this writer of a multi-master cluster the target of [`TraceSettings::forwarding`].
    AcceptForwarding,
    /// Returns the ID of each connection that waits for a row lock or a metadata lock.
    ListLockWaits,
    Stop,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TraceSettings {
    /// Only the sessions of this user are traced.
    pub user: Option<String>,
    /// Whether every statement and every commit waits for [`TraceRequest::Resume`] before it starts.
    pub holds_all: bool,
    /// The text of a statement that waits. So does the commit of its transaction, before and after it takes effect.
    pub breakpoint: Option<String>,
    pub replica_lag: Duration,
    /// Whether the instance refuses logins and closes each traced connection at its next statement.
    pub is_down: bool,
    /// The first table that generates an ID skips this many, the second twice as many, and so on.
    pub skipped_ids: u64,
    /// Whether each statement is followed by [`TraceEvent::Accessed`].
    pub records_accesses: bool,
    /// If set, new transactions run on the writer that has last accepted forwarding. Each such time has a new number.
    pub forwarding: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ResumeAction {
    Continue,
    /// Only the rule's action and position matter.
    Simulate(FaultRule),
    /// Rolls back instead of committing, and reports success.
    DiscardCommit,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TracedStatement {
    /// The client's statement, without its values.
    pub text: String,
    pub verb: Verb,
    /// The tables that it changes, or else those that it reads.
    pub tables: Vec<TableName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Verb {
    Select,
    LockingSelect,
    Insert,
    Update,
    Delete,
}

impl Verb {
    pub fn is_write(self) -> bool {
        !matches!(self, Self::Select | Self::LockingSelect)
    }
}

/// The keys of a table's rows and index entries that a statement has read or written.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Access {
    pub table: TableName,
    pub is_write: bool,
    /// Each range's start and exclusive end in hexadecimal, which keeps the order of the keys.
    pub ranges: Vec<(String, Option<String>)>,
}

impl Access {
    /// Returns whether the order of two accesses can matter.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        let is_before = |start: &String, end: &Option<String>| end.as_ref().is_none_or(|end| start < end);
        let overlaps = |(start, end): &(String, Option<String>)| {
            other.ranges.iter().any(|other| is_before(start, &other.1) && is_before(&other.0, end))
        };
        (self.is_write || other.is_write) && self.table == other.table && self.ranges.iter().any(overlaps)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TraceEvent {
    /// A statement that uses a table is about to start.
    Statement {
        statement: TracedStatement,
        /// Whether its transaction has already begun a write.
        follows_write: bool,
        on_replica: bool,
        /// The comment in which a framework names the statement's source.
        comment: Option<String>,
    },
    /// The keys that the session's statement has used, once it has ended with or without an error.
    Accessed(Vec<Access>),
    /// A transaction with changes is about to commit.
    Commit,
    /// Lists the tables that the transaction's statements have changed.
    Committed(Vec<TableName>),
    /// A transaction that had begun a write has been rolled back.
    RolledBack,
    /// The server has finished a client's request.
    Finished {
        error: Option<u16>,
        in_transaction: bool,
    },
    /// The client of a held statement has closed its connection or cancelled the statement.
    Abandoned,
    Closed,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TraceRecord {
    pub sequence: u64,
    /// Unix time.
    pub time: Duration,
    pub connection: u64,
    pub event: TraceEvent,
    /// Whether the session waits for [`TraceRequest::Resume`].
    pub is_held: bool,
}

/// Returns the comment at the start of a statement, after its first word, or at its end. Any other one could be part
/// of a string value.
pub fn source_comment(sql: &str) -> Option<String> {
    const CHARACTERS_MAX: usize = 500;
    let sql = sql.trim().trim_end_matches(';').trim_end();
    let trailing = || Some(sql.strip_suffix("*/")?.rsplit_once("/*")?.1);
    let rest = sql.trim_start_matches(|letter: char| letter.is_ascii_alphabetic()).trim_start();
    let leading = || Some(rest.strip_prefix("/*")?.split_once("*/")?.0);
    let comment = trailing().or_else(leading).filter(|comment| !comment.starts_with(['!', '+']))?;
    Some(comment.trim().chars().take(CHARACTERS_MAX).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_comments_outside_the_statement_are_reported() {
        for (sql, expected) in [
            ("SELECT 1 /*file='a.py%3A3'*/;", Some("file='a.py%3A3'")),
            ("/* a.rb:3 */ SELECT '/* private */'", Some("a.rb:3")),
            ("UPDATE /* Queue::claim */ jobs SET a = 1", Some("Queue::claim")),
            ("SELECT /*+ NO_ICP(t) */ 1", None),
            ("SELECT '/* private */'", None),
            ("/*!80000 SELECT 'private' */", None),
        ] {
            assert_eq!(source_comment(sql).as_deref(), expected, "{sql}");
        }
    }
}
