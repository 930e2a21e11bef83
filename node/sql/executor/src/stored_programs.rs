//! Execution of stored functions and triggers, which run inside a statement and its transaction.

use std::sync::Arc;

use node_error_codes::{
    ER_CANT_UPDATE_USED_TABLE_IN_SF_OR_TRG, ER_SP_NO_RECURSION, ER_SP_NO_RETSET, ER_SP_NORETURNEND,
    ER_STORED_FUNCTION_PREVENTS_SWITCH_SQL_LOG_BIN,
};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::plan::{Query, SetItem, SetValue, Statement, StatementPlan};
use node_sql_catalog::schema::stored_program::{CompiledRoutine, convert_for_variable, get_or_translate};
use node_sql_catalog::session::caller_state::CallerState;
use node_sql_catalog::variables::AssignedValue;
use node_sql_frontend::{TranslateContext, translate_program_statement};
use node_sql_parser::ast::{ReplicationRequest, Transaction};
use node_sql_parser::stored_program::{SqlFragment, StoredProgram};
use node_sql_types::accounts::AccountName;
use node_sql_types::error::{RetryReason, SqlError, SqlResult};
use node_sql_types::types::Value;
use node_store_api::row_store::Savepoint;
use node_tables::definition::TableDef;

use crate::connection::{BindValues, QueryEngine, with_current_engine, with_translate_context};
use crate::definer_context::DefinerContext;
use crate::dml::DmlExecutor;
use crate::interpreter::{StatementRunner, recursion_depth, run_function};
use crate::rows::with_txn;
use crate::schema::{SchemaView, is_unsupported_procedure};
use crate::virtual_table::SourceReads;

/// Executes the SQL statements of stored functions and triggers.
pub(crate) struct FunctionOrTriggerRunner<'a> {
    engine: &'a QueryEngine,
    view: &'a SchemaView,
    /// The savepoints that the stored function or trigger has created. It cannot see those of its caller.
    savepoints: Vec<(String, Savepoint)>,
    caller: CallerState,
}

impl Drop for FunctionOrTriggerRunner<'_> {
    fn drop(&mut self) {
        let mut session = self.engine.context.session.lock();
        session.variables.exit_program();
        std::mem::take(&mut self.caller).restore(&mut session);
    }
}

impl<'a> FunctionOrTriggerRunner<'a> {
    pub(crate) fn new(engine: &'a QueryEngine, view: &'a SchemaView) -> Self {
        let mut session = engine.context.session.lock();
        session.variables.enter_function();
        Self { engine, view, savepoints: Vec::new(), caller: CallerState::save(&mut session) }
    }

    /// Runs `body` with the consistent reads of a SELECT statement, or else with the reads of the calling statement.
    fn with_select_reads<T>(&self, is_select: bool, body: impl FnOnce() -> T) -> T {
        let outer = std::mem::replace(&mut self.engine.slot.lock().is_nested_select, is_select);
        let result = body();
        self.engine.slot.lock().is_nested_select = outer;
        result
    }

    fn evaluate_expression(&self, query: &Query, values: BindValues<'_>) -> SqlResult<Value> {
        let row = self.with_select_reads(false, || self.engine.query_one_row(query, values, true))?;
        Ok(row.into_iter().next().unwrap_or(Value::Null))
    }

    fn set(&self, item: &SetItem, values: BindValues<'_>) -> SqlResult<()> {
        // Evaluates an assigned value; `None` means DEFAULT.
        let evaluate = |value: &SetValue| -> SqlResult<Option<Value>> {
            Ok(match value {
                SetValue::Constant(value) => Some(value.clone()),
                SetValue::Default => None,
                SetValue::Expression(query) => Some(self.evaluate_expression(query, values)?),
            })
        };
        let session = || self.engine.context.session.lock();
        match item {
            SetItem::User { name, value } => {
                let ty = value.user_variable_type();
                let value = evaluate(value)?.unwrap_or(Value::Null);
                session().set_user_variable(name, value, ty)
            }
            // A function or trigger must not change `autocommit`, because the calling statement has already
            // started under the current setting.
            SetItem::Variable { name, .. } if name.eq_ignore_ascii_case("autocommit") => {
                Err(SqlError::sp_cant_set_autocommit())
            }
            SetItem::Variable { name, .. } if name.eq_ignore_ascii_case("sql_log_bin") => {
                let text = "Cannot change the sql_log_bin inside a stored function or trigger";
                Err(SqlError::new(ER_STORED_FUNCTION_PREVENTS_SWITCH_SQL_LOG_BIN, text))
            }
            SetItem::Variable { is_one_shot: true, .. } => Err(SqlError::transaction_in_progress()),
            SetItem::Variable { persists_only: true, .. } => Err(SqlError::unsupported("SET PERSIST_ONLY")),
            SetItem::Variable { scope, name, value, .. } => {
                let value = evaluate(value)?.map_or(AssignedValue::Default, AssignedValue::Value);
                self.engine.check_assignment(*scope, name, &value, true)?;
                self.engine.assign_variable(*scope, name, value)
            }
            SetItem::Names { charset, collation, literals } => {
                session().variables.set_names(charset.as_deref(), collation.as_deref(), *literals)
            }
            // The interpreter assigns a stored program's local variables.
            SetItem::Local { .. } => Ok(()),
        }
    }

    fn savepoint(&mut self, transaction: &Transaction) -> SqlResult<()> {
        let position = |name: &str| {
            let position = self.savepoints.iter().position(|(other, _)| other.eq_ignore_ascii_case(name));
            position.ok_or_else(|| SqlError::does_not_exist("SAVEPOINT", name))
        };
        match transaction {
            Transaction::Savepoint(name) => {
                let mark = with_txn(&self.engine.slot, |txn| Ok(txn.savepoint()))?;
                self.savepoints.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
                self.savepoints.push((name.clone(), mark));
            }
            Transaction::RollbackTo(name) => {
                let position = position(name)?;
                let mark = self.savepoints[position].1;
                self.savepoints.truncate(position + 1);
                with_txn(&self.engine.slot, |txn| {
                    txn.rollback_to(mark);
                    Ok(())
                })?;
            }
            Transaction::Release(name) => {
                let position = position(name)?;
                self.savepoints.truncate(position);
            }
            _ => return Err(SqlError::commit_not_allowed_in_sf_or_trg()),
        }
        Ok(())
    }
}

/// Calls a stored function from an expression. In a view, `invoker` is the view's definer.
pub(crate) fn call_function(
    database: &str,
    name: &str,
    invoker: Option<&str>,
    mut values: Vec<Value>,
) -> SqlResult<Value> {
    let called = with_current_engine(|engine| {
        let view = engine.schema_view();
        let found = view.routine(database, name, true)?;
        let found =
            found.ok_or_else(|| SqlError::does_not_exist("FUNCTION", format!("{database}.{name}")))?;
        if recursion_depth(&found.program) > 0 {
            let text = "Recursive stored functions and triggers are not allowed.";
            return Err(SqlError::new(ER_SP_NO_RECURSION, text));
        }
        for (position, value) in values.iter_mut().enumerate() {
            *value = convert_for_variable(
                &found.program,
                position,
                std::mem::replace(value, Value::Null),
                &engine.context,
            )?;
        }
        let _invoker = match invoker.map(AccountName::from_definer) {
            Some(definer) => {
                let roles = view.accounts()?.get(&definer).map(|account| account.default_roles.clone());
                let roles = roles.ok_or_else(|| SqlError::unknown_definer(definer.grantee()))?;
                Some(DefinerContext::enter(&engine.context, definer, roles))
            }
            None => None,
        };
        let value = run_function(&found, &mut values, &mut FunctionOrTriggerRunner::new(engine, &view))?;
        value.ok_or_else(|| SqlError::new(ER_SP_NORETURNEND, format!("FUNCTION {name} ended without RETURN")))
    });
    called.unwrap_or_else(|| Err(SqlError::internal("a stored function was called outside a statement")))
}

/// Returns error 1442: the calling statement already uses the table.
fn table_in_use_error(table: &TableDef) -> SqlError {
    let reason = "in stored function/trigger because it is already used by statement which invoked this stored function/trigger.";
    SqlError::new(
        ER_CANT_UPDATE_USED_TABLE_IN_SF_OR_TRG,
        format!("Can't update table '{}' {reason}", table.name),
    )
}

impl StatementRunner for FunctionOrTriggerRunner<'_> {
    fn translate(&mut self, program: &StoredProgram, piece: &SqlFragment) -> SqlResult<Arc<StatementPlan>> {
        let version = self.engine.context.plan_cache_version(self.engine.store.catalog_version());
        get_or_translate(piece, version, || {
            with_translate_context(&self.engine.context, self.view, |ctx| {
                translate_program_statement(program, piece, &TranslateContext { nested: true, ..*ctx })
            })
        })
    }
    fn read(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        self.with_select_reads(true, || self.engine.query(query, values, true, on_row))
    }
    fn evaluate(&mut self, query: &Query, values: BindValues<'_>) -> SqlResult<Value> {
        self.evaluate_expression(query, values)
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
                if let Some(table) = changed.into_iter().find(|table| self.engine.is_table_in_use(table.id)) {
                    return Err(table_in_use_error(table));
                }
                let mark = with_txn(&self.engine.slot, |txn| Ok(txn.savepoint()))?;
                let outer_reads = self.engine.slot.lock().source_reads;
                self.engine.slot.lock().source_reads = outer_reads.min(SourceReads::for_dml(statement));
                let changed = DmlExecutor::new(self.engine, self.view, values).execute(statement);
                self.engine.slot.lock().source_reads = outer_reads;
                // If a handler continues the program, MySQL keeps the rows that the statement changed before it failed.
                if changed.as_ref().is_err_and(|error| error.retry_reason().is_some()) {
                    with_txn(&self.engine.slot, |txn| {
                        txn.rollback_to(mark);
                        Ok(())
                    })?;
                }
                return changed.map(|changed| changed.record(&mut self.engine.context.session.lock()));
            }
            Statement::Do(query) => self.evaluate_expression(query, values).map(drop),
            Statement::Set(items) => items.iter().try_for_each(|item| self.set(item, values)),
            Statement::Query(_) | Statement::Show(_) | Statement::Explain(_) => {
                Err(SqlError::new(ER_SP_NO_RETSET, "Not allowed to return a result set from a function"))
            }
            Statement::Transaction(transaction) => self.savepoint(transaction),
            // Dynamic SQL is allowed in a procedure, but not when a function or trigger calls it.
            Statement::Prepare { .. } | Statement::Execute { .. } | Statement::Deallocate(_) => {
                Err(SqlError::not_allowed_in_function_or_trigger("Dynamic SQL"))
            }
            Statement::Flush { .. } => Err(SqlError::not_allowed_in_function_or_trigger("FLUSH")),
            Statement::Replication(ReplicationRequest::Reset) => {
                Err(SqlError::not_allowed_in_function_or_trigger("RESET"))
            }
            _ => Err(SqlError::commit_not_allowed_in_sf_or_trg()),
        }?;
        self.engine.context.session.lock().row_count = 0;
        Ok(())
    }
    fn prepare_retry(&mut self, reason: RetryReason) -> SqlResult<()> {
        match reason {
            // The calling statement must roll back and wait for the schema change.
            RetryReason::TableInDdl(table) => Err(SqlError::ddl_wait_timeout(table)),
            RetryReason::StalePlan => Ok(()),
        }
    }
    fn procedure(&mut self, database: &str, name: &str) -> SqlResult<Arc<CompiledRoutine>> {
        procedure(self.view, database, name)
    }
    fn can_handle(&self, error: &SqlError) -> bool {
        // A deadlock, conflict or lock wait timeout must reach the calling statement, which rolls back.
        error.retry_reason().is_none()
            && !error.rolls_back_transaction()
            && error.code != SqlError::lock_timeout().code
    }
    fn context(&self) -> &SessionContext {
        &self.engine.context
    }
}

/// Looks up a procedure. Fails with 1305 if it does not exist, and with 1235 if only Aurora has it.
pub(crate) fn procedure(view: &SchemaView, database: &str, name: &str) -> SqlResult<Arc<CompiledRoutine>> {
    let found = view.routine(database, name, false)?;
    found.ok_or_else(|| match is_unsupported_procedure(database, name) {
        true => SqlError::unsupported(format!("{database}.{name}")),
        false => SqlError::does_not_exist("PROCEDURE", format!("{database}.{name}")),
    })
}
