//! Refuses to page through a view or derived table whose columns write rows or take locks.
//!
//! MySQL merges such a table into the outer query, and evaluates its columns only for the rows that it returns. SQLite
//! evaluates them before it sorts, and [`super::side_effects`] can delay only the outer query's own select list.

use node_sql_functions::Property;
use node_sql_parser::ast::{FunctionCall, Query};
use node_sql_parser::stored_program::ProgramStatement;
use node_sql_types::error::{SqlError, SqlResult};

use super::BoundSelectItem;
use crate::binder::Binder;
use crate::expression::functions::CallSignature;

/// Returns whether a part of a stored function has a statement that changes rows.
fn changes_rows(statement: &ProgramStatement) -> bool {
    let any = |statements: &Vec<ProgramStatement>| statements.iter().any(changes_rows);
    match statement {
        ProgramStatement::Block(block) => {
            any(&block.body) || block.handlers.iter().any(|handler| changes_rows(&handler.step))
        }
        ProgramStatement::If(arms, otherwise) => arms.iter().map(|(_, arm)| arm).chain(otherwise).any(any),
        ProgramStatement::Case { arms, otherwise, .. } => arms.iter().chain(otherwise).any(any),
        ProgramStatement::Loop { body, .. } => any(body),
        ProgramStatement::Sql(fragment) => {
            let verb = fragment.text.trim_start().split(|letter: char| !letter.is_ascii_alphabetic()).next();
            let is_verb = |word: &&str| verb.is_some_and(|verb| verb.eq_ignore_ascii_case(word));
            ["INSERT", "REPLACE", "UPDATE", "DELETE"].iter().any(is_verb)
        }
        _ => false,
    }
}

impl Binder<'_> {
    /// Returns whether a select list calls a function that writes rows or takes locks.
    pub(super) fn has_writing_item(&self, items: &[BoundSelectItem]) -> bool {
        let writes = |call: &FunctionCall| {
            if call.is_builtin() {
                return call.has(Property::HasSideEffects);
            }
            let database = self.resolve_database(call.database.as_deref().filter(|name| !name.is_empty()));
            let found = database.and_then(|database| self.ctx.catalog.routine(&database, &call.name, true));
            found.ok().flatten().is_some_and(|found| changes_rows(&found.program.body))
        };
        items.iter().filter_map(|item| item.expr.as_ref()).any(|expr| expr.contains_call(writes))
    }

    /// Checks a query that has been bound. `earlier` is the number of merged tables with writes before it.
    pub(super) fn check_merged_writes(&self, query: &Query, earlier: usize) -> SqlResult<()> {
        let is_paged = self.scopes.is_empty() && self.input.page.is_some();
        let discards_rows = is_paged || query.limit.is_some() && !query.order_by.is_empty();
        if discards_rows && self.volatility.merged_writes > earlier {
            return Err(SqlError::unsupported(
                "a sorted or counted LIMIT on a view or derived table whose columns write rows or take locks",
            ));
        }
        Ok(())
    }
}
