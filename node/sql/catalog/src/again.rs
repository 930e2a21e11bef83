//! Statements that begin again: why they do, and what they must find as it was.
//!
//! Only a single statement does, and only when nothing is left of its first attempt: its changes have been rolled back, the
//! user variables that it has set are put back, and the client has had no rows of it. A program whose first statement is
//! through never does.

use std::collections::hash_map::Entry;

use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;

use crate::context::SessionState;
use crate::plan::{SetItem, SetValue};

/// How often a statement begins again because a table has changed.
pub const TRIES_MAX: u32 = 5;

/// User variables as they were before the statements under way: those may begin again.
#[derive(Clone, Debug, Default)]
pub struct Before {
    /// Each once in a statement, with its value and whether that was a decimal.
    changed: Vec<(String, Option<(Value, bool)>)>,
    /// Where each statement begins in it, the outermost first.
    statements: Vec<usize>,
}

impl Before {
    fn current(&self) -> usize {
        self.statements.last().copied().unwrap_or(0)
    }
    /// A statement has set a variable that was so before.
    fn note(&mut self, name: &str, value: Option<(Value, bool)>) {
        let own = &self.changed[self.current()..];
        if !self.statements.is_empty() && !own.iter().any(|(known, _)| known == name) {
            self.changed.push((name.to_owned(), value));
        }
    }
}

impl SetItem {
    /// Whether something of it stays when the statement begins again, which puts variables back.
    pub fn lasts(&self) -> bool {
        match self {
            Self::User { value, .. } | Self::Local { value, .. } => {
                matches!(value, SetValue::Expression(query) if query.calls)
            }
            Self::Variable { .. } | Self::Names { .. } => true,
        }
    }
}

impl SessionState {
    /// A statement begins that may have to begin again.
    pub fn begin_attempts(&mut self) {
        self.before.statements.push(self.before.changed.len());
    }
    /// It does not begin again any more: what it has set is what the statement around it has set.
    pub fn end_attempts(&mut self) {
        let own = self.before.changed.split_off(self.before.current());
        self.before.statements.pop();
        own.into_iter().for_each(|(name, value)| self.before.note(&name, value));
    }
    /// It begins again: with the variables that it has begun with, and without warnings.
    pub fn undo_attempt(&mut self) {
        let own = self.before.changed.split_off(self.before.current());
        for (name, value) in own {
            match value {
                Some((value, decimal)) => self.put_user_variable(&name, value, decimal),
                None => {
                    self.decimal_variables.remove(&name);
                    self.user_variables.remove(&name);
                    None
                }
            };
        }
        self.forget_warnings();
    }
    /// `SET @name = value`.
    pub fn set_user_variable(&mut self, name: &str, value: Value, decimal: bool) -> SqlResult<()> {
        self.hold_variables(name, &value)?;
        let before = self.put_user_variable(name, value, decimal);
        self.before.note(name, before);
        Ok(())
    }
    fn put_user_variable(&mut self, name: &str, value: Value, decimal: bool) -> Option<(Value, bool)> {
        let was_decimal = match decimal {
            true => !self.decimal_variables.insert(name.to_owned()),
            false => self.decimal_variables.remove(name),
        };
        match self.user_variables.entry(name.to_owned()) {
            Entry::Occupied(mut known) => Some((known.insert(value), was_decimal)),
            Entry::Vacant(new) => {
                new.insert(value);
                None
            }
        }
    }
}
