//! SHOW PROFILES: how long a session's statements took, while `@@profiling` is on.

use std::collections::VecDeque;
use std::time::Duration;

use node_sql_types::types::Value;

/// Longest text kept of a statement, in characters, as in MySQL.
const TEXT_MAX: usize = 300;

#[derive(Clone, Debug)]
struct Profile {
    number: u64,
    text: String,
    took: Duration,
}

/// The newest statements, the last one at the end.
#[derive(Clone, Debug, Default)]
pub struct Profiles {
    last: u64,
    kept: VecDeque<Profile>,
}

impl Profiles {
    /// Adds a statement and keeps so many.
    pub fn add(&mut self, text: &str, took: Duration, most: usize) {
        self.last += 1;
        let text = text.chars().take(TEXT_MAX).collect();
        self.kept.push_back(Profile { number: self.last, text, took });
        while self.kept.len() > most {
            self.kept.pop_front();
        }
    }
    /// Number, seconds and text of each.
    pub fn rows(&self) -> Vec<Vec<Value>> {
        let row = |it: &Profile| vec![Value::UInt(it.number), seconds(it.took), it.text.as_str().into()];
        self.kept.iter().map(row).collect()
    }
    /// `information_schema.PROFILING`: a statement has one step here.
    pub fn steps(&self) -> Vec<Vec<Value>> {
        let step =
            |it: &Profile| vec![Value::UInt(it.number), Value::Int(1), "executing".into(), seconds(it.took)];
        self.kept.iter().map(step).collect()
    }
}

fn seconds(took: Duration) -> Value {
    Value::Text(format!("{:.8}", took.as_secs_f64()))
}
