//! What looks after tables and measurements, and not after rows.

use std::sync::Arc;

use super::{Query, TableName};
use crate::catalog::TableDef;

/// Tables by the names that the client is told; `None`: there is none.
#[derive(Clone, Debug)]
pub struct Checksum {
    pub tables: Vec<(String, Option<Arc<TableDef>>)>,
    /// Only what is known without reading the rows: nothing.
    pub quick: bool,
}

/// What becomes of a table's histograms.
#[derive(Clone, Debug)]
pub struct Histograms {
    pub table: Arc<TableDef>,
    /// Columns by name; with how often each of their values comes, in order, for one that can have a histogram.
    pub columns: Vec<(String, Result<Query, &'static str>)>,
    /// `None`: they go.
    pub buckets: Option<u32>,
}

/// A change of what is measured, or of what has been.
#[derive(Clone, Debug)]
pub enum Measured {
    /// Rows of a `setup_…` table, or of `threads`, by their names: the query gives these, and what the columns become.
    Set { table: String, columns: Vec<String>, query: Box<Query> },
    /// Nothing is known any more of what a table shows.
    Forget { database: String, table: String },
    /// A log of queries begins anew; what was in it goes into the table with `_backup` behind its name.
    Rotate { log: String },
}

impl Measured {
    /// `RENAME TABLE mysql.slow_log TO mysql.slow_log_backup`, with which a log begins anew.
    pub fn rotation(pairs: &[(TableName, TableName)]) -> Option<Self> {
        let [(from, to)] = pairs else { return None };
        let is_log = from.database == "mysql" && matches!(&*from.table, "slow_log" | "general_log");
        let rotates = is_log && to.database == from.database && to.table == format!("{}_backup", from.table);
        rotates.then(|| Self::Rotate { log: from.table.clone() })
    }
}
