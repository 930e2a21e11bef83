//! The general query log and the slow query log. `log_output` sends them to tables in `mysql`, the instance
//! log, or both.

use std::collections::VecDeque;
use std::time::Duration;

use node_locks::Mutex;

/// Maximum entries per log; the oldest are discarded.
const MAX_LOG_ENTRIES: usize = 10_000;
const MAX_SQL_TEXT_BYTES: usize = 65_536;

/// One logged statement.
#[derive(Clone, Debug, Default)]
pub struct QueryLogEntry {
    /// Unix time in microseconds.
    pub start_time_micros: i64,
    pub user: String,
    pub host: String,
    pub connection: u64,
    pub database: Option<String>,
    pub duration: Duration,
    pub rows_sent: u64,
    pub rows_examined: u64,
    pub text: String,
}

impl QueryLogEntry {
    pub fn truncate_text(text: &str) -> String {
        text[..text.floor_char_boundary(MAX_SQL_TEXT_BYTES)].to_owned()
    }
}

/// In-memory contents of the log tables in the `mysql` database.
#[derive(Default)]
pub struct QueryLogs {
    general: Mutex<VecDeque<QueryLogEntry>>,
    slow: Mutex<VecDeque<QueryLogEntry>>,
    general_backup: Mutex<VecDeque<QueryLogEntry>>,
    slow_backup: Mutex<VecDeque<QueryLogEntry>>,
}

impl QueryLogs {
    fn log_for_table(&self, table: &str) -> Option<&Mutex<VecDeque<QueryLogEntry>>> {
        Some(match table {
            "general_log" => &self.general,
            "slow_log" => &self.slow,
            "general_log_backup" => &self.general_backup,
            "slow_log_backup" => &self.slow_backup,
            _ => return None,
        })
    }
    pub fn add(&self, table: &str, entry: QueryLogEntry) {
        let Some(log) = self.log_for_table(table) else { return };
        let mut log = log.lock();
        if log.len() == MAX_LOG_ENTRIES {
            log.pop_front();
        }
        log.push_back(entry);
    }
    pub fn entries(&self, table: &str) -> Vec<QueryLogEntry> {
        self.log_for_table(table).map(|log| log.lock().iter().cloned().collect()).unwrap_or_default()
    }
    /// Moves a log's entries to its `_backup` table, as Aurora's `rds_rotate_slow_log` does.
    pub fn rotate(&self, table: &str) {
        if let (Some(log), Some(backup)) =
            (self.log_for_table(table), self.log_for_table(&format!("{table}_backup")))
        {
            let entries = std::mem::take(&mut *log.lock());
            *backup.lock() = entries;
        }
    }
    pub fn clear(&self, table: &str) -> bool {
        self.log_for_table(table).inspect(|log| log.lock().clear()).is_some()
    }
}
