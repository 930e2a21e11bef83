//! The SHOW statements that are not rewritten as queries, and the formats of EXPLAIN.

use std::ops::Range;

use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::schema::TableName;

/// A SHOW statement, or a similar statement (such as HELP or CHECK TABLE) whose result rows
/// are built directly instead of by a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Show {
    CreateTable {
        database: String,
        table: String,
        /// True for SHOW CREATE VIEW.
        view: bool,
    },
    CreateDatabase {
        name: String,
        /// Include IF NOT EXISTS in the output.
        if_not_exists: bool,
    },
    /// SHOW CREATE PROCEDURE, FUNCTION and TRIGGER.
    CreateProgram {
        /// The type of stored program: `PROCEDURE`, `FUNCTION` or `TRIGGER`.
        kind: &'static str,
        database: String,
        name: String,
    },
    /// SHOW ENGINE INNODB STATUS.
    InnodbStatus,
    /// SHOW VOLUME STATUS.
    Volume,
    /// SHOW WARNINGS, SHOW ERRORS.
    Warnings {
        /// True for SHOW ERRORS.
        errors_only: bool,
        /// The LIMIT clause, as `(offset, count)`.
        limit: Option<(u64, u64)>,
    },
    /// SHOW COUNT(*) WARNINGS.
    WarningCount {
        /// True for SHOW COUNT(*) ERRORS.
        errors_only: bool,
    },
    Grants {
        /// The account whose grants are shown; `None` means the current account.
        account: Option<AccountName>,
        /// Roles whose privileges are included.
        using: Vec<AccountName>,
    },
    CreateUser {
        /// The account to show; `None` means the current account.
        account: Option<AccountName>,
    },
    /// ANALYZE TABLE, CHECK TABLE and other table maintenance statements.
    Maintenance {
        /// The result rows.
        rows: Vec<Vec<String>>,
        /// IDs of the tables whose statistics must be refreshed.
        analyzed: Vec<u32>,
        /// The tables that CHECK TABLE must read, each with the index of its `OK` result row.
        checked: Vec<(usize, TableName)>,
    },
    /// HELP, with its search string.
    Help(String),
    Profiles,
    BinaryLog(ShowBinaryLog),
    /// SHOW REPLICA STATUS, with the names of its columns as in `Empty`.
    ReplicaStatus(&'static str),
    /// A SHOW statement that always returns no rows. Holds the result's column names, separated by spaces,
    /// and the privileges that allow the statement (any one is enough).
    Empty(&'static str, Privileges),
    /// A result whose rows are already known when the statement is planned.
    Rows {
        columns: &'static [&'static str],
        rows: Vec<Vec<String>>,
    },
}

/// The output format of EXPLAIN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExplainFormat {
    /// One row per table.
    Traditional,
    /// A single JSON document.
    Json,
    /// An indented tree.
    Tree,
    /// EXPLAIN ANALYZE: executes the statement and adds timing to the tree.
    Analyze,
}

impl Show {
    /// Builds the result of SHOW PRIVILEGES.
    pub fn privileges(version: EngineVersion) -> Self {
        let row = |line: &str| line.split('|').map(str::to_owned).collect();
        let mut rows: Vec<Vec<String>> = include_str!("privileges.txt").lines().map(row).collect();
        // Dynamic privileges have no description.
        let dynamic = Privileges::ALL.in_version(version).names().filter(|name| name.contains('_'));
        rows.extend(dynamic.map(|name| [name, "Server Admin", ""].map(str::to_owned).to_vec()));
        Self::Rows { columns: &["Privilege", "Context", "Comment"], rows }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShowBinaryLog {
    Status,
    Files,
    /// An empty `file` means the oldest one.
    Events {
        file: String,
        position: u64,
        rows: Range<u64>,
    },
}

impl ShowBinaryLog {
    /// The columns of SHOW BINLOG EVENTS, in the notation of [`Show::Empty`].
    pub const EVENT_COLUMNS: &str = "Log_name Pos## Event_type Server_id# End_log_pos## Info";

    pub fn columns(&self) -> &'static str {
        match self {
            Self::Status => "File Position## Binlog_Do_DB Binlog_Ignore_DB Executed_Gtid_Set",
            Self::Files => "Log_name File_size## Encrypted",
            Self::Events { .. } => Self::EVENT_COLUMNS,
        }
    }
}
