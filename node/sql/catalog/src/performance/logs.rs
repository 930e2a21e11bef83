//! The general log and the slow log: in tables of `mysql`, in the instance's own log, or both, as `log_output` says.

use std::collections::VecDeque;
use std::time::Duration;

use node_locks::Mutex;

/// Entries kept of each: older ones go.
const ENTRIES_MAX: usize = 10_000;
/// Longest text that is kept of a statement, in bytes.
const TEXT_MAX: usize = 65_536;

/// A statement.
#[derive(Clone, Debug, Default)]
pub struct Logged {
    /// Microseconds since 1970.
    pub begun_micros: i64,
    pub user: String,
    pub host: String,
    pub connection: u64,
    pub database: Option<String>,
    pub took: Duration,
    pub sent: u64,
    pub examined: u64,
    pub text: String,
}

impl Logged {
    pub fn short(text: &str) -> String {
        text[..text.floor_char_boundary(TEXT_MAX)].to_owned()
    }
}

/// By the names of their tables.
#[derive(Default)]
pub struct Logs {
    general: Mutex<VecDeque<Logged>>,
    slow: Mutex<VecDeque<Logged>>,
    general_before: Mutex<VecDeque<Logged>>,
    slow_before: Mutex<VecDeque<Logged>>,
}

impl Logs {
    fn of(&self, table: &str) -> Option<&Mutex<VecDeque<Logged>>> {
        Some(match table {
            "general_log" => &self.general,
            "slow_log" => &self.slow,
            "general_log_backup" => &self.general_before,
            "slow_log_backup" => &self.slow_before,
            _ => return None,
        })
    }
    pub fn add(&self, table: &str, entry: Logged) {
        let Some(log) = self.of(table) else { return };
        let mut log = log.lock();
        if log.len() == ENTRIES_MAX {
            log.pop_front();
        }
        log.push_back(entry);
    }
    pub fn entries(&self, table: &str) -> Vec<Logged> {
        self.of(table).map(|log| log.lock().iter().cloned().collect()).unwrap_or_default()
    }
    /// What was there goes into the table behind it, as Aurora's `rds_rotate_slow_log` does.
    pub fn rotate(&self, table: &str) {
        if let (Some(log), Some(before)) = (self.of(table), self.of(&format!("{table}_backup"))) {
            let entries = std::mem::take(&mut *log.lock());
            *before.lock() = entries;
        }
    }
    pub fn forget(&self, table: &str) -> bool {
        self.of(table).inspect(|log| log.lock().clear()).is_some()
    }
}
