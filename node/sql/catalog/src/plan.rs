//! What a translated statement is: the contract between `translate` (which makes it from MySQL's
//! text) and `session` and `change` (which carry it out).
//!
//! SQL in here is SQLite's. A table is named by its module: see [`module_name`]. Every module has a hidden last column `_k`
//! (BLOB): the key of the row, which changes need. Parameters are numbered (`?1`, `?2`, …): `?N` is bound from `binds[N - 1]`.

mod accounts;
mod handlers;
mod shown;
mod upkeep;

use std::sync::Arc;
use std::time::Duration;

use node_sql_types::collation::Collation;
use node_sql_types::error::SqlError;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use serde::{Deserialize, Serialize};

use crate::accounts::Privileges;
use crate::catalog::{
    Characteristics, Check, ColumnDef, Default as ColumnDefault, ForeignKey, MadeWith, Routine, TableDef,
    Trigger,
};
use crate::faults::Fault;
use crate::load::FileFormat;
use crate::partitions::{Partition, Partitioning};
use crate::program::Program;
use crate::schedule::{Schedule, Status as EventStatus};
use crate::xa::Xa;
pub use accounts::{AccountChange, AccountSpec, RoleChoice, Rule};
pub use handlers::{Handler, HandlerFrom, HandlerRead};
pub use shown::{ExplainForm, Explained, Show, ShownTable};
pub use upkeep::{Checksum, Histograms, Measured};

/// Where the value of a SQLite parameter comes from.
#[derive(Clone, Debug, PartialEq)]
pub enum Bind {
    /// The client's parameter, counted from 0.
    Parameter(usize),
    /// A constant taken out of the statement.
    Constant(Value),
    /// ON DUPLICATE KEY UPDATE only: a column (ordinal in the table) of the row that is there.
    Old(usize),
    /// A variable of the stored program that the statement is in.
    Local(usize),
    /// ON DUPLICATE KEY UPDATE only: a column of the row that could not be inserted (`VALUES(c)`).
    New(usize),
}

/// How the rows of a table reference are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Access {
    /// At the snapshot.
    Snapshot,
    /// `FOR UPDATE`, UPDATE, DELETE.
    Update,
    /// `FOR SHARE`.
    Share,
    /// What a change reads beside the rows that it changes: as `Share`, or under READ COMMITTED as `Snapshot`.
    Source,
    /// As `Update`; a row that somebody else has locked is an error.
    NoWait,
    /// As `Update`, without the rows that somebody else has locked.
    SkipLocked,
}

impl Access {
    /// Whether rows are changed, or locked for it.
    pub fn changes(self) -> bool {
        matches!(self, Self::Update | Self::NoWait | Self::SkipLocked)
    }
}

/// A table that a query reads; its module is registered before the query is prepared.
#[derive(Clone, Debug)]
pub struct TableUse {
    pub table: Arc<TableDef>,
    /// How it is read.
    pub access: Access,
}

impl TableUse {
    /// The name of the module, unquoted.
    pub fn module(&self) -> String {
        module_name(&self.table.database, self.table.stored_name(), self.access)
    }
}

/// The name of a table's module, unquoted: put it in double quotes (doubling any inside). Names may have points in them:
/// how long the database's is tells where the table's begins.
pub fn module_name(database: &str, table: &str, access: Access) -> String {
    let prefix = match access {
        Access::Snapshot => "r",
        Access::Update => "u",
        Access::Share => "s",
        Access::Source => "c",
        Access::NoWait => "n",
        Access::SkipLocked => "k",
    };
    format!("{prefix}{}.{database}.{table}", database.len())
}

/// The most parameters that a query of SQLite's is given. It compares each constant with all before it, unless that is a
/// function's value: so the values beyond these are `bound_value`'s, and a million of them take a million steps.
pub const PARAMETERS_MAX: usize = 1000;

/// A SELECT in SQLite's SQL.
#[derive(Clone, Debug)]
pub struct Query {
    pub sql: String,
    /// Where its parameters come from.
    pub binds: Vec<Bind>,
    /// Its result columns. For queries that are part of a change, only the types are looked at.
    pub columns: Vec<ColumnMeta>,
    /// The tables it reads, each once per module.
    pub tables: Vec<TableUse>,
    /// Rows are locked.
    pub locking: bool,
    /// SQL_CALC_FOUND_ROWS with LIMIT: the query gives all rows, of which the client gets these.
    pub page: Option<Page>,
    /// It calls stored functions, which may read and write tables.
    pub calls: bool,
    /// What a hint says of `max_execution_time`.
    pub time_limit: Option<Duration>,
    /// `sql_safe_updates`: tables, by their names in the SQL, that must not be read as a whole.
    pub keyed: Vec<String>,
    /// `max_join_size` without `sql_big_selects`: it may not have to look at more rows than these.
    pub examined_max: Option<u64>,
    /// Expressions beyond as many as SQLite has columns in a row: each query gives one, whose columns follow.
    pub beside: Vec<Query>,
}

/// Some rows of a result.
#[derive(Clone, Debug, PartialEq)]
pub struct Page {
    pub count: Bind,
    pub offset: Option<Bind>,
}

impl Query {
    /// Whether it reads a table, in whatever way.
    pub fn reads(&self, table: &TableDef) -> bool {
        self.tables.iter().any(|used| used.table.id == table.id)
    }
}

/// A statement ready to be carried out.
#[derive(Clone, Debug)]
pub enum Statement {
    /// Rows for the client.
    Query(Query),
    /// `SELECT … INTO @a, b`: at most one row.
    SelectInto(Query, Vec<Target>),
    /// `CALL p(…)`.
    Call(Call),
    /// EXPLAIN of a query, or of the one that a change begins with.
    Explain(Explained),
    /// INSERT and REPLACE.
    Insert(Insert),
    /// UPDATE.
    Update(Update),
    /// DELETE.
    Delete(Delete),
    /// A change of the catalog.
    Ddl(Ddl),
    /// CREATE EVENT and ALTER EVENT.
    Event(Box<EventChange>),
    /// BEGIN, COMMIT and so on.
    Transaction(Transaction),
    /// XA START and so on.
    Xa(Xa),
    /// SET.
    Set(Vec<SetItem>),
    /// USE.
    Use(String),
    /// SHOW, DESCRIBE and other tables that are computed: see `show`.
    Show(Show),
    /// `PREPARE name FROM 'text'` / `FROM @v`: the name in lower case, and a query giving one row with the text.
    Prepare { name: String, text: Query },
    /// `EXECUTE name USING @a, @b`: all names in lower case, those of variables without `@`.
    Execute { name: String, using: Vec<String> },
    /// `DEALLOCATE PREPARE name`.
    Deallocate(String),
    /// `DO expr`: evaluated, no rows.
    Do(Query),
    /// `KILL [CONNECTION | QUERY] expr`.
    Kill { connection: bool, id: Query },
    /// UPDATE, TRUNCATE and RENAME of what tells of this server's measurements.
    Measured(Measured),
    /// ANALYZE TABLE … UPDATE HISTOGRAM and DROP HISTOGRAM.
    Histograms(Histograms),
    /// CHECKSUM TABLE.
    Checksum(Checksum),
    /// SET ROLE.
    SetRole(RoleChoice),
    /// `GET DIAGNOSTICS`.
    Diagnostics(Diagnostics),
    /// A statement of stored programs on its own: SIGNAL and RESIGNAL.
    Program(Arc<Program>),
    /// `ALTER SYSTEM …` of Aurora.
    Fail(Fault),
    /// LOCK TABLES and its like.
    Lock(Lock),
    /// HANDLER.
    Handler(Handler),
    /// FLUSH and RESET of what is never stale here: commits. It needs any one privilege of each set.
    /// With `logins` passwords are asked for anew.
    Flush { needs: Vec<Privileges>, logins: bool },
    /// A comment.
    Nothing,
}

/// What a session keeps others from, until it says otherwise or ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lock {
    Tables(Vec<LockedTable>),
    /// UNLOCK TABLES.
    NoTables,
    /// `FLUSH TABLES WITH READ LOCK`: of changing anything.
    Changes,
    /// `LOCK INSTANCE FOR BACKUP`: of changing definitions.
    Definitions,
    /// UNLOCK INSTANCE.
    NoDefinitions,
}

/// A table that a session has locked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockedTable {
    pub table: TableName,
    /// The name that its statements have to use.
    pub alias: String,
    pub write: bool,
}

/// Whether it lists what the statement before has raised.
pub fn is_diagnostic(show: &Show) -> bool {
    matches!(show, Show::Warnings { .. } | Show::WarningCount { .. })
}

impl Statement {
    /// Whether it only looks at what the one before has raised, which stays.
    pub fn is_diagnostic(&self) -> bool {
        match self {
            Self::Show(show) => is_diagnostic(show),
            other => matches!(other, Self::Diagnostics(_)),
        }
    }
    /// Whether it changes rows or definitions, as `MAX_UPDATES_PER_HOUR` counts.
    pub fn is_change(&self) -> bool {
        matches!(self, Self::Insert(_) | Self::Update(_) | Self::Delete(_) | Self::Ddl(_) | Self::Event(_))
    }
    /// Whether PREPARE takes it.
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
            Self::Lock(lock) => *lock == Lock::Changes,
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
    /// Whether it asks the client for a file.
    pub fn reads_file(&self) -> bool {
        matches!(self, Self::Insert(Insert { source: InsertSource::File { .. }, .. }))
    }
}

/// A variable that gets a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// `@name`.
    User(String),
    /// Of the stored program that the statement is in.
    Local(usize),
    /// The variable that EXECUTE gives for a parameter.
    Parameter(usize),
}

/// GET DIAGNOSTICS.
#[derive(Clone, Debug)]
pub struct Diagnostics {
    /// Of what a handler handles.
    pub stacked: bool,
    /// Gives the number of the condition that is asked about; `None`: about the statement.
    pub condition: Option<Query>,
    pub items: Vec<(Target, DiagnosticItem)>,
}

/// What GET DIAGNOSTICS tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiagnosticItem {
    /// How many conditions there are.
    Number,
    RowCount,
    SqlState,
    Code,
    Message,
    /// What a SIGNAL may say, by its name; else it is empty, but for the origins: `ISO 9075` or `MySQL`, by the SQLSTATE.
    Given(&'static str),
}

/// CALL.
#[derive(Clone, Debug)]
pub struct Call {
    pub database: String,
    pub name: String,
    /// Each with the variable that it is, if it is one.
    pub arguments: Vec<(Query, Option<Target>)>,
}

/// What translation gives.
#[derive(Clone, Debug)]
pub struct Translated {
    pub statement: Statement,
    /// How many `?` it has.
    pub parameters: usize,
    /// Whether the same text always gives the same plan while the catalog, the database and the `sql_mode`
    /// stay the same (false for what was translated with values of variables in it).
    pub cacheable: bool,
    /// Whether the type of something is that of a parameter's value, as in `SELECT ?`.
    pub typed_by_parameters: bool,
    /// What the text alone is warned of.
    pub warnings: Vec<SqlError>,
}

/// INSERT IGNORE and REPLACE differ in what a duplicate key does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InsertKind {
    /// A duplicate is an error (or ON DUPLICATE KEY UPDATE's case).
    Insert,
    /// A duplicate is skipped, errors of values are warnings.
    Ignore,
    /// A duplicate is deleted first.
    Replace,
}

#[derive(Clone, Debug)]
pub struct Insert {
    pub table: Arc<TableDef>,
    /// What a duplicate does.
    pub kind: InsertKind,
    /// The columns given (ordinals); the others get their defaults.
    pub columns: Vec<usize>,
    pub source: InsertSource,
    pub on_duplicate: Option<Box<OnDuplicate>>,
    pub through: Option<Through>,
}

/// The view that rows are changed through.
#[derive(Clone, Debug)]
pub struct Through {
    pub view: TableName,
    /// It is no view: the statement names partitions.
    pub partitions: bool,
    /// For each CHECK OPTION: gives a row if the one with the key ([`Bind::Old`] 0) is shown.
    pub checks: Vec<Query>,
}

/// Where the rows of an INSERT come from.
#[derive(Clone, Debug)]
pub enum InsertSource {
    /// `VALUES`, `SET`.
    Rows(Vec<InsertRow>),
    /// `SELECT`: one result column per target column.
    Select(Query),
    /// `LOAD DATA`: the cells read the fields of each row as parameters, so many of them.
    File { format: Box<FileFormat>, fields: Vec<Option<usize>>, row: InsertRow },
}

/// A row of VALUES: one cell per target column.
#[derive(Clone, Debug)]
pub struct InsertRow {
    pub cells: Vec<Cell>,
    /// Evaluates the cells that are expressions: one row. `None` if there are none.
    pub expressions: Option<Query>,
}

/// A value to insert.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    /// `DEFAULT` (also what `()` gives).
    Default,
    /// A literal or a parameter.
    Bind(Bind),
    /// A result column of [`InsertRow::expressions`].
    Expression(usize),
}

/// ON DUPLICATE KEY UPDATE: assignments from left to right, a later one seeing the earlier ones' values (the
/// translator puts them in place of the columns).
#[derive(Clone, Debug)]
pub struct OnDuplicate {
    /// The columns assigned (ordinals).
    pub columns: Vec<usize>,
    /// One row with a value per column; reads the old and the new row by [`Bind::Old`] and [`Bind::New`].
    pub values: Query,
}

/// UPDATE of one or several tables.
#[derive(Clone, Debug)]
pub struct Update {
    /// Gives keys and new values; reads its targets with [`Access::Update`].
    pub select: Query,
    pub targets: Vec<UpdateTarget>,
    pub ignore: bool,
}

/// A table that an UPDATE changes.
#[derive(Clone, Debug)]
pub struct UpdateTarget {
    pub table: Arc<TableDef>,
    /// Which result column of the select is its `_k` (NULL: no row, from an outer join).
    pub key: usize,
    /// `(ordinal in the table, which result column has its new value)`.
    pub assignments: Vec<(usize, usize)>,
    pub through: Option<Through>,
}

/// DELETE from one or several tables.
#[derive(Clone, Debug)]
pub struct Delete {
    /// Gives keys; reads its targets with [`Access::Update`].
    pub select: Query,
    pub targets: Vec<DeleteTarget>,
    pub ignore: bool,
}

/// A table that a DELETE deletes from.
#[derive(Clone, Debug)]
pub struct DeleteTarget {
    pub table: Arc<TableDef>,
    /// Which result column of the select is its `_k`.
    pub key: usize,
    pub through: Option<Through>,
}

/// A table's place: database (resolved by the translator) and name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableName {
    pub database: String,
    pub table: String,
}

impl TableName {
    /// What a table is called.
    pub fn of(table: &TableDef) -> Self {
        Self { database: table.database.clone(), table: table.name.clone() }
    }
}

/// The rows that CREATE TABLE … SELECT puts into the new table.
#[derive(Clone, Debug)]
pub struct Selected {
    /// What a duplicate does.
    pub kind: InsertKind,
    /// The columns that it gives (ordinals).
    pub columns: Vec<usize>,
    pub query: Query,
}

#[derive(Clone, Debug)]
pub enum Ddl {
    /// CREATE DATABASE.
    CreateDatabase { name: String, if_not_exists: bool, collation: Collation },
    /// ALTER DATABASE.
    AlterDatabase { name: String, collation: Collation },
    /// DROP DATABASE.
    DropDatabase { name: String, if_exists: bool },
    /// CREATE TABLE with columns. The definition has ids 0: `ddl` gives them, and versions. The primary
    /// key's index is named `PRIMARY`, others have names already (MySQL's rule: the first column's name, with `_2`,
    /// `_3` … if taken). `AS SELECT`: its result columns have been added to the definition by the translator.
    CreateTable { table: Box<TableDef>, if_not_exists: bool, select: Option<Selected>, temporary: bool },
    /// CREATE TABLE LIKE.
    CreateTableLike { name: TableName, like: TableName, if_not_exists: bool, temporary: bool },
    /// DROP TABLE; with TEMPORARY of such tables only.
    DropTable { tables: Vec<TableName>, if_exists: bool, temporary: bool },
    /// CREATE VIEW, ALTER VIEW. The definition has ids 0.
    CreateView { view: Box<TableDef>, replace: bool },
    /// DROP VIEW.
    DropView { views: Vec<TableName>, if_exists: bool },
    /// CREATE PROCEDURE, CREATE FUNCTION.
    CreateRoutine { routine: Box<Routine>, if_not_exists: bool },
    /// ALTER PROCEDURE, ALTER FUNCTION.
    AlterRoutine { database: String, name: String, function: bool, characteristics: Characteristics },
    /// DROP PROCEDURE, DROP FUNCTION.
    DropRoutine { database: String, name: String, function: bool, if_exists: bool },
    /// CREATE TRIGGER.
    CreateTrigger {
        table: TableName,
        trigger: Box<Trigger>,
        /// Behind (true) or before that one.
        beside: Option<(bool, String)>,
        if_not_exists: bool,
    },
    /// DROP TRIGGER.
    DropTrigger { database: String, name: String, if_exists: bool },
    /// CREATE EVENT.
    CreateEvent { event: Box<EventSpec>, if_not_exists: bool },
    /// ALTER EVENT.
    AlterEvent(Box<EventSpec>),
    /// DROP EVENT.
    DropEvent { name: TableName, if_exists: bool },
    /// TRUNCATE TABLE.
    Truncate(TableName),
    /// RENAME TABLE.
    Rename(Vec<(TableName, TableName)>),
    /// CREATE USER, GRANT and their like.
    Accounts(AccountChange),
    /// ALTER TABLE, CREATE INDEX, DROP INDEX.
    Alter { table: TableName, actions: Vec<AlterAction> },
}

/// What a statement says of an event; nothing of what is `None`.
#[derive(Clone, Debug, Default)]
pub struct EventSpec {
    pub name: TableName,
    pub definer: String,
    pub sql_mode: String,
    pub made_with: MadeWith,
    /// The session's, once the schedule is known.
    pub zone: String,
    pub schedule: Option<Schedule>,
    pub preserve: Option<bool>,
    pub rename: Option<TableName>,
    pub status: Option<EventStatus>,
    pub comment: Option<String>,
    pub body: Option<String>,
}

/// CREATE EVENT and ALTER EVENT.
#[derive(Clone, Debug)]
pub struct EventChange {
    /// CREATE, and whether IF NOT EXISTS.
    pub create: Option<bool>,
    /// Makes the schedule.
    pub timing: Option<Timing>,
    pub event: EventSpec,
}

/// ON SCHEDULE: each query gives one value.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // One for each CREATE EVENT.
pub enum Timing {
    At(Query),
    Every { amount: Query, unit: String, starts: Option<Query>, ends: Option<Query> },
}

/// An index by the names of its columns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexSpec {
    /// Its name; `None`: to be made up. The primary key's is `PRIMARY`.
    pub name: Option<String>,
    /// Names of columns, with prefix lengths.
    pub columns: Vec<(String, Option<u32>)>,
    /// See [`crate::catalog::IndexDef::descending`].
    pub descending: Vec<bool>,
    pub unique: bool,
    pub primary: bool,
    pub fulltext: bool,
    pub spatial: bool,
    pub ngram: bool,
    pub invisible: bool,
    /// See [`crate::catalog::IndexDef::generated`].
    pub generated: bool,
    /// See [`crate::catalog::IndexDef::btree`].
    pub btree: bool,
    pub comment: String,
}

/// Where a new column goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Position {
    /// Last (or, for MODIFY, where it is).
    Default,
    First,
    After(String),
}

/// What ALTER TABLE does to partitions.
#[derive(Clone, Debug)]
pub enum PartitionChange {
    By(Box<Partitioning>),
    /// REMOVE PARTITIONING.
    Remove,
    Add(Vec<Partition>),
    /// `ADD PARTITION PARTITIONS n`.
    AddSome(usize),
    Drop(Vec<String>),
    /// None: ALL.
    Truncate(Vec<String>),
    Reorganize(Vec<String>, Vec<Partition>),
    Coalesce(usize),
    /// Rows lie as they should.
    Rebuild,
}

/// A part of ALTER TABLE.
#[derive(Clone, Debug)]
pub enum AlterAction {
    /// ADD COLUMN.
    AddColumn(ColumnDef, Position),
    /// DROP COLUMN.
    DropColumn { name: String },
    /// MODIFY and CHANGE COLUMN.
    ModifyColumn { old_name: String, column: ColumnDef, position: Position },
    /// RENAME COLUMN.
    RenameColumn { old_name: String, new_name: String },
    /// ALTER COLUMN SET DEFAULT; `None`: DROP DEFAULT.
    SetDefault { column: String, default: Option<ColumnDefault> },
    /// ADD INDEX / UNIQUE / PRIMARY KEY, CREATE INDEX.
    AddIndex(IndexSpec),
    /// DROP INDEX / KEY / PRIMARY KEY (by the name `PRIMARY`).
    DropIndex { name: String, if_exists: bool },
    /// RENAME INDEX.
    RenameIndex { old_name: String, new_name: String },
    /// ALTER INDEX … VISIBLE or INVISIBLE.
    HideIndex { name: String, invisible: bool },
    /// RENAME TO.
    RenameTable(TableName),
    /// `AUTO_INCREMENT = n`.
    AutoIncrement(u64),
    /// `COMMENT = '…'`.
    Comment(String),
    /// See [`TableDef::options`]; one whose value is empty goes.
    Options(Vec<(String, String)>),
    /// Default collation of columns to come.
    Collation(Collation),
    /// ADD FOREIGN KEY.
    AddForeignKey(ForeignKey),
    /// DROP FOREIGN KEY.
    DropForeignKey(String),
    /// ADD CHECK; without a name it gets one.
    AddCheck(Check),
    /// DROP CHECK, or DROP CONSTRAINT of whatever has the name.
    DropConstraint { name: String, check: bool },
    /// ALTER CHECK … [NOT] ENFORCED.
    EnforceCheck { name: String, enforced: bool },
    /// PARTITION BY, ADD PARTITION and their like.
    Partitions(PartitionChange),
    /// `ALGORITHM =`, in upper case.
    Algorithm(&'static str),
    /// `LOCK =`, in upper case.
    Lock(&'static str),
    /// `FORCE`: its rows are written anew.
    Force,
    /// What changes nothing here: `ENABLE KEYS`.
    Nothing,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum IsolationLevel {
    /// Read as READ COMMITTED here.
    ReadUncommitted,
    ReadCommitted,
    #[default]
    RepeatableRead,
    /// In single-master mode only.
    Serializable,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transaction {
    /// BEGIN, START TRANSACTION.
    Begin { read_only: Option<bool>, consistent_snapshot: bool },
    /// COMMIT.
    Commit { chain: bool, release: bool },
    /// ROLLBACK.
    Rollback { chain: bool, release: bool },
    /// SAVEPOINT.
    Savepoint(String),
    /// ROLLBACK TO SAVEPOINT.
    RollbackTo(String),
    /// RELEASE SAVEPOINT.
    Release(String),
    /// SET [SESSION | GLOBAL] TRANSACTION …; scope `None`: the next transaction only.
    Set { scope: Option<Scope>, isolation: Option<IsolationLevel>, read_only: Option<bool> },
}

/// Whose variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// This session's.
    Session,
    /// Every new session's on this instance.
    Global,
}

/// A part of SET. Names are in lower case, those of variables without `@`.
#[derive(Clone, Debug)]
pub enum SetItem {
    /// A system variable.
    Variable { scope: Scope, name: String, value: SetValue },
    /// `@name`.
    User { name: String, value: SetValue },
    /// A variable of the stored program that the statement is in.
    Local { target: Target, value: SetValue },
    /// SET NAMES, which is about literals too, or SET CHARACTER SET; a character set of `None` is DEFAULT.
    Names { charset: Option<String>, collation: Option<String>, literals: bool },
}

/// The value of a SET.
#[derive(Clone, Debug)]
pub enum SetValue {
    /// A literal, or a bare word (`SET x = ON`).
    Constant(Value),
    Default,
    /// An expression: one row, one column.
    Expression(Box<Query>),
}

impl SetValue {
    /// Whether a user variable becomes a decimal by it.
    pub fn is_decimal(&self) -> bool {
        let decimal = |column: &ColumnMeta| matches!(column.ty, ColumnType::Decimal { .. });
        matches!(self, Self::Expression(query) if query.columns.first().is_some_and(decimal))
    }
}
