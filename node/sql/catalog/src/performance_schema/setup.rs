//! The `performance_schema.setup_…` tables, which control what is instrumented.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use node_locks::RwLock;

/// The rows of `performance_schema.setup_consumers`: each consumer's name, and whether it is enabled by
/// default.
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

/// Changes to the default instrumentation settings.
pub struct InstrumentationSetup {
    /// Overridden values by table, row name and column.
    set: RwLock<HashMap<(String, String, String), String>>,
    /// Cached copies of the settings that every statement checks.
    pub statements: AtomicBool,
    pub digests: AtomicBool,
    pub history: AtomicBool,
    pub(crate) history_long: AtomicBool,
}

impl Default for InstrumentationSetup {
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

impl InstrumentationSetup {
    /// Returns a column's value if it has been overridden.
    pub fn get(&self, table: &str, name: &str, column: &str) -> Option<String> {
        let key = (table.to_owned(), name.to_owned(), column.to_uppercase());
        self.set.read().get(&key).cloned()
    }
    pub fn is_consumer_enabled(&self, name: &str) -> bool {
        let default_value = CONSUMERS.iter().any(|(known, on)| *known == name && *on);
        self.get("setup_consumers", name, "ENABLED").map_or(default_value, |value| value == "YES")
    }
    /// Applies an UPDATE to the named row of a `setup_…` table. Returns whether the value changed.
    pub fn set(&self, table: &str, name: &str, column: &str, value: &str) -> bool {
        let key = (table.to_owned(), name.to_owned(), column.to_uppercase());
        // Everything except some consumers is enabled by default.
        let default_value =
            if table == "setup_consumers" && !self.is_consumer_enabled(name) { "NO" } else { "YES" };
        let before = self.set.write().insert(key, value.to_owned());
        let all = self.is_consumer_enabled("global_instrumentation");
        let thread = all && self.is_consumer_enabled("thread_instrumentation");
        for (switch, on) in [
            (&self.statements, all),
            (&self.digests, all && self.is_consumer_enabled("statements_digest")),
            (&self.history, thread && self.is_consumer_enabled("events_statements_history")),
            (&self.history_long, thread && self.is_consumer_enabled("events_statements_history_long")),
        ] {
            switch.store(on, Ordering::Relaxed);
        }
        before.as_deref().unwrap_or(default_value) != value
    }
}
