//! Dispatches and executes each kind of statement.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Instant;

use node_coordination::table_locks::MetadataLockMode;
use node_error_codes::ER_NO_SUCH_THREAD;
use node_sql_catalog::accounts::Account;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::parameters::ParameterType;
use node_sql_catalog::plan::{
    AssignmentTarget, Delete, ExplainStatement, GetDiagnostics, InsertSource, Query, Statement,
    TableReference, Update, is_diagnostic,
};
use node_sql_parser::ast::{ExplainFormat, HandlerStatement, RoleSelection, Show, XaStatement};
use node_sql_types::error::{NO_EFFECT_WARNING, SqlError, SqlResult, WarningLevel};
use node_sql_types::types::Value;
use node_store_api::row_store::{ReadFreshness, ReadMode};
use node_tables::catalog_rows::{definition_key, matches_table_version};

use super::conflict_retries::RowReceiver;
use super::plan_cache::PlanCache;
use super::temporary::changes_only_local_tables;
use super::{PreparedStatement, ResultSink, Session, StatementCompletion};
use crate::connection::BindValues;
use crate::ddl::resolve_roles;
use crate::diagnostics::get_diagnostics;
use crate::dml::{DmlExecutor, DmlResult};
use crate::explain;
use crate::found_rows::found_rows;
use crate::interpreter::no_data_condition;
use crate::rows::with_txn;
use crate::schema::rds_configuration::RdsConfiguration;
use crate::virtual_table::SourceReads;

impl Session {
    pub(super) fn execute_statement(
        &mut self,
        statement: &Statement,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        if self.faults.is_observed {
            return self
                .with_statement_faults(statement, |session| session.dispatch(statement, values, sink));
        }
        self.dispatch(statement, values, sink)
    }

    fn dispatch(
        &mut self,
        statement: &Statement,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        match statement {
            Statement::Query(query) => {
                let locks =
                    |used: &TableReference| used.access.is_exclusive() && used.table.temporary.is_none();
                if query.tables.iter().any(locks) && self.is_read_only() {
                    return Err(SqlError::read_only_transaction());
                }
                return self.run_with_time_limit(query, |session| session.select(query, values, sink));
            }
            Statement::Explain(explained) => return self.explain(explained, values, sink),
            Statement::Show(show) => {
                if matches!(show, Show::Maintenance { .. }) {
                    self.commit()?;
                }
                return self.show(show, sink);
            }
            Statement::Ddl(ddl) => {
                let dropped_before = self.dropped_temporary_tables.len();
                let defined = self.execute_ddl(ddl, values, sink);
                // If the statement has already dropped temporary tables, it must not be retried.
                return if self.dropped_temporary_tables.len() == dropped_before {
                    defined
                } else {
                    defined.map_err(SqlError::without_retry)
                };
            }
            Statement::Event(change) => return self.change_event(change, values, sink),
            Statement::Execute { name, using } => return self.execute_named_statement(name, using, sink),
            Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) => {
                let client = RefCell::new(&mut *sink);
                // A client sends a LOAD DATA LOCAL file only once, so the statement cannot be retried after
                // it has requested the file.
                let file_requested = Cell::new(false);
                let file = |name: &str| {
                    file_requested.set(true);
                    client.borrow_mut().read_local_file_chunk(name)
                };
                let changed = self.execute_dml(statement, BindValues { file: Some(&file), ..values });
                let changed = changed
                    .map_err(|error| if file_requested.get() { error.without_retry() } else { error })?;
                return self.complete_dml(changed, sink);
            }
            Statement::SelectInto(query, targets) => {
                let affected =
                    self.run_with_time_limit(query, |session| session.select_into(query, targets, values))?;
                return self.complete_dml(DmlResult { affected, ..DmlResult::default() }, sink);
            }
            Statement::CallProcedure(call) => {
                self.call(call, values, sink)?;
                return self.complete_call(sink);
            }
            Statement::Transaction(transaction) => self.execute_transaction_statement(transaction)?,
            Statement::Xa(XaStatement::Recover { hex }) => return self.xa_recover(*hex, sink),
            Statement::Xa(command) => self.execute_xa(command)?,
            Statement::Set(items) => self.set(items, values)?,
            Statement::Use(name) => self.use_database(name)?,
            Statement::Prepare { name, text } => self.prepare_named_statement(name, text)?,
            Statement::Deallocate(name) => {
                let known = self.named.remove(name);
                self.context.session.lock().unreported.other = true;
                known.ok_or_else(|| SqlError::unknown_statement(name, "DEALLOCATE PREPARE"))?.count_close();
            }
            Statement::Do(query) => {
                self.query_scalar(query, values)?;
            }
            Statement::Kill { connection, id } => {
                let id = self.query_scalar(id, values)?;
                let wrong = || SqlError::new(ER_NO_SUCH_THREAD, format!("Unknown thread id: {}", id.text()));
                self.kill(id.text().parse().map_err(|_| wrong())?, *connection)?;
            }
            Statement::Checksum(file_requested) => return self.checksum(file_requested, sink),
            Statement::Histograms(change) => return self.change_histograms(change, values, sink),
            Statement::Instrumentation(change) => {
                let affected = self.update_instrumentation(change, values)?;
                return self.complete_dml(DmlResult { affected, ..DmlResult::default() }, sink);
            }
            Statement::SetRdsConfiguration(query) => return self.set_rds_configuration(query, values, sink),
            Statement::Replication(request) => return self.execute_replication(request, values, sink),
            Statement::Unsupported(feature) => return Err(SqlError::unsupported(*feature)),
            Statement::SetRole(choice) => self.set_role(choice)?,
            Statement::GetDiagnostics(file_requested) => {
                return self.execute_get_diagnostics(file_requested, values, sink);
            }
            Statement::Program(program) => self.run_program(program, sink)?,
            Statement::InjectFault(fault) => self.alter_system(fault, sink)?,
            Statement::Locking(lock) => self.execute_lock_statement(lock)?,
            Statement::Handler(HandlerStatement::Read(run_query)) => {
                return self.execute_handler_read(run_query, sink);
            }
            Statement::Handler(handler) => self.open_or_close_handler(handler)?,
            Statement::Flush { clears_login_cache: logins, binary_log, .. } => {
                self.commit()?;
                binary_log.iter().try_for_each(|change| self.change_binary_log(change, values))?;
                if *logins {
                    self.context.instance.login_cache.clear();
                    self.context.instance.usage.reset();
                }
            }
            Statement::NoOp => {}
        }
        self.context.session.lock().row_count = 0;
        sink.done(&self.completion())
    }

    /// Executes GET DIAGNOSTICS, which leaves the diagnostics area unchanged.
    fn execute_get_diagnostics(
        &mut self,
        request: &GetDiagnostics,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let condition = request.condition.as_ref();
        let condition = condition.map(|number| self.query_scalar(number, values)).transpose()?;
        let before = self.completion().warnings;
        let answers = get_diagnostics(request, condition.as_ref(), None, &mut self.context.session.lock())?;
        self.assign_user_variables(answers, &[])?;
        let completion = self.completion();
        sink.done(&StatementCompletion { warnings: completion.warnings - before, ..completion })
    }

    /// Completes a CALL with the affected row count of the procedure's last statement.
    fn complete_call(&self, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let affected_rows = {
            let mut session = self.context.session.lock();
            session.row_count = session.row_count.max(0);
            u64::try_from(session.row_count).unwrap_or(0)
        };
        sink.done(&StatementCompletion { affected_rows, ..self.completion() })
    }

    /// Updates `mysql.rds_configuration`. The change commits at once, apart from the session's transaction.
    fn set_rds_configuration(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        if self.is_read_only() {
            return Err(SqlError::read_only_transaction());
        }
        if !self.store.is_writable() {
            return Err(SqlError::read_only_server());
        }
        let mut changed = None;
        let affected = self.run_query(query, values, &mut |row| {
            changed = row.first().map(RdsConfiguration::with_binlog_retention).transpose()?;
            Ok(())
        })?;
        if let Some(configuration) = changed {
            let _writing = self.acquire_global_write_lock()?;
            self.with_ddl_executor(|executor| configuration.store(executor))?;
            if !self.context.instance.variables.requests_binary_log() {
                let text =
                    "'binlog retention hours' is stored but has no effect, because the binary log is off";
                self.context.session.lock().warn(WarningLevel::Warning, NO_EFFECT_WARNING, text);
            }
        }
        self.complete_dml(DmlResult { affected, ..DmlResult::default() }, sink)
    }

    fn set_role(&mut self, choice: &RoleSelection) -> SqlResult<()> {
        let account = self.context.session.lock().account.clone();
        let accounts = self.schema_view().accounts()?;
        let roles = resolve_roles(choice, accounts.get(&account).unwrap_or(&Account::default()))?;
        self.context.session.lock().roles = roles;
        self.plans = PlanCache::default();
        Ok(())
    }

    pub(super) fn complete_dml(&mut self, changed: DmlResult, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let reported_id = {
            let mut session = self.context.session.lock();
            changed.record(&mut session);
            match (changed.last_insert_id, session.statement.last_insert_id_expr.take()) {
                (0, Some(explicit)) => explicit,
                (0, None) => changed.last_value,
                (generated, _) => generated,
            }
        };
        let completion = StatementCompletion {
            affected_rows: changed.affected,
            last_insert_id: reported_id,
            info: changed.info,
            ..self.completion()
        };
        sink.done(&completion)
    }

    // ---- queries ----

    fn select(&mut self, query: &Query, values: BindValues<'_>, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let mut columns_sent = false;
        let mut number = 0;
        let count = self.run_query_with_retries(query, values, RowReceiver::Client, &mut |row| {
            if !columns_sent {
                columns_sent = true;
                sink.columns(&query.columns)?;
            }
            number += 1;
            sink.row(row)
        });
        let count = count.map_err(|error| if columns_sent { error.without_retry() } else { error })?;
        if !columns_sent {
            sink.columns(&query.columns)?;
        }
        {
            let mut session = self.context.session.lock();
            session.row_count = -1;
            session.found_rows = found_rows(query, values, count);
            session.statement.rows_sent += number;
        }
        sink.done(&self.completion())
    }

    /// Evaluates an expression outside SELECT, as in SET or IF. As in InnoDB, its subqueries read the latest rows and
    /// take shared locks.
    pub(super) fn query_scalar(&mut self, query: &Query, values: BindValues<'_>) -> SqlResult<Value> {
        let takes_locks = (!query.tables.is_empty() || query.calls_stored_functions)
            && self.store.is_writable()
            && !self.explicit_locks.snapshot;
        if takes_locks {
            self.slot.lock().source_reads = SourceReads::Locked;
        }
        let mut found = Value::Null;
        let result = self.run_query_with_retries(query, values, RowReceiver::Variables, &mut |row| {
            found = row.first().cloned().unwrap_or(Value::Null);
            Ok(())
        });
        self.slot.lock().source_reads = SourceReads::Snapshot;
        result.map(|_| found)
    }

    /// Runs a query in the open transaction, or in one of its own.
    pub(super) fn run_query(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        if query.tables.is_empty() && !query.calls_stored_functions {
            return self.engine.query(query, values, true, on_row);
        }
        let was_open = self.slot.lock().txn.is_some();
        self.engine.has_used_table.set(false);
        self.begin_statement()?;
        // Take the metadata locks first: the definitions may change while the statement waits.
        let ready =
            self.engine.lock_query_tables(query).and_then(|()| self.verify_table_definitions_current(query));
        let ready = ready.and_then(|()| self.check_max_join_size(query));
        // Stored functions may change rows, so set a savepoint.
        let mark = if query.calls_stored_functions {
            Some(with_txn(&self.slot, |txn| Ok(txn.savepoint()))?)
        } else {
            None
        };
        let result = ready.and_then(|()| self.engine.query(query, values, true, on_row));
        if let (Err(_), Some(mark), Some(txn)) = (&result, mark, self.slot.lock().txn.as_mut()) {
            txn.rollback_to(mark);
        }
        if !was_open
            && !self.engine.has_used_table.get()
            && !result.as_ref().is_err_and(SqlError::rolls_back_transaction)
        {
            // Such a query does not start a transaction, so SET TRANSACTION still applies to the next one.
            let txn = self.slot.lock().txn.take();
            drop(txn);
            return result;
        }
        match result {
            Ok(count) => {
                self.end_statement()?;
                Ok(count)
            }
            Err(error) => Err(self.abort_statement(error)),
        }
    }

    /// Checks that the table definitions visible to the transaction are those that the query was planned for,
    /// and otherwise returns an error that retries the statement. They can differ if another instance has
    /// just changed a table, or if the snapshot predates a schema change, in which case a new index has no
    /// entries.
    fn verify_table_definitions_current(&self, query: &Query) -> SqlResult<()> {
        let is_settled = || {
            let now = self.store.catalog_version();
            now == self.catalog_at_plan && now == self.transaction.catalog_at_begin
        };
        if is_settled() && self.read_freshness() == ReadFreshness::Local {
            return Ok(());
        }
        // A statement that waits for a lock first takes its snapshot afterwards, so this check must not take it.
        let defers_snapshot = {
            let mut slot = self.slot.lock();
            slot.scans_verify_definitions =
                query.tables.iter().any(|used| slot.mode(used.access) != ReadMode::Snapshot);
            slot.scans_verify_definitions
        };
        let mut stored = query
            .tables
            .iter()
            .filter(|used| used.table.id != 0 && used.table.temporary.is_none() && !used.table.is_substitute)
            .peekable();
        if !defers_snapshot && stored.peek().is_some() {
            // The catalog version counts every change that an existing snapshot shows.
            with_txn(&self.slot, |txn| txn.take_snapshot())?;
            if is_settled() {
                return Ok(());
            }
        }
        let mode = if defers_snapshot { ReadMode::Latest } else { ReadMode::Snapshot };
        for used in stored {
            let key = definition_key(&used.table);

            let row = with_txn(&self.slot, |txn| txn.get(&key, mode))?;
            if !row.is_some_and(|row| matches_table_version(&row, &used.table)) {
                return Err(SqlError::stale_definition());
            }
        }
        Ok(())
    }

    fn check_max_join_size(&self, query: &Query) -> SqlResult<()> {
        match query.max_examined_rows {
            Some(max_rows) if explain::estimate_examined_rows(&self.engine.query_plan(query)?) > max_rows => {
                Err(SqlError::too_big_select())
            }
            _ => Ok(()),
        }
    }

    /// Checks that the table definitions used to plan an UPDATE or DELETE are still current. With
    /// `sql_safe_updates`, also checks that the statement finds its rows through an index.
    fn verify_dml_query(&self, select: &Query) -> SqlResult<()> {
        self.verify_table_definitions_current(select)?;
        if select.require_index_tables.is_empty() {
            return Ok(());
        }
        let plan = self.engine.query_plan(select)?;
        // A scan with a range hint makes this check when it starts.
        let is_full_scan = |detail: &str| {
            detail.contains(" equal=0") && !detail.contains(" range") && !detail.contains(" hinted")
        };
        let of = |alias: &String| format!("SCAN {alias} ");
        let is_fully_scanned =
            |alias| plan.iter().any(|(.., detail)| detail.starts_with(&of(alias)) && is_full_scan(detail));
        if select.require_index_tables.iter().any(is_fully_scanned) {
            Err(SqlError::safe_update())
        } else {
            Ok(())
        }
    }

    /// Executes SELECT ... INTO and returns the row count. An empty result is only a warning.
    fn select_into(
        &mut self,
        query: &Query,
        targets: &[AssignmentTarget],
        values: BindValues<'_>,
    ) -> SqlResult<u64> {
        let mut found: Option<Vec<Value>> = None;
        let count = self.run_query_with_retries(query, values, RowReceiver::Variables, &mut |row| {
            if found.is_some() {
                return Err(SqlError::too_many_rows());
            }
            found = Some(row.to_vec());
            Ok(())
        });
        if count.is_ok() && !query.tables.is_empty() {
            self.interrupt.kill.check()?;
        }
        // The first row is assigned even if a second one makes the statement fail.
        if count.as_ref().err().is_none_or(|error| error.code == SqlError::too_many_rows().code)
            && let Some(row) = &mut found
        {
            let types: Vec<_> = query.columns.iter().map(|column| &column.ty).collect();
            self.assign_user_variables(targets.iter().cloned().zip(std::mem::take(row)), &types)?;
        }
        let mut session = self.context.session.lock();
        session.found_rows = found_rows(query, values, count?);
        if found.is_none() {
            session.add_condition(WarningLevel::Warning, &no_data_condition());
        }
        Ok(found.is_some().into())
    }

    fn explain(
        &mut self,
        explained: &ExplainStatement,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let mut actual = None;
        if explained.format == ExplainFormat::Analyze {
            let begin = Instant::now();
            let count = self.run_query(&explained.query, values, &mut |_| Ok(()))?;
            actual = Some((begin.elapsed(), count));
        }
        self.begin_statement()?;
        let plan = self.engine.query_plan(&explained.query).map_err(|error| self.abort_statement(error))?;
        self.end_statement()?;
        let rows = explain::rows(explained, &plan, actual);
        if let Some(variable) = &explained.into {
            self.context.session.lock().set_user_variable(
                variable,
                rows[0][0].clone(),
                Default::default(),
            )?;
        } else {
            sink.columns(&explain::columns(explained.format))?;
            rows.iter().try_for_each(|row| sink.row(row))?;
        }
        sink.done(&self.completion())
    }

    fn show(&mut self, show: &Show, sink: &mut dyn ResultSink) -> SqlResult<()> {
        if let Show::BinaryLog(request) = show {
            // An error must precede the columns, as some clients expect none after them.
            let mut columns = Some(crate::show::columns(show));
            self.show_binary_log(request, &mut |row| {
                columns.take().iter().try_for_each(|columns| sink.columns(columns))?;
                sink.row(row)
            })?;
            columns.iter().try_for_each(|columns| sink.columns(columns))?;
            return sink.done(&self.completion());
        }
        if let Show::Maintenance { analyzed, .. } = show {
            analyzed.iter().try_for_each(|table| self.store_statistics(*table))?;
        }
        if let Show::Maintenance { rows, checked, .. } = show
            && !checked.is_empty()
        {
            let result = self.check_tables(rows, checked)?;
            return self.show(&result, sink);
        }
        let view = self.schema_view();
        let (columns, mut rows) = crate::show::run(show, &view, &self.context)?;
        if let Show::ReplicaStatus(names) = show {
            rows.extend(self.replica_status_row(names)?);
        }
        sink.columns(&columns)?;
        self.context.session.lock().statement.rows_sent += rows.len() as u64;
        for row in rows {
            sink.row(&row)?;
        }
        self.context.session.lock().row_count = -1;
        let completion = self.completion();
        // The warnings that SHOW WARNINGS lists do not count as its own.
        let warnings = if is_diagnostic(show) { 0 } else { completion.warnings };
        sink.done(&StatementCompletion { warnings, ..completion })
    }

    // ---- DML and DDL ----

    /// Executes an INSERT, UPDATE or DELETE. An autocommit statement is retried if it loses a commit
    /// conflict.
    pub(super) fn execute_dml(
        &mut self,
        statement: &Statement,
        values: BindValues<'_>,
    ) -> SqlResult<DmlResult> {
        self.check_writes_allowed(statement)?;
        if !self.store.is_writable() && !changes_only_local_tables(statement) {
            return Err(SqlError::read_only_server());
        }
        let _changing = self.acquire_global_write_lock()?;
        // A client sends its file only once, so LOAD DATA cannot be retried.
        let retries = if statement.reads_file() { 0 } else { self.conflict_retries() };
        // A statement that hangs or fails at its commit must not hold up the others of a group.
        let may_join_groups = retries > 0 && !self.faults.is_observed;
        self.with_conflict_retries(retries, &|| true, &mut |session| {
            session.context.session.lock().statement.reserved_auto_increment.clear();
            session.try_dml_once(statement, values, may_join_groups)
        })
    }

    fn try_dml_once(
        &mut self,
        statement: &Statement,
        values: BindValues<'_>,

        may_join_groups: bool,
    ) -> SqlResult<DmlResult> {
        let last_insert_id = self.context.session.lock().last_insert_id;
        self.begin_statement()?;
        let mark = with_txn(&self.slot, |txn| {
            if may_join_groups {
                txn.allow_commit_groups();
            }
            Ok(txn.savepoint())
        })?;
        match self.apply_dml(statement, values) {
            Ok(changed) if may_join_groups => self.end_grouped_statement(last_insert_id).map(|()| changed),
            Ok(changed) => {
                self.end_statement()?;
                Ok(changed)
            }
            Err(error) => {
                let mut stored = false;
                if let Some(txn) = self.slot.lock().txn.as_mut() {
                    stored = txn.savepoint() != mark;
                    txn.rollback_to(mark);
                }
                if !stored && error.retry_reason().is_some() {
                    // The retry uses the same values.
                    self.release_auto_increment_values();
                }
                let error = self.confirm_statement_error(error, last_insert_id);
                Err(self.abort_statement(error))
            }
        }
    }

    /// Returns the statement's reserved AUTO_INCREMENT values to the counter.
    fn release_auto_increment_values(&self) {
        for (table, first, count) in
            self.context.session.lock().statement.reserved_auto_increment.drain(..).rev()
        {
            self.store.release_auto_increment(table, first, count);
        }
    }

    fn apply_dml(&mut self, statement: &Statement, values: BindValues<'_>) -> SqlResult<DmlResult> {
        match statement {
            Statement::Insert(insert) => {
                self.engine.lock_table(&insert.table, MetadataLockMode::Write)?;
                if let InsertSource::Select(query) = &insert.source {
                    self.engine.lock_query_tables(query)?;
                    self.verify_table_definitions_current(query)?;
                }
            }
            Statement::Update(Update { select, .. }) | Statement::Delete(Delete { select, .. }) => {
                self.engine.lock_query_tables(select)?;
                self.verify_dml_query(select)?;
            }
            _ => {}
        }
        let view = self.schema_view();
        let change = DmlExecutor {
            found_rows: self.found_rows,
            in_transaction: self.keeps_transaction_open(),
            ..DmlExecutor::new(&self.engine, &view, values)
        };
        self.slot.lock().source_reads = SourceReads::for_dml(statement);
        let result = change.execute(statement);
        self.slot.lock().source_reads = SourceReads::Snapshot;
        result
    }

    // ---- PREPARE and EXECUTE ----
    fn prepare_named_statement(&mut self, name: &str, text: &Query) -> SqlResult<()> {
        let text = self.query_scalar(text, BindValues::default())?;
        let text = text.display().unwrap_or_else(|| "NULL".to_owned());
        let (first, rest) = self.first_statement(&text);
        if !rest.trim().is_empty() {
            return Err(SqlError::syntax(rest.trim_start(), 1));
        }
        self.named.remove(name);
        let prepared = PreparedStatement::new(first, &self.context)?;
        let plan = self.plan(first)?;
        if !plan.translated.statement.is_preparable() {
            return Err(SqlError::not_preparable());
        }
        self.context.session.lock().add_warnings(&plan.translated.warnings);
        self.named.insert(name.to_owned(), Arc::new(prepared));
        self.context.session.lock().unreported.other = true;
        Ok(())
    }

    fn execute_named_statement(
        &mut self,
        name: &str,
        using: &[String],
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let Some(prepared) = self.named.get(name).cloned() else {
            return Err(SqlError::unknown_statement(name, "EXECUTE"));
        };
        prepared.count_execution();
        let parameters: Vec<Value> = {
            let session = self.context.session.lock();
            using.iter().map(|name| session.user_variable(name).cloned().unwrap_or(Value::Null)).collect()
        };
        self.with_prepared_settings(&prepared, |session| {
            session.run_named_statement(&prepared, &parameters, using, sink)
        })
    }

    fn run_named_statement(
        &mut self,
        prepared: &PreparedStatement,
        parameters: &[Value],
        using: &[String],
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let plan = self.plan(&prepared.text)?;
        if plan.translated.parameter_count != parameters.len() {
            return Err(SqlError::wrong_arguments("EXECUTE"));
        }
        let declared_type =
            |name: &String| match self.context.session.lock().user_variable_type(name).is_decimal {
                true => ParameterType::Decimal,
                false => ParameterType::Text,
            };
        let declared_types: Vec<_> = using.iter().map(declared_type).collect();
        let bound = BindValues {
            names: using,
            parameters,
            declared_types: &declared_types,
            retained: Some(&prepared.retained),
            ..BindValues::default()
        };
        self.run_with_retry(&prepared.text, Some(bound), sink)
    }
}
