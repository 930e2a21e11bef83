//! The life cycle of one statement: planning, execution, retries and error reporting.

use std::sync::Arc;
use std::time::{Duration, Instant};

use node_coordination::table_locks::{MetadataLockKey, MetadataLockMode};
use node_error_codes::ER_DATA_OUT_OF_RANGE;
use node_locks::memory_budget;
use node_sql_catalog::parameters::{ParameterBinding, ParameterConverter};
use node_sql_catalog::plan::{Statement, StatementPlan};
use node_sql_catalog::session::retry::RetryBudget;
use node_sql_catalog::status::StatusCounter;
use node_sql_frontend::{TranslateContext, out_of_range_expression, translate};
use node_sql_parser::lexer::unexpected_parameter_error;
use node_sql_types::error::{RetryReason, SqlError, SqlResult, WarningLevel};

use super::plan_cache::CachedPlan;
use super::{ResultSink, Session};
use crate::connection::{BindValues, with_translate_context};
use crate::information_schema::conflicts::explain_conflict;

/// Placeholder that functions put in an error message instead of the failing expression.
const EXPRESSION_PLACEHOLDER: &str = "'the expression'";

impl Session {
    /// Runs one statement. `bound` has the parameters of a prepared statement, and is `None` for SQL text.
    pub(super) fn run(
        &mut self,
        sql: &str,
        bound: Option<BindValues<'_>>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        self.set_statement_time();
        let begun = self.record_statement_start(sql);
        let profiled = {
            let mut session = self.context.session.lock();
            session.save_warning_counts();
            let (read, write) = session.variables.net_timeouts();
            sink.set_timeouts(read, write);
            session.variables.profiling().then(Instant::now)
        };
        self.faults.begin_statement();
        let mut result = self
            .check_not_down()
            .and_then(|()| self.follow_restart())
            .and_then(|()| self.run_with_retry(sql, bound, sink));
        if self.faults.is_disconnecting {
            result = Err(SqlError::disconnect());
        }
        let result =
            result.map_err(|error| self.finalize_error(self.add_expression_to_range_error(error, sql)));
        self.trace_request_end(result.as_ref().err());
        memory_budget::end_statement();
        if let Some(begun) = profiled.filter(|_| !is_show_profile(sql)) {
            let mut session = self.context.session.lock();
            let most = session.variables.get_int("profiling_history_size");
            let sql = node_sql_parser::redaction::redact_passwords(sql, session.variables.sql_mode());
            session.profiles.add(&sql, begun.elapsed(), usize::try_from(most).unwrap_or(0));
        }
        self.purge_dropped_temporary_tables();
        let in_transaction = self.in_transaction();
        if let Some(activity) = &self.activity {
            activity.set_holding(in_transaction || self.explicit_locks.has_table_locks());
        }
        if !in_transaction && self.slot.lock().txn.is_none() {
            // DDL that reads rows, such as DROP PARTITION, takes table locks outside the session's transaction.
            self.engine.release_metadata_locks();
        }
        if let Err(error) = &result {
            self.context.session.lock().record_error(error);
            self.add_conflict_note(error);
        }
        self.record_statement_end(sql, begun, result.as_ref().err());
        result
    }

    /// Adds the cause of a write conflict to the statement's conditions.
    fn add_conflict_note(&self, error: &SqlError) {
        let Some(number) = error.conflict_number else { return };
        match explain_conflict(&self.schema_view(), &self.context, number) {
            Ok(Some(note)) => self.context.session.lock().warn(WarningLevel::Note, error.code, note),
            Ok(None) => {}
            Err(error) => tracing::debug!(%error, "cannot describe a write conflict"),
        }
    }

    /// Replaces the placeholder in an out-of-range error with the failing expression.
    fn add_expression_to_range_error(&self, mut error: SqlError, sql: &str) -> SqlError {
        if error.code == ER_DATA_OUT_OF_RANGE && error.message.ends_with(EXPRESSION_PLACEHOLDER) {
            let real = error.message.starts_with("DOUBLE");
            let expression = |ctx: &TranslateContext<'_>| out_of_range_expression(sql, real, ctx);
            let found = with_translate_context(&self.context, &self.schema_view(), expression);
            if let Some(expression) = found {
                error.message = error.message.replace(EXPRESSION_PLACEHOLDER, &format!("'{expression}'"));
            }
        }
        error
    }

    pub(super) fn run_with_retry(
        &mut self,
        sql: &str,
        bound: Option<BindValues<'_>>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let replaced = self.context.session.lock().variables.apply_hints(sql)?;
        if replaced.is_some() {
            self.set_statement_time();
        }
        self.context.session.lock().begin_retry_scope();
        let mut retries = RetryBudget::default();
        let result = loop {
            let failed = match self.run_once(sql, bound, sink) {
                Err(failed) => failed,
                done => break done,
            };
            match failed.retry_reason() {
                Some(reason) if retries.allow_retry(reason, &self.context) => {
                    self.plans.remove(sql);
                    self.context.session.lock().reset_for_retry();
                    if let Err(error) = self.prepare_retry(reason) {
                        break Err(error);
                    }
                }
                _ => break Err(failed.without_retry()),
            }
        };
        let mut session = self.context.session.lock();
        session.end_retry_scope();
        if let Some(replaced) = replaced {
            session.variables.restore_after_hints(replaced);
        }
        result
    }

    fn run_once(
        &mut self,
        sql: &str,
        bound: Option<BindValues<'_>>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let values = bound.unwrap_or_default();
        let plan = self.plan(sql);
        self.record_statement_type(sql, plan.as_deref());
        self.context.instance.counters.record_statement(plan.as_ref().ok().and_then(|plan| plan.counter));
        let plan = plan.map_err(|error| self.commit_before_invalid_ddl(sql, error))?;
        if let Some((account, rules)) =
            self.limits.as_ref().filter(|(_, rules)| rules.questions + rules.updates > 0)
        {
            let changes = plan.translated.statement.is_update();
            self.context.instance.usage.count_statement(account, rules, changes)?;
        }
        if values.parameters.is_empty() && plan.translated.parameter_count > 0 {
            return Err(unexpected_parameter_error(sql));
        }
        if values.parameters.len() < plan.translated.parameter_count {
            return Err(SqlError::wrong_arguments("EXECUTE"));
        }
        if !plan.translated.statement.is_diagnostic() {
            let mut session = self.context.session.lock();
            session.clear_warnings();
            session.statement.last_insert_id_expr = None;
            session.statement.rand_states.clear();
            // A prepared statement has reported these warnings when it was prepared.
            if bound.is_none() {
                session.add_warnings(&plan.translated.warnings);
            }
        }
        let converter = {
            let variables = &self.context.session.lock().variables;
            ParameterConverter { zone: variables.zone(), charset: variables.charsets().0 }
        };
        let version = plan.validity.catalog;
        let kept = values
            .retained
            .map_or_else(|| values.forwarded_contexts.to_vec(), |retained| retained.get(version));
        let contexts = if kept.is_empty() { &plan.translated.parameter_contexts } else { &kept };
        let mut resolved = converter.resolve(contexts, values.parameters, values.declared_types);
        resolved.check_limits(&plan.translated.limit_parameters)?;
        let typed = self.plan_for_parameter_types(sql, &plan, &resolved.bindings)?;
        let typed = typed.as_deref().unwrap_or(&plan.translated);
        if let (Some(retained), Some(types)) = (values.retained, &resolved.new_types) {
            retained.set(&typed.parameter_contexts, types, version);
        }
        if self.should_forward(&plan.translated.statement)? {
            if matches!(plan.translated.statement, Statement::CallProcedure(_)) {
                sink.set_more_results(true);
            }
            return self.forward(sql, BindValues { forwarded_contexts: &kept, ..values }, sink);
        }
        self.load_fault_rules(sql, &plan)?;
        self.follow_tests(&plan)?;
        self.stale_database = self.find_stale_database(&plan);
        self.note_written_ddl(&plan.translated, sql);
        let values = BindValues { parameters: &resolved.values, ..values };
        self.execute_statement(&typed.statement, values, sink)
    }

    /// Returns a plan for parameters that do not have the types that PREPARE has derived.
    fn plan_for_parameter_types(
        &self,
        sql: &str,
        plan: &CachedPlan,
        bindings: &[ParameterBinding],
    ) -> SqlResult<Option<Arc<StatementPlan>>> {
        if bindings.is_empty() {
            return Ok(None);
        }
        let mut last = plan.typed.lock();
        if let Some((known, translated)) = &*last
            && *known == bindings
        {
            return Ok(Some(translated.clone()));
        }
        let translated = with_translate_context(&self.context, &self.schema_view(), |ctx| {
            translate(sql, &TranslateContext { parameters: bindings, ..*ctx })
        })?;
        Ok(Some(last.insert((bindings.to_vec(), Arc::new(translated))).1.clone()))
    }

    /// Waits until a statement can be retried.
    pub(super) fn prepare_retry(&mut self, reason: RetryReason) -> SqlResult<()> {
        match reason {
            RetryReason::TableInDdl(table) => {
                self.wait_for_local_change(table).map_err(|error| self.abort_statement(error))?;
                self.wait_for_table(table)
            }
            RetryReason::StalePlan => Ok(()),
        }
    }

    /// In a transaction that holds locks, waits for this instance's change of a table in the metadata lock manager.
    /// The change may be waiting for those locks, and only the manager detects that deadlock.
    fn wait_for_local_change(&self, table: u32) -> SqlResult<()> {
        if self.engine.metadata_lock_count() > 0
            && let Some(table) = self.schema_view().permanent_table_by_id(table)?
        {
            let key = MetadataLockKey::table(&table.database, &table.name);
            self.engine.acquire_explicit_locks(&[(key, MetadataLockMode::Write)])?;
        }
        Ok(())
    }

    pub(super) fn metadata_lock_timeout(&self) -> Duration {
        Duration::from_secs(self.context.session.lock().variables.get_int("lock_wait_timeout").unsigned_abs())
    }

    /// Waits for a table's schema change to finish, for up to `lock_wait_timeout`.
    pub(super) fn wait_for_table(&mut self, table: u32) -> SqlResult<()> {
        let (timeout, kill) = (self.metadata_lock_timeout(), self.context.session.lock().kill.clone());
        let instance = self.context.instance.clone();
        let connection = self.context.session.lock().connection_id;
        let _waits = instance.coordination.table_locks.register_ddl_wait(connection);
        let begin = Instant::now();
        let mut pause = Duration::from_millis(2);
        while !self.with_ddl_executor(|executor| executor.try_make_writable(table))? {
            if begin.elapsed() >= timeout {
                return Err(SqlError::lock_timeout());
            }
            if kill.wait(pause) {
                return Err(SqlError::interrupted());
            }
            pause = (pause * 2).min(Duration::from_millis(100));
        }
        Ok(())
    }
}

/// Returns whether the statement is SHOW PROFILE or SHOW PROFILES, which are not profiled.
fn is_show_profile(sql: &str) -> bool {
    let event = StatusCounter::for_statement(sql, false).map(StatusCounter::event_name);
    matches!(event, Some("statement/sql/show_profile" | "statement/sql/show_profiles"))
}
