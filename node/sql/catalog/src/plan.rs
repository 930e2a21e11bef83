//! Statement plans: the interface between the frontend, which translates MySQL text, and the executor.
//!
//! All SQL in a plan is in SQLite's dialect. A table is referenced by its virtual table module name; see
//! [`module_name`]. Every module has a hidden last column `_k` (BLOB) that holds the row key, which DML
//! needs. Parameters are numbered (`?1`, `?2`, …), and `?N` is bound from `binds[N - 1]`.

mod binary_log;
mod commands;
mod ddl;
mod explain;
mod maintenance;
pub mod scan_hints;

use std::sync::Arc;
use std::time::Duration;

use node_sql_parser::StatementFacts;
use node_sql_parser::ast::{
    DiagnosticItem, HandlerStatement, InsertKind, LoadDataFormat, LockStatement, RoleSelection, Show,
    Transaction, VariableScope, XaStatement,
};
use node_sql_parser::stored_program::StoredProgram;
use node_sql_types::accounts::Privileges;
use node_sql_types::error::SqlError;
use node_sql_types::faults::InjectedFault;
use node_sql_types::schema::TableName;
use node_sql_types::types::{ColumnMeta, Value};
use node_tables::definition::TableDef;

use crate::parameters::ParameterContext;
use crate::session::user_variable_type::UserVariableType;

pub use binary_log::BinaryLogChange;
pub use ddl::{CreateTableSelect, Ddl, EventChange, ScheduleSpec, Template, TemplateProgram};
pub use explain::{ExplainStatement, ExplainTable};
pub use maintenance::{ChecksumTable, HistogramError, HistogramUpdate, InstrumentationChange};

/// The source of a SQLite parameter's value.
#[derive(Clone, Debug, PartialEq)]
pub enum BindParameterSource {
    /// A client-supplied parameter, by zero-based index.
    Parameter(usize),
    /// A literal extracted from the statement.
    Constant(Value),
    /// In ON DUPLICATE KEY UPDATE: a column of the existing row, by ordinal.
    Old(usize),
    /// A local variable of the enclosing stored program.
    Local(usize),
    /// In ON DUPLICATE KEY UPDATE: a column of the rejected new row (`VALUES(c)`).
    New(usize),
}

/// How the rows of a referenced table are read and locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TableAccess {
    /// A consistent, non-locking read.
    Snapshot,
    /// Exclusive locks: `FOR UPDATE`, UPDATE and DELETE.
    Update,
    /// Shared locks: `FOR SHARE`.
    Share,
    /// A table that a DML statement reads but does not modify. Behaves like `Share`, or like `Snapshot` under
    /// READ COMMITTED.
    DmlSource,
    /// Like `Update`, but fails if another transaction has locked a row.
    NoWait,
    /// Like `Update`, but skips rows that other transactions have locked.
    SkipLocked,
    /// Like `NoWait`, with shared locks.
    ShareNoWait,
    /// Like `SkipLocked`, with shared locks.
    ShareSkipLocked,
}

impl TableAccess {
    /// Returns whether rows are locked exclusively.
    pub fn is_exclusive(self) -> bool {
        matches!(self, Self::Update | Self::NoWait | Self::SkipLocked)
    }
    /// Returns whether the read has the NOWAIT option.
    pub fn is_nowait(self) -> bool {
        matches!(self, Self::NoWait | Self::ShareNoWait)
    }
    /// Returns whether the read has the SKIP LOCKED option.
    pub fn skips_locked_rows(self) -> bool {
        matches!(self, Self::SkipLocked | Self::ShareSkipLocked)
    }
}

/// A table that a query reads. Its virtual table module is registered before the query is prepared.
#[derive(Clone, Debug)]
pub struct TableReference {
    pub table: Arc<TableDef>,
    pub access: TableAccess,
    module: String,
}

impl TableReference {
    pub fn new(table: Arc<TableDef>, access: TableAccess) -> Self {
        Self { module: module_name(&table.database, table.stored_name(), access), table, access }
    }

    /// Returns the unquoted module name.
    pub fn module(&self) -> &str {
        &self.module
    }
}

/// Returns the unquoted name of a table's SQLite virtual table module; callers must quote it. The module name
/// includes the length of the database name to stay unambiguous, because database and table names may contain
/// dots.
pub fn module_name(database: &str, table: &str, access: TableAccess) -> String {
    let prefix = match access {
        TableAccess::Snapshot => "r",
        TableAccess::Update => "u",
        TableAccess::Share => "s",
        TableAccess::DmlSource => "c",
        TableAccess::NoWait => "n",
        TableAccess::SkipLocked => "k",
        TableAccess::ShareNoWait => "sn",
        TableAccess::ShareSkipLocked => "sk",
    };
    format!("{prefix}{}.{database}.{table}", database.len())
}

/// Returns the name of the hidden column that holds a TIMESTAMP column's value in UTC. No name in MySQL ends with
/// a space.
pub fn utc_column_name(position: usize) -> String {
    format!("utc {position} ")
}

/// Returns a column's name in SQLite, which ignores case. The names of two functional indexes' columns may differ
/// only in the case of a string.
pub fn sqlite_column_name(table: &TableDef, position: usize) -> std::borrow::Cow<'_, str> {
    let column = &table.columns[position];
    let is_ambiguous = column.functional_index_expression().is_some()
        && table.columns[..position].iter().any(|other| other.name.eq_ignore_ascii_case(&column.name));
    if is_ambiguous { format!("index {position} ").into() } else { column.name.as_str().into() }
}

/// Maximum number of parameters in a SQLite query. SQLite compares each constant with all earlier ones, which
/// takes quadratic time, but does not do so for function results. Values beyond this limit are therefore read
/// through the SQL function `bound_value`.
pub const MAX_SQLITE_PARAMETERS: usize = 1000;

/// A SELECT statement in SQLite's dialect.
#[derive(Clone, Debug)]
pub struct Query {
    pub sql: String,
    /// The source of each parameter.
    pub binds: Vec<BindParameterSource>,
    /// The result columns. For a query inside a DML statement, only their types matter.
    pub columns: Vec<ColumnMeta>,
    /// The tables that the query reads, with one entry per SQLite virtual table module.
    pub tables: Vec<TableReference>,
    /// Whether the query locks rows.
    pub locking: bool,
    /// Whether the query or one of its subqueries has a LIMIT, which may end a scan early.
    pub has_limit: bool,
    /// For SQL_CALC_FOUND_ROWS with LIMIT: the query produces all rows, and only this range of them is sent
    /// to the client.
    pub page: Option<LimitOffset>,
    /// The outermost OFFSET in `sql`, whose rows count for FOUND_ROWS().
    pub offset: Option<BindParameterSource>,
    /// Whether the query calls stored functions, which may read and write tables.
    pub calls_stored_functions: bool,
    /// The limit from a MAX_EXECUTION_TIME optimizer hint.
    pub time_limit: Option<Duration>,
    /// Under `sql_safe_updates`: the SQL names of tables that must not be fully scanned.
    pub require_index_tables: Vec<String>,
    /// The `max_join_size` limit on examined rows, set when `sql_big_selects` is off.
    pub max_examined_rows: Option<u64>,
    /// Additional single-row queries that evaluate the expressions which exceed SQLite's column limit. Their
    /// columns are appended to the main query's row.
    pub overflow_queries: Vec<Query>,
}

/// The LIMIT and OFFSET applied to a result.
#[derive(Clone, Debug, PartialEq)]
pub struct LimitOffset {
    pub count: BindParameterSource,
    pub offset: Option<BindParameterSource>,
}

impl Query {
    /// Returns whether the query reads the table in any access mode.
    pub fn reads_table(&self, table: &TableDef) -> bool {
        self.tables.iter().any(|used| used.table.id == table.id)
    }
}

/// A statement that is ready to execute.
#[derive(Clone, Debug)]
pub enum Statement {
    /// A query that returns rows to the client.
    Query(Query),
    /// `SELECT … INTO @a, b`, which allows at most one row.
    SelectInto(Query, Vec<AssignmentTarget>),
    /// `CALL p(…)`.
    CallProcedure(CallStatement),
    /// EXPLAIN of a query, or of the query that drives a DML statement.
    Explain(ExplainStatement),
    /// INSERT and REPLACE.
    Insert(Insert),
    Update(Update),
    Delete(Delete),
    /// A schema or account change.
    Ddl(Ddl),
    /// CREATE EVENT and ALTER EVENT.
    Event(Box<EventChange>),
    /// Transaction control: BEGIN, COMMIT and related statements.
    Transaction(Transaction),
    /// An XA transaction statement.
    Xa(XaStatement),
    Set(Vec<SetItem>),
    Use(String),
    /// SHOW, DESCRIBE and other statements with a computed result.
    Show(Show),
    /// `PREPARE name FROM 'text'` or `FROM @v`. The name is lowercase, and the query returns the text as a
    /// single row.
    Prepare {
        name: String,
        text: Query,
    },
    /// `EXECUTE name USING @a, @b`. All names are lowercase, and variable names omit the `@`.
    Execute {
        name: String,
        using: Vec<String>,
    },
    /// `DEALLOCATE PREPARE name`.
    Deallocate(String),
    /// `DO expr`: evaluates the expression and returns no rows.
    Do(Query),
    /// `KILL [CONNECTION | QUERY] expr`.
    Kill {
        connection: bool,
        id: Query,
    },
    /// UPDATE, TRUNCATE or RENAME of an instrumentation or log table.
    Instrumentation(InstrumentationChange),
    /// UPDATE of `mysql.rds_configuration`. The query returns the new value, or no row.
    SetRdsConfiguration(Query),
    Replication(node_sql_parser::ast::ReplicationRequest<Query>),
    /// ANALYZE TABLE … UPDATE HISTOGRAM and DROP HISTOGRAM.
    Histograms(HistogramUpdate),
    /// CHECKSUM TABLE.
    Checksum(ChecksumTable),
    SetRole(RoleSelection),
    /// `GET DIAGNOSTICS`.
    GetDiagnostics(GetDiagnostics),
    /// SIGNAL or RESIGNAL used outside a stored program.
    Program(Arc<StoredProgram>),
    /// Aurora's `ALTER SYSTEM …` fault injection.
    InjectFault(InjectedFault),
    /// LOCK TABLES and related statements.
    Locking(LockStatement),
    Handler(HandlerStatement),
    /// A FLUSH or RESET statement. This server has nothing to refresh, but the statement commits implicitly.
    /// The user needs at least one privilege from each of the listed privilege sets. `clears_login_cache`
    /// forces passwords to be verified again.
    Flush {
        required_privileges: Vec<Privileges>,
        clears_login_cache: bool,
        binary_log: Option<BinaryLogChange>,
    },
    /// A statement that a stored program may contain, but that fails with error 1235 when it runs.
    Unsupported(&'static str),
    /// A statement that consists only of a comment.
    NoOp,
}

/// Returns whether a SHOW statement reports the previous statement's warnings or errors.
pub fn is_diagnostic(show: &Show) -> bool {
    matches!(show, Show::Warnings { .. } | Show::WarningCount { .. })
}

impl Statement {
    /// Returns the tables that a statement uses, and whether it writes each.
    pub fn used_tables(&self) -> Vec<(Arc<TableDef>, bool)> {
        let of = |query: &Query| {
            let each = query.tables.iter().map(|used| (used.table.clone(), used.access.is_exclusive()));
            each.collect::<Vec<_>>()
        };
        match self {
            Self::Query(query) | Self::SelectInto(query, _) | Self::Do(query) => of(query),
            Self::Insert(insert) => {
                let mut all = vec![(insert.table.clone(), true)];
                match &insert.source {
                    InsertSource::Select(query) => all.extend(of(query)),
                    InsertSource::Rows(rows) => {
                        all.extend(rows.iter().filter_map(|row| row.expressions.as_ref()).flat_map(of));
                    }
                    InsertSource::File { .. } => {}
                }
                all.extend(insert.on_duplicate.iter().flat_map(|update| of(&update.values)));
                all
            }
            Self::Update(update) => of(&update.select),
            Self::Delete(delete) => of(&delete.select),
            _ => Vec::new(),
        }
    }

    /// Returns whether the statement only reads the diagnostics area and therefore must not clear it.
    pub fn is_diagnostic(&self) -> bool {
        match self {
            Self::Show(show) => is_diagnostic(show),
            other => matches!(other, Self::GetDiagnostics(_)),
        }
    }
    /// Returns whether the statement counts toward `MAX_UPDATES_PER_HOUR`.
    pub fn is_update(&self) -> bool {
        matches!(self, Self::Insert(_) | Self::Update(_) | Self::Delete(_) | Self::Ddl(_) | Self::Event(_))
    }
    /// Returns whether the statement is allowed in PREPARE.
    pub fn is_preparable(&self) -> bool {
        match self {
            Self::Transaction(transaction) => matches!(
                transaction,
                Transaction::Commit { .. } | Transaction::Rollback { .. } | Transaction::Set { .. }
            ),
            Self::Ddl(ddl) => !matches!(
                ddl,
                Ddl::AlterDatabase { .. }
                    | Ddl::CreateRoutine { .. }
                    | Ddl::AlterRoutine { .. }
                    | Ddl::DropRoutine { .. }
                    | Ddl::CreateTrigger { .. }
                    | Ddl::DropTrigger { .. }
                    | Ddl::DropEvent { .. }
            ),
            Self::Locking(lock) => *lock == LockStatement::GlobalRead,
            Self::Event(_)
            | Self::Xa(_)
            | Self::Use(_)
            | Self::Prepare { .. }
            | Self::Execute { .. }
            | Self::Deallocate(_)
            | Self::Program(_) => false,
            other => !other.is_diagnostic() && !other.reads_file(),
        }
    }
    /// Returns whether the statement requests a file from the client.
    pub fn reads_file(&self) -> bool {
        matches!(self, Self::Insert(Insert { source: InsertSource::File { .. }, .. }))
    }
}

/// The variable that receives a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AssignmentTarget {
    /// A user variable, `@name`.
    User(String),
    /// A local variable of the enclosing stored program.
    Local(usize),
    /// The variable that EXECUTE … USING passes for a parameter.
    Parameter(usize),
}

#[derive(Clone, Debug)]
pub struct GetDiagnostics {
    /// GET STACKED DIAGNOSTICS: reads the conditions that activated the current handler.
    pub stacked: bool,
    /// Evaluates to the condition number; `None` requests statement information.
    pub condition: Option<Query>,
    pub items: Vec<(AssignmentTarget, DiagnosticItem)>,
}

#[derive(Clone, Debug)]
pub struct CallStatement {
    pub database: String,
    pub name: String,
    /// Each argument's expression. If the argument is a variable, it is paired with that variable, which can
    /// receive an OUT value.
    pub arguments: Vec<(Query, Option<AssignmentTarget>)>,
}

/// A translated statement with its planning metadata.
#[derive(Clone, Debug)]
pub struct StatementPlan {
    pub statement: Statement,
    /// The number of `?` placeholders.
    pub parameter_count: usize,
    /// Whether the plan can be reused while the catalog, default database and `sql_mode` are unchanged. False
    /// if variable values were inlined.
    pub cacheable: bool,
    /// The context of each `?` placeholder.
    pub parameter_contexts: Vec<ParameterContext>,
    /// The placeholders that are a LIMIT or an OFFSET.
    pub limit_parameters: Vec<usize>,
    /// Warnings raised during translation.
    pub warnings: Vec<SqlError>,
    pub facts: StatementFacts,
}

#[derive(Clone, Debug)]
pub struct Insert {
    pub table: Arc<TableDef>,
    pub kind: InsertKind,
    /// Ordinals of the supplied columns; the others get their defaults.
    pub columns: Vec<usize>,
    pub source: InsertSource,
    pub on_duplicate: Option<Box<OnDuplicateKeyUpdate>>,
    /// For REPLACE into a view, tests whether a row is in the view, like [`ViewOrPartitionChecks::checks`].
    pub replace_filter: Option<Box<Query>>,
    pub write_filter: Option<ViewOrPartitionChecks>,
}

/// The checks that rows must pass when a statement writes them through a view or into explicitly named
/// partitions.
#[derive(Clone, Debug)]
pub struct ViewOrPartitionChecks {
    pub view: TableName,
    /// The statement names partitions rather than a view.
    pub is_partition_list: bool,
    /// One query per WITH CHECK OPTION. Each takes the written row's key as the parameter [`BindParameterSource::Old`]
    /// 0, and returns a row if the written row is visible through the view.
    pub checks: Vec<Query>,
}

/// The source of an INSERT's rows.
#[derive(Clone, Debug)]
pub enum InsertSource {
    /// A `VALUES` or `SET` clause.
    Rows(Vec<InsertRow>),
    /// `SELECT`: one result column per target column.
    Select(Query),
    /// `LOAD DATA`: the fields of each input row are bound as parameters of `row`.
    File { format: Box<LoadDataFormat>, fields: Vec<LoadDataField>, row: InsertRow },
}

/// What receives a field of LOAD DATA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadDataField {
    /// The column at this position.
    Column(usize),
    /// A user variable, `@name`.
    Variable(String),
}

/// A row of VALUES: one cell per target column.
#[derive(Clone, Debug)]
pub struct InsertRow {
    pub cells: Vec<InsertValue>,
    /// A single-row query that evaluates those values of the row that are expressions; `None` if there are
    /// none.
    pub expressions: Option<Query>,
}

/// A value to insert.
#[derive(Clone, Debug, PartialEq)]
pub enum InsertValue {
    /// `DEFAULT`, also used for an empty row `()`.
    Default,
    /// A literal or a parameter.
    Bound(BindParameterSource),
    /// A result column of [`InsertRow::expressions`].
    Expression(usize),
}

/// ON DUPLICATE KEY UPDATE. Assignments apply from left to right. A later assignment sees the results of
/// earlier ones, because the translator replaces each assigned column with its assigned expression.
#[derive(Clone, Debug)]
pub struct OnDuplicateKeyUpdate {
    /// Ordinals of the assigned columns.
    pub columns: Vec<usize>,
    /// Returns one row with a value per assigned column. Reads the old and new rows through
    /// [`BindParameterSource::Old`] and [`BindParameterSource::New`].
    pub values: Query,
}

/// UPDATE of one or several tables.
#[derive(Clone, Debug)]
pub struct Update {
    /// Returns row keys and new values, reading the target tables with [`TableAccess::Update`].
    pub select: Query,
    pub targets: Vec<UpdateTarget>,
    /// Whether the statement joins tables, even if it changes only one.
    pub is_multi_table: bool,
    pub ignore: bool,
}

/// A table that an UPDATE changes.
#[derive(Clone, Debug)]
pub struct UpdateTarget {
    pub table: Arc<TableDef>,
    /// The result column that holds this table's row key (the hidden column `_k`). It is NULL where an outer
    /// join found no row.
    pub key: usize,
    /// Pairs of table column ordinal and the result column that holds the new value.
    pub assignments: Vec<(usize, usize)>,
    /// Whether the statement assigns a column that it does not read.
    pub has_unread_column: bool,
    pub write_filter: Option<ViewOrPartitionChecks>,
}

/// DELETE from one or several tables.
#[derive(Clone, Debug)]
pub struct Delete {
    /// Returns row keys, reading the target tables with [`TableAccess::Update`].
    pub select: Query,
    pub targets: Vec<DeleteTarget>,
    pub ignore: bool,
}

/// A table that a DELETE deletes from.
#[derive(Clone, Debug)]
pub struct DeleteTarget {
    pub table: Arc<TableDef>,
    /// The result column that holds this table's row key (the hidden column `_k`).
    pub key: usize,
    pub write_filter: Option<ViewOrPartitionChecks>,
}

/// One assignment of a SET statement. Names are lowercase, and variable names omit the `@`.
#[derive(Clone, Debug)]
pub enum SetItem {
    /// A system variable. A one-shot assignment applies only to the next transaction, and `PERSIST_ONLY` only to
    /// the next start.
    Variable { scope: VariableScope, name: String, value: SetValue, is_one_shot: bool, persists_only: bool },
    /// A user variable, `@name`.
    User { name: String, value: SetValue },
    /// A local variable of the enclosing stored program.
    Local { target: AssignmentTarget, value: SetValue },
    /// SET NAMES (`literals` is true, as it also affects string literals) or SET CHARACTER SET. A `charset`
    /// of `None` means DEFAULT.
    Names { charset: Option<String>, collation: Option<String>, literals: bool },
}

impl SetItem {
    pub fn value(&self) -> Option<&SetValue> {
        match self {
            Self::Variable { value, .. } | Self::User { value, .. } | Self::Local { value, .. } => {
                Some(value)
            }
            Self::Names { .. } => None,
        }
    }

    /// Returns the query that computes the assigned value.
    pub fn query(&self) -> Option<&Query> {
        if let SetValue::Expression(query) = self.value()? { Some(query) } else { None }
    }
}

/// The right-hand side of a SET assignment.
#[derive(Clone, Debug)]
pub enum SetValue {
    /// A literal, or a bare word (`SET x = ON`).
    Constant(Value),
    Default,
    /// An expression, as a query with one row and one column.
    Expression(Box<Query>),
}

impl SetValue {
    pub fn user_variable_type(&self) -> UserVariableType {
        let Self::Expression(query) = self else { return UserVariableType::default() };
        query.columns.first().map(|column| (&column.ty).into()).unwrap_or_default()
    }
}
