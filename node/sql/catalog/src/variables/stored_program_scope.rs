//! Saves and restores the session variables that are scoped to a running stored program.

use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::Value;

use super::SessionVariables;

/// Variables restored when any stored program ends. A program also runs with the `sql_mode` that it was
/// created with.
const PROGRAM_SCOPED_VARIABLES: &[&str] =
    &["sql_mode", "character_set_client", "character_set_connection", "collation_connection"];
/// Variables restored when a function or trigger ends.
const FUNCTION_SCOPED_VARIABLES: &[&str] = &[
    "foreign_key_checks",
    "sql_big_selects",
    "sql_buffer_result",
    "sql_notes",
    "sql_quote_show_create",
    "sql_safe_updates",
    "sql_warnings",
    "unique_checks",
];

/// The variable scope of a running stored program.
#[derive(Clone, Debug)]
pub(super) struct ProgramVariableScope {
    /// The variables to restore when the scope ends.
    scoped_variables: &'static [&'static str],
    /// The previous session values of the scoped variables that were set.
    saved: Vec<(&'static str, Option<Value>)>,
}

impl SessionVariables {
    /// Starts a stored program's variable scope, whose variables are restored when the program ends.
    /// `sql_mode` is the mode that the program was created with.
    pub fn enter_program(&mut self, sql_mode: SqlMode) {
        self.program_scopes
            .push(ProgramVariableScope { scoped_variables: PROGRAM_SCOPED_VARIABLES, saved: Vec::new() });
        if self.sql_mode() != sql_mode {
            self.save_for_program_exit("sql_mode");
            self.overrides.insert("sql_mode", sql_mode.to_string().into());
            self.refresh_cached_values();
        }
    }
    /// Starts the variable scope of a stored function call or trigger. Called before `enter_program`.
    pub fn enter_function(&mut self) {
        self.program_scopes
            .push(ProgramVariableScope { scoped_variables: FUNCTION_SCOPED_VARIABLES, saved: Vec::new() });
    }
    /// Closes the innermost scope and restores its variables.
    pub fn exit_program(&mut self) {
        let Some(ProgramVariableScope { saved, .. }) =
            self.program_scopes.pop().filter(|ended| !ended.saved.is_empty())
        else {
            return;
        };
        for (name, value) in saved {
            match value {
                Some(value) => self.overrides.insert(name, value),
                None => self.overrides.remove(name),
            };
        }
        self.plan_generation += 1;
        self.refresh_cached_values();
    }
    /// Saves a session variable's value before it is set, if it must be restored when a running stored
    /// program ends.
    pub(super) fn save_for_program_exit(&mut self, name: &'static str) {
        if let Some(scope) =
            self.program_scopes.iter_mut().rev().find(|scope| scope.scoped_variables.contains(&name))
            && scope.saved.iter().all(|(saved_name, _)| *saved_name != name)
        {
            scope.saved.push((name, self.overrides.get(name).cloned()));
        }
    }
}
