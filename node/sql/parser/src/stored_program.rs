//! The parsed form of stored programs: procedures, functions and triggers.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError};

use node_sql_types::accounts::AccountName;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, WarningLevel};
use node_sql_types::schema::{ColumnDef, TableName};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::ColumnType;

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
    /// on the session. Its type is erased, because plans belong to a higher layer.
    plan: Mutex<Option<(u64, Arc<dyn Any + Send + Sync>)>>,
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
    /// Returns the cached plan, if it was built for this catalog version.
    pub fn cached_plan<Plan: Any + Send + Sync>(&self, catalog: u64) -> Option<Arc<Plan>> {
        let (version, plan) = self.plan.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        plan.downcast().ok().filter(|_| version == catalog)
    }
    pub fn cache_plan(&self, catalog: u64, plan: Arc<dyn Any + Send + Sync>) {
        *self.plan.lock().unwrap_or_else(PoisonError::into_inner) = Some((catalog, plan));
    }
    pub fn invalidate_plan(&self) {
        *self.plan.lock().unwrap_or_else(PoisonError::into_inner) = None;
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
