//! Automatic statement retries, and the session state that must be restored before a retry.
//!
//! Only single statements are retried, and only if the first attempt left no trace: its changes are rolled
//! back, the user variables that it set are restored, and no rows were sent to the client. A stored program
//! is never retried once its first statement has completed.

use std::time::{Duration, Instant};

use node_coordination::LockingSession;
use node_sql_types::error::{RetryReason, SqlResult};
use node_sql_types::types::Value;

use crate::context::{SessionContext, SessionState};
use crate::session::user_variable_type::{UserVariable, UserVariableType};

/// Limit on retries of a statement after a table definition has changed.
const MAX_ATTEMPTS: u32 = 5;

/// Decides how often one statement is retried.
#[derive(Default)]
pub struct RetryBudget {
    attempts: u32,
    /// The catalog version after the previous attempt.
    catalog_version: Option<u64>,
    /// When `lock_wait_timeout` ends.
    deadline: Option<Instant>,
}

impl RetryBudget {
    /// Returns whether the statement may be retried, after a pause if it has failed before.
    pub fn allow_retry(&mut self, reason: RetryReason, context: &SessionContext) -> bool {
        let version = context.instance.store.get().map(|store| store.catalog_version());
        let has_changed = std::mem::replace(&mut self.catalog_version, version) != version;
        let deadline = *self.deadline.get_or_insert_with(|| context.wait_limits().deadline);
        // Waiting for one schema change after another is a lock wait, which only `lock_wait_timeout` ends.
        if matches!(reason, RetryReason::TableInDdl(_)) && has_changed && Instant::now() < deadline {
            self.attempts = 0;
        }
        self.attempts += 1;
        if (2..=MAX_ATTEMPTS).contains(&self.attempts) {
            // A new definition is readable shortly before the catalog version changes.
            let kill = context.session.lock().kill.clone();
            kill.wait(Duration::from_millis(2 << self.attempts));
        }
        self.attempts <= MAX_ATTEMPTS
    }
}

/// An undo log of user variables for the running statements, used when a statement is retried.
#[derive(Clone, Debug, Default)]
pub struct UserVariableUndo {
    /// Previous values, at most one per variable and statement.
    entries: Vec<(String, Option<UserVariable>)>,
    /// Index in `entries` at which each nested statement starts, outermost first.
    statement_starts: Vec<usize>,
}

impl UserVariableUndo {
    fn current_statement_start(&self) -> usize {
        self.statement_starts.last().copied().unwrap_or(0)
    }
    /// Records a variable's previous value, unless the current statement has already done so.
    fn record(&mut self, name: &str, value: Option<UserVariable>) {
        let statement_entries = &self.entries[self.current_statement_start()..];
        if !self.statement_starts.is_empty() && !statement_entries.iter().any(|(known, _)| known == name) {
            self.entries.push((name.to_owned(), value));
        }
    }
}

impl SessionState {
    /// Starts recording variable changes for a statement that may be retried.
    pub fn begin_retry_scope(&mut self) {
        self.statement.variable_undo.statement_starts.push(self.statement.variable_undo.entries.len());
    }
    /// Stops recording variable changes for the current statement, and merges its undo entries into those of
    /// the enclosing statement.
    pub fn end_retry_scope(&mut self) {
        let statement_entries = self
            .statement
            .variable_undo
            .entries
            .split_off(self.statement.variable_undo.current_statement_start());
        self.statement.variable_undo.statement_starts.pop();
        statement_entries
            .into_iter()
            .for_each(|(name, value)| self.statement.variable_undo.record(&name, value));
    }
    /// Prepares a retry: restores the user variables and clears the warnings.
    pub fn reset_for_retry(&mut self) {
        let statement_entries = self
            .statement
            .variable_undo
            .entries
            .split_off(self.statement.variable_undo.current_statement_start());
        for (name, value) in statement_entries {
            match value {
                Some(variable) => self.user_variables.insert(name, variable),
                None => self.user_variables.remove(&name),
            };
        }
        self.clear_warnings();
    }
    pub fn user_variable(&self, name: &str) -> Option<&Value> {
        self.user_variables.get(name).map(|variable| &variable.value)
    }
    pub fn user_variable_type(&self, name: &str) -> UserVariableType {
        self.user_variables.get(name).map(|variable| variable.ty).unwrap_or_default()
    }
    /// Executes `SET @name = value`.
    pub fn set_user_variable(&mut self, name: &str, value: Value, ty: UserVariableType) -> SqlResult<()> {
        self.reserve_variable_memory(name, &value)?;
        let before = self.user_variables.insert(name.to_owned(), UserVariable { value, ty });
        self.statement.variable_undo.record(name, before);
        self.unreported.other = true;
        Ok(())
    }
}
