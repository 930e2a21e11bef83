//! The table in which the import's Job records its progress, and from which the operator reads it.

use crds::setup::ImportProgress;
use mysql::Conn;
use node_error_codes::{ER_BAD_DB_ERROR, ER_NO_SUCH_TABLE};
use node_setup::sql::{self, SqlError, execute, query, quote_text};
use serde::{Deserialize, Serialize};

use super::{ImportError, failed_to};

const JOURNAL: &str = "borealis_operator.import_progress";
const JOURNAL_COLUMNS: &str = "id INT PRIMARY KEY, entry TEXT NOT NULL";
pub(super) const WARNINGS_TABLE: &str = "borealis_operator.import_warnings";
const WARNINGS_COLUMNS: &str = "id INT PRIMARY KEY, message TEXT NOT NULL";

/// The stages of an attempt, in order. Their names appear in the status.
#[derive(Clone, Copy, Debug)]
pub(super) enum ImportStage {
    CreatingSchema,
    Copying,
    Verifying,
    Completed,
}

/// The journal's only entry, which is stored as JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ImportJournal {
    pub(crate) progress: ImportProgress,
    /// The databases that belong to the import until it is complete.
    pub(super) databases: Vec<String>,
    /// A description of the completed import.
    pub(crate) summary: String,
    /// How the copy differs from the source. The warnings have their own table, because the entry has a size limit.
    #[serde(skip)]
    pub(super) warnings: Vec<String>,
}

pub(crate) fn is_complete(progress: &ImportProgress) -> bool {
    progress.stage == format!("{:?}", ImportStage::Completed)
}

/// Returns `None` if no attempt has started to copy.
pub(crate) fn read(connection: &mut Conn) -> Result<Option<ImportJournal>, SqlError> {
    let mut rows = match query(connection, &format!("SELECT entry FROM {JOURNAL}")) {
        Err(SqlError::Server { code: ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE, .. }) => return Ok(None),
        rows => rows?,
    };
    let entry = rows.pop().map(|[json]| serde_json::from_str(&json)).transpose();
    entry.map_err(|_| SqlError::UnexpectedResult("an invalid entry of the import's journal"))
}

impl ImportJournal {
    /// Returns the entry for a new attempt.
    pub(super) fn after(earlier: Option<ImportJournal>) -> ImportJournal {
        let earlier = earlier.unwrap_or_default();
        let progress =
            ImportProgress { attempts: earlier.progress.attempts + 1, ..ImportProgress::default() };
        ImportJournal { progress, databases: earlier.databases, ..ImportJournal::default() }
    }

    pub(super) fn enter(&mut self, target: &mut Conn, stage: ImportStage) -> Result<(), ImportError> {
        sql::ensure_journal_table(target, JOURNAL, JOURNAL_COLUMNS)
            .map_err(failed_to("record the progress"))?;
        self.progress.stage = format!("{stage:?}");
        self.save(target)
    }

    pub(super) fn save_warnings(&self, target: &mut Conn) -> Result<(), SqlError> {
        sql::ensure_journal_table(target, WARNINGS_TABLE, WARNINGS_COLUMNS)?;
        execute(target, &format!("DELETE FROM {WARNINGS_TABLE}"))?;
        self.warnings.iter().zip(1..).try_for_each(|(warning, id)| {
            execute(target, &format!("INSERT INTO {WARNINGS_TABLE} VALUES ({id}, {})", quote_text(warning)))
        })
    }

    pub(super) fn save(&self, target: &mut Conn) -> Result<(), ImportError> {
        let json = serde_json::to_string(self).expect("the entry serializes to JSON");
        execute(target, &format!("REPLACE INTO {JOURNAL} VALUES (1, {})", quote_text(&json)))
            .map_err(failed_to("record the progress"))
    }
}
