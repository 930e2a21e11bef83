//! Stored programs as they were parsed: what a procedure, a function or a trigger does, step by step.

use std::sync::Arc;

use node_locks::Mutex;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::ZeroDates;
use node_sql_types::types::Value;
use node_sql_types::zone::Zone;

use crate::accounts::Who;
use crate::catalog::{ColumnDef, Routine};
use crate::context::Context;
use crate::convert::Conversion;
use crate::plan::{TableName, Translated};

/// A variable that a piece of SQL can name.
#[derive(Clone, Debug)]
pub struct Local {
    pub name: String,
    /// Which of the program's variables it is.
    pub place: usize,
    pub column: Arc<ColumnDef>,
}

/// SQL in a program.
pub struct Piece {
    pub text: String,
    /// The innermost come last.
    pub locals: Arc<Vec<Local>>,
    /// Its translation, where that does not depend on the session, and the catalog's version that it holds for.
    plan: Mutex<Option<(u64, Arc<Translated>)>>,
}

impl Piece {
    pub fn new(text: String, locals: Arc<Vec<Local>>) -> Self {
        Self { text, locals, plan: Mutex::default() }
    }
    /// The translation that is kept for a version of the catalog, or a new one.
    pub fn planned(
        &self,
        catalog: Option<u64>,
        translate: impl FnOnce() -> SqlResult<Translated>,
    ) -> SqlResult<Arc<Translated>> {
        if let Some((version, plan)) = &*self.plan.lock()
            && Some(*version) == catalog
        {
            return Ok(plan.clone());
        }
        let plan = Arc::new(translate()?);
        if let Some(catalog) = catalog.filter(|_| plan.cacheable) {
            *self.plan.lock() = Some((catalog, plan.clone()));
        }
        Ok(plan)
    }
    pub fn forget_plan(&self) {
        *self.plan.lock() = None;
    }
}

pub enum Step {
    Block(Block),
    /// Conditions with what follows from them, and ELSE.
    If(Vec<(Piece, Vec<Step>)>, Option<Vec<Step>>),
    /// CASE: as IF, but an error if nothing fits.
    Case(Vec<(Piece, Vec<Step>)>, Option<Vec<Step>>),
    /// LOOP, WHILE and REPEAT.
    Loop {
        label: Option<String>,
        condition: Option<Piece>,
        body: Vec<Step>,
        until: Option<Piece>,
    },
    Leave(String),
    Iterate(String),
    Return(Piece),
    Open(usize),
    Fetch(usize, Vec<usize>),
    Close(usize),
    Signal(Signal),
    /// RESIGNAL, with what it changes.
    Resignal(Option<Signal>),
    Sql(Piece),
}

/// `BEGIN … END`.
pub struct Block {
    pub label: Option<String>,
    /// Variables with their defaults.
    pub variables: Vec<(Vec<usize>, Option<Piece>)>,
    /// Cursors that are closed at its end.
    pub cursors: Vec<usize>,
    pub handlers: Vec<Handler>,
    pub body: Vec<Step>,
}

/// `DECLARE … HANDLER FOR …`.
pub struct Handler {
    /// EXIT, not CONTINUE.
    pub exits: bool,
    pub conditions: Vec<Condition>,
    pub step: Step,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    Code(u16),
    State(String),
    Warning,
    NotFound,
    Exception,
}

impl Condition {
    /// How exactly it names the error, which may only be a warning; `None`: not at all.
    pub fn fits(&self, error: &SqlError, warning: bool) -> Option<u8> {
        let class = error.sqlstate.get(..2).unwrap_or_default();
        match self {
            Self::Code(code) => (*code == error.code).then_some(3),
            Self::State(state) => (*state == error.sqlstate).then_some(2),
            Self::Warning => (warning || class == "01").then_some(1),
            Self::NotFound => (class == "02").then_some(1),
            Self::Exception => (!warning && !matches!(class, "00" | "01" | "02")).then_some(1),
        }
    }
}

/// SIGNAL.
pub struct Signal {
    pub state: Option<String>,
    /// What it says of the condition, by the names that GET DIAGNOSTICS has.
    pub items: Vec<(&'static str, Piece)>,
}

/// A program as it was parsed.
pub struct Program {
    pub body: Step,
    /// Every variable: parameters first.
    pub variables: Vec<Arc<ColumnDef>>,
    /// The queries of its cursors.
    pub cursors: Vec<Piece>,
    /// The default database and `sql_mode` that it was written with.
    pub database: Option<String>,
    pub sql_mode: String,
    /// Whose rights count; `None`: the rights of whoever calls it.
    pub definer: Option<Who>,
    /// The default roles of that account.
    pub definer_roles: Vec<Who>,
    /// Why the program cannot run: its definer does not exist, or lacks EXECUTE or TRIGGER.
    pub refusal: Option<SqlError>,
    /// Of a trigger: the table that it is on.
    pub trigger_table: Option<TableName>,
    /// It has a RETURN.
    pub returns: bool,
}

impl Program {
    /// All SQL in it.
    pub fn pieces(&self) -> Vec<&Piece> {
        let mut all: Vec<&Piece> = self.cursors.iter().collect();
        self.body.each_piece(&mut |piece| all.push(piece));
        all
    }
}

impl std::fmt::Debug for Program {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Program").field("database", &self.database).finish_non_exhaustive()
    }
}

impl Step {
    fn each_piece<'p>(&'p self, each: &mut dyn FnMut(&'p Piece)) {
        match self {
            Self::Block(block) => {
                block.variables.iter().filter_map(|(_, default)| default.as_ref()).for_each(&mut *each);
                block.handlers.iter().for_each(|handler| handler.step.each_piece(each));
                block.body.iter().for_each(|step| step.each_piece(each));
            }
            Self::If(arms, otherwise) | Self::Case(arms, otherwise) => {
                for (condition, steps) in arms {
                    each(condition);
                    steps.iter().for_each(|step| step.each_piece(each));
                }
                otherwise.iter().flatten().for_each(|step| step.each_piece(each));
            }
            Self::Loop { condition, body, until, .. } => {
                condition.iter().chain(until).for_each(&mut *each);
                body.iter().for_each(|step| step.each_piece(each));
            }
            Self::Return(piece) | Self::Sql(piece) => each(piece),
            Self::Signal(signal) | Self::Resignal(Some(signal)) => {
                signal.items.iter().for_each(|(_, piece)| each(piece));
            }
            Self::Leave(_)
            | Self::Iterate(_)
            | Self::Open(_)
            | Self::Fetch(..)
            | Self::Close(_)
            | Self::Resignal(None) => {}
        }
    }
}

/// A procedure or function, ready to run.
pub struct Compiled {
    pub routine: Routine,
    pub program: Program,
}

impl Compiled {
    /// What a function returns, in its type.
    pub fn returned(&self, value: Value, context: &Context) -> SqlResult<Value> {
        match &self.routine.returns {
            Some(ty) => {
                let column = ColumnDef::new(format!("{}()", self.routine.name), ty.clone());
                self.program.in_column(value, &column, context)
            }
            None => Ok(value),
        }
    }
}

impl Program {
    /// A value in the type of a variable.
    pub fn fitted(&self, place: usize, value: Value, context: &Context) -> SqlResult<Value> {
        self.in_column(value, &self.variables[place], context)
    }

    fn in_column(&self, value: Value, column: &ColumnDef, context: &Context) -> SqlResult<Value> {
        let strict = self.sql_mode.contains("STRICT_");
        let zeros = ZeroDates::of(&self.sql_mode);
        let mut warn = |level, error: SqlError| context.session.lock().note(level, &error);
        Conversion { strict, row: 1, zone: Zone::UTC, zeros, warn: &mut warn }.convert(value, column)
    }
}
