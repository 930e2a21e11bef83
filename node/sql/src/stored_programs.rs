//! Stored functions and triggers: programs that run within a statement, in its transaction.

use std::sync::Arc;

use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog::{Catalog, TableDef};
use node_sql_catalog::context::Context;
use node_sql_catalog::plan::{Query, SetItem, SetValue, Statement, Transaction, Translated};
use node_sql_catalog::program::{Compiled, Piece, Program};
use node_sql_catalog::store::Mark;
use node_sql_catalog::variables::SetTo;
use node_sql_frontend::{TranslateContext, translate_piece};
use node_sql_types::error::{Again, SqlError, SqlResult};
use node_sql_types::types::Value;

use crate::change::Change;
use crate::connection::{BindValues, Engine, with_running, with_translation};
use crate::definer_context::DefinerContext;
use crate::interpreter::{Runner, calls_of, run};
use crate::rows::with_txn;
use crate::schema::SchemaView;

/// Carries out the SQL of functions and triggers.
pub(crate) struct NestedRunner<'a> {
    engine: &'a Engine,
    view: &'a SchemaView,
    /// Those that it has made: it sees no others.
    savepoints: Vec<(String, Mark)>,
}

impl Drop for NestedRunner<'_> {
    fn drop(&mut self) {
        self.engine.context.session.lock().variables.program_ends();
    }
}

impl<'a> NestedRunner<'a> {
    pub(crate) fn new(engine: &'a Engine, view: &'a SchemaView) -> Self {
        engine.context.session.lock().variables.function_begins();
        Self { engine, view, savepoints: Vec::new() }
    }

    fn set(&self, item: &SetItem, values: BindValues<'_>) -> SqlResult<()> {
        // `None`: DEFAULT.
        let given = |value: &SetValue| -> SqlResult<Option<Value>> {
            Ok(match value {
                SetValue::Constant(value) => Some(value.clone()),
                SetValue::Default => None,
                SetValue::Expression(query) => {
                    let row = self.engine.one_row(query, values, true)?;
                    Some(row.into_iter().next().unwrap_or(Value::Null))
                }
            })
        };
        let session = || self.engine.context.session.lock();
        match item {
            SetItem::User { name, value } => {
                let decimal = value.is_decimal();
                let value = given(value)?.unwrap_or(Value::Null);
                session().set_user_variable(name, value, decimal)
            }
            // The statement around has begun as the session was.
            SetItem::Variable { name, .. } if name.eq_ignore_ascii_case("autocommit") => {
                Err(SqlError::sp_cant_set_autocommit())
            }
            SetItem::Variable { name, .. } if name.eq_ignore_ascii_case("sql_log_bin") => {
                let text = "Cannot change the sql_log_bin inside a stored function or trigger";
                Err(SqlError::new(1695, text))
            }
            SetItem::Variable { scope, name, value } => {
                let value = given(value)?.map_or(SetTo::Default, SetTo::Value);
                session().set_variable(*scope, name, value)
            }
            SetItem::Names { charset, collation, literals } => {
                session().variables.set_names(charset.as_deref(), collation.as_deref(), *literals)
            }
            // A program's variables are assigned by it.
            SetItem::Local { .. } => Ok(()),
        }
    }

    fn savepoint(&mut self, transaction: &Transaction) -> SqlResult<()> {
        let place = |name: &str| {
            let place = self.savepoints.iter().position(|(other, _)| other.eq_ignore_ascii_case(name));
            place.ok_or_else(|| SqlError::does_not_exist("SAVEPOINT", name))
        };
        match transaction {
            Transaction::Savepoint(name) => {
                let mark = with_txn(&self.engine.slot, |txn| Ok(txn.mark()))?;
                self.savepoints.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
                self.savepoints.push((name.clone(), mark));
            }
            Transaction::RollbackTo(name) => {
                let place = place(name)?;
                let mark = self.savepoints[place].1;
                self.savepoints.truncate(place + 1);
                with_txn(&self.engine.slot, |txn| {
                    txn.rollback_to(mark);
                    Ok(())
                })?;
            }
            Transaction::Release(name) => {
                let place = place(name)?;
                self.savepoints.truncate(place);
            }
            _ => return Err(SqlError::commit_not_allowed_in_sf_or_trg()),
        }
        Ok(())
    }
}

/// Calls a function from an expression that is being evaluated. In a view, `invoker` is the view's definer.
pub(crate) fn call_function(
    database: &str,
    name: &str,
    invoker: Option<&str>,
    mut values: Vec<Value>,
) -> SqlResult<Value> {
    let called = with_running(|engine| {
        let view = engine.view();
        let found = view.routine(database, name, true)?;
        let found =
            found.ok_or_else(|| SqlError::does_not_exist("FUNCTION", format!("{database}.{name}")))?;
        if calls_of(&found.program) > 0 {
            let text = "Recursive stored functions and triggers are not allowed.";
            return Err(SqlError::new(1424, text));
        }
        for (place, value) in values.iter_mut().enumerate() {
            *value = found.program.fitted(place, std::mem::replace(value, Value::Null), &engine.context)?;
        }
        let _invoker = match invoker.map(Who::of_definer) {
            Some(who) => {
                let roles = view.accounts()?.get(&who).map(|account| account.default_roles.clone());
                let roles = roles.ok_or_else(|| SqlError::unknown_definer(who.grantee()))?;
                Some(DefinerContext::enter(&engine.context, who, roles))
            }
            None => None,
        };
        let value = run(&found.program, &mut values, &mut NestedRunner::new(engine, &view))?;
        let ended = || SqlError::new(1321, format!("FUNCTION {name} ended without RETURN"));
        found.returned(value.ok_or_else(ended)?, &engine.context)
    });
    called.unwrap_or_else(|| Err(SqlError::internal("a function is called outside a statement")))
}

/// 1442: the statement around would meet its own changes.
fn already_used(table: &TableDef) -> SqlError {
    let why = "in stored function/trigger because it is already used by statement which invoked this stored function/trigger.";
    SqlError::new(1442, format!("Can't update table '{}' {why}", table.name))
}

impl Runner for NestedRunner<'_> {
    fn translate(&mut self, program: &Program, piece: &Piece) -> SqlResult<Arc<Translated>> {
        let version = self.engine.context.shared_version(self.engine.store.catalog_version());
        piece.planned(version, || {
            with_translation(&self.engine.context, self.view, |ctx| {
                translate_piece(program, piece, &TranslateContext { nested: true, ..*ctx })
            })
        })
    }
    fn read(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        each: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        self.engine.query(query, values, true, each)
    }
    fn run(&mut self, statement: &Statement, values: BindValues<'_>) -> SqlResult<()> {
        match statement {
            Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) => {
                let changed: Vec<&Arc<TableDef>> = match statement {
                    Statement::Insert(insert) => vec![&insert.table],
                    Statement::Update(update) => update.targets.iter().map(|target| &target.table).collect(),
                    Statement::Delete(delete) => delete.targets.iter().map(|target| &target.table).collect(),
                    _ => Vec::new(),
                };
                if self.engine.slot.lock().read_only && changed.iter().any(|t| t.temporary.is_none()) {
                    return Err(SqlError::read_only_transaction());
                }
                if let Some(table) = changed.into_iter().find(|table| self.engine.is_used(table.id)) {
                    return Err(already_used(table));
                }
                let mark = with_txn(&self.engine.slot, |txn| Ok(txn.mark()))?;
                let changed = Change::new(self.engine, self.view, values).carry_out(statement);
                if changed.is_err() {
                    // A handler may go on from here.
                    with_txn(&self.engine.slot, |txn| {
                        txn.rollback_to(mark);
                        Ok(())
                    })?;
                }
                changed.map(|_| ())
            }
            Statement::Do(query) => self.engine.query(query, values, true, &mut |_| Ok(())).map(|_| ()),
            Statement::Set(items) => items.iter().try_for_each(|item| self.set(item, values)),
            Statement::Query(_) | Statement::Show(_) | Statement::Explain(_) => {
                Err(SqlError::new(1415, "Not allowed to return a result set from a function"))
            }
            Statement::Transaction(transaction) => self.savepoint(transaction),
            // A procedure may have them, until something else calls it.
            Statement::Prepare { .. } | Statement::Execute { .. } | Statement::Deallocate(_) => {
                Err(SqlError::not_within("Dynamic SQL"))
            }
            Statement::Flush { .. } => Err(SqlError::not_within("FLUSH")),
            _ => Err(SqlError::commit_not_allowed_in_sf_or_trg()),
        }
    }
    fn prepare_again(&mut self, why: Again) -> SqlResult<()> {
        match why {
            // The statement around is undone, and waits.
            Again::Free(table) => Err(SqlError::being_changed(table)),
            Again::Planned | Again::Locking => Ok(()),
        }
    }
    fn procedure(&mut self, database: &str, name: &str) -> SqlResult<Arc<Compiled>> {
        procedure(self.view, database, name)
    }
    fn context(&self) -> &Context {
        &self.engine.context
    }
}

/// A procedure that must be there.
pub(crate) fn procedure(view: &SchemaView, database: &str, name: &str) -> SqlResult<Arc<Compiled>> {
    let found = view.routine(database, name, false)?;
    found.ok_or_else(|| SqlError::does_not_exist("PROCEDURE", format!("{database}.{name}")))
}
