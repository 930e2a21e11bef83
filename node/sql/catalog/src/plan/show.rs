//! Plans for SHOW and EXPLAIN statements.

use node_sql_types::engine_version::EngineVersion;
use std::sync::Arc;

use super::{Query, TableName};
use crate::accounts::{AccountName, Privileges};
use crate::catalog::TableDef;

/// The plan of a SHOW statement, or of a similar statement (such as HELP or CHECK TABLE) whose result rows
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
    BinaryLog(super::ShowBinaryLog),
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

/// A statement to explain.
#[derive(Clone, Debug)]
pub struct ExplainStatement {
    pub query: Query,
    pub format: ExplainFormat,
    pub tables: Vec<ExplainTable>,
    /// The user variable that receives the plan instead of the client.
    pub into: Option<String>,
}

/// A table in the FROM clause of an explained query.
#[derive(Clone, Debug)]
pub struct ExplainTable {
    /// The table's name in the SQLite query.
    pub sql: String,
    pub alias: String,
    /// `None` for a derived table.
    pub definition: Option<Arc<TableDef>>,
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
