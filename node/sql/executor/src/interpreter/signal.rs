//! The SIGNAL and RESIGNAL statements.

use std::sync::Arc;

use node_error_codes::{
    ER_RESIGNAL_WITHOUT_ACTIVE_HANDLER, ER_SIGNAL_EXCEPTION, ER_SIGNAL_NOT_FOUND, ER_SIGNAL_WARN,
    ER_WRONG_VALUE_FOR_VAR,
};
use node_sql_parser::stored_program::Signal;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};

use super::{HandledCondition, Interpreter};

impl Interpreter<'_, '_> {
    pub(super) fn signal(&mut self, signal: &Signal) -> SqlResult<(SqlError, WarningLevel)> {
        self.runner.context().session.lock().clear_warnings();
        self.build_condition(signal, None).map(with_level)
    }

    pub(super) fn resignal(&mut self, signal: Option<&Signal>) -> SqlResult<(SqlError, WarningLevel)> {
        let text = "RESIGNAL when handler not active";
        let HandledCondition { condition: handled, level, .. } = self
            .handled
            .last()
            .cloned()
            .ok_or_else(|| SqlError::new(ER_RESIGNAL_WITHOUT_ACTIVE_HANDLER, text))?;
        let mut error = handled.clone();
        if let Some(signal) = signal {
            error = self.build_condition(signal, Some(error))?;
        }
        // Without a new SQLSTATE, RESIGNAL modifies the current condition.
        let other = signal.as_ref().is_some_and(|signal| signal.state.is_some());
        let mut session = self.runner.context().session.lock();
        if other {
            // The diagnostics area now lists the handled condition and then the new one. Conditions that the
            // handler's own statements raised are discarded.
            session.clear_warnings();
            session.add_condition(level, &handled);
        }
        session.resignalled = other;
        if !other && session.warnings.last().is_some_and(|last| last.message == handled.message) {
            session.warnings.pop();
            session.warning_count -= 1;
        }
        Ok(if other { with_level(error) } else { (error, level) })
    }

    /// Builds the condition that SIGNAL raises, or applies RESIGNAL's changes to `before`.
    fn build_condition(&mut self, signal: &Signal, before: Option<SqlError>) -> SqlResult<SqlError> {
        let signals = before.is_none();
        let mut error = before.unwrap_or_else(|| {
            SqlError::new(ER_SIGNAL_EXCEPTION, "Unhandled user-defined exception condition")
        });
        if let Some(state) = &signal.state {
            error.sqlstate = state.clone().into();
            let (code, kind) = match state.get(..2) {
                Some("01") => (ER_SIGNAL_WARN, "warning"),
                Some("02") => (ER_SIGNAL_NOT_FOUND, "not found"),
                _ => (ER_SIGNAL_EXCEPTION, "exception"),
            };
            error.code = code;
            if signals {
                error.message = format!("Unhandled user-defined {kind} condition");
            }
        }
        let mut given = Vec::new();
        for (name, piece) in &signal.items {
            let value = self.evaluate(piece)?;
            let shown = value.display().unwrap_or_else(|| "NULL".to_owned());
            let wrong = || {
                SqlError::new(
                    ER_WRONG_VALUE_FOR_VAR,
                    format!("Variable '{name}' can't be set to the value of '{shown}'"),
                )
            };
            if value.is_null() {
                return Err(wrong());
            }
            match *name {
                "MESSAGE_TEXT" => error.message = shown,
                "MYSQL_ERRNO" => {
                    let code = shown.parse().ok().filter(|code| *code > 0);
                    error.code = code.ok_or_else(wrong)?;
                }
                name => given.push((name, shown)),
            }
        }
        if !given.is_empty() {
            given.extend(error.condition_items.iter().flat_map(|before| before.iter().cloned()));
            error.condition_items = Some(Arc::new(given));
        }
        Ok(error)
    }
}

fn with_level(condition: SqlError) -> (SqlError, WarningLevel) {
    let level =
        if condition.sqlstate.starts_with("01") { WarningLevel::Warning } else { WarningLevel::Error };
    (condition, level)
}
