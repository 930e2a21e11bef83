//! The interpreter for stored programs.
//!
//! It implements control flow, variables, cursors and condition handlers. A [`StatementRunner`] executes the
//! program's SQL statements. For a procedure, the runner is the session. For a function or trigger, it
//! executes them as part of the calling statement.

mod assignments;
mod signal;

use std::cell::RefCell;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;

use node_error_codes::{
    ER_SP_BAD_CURSOR_QUERY, ER_SP_CASE_NOT_FOUND, ER_SP_CURSOR_ALREADY_OPEN, ER_SP_CURSOR_NOT_OPEN,
    ER_SP_FETCH_NO_DATA, ER_SP_NOT_VAR_ARG, ER_SP_RECURSION_LIMIT, ER_SP_WRONG_NO_OF_FETCH_ARGS,
    ER_STACK_OVERRUN_NEED_MORE,
};
use node_sql_catalog::context::{KillSignal, SessionContext, Warning};
use node_sql_catalog::plan::{AssignmentTarget, CallStatement, Query, Statement, StatementPlan};
use node_sql_catalog::schema::stored_program::{CompiledRoutine, convert_for_variable, to_local_time};
use node_sql_catalog::session::retry::RetryBudget;
use node_sql_parser::stored_program::{
    Block, ConditionHandler, ProgramStatement, SqlFragment, StoredProgram,
};
use node_sql_types::error::{NO_EFFECT_WARNING, RetryReason, SqlError, SqlResult, WarningLevel};
use node_sql_types::schema::programs::ParameterMode;
use node_sql_types::types::{ColumnMeta, Value};

use self::assignments::Conversions;
use crate::connection::BindValues;
use crate::diagnostics::get_diagnostics;
use crate::found_rows::found_rows;
use crate::spill::row_buffer::{RowBuffer, RowBufferReader};

/// Maximum call depth. Each call uses some of the thread's stack.
const CALL_DEPTH_MAX: usize = 32;

thread_local! {
    /// The programs running on this thread, outermost first, with their databases.
    static CALL_STACK: RefCell<Vec<(*const StoredProgram, Option<String>)>> = const { RefCell::new(Vec::new()) };
}

/// Returns how many calls of the program are on the stack.
pub(crate) fn recursion_depth(program: &StoredProgram) -> usize {
    CALL_STACK.with_borrow(|calls| calls.iter().filter(|(call, _)| std::ptr::eq(*call, program)).count())
}

/// Returns whether this thread is running a stored program.
pub(crate) fn is_in_stored_program() -> bool {
    CALL_STACK.with_borrow(|calls| !calls.is_empty())
}

/// Returns the databases of the running programs, except `database`.
pub(crate) fn other_running_databases(database: &str) -> Vec<String> {
    CALL_STACK.with_borrow(|calls| {
        calls.iter().filter_map(|(_, own)| own.as_ref().filter(|own| *own != database)).cloned().collect()
    })
}

/// Keeps a program on the call stack until dropped.
struct CallStackGuard;

impl CallStackGuard {
    fn begin(program: &StoredProgram) -> SqlResult<Self> {
        if CALL_STACK.with_borrow(Vec::len) >= CALL_DEPTH_MAX {
            return Err(SqlError::new(
                ER_STACK_OVERRUN_NEED_MORE,
                "Thread stack overrun: stored programs call each other too deeply",
            ));
        }
        CALL_STACK.with_borrow_mut(|calls| calls.push((program, program.database.clone())));
        Ok(Self)
    }
}

impl Drop for CallStackGuard {
    fn drop(&mut self) {
        CALL_STACK.with_borrow_mut(|calls| _ = calls.pop());
    }
}

/// Executes the SQL statements of a stored program.
pub(crate) trait StatementRunner {
    /// Translates one SQL statement or expression of the program to a plan.
    fn translate(&mut self, program: &StoredProgram, piece: &SqlFragment) -> SqlResult<Arc<StatementPlan>>;
    /// Runs a query and returns its row count.
    fn read(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64>;
    /// Evaluates an expression of the program.
    fn evaluate(&mut self, query: &Query, values: BindValues<'_>) -> SqlResult<Value>;
    /// Runs a statement that is not a query, or a query whose rows are sent to the client.
    fn run(&mut self, statement: &Statement, values: BindValues<'_>) -> SqlResult<()>;
    /// Waits until a failed statement of the program can be retried. If this returns a retryable error, the
    /// statement that called the program must be retried instead.
    fn prepare_retry(&mut self, reason: RetryReason) -> SqlResult<()>;
    /// Looks up a procedure. Fails with 1305 if it does not exist.
    fn procedure(&mut self, database: &str, name: &str) -> SqlResult<Arc<CompiledRoutine>>;
    /// Returns whether the handlers of the program may catch an error.
    fn can_handle(&self, error: &SqlError) -> bool;
    fn context(&self) -> &SessionContext;
}

fn bind_locals(locals: &[Value]) -> BindValues<'_> {
    BindValues { locals, ..BindValues::default() }
}

/// The final value of an OUT or INOUT parameter.
pub(crate) struct OutParameter {
    pub(crate) column: ColumnMeta,
    pub(crate) target: AssignmentTarget,
    pub(crate) value: Value,
}

/// Executes a CALL.
pub(crate) fn call(
    call: &CallStatement,
    values: BindValues<'_>,
    runner: &mut dyn StatementRunner,
) -> SqlResult<Vec<OutParameter>> {
    let called = runner.procedure(&call.database, &call.name)?;
    let parameters = &called.routine.parameters;
    if parameters.len() != call.arguments.len() {
        let procedure = ["PROCEDURE", &call.database, &call.name];
        return Err(SqlError::wrong_argument_count(procedure, parameters.len(), call.arguments.len()));
    }
    let max_depth = runner.context().session.lock().variables.get_int("max_sp_recursion_depth");
    if i64::try_from(recursion_depth(&called.program)).is_ok_and(|calls| calls > max_depth) {
        let text = format!(
            "Recursive limit {max_depth} (as set by the max_sp_recursion_depth variable) was exceeded for routine {}",
            call.name
        );
        return Err(SqlError::new(ER_SP_RECURSION_LIMIT, text));
    }
    let mut locals = Vec::with_capacity(called.program.variables.len());
    let given = |target: &Option<AssignmentTarget>| match target {
        // If EXECUTE supplied an OUT parameter from a user variable, assign the result to that variable.
        // Otherwise the result is returned to the client.
        Some(AssignmentTarget::Parameter(number)) => Some(
            values
                .names
                .get(*number)
                .map_or(AssignmentTarget::Parameter(*number), |name| AssignmentTarget::User(name.clone())),
        ),
        other => other.clone(),
    };
    let targets: Vec<Option<AssignmentTarget>> =
        call.arguments.iter().map(|(_, target)| given(target)).collect();
    // Evaluating an argument may call a function that changes rows. After that, an error must not cause the
    // CALL to be retried.
    let mut has_side_effects = false;
    for ((parameter, (argument, _)), target) in parameters.iter().zip(&call.arguments).zip(&targets) {
        if parameter.mode != ParameterMode::In && target.is_none() {
            let text = format!(
                "OUT or INOUT argument {} for routine {}.{} is not a variable or NEW pseudo-variable in BEFORE trigger",
                locals.len() + 1,
                call.database,
                call.name
            );
            return Err(SqlError::new(ER_SP_NOT_VAR_ARG, text));
        }
        let mut value = Value::Null;
        if parameter.mode != ParameterMode::Out {
            value = with_strict_mode(&runner.context().clone(), || runner.evaluate(argument, values))
                .map_err(|error| if has_side_effects { error.without_retry() } else { error })?;
            has_side_effects |= argument.calls_stored_functions;
        }
        locals.push(convert_for_variable(&called.program, locals.len(), value, runner.context())?);
    }
    run(&called.program, &mut locals, runner)?;
    let outs = parameters.iter().zip(targets).zip(locals);
    Ok(outs
        .filter(|((parameter, _), _)| parameter.mode != ParameterMode::In)
        .filter_map(|((parameter, target), value)| {
            let column = ColumnMeta::expression(parameter.name.clone(), parameter.ty.clone());
            let value = to_local_time(value, &parameter.ty, runner.context());
            Some(OutParameter { column, target: target?, value })
        })
        .collect())
}

/// Where execution continues after a statement.
enum ProgramControlFlow {
    Next,
    Leave(String),
    Iterate(String),
    Return,
    /// An EXIT handler has run, so the block at this depth ends.
    Exit(usize),
}

#[derive(Clone)]
struct HandledCondition {
    condition: SqlError,
    level: WarningLevel,
    /// All conditions of the statement, for GET STACKED DIAGNOSTICS.
    stacked: Vec<Warning>,
}

struct OpenCursor {
    columns: Arc<[ColumnMeta]>,
    rows: RowBufferReader,
}

struct Interpreter<'p, 'r> {
    program: &'p StoredProgram,
    locals: &'r mut Vec<Value>,
    runner: &'r mut dyn StatementRunner,
    cursors: Vec<Option<OpenCursor>>,
    conversions: Conversions,
    /// The handlers of each active block, outermost first.
    active: Vec<&'p [ConditionHandler]>,
    /// The conditions that are currently being handled.
    handled: Vec<HandledCondition>,
    kill: Arc<KillSignal>,
    function: Option<&'p CompiledRoutine>,
    /// The value of the last RETURN. It remains the result if a handler continues and no other RETURN follows.
    result: Option<Value>,
}

/// Runs a procedure or trigger with its first variables set from `locals`.
pub(crate) fn run(
    program: &StoredProgram,
    locals: &mut Vec<Value>,
    runner: &mut dyn StatementRunner,
) -> SqlResult<()> {
    run_program(program, None, locals, runner).map(drop)
}

/// Runs a function. Returns `None` if it ends without RETURN.
pub(crate) fn run_function(
    function: &CompiledRoutine,
    arguments: &mut Vec<Value>,
    runner: &mut dyn StatementRunner,
) -> SqlResult<Option<Value>> {
    run_program(&function.program, Some(function), arguments, runner)
}

fn run_program(
    program: &StoredProgram,
    function: Option<&CompiledRoutine>,
    locals: &mut Vec<Value>,
    runner: &mut dyn StatementRunner,
) -> SqlResult<Option<Value>> {
    let _definer = crate::definer_context::DefinerContext::for_program(runner.context(), program)?;
    let _called = CallStackGuard::begin(program)?;
    locals.resize(program.variables.len(), Value::Null);
    let cursors = program.cursors.iter().map(|_| None).collect();
    let session = runner.context().session.clone();
    session.lock().variables.enter_program(program.sql_mode);
    let kill = session.lock().kill.clone();
    let caller_database = {
        let mut session = session.lock();
        (session.database != program.database)
            .then(|| std::mem::replace(&mut session.database, program.database.clone()))
    };
    let mut run = Interpreter {
        program,
        locals,
        runner,
        cursors,
        conversions: Conversions::default(),
        active: Vec::new(),
        handled: Vec::new(),
        kill,
        function,
        result: None,
    };
    let flow = run.run_statement(&program.body);
    session.lock().variables.exit_program();
    if let Some(database) = caller_database {
        session.lock().database = database;
    }
    flow.map(|_| run.result)
}

/// Returns condition 1329 (no data), which is neither an error nor a warning but can trigger a handler.
pub(crate) fn no_data_condition() -> SqlError {
    SqlError::new(ER_SP_FETCH_NO_DATA, "No data - zero rows fetched, selected, or processed")
}

impl<'p> Interpreter<'p, '_> {
    fn run_statements(&mut self, steps: &'p [ProgramStatement]) -> SqlResult<ProgramControlFlow> {
        for step in steps {
            match self.run_statement(step)? {
                ProgramControlFlow::Next => {}
                other => return Ok(other),
            }
        }
        Ok(ProgramControlFlow::Next)
    }

    fn run_statement(&mut self, step: &'p ProgramStatement) -> SqlResult<ProgramControlFlow> {
        // Check for KILL before every statement. Loops and handlers also pass through here, so they cannot
        // keep a killed program running.
        self.kill.check()?;
        match step {
            ProgramStatement::Block(block) => self.run_block(block),
            ProgramStatement::If(arms, otherwise) => match self.run_first_matching_branch(arms)? {
                Some(flow) => Ok(flow),
                None => self.run_statements(otherwise.as_deref().unwrap_or_default()),
            },
            ProgramStatement::Case { selector, arms, otherwise } => {
                let position = match self.run_step(|run| run.evaluate(selector))? {
                    Continue(position) => position.text().parse::<usize>().ok(),
                    Break(flow) => return Ok(flow),
                };
                match position.and_then(|position| arms.get(position)).or(otherwise.as_ref()) {
                    Some(steps) => self.run_statements(steps),
                    None => self.handle_error(SqlError::new(
                        ER_SP_CASE_NOT_FOUND,
                        "Case not found for CASE statement",
                    )),
                }
            }
            ProgramStatement::Loop { label, condition, body, until } => {
                self.run_loop(label.as_deref(), condition.as_ref(), body, until.as_ref())
            }
            ProgramStatement::Leave(label) => Ok(ProgramControlFlow::Leave(label.clone())),
            ProgramStatement::Iterate(label) => Ok(ProgramControlFlow::Iterate(label.clone())),
            ProgramStatement::Return(piece) => Ok(self
                .run_step(|run| run.set_result(piece))?
                .break_value()
                .unwrap_or(ProgramControlFlow::Return)),
            ProgramStatement::Sql(piece) => self.run_sql(piece),
            ProgramStatement::Signal(signal) => {
                let raised = self.signal(signal);
                self.handle_signal(raised)
            }
            ProgramStatement::Resignal(signal) => {
                let raised = self.resignal(signal.as_ref());
                self.handle_signal(raised)
            }
            leaf => Ok(self
                .run_step(|run| run.run_cursor_statement(leaf))?
                .break_value()
                .unwrap_or(ProgramControlFlow::Next)),
        }
    }

    /// Runs a step that is not an SQL statement, such as the condition of IF. If it raises an error or a warning that
    /// has a handler, the enclosing statement is abandoned, and this breaks with the flow after the handler.
    fn run_step<T>(
        &mut self,
        step: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<ControlFlow<ProgramControlFlow, T>> {
        self.runner.context().session.lock().clear_warnings();
        match step(self) {
            Ok(value) => Ok(self.handle_warning()?.map_or(Continue(value), Break)),
            Err(error) => self.handle_error(error).map(Break),
        }
    }

    fn set_result(&mut self, piece: &SqlFragment) -> SqlResult<()> {
        let function = self.function.ok_or_else(|| SqlError::internal("RETURN outside a function"))?;
        self.result = Some(Value::Null);
        let value = self.with_strict_mode(|run| run.evaluate(piece))?;
        self.result = Some(function.convert_return_value(value, self.runner.context())?);
        Ok(())
    }

    /// Runs the first branch whose condition is true, or returns `None` if there is none.
    fn run_first_matching_branch(
        &mut self,
        arms: &'p [(SqlFragment, Vec<ProgramStatement>)],
    ) -> SqlResult<Option<ProgramControlFlow>> {
        for (condition, steps) in arms {
            match self.evaluate_condition(condition)? {
                Continue(true) => return self.run_statements(steps).map(Some),
                Continue(false) => {}
                Break(flow) => return Ok(Some(flow)),
            }
        }
        Ok(None)
    }

    fn declare(&mut self, slot: usize, default: Option<&SqlFragment>) -> SqlResult<()> {
        let value =
            default.map_or(Ok(Value::Null), |default| self.with_strict_mode(|run| run.evaluate(default)));
        self.assign(slot, value)
    }

    fn run_block(&mut self, block: &'p Block) -> SqlResult<ProgramControlFlow> {
        // Only the handlers of enclosing blocks can catch a condition in a variable declaration, because this
        // block's handlers are not active yet.
        for (slots, default) in &block.variables {
            for slot in slots {
                match self.run_step(|run| run.declare(*slot, default.as_ref()))? {
                    Continue(()) | Break(ProgramControlFlow::Next) => {}
                    Break(other) => return Ok(other),
                }
            }
        }
        let depth = self.active.len();
        self.active.push(&block.handlers);
        let flow = self.run_statements(&block.body);
        self.active.truncate(depth);
        for cursor in &block.cursors {
            self.cursors[*cursor] = None;
        }
        match flow? {
            ProgramControlFlow::Exit(of) if of == depth => Ok(ProgramControlFlow::Next),
            ProgramControlFlow::Leave(label) if block.label.as_ref() == Some(&label) => {
                Ok(ProgramControlFlow::Next)
            }
            other => Ok(other),
        }
    }

    fn run_loop(
        &mut self,
        label: Option<&str>,
        condition: Option<&'p SqlFragment>,
        body: &'p [ProgramStatement],
        until: Option<&'p SqlFragment>,
    ) -> SqlResult<ProgramControlFlow> {
        loop {
            match condition.map_or(Ok(Continue(true)), |condition| self.evaluate_condition(condition))? {
                Continue(true) => {}
                Continue(false) => return Ok(ProgramControlFlow::Next),
                Break(flow) => return Ok(flow),
            }
            match self.run_statements(body)? {
                ProgramControlFlow::Next => {}
                ProgramControlFlow::Iterate(of) if label == Some(&of) => continue,
                ProgramControlFlow::Leave(of) if label == Some(&of) => return Ok(ProgramControlFlow::Next),
                other => return Ok(other),
            }
            match until.map_or(Ok(Continue(false)), |until| self.evaluate_condition(until))? {
                Continue(false) => {}
                Continue(true) => return Ok(ProgramControlFlow::Next),
                Break(flow) => return Ok(flow),
            }
        }
    }

    /// Finds the innermost block that has a handler for the condition. Returns that block's nesting depth and
    /// its most specific matching handler, or the first of equally specific ones.
    fn find_handler(&self, error: &SqlError, level: WarningLevel) -> Option<(usize, &'p ConditionHandler)> {
        let best = |handlers: &'p [ConditionHandler]| {
            let fit = |handler: &&'p ConditionHandler| {
                handler.conditions.iter().filter_map(|condition| condition.match_priority(error, level)).max()
            };
            handlers.iter().rev().filter(|handler| fit(handler).is_some()).max_by_key(fit)
        };
        (0..self.active.len()).rev().find_map(|depth| Some((depth, best(self.active[depth])?)))
    }

    /// Runs the handler for the statement's last warning that has one. Returns `None` if there is none.
    fn handle_warning(&mut self) -> SqlResult<Option<ProgramControlFlow>> {
        if self.active.iter().all(|handlers| handlers.is_empty()) {
            return Ok(None);
        }
        // Ignore the warning that a SET has no effect in Borealis. MySQL does not raise it, so stored
        // programs do not expect their handlers to run for it.
        let is_handled =
            |warning: &&Warning| warning.level != WarningLevel::Error && warning.code != NO_EFFECT_WARNING;
        let with_handler = |warning: &Warning| {
            let Warning { level, code, sqlstate, message, condition_items } = warning.clone();
            let condition = SqlError { sqlstate, condition_items, ..SqlError::new(code, message) };
            Some((self.find_handler(&condition, level)?, condition, level))
        };
        let found = self
            .runner
            .context()
            .session
            .lock()
            .warnings
            .iter()
            .rev()
            .filter(is_handled)
            .find_map(with_handler);
        found.map(|(handler, condition, level)| self.run_handler(handler, condition, level)).transpose()
    }

    /// Raises the condition of SIGNAL or RESIGNAL, or the error that occurred in building it.
    fn handle_signal(
        &mut self,
        raised: SqlResult<(SqlError, WarningLevel)>,
    ) -> SqlResult<ProgramControlFlow> {
        let (condition, level) = match raised {
            Ok((error, WarningLevel::Error)) | Err(error) => return self.handle_error(error),
            Ok(warning) => warning,
        };
        self.runner.context().session.lock().add_condition(level, &condition);
        self.find_handler(&condition, level)
            .map_or(Ok(ProgramControlFlow::Next), |handler| self.run_handler(handler, condition, level))
    }

    /// Runs the handler for an error, or returns the error if there is none.
    fn handle_error(&mut self, error: SqlError) -> SqlResult<ProgramControlFlow> {
        let Some(handler) =
            self.find_handler(&error, WarningLevel::Error).filter(|_| self.runner.can_handle(&error))
        else {
            return Err(error);
        };
        self.runner.context().session.lock().record_error(&error);
        self.run_handler(handler, error, WarningLevel::Error)
    }

    fn run_handler(
        &mut self,
        (depth, handler): (usize, &'p ConditionHandler),
        error: SqlError,
        level: WarningLevel,
    ) -> SqlResult<ProgramControlFlow> {
        let session = self.runner.context().session.clone();
        let stacked = session.lock().warnings.clone();
        // Errors inside a handler go to the handlers of the enclosing blocks.
        let inner = self.active.split_off(depth);
        self.handled.push(HandledCondition { condition: error, level, stacked });
        let flow = self.run_statement(&handler.step);
        // The conditions have been handled. Those that the handler itself has raised remain.
        if self
            .handled
            .pop()
            .is_some_and(|handled| flow.is_ok() && session.lock().warnings == handled.stacked)
        {
            session.lock().clear_warnings();
        }
        self.active.extend(inner);
        match flow? {
            ProgramControlFlow::Next if handler.exits => Ok(ProgramControlFlow::Exit(depth)),
            other => Ok(other),
        }
    }

    fn run_cursor_statement(&mut self, step: &'p ProgramStatement) -> SqlResult<()> {
        let not_open = || SqlError::new(ER_SP_CURSOR_NOT_OPEN, "Cursor is not open");
        match step {
            ProgramStatement::Open(cursor) => self.open_cursor(*cursor),
            ProgramStatement::Fetch(cursor, slots) => {
                let cursor = self.cursors[*cursor].as_mut().ok_or_else(not_open)?;
                let columns = cursor.columns.clone();
                let row = cursor.rows.next()?.ok_or_else(no_data_condition)?.values;
                if row.len() != slots.len() {
                    return Err(SqlError::new(
                        ER_SP_WRONG_NO_OF_FETCH_ARGS,
                        "Incorrect number of FETCH variables",
                    ));
                }
                slots
                    .iter()
                    .zip(row)
                    .zip(columns.iter())
                    .try_for_each(|((slot, value), column)| self.convert_and_assign(*slot, value, &column.ty))
            }
            ProgramStatement::Close(cursor) => match self.cursors[*cursor].take() {
                Some(_) => Ok(()),
                None => Err(not_open()),
            },
            _ => Err(SqlError::internal("expected OPEN, FETCH or CLOSE")),
        }
    }

    fn open_cursor(&mut self, cursor: usize) -> SqlResult<()> {
        if self.cursors[cursor].is_some() {
            return Err(SqlError::new(ER_SP_CURSOR_ALREADY_OPEN, "Cursor is already open"));
        }
        let program = self.program;
        self.run_with_retry(&program.cursors[cursor], |run, statement| {
            let Statement::Query(query) = statement else {
                return Err(SqlError::new(ER_SP_BAD_CURSOR_QUERY, "Cursor statement must be a SELECT"));
            };
            let mut work = RowBuffer::default();
            let count = run.runner.read(query, bind_locals(run.locals), &mut |row| work.push(0, &[], row))?;
            run.runner.context().session.lock().found_rows =
                found_rows(query, bind_locals(run.locals), count);
            run.cursors[cursor] = Some(OpenCursor {
                columns: query.columns.iter().cloned().collect(),
                rows: work.into_reader(),
            });
            Ok(())
        })
    }

    /// Executes a statement, retrying if a table changed before the statement had any effect.
    fn run_with_retry<T>(
        &mut self,
        piece: &SqlFragment,
        mut execute: impl FnMut(&mut Self, &Statement) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let mut retries = RetryBudget::default();
        let replaced = {
            let mut session = self.runner.context().session.lock();
            let replaced = session.variables.apply_hints(&piece.text)?;
            session.save_warning_counts();
            session.statement.rand_states.clear();
            session.begin_retry_scope();
            replaced
        };
        let result = loop {
            let plan = self.runner.translate(self.program, piece);
            let failed = match plan.and_then(|plan| execute(self, &plan.statement)) {
                Err(failed) => failed,
                done => break done,
            };
            match failed.retry_reason() {
                Some(reason) if retries.allow_retry(reason, self.runner.context()) => {
                    piece.invalidate_plan();
                    self.runner.context().session.lock().reset_for_retry();
                    if let Err(error) = self.runner.prepare_retry(reason) {
                        break Err(error);
                    }
                }
                _ => break Err(failed.without_retry()),
            }
        };
        let mut session = self.runner.context().session.lock();
        session.end_retry_scope();
        if let Some(replaced) = replaced {
            session.variables.restore_after_hints(replaced);
        }
        result
    }

    /// Runs a statement and handles its conditions.
    fn run_sql(&mut self, piece: &SqlFragment) -> SqlResult<ProgramControlFlow> {
        let is_diagnostic = self.run_with_retry(piece, |run, statement| {
            if !statement.is_diagnostic() {
                run.runner.context().session.lock().clear_warnings();
            }
            run.execute_statement(statement).map(|()| statement.is_diagnostic())
        });
        match is_diagnostic {
            Ok(true) => Ok(ProgramControlFlow::Next),
            Ok(false) => Ok(self.handle_warning()?.unwrap_or(ProgramControlFlow::Next)),
            Err(error) => self.handle_error(error),
        }
    }

    fn execute_statement(&mut self, statement: &Statement) -> SqlResult<()> {
        match statement {
            Statement::Set(items) => items.iter().try_for_each(|item| self.set_item(item)),
            Statement::GetDiagnostics(request) => {
                let condition =
                    request.condition.as_ref().map(|number| self.query_single_value(number)).transpose()?;
                let handled = self.handled.last().map(|handled| &handled.stacked[..]);
                let answers = get_diagnostics(
                    request,
                    condition.as_ref(),
                    handled,
                    &mut self.runner.context().session.lock(),
                )?;
                answers.into_iter().try_for_each(|(target, value)| self.set(&target, value))
            }
            Statement::SelectInto(query, targets) => self.select_into(query, targets),
            Statement::CallProcedure(one) => {
                let outs = call(one, bind_locals(self.locals), self.runner)?;
                outs.into_iter().try_for_each(|OutParameter { column, target, value }| match target {
                    AssignmentTarget::Local(slot) => self.convert_and_assign(slot, value, &column.ty),
                    _ => self.set_typed(&target, value, (&column.ty).into()),
                })
            }
            other => self.runner.run(other, bind_locals(self.locals)),
        }
    }

    fn query_single_value(&mut self, query: &Query) -> SqlResult<Value> {
        self.runner.evaluate(query, bind_locals(self.locals))
    }

    /// Evaluates an expression.
    fn evaluate(&mut self, piece: &SqlFragment) -> SqlResult<Value> {
        self.run_with_retry(piece, |run, statement| match statement {
            Statement::Query(query) => run.query_single_value(query),
            _ => Err(SqlError::internal("expected an expression in a stored program")),
        })
    }

    fn with_strict_mode<T>(&mut self, read: impl FnOnce(&mut Self) -> SqlResult<T>) -> SqlResult<T> {
        let context = self.runner.context().clone();
        with_strict_mode(&context, || read(self))
    }

    fn evaluate_condition(
        &mut self,
        piece: &SqlFragment,
    ) -> SqlResult<ControlFlow<ProgramControlFlow, bool>> {
        self.run_step(|run| Ok(run.evaluate(piece)? == Value::Int(1)))
    }
}

/// Evaluates a value for a program's variable. In strict mode, conditions that would be warnings become errors.
fn with_strict_mode<T>(context: &SessionContext, read: impl FnOnce() -> SqlResult<T>) -> SqlResult<T> {
    let mut session = context.session.lock();
    let strict = session.variables.is_strict();
    let outer = std::mem::replace(&mut session.statement.strict_dml, strict);
    drop(session);
    let result = read();
    let mut session = context.session.lock();
    session.statement.strict_dml = outer;
    session.statement.error.take_if(|_| strict).map_or(result, Err)
}
