//! Runs stored programs.
//!
//! The interpreter knows control flow, variables, cursors and handlers. What SQL does is its [`Runner`]'s: a session's, for
//! procedures; within another statement, for functions and triggers.

mod signal;

use std::cell::RefCell;
use std::sync::Arc;

use node_sql_catalog::again::TRIES_MAX;
use node_sql_catalog::catalog::Mode;
use node_sql_catalog::context::{Context, Kill, Level, Warning};
use node_sql_catalog::plan::{Call, Query, SetItem, SetValue, Statement, Target, Translated};
use node_sql_catalog::program::{Block, Compiled, Handler, Piece, Program, Step};
use node_sql_catalog::variables::NO_EFFECT;
use node_sql_types::error::{Again, SqlError, SqlResult};
use node_sql_types::types::Value;

use crate::connection::BindValues;
use crate::diagnostics::answers;
use crate::spill::work::{Tasks, Work};

/// Calls within calls at most: each takes some of the thread's stack.
const CALLS_MAX: usize = 32;

thread_local! {
    /// The programs that run, the outermost first.
    static CALLS: RefCell<Vec<*const Program>> = const { RefCell::new(Vec::new()) };
}

/// How many calls of a program are under way.
pub(crate) fn calls_of(program: &Program) -> usize {
    CALLS.with_borrow(|calls| calls.iter().filter(|call| std::ptr::eq(**call, program)).count())
}

/// Whether this thread is running a stored program.
pub(crate) fn in_program() -> bool {
    CALLS.with_borrow(|calls| !calls.is_empty())
}

/// Counts a call while it lasts.
struct Called;

impl Called {
    fn begin(program: &Program) -> SqlResult<Self> {
        if CALLS.with_borrow(Vec::len) >= CALLS_MAX {
            return Err(SqlError::new(
                1436,
                "Thread stack overrun: stored programs call each other too deeply",
            ));
        }
        CALLS.with_borrow_mut(|calls| calls.push(program));
        Ok(Self)
    }
}

impl Drop for Called {
    fn drop(&mut self) {
        CALLS.with_borrow_mut(|calls| _ = calls.pop());
    }
}

/// Carries out SQL for a program.
pub(crate) trait Runner {
    /// Translates a piece.
    fn translate(&mut self, program: &Program, piece: &Piece) -> SqlResult<Arc<Translated>>;
    /// Runs a query; returns how many rows there were.
    fn read(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        each: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64>;
    /// Runs any other statement, or a query whose rows the client gets.
    fn run(&mut self, statement: &Statement, values: BindValues<'_>) -> SqlResult<()>;
    /// Waits for what a statement needs that begins again. An error that says so itself is for the statement around.
    fn prepare_again(&mut self, why: Again) -> SqlResult<()>;
    /// A procedure; 1305 if there is none of that name.
    fn procedure(&mut self, database: &str, name: &str) -> SqlResult<Arc<Compiled>>;
    fn context(&self) -> &Context;
}

fn bound(locals: &[Value]) -> BindValues<'_> {
    BindValues { locals, ..BindValues::default() }
}

/// Carries out a CALL; gives what its OUT parameters are to be put into.
pub(crate) fn call(
    call: &Call,
    values: BindValues<'_>,
    runner: &mut dyn Runner,
) -> SqlResult<Vec<(Target, Value)>> {
    let called = runner.procedure(&call.database, &call.name)?;
    let parameters = &called.routine.parameters;
    if parameters.len() != call.arguments.len() {
        let procedure = ["PROCEDURE", &call.database, &call.name];
        return Err(SqlError::wrong_argument_count(procedure, parameters.len(), call.arguments.len()));
    }
    let deepest = runner.context().session.lock().variables.number("max_sp_recursion_depth");
    if i64::try_from(calls_of(&called.program)).is_ok_and(|calls| calls > deepest) {
        let text = format!(
            "Recursive limit {deepest} (as set by the max_sp_recursion_depth variable) was exceeded for routine {}",
            call.name
        );
        return Err(SqlError::new(1456, text));
    }
    let mut locals = Vec::with_capacity(called.program.variables.len());
    let given = |target: &Option<Target>| match target {
        // Without a name it is the client's.
        Some(Target::Parameter(number)) => Some(
            values.names.get(*number).map_or(Target::Parameter(*number), |name| Target::User(name.clone())),
        ),
        other => other.clone(),
    };
    let targets: Vec<Option<Target>> = call.arguments.iter().map(|(_, target)| given(target)).collect();
    // An argument may have changed rows: what comes behind it does not begin again.
    let mut lasts = false;
    for ((parameter, (argument, _)), target) in parameters.iter().zip(&call.arguments).zip(&targets) {
        if parameter.mode != Mode::In && target.is_none() {
            let text = format!(
                "OUT or INOUT argument {} for routine {}.{} is not a variable or NEW pseudo-variable in BEFORE trigger",
                locals.len() + 1,
                call.database,
                call.name
            );
            return Err(SqlError::new(1414, text));
        }
        let mut value = Value::Null;
        if parameter.mode != Mode::Out {
            let read = runner.read(argument, values, &mut |row| {
                value = row.first().cloned().unwrap_or(Value::Null);
                Ok(())
            });
            read.map_err(|error| if lasts { error.for_good() } else { error })?;
            lasts |= argument.calls;
        }
        locals.push(called.program.fitted(locals.len(), value, runner.context())?);
    }
    run(&called.program, &mut locals, runner)?;
    let outs = parameters.iter().zip(targets).zip(locals);
    Ok(outs
        .filter(|((parameter, _), _)| parameter.mode != Mode::In)
        .filter_map(|((_, target), value)| Some((target?, value)))
        .collect())
}

/// Where a program goes on.
enum Flow {
    Next,
    Leave(String),
    Iterate(String),
    Return(Value),
    /// An EXIT handler has run: the block of this depth ends.
    Exit(usize),
}

struct Run<'p, 'r> {
    program: &'p Program,
    locals: &'r mut Vec<Value>,
    runner: &'r mut dyn Runner,
    cursors: Vec<Option<Tasks>>,
    /// The handlers of each block that has begun, the outermost first.
    active: Vec<&'p [Handler]>,
    /// What handlers are handling.
    handled: Vec<SqlError>,
    kill: Arc<Kill>,
}

/// Runs a program whose first variables have values; a function's value comes back.
pub(crate) fn run(
    program: &Program,
    locals: &mut Vec<Value>,
    runner: &mut dyn Runner,
) -> SqlResult<Option<Value>> {
    let _definer = crate::definer_context::DefinerContext::of_program(runner.context(), program)?;
    let _called = Called::begin(program)?;
    locals.resize(program.variables.len(), Value::Null);
    let cursors = program.cursors.iter().map(|_| None).collect();
    let session = runner.context().session.clone();
    session.lock().variables.program_begins(&program.sql_mode);
    let kill = session.lock().kill.clone();
    let mut run = Run { program, locals, runner, cursors, active: Vec::new(), handled: Vec::new(), kill };
    let flow = run.step(&program.body);
    session.lock().variables.program_ends();
    match flow? {
        Flow::Return(value) => Ok(Some(value)),
        _ => Ok(None),
    }
}

fn is_true(value: &Value) -> bool {
    !value.is_null() && node_sql_types::numeric_order::leading_double(&value.text()) != 0.0
}

/// 1329: neither an error nor a warning, but a handler may want to know.
pub(crate) fn no_data() -> SqlError {
    SqlError::new(1329, "No data - zero rows fetched, selected, or processed")
}

impl<'p> Run<'p, '_> {
    fn steps(&mut self, steps: &'p [Step]) -> SqlResult<Flow> {
        for step in steps {
            match self.step(step)? {
                Flow::Next => {}
                other => return Ok(other),
            }
        }
        Ok(Flow::Next)
    }

    fn step(&mut self, step: &'p Step) -> SqlResult<Flow> {
        // Every loop and every handler has a step, so no handler can continue a killed program.
        self.kill.check()?;
        match step {
            Step::Block(block) => self.block(block),
            Step::If(arms, otherwise) => match self.arm(arms)? {
                Some(flow) => Ok(flow),
                None => self.steps(otherwise.as_deref().unwrap_or_default()),
            },
            Step::Case(arms, otherwise) => match (self.arm(arms)?, otherwise) {
                (Some(flow), _) => Ok(flow),
                (None, Some(steps)) => self.steps(steps),
                (None, None) => self.handle(SqlError::new(1339, "Case not found for CASE statement")),
            },
            Step::Loop { label, condition, body, until } => {
                self.repeat(label.as_deref(), condition.as_ref(), body, until.as_ref())
            }
            Step::Leave(label) => Ok(Flow::Leave(label.clone())),
            Step::Iterate(label) => Ok(Flow::Iterate(label.clone())),
            Step::Return(piece) => match self.strictly(|run| run.value(piece)) {
                Ok(value) => Ok(Flow::Return(value)),
                Err(error) => self.handle(error),
            },
            leaf => match self.leaf(leaf) {
                Ok(()) => match self.last_warning() {
                    Some(warning) if matches!(leaf, Step::Sql(_)) => match self.handler_of(&warning, true) {
                        Some(handler) => self.run_handler(handler, warning, Level::Warning),
                        None => Ok(Flow::Next),
                    },
                    _ => Ok(Flow::Next),
                },
                Err(error) => self.handle(error),
            },
        }
    }

    /// What follows from the first condition that holds; `None`: none does. Behind one that fails nothing does.
    fn arm(&mut self, arms: &'p [(Piece, Vec<Step>)]) -> SqlResult<Option<Flow>> {
        for (condition, steps) in arms {
            match self.test(condition) {
                Ok(true) => return self.steps(steps).map(Some),
                Ok(false) => {}
                Err(error) => return self.handle(error).map(Some),
            }
        }
        Ok(None)
    }

    /// Gives variables of a block their first value.
    fn declare(&mut self, places: &[usize], default: Option<&Piece>) -> SqlResult<()> {
        let value = match default {
            Some(default) => self.strictly(|run| run.value(default))?,
            None => Value::Null,
        };
        places.iter().try_for_each(|place| self.assign(*place, value.clone()))
    }

    fn block(&mut self, block: &'p Block) -> SqlResult<Flow> {
        for (places, default) in &block.variables {
            if let Err(error) = self.declare(places, default.as_ref()) {
                // The block's own handlers come later.
                match self.handle(error)? {
                    Flow::Next => {}
                    other => return Ok(other),
                }
            }
        }
        let depth = self.active.len();
        self.active.push(&block.handlers);
        let flow = self.steps(&block.body);
        self.active.truncate(depth);
        for cursor in &block.cursors {
            self.cursors[*cursor] = None;
        }
        match flow? {
            Flow::Exit(of) if of == depth => Ok(Flow::Next),
            Flow::Leave(label) if block.label.as_ref() == Some(&label) => Ok(Flow::Next),
            other => Ok(other),
        }
    }

    fn repeat(
        &mut self,
        label: Option<&str>,
        condition: Option<&'p Piece>,
        body: &'p [Step],
        until: Option<&'p Piece>,
    ) -> SqlResult<Flow> {
        loop {
            match condition.map_or(Ok(true), |condition| self.test(condition)) {
                Ok(true) => {}
                Ok(false) => return Ok(Flow::Next),
                Err(error) => return self.handle(error),
            }
            match self.steps(body)? {
                Flow::Next => {}
                Flow::Iterate(of) if label == Some(&of) => {}
                Flow::Leave(of) if label == Some(&of) => return Ok(Flow::Next),
                other => return Ok(other),
            }
            match until.map_or(Ok(false), |until| self.test(until)) {
                Ok(false) => {}
                Ok(true) => return Ok(Flow::Next),
                Err(error) => return self.handle(error),
            }
        }
    }

    /// The handler that names an error best, of the innermost block that has one, and how deep that is.
    fn handler_of(&self, error: &SqlError, warning: bool) -> Option<(usize, &'p Handler)> {
        let best = |handlers: &'p [Handler]| {
            let fit = |handler: &&'p Handler| {
                handler.conditions.iter().filter_map(|condition| condition.fits(error, warning)).max()
            };
            handlers.iter().filter(|handler| fit(handler).is_some()).max_by_key(fit)
        };
        (0..self.active.len()).rev().find_map(|depth| Some((depth, best(self.active[depth])?)))
    }

    /// The last warning of a statement, as handlers know it.
    fn last_warning(&self) -> Option<SqlError> {
        if self.active.iter().all(|handlers| handlers.is_empty()) {
            return None;
        }
        let session = self.runner.context().session.lock();
        // MySQL does not warn of such a SET, so programs do not expect their handlers to run for it.
        let handled = |warning: &&Warning| warning.level == Level::Warning && warning.code != NO_EFFECT;
        let warning = session.warnings.iter().rfind(handled)?;
        let Warning { code, sqlstate, message, given, .. } = warning.clone();
        Some(SqlError { sqlstate, given, ..SqlError::new(code, message) })
    }

    /// What is no error to nobody: a handler's, or else a warning.
    fn raise(&mut self, condition: SqlError) -> SqlResult<()> {
        if self.handler_of(&condition, false).is_some() {
            return Err(condition);
        }
        self.runner.context().session.lock().note(Level::Warning, &condition);
        Ok(())
    }

    /// Gives an error to its handler.
    fn handle(&mut self, error: SqlError) -> SqlResult<Flow> {
        let Some(handler) = self.handler_of(&error, false).filter(|_| error.again().is_none()) else {
            return Err(error);
        };
        let level = level_of(&error);
        self.run_handler(handler, error, level)
    }

    fn run_handler(
        &mut self,
        (depth, handler): (usize, &'p Handler),
        error: SqlError,
        level: Level,
    ) -> SqlResult<Flow> {
        {
            let mut session = self.runner.context().session.lock();
            session.forget_warnings();
            session.note(level, &error);
        }
        // What fails in a handler is for the blocks around its own.
        let inner = self.active.split_off(depth);
        self.handled.push(error);
        let flow = self.step(&handler.step);
        self.handled.pop();
        self.active.extend(inner);
        match flow? {
            Flow::Next if handler.exits => Ok(Flow::Exit(depth)),
            other => Ok(other),
        }
    }

    fn leaf(&mut self, step: &'p Step) -> SqlResult<()> {
        let not_open = || SqlError::new(1326, "Cursor is not open");
        match step {
            Step::Open(cursor) => self.open(*cursor),
            Step::Fetch(cursor, places) => {
                let tasks = self.cursors[*cursor].as_mut().ok_or_else(not_open)?;
                let row = tasks.next()?.ok_or_else(no_data)?.values;
                if row.len() != places.len() {
                    return Err(SqlError::new(1328, "Incorrect number of FETCH variables"));
                }
                places.iter().zip(row).try_for_each(|(place, value)| self.assign(*place, value))
            }
            Step::Close(cursor) => match self.cursors[*cursor].take() {
                Some(_) => Ok(()),
                None => Err(not_open()),
            },
            Step::Signal(signal) => self.signal(signal),
            Step::Resignal(signal) => self.resignal(signal.as_ref()),
            Step::Sql(piece) => self.sql(piece),
            _ => Err(SqlError::internal("a step with others inside")),
        }
    }

    fn open(&mut self, cursor: usize) -> SqlResult<()> {
        if self.cursors[cursor].is_some() {
            return Err(SqlError::new(1325, "Cursor is already open"));
        }
        let program = self.program;
        self.attempt(&program.cursors[cursor], |run, statement| {
            let Statement::Query(query) = statement else {
                return Err(SqlError::new(1322, "Cursor statement must be a SELECT"));
            };
            let mut work = Work::default();
            run.runner.read(query, bound(run.locals), &mut |row| work.push(0, &[], row))?;
            run.cursors[cursor] = Some(work.into_tasks());
            Ok(())
        })
    }

    /// Carries a piece of SQL out, and begins it again where a table has changed before it has changed anything.
    fn attempt<T>(
        &mut self,
        piece: &Piece,
        carry_out: impl Fn(&mut Self, &Statement) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let mut tries = 0;
        {
            let mut session = self.runner.context().session.lock();
            session.count_warnings();
            session.begin_attempts();
        }
        let result = loop {
            let plan = self.runner.translate(self.program, piece);
            let failed = match plan.and_then(|plan| carry_out(self, &plan.statement)) {
                Err(failed) => failed,
                done => break done,
            };
            match failed.again() {
                Some(why) if tries < TRIES_MAX => {
                    tries += 1;
                    piece.forget_plan();
                    self.runner.context().session.lock().undo_attempt();
                    if let Err(error) = self.runner.prepare_again(why) {
                        break Err(error);
                    }
                }
                _ => break Err(failed.for_good()),
            }
        };
        self.runner.context().session.lock().end_attempts();
        result
    }

    fn sql(&mut self, piece: &Piece) -> SqlResult<()> {
        self.attempt(piece, |run, statement| {
            if !statement.is_diagnostic() {
                run.runner.context().session.lock().forget_warnings();
            }
            run.carry_out(statement)
        })
    }

    fn carry_out(&mut self, statement: &Statement) -> SqlResult<()> {
        match statement {
            Statement::Diagnostics(asked) => {
                let condition = asked.condition.as_ref().map(|number| self.one_value(number)).transpose()?;
                let handled = self.handled.last();
                let answers =
                    answers(asked, condition.as_ref(), handled, &mut self.runner.context().session.lock())?;
                answers.into_iter().try_for_each(|(target, value)| self.set(&target, value))
            }
            Statement::SelectInto(query, targets) => {
                let mut found: Option<Vec<Value>> = None;
                self.strictly(|run| {
                    run.runner.read(query, bound(run.locals), &mut |row| match found.replace(row.to_vec()) {
                        None => Ok(()),
                        Some(_) => Err(SqlError::several_rows()),
                    })
                })?;
                self.runner.context().session.lock().row_count = found.is_some().into();
                let Some(row) = found else { return self.raise(no_data()) };
                targets.iter().zip(row).try_for_each(|(target, value)| self.set(target, value))
            }
            Statement::Set(items) => {
                let before = (items.len() > 1).then(|| self.locals.clone());
                let mut lasts = false;
                for item in items {
                    if let Err(error) = self.set_item(item) {
                        let error = if lasts { error.for_good() } else { error };
                        if let Some(before) = before.filter(|_| error.again().is_some()) {
                            *self.locals = before;
                        }
                        return Err(error);
                    }
                    lasts |= item.lasts();
                }
                Ok(())
            }
            Statement::Call(one) => {
                let outs = call(one, bound(self.locals), self.runner)?;
                outs.into_iter().try_for_each(|(target, value)| self.set(&target, value))
            }
            other => self.runner.run(other, bound(self.locals)),
        }
    }

    fn set_item(&mut self, item: &SetItem) -> SqlResult<()> {
        match item {
            SetItem::Local { target, value } => {
                let value = match value {
                    SetValue::Constant(value) => value.clone(),
                    SetValue::Default => Value::Null,
                    SetValue::Expression(query) => self.strictly(|run| run.one_value(query))?,
                };
                self.set(target, value)
            }
            other => self.runner.run(&Statement::Set(vec![other.clone()]), bound(self.locals)),
        }
    }

    fn set(&mut self, target: &Target, value: Value) -> SqlResult<()> {
        match target {
            Target::Local(place) => self.assign(*place, value),
            Target::Parameter(_) => Err(SqlError::internal("no variable of a program")),
            Target::User(name) => {
                let item = SetItem::User { name: name.clone(), value: SetValue::Constant(value) };
                self.runner.run(&Statement::Set(vec![item]), bound(self.locals))
            }
        }
    }

    fn assign(&mut self, place: usize, value: Value) -> SqlResult<()> {
        self.locals[place] = self.program.fitted(place, value, self.runner.context())?;
        Ok(())
    }

    fn one_value(&mut self, query: &Query) -> SqlResult<Value> {
        let mut found = Value::Null;
        self.runner.read(query, bound(self.locals), &mut |row| {
            found = row.first().cloned().unwrap_or(Value::Null);
            Ok(())
        })?;
        Ok(found)
    }

    /// The value of an expression.
    fn value(&mut self, piece: &Piece) -> SqlResult<Value> {
        self.attempt(piece, |run, statement| match statement {
            Statement::Query(query) => run.one_value(query),
            _ => Err(SqlError::internal("no expression")),
        })
    }

    /// What is read for a variable of the program: in strict mode it fails where a statement alone would warn.
    fn strictly<T>(&mut self, read: impl FnOnce(&mut Self) -> SqlResult<T>) -> SqlResult<T> {
        let strict = self.program.sql_mode.contains("STRICT_");
        let around = std::mem::replace(&mut self.runner.context().session.lock().strict_change, strict);
        let result = read(self);
        let mut session = self.runner.context().session.lock();
        session.strict_change = around;
        match session.error.take_if(|_| strict) {
            Some(error) => Err(error),
            None => result,
        }
    }

    fn test(&mut self, piece: &Piece) -> SqlResult<bool> {
        Ok(is_true(&self.value(piece)?))
    }
}

fn level_of(condition: &SqlError) -> Level {
    if condition.sqlstate.starts_with("01") { Level::Warning } else { Level::Error }
}
