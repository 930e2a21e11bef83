//! SHOW and EXPLAIN.

use std::sync::Arc;

use super::{Query, TableName};
use crate::accounts::{Privileges, Who};
use crate::catalog::TableDef;

/// What is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Show {
    /// SHOW CREATE TABLE.
    CreateTable {
        /// Its database.
        database: String,
        /// Its name.
        table: String,
        /// SHOW CREATE VIEW.
        view: bool,
    },
    /// SHOW CREATE DATABASE.
    CreateDatabase {
        /// Its name.
        name: String,
        /// Shown with IF NOT EXISTS.
        if_not_exists: bool,
    },
    /// SHOW CREATE PROCEDURE, FUNCTION and TRIGGER.
    CreateProgram {
        /// Which of these, in upper case.
        kind: &'static str,
        /// Its database.
        database: String,
        /// Its name.
        name: String,
    },
    /// SHOW ENGINE INNODB STATUS.
    InnodbStatus,
    /// SHOW VOLUME STATUS.
    Volume,
    /// SHOW WARNINGS, SHOW ERRORS.
    Warnings {
        /// SHOW ERRORS.
        errors_only: bool,
        /// `(offset, count)`.
        limit: Option<(u64, u64)>,
    },
    /// SHOW COUNT(*) WARNINGS.
    WarningCount {
        /// SHOW COUNT(*) ERRORS.
        errors_only: bool,
    },
    /// SHOW GRANTS.
    Grants {
        /// Whose; `None`: the session's own.
        who: Option<Who>,
        /// With what these of its roles add.
        using: Vec<Who>,
    },
    /// SHOW CREATE USER.
    CreateUser {
        /// Which; `None`: the session's own.
        who: Option<Who>,
    },
    /// ANALYZE TABLE and its like: what is said of each table, and the numbers of those that are counted anew.
    Maintenance {
        /// The rows.
        rows: Vec<Vec<String>>,
        /// The tables.
        analyzed: Vec<u32>,
        /// The tables that CHECK TABLE has to read, each with the place of its row that says `OK`.
        checked: Vec<(usize, TableName)>,
    },
    /// HELP, with what is asked.
    Help(String),
    /// SHOW PROFILES.
    Profiles,
    /// A table that is always empty here, by its columns, with blanks between. It needs any one of the privileges.
    Empty(&'static str, Privileges),
    /// Rows known when the statement was translated.
    Rows {
        /// Names of the columns.
        columns: &'static [&'static str],
        /// The rows.
        rows: Vec<Vec<String>>,
    },
}

/// The forms of EXPLAIN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExplainForm {
    /// One row for each table.
    Traditional,
    /// One document.
    Json,
    /// Indented lines.
    Tree,
    /// The same, after the statement has been carried out, with its time.
    Analyze,
}

/// A statement to explain.
#[derive(Clone, Debug)]
pub struct Explained {
    pub query: Query,
    pub form: ExplainForm,
    pub tables: Vec<ShownTable>,
}

/// A table of a FROM clause.
#[derive(Clone, Debug)]
pub struct ShownTable {
    /// Its name in SQLite's SQL.
    pub sql: String,
    pub alias: String,
    /// Unless it is derived.
    pub definition: Option<Arc<TableDef>>,
}

impl Show {
    /// SHOW PRIVILEGES.
    pub fn privileges() -> Self {
        let row = |line: &str| line.split('|').map(str::to_owned).collect();
        let mut rows: Vec<Vec<String>> = include_str!("privileges.txt").lines().map(row).collect();
        // Those of later times have no comment.
        let dynamic = Privileges::known().filter(|(name, _)| name.contains('_'));
        rows.extend(dynamic.map(|(name, _)| [name, "Server Admin", ""].map(str::to_owned).to_vec()));
        Self::Rows { columns: &["Privilege", "Context", "Comment"], rows }
    }
}
