//! The `setup_…` tables: what is to be measured.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use node_locks::RwLock;

/// Consumers with what they are at the start.
pub const CONSUMERS: &[(&str, bool)] = &[
    ("events_stages_current", false),
    ("events_stages_history", false),
    ("events_stages_history_long", false),
    ("events_statements_cpu", false),
    ("events_statements_current", true),
    ("events_statements_history", true),
    ("events_statements_history_long", false),
    ("events_transactions_current", true),
    ("events_transactions_history", true),
    ("events_transactions_history_long", false),
    ("events_waits_current", false),
    ("events_waits_history", false),
    ("events_waits_history_long", false),
    ("global_instrumentation", true),
    ("thread_instrumentation", true),
    ("statements_digest", true),
];

/// What differs from the start.
pub struct Switches {
    /// By the table, the name in it, and the column.
    set: RwLock<HashMap<(String, String, String), String>>,
    /// Looked at with each statement.
    pub statements: AtomicBool,
    pub digests: AtomicBool,
    pub history: AtomicBool,
    pub(crate) history_long: AtomicBool,
}

impl Default for Switches {
    fn default() -> Self {
        Self {
            set: RwLock::default(),
            statements: true.into(),
            digests: true.into(),
            history: true.into(),
            history_long: false.into(),
        }
    }
}

impl Switches {
    /// What a column says, where somebody has set it.
    pub fn of(&self, table: &str, name: &str, column: &str) -> Option<String> {
        let key = (table.to_owned(), name.to_owned(), column.to_uppercase());
        self.set.read().get(&key).cloned()
    }
    pub fn consumer(&self, name: &str) -> bool {
        let at_start = CONSUMERS.iter().any(|(known, on)| *known == name && *on);
        self.of("setup_consumers", name, "ENABLED").map_or(at_start, |value| value == "YES")
    }
    /// UPDATE of a row, by its name; whether it changes anything.
    pub fn set(&self, table: &str, name: &str, column: &str, value: &str) -> bool {
        let key = (table.to_owned(), name.to_owned(), column.to_uppercase());
        // Whatever else can be switched is on at the start.
        let at_start = if table == "setup_consumers" && !self.consumer(name) { "NO" } else { "YES" };
        let before = self.set.write().insert(key, value.to_owned());
        let all = self.consumer("global_instrumentation");
        let thread = all && self.consumer("thread_instrumentation");
        for (switch, on) in [
            (&self.statements, all),
            (&self.digests, all && self.consumer("statements_digest")),
            (&self.history, thread && self.consumer("events_statements_history")),
            (&self.history_long, thread && self.consumer("events_statements_history_long")),
        ] {
            switch.store(on, Ordering::Relaxed);
        }
        before.as_deref().unwrap_or(at_start) != value
    }
}
