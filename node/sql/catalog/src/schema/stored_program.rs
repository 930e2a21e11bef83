//! The parsed form of stored programs: procedures, functions and triggers.

use std::sync::Arc;

use node_locks::Mutex;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset, has_utc_offset, unambiguous_timestamp};
use node_sql_types::types::{ColumnType, Value};

use crate::accounts::AccountName;
use crate::catalog::{ColumnDef, Routine};
use crate::column_conversion::ColumnConverter;
use crate::context::{SessionContext, WarningLevel};
use crate::plan::{StatementPlan, TableName};

/// A local variable or parameter that is in scope for a SQL fragment.
#[derive(Clone, Debug)]
pub struct LocalVariable {
    pub name: String,
    /// Index into the program's variables.
    pub slot: usize,
    pub column: Arc<ColumnDef>,
}

/// What receives the value of an expression.
#[derive(Clone, Copy)]
pub enum FragmentTarget {
    Variable(usize),
    Result,
    CaseStatement,
}

/// A SQL statement or expression inside a stored program.
pub struct SqlFragment {
    pub text: String,
    /// The variables in scope, innermost last.
    pub locals: Arc<Vec<LocalVariable>>,
    pub target: Option<FragmentTarget>,
    /// If the text is a SET with several assignments, the position of the one that this fragment executes.
    pub assignment: Option<usize>,
    /// The cached plan, with the catalog version for which it was built. Set only if the plan does not depend
    /// on the session.
    plan: Mutex<Option<(u64, Arc<StatementPlan>)>>,
}

impl SqlFragment {
    pub fn new(text: String, locals: Arc<Vec<LocalVariable>>) -> Self {
        Self { text, locals, target: None, assignment: None, plan: Mutex::default() }
    }
    pub fn only_assignment(self, position: usize) -> Self {
        Self { assignment: Some(position), ..self }
    }
    pub fn assigned_to(self, target: FragmentTarget) -> Self {
        Self { target: Some(target), ..self }
    }
    /// Returns the fragment's cached plan if it was built for this catalog version, and otherwise plans the
    /// fragment again.
    pub fn get_or_translate(
        &self,
        catalog: Option<u64>,
        translate: impl FnOnce() -> SqlResult<StatementPlan>,
    ) -> SqlResult<Arc<StatementPlan>> {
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
    pub fn invalidate_plan(&self) {
        *self.plan.lock() = None;
    }
}

pub enum ProgramStatement {
    Block(Block),
    /// IF: each condition with its statements, and the ELSE branch.
    If(Vec<(SqlFragment, Vec<ProgramStatement>)>, Option<Vec<ProgramStatement>>),
    /// CASE: like `If`, but it is an error if no branch matches.
    Case {
        /// Evaluates the operand once, and returns the position of the matching arm or NULL.
        selector: SqlFragment,
        arms: Vec<Vec<ProgramStatement>>,
        otherwise: Option<Vec<ProgramStatement>>,
    },
    /// LOOP, WHILE and REPEAT.
    Loop {
        label: Option<String>,
        condition: Option<SqlFragment>,
        body: Vec<ProgramStatement>,
        until: Option<SqlFragment>,
    },
    Leave(String),
    Iterate(String),
    Return(SqlFragment),
    Open(usize),
    Fetch(usize, Vec<usize>),
    Close(usize),
    Signal(Signal),
    /// RESIGNAL, optionally modifying the condition.
    Resignal(Option<Signal>),
    Sql(SqlFragment),
}

/// A `BEGIN … END` block.
#[derive(Default)]
pub struct Block {
    pub label: Option<String>,
    /// Declared variables with their DEFAULT expressions.
    pub variables: Vec<(Vec<usize>, Option<SqlFragment>)>,
    /// Cursors to close when the block ends.
    pub cursors: Vec<usize>,
    pub handlers: Vec<ConditionHandler>,
    pub body: Vec<ProgramStatement>,
}

/// `DECLARE … HANDLER FOR …`.
pub struct ConditionHandler {
    /// True for EXIT, false for CONTINUE.
    pub exits: bool,
    pub conditions: Vec<HandlerCondition>,
    pub step: ProgramStatement,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerCondition {
    Code(u16),
    SqlState(String),
    Warning,
    NotFound,
    Exception,
}

impl HandlerCondition {
    /// Returns how specifically this condition matches an error or warning (higher wins), or `None` if it
    /// does not match.
    pub fn match_priority(&self, error: &SqlError, level: WarningLevel) -> Option<u8> {
        let class = error.sqlstate.get(..2).unwrap_or_default();
        match self {
            Self::Code(code) => (*code == error.code).then_some(3),
            Self::SqlState(state) => (*state == error.sqlstate).then_some(2),
            Self::Warning => (level == WarningLevel::Warning || class == "01").then_some(1),
            Self::NotFound => (class == "02").then_some(1),
            Self::Exception => {
                (level == WarningLevel::Error && !matches!(class, "00" | "01" | "02")).then_some(1)
            }
        }
    }
}

/// A SIGNAL statement.
pub struct Signal {
    pub state: Option<String>,
    /// The assignments in the SET clause of SIGNAL, each with its GET DIAGNOSTICS item name, such as
    /// MESSAGE_TEXT.
    pub items: Vec<(&'static str, SqlFragment)>,
}

/// A parsed stored program.
pub struct StoredProgram {
    pub body: ProgramStatement,
    /// All variables, parameters first.
    pub variables: Vec<Arc<ColumnDef>>,
    /// The query of each cursor.
    pub cursors: Vec<SqlFragment>,
    /// The default database when the program was created.
    pub database: Option<String>,
    pub sql_mode: SqlMode,
    /// The collation of literals; `None` means the session's.
    pub collation: Option<Collation>,
    /// The account whose privileges apply; `None` means the invoker's.
    pub definer: Option<AccountName>,
    /// The definer's default roles.
    pub definer_roles: Vec<AccountName>,
    /// The error that prevents the program from running: its definer does not exist, or lacks the EXECUTE or
    /// TRIGGER privilege.
    pub definer_error: Option<SqlError>,
    /// For a trigger, its subject table.
    pub trigger_table: Option<TableName>,
    /// Whether the body contains a RETURN statement.
    pub has_return: bool,
    /// A function's return type.
    pub returns: Option<ColumnType>,
}

impl StoredProgram {
    /// Returns whether a slot holds a column of OLD or NEW.
    pub fn is_trigger_column(&self, slot: usize) -> bool {
        self.trigger_table.is_some() && self.variables[slot].name.contains('.')
    }

    /// Returns all SQL fragments in the program.
    pub fn sql_fragments(&self) -> Vec<&SqlFragment> {
        let mut all: Vec<&SqlFragment> = self.cursors.iter().collect();
        self.body.for_each_fragment(&mut |fragment| all.push(fragment));
        all
    }
}

impl std::fmt::Debug for StoredProgram {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Program").field("database", &self.database).finish_non_exhaustive()
    }
}

impl ProgramStatement {
    fn for_each_fragment<'p>(&'p self, each: &mut dyn FnMut(&'p SqlFragment)) {
        match self {
            Self::Block(block) => {
                block.variables.iter().filter_map(|(_, default)| default.as_ref()).for_each(&mut *each);
                block.handlers.iter().for_each(|handler| handler.step.for_each_fragment(each));
                block.body.iter().for_each(|step| step.for_each_fragment(each));
            }
            Self::Case { selector, arms, otherwise } => {
                each(selector);
                arms.iter().chain(otherwise).flatten().for_each(|step| step.for_each_fragment(each));
            }
            Self::If(arms, otherwise) => {
                for (condition, steps) in arms {
                    each(condition);
                    steps.iter().for_each(|step| step.for_each_fragment(each));
                }
                otherwise.iter().flatten().for_each(|step| step.for_each_fragment(each));
            }
            Self::Loop { condition, body, until, .. } => {
                condition.iter().chain(until).for_each(&mut *each);
                body.iter().for_each(|step| step.for_each_fragment(each));
            }
            Self::Return(fragment) | Self::Sql(fragment) => each(fragment),
            Self::Signal(signal) | Self::Resignal(Some(signal)) => {
                signal.items.iter().for_each(|(_, fragment)| each(fragment));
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

/// A stored procedure or function that is ready to run.
pub struct CompiledRoutine {
    pub routine: Routine,
    pub program: StoredProgram,
}

/// Applies the UTC offset of a string for a variable or function result, which holds a local time.
fn to_local_time(value: Value, ty: &ColumnType, context: &SessionContext) -> Value {
    match (value, ty) {
        (Value::Text(text), ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_)) => {
            let zone = || context.session.lock().variables.zone();
            Value::Text(apply_utc_offset(text.into(), zone).into_owned())
        }
        (value, _) => value,
    }
}

impl CompiledRoutine {
    /// Converts a function's result to its declared return type.
    pub fn convert_return_value(&self, value: Value, context: &SessionContext) -> SqlResult<Value> {
        match &self.routine.returns {
            Some(ty) => {
                let column = ColumnDef::new(format!("{}()", self.routine.name), ty.clone());
                StoredProgram::convert_to_column(
                    to_local_time(value, ty, context),
                    &column,
                    self.program.sql_mode,
                    context,
                )
            }
            None => Ok(value),
        }
    }
}

impl StoredProgram {
    /// Converts a value to the type of the variable in `slot`.
    pub fn convert_for_variable(
        &self,
        slot: usize,
        value: Value,
        context: &SessionContext,
    ) -> SqlResult<Value> {
        // For an argument, this is still the caller's mode.
        let mode = context.session.lock().variables.sql_mode();
        let column = &self.variables[slot];
        let keeps_instant = matches!(column.ty, ColumnType::Timestamp(_))
            && self.is_trigger_column(slot)
            && matches!(&value, Value::Text(text) if has_utc_offset(text));
        if keeps_instant {
            let zone = context.session.lock().variables.zone();
            let utc = Self::convert_to_column(value, column, mode, context)?;
            return Ok(Value::Text(unambiguous_timestamp(&utc.text(), column.ty.decimals(), zone)));
        }
        Self::convert_to_column(to_local_time(value, &column.ty, context), column, mode, context)
    }

    fn convert_to_column(
        value: Value,
        column: &ColumnDef,
        mode: SqlMode,
        context: &SessionContext,
    ) -> SqlResult<Value> {
        let strict = mode.is_strict();
        let zeros = AllowedZeroDates::from_sql_mode(mode);
        let mut warn = |level, error: SqlError| context.session.lock().add_condition(level, &error);
        ColumnConverter { strict, row: 1, zone: SqlTimeZone::UTC, zero_dates: zeros, warn: &mut warn }
            .convert(value, column)
    }
}
