//! What stored programs do to the variables of their session: some are the session's own again when a program ends.

use node_sql_types::types::Value;

use super::Variables;

/// Back at the end of every program, which also has the `sql_mode` that it was written with.
const OF_PROGRAMS: &[&str] =
    &["sql_mode", "character_set_client", "character_set_connection", "collation_connection"];
/// Back at the end of functions and triggers.
const OF_FUNCTIONS: &[&str] = &[
    "foreign_key_checks",
    "sql_big_selects",
    "sql_buffer_result",
    "sql_notes",
    "sql_quote_show_create",
    "sql_safe_updates",
    "sql_warnings",
    "unique_checks",
];

/// A program that runs.
#[derive(Clone, Debug)]
pub(super) struct Running {
    /// The variables that are the session's again at its end.
    lent: &'static [&'static str],
    /// Those of them that have been set, as the session had said.
    before: Vec<(&'static str, Option<Value>)>,
}

impl Variables {
    /// A program begins that was written with this `sql_mode`.
    pub fn program_begins(&mut self, sql_mode: &str) {
        self.programs.push(Running { lent: OF_PROGRAMS, before: Vec::new() });
        if self.sql_mode() != sql_mode {
            self.lend("sql_mode");
            self.own.insert("sql_mode", sql_mode.into());
            self.take_note();
        }
    }
    /// A statement calls a function or fires a trigger, whose programs begin next.
    pub fn function_begins(&mut self) {
        self.programs.push(Running { lent: OF_FUNCTIONS, before: Vec::new() });
    }
    /// What has begun last ends.
    pub fn program_ends(&mut self) {
        let Some(Running { before, .. }) = self.programs.pop().filter(|ended| !ended.before.is_empty())
        else {
            return;
        };
        for (name, value) in before {
            match value {
                Some(value) => self.own.insert(name, value),
                None => self.own.remove(name),
            };
        }
        self.planned_with += 1;
        self.take_note();
    }
    /// Remembers a variable that is about to be set.
    pub(super) fn lend(&mut self, name: &'static str) {
        if let Some(running) = self.programs.iter_mut().rev().find(|running| running.lent.contains(&name))
            && running.before.iter().all(|(kept, _)| *kept != name)
        {
            running.before.push((name, self.own.get(name).cloned()));
        }
    }
}
