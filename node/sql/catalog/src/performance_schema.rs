//! Session instrumentation for `performance_schema`, `sys` and the query logs.
//!
//! Each statement costs two clock reads and a few additions under two locks: the session's, which only
//! readers of these tables contend for, and the digest table's. Waits, stages, file I/O and memory are not
//! instrumented.

mod digest;
mod query_logs;
mod setup;
mod statements;
mod table_io;

use std::time::{SystemTime, UNIX_EPOCH};

use node_locks::Mutex;

pub use digest::{Digest, digest};
pub use query_logs::{QueryLogEntry, QueryLogs};
pub use setup::{CONSUMERS, InstrumentationSetup};
pub use statements::{
    DigestSummary, ErrorSummary, InstrumentedThread, StatementEvent, StatementOutcome, StatementStats,
    StatementTotals,
};
pub use table_io::{RowIoCounts, StatementTableIo, TableIoStats};

/// All instrumentation data collected by an instance.
pub struct PerformanceSchema {
    /// The value of `@@performance_schema`.
    pub enabled: bool,
    /// The instance's start time, in Unix seconds.
    pub start_time_secs: u64,
    pub statements: StatementStats,
    pub setup: InstrumentationSetup,
    pub table_io: Mutex<TableIoStats>,
    pub query_logs: QueryLogs,
}

impl PerformanceSchema {
    pub fn new(enabled: bool) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            enabled,
            start_time_secs: now.as_secs(),
            statements: StatementStats::default(),
            setup: InstrumentationSetup::default(),
            table_io: Mutex::default(),
            query_logs: QueryLogs::default(),
        }
    }
    /// Handles TRUNCATE on an instrumentation or log table. Returns false if the table has no data to reset.
    pub fn truncate_table(&self, database: &str, table: &str) -> bool {
        match (database, table) {
            ("mysql", log) => self.query_logs.clear(log),
            (_, "table_io_waits_summary_by_table" | "table_io_waits_summary_by_index_usage") => {
                self.table_io.lock().reset();
                true
            }
            (_, table) => self.statements.truncate_table(table),
        }
    }
}
