//! CALL: runs a procedure's statements one by one as statements of the session.

use std::sync::Arc;

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::plan::{AssignmentTarget, CallStatement, Query, Statement, StatementPlan};
use node_sql_catalog::schema::stored_program::{CompiledRoutine, get_or_translate};
use node_sql_frontend::translate_program_statement;
use node_sql_parser::stored_program::{SqlFragment, StoredProgram};
use node_sql_types::error::{RetryReason, SqlError, SqlResult};
use node_sql_types::literals::upper_hex;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

use super::conflict_retries::RowReceiver;
use super::{ResultSink, Session, StatementCompletion};
use crate::connection::{BindValues, with_translate_context};
use crate::ddl::rename_templates;
use crate::interpreter::{self, OutParameter, StatementRunner, is_in_stored_program, recursion_depth};
use crate::stored_programs::procedure;

/// Runs a procedure's statements in the session, and sends their result sets to the client.
struct ProcedureRunner<'a> {
    session: &'a mut Session,
    sink: &'a mut dyn ResultSink,
    /// The database of the event, or of the program whose dynamic SQL has made the first call.
    outer_database: Option<String>,
    /// The procedures that are running, outermost first, and perhaps some that have returned.
    called: Vec<Arc<CompiledRoutine>>,
}

impl ProcedureRunner<'_> {
    /// Keeps dynamic SQL away from the templates of the databases whose programs are running.
    fn rename_templates(&self, text: &str) -> SqlResult<String> {
        let running = self.called.iter().rev().filter(|it| recursion_depth(&it.program) > 0);
        let mut databases = running.map(|it| &it.routine.database).chain(&self.outer_database);
        let (view, mode) =
            (self.session.schema_view(), self.session.context.session.lock().variables.sql_mode());
        databases.try_fold(text.to_owned(), |text, database| rename_templates(&view, database, text, mode))
    }

    /// Returns the statement that replaces a PREPARE whose text names a template, and refuses to EXECUTE such a text.
    fn redirect_dynamic_sql(&mut self, statement: &Statement) -> SqlResult<Option<Statement>> {
        match statement {
            Statement::Prepare { name, text } => {
                let text =
                    self.session.query_scalar(text, BindValues::default())?.display().unwrap_or_default();
                let renamed = self.rename_templates(&text)?;
                if renamed != text {
                    let plan = self
                        .session
                        .plan(&format!("SELECT _utf8mb4 X'{}'", upper_hex(renamed.as_bytes())))?;
                    let Statement::Query(text) = &plan.translated.statement else {
                        return Err(SqlError::internal("a SELECT is not planned as a query"));
                    };
                    return Ok(Some(Statement::Prepare { name: name.clone(), text: text.clone() }));
                }
            }
            Statement::Execute { name, .. } => {
                if let Some(prepared) = self.session.named.get(name)
                    && self.rename_templates(&prepared.text)? != prepared.text
                {
                    return Err(SqlError::unsupported(
                        "executing a statement that names a template in a stored program of its copy",
                    ));
                }
            }
            _ => {}
        }
        Ok(None)
    }
}

/// A result sink that discards everything.
pub(super) struct DiscardSink;

impl ResultSink for DiscardSink {
    fn columns(&mut self, _: &[ColumnMeta]) -> SqlResult<()> {
        Ok(())
    }
    fn row(&mut self, _: &[Value]) -> SqlResult<()> {
        Ok(())
    }
    fn done(&mut self, _: &StatementCompletion) -> SqlResult<()> {
        Ok(())
    }
}

/// A result sink for the statements in a procedure. It passes on result sets, but drops the OK status of
/// statements without rows, because the client only gets the status of the CALL itself.
struct ResultSetsOnlySink<'a> {
    sink: &'a mut dyn ResultSink,
    in_result_set: bool,
}

impl ResultSink for ResultSetsOnlySink<'_> {
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()> {
        self.in_result_set = true;
        self.sink.columns(columns)
    }
    fn row(&mut self, values: &[Value]) -> SqlResult<()> {
        self.sink.row(values)
    }
    fn done(&mut self, completion: &StatementCompletion) -> SqlResult<()> {
        if std::mem::take(&mut self.in_result_set) { self.sink.done(completion) } else { Ok(()) }
    }
}

impl StatementRunner for ProcedureRunner<'_> {
    fn translate(&mut self, program: &StoredProgram, piece: &SqlFragment) -> SqlResult<Arc<StatementPlan>> {
        // Each statement of a procedure has its own start time, unlike those of functions and triggers.
        self.session.set_statement_time();
        let version = self.session.store.catalog_version();
        self.session.catalog_at_plan = version;
        let view = self.session.schema_view();
        get_or_translate(piece, self.session.context.plan_cache_version(version), || {
            with_translate_context(&self.session.context, &view, |ctx| {
                translate_program_statement(program, piece, ctx)
            })
        })
        .inspect(|plan| self.session.note_written_ddl(plan, &piece.text))
        .map_err(|error| self.session.commit_before_invalid_ddl(&piece.text, error))
    }
    fn read(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        self.session.run_query_with_retries(query, values, RowReceiver::Variables, on_row)
    }
    fn evaluate(&mut self, query: &Query, values: BindValues<'_>) -> SqlResult<Value> {
        self.session.query_scalar(query, values)
    }
    fn run(&mut self, statement: &Statement, values: BindValues<'_>) -> SqlResult<()> {
        let redirected = self.redirect_dynamic_sql(statement)?;
        self.session.execute_statement(
            redirected.as_ref().unwrap_or(statement),
            values,
            &mut ResultSetsOnlySink { sink: self.sink, in_result_set: false },
        )
    }
    fn prepare_retry(&mut self, reason: RetryReason) -> SqlResult<()> {
        self.session.prepare_retry(reason)
    }
    fn procedure(&mut self, database: &str, name: &str) -> SqlResult<Arc<CompiledRoutine>> {
        let called = procedure(&self.session.schema_view(), database, name)?;
        // The arguments are evaluated before the procedure runs, but they cannot call one through this runner.
        self.called.retain(|it| recursion_depth(&it.program) > 0);
        self.called.push(called.clone());
        Ok(called)
    }
    fn can_handle(&self, error: &SqlError) -> bool {
        error.retry_reason().is_none()
    }
    fn context(&self) -> &SessionContext {
        &self.session.context
    }
}

impl Session {
    pub(super) fn call(
        &mut self,
        call: &CallStatement,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        // The status of the CALL follows its result sets.
        sink.set_more_results(true);
        let outer_database = self.database().filter(|_| is_in_stored_program());
        let mut runner = ProcedureRunner { session: self, sink, outer_database, called: Vec::new() };
        let outs = interpreter::call(call, values, &mut runner)?;
        // The procedure may have dropped the caller's default database.
        if let Some(name) = self.database().filter(|name| *name != call.database)
            && self.schema_view().database(&name)?.is_none()
        {
            self.context.session.lock().database = None;
        }
        let (mut columns, mut values) = (Vec::new(), Vec::new());
        for OutParameter { column, target, value } in outs {
            if matches!(target, AssignmentTarget::Parameter(_)) {
                columns.push(column);
                values.push(value);
            } else {
                self.assign_user_variables([(target, value)], &[&column.ty])?;
            }
        }
        if columns.is_empty() { Ok(()) } else { sink.out_parameters(&columns, &values, &self.completion()) }
    }

    /// Runs a standalone stored program, such as the body of an event.
    pub(super) fn run_program(
        &mut self,
        program: &StoredProgram,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let outer_database = program.database.clone();
        let mut runner = ProcedureRunner { session: self, sink, outer_database, called: Vec::new() };
        interpreter::run(program, &mut Vec::new(), &mut runner)
    }

    /// Assigns values of the given types to user variables. Other targets are ignored.
    pub(super) fn assign_user_variables(
        &self,
        values: impl IntoIterator<Item = (AssignmentTarget, Value)>,
        types: &[&ColumnType],
    ) -> SqlResult<()> {
        let mut session = self.context.session.lock();
        for (position, (target, value)) in values.into_iter().enumerate() {
            if let AssignmentTarget::User(name) = target {
                session.set_user_variable(
                    &name,
                    value,
                    types.get(position).map(|ty| (*ty).into()).unwrap_or_default(),
                )?;
            }
        }
        Ok(())
    }
}
