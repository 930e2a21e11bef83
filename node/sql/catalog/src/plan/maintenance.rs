//! Plans for table maintenance statements and changes to instrumentation tables.

use std::sync::Arc;

use node_sql_types::schema::TableName;
use node_tables::definition::TableDef;

use super::Query;

/// CHECKSUM TABLE. Lists each table's display name with its definition, or with `None` if the table does not
/// exist.
#[derive(Clone, Debug)]
pub struct ChecksumTable {
    pub tables: Vec<(String, Option<Arc<TableDef>>)>,
    /// QUICK: report only a stored checksum. This server stores none.
    pub quick: bool,
}

/// The reason why a column cannot have a histogram.
#[derive(Clone, Debug, thiserror::Error)]
pub enum HistogramError {
    #[error("The column '{0}' does not exist.")]
    UnknownColumn(String),
    #[error("The column '{0}' is covered by a single-part unique index.")]
    UniqueColumn(String),
}

/// ANALYZE TABLE … UPDATE HISTOGRAM or DROP HISTOGRAM.
#[derive(Clone, Debug)]
pub struct HistogramUpdate {
    pub table: Arc<TableDef>,
    /// The named columns, each with a query that returns its sorted values and their frequencies, or with the
    /// reason why it cannot have a histogram.
    pub columns: Vec<(String, Result<Query, HistogramError>)>,
    /// The number of buckets; `None` drops the histograms.
    pub buckets: Option<u32>,
}

/// A statement that changes instrumentation settings or collected data.
#[derive(Clone, Debug)]
pub enum InstrumentationChange {
    /// UPDATE of a `setup_…` table or `threads`. The query returns the row names and the new column values.
    Set { table: String, columns: Vec<String>, query: Box<Query> },
    /// Resets the statistics or log entries that a `performance_schema` or log table shows.
    Truncate { database: String, table: String },
    /// Moves a query log's entries to its `_backup` table.
    RotateLog { log: String },
}

impl InstrumentationChange {
    /// Recognizes a log rotation, such as `RENAME TABLE mysql.slow_log TO mysql.slow_log_backup`.
    pub fn from_rename(pairs: &[(TableName, TableName)]) -> Option<Self> {
        let [(from, to)] = pairs else { return None };
        let is_log = from.database == "mysql" && matches!(&*from.table, "slow_log" | "general_log");
        let rotates = is_log && to.database == from.database && to.table == format!("{}_backup", from.table);
        rotates.then(|| Self::RotateLog { log: from.table.clone() })
    }
}
