//! The state of a statement that is set aside while it runs a stored function or trigger.

use std::collections::HashMap;
use std::mem::{replace, take};

use node_sql_types::error::SqlError;
use node_sql_types::types::Value;

use crate::context::{SessionState, Warning};

#[derive(Default)]
pub struct CallerState {
    last_insert_id: u64,
    found_rows: u64,
    warnings: Vec<Warning>,
    warning_count: u64,
    /// The program's statements use the same slots.
    saved_values: HashMap<i64, Value>,
    rand_states: HashMap<i64, (u32, u32)>,
    strict_dml: bool,
    has_strict_caller: bool,
    ignore_errors: bool,
    error: Option<SqlError>,
}

impl CallerState {
    pub fn save(session: &mut SessionState) -> Self {
        let statement = &mut session.statement;
        let is_strict = statement.strict_dml || statement.has_strict_caller;
        Self {
            last_insert_id: session.last_insert_id,
            found_rows: session.found_rows,
            warnings: take(&mut session.warnings),
            warning_count: take(&mut session.warning_count),
            saved_values: take(&mut statement.saved_values),
            rand_states: take(&mut statement.rand_states),
            strict_dml: take(&mut statement.strict_dml),
            has_strict_caller: replace(&mut statement.has_strict_caller, is_strict),
            ignore_errors: take(&mut statement.ignore_errors),
            error: statement.error.take(),
        }
    }

    /// Restores the state, and adds the warnings that the program has left.
    pub fn restore(self, session: &mut SessionState) {
        session.last_insert_id = self.last_insert_id;
        session.found_rows = self.found_rows;
        session.warning_count += self.warning_count;
        let added = replace(&mut session.warnings, self.warnings);
        if !added.is_empty() {
            session.warnings.extend(added);
            session
                .warnings
                .truncate(usize::try_from(session.variables.get_int("max_error_count")).unwrap_or(0));
        }
        let statement = &mut session.statement;
        statement.saved_values = self.saved_values;
        statement.rand_states = self.rand_states;
        statement.strict_dml = self.strict_dml;
        statement.has_strict_caller = self.has_strict_caller;
        statement.ignore_errors = self.ignore_errors;
        statement.error = self.error;
        // After a nested program, MySQL no longer reports the argument of `LAST_INSERT_ID(expr)` to the client.
        statement.last_insert_id_expr = None;
    }
}
