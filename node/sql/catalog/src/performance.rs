//! What an instance measures of its sessions, for `performance_schema`, `sys` and the logs of queries.
//!
//! A statement costs two looks at the clock, and a few additions under two locks: that of its session, which only readers
//! of these tables ask for as well, and that of the digests. Nothing is measured of waits, stages, files and memory.

mod digest;
mod logs;
mod statements;
mod switches;
mod tables;

use std::time::{SystemTime, UNIX_EPOCH};

use node_locks::Mutex;

pub use digest::{Digest, digest};
pub use logs::{Logged, Logs};
pub use statements::{Event, Outcome, Raised, Statements, Summary, Thread, Totals};
pub use switches::{CONSUMERS, Switches};
pub use tables::{Reads, Tables, Touched};

/// All that an instance has measured.
pub struct Performance {
    /// `@@performance_schema`.
    pub on: bool,
    /// When the instance began: seconds since 1970.
    pub began_seconds: u64,
    pub statements: Statements,
    pub switches: Switches,
    pub tables: Mutex<Tables>,
    pub logs: Logs,
}

impl Performance {
    pub fn new(on: bool) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            on,
            began_seconds: now.as_secs(),
            statements: Statements::default(),
            switches: Switches::default(),
            tables: Mutex::default(),
            logs: Logs::default(),
        }
    }
    /// TRUNCATE of one of the tables that show what was measured; false: there is nothing to forget in it.
    pub fn forget(&self, database: &str, table: &str) -> bool {
        match (database, table) {
            ("mysql", log) => self.logs.forget(log),
            (_, "table_io_waits_summary_by_table" | "table_io_waits_summary_by_index_usage") => {
                self.tables.lock().forget();
                true
            }
            (_, table) => self.statements.forget(table),
        }
    }
}
