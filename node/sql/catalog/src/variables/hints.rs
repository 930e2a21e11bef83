//! Sets session variables for the duration of one statement, as the hint `SET_VAR` requests or as they were when
//! the statement was prepared.

use node_sql_parser::ast::VariableScope;
use node_sql_parser::lexer::{TokenKind, tokenize};
use node_sql_parser::variable_hints;
use node_sql_types::collation::Collation;
use node_sql_types::error::SqlResult;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::Value;

use super::{AssignedValue, SessionVariables};

/// The session's own values of the variables that a statement's hints have replaced.
#[derive(Debug)]
pub struct ReplacedVariables(Vec<(&'static str, Option<Value>)>);

impl SessionVariables {
    /// Applies the hints of a statement, if it has any. Pass the result to [`Self::restore_after_hints`].
    ///
    /// # Errors
    ///
    /// Fails as SET would, and then changes nothing.
    pub fn apply_hints(&mut self, sql: &str) -> SqlResult<Option<ReplacedVariables>> {
        let mut values = Vec::new();
        for (name, text) in variable_hints(sql, self.sql_mode()) {
            let number = text.parse().map(Value::Int).ok();
            let given =
                number.or_else(|| text.parse().ok().filter(|_| name == "timestamp").map(Value::Double));
            let given = AssignedValue::Value(given.unwrap_or(Value::Text(text)));
            let (value, _) =
                self.resolve_assignment(VariableScope::Session, self.globals.definition(name)?, given)?;
            values.push((name, value));
        }
        Ok((!values.is_empty()).then(|| self.swap_values(values)))
    }

    /// Limits the waits for row locks and metadata locks. Pass the result to [`Self::restore_after_hints`].
    pub fn limit_lock_waits(&mut self, seconds: i64) -> ReplacedVariables {
        let limit = |name| (name, Some(Value::Int(self.get_int(name).min(seconds))));
        self.swap_values(["lock_wait_timeout", "innodb_lock_wait_timeout"].map(limit).into())
    }

    /// Restores the syntax modes and the collation with which a statement was prepared, if they have changed since.
    /// Pass the result to [`Self::restore_after_hints`].
    pub fn apply_prepared_syntax(
        &mut self,
        sql: &str,
        mode: SqlMode,
        collation: Collation,
    ) -> Option<ReplacedVariables> {
        let mode = self.sql_mode().with_syntax_of(mode);
        if mode == self.sql_mode() && collation == self.connection_collation() {
            return None;
        }
        // A statement that reads or sets system variables must see the current ones.
        let tokens = tokenize(sql, mode).ok()?;
        if tokens[0].tok.is_any_word(&["SET", "SHOW"])
            || tokens.iter().any(|token| token.tok == TokenKind::AtAt)
        {
            return None;
        }
        Some(self.swap_values(vec![
            ("sql_mode", Some(mode.difference(SqlMode::ANSI).to_string().into())),
            ("collation_connection", Some(collation.name().into())),
        ]))
    }

    /// Ends the effect of [`Self::apply_hints`].
    pub fn restore_after_hints(&mut self, replaced: ReplacedVariables) {
        self.swap_values(replaced.0);
    }

    fn swap_values(&mut self, values: Vec<(&'static str, Option<Value>)>) -> ReplacedVariables {
        let replace = |(name, value): (&'static str, Option<Value>)| match value {
            Some(value) => (name, self.overrides.insert(name, value)),
            None => (name, self.overrides.remove(name)),
        };
        let replaced = ReplacedVariables(values.into_iter().map(replace).collect());
        self.plan_generation += 1;
        self.refresh_cached_values();
        replaced
    }
}
