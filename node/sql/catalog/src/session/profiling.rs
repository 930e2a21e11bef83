//! SHOW PROFILES: the durations of a session's statements while `@@profiling` is on.

use std::collections::VecDeque;
use std::time::Duration;

use node_sql_types::types::Value;

/// Maximum stored statement length, as in MySQL.
const MAX_SQL_TEXT_CHARS: usize = 300;

#[derive(Clone, Debug)]
struct StatementProfile {
    number: u64,
    text: String,
    duration: Duration,
}

/// A session's most recent statements, oldest first.
#[derive(Clone, Debug, Default)]
pub struct Profiles {
    last_query_id: u64,
    history: VecDeque<StatementProfile>,
}

impl Profiles {
    /// Records a statement, keeping at most `history_size` entries.
    pub fn add(&mut self, text: &str, duration: Duration, history_size: usize) {
        self.last_query_id += 1;
        let text = text.chars().take(MAX_SQL_TEXT_CHARS).collect();
        self.history.push_back(StatementProfile { number: self.last_query_id, text, duration });
        while self.history.len() > history_size {
            self.history.pop_front();
        }
    }
    /// Returns the SHOW PROFILES rows: query ID, duration in seconds and text.
    pub fn rows(&self) -> Vec<Vec<Value>> {
        let row = |it: &StatementProfile| {
            vec![Value::UInt(it.number), format_seconds(it.duration), it.text.as_str().into()]
        };
        self.history.iter().map(row).collect()
    }
    /// Returns the rows of `information_schema.PROFILING`, with a single stage per statement.
    pub fn profiling_rows(&self) -> Vec<Vec<Value>> {
        let step = |it: &StatementProfile| {
            vec![Value::UInt(it.number), Value::Int(1), "executing".into(), format_seconds(it.duration)]
        };
        self.history.iter().map(step).collect()
    }
}

fn format_seconds(duration: Duration) -> Value {
    Value::Text(format!("{:.8}", duration.as_secs_f64()))
}
